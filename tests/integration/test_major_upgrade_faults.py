"""Whatever dies during `pgregent upgrade`, the cluster ends on one release, with every acknowledged commit."""
import os
import signal

import pytest
import yaml

from lab.backups import WORKER, find_processes, kill, read_ledger
from lab.installation import NEWEST
from lab.upgrades import Upgradable

pytestmark = [pytest.mark.on_request, pytest.mark.sanitized, pytest.mark.timeout(1800),
              pytest.mark.needs("postgres-16")]

OLD = "16"


def make_site(lab, **options):
    site = Upgradable(lab, OLD, **options)
    site.fill()
    site.use_failpoints()
    return site


def start_clients(site):
    site.client()
    site.client(direct=True)


def prepare(lab, **options):
    site = make_site(lab, **options)
    start_clients(site)
    return site


def stop_at(site, machine, unit, point, options=f"--to {NEWEST}"):
    """Begins an upgrade, and returns when that daemon or its worker has stopped at the failpoint."""
    site.arm(machine, unit, f"upgrade.{point}")
    machine.run(f"systemctl restart {unit}")
    site.arm(machine, unit, None)
    site.wait_healthy(can_fail_over=True)
    if unit == "pgregentd":
        machine.lead()
    site.wait_status(lambda status: all(node["agent"]["reachable"] for node in status["nodes"]), "the agents answer")
    command = site.others(machine)[0].start(f"pgregent upgrade {options}")
    site.wait_stopped(machine, point)
    return command


def check_undone(site, command):
    output = command.communicate()[0]
    assert command.returncode != 0 and f"stays on PostgreSQL {OLD}" in output, output
    site.wait_end("failed")
    primary = site.use(OLD)
    site.check_tidy()
    site.check_data()
    for client in site._writers:
        client.wait_write()
    verdict = site.verdict_so_far()
    assert verdict.sound, verdict
    return primary


def test_leader_is_killed_at_each_step(lab):
    site = prepare(lab)
    db1, db2, _ = site.machines
    for point in ("checking", "stage0", "stage3", "stage4", "stage5", "stage6", "stage7", "promoting"):
        command = stop_at(site, db2, "pgregentd", point)
        kill(db2, "pgregentd")
        assert check_undone(site, command) is db1, point
    assert db1.value("SELECT count(*) FROM cache", "app") == 1000 and not site.history()

    command = stop_at(site, db2, "pgregentd", "recorded")  # From here on the clients resume.
    kill(db2, "pgregentd")
    assert f"runs PostgreSQL {NEWEST}" in command.communicate()[0]
    site.adopt_upgrade()
    site.finish()
    site.check_data()
    assert site.verdict().sound


def test_leader_that_was_frozen_does_not_go_on(lab):
    site = prepare(lab)
    db1, db2, _ = site.machines
    for point in ("stage4", "stage5", "promoting"):  # Before the stop, pg_upgrade and the entry.
        command = stop_at(site, db2, "pgregentd", point)
        assert f"stays on PostgreSQL {OLD}" in command.communicate()[0], point
        started = db1.value("SELECT pg_postmaster_start_time()::text")
        os.kill(*find_processes(db2, "pgregentd"), signal.SIGCONT)
        site.wait_end("failed")
        assert site.use(OLD) is db1 and db1.value("SELECT pg_postmaster_start_time()::text") == started, point
        site.check_tidy()
    site.check_data()
    assert not site.history() and site.verdict().sound


@pytest.mark.parametrize("point", ["revert1", "revert3"])  # The kept standby runs; the primary has stopped too.
def test_next_leader_completes_a_return(lab, point):
    site = prepare(lab)
    _, db2, db3 = site.machines
    moment = site.take_moment()
    site.upgrade()
    site.write()
    command = stop_at(site, db2, "pgregentd", point, "--revert --yes")
    kill(db2, "pgregentd")
    assert f"has returned to PostgreSQL {OLD}" in command.communicate()[0]
    assert site.use(OLD) is db3
    assert [read_ledger(machine) for machine in site.hosts] == [moment.ids] * 3
    site.check_routes()
    site.finish(OLD)
    site.check_data()


