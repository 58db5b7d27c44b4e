"""`pgregent restore` on a cluster that is not healthy, or that changes meanwhile."""
import pytest

from lab.backups import REFUSED, BackedUp, now, read_ledger
from lab.waits import wait_for

pytestmark = [pytest.mark.on_request, pytest.mark.independent, pytest.mark.timeout(600)]


def make_site(lab):
    site = BackedUp(lab)
    site.set_up()
    return site


def archive_everything(site):
    site.cli("restore --to latest --dry-run")


def test_a_failover_before_the_confirmation_has_the_copy_made_again(site):
    target = site.pass_moment()
    site.cli(f"restore --to {target}")
    assert "waits for confirmation" in site.cli("switchover main --yes", expect=REFUSED)
    site.fail_over()
    site.forget_clients()
    abandoned = site.pass_moment()
    assert "made again" in site.cli("restore --confirm --yes")
    site.check_restored(target)
    site.cli("backup prove")
    site.restore(abandoned)
    site.release()


def test_a_copy_survives_a_boot_and_is_gone_after_a_cancel(site):
    target = site.pass_moment()
    node = site[site.json(f"restore --to {target} --node {site.others(site.wait_healthy())[-1].name}")["node"]]
    with site.without_power(node):
        site.wait_status(lambda status: not status["restore"]["port"], "the copy is missed")
    port = site.wait_status(lambda status: status["restore"]["port"], "the copy runs again")["restore"]["port"]
    assert read_ledger(node, port) == target.ids
    site.cli("restore --cancel")
    wait_for(lambda: not node.path(f"{node.data}.pgregent/restore-{node.name}").exists(), "the copy is removed")
    assert site.take_moment().ids > target.ids
    site.wait_healthy(can_fail_over=True)


@pytest.mark.parametrize("role", ["standby", "primary"])
def test_a_host_that_is_off_meanwhile_returns_to_the_restored_cluster(site, role):
    primary = site.wait_healthy()
    absent = primary if role == "primary" else site.others(primary)[-1]
    target = site.pass_moment()
    last = site.take_moment()
    archive_everything(site)
    with site.without_power(absent):
        wait_for(lambda: site.cli(f"restore --to {target}"), "the lost agent is noticed", every=0.5)
        assert f"{absent.name} does not answer" in site.cli("restore --confirm --yes")
        site.write()
        rows = site.take_moment()
    site.check_restored(rows)
    assert rows.ids & last.ids == target.ids
    assert site.read_kept(absent, *site.kept()[absent.name]) >= target.ids
    site.release()


def test_every_data_directory_is_emptied(site):
    target = site.pass_moment()
    archive_everything(site)
    for machine in site.machines:
        machine.run("systemctl stop pgregent-agent")
    for machine in site.machines:
        machine.run(f"rm -rf {machine.data}/PG_VERSION; kill -QUIT $(head -1 {machine.data}/postmaster.pid)")
    for machine in site.machines:
        wait_for(lambda machine=machine: not machine.path(f"{machine.data}/postmaster.pid").exists(), "it has stopped")
        machine.run(f"find {machine.data} -mindepth 1 -delete; systemctl start pgregent-agent")
    wait_for(lambda: site.cli(f"restore --to {target} --dry-run"), "the agents answer", every=0.5)
    site.wait_status(lambda _: "restore_possible" in site.problems(), "status names the way out")
    assert "time" in site.cli(f"restore --to '{target.time:%F %T}'", expect=REFUSED)
    site.restore(target)
    site.check_routes()
    site.fail_over()
    site.cli("backup now")
    site.release()


def test_on_the_host_of_the_primary_with_passwords_that_were_rotated_since(site):
    primary = site.wait_healthy()
    target = site.pass_moment()
    last = site.take_moment()
    site.cli("rotate passwords")
    assert site.restore(target, f"--node {primary.name}") is primary
    site.check_routes()
    assert site.read_kept(primary, *site.kept()[primary.name]) == last.ids
    site.fail_over()
    site.cli("rotate passwords")
    site.release()


def test_to_a_named_point_and_to_an_lsn(site):
    primary = site.wait_healthy()
    site.cli("backup now")
    site.write()
    first = site.take_moment()
    primary.sql("SELECT pg_create_restore_point('before the release')")
    site.write()
    second, lsn = site.take_moment(), primary.value("SELECT pg_create_restore_point('unused')")
    site.write()
    for target, moment in ("'name:before the release'", first), (lsn, second):
        copy = site.json(f"restore --to {target} --beside")
        assert read_ledger(site[copy["node"]], copy["port"]) == moment.ids
    label = site.backups()[-1]["label"]
    site.cli("backup now")
    assert "--backup" in site.cli("restore --to 'name:before the release' --beside", expect=1)
    copy = site.json(f"restore --to 'name:before the release' --backup {label} --beside")
    assert read_ledger(site[copy["node"]], copy["port"]) == first.ids
    site.cli("restore --cancel")


def test_tablespaces_and_wal_stay_on_their_disks(lab):
    site = BackedUp(lab)
    for machine in site.machines:
        machine.run("install -d -o postgres -g postgres -m 700 /srv/space /srv/wal")
    for machine in site.machines[::-1]:
        site.cli("pause main --reason disks")
        with site.stopped(machine):
            machine.run(f"cd {machine.data}; mv pg_wal/* /srv/wal; rmdir pg_wal; ln -s /srv/wal pg_wal")
        site.cli("resume main")
        site.wait_healthy(can_fail_over=True)
    primary = site.wait_healthy()
    primary.sql("CREATE TABLESPACE space LOCATION '/srv/space'; ALTER TABLE ledger SET TABLESPACE space", "app")
    site.wait_caught_up()
    site.set_up("--prove-every 0")  # A test restore follows each restore, and would have its own place on those disks.
    site.cli("backup prove")
    target = site.pass_moment()
    last, began = site.take_moment(), now()
    site.restore(target)
    kept = site.kept()
    for machine in site.machines:
        assert site.read_kept(machine, *kept[machine.name]) == last.ids
    site.release()
    for machine in site.machines:
        wal, space = machine.run(f"cd {machine.data}; readlink pg_wal pg_tblspc/*").split()
        assert machine.run("ls -d /srv/wal/* /srv/space/*").split() == [space, wal]
        assert read_ledger(machine) == target.ids
    site.wait_backup_after(began)
    site.restore(site.pass_moment())


@pytest.mark.needs("postgres-13")
def test_postgresql_13_with_a_pgbackrest_that_has_no_server(lab):
    site = BackedUp(lab, version="13")
    site.set_up()
    site.fail_over()
    site.cli("backup prove")
    site.restore(site.pass_moment())
    site.check_routes()
    site.fail_over()
