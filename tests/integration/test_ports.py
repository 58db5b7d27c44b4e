"""A port that cannot serve a client sends it on, and an agent that fails closes no primary."""
import contextlib
import time

import psycopg2
import pytest

from lab.installation import Installation, ask, with_hosts
from lab.waits import wait_for

LEASE_S = 5
SAVE_AND_RELOAD = "(echo flush ruleset; nft list ruleset) >/tmp/saved; nft -f /tmp/saved"


def make_site(lab):
    """Each test that takes `site` leaves it healthy, with db1 as the primary and an empty history."""
    return Installation(lab)


def connect(site, machine):
    with site.application.network():
        session = psycopg2.connect(f"{with_hosts(site.dsn, [machine])} target_session_attrs=any")
    session.autocommit = True
    return session


def find_error(site, machine):
    try:
        connect(site, machine).close()
    except psycopg2.OperationalError as error:
        return str(error)
    return ""


def wait_error(site, machine, words):
    wait_for(lambda: words in find_error(site, machine), f"{machine.name} answers: {words}")


def fill(site, machine):
    """From its own host, which is never refused. A short session of the agent may give up its place afterwards."""
    sessions = []

    def was_full():
        before = len(sessions)
        with machine.host.network(), pytest.raises(psycopg2.OperationalError, match="slots|too many"):
            while True:
                sessions.append(psycopg2.connect(f"{with_hosts(site.dsn, [machine])} target_session_attrs=any"))
        return len(sessions) == before

    wait_for(was_full, f"{machine.name} stays full", every=1)
    return sessions


def wait_named_full(asked, machine):
    wait_for(lambda: any((each["reason_code"], each["subject"]) == ("standby_full", machine.name)
                         for each in asked.status()["problems"]), f"status names {machine.name}")


def signal(machine, name, *units):
    for unit in units:
        machine.run(f"systemctl kill --kill-whom=main --signal={name} {unit}")


@contextlib.contextmanager
def wedged(machine):
    """Only its kernel runs."""
    freezer = machine.cgroup / "cgroup.freeze"
    freezer.write_text("1")
    try:
        yield
    finally:
        freezer.write_text("0")


def test_clients_pass_a_full_standby_and_leave_a_wedged_primary(lab):
    site = Installation(lab)
    db1, db2, db3 = site.machines
    db1.run(SAVE_AND_RELOAD)

    reader, leaked = connect(site, db2), fill(site, db2)
    wait_error(site, db2, "Connection refused")
    assert ask(site.application, with_hosts(site.dsn, [db2, db1]), "SELECT NOT pg_is_in_recovery()")
    reader.cursor().execute("SELECT 1")
    wait_named_full(db1, db2)
    assert "db2 has no free connections" in db1.run("pgregent switchover --to db2 --dry-run")
    db2.run(SAVE_AND_RELOAD)
    assert "Connection refused" in find_error(site, db2)
    leaked.clear()
    wait_for(lambda: not find_error(site, db2), "db2 admits clients again")

    site.wait_healthy(can_fail_over=True)
    clients = [site.client(), site.client(direct=True)]
    with wedged(db1):
        for client in clients:
            client.wait_write(other_than=db1.address, timeout=3 * LEASE_S)
    site.wait_healthy()
    assert not find_error(site, db1)
    assert "barrier.stalled" in db1.run("journalctl -u pgregent-barrier")
    verdict = site.verdict()
    assert verdict.sound, verdict


@pytest.mark.on_request
def test_a_primary_stays_open_whatever_happens_to_its_agent(site):
    db1 = site.machines[0]
    idle = connect(site, db1)
    for units in ["pgregent-agent"], ["pgregent-agent", "pgregent-barrier"]:
        signal(db1, "STOP", *units)
        time.sleep(2 * LEASE_S)
        assert not find_error(site, db1)
        signal(db1, "CONT", *units)
    for command in "restart", "stop":
        db1.run(f"systemctl {command} pgregent-agent")
        time.sleep(LEASE_S + 1)
        assert not find_error(site, db1)
    idle.cursor().execute("SELECT 1")
    db1.run("systemctl start pgregent-agent")
    assert site.wait_healthy(can_fail_over=True) is db1 and site.history() == []


@pytest.mark.on_request
def test_a_full_standby_is_promoted_although_its_agent_hangs(lab):
    site = Installation(lab)
    db1, db2, _ = site.machines
    leaked = fill(site, db2)
    wait_error(site, db2, "Connection refused")
    signal(db2, "STOP", "pgregent-agent", "pgregent-barrier")
    leaked.clear()
    db1.run("pgregent switchover --to db2 --yes --skip-hook pgbouncer")
    wait_for(lambda: not find_error(site, db2), "the order lapses", 2 * LEASE_S)
    signal(db2, "CONT", "pgregent-agent", "pgregent-barrier")


@pytest.mark.on_request
def test_a_client_gets_the_servers_error_where_no_other_host_does_better(lab):
    site = Installation(lab)
    db1, db2, _ = site.machines
    leaked = []

    def find_error_while_full():
        """Empty if a session of pgregent has given up its place meanwhile."""
        leaked.extend(fill(site, db1))
        time.sleep(3)  # Two samples.
        return find_error(site, db1)

    assert "slots are reserved" in wait_for(find_error_while_full, "db1 stays full")
    leaked.clear()

    db1.run("pgregent pause --reason test")
    leaked = fill(site, db2)
    wait_error(site, db2, "Connection refused")
    db1.run(f"systemctl stop {db1.unit}")
    wait_error(site, db2, "slots are reserved")


@pytest.mark.on_request
@pytest.mark.parametrize("has_leader", [True, False])
def test_clients_pass_a_standby_that_cannot_fork(site, has_leader):
    db1, db2, _ = site.machines
    for machine in [] if has_leader else site.machines:
        machine.run("systemctl stop pgregentd")
    with site.without_processes(db2):
        wait_error(site, db2, "Connection refused")
        assert ask(site.application, with_hosts(site.dsn, [db2, db1]), "SELECT NOT pg_is_in_recovery()")
    wait_for(lambda: not find_error(site, db2), "db2 admits clients again")
    for machine in [] if has_leader else site.machines:
        machine.run("systemctl start pgregentd")
    assert site.wait_healthy(can_fail_over=True) is db1 and site.history() == []


@pytest.mark.on_request
def test_a_fault_of_two_seconds_on_the_clients_side_ends_no_session(site):
    db1 = site.machines[0]
    clients, idle = [site.client(), site.client(direct=True)], connect(site, db1)
    for pause_s in 2.0, 2.3, 2.6, 2.9:  # Each meets the keepalives at another moment.
        site.lab.wires.interrupt(site.application, 2)
        for client in clients:
            client.wait_write()
        time.sleep(pause_s)
    idle.cursor().execute("SELECT 1")
    assert [client.failures() for client in clients] == [[], []]
    assert site.wait_healthy(can_fail_over=True) is db1 and site.history() == []


@pytest.mark.on_request
@pytest.mark.parametrize("event", ["switchover", "power"])
def test_a_standby_with_free_connections_is_preferred(lab, event):
    site = Installation(lab)
    db1, db2, db3 = site.machines
    leaked = fill(site, db2)
    wait_named_full(db1, db2)
    with site.without_power(db1) if event == "power" else contextlib.nullcontext():
        if event == "switchover":
            db1.run("pgregent switchover --yes")
        site.client(direct=True).wait_write(db3.address)
    assert leaked
