"""`status` tests the application's path: each way in which a pooler fails, and the role that init provides for it."""
import os
import re
import signal
import ssl
import urllib.request

import psycopg2
import pytest

from lab import postgres
from lab.cluster import SETTINGS
from lab.controllers import CLUSTER, Controllers
from lab.frontends import PgBouncer
from lab.hosts import Lab
from lab.installation import POOLED_DSN, Installation, ask
from lab.waits import NotYet, wait_for


def wait_path(status, state, *frontends):
    """Returns the status in which the cluster's path and each frontend are in these states."""
    def look():
        answer = status()
        path = answer.get("path", {"state": None, "frontends": []})  # Absent during an election.
        if (path["state"], *(it["state"] for it in path["frontends"])) != (state, *frontends):
            raise NotYet(path)
        return answer
    return wait_for(look, f"the path is {state}: {frontends}", every=0.3)


class Pooled:
    """Three nodes behind the poolers `one` and `two`. They have no hook, so a wrong route stays as it is."""

    def __init__(self, lab):
        self.servers = postgres.cluster(lab)
        self.one, self.two = (PgBouncer(lab.host(f"pooler{n}", f"10.0.2.{n}"), self.servers[0]) for n in (1, 2))
        self.group = Controllers(lab, keeps_journal=False)
        self.group.start()
        frontends = [{"name": name, "dsn": f"host={pooler.host.address} port={pooler.port} user=app dbname=app"}
                     for name, pooler in (("one", self.one), ("two", self.two))]
        self.group.apply(*self.servers, **SETTINGS, detection={"write_probe": "on_demand"}, frontends=frontends)

    def wait(self, state, *frontends):
        return wait_path(self.group.status, state, *frontends)

    def headline(self, member=None):
        endpoint = ("--endpoints", member.config["api"]["listen"]) if member else ()
        return self.group.run("status", *endpoint).stdout.splitlines()[0]

    def metrics(self):
        context = ssl.create_default_context(cafile=self.group.tls / "ca.crt")
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}),
                                             urllib.request.HTTPSHandler(context=context))
        url = f"https://{self.group.leader().config['api']['listen']}/metrics"
        with self.group.operator.network(), opener.open(url) as answer:
            return answer.read().decode().splitlines()

    @staticmethod
    def route(pooler, server):
        pooler.databases.write_text(f"app = host={server.address} port={server.port} dbname=app\n")
        pooler.console("RELOAD")


@pytest.fixture(name="shared", scope="module")
def fixture_shared():
    with Lab() as lab:
        pooled = Pooled(lab)
        yield pooled
        pooled.group.stop()


@pytest.fixture(name="pooled")
def fixture_pooled(shared):
    shared.wait("working", "working", "working")
    return shared


def levels(status):
    return [problem["level"] for problem in status["problems"] if problem["message"].startswith("pooler ")]


def test_a_test_takes_no_transaction_id_and_leaves_no_session(pooled):
    primary, query = pooled.servers[0], "SELECT pg_snapshot_xmax(pg_current_snapshot())::text"
    before, rounds = int(primary.value(query)), 6
    for _ in range(rounds):
        findings = pooled.group.cli("check", CLUSTER)["findings"]
        assert [it["level"] for it in findings if it["what"].startswith("pooler ")] == ["ok", "ok"]
    # Autovacuum, a change of the synchronous set or the write probe may take one meanwhile.
    assert int(primary.value(query)) - before < 2 * rounds
    wait_for(lambda: all(row[2] != "app" for row in pooled.one.console("SHOW CLIENTS")), "the pooler has no client")
    assert pooled.headline() == "main: accepting writes on primary pg1"
    assert 'pgregent_path_working{cluster="main"} 1' in pooled.metrics()


def test_a_closed_pooler_is_a_warning_until_it_is_the_last(pooled):
    pooled.one.stop()
    assert levels(pooled.wait("working", "closed", "working")) == ["warning"]
    assert pooled.headline() == "main: accepting writes on primary pg1"
    assert 'pgregent_frontend_up{cluster="main",frontend="one"} 0' in pooled.metrics()
    pooled.two.stop()
    pooled.group.cli("check", CLUSTER, expect=3)  # It does not answer from an earlier result.
    assert pooled.headline().startswith("main: NOT accepting writes: every pooler is unreachable")
    assert 'pgregent_path_working{cluster="main"} 0' in pooled.metrics()
    pooled.one.start()
    pooled.two.start()


def test_a_pooler_that_traps_clients_is_an_error_at_every_controller(pooled):
    pooled.route(pooled.one, pooled.servers[1])
    status = pooled.wait("partial", "misrouted", "working")
    assert levels(status) == ["error"] and "standby pg2" in status["path"]["frontends"][0]["error"]
    for member in pooled.group:
        assert pooled.headline(member).startswith("main: NOT accepting writes from some clients: pooler one leads to")
    pooled.group.transfer(next(member for member in pooled.group if member is not pooled.group.leader()))
    pooled.wait("partial", "misrouted", "working")
    pooled.route(pooled.one, pooled.servers[0])


