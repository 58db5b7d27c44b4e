"""A primary that cannot serve its direct clients turns them away, and only such a one. test_outages.py has the plain
cut, and test_commits.py a subscription."""
import concurrent.futures
import contextlib
import json
import threading

import psycopg2
import psycopg2.extras
import pytest

from lab.installation import PASSWORD, Installation, ask, with_hosts
from lab.machines import MachineWithDisk
from lab.vip import VipInstallation
from lab.waits import wait_for

pytestmark = pytest.mark.on_request

WAITING = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'"


def is_refused(site, machine, host=None):
    try:
        ask(host or site.application, f"{with_hosts(site.dsn, [machine])} target_session_attrs=any", "SELECT 1")
    except psycopg2.OperationalError as error:
        return "Connection refused" in str(error)
    return False


def check_rejoined(site, old):
    assert site.wait_healthy() is not old
    assert not is_refused(site, old)
    verdict = site.verdict()
    assert verdict.sound, verdict


def test_a_primary_that_stays_admits_clients_again(lab):
    site = Installation(lab)
    db1 = site.machines[0]
    client = site.client(direct=True)
    db1.sql(f"CREATE ROLE consumer LOGIN REPLICATION PASSWORD '{PASSWORD}'")
    with site.application.network():
        consumer = psycopg2.connect(f"{site.dsn} user=consumer",
                                    connection_factory=psycopg2.extras.LogicalReplicationConnection)
    with contextlib.ExitStack() as stack:
        stack.callback(consumer.close)
        for machine in site.machines:
            stack.enter_context(site.without_controller(machine))
        end = client.wait_write().end + 6  # Longer than any evidence lasts.
        wait_for(lambda: client.wait_write().end > end, "the client writes without controllers")
        assert client.failures() == []

        with site.cut_off(db1):
            cut_short = wait_for(client.failures, "the waiting commit loses its connection")[0]
            assert cut_short.kind == "info" and db1.value(WAITING) == 1
            assert is_refused(site, db1) and not is_refused(site, db1, db1.host)
            consumer.cursor().execute("IDENTIFY_SYSTEM")

            db1.run("systemctl stop pgregent-agent")
            assert not is_refused(site, db1)
            db1.run("systemctl start pgregent-agent")
            wait_for(lambda: is_refused(site, db1), "a new agent closes it", every=0.2)
            for unit in "pgregent-barrier", "pgregent-agent":
                db1.run(f"systemctl kill --kill-whom=main --signal=KILL {unit}")
                wait_for(lambda: not is_refused(site, db1), f"{unit} leaves nothing behind")
                wait_for(lambda: is_refused(site, db1), "it closes again", every=0.2)
        client.wait_write(db1.address)
    assert site.wait_healthy() is db1
    verdict = site.verdict()
    assert verdict.sound, verdict


@pytest.mark.parametrize("is_one_way", [False, True])
def test_a_query_timeout_reports_no_commit_of_a_cut_off_primary_as_done(lab, is_one_way):
    site = Installation(lab)
    db1 = site.machines[0]
    client = site.client(direct=True)
    ask(site.application, site.dsn, "CREATE TABLE orders ()")
    with site.application.network():
        connections = [psycopg2.connect(dsn) for dsn in (site.dsn, site.pooled_dsn)]

    def cancel(connection):
        with site.application.network(), contextlib.suppress(psycopg2.OperationalError):
            connection.cancel()

    def run_with_timeout(connection, statement):
        connection.autocommit = True
        timer = threading.Timer(1, cancel, [connection])
        timer.start()
        with pytest.raises(psycopg2.DatabaseError) as failure:
            connection.cursor().execute(statement)
        timer.join()
        return failure.value.pgcode

    for connection in connections:
        assert run_with_timeout(connection, "SELECT pg_sleep(30)") == "57014"
    outgoing = f"ip saddr {db1.address} ip daddr != {site.application.address}"
    cut = lab.wires.dropping(outgoing) if is_one_way else site.cut_off(db1)
    with concurrent.futures.ThreadPoolExecutor() as pool, cut:
        assert list(pool.map(run_with_timeout, connections, ["INSERT INTO orders DEFAULT VALUES"] * 2)) == [None, None]
        client.wait_write(other_than=db1.address)
    check_rejoined(site, db1)


