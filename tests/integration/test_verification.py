"""Files that a repair has produced get no readers and no promotion until they have been compared with the primary's."""
import os
import signal

import pytest

from lab import postgres
from lab.controllers import CLUSTER, Controllers, Refused
from lab.hosts import Lab, wait_for

pytestmark = pytest.mark.sanitized

ROWS = 20000
PATHS = ("SELECT pg_relation_filepath('orders'), pg_relation_filepath('empty'),"
         " 'base/' || (SELECT oid FROM pg_database WHERE datname = current_database())")


class Site:
    def __init__(self, lab):
        self.servers = postgres.cluster(lab)
        self.group = Controllers(lab, agents=True)
        self.group.agent_settings["restarts"] = False
        self.group.start()
        self.servers[0].sql(f"CREATE TABLE orders AS SELECT generate_series(1, {ROWS}) AS n; CREATE TABLE empty ()",
                            dbname="app")
        self.orders, self.empty, self.database = self.servers[0].sql(PATHS, dbname="app")[0]
        self.group.apply(*self.servers, failover={"cooldown": "0s"})
        self.wait_whole()

    def roles(self):
        """The primary, and then the standbys."""
        name = self.group.status()["primary"]
        return sorted(self.servers, key=lambda server: server.name != name)

    def node(self, server):
        return next(node for node in self.group.status()["nodes"] if node["name"] == server.name)

    def wait_whole(self):
        wait_for(self.group.is_whole, "all servers stream", timeout=120, every=0.1)

    def arm(self, server, step):
        agent = self.group.agents[server.name]
        agent.kill()
        agent.start(failpoint=f"{step}:stop")
        return agent, len(agent.log)

    def wait_stopped(self, agent, since):
        """The worker that has met the failpoint."""
        wait_for(lambda: "failpoint name=" in agent.log[since:], "the worker has stopped", timeout=60)
        return wait_for(lambda: next((pid for pid in agent.workers() if is_stopped(pid)), None), "it is stopped")

    def disarm(self, agent, worker):
        """The worker goes on, and the next one meets no failpoint."""
        agent.kill(workers=False)
        agent.start()
        os.kill(worker, signal.SIGCONT)

    def check_sound(self, server):
        self.wait_whole()
        assert server.sql("SELECT count(*), (SELECT count(*) FROM empty) FROM orders", dbname="app") == [(ROWS, 0)]


def is_stopped(pid):
    with open(f"/proc/{pid}/stat", encoding="utf-8") as file:
        return file.read().rpartition(")")[2].split()[0] == "T"


def restart_unverified(standby):
    standby.stop()
    with (standby.data / "postgresql.auto.conf").open("a", encoding="utf-8") as file:
        file.write("pgregent.unverified = 'its new files have yet to be verified'\n")
    standby.start()


@pytest.fixture(name="site", scope="module")
def fixture_site():
    with Lab() as lab:
        site = Site(lab)
        yield site
        site.group.stop()


def zero_database(site, directory):
    for path in (directory / site.database).iterdir():
        if path.name != "PG_VERSION":
            path.write_bytes(bytes(path.stat().st_size))


DAMAGES = {
    "cannot be used": zero_database,
    "is missing": lambda site, directory: (directory / site.empty).unlink(),
    "shorter than the primary's": lambda site, directory: os.truncate(directory / site.orders, 8192),
}


@pytest.mark.parametrize("finding", [pytest.param(finding, marks=[pytest.mark.on_request] * (index > 0))
                                     for index, finding in enumerate(DAMAGES)])
def test_a_damaged_copy_is_made_again(site, finding):
    primary, standby, _ = site.roles()
    primary.sql("CHECKPOINT")
    agent, since = site.arm(standby, "clone.copied")
    site.group.cli("node", "reclone", CLUSTER, standby.name, "--yes")
    worker = site.wait_stopped(agent, since)
    DAMAGES[finding](site, standby.data / "pgsql_tmp.pgregent/new")
    site.disarm(agent, worker)
    wait_for(lambda: finding in agent.log[since:], "the damage is found", timeout=60, every=0.1)
    site.check_sound(standby)


def test_a_node_is_not_promoted_before_its_check_which_outlasts_the_worker(site):
    _, standby, _ = site.roles()
    agent, since = site.arm(standby, "verification.begun")
    restart_unverified(standby)
    site.wait_stopped(agent, since)
    wait_for(lambda: site.node(standby)["unverified"] and site.node(standby)["streaming"], "it streams", every=0.1)
    assert "node_unverified" in str(site.group.status()["problems"])
    with pytest.raises(Refused, match="yet to be verified"):
        site.group.cli("switchover", CLUSTER, "--to", standby.name)
    agent.kill()
    agent.start()
    site.check_sound(standby)
    assert not site.node(standby)["unverified"]


@pytest.mark.on_request
def test_what_the_primary_lacks_too_keeps_no_node_out(site):
    primary, standby, _ = site.roles()
    primary.sql("CREATE DATABASE broken")
    primary.sql("CREATE TABLE gone (n int)", dbname="app")
    gone = primary.value("SELECT pg_relation_filepath('gone')", dbname="app")
    oid = primary.value("SELECT oid FROM pg_database WHERE datname = 'broken'")
    primary.sql("CHECKPOINT")
    written = primary.value("SELECT pg_current_wal_lsn()")
    wait_for(lambda: standby.value(f"SELECT pg_last_wal_replay_lsn() >= '{written}'"), "the standby has both")
    standby.sql("CHECKPOINT")
    for server in primary, standby:
        (server.data / gone).unlink()
        (server.data / f"base/{oid}/pg_filenode.map").write_bytes(bytes(1024))
    agent = site.group.agents[standby.name]
    since = len(agent.log)
    restart_unverified(standby)
    wait_for(lambda: "verified its files" in agent.log[since:], "the check has passed", timeout=60, every=0.1)
    site.check_sound(standby)
    primary.sql("DROP DATABASE broken")
    primary.sql("DROP TABLE gone", dbname="app")


@pytest.mark.on_request
def test_a_rewind_that_has_lost_a_file_does_not_count(site):
    old, *_ = site.roles()
    agent, since = site.arm(old, "rewind.copied")
    old.kill()
    worker = site.wait_stopped(agent, since)
    (old.data / "pgsql_tmp.pgregent/old" / site.orders).unlink()
    site.disarm(agent, worker)
    wait_for(lambda: "is missing" in agent.log[since:], "the damage is found", timeout=60, every=0.1)
    site.check_sound(old)