@pytest.mark.parametrize("point", ["converted", "started"])
def test_host_of_the_primary_is_lost(lab, point):
    site = prepare(lab)
    db1, db2, _ = site.machines
    command = stop_at(site, db1, "pgregent-agent", point)
    with site.without_power(db1):
        site._writers[0].wait_write(other_than=db1.address, timeout=120)
    assert check_undone(site, command) is not db1


def test_files_that_the_new_release_has_changed_are_not_used_again(lab):
    site = prepare(lab)
    db1, db2, db3 = site.machines
    command = stop_at(site, db2, "pgregent-agent", "started")
    for machine in (db1, db2):  # As a vacuum would.
        machine.run(f"touch $(find {machine.data}/base -type f -links 2 -size +0 | head -1)")
    kill(db2, "pgregent-agent", WORKER)
    assert check_undone(site, command) is db3


def test_without_a_way_back_it_goes_on(lab):
    site = prepare(lab, hosts={"db1": "", "db2": "", "witness": "--witness"})
    db1, db2 = site.machines
    site.witnesses[0].lead()  # It must not hand the leadership back in the middle of the upgrade.
    command = stop_at(site, db2, "pgregent-agent", "link")
    db1.run(f"touch $(find {db1.data}/base -type f -links 2 -size +0 | head -1)")
    kill(db2, "pgregent-agent", WORKER)
    assert f"runs PostgreSQL {NEWEST}" in command.communicate()[0]
    site.adopt_upgrade()
    site.finish()
    site.check_data()
    assert site.verdict().sound


def test_delayed_standby_does_not_prevent_the_next_attempt(lab):
    site = prepare(lab)
    db1, _, db3 = site.machines
    spec = yaml.safe_load(site.cli("spec main"))
    spec["nodes"][2].update(sync=False, promote="never")
    db1.run("cat >/tmp/main.yaml; pgregent apply -f /tmp/main.yaml --wait", typed=yaml.safe_dump(spec))
    site.arm(db1, "pgregent-agent", "upgrade.converted")
    db1.run("systemctl restart pgregent-agent")
    site.arm(db1, "pgregent-agent", None)
    db3.sql("ALTER SYSTEM SET recovery_min_apply_delay = '1h'")
    db3.sql("SELECT pg_reload_conf()")
    site.wait_status(lambda status: status["nodes"][2]["delayed"] and status["nodes"][0]["agent"]["reachable"],
                     "db3 is delayed")
    command = db3.start(f"pgregent upgrade --to {NEWEST}")
    site.wait_stopped(db1, "converted")

    site.cli("upgrade --cancel")
    assert "cancelled" in command.communicate()[0]
    assert not site.status()["nodes"][2]["streaming"]
    assert "cloned afterwards: db3" in site.cli(f"upgrade --to {NEWEST}")
    site.wait_status(lambda status: status["nodes"][2]["streaming"], "db3 is cloned")
    assert not site._writers[0].failures()


# Last, since their lab runs until the module ends.
@pytest.mark.independent
@pytest.mark.parametrize("name, points", [
    ("db1", ("configured", "checked", "flush", "hold", "stop", "convert", "converted", "switched", "started", "link")),
    ("db2", ("configured", "convert", "link", "linked", "switched", "started"))], ids=["primary", "standby"])
def test_agent_is_killed_at_each_step(site, name, points):
    start_clients(site)
    for point in points:
        command = stop_at(site, site[name], "pgregent-agent", point)
        kill(site[name], "pgregent-agent", WORKER)
        assert check_undone(site, command) is site["db1"], point
    assert site["db1"].value("SELECT count(*) FROM cache", "app") == 1000 and not site.history()
