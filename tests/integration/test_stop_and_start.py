"""`pgregent stop` and `pgregent start`, on one real installation."""
import pytest

from lab.hosts import Lab
from lab.installation import POOLED_DSN, Installation, ask
from lab.waits import wait_for


@pytest.fixture(scope="module")
def site():
    with Lab() as lab:
        yield Installation(lab)


def control_data(machine):
    lines = machine.run(f"/usr/lib/postgresql/{machine.version}/bin/pg_controldata {machine.data}")
    return {name: value.strip() for name, _, value in (line.partition(":") for line in lines.splitlines())}


def expect_started(site):
    """At once, and as it was."""
    db1 = site.machines[0]
    status = db1.status()
    assert status["writes"]["accepted"] and status["shutdown"] is None, status
    assert status["primary"] == "db1" and status["recovery"] is None, status
    return status


@pytest.mark.on_request
def test_a_restart_does_not_begin_without_an_agent_that_it_needs(site):
    db1 = site.machines[0]
    db1.run("systemctl stop pgregent-agent")
    try:
        assert "the agent of db1 is unreachable" in db1.run("pgregent restart --yes", expect=3)
        assert "1. standby db2" in db1.run("pgregent restart --node db2 --dry-run")
    finally:
        db1.run("systemctl start pgregent-agent")
    site.wait_healthy(can_fail_over=True)


def test_stop_leaves_all_wal_on_the_standbys_and_start_follows_a_reboot(site):
    db1, db2, db3 = site.machines
    client = site.client()
    db2.run("pgregent stop main --yes")
    states = [control_data(machine) for machine in site.machines]
    assert [state["Database cluster state"] for state in states] == ["shut down", *["shut down in recovery"] * 2]
    assert len({state["Latest checkpoint location"] for state in states}) == 1
    shown = db3.run("pgregent status")
    assert "the cluster was stopped" in shown.splitlines()[0] and "pgregent start main" in shown, shown
    assert "resume" not in shown and "failover is blocked" not in shown and "Start PostgreSQL" not in shown, shown
    db2.run("pgregent stop main --yes")

    with site.rebooting(db3):
        pass
    wait_for(lambda: db3.run(f"systemctl is-active {db3.unit}"), "systemd has started the server of db3", every=0.5)
    db2.run("pgregent start main")
    assert expect_started(site)["pause"] is None
    db2.run("pgregent start main")
    client.wait_write()
    assert site.verdict().sound


@pytest.mark.on_request
def test_next_leader_finishes_a_stop_and_start_keeps_an_earlier_pause(site):
    db1 = site.machines[0]
    db1.run("pgregent pause main --reason 'new racks' --for 1h")
    leader = next(machine for machine in site.machines if machine.name == db1.status()["leader"])
    other = site.others(leader)[0]
    # The stop cannot get past this agent before the leader is gone.
    signal_agent = "systemctl kill --kill-whom=main pgregent-agent --signal"
    site.machines[2].run(f"{signal_agent} STOP")
    command = other.start("exec pgregent stop main --yes")
    wait_for(lambda: (other.status()["shutdown"] or {}).get("step") == "stopping standby db3", "the last step",
             every=0.2)
    assert "being stopped" in other.run("pgregent resume main", expect=3)
    with site.without_controller(leader):
        site.machines[2].run(f"{signal_agent} CONT")
        assert command.wait(60) == 0
        assert other.status()["pause"]["until"] is None
    assert "it stays paused" in other.run("pgregent start main")
    pause = expect_started(site)["pause"]
    assert pause["reason"] == "new racks" and pause["until"] is not None
    db1.run("pgregent resume main")
    site.wait_healthy(can_fail_over=True)


@pytest.mark.on_request
def test_start_names_the_node_that_is_missing(site):
    db1, db2, db3 = site.machines
    db2.run("pgregent stop main --yes")
    for machine in (db1, db3):
        machine.run(f"echo \"shared_preload_libraries = 'missing'\" >>{machine.data}/postgresql.auto.conf")

    def mend(machine):
        machine.run(f"sed -i \"/= 'missing'/d\" {machine.data}/postgresql.auto.conf")

    assert "db1 did not start" in db2.run("pgregent start main", expect=1)
    assert "the cluster could not be started" in db2.run("pgregent status") and db2.status()["pause"]
    mend(db1)
    assert "db3 is missing" in db2.run("pgregent start main", expect=1)
    assert expect_started(site)["pause"] is None
    assert ask(site.application, f"{POOLED_DSN} host={db1.address}", "SELECT txid_current()")
    mend(db3)
    db2.run("pgregent start main")
    assert site.wait_healthy(can_fail_over=True) is db1


@pytest.mark.on_request
def test_standbys_keep_running_beside_a_primary_that_cannot_be_stopped(site):
    db1, db2, _ = site.machines
    db1.run("systemctl stop pgregent-agent")
    assert "db1 did not stop" in db2.run("pgregent stop main --yes", expect=1)
    assert all(node["health"] == "up" for node in db2.status()["nodes"])
    db2.run("pgregent start main")
    assert expect_started(site)["pause"] is None
    db1.run("systemctl start pgregent-agent")


@pytest.mark.on_request
def test_a_host_that_is_off_delays_no_restart_stop_or_start(site):
    db1, db2, db3 = site.machines
    primary = site.wait_healthy(can_fail_over=True)
    assert primary is not db3
    with site.without_power(db3):
        wait_for(lambda: "host_down" in db2.run("pgregent status --json"), "the host is known as down", every=0.5)
        db2.run("timeout 60 pgregent stop --yes")
        assert not any(machine.path(f"{machine.data}/postmaster.pid").exists() for machine in (db1, db2))
        assert "db3" in db2.run("timeout 60 pgregent start", expect=1)
        assert ask(site.application, f"{POOLED_DSN} host={db1.address}", "SELECT txid_current()")
        db2.run("pgregent node drain db3 --wait")
        assert "is complete" in db2.run("pgregent restart --yes")
    db2.run("pgregent node drain db3 --undo")
    assert site.wait_healthy(can_fail_over=True) is primary
