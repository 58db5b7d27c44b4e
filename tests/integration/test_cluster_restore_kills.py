"""The leader and an agent are killed at each step of a restore, which must end in the restored cluster."""
import pytest

from lab.backups import WORKER, BackedUp, kill, read_ledger
from lab.waits import wait_for

pytestmark = [pytest.mark.on_request, pytest.mark.independent, pytest.mark.sanitized, pytest.mark.timeout(600)]

AGENT, CONTROLLER = "pgregent-agent", "pgregentd"


def make_site(lab):
    site = BackedUp(lab)
    site.set_up("--prove-every 0")  # A proof passes the same failpoints.
    site.use_failpoints()
    return site


def begin(site, options):
    """The leader does the work, so the command is ended as soon as it has stored the restore."""
    before = (site.status()["restore"] or {}).get("id")
    command = site.asked.start(f"exec pgregent restore {options}")
    site.wait_status(lambda status: (status["restore"] or {}).get("id") != before, "the restore has begun")
    kill(site.asked, "pgregent")
    command.communicate()


def arm_agent(site, machine, point):
    site.arm(machine, AGENT, point)
    machine.run(f"systemctl restart {AGENT}")
    wait_for(lambda: site.cli(f"restore --to latest --node {machine.name} --dry-run"), "its agent answers", every=0.2)


def kill_at_each(site, machine, points):
    for point, following in zip(points, [*points[1:], None]):
        site.wait_stopped(machine, point)
        site.arm(machine, AGENT, following)
        kill(site.leader(), CONTROLLER)
        kill(machine, AGENT, WORKER)


def check_outcome(site, target, last):
    site.check_restored(target)
    site.check_routes()
    kept = site.kept()
    for machine in site.machines:
        assert site.read_kept(machine, *kept[machine.name]) == last.ids, machine.name
    site.release()


def pass_moments(site):
    site.client()
    target = site.take_moment()
    site.client()
    return target, site.take_moment()


@pytest.mark.parametrize("is_restoring, points", [
    pytest.param(True, ["scratch.filled", "scratch.replayed", "restore.ready"], id="copying"),
    pytest.param(True, ["restore.sealed", "journal.half_out", "aside.moved_out", "aside.kept", "restore.moved",
                        "restore.installed"], id="installing"),
    pytest.param(True, ["journal.half_in"], id="moving"),  # The next worker completes that before its own steps.
    pytest.param(False, ["scratch.filled", "scratch.replayed", "restore.prepared", "journal.half_out",
                         "aside.moved_out", "aside.kept", "clone.adopted", "clone.installing"], id="following")])
def test_the_leader_and_an_agent_with_its_worker(site, is_restoring, points):
    primary = site.wait_healthy()
    node = site.others(primary)[0]
    victim = node if is_restoring else primary
    arm_agent(site, victim, points[0])
    target, last = pass_moments(site)
    begin(site, f"--to {target} --node {node.name} --yes")
    kill_at_each(site, victim, points)
    check_outcome(site, target, last)


@pytest.mark.parametrize("is_restoring, points", [
    pytest.param(True, ["scratch.filled", "restore.ready", "restore.sealed", "restore.moved"], id="restoring"),
    pytest.param(False, ["scratch.filled", "restore.prepared", "clone.adopted", "clone.installing"], id="following")])
def test_the_same_during_a_restore_in_place(site, is_restoring, points):
    node, follower = site.others(site.wait_healthy())
    victim = node if is_restoring else follower
    points = ["journal.half_out", "aside.moved_out", "aside.kept", *points]
    arm_agent(site, victim, points[0])
    target, _ = pass_moments(site)
    begin(site, f"--to {target} --node {node.name} --in-place --yes")
    kill_at_each(site, victim, points)
    site.check_restored(target)
    site.check_routes()
    site.check_released()


def test_the_same_while_a_staging_cluster_is_filled(lab):
    site = BackedUp(lab)
    site.set_up("--prove-every 0")
    target, _ = pass_moments(site)
    site.cli("backup now")  # It waits for the archive.
    site.replace_hosts()
    site.attach()
    site.use_failpoints()
    files = {name: site.repository.read(name) for name in site.repository.files()}
    node = site.others(site.wait_healthy())[0]
    points = ["scratch.filled", "restore.ready", "restore.detached", "restore.sealed", "restore.installed"]
    options = f"--to {target} --node {node.name} --staging {site.repo()}"
    site.arm(node, AGENT, points[0])
    node.run(f"systemctl restart {AGENT}")
    wait_for(lambda: site.cli(f"restore {options} --dry-run"), "its agent answers", every=0.2)
    begin(site, f"{options} --yes")
    kill_at_each(site, node, points)
    site.check_restored(target)
    site.check_routes()
    assert {name: site.repository.read(name) for name in site.repository.files()} == files


def test_a_copy_goes_on_after_a_boot_and_waits_for_the_repository(site):
    node = site.others(site.wait_healthy())[-1]
    arm_agent(site, node, "scratch.filled")
    target, _ = pass_moments(site)
    begin(site, f"--to {target} --node {node.name} --beside")
    site.wait_stopped(node, "scratch.filled")
    trace = f"{node.data}.pgregent/beside-{node.name}/data/trace"
    node.path(trace).touch()  # pgBackRest would remove it.
    with site.without_power(node):
        pass
    site.wait_state("ready")
    assert node.path(trace).exists()

    arm_agent(site, node, "scratch.filled")
    begin(site, f"--to {target} --node {node.name} --beside")
    site.wait_stopped(node, "scratch.filled")
    site.arm(node, AGENT, None)
    site.repository.directory.chmod(0)
    node.run(f"pkill -CONT -x {WORKER}")
    site.wait_status(lambda status: status["restore"]["phase"] == "waiting", "the copy waits")
    site.repository.directory.chmod(0o750)
    assert read_ledger(node, site.wait_state("ready")["port"]) == target.ids
    site.cli("restore --cancel")
    node.run(f"systemctl restart {AGENT}")


@pytest.mark.parametrize("step", ["ready", "stopping", "stopped", "installed", "recorded", "promoting"])
def test_the_leader_between_two_steps_and_the_agent(site, step):
    node, leader = site.others(site.wait_healthy())
    site.arm(leader, CONTROLLER, f"restore.{step}")
    leader.run(f"systemctl restart {CONTROLLER}")
    site.arm(leader, CONTROLLER, None)
    target, last = pass_moments(site)
    leader.lead()
    begin(site, f"--to {target} --node {node.name} --yes")
    site.wait_stopped(leader, step)
    kill(leader, CONTROLLER)
    kill(node, AGENT, WORKER)
    check_outcome(site, target, last)


def test_a_restore_whose_node_is_lost_is_cancelled_and_later_repeated(site):
    primary = site.wait_healthy()
    node = site.others(primary)[-1]
    arm_agent(site, node, "restore.moved")
    target, last = pass_moments(site)
    begin(site, f"--to {target} --node {node.name} --yes")
    site.wait_stopped(node, "restore.moved")
    with site.without_power(node):
        wait_for(lambda: site.cli("restore --cancel"), "the restore can be cancelled", every=0.5)
        site.wait_status(lambda status: status["restore"] is None, "the restore is undone")
        site.client()
    assert site.wait_healthy(can_fail_over=True) is primary
    later = site.take_moment()
    assert later.ids > last.ids

    site.restore(target, f"--node {node.name}")
    assert [site.read_kept(node, path) for path in sorted(site.kept()[node.name])] == [later.ids, last.ids]
    site.release()