def test_clients_leave_a_cut_off_primary_with_a_full_disk_and_no_pgbouncer(lab):
    site = VipInstallation(lab, without_poolers=True)
    db1 = site.machines[0]
    client = site.client(direct=True)
    with site.cut_off(db1), site.full_disk(db1):
        client.wait_write(other_than=db1.address)
        assert is_refused(site, db1)
    check_rejoined(site, db1)


def test_clients_of_both_routes_leave_a_primary_whose_disk_hangs(lab):
    site = Installation(lab, machine_type=MachineWithDisk)
    db1, db2, _ = site.machines
    clients = [site.client(direct=True), *(site.client(first=machine) for machine in site.machines)]
    for host, address in (db1.host, "fd00::11"), (site.application, "fd00::31"):
        device = json.loads(host.run(["ip", "-json", "route", "get", db2.address]).stdout)[0]["dev"]
        assert host.run(["ip", "address", "add", f"{address}/64", "dev", device, "nodad"]).returncode == 0
    db1.run(f"echo 'hostssl app app fd00::/64 scram-sha-256' >>{db1.etc}/pg_hba.conf; systemctl reload {db1.unit}")
    by_ipv6 = f"{site.dsn} host=fd00::11"
    wait_for(lambda: ask(site.application, by_ipv6, "SELECT 1"), "the rule is in effect")
    with site.application.network():
        idle = psycopg2.connect(by_ipv6)
    with db1.disk.hung():
        for client in clients:
            client.wait_write(other_than=db1.address)
        assert is_refused(site, db1) and not is_refused(site, db1, db2.host)
        with pytest.raises(psycopg2.OperationalError, match="Connection refused"):
            ask(site.application, by_ipv6, "SELECT 1")
        with pytest.raises(psycopg2.OperationalError):
            idle.cursor().execute("SELECT 1")
    check_rejoined(site, db1)


def test_pooled_clients_leave_it_without_its_barrier(lab):
    site = Installation(lab, machine_type=MachineWithDisk)
    db1 = site.machines[0]
    db1.run("systemctl stop pgregent-barrier")
    clients = [site.client(first=machine) for machine in site.machines]
    with db1.disk.hung():
        for client in clients:
            client.wait_write(other_than=db1.address)
    check_rejoined(site, db1)
    for machine in site.machines:
        assert "no longer the primary" in machine.run("journalctl -u pgregent-agent")


def test_status_tests_the_direct_route(lab):
    site = Installation(lab)
    db1 = site.machines[0]

    def check():
        db1.run("pgregent check", expect=None)
        status = db1.status()
        return status["direct_route"]["state"], "direct_route_failed" in str(status["problems"])

    assert check() == ("working", False)
    db1.sql("ALTER ROLE pgregent_probe SET session_preload_libraries = missing")
    assert check() == ("refusing", True)
    db1.sql("ALTER ROLE pgregent_probe RESET session_preload_libraries")
    db1.sql("REVOKE CONNECT ON DATABASE postgres FROM PUBLIC, pgregent_probe")
    assert check() == ("untestable", False)


def test_status_and_check_warn_of_a_barrier_that_does_not_work(lab):
    db1, db2, db3 = Installation(lab).machines

    def warnings():
        return {problem["subject"]: problem["detail"] for problem in db1.status()["problems"]
                if problem["reason_code"] == "server_unguarded"}

    def override(unit, setting):
        db3.run(f"install -D -m 644 /dev/stdin /etc/systemd/system/{unit}.service.d/test.conf;"
                f"systemctl daemon-reload; systemctl restart {unit}", f"[Service]\n{setting}\n")

    db2.run("systemctl stop pgregent-barrier")
    override("pgregent-barrier", "AmbientCapabilities=")
    wait_for(lambda: warnings().keys() == {"db2", "db3"}, "status names both hosts", every=0.5)
    assert "is not running" in warnings()["db2"] and "Operation not permitted" in warnings()["db3"]
    output = db1.run("pgregent check", expect=None)
    for words in "barrier on db2", "barrier on db3", "nf_tables", "systemctl restart pgregent-barrier":
        assert words in output

    db2.run("systemctl start pgregent-barrier")
    override("pgregent-barrier", "")
    wait_for(lambda: not warnings(), "both barriers work", every=0.5)

    override("pgregent-agent", "Environment=PGREGENT_BARRIER=")
    for machine in db3, db2:
        machine.run("systemctl stop pgregent-barrier")
    assert wait_for(warnings, "status names the host that expects a barrier", every=0.5).keys() == {"db2"}
