"""Follows docs/maintenance.md on a real installation, while a client writes through PgBouncer."""
import contextlib

import pytest

from lab.guides import adapt, blocks, check_output, outputs
from lab.installation import Installation
from lab.waits import wait_for


def start_times(site):
    return {machine.value("SELECT pg_postmaster_start_time()") for machine in site.machines}


def reboot_the_primary(site):
    db1, _, db3 = site.machines
    with site.rebooting(db1):
        pass
    assert site.wait_healthy(can_fail_over=True) is not db1
    [status] = blocks("maintenance.md", "Patch or reboot a host")
    site.make_primary(site.machines[1])  # Either standby may have been chosen, and the guide shows db2.
    wait_for(lambda: all(node["sync"] for node in db3.status()["nodes"] if node["name"] != "db2"),
             "both standbys are synchronous", every=0.2)
    check_output(*outputs("maintenance.md", "Patch or reboot a host"), db3.run(status))


def restart_the_servers(site):
    primary, before = site.wait_healthy(can_fail_over=True), start_times(site)
    plan, restart = blocks("maintenance.md", "Restart the servers")
    shown_plan, shown_restart = outputs("maintenance.md", "Restart the servers")
    check_output(shown_plan, primary.run(plan))
    assert start_times(site) == before
    check_output(shown_restart, primary.run(restart))
    assert not start_times(site) & before
    assert site.wait_healthy(can_fail_over=True) is primary


def upgrade_the_primary(site):
    primary = site.wait_healthy(can_fail_over=True)
    site.upgrade_postgres(primary)
    successor = site.wait_healthy(can_fail_over=True)
    assert successor is not primary
    [journal] = blocks("maintenance.md", "Install a minor release of PostgreSQL")
    [shown] = outputs("maintenance.md", "Install a minor release of PostgreSQL")
    check_output(adapt(shown, {"db1": successor.name}),
                 primary.run(adapt(journal, {"postgresql@18-main": primary.unit})))


def pause_and_resume(site):
    db1 = site.machines[0]
    pause, resume = blocks("maintenance.md", "Pause pgregent")
    check_output(*outputs("maintenance.md", "Pause pgregent"), db1.run(pause))
    status = db1.status()
    assert status["pause"]["until"] is not None and not status["failover_ready"]["ready"]
    db1.run(resume)
    assert db1.status()["pause"] is None


def stop_and_start(site):
    db1 = site.machines[0]
    primary, history = site.wait_healthy(can_fail_over=True), site.history()
    stop, start = blocks("maintenance.md", "Stop and start the whole cluster")
    shown_stop, shown_start = outputs("maintenance.md", "Stop and start the whole cluster")
    check_output(shown_stop, db1.run(stop))
    assert not any(machine.path(f"{machine.data}/postmaster.pid").exists() for machine in site.machines)
    with contextlib.ExitStack() as hosts_are_off:
        for machine in site.machines:
            hosts_are_off.enter_context(site.rebooting(machine))
    for machine in site.machines:
        assert wait_for(machine.status, f"{machine.name} reaches a leader", every=0.5)["pause"]
    check_output(shown_start, db1.run(start))
    assert site.wait_healthy(can_fail_over=True) is primary and len(site.history()) == len(history)


@pytest.mark.on_request
@pytest.mark.timeout(600)
def test_maintenance_guide(lab):
    site = Installation(lab)
    client = site.client(pooler=site.machines[2])  # Not on the host that reboots.
    reboot_the_primary(site)
    upgrade_the_primary(site)
    assert {recovery["kind"] for recovery in site.history()} == {"switchover"}
    site.make_primary(site.machines[0])
    restart_the_servers(site)
    pause_and_resume(site)
    client.wait_write()
    assert client.failures() == []
    stop_and_start(site)
    client.wait_write()
    assert site.verdict().sound