def test_a_paused_or_stopped_pooler_is_not_taken_for_a_closed_one(pooled):
    pooled.one.console("PAUSE")
    os.kill(pooled.two.process.pid, signal.SIGSTOP)
    try:
        pooled.wait("broken", "hung", "hung")
    finally:
        os.kill(pooled.two.process.pid, signal.SIGCONT)
        pooled.one.console("RESUME")


def test_a_full_pooler_is_named_as_such(pooled):
    pooled.one.console("SET max_client_conn = 0")
    assert levels(pooled.wait("unknown", "full", "working")) == ["warning"]
    assert pooled.headline().startswith("main: may not be accepting writes: pooler one has no connection left")
    pooled.one.console("SET max_client_conn = 100")


def test_read_only_sessions_count_unless_only_the_role_has_them(pooled):
    primary = pooled.servers[0]

    def run(statement):
        primary.sql(statement)
        for pooler in (pooled.one, pooled.two):
            pooler.console("RECONNECT")

    run("ALTER DATABASE app SET default_transaction_read_only = on")
    pooled.wait("broken", "read-only", "read-only")
    run("ALTER DATABASE app RESET ALL; ALTER ROLE app SET default_transaction_read_only = on")
    pooled.wait("working", "working", "working")
    run("ALTER ROLE app RESET default_transaction_read_only")


def test_results_do_not_outlive_their_primary(pooled):
    old, new, _ = pooled.servers
    pooled.route(pooled.two, new)
    pooled.wait("partial", "working", "misrouted")
    old.crash()
    wait_for(lambda: (status := pooled.group.status())["primary"] != old.name and status["writes"]["accepted"],
             "a new primary", every=0.1)
    assert pooled.group.status()["path"]["frontends"][0]["state"] != "working"
    new = next(server for server in pooled.servers if server.name == pooled.group.status()["primary"])
    for pooler in (pooled.one, pooled.two):
        pooled.route(pooler, new)
    pooled.wait("working", "working", "working")


# --- Hosts from init and join

def wait_tested_as(machine, role):
    def look():
        status = machine.status()
        return status if {(it["state"], it["user"]) for it in status.get("path", {}).get("frontends", [])} == {
            ("working", role)} else None
    return wait_for(look, f"all poolers admit {role}", every=0.5)


@pytest.mark.on_request  # test_availability.py converts such hosts, too.
@pytest.mark.needs("release-0.2.0")
def test_hosts_of_an_older_release_gain_the_probe_role_and_keep_it_through_new_passwords(lab):
    site = Installation(lab, release="0.2.0")
    db1, db2, db3 = site.machines
    for machine in site.machines:
        machine.upgrade_pgregent()
        machine.run("systemctl restart pgregentd pgregent-agent")
    site.make_primary(db2)
    wait_tested_as(db1, "pgregent")

    # The primary's host comes last, so the leader has a password for a role that does not exist yet.
    assert "primary's host" in db3.run("pgregent join --yes")
    db1.run("pgregent init --yes")
    site.wait_healthy()
    if db1.status()["leader"] == db2.name:
        db1.run("pgregent controller transfer db3")
    wait_for(lambda: "not tested as an ordinary role" in db1.run("pgregent check main"), "a warning", every=1)
    wait_for(lambda: [it["state"] for it in db1.status().get("path", {}).get("frontends", [])] == ["untestable"] * 3,
             "pgregent's own password goes to no pooler", every=0.5)
    db2.run("pgregent join --yes")
    site.wait_healthy()
    db1.run("pgregent check main")
    wait_tested_as(db1, "pgregent_probe")
    assert "nothing to do" in db2.run("pgregent join --yes")
    for machine in site.machines:
        assert not re.search(r"path\.failed .*state=refusing", machine.run("journalctl -u pgregentd"))

    before = db1.path("/etc/pgregent/probe-main.pgpass").read_text()
    db1.run("pgregent rotate passwords")
    wait_for(lambda: " 0 errors" in db1.run("pgregent check"), "a clean check", every=1)
    assert db1.path("/etc/pgregent/probe-main.pgpass").read_text() != before
    site.make_primary(db3)  # Needs the new passwords of the controllers and of replication.
    wait_tested_as(db1, "pgregent_probe")

    # A fault that only ordinary roles meet.
    db3.run("sed -i '1i host all app,pgregent_probe all reject' /etc/postgresql/*/main/pg_hba.conf")
    db3.sql("SELECT pg_reload_conf()")
    db3.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename IN ('app', 'pgregent_probe')")
    with pytest.raises(psycopg2.OperationalError):
        ask(site.application, POOLED_DSN, "SELECT 1")
    wait_for(lambda: {it["state"] for it in db1.status()["path"]["frontends"]} == {"untestable"},
             "the poolers refuse the probe", every=0.5)
    status = db1.run("pgregent status")
    assert status.startswith("main: NOT accepting writes: ") and "pg_hba.conf rejects" in status
