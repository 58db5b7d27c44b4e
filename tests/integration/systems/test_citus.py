"""The citus hook against the real extension, which Debian does not package. Each Citus group is one cluster."""
import concurrent.futures
import contextlib
import threading
import time

import psycopg2
import pytest
import yaml

from lab import postgres
from lab.cluster import SETTINGS
from lab.controllers import Controllers, node_hooks
from lab.frontends import SCRIPTS
from lab.hosts import NotYet, wait_for

ROWS = 100
GROUPS = ("coordinator", "worker1", "worker2")
EVENTS = ["check", "pause", "switch", "resume", "replicas"]
HOLDS = "SELECT pid FROM pg_locks WHERE mode = 'AccessExclusiveLock' AND granted AND relation = %s"


def has_citus():
    return any((postgres.programs().parent / "lib").rglob("citus.so"))


pytestmark = pytest.mark.skipif(not has_citus(), reason="the Citus extension is not installed")


def start_pair(lab, name, number):
    """A primary with the extension, and its standby."""
    pair = [postgres.Postgres(lab.host(f"{name}{letter}", f"10.0.1.{10 * number + i}"), postgres.template().data)
            for i, letter in enumerate("ab", 1)]
    for server in pair:
        with open(server.data / "postgresql.conf", "a", encoding="utf-8") as file:
            file.write(f"cluster_name = '{server.name}'\nshared_preload_libraries = citus\n"
                       "citus.node_conninfo = 'sslmode=prefer tcp_user_timeout=3000 keepalives_idle=1"
                       " keepalives_interval=1'\ncitus.node_connection_timeout = 5s\n"
                       f"synchronous_standby_names = '{pair[1].name if server is pair[0] else postgres.NOBODY}'\n")
        access = server.data / "pg_hba.conf"
        access.write_text("host all postgres 10.0.1.0/24 trust\n" + access.read_text())
    with open(pair[1].data / "postgresql.auto.conf", "a", encoding="utf-8") as file:
        file.write(f"primary_conninfo = '{postgres.standby_source(lab, pair[0], pair[1].name)}'\n")
    (pair[1].data / "standby.signal").touch()
    for server in pair:
        server.start()
    pair[0].sql("CREATE EXTENSION citus", dbname="app")
    return pair


def primaries(server):
    """As @server knows them, by group."""
    query = "SELECT nodename FROM pg_dist_node WHERE noderole = 'primary' ORDER BY groupid"
    return [address for address, in server.sql(query, dbname="app")]


def write_and_count(server, batch):
    """Reaches every shard."""
    server.sql("INSERT INTO items SELECT generate_series(%s, %s)", [batch * ROWS + 1, (batch + 1) * ROWS], dbname="app")
    return server.value("SELECT count(*) FROM items", dbname="app")


class Citus:
    """Three groups, the distributed table `items`, and controllers with the hook."""

    def __init__(self, lab, events=EVENTS, hooks=()):
        self.pairs = [start_pair(lab, name, number) for number, name in enumerate(GROUPS, 1)]
        (coordinator, next_coordinator), (worker1, _), (worker2, next_worker2) = self.pairs
        self.coordinator = coordinator
        for statement in (f"SELECT citus_set_coordinator_host('{coordinator.address}', 5432)",
                          f"SELECT citus_add_node('{worker1.address}', 5432)",
                          f"SELECT citus_add_node('{worker2.address}', 5432)",
                          f"SELECT citus_add_secondary_node('{next_worker2.address}', 5432, '{worker2.address}', 5432)",
                          "CREATE TABLE items (id int PRIMARY KEY)",
                          "SELECT create_distributed_table('items', 'id', shard_count => 4)",
                          "SET citus.enable_ddl_propagation = off; GRANT CREATE ON DATABASE app TO writer;"
                          "GRANT UPDATE ON pg_dist_node TO writer;"
                          "GRANT EXECUTE ON FUNCTION citus_update_node(int, text, int, bool, int) TO writer"):
            coordinator.sql(statement, dbname="app")
        assert write_and_count(coordinator, 0) == ROWS
        self.pg_dist_node = coordinator.value("SELECT 'pg_dist_node'::regclass::oid", dbname="app")

        self.env = {"CITUS_COORDINATOR": f"host={coordinator.address},{next_coordinator.address} user=writer "
                                         f"passfile={postgres.passfile(lab)}", "CITUS_DATABASES": "app"}
        hook = {"name": "citus", "command": str(SCRIPTS / "citus"), "events": events, "timeout": "30s", "env": self.env}
        self.group = group = Controllers(lab, hooks=[hook, *hooks, *node_hooks(lab)])
        group.start()
        for name, pair in zip(GROUPS, self.pairs):
            path = group.operator.directory / f"{name}.yaml"
            path.write_text(yaml.safe_dump(group.specification(*pair, cluster=name, **SETTINGS)))
            group.cli("apply", "-f", path)
        for name in GROUPS:
            self.wait_ready(name)
            assert "pg_dist_node" not in group.run("check", name).stdout

    def wait_ready(self, name):
        def is_ready():
            status = self.group.ask("status", name)
            return status["phase"] == "steady" and status["failover_ready"]["ready"]

        wait_for(is_ready, f"{name} is ready", every=0.2)

    def switch_over(self, name):
        self.group.cli("switchover", name)
        self.wait_ready(name)

    def holds(self):
        return self.coordinator.sql(HOLDS, [self.pg_dist_node])

    def run_hook(self, event, epoch, primary, **variables):
        """For worker1, as a controller would."""
        nodes = {f"PGREGENT_NODE_{number}_{key}": value for number, server in enumerate(self.pairs[1], 1)
                 for key, value in (("HOST", server.address), ("PORT", "5432"))}
        return self.group.operator.run([SCRIPTS / "citus"], env={
            "PATH": "/usr/bin:/bin", "PGREGENT_EVENT": event, "PGREGENT_CLUSTER": "worker1",
            "PGREGENT_EPOCH": str(epoch), "PGREGENT_PRIMARY_NAME": primary.name,
            "PGREGENT_PRIMARY_HOST": primary.address,
            "PGREGENT_PRIMARY_PORT": "5432", "PGREGENT_NODES": "2", **nodes, **self.env, **variables})


class Clients:
    """One client of the coordinator for each kind of query. All but `connect` keep their session, and so its cached
    connections to the workers."""

    KINDS = {
        "select": "SELECT count(*) FROM items",
        "prepared select": "EXECUTE counting",
        "connect": "SELECT count(*) FROM items",
        "insert": "INSERT INTO events VALUES ({0})",
        "transaction": "BEGIN; SELECT count(*) FROM items;"
                       "INSERT INTO events SELECT generate_series({0}, {0} + 7); COMMIT",
        "prepared delete": "EXECUTE deleting",
        "copy": "COPY events FROM PROGRAM 'seq 8'",
        "uncached copy": "SET citus.max_cached_conns_per_worker = 0; COPY events FROM PROGRAM 'seq 8'",
    }
    WRITTEN = {"insert": 1, "transaction": 8, "copy": 8, "uncached copy": 8}

    def __init__(self, coordinator):
        self.coordinator = coordinator
        coordinator.sql("CREATE TABLE events (id int);"
                        "SELECT create_distributed_table('events', 'id', colocate_with => 'items')", dbname="app")
        self.done = dict.fromkeys(self.KINDS, 0)
        self.failures, self.waits = [], []
        self.stopping = threading.Event()
        self.threads = [threading.Thread(target=self.run, args=[kind], daemon=True) for kind in self.KINDS]
        for thread in self.threads:
            thread.start()

    def run(self, kind):
        session = None
        while not self.stopping.wait(0.05):
            began = time.monotonic()
            try:
                if session is None:
                    session = self.coordinator.connect(dbname="app")
                    session.cursor().execute("PREPARE counting AS SELECT count(*) FROM items;"
                                             "PREPARE deleting AS DELETE FROM items WHERE id < 0")
                session.cursor().execute(self.KINDS[kind].format(self.done[kind]))
                self.done[kind] += 1
                keeps_session = kind != "connect"
            except psycopg2.Error as error:
                self.failures.append((kind, str(error).splitlines()[0]))
                keeps_session = False
            self.waits.append(time.monotonic() - began)
            if session is not None and not keeps_session:
                session.close()
                session = None
        if session is not None:
            session.close()

    def wait_progress(self):
        before = dict(self.done)

        def are_served():
            waiting = [kind for kind in before if self.done[kind] <= before[kind] + 1]
            if waiting:
                raise NotYet(f"not served: {waiting}; last failures: {self.failures[-3:]}")
            return True

        wait_for(are_served, "every client is served")

    @contextlib.contextmanager
    def watching(self, what):
        """Yields a list that holds the failures in the end."""
        self.wait_progress()
        self.failures, self.waits = [], []
        yield self.failures
        self.wait_progress()
        print(f"{what}: {len(self.failures)} of {len(self.waits)} queries failed; longest wait {max(self.waits):.2f} s")

    def stop(self):
        """Returns the number of rows that were acknowledged."""
        self.stopping.set()
        for thread in self.threads:
            thread.join()
        return sum(self.done[kind] * rows for kind, rows in self.WRITTEN.items())


def only_stale_copy(failures):
    """Citus replaces a dead cached connection for every kind of query but COPY. That session fails once."""
    return [kind for kind, _ in failures] in ([], ["copy"])


@pytest.mark.parametrize("holds", [True, False], ids=["pause", "no_pause"])
def test_switchover_of_a_worker_is_hidden_by_pause(lab, holds):
    citus = Citus(lab, events=[event for event in EVENTS if holds or event != "pause"])
    clients = Clients(citus.coordinator)
    # Only the way back meets cached connections. The standby of worker2 is a registered secondary.
    for name, is_return in (("worker1", False), ("worker2", False), ("worker1", True)):
        with clients.watching(f"switchover of {name}") as failures:
            citus.switch_over(name)
        if holds:
            assert only_stale_copy(failures) if is_return else not failures, failures
        else:
            assert {"select", "insert"} <= {kind for kind, _ in failures}
    expected = [citus.coordinator.address, citus.pairs[1][0].address, citus.pairs[2][1].address]
    assert primaries(citus.coordinator) == expected
    wait_for(lambda: primaries(citus.pairs[1][0]) == expected, "the workers know the change", every=0.2)
    if holds:
        with clients.watching("both at once") as failures, concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(citus.switch_over, GROUPS[1:]))
        assert {kind for kind, _ in failures} <= {"copy"} and len(failures) <= 2, failures
    acknowledged = clients.stop()
    assert not holds or citus.coordinator.value("SELECT count(*) FROM events", dbname="app") == acknowledged
    citus.group.stop()


def test_hold_outlives_the_leader_and_ends_with_a_rollback(lab):
    gate = lab.directory / "gate"  # A second pause hook, which keeps the switchover at this step or makes it fail.
    gate.write_text(f'#!/bin/sh\nwhile [ -e {gate}.wait ]; do sleep 0.05; done\n[ ! -e {gate}.fail ] || exit 2\n')
    gate.chmod(0o755)
    citus = Citus(lab, hooks=[{"name": "gate", "command": str(gate), "events": ["pause"], "timeout": "30s"}])
    group, (_, successor) = citus.group, citus.pairs[1]
    clients = Clients(citus.coordinator)

    with clients.watching("change of leader") as failures, concurrent.futures.ThreadPoolExecutor() as pool:
        gate.with_suffix(".wait").touch()
        leader = group.leader()
        pool.submit(group.run, "switchover", "worker1")
        hold = wait_for(citus.holds, "queries are held")
        leader.host.kill()
        wait_for(lambda: group.leader() is not leader, "another controller leads")
        assert citus.holds() == hold
        gate.with_suffix(".wait").unlink()
        wait_for(lambda: primaries(citus.coordinator)[1] == successor.address, "the switchover has ended")
    assert failures == []
    leader.kill()
    leader.start()
    citus.wait_ready("worker1")

    with clients.watching("rollback") as failures, concurrent.futures.ThreadPoolExecutor() as pool:
        gate.with_suffix(".wait").touch()
        gate.with_suffix(".fail").touch()
        switchover = pool.submit(group.run, "switchover", "worker1")
        wait_for(citus.holds, "queries are held")
        gate.with_suffix(".wait").unlink()
        assert switchover.result().returncode != 0
        citus.wait_ready("worker1")
        assert not citus.holds()
    assert failures == []
    gate.with_suffix(".fail").unlink()

    with clients.watching("restart") as failures:  # The address stays, and the cached connections are dead.
        group.cli("restart", "worker1", "--node", successor.name)
        citus.wait_ready("worker1")
    assert only_stale_copy(failures), failures
    clients.stop()
    group.stop()


def test_pause_is_limited_repeatable_and_refused_when_late(lab):
    citus = Citus(lab)
    citus.group.stop()
    coordinator, (primary, standby) = citus.coordinator, citus.pairs[1]

    with contextlib.closing(coordinator.connect(dbname="app")) as session:
        session.cursor().execute("BEGIN; SELECT count(*) FROM items")
        done = citus.run_hook("pause", 10, primary, PGREGENT_DEADLINE_MS="500")
        assert (done.returncode, "pause_deadline" in done.stderr) == (1, True), done.stderr
        done = citus.run_hook("pause", 10, primary, PGREGENT_DEADLINE_MS="500", PGREGENT_PRIMARY_STOPPING="1")
        assert (done.returncode, "not held" in done.stdout) == (0, True), done.stderr
        session.cursor().execute("SELECT count(*) FROM items; COMMIT")
    assert not citus.holds()

    assert citus.run_hook("pause", 10, primary, PGREGENT_SWITCHOVER_DEADLINE_MS="1500").returncode == 0
    assert citus.holds()
    assert coordinator.value("SELECT count(*) FROM items", dbname="app", options="-c lock_timeout=10s") == ROWS
    assert not citus.holds()

    assert citus.run_hook("pause", 11, primary).returncode == 0
    hold = citus.holds()
    done = citus.run_hook("pause", 11, primary)
    assert (done.returncode, "already" in done.stdout, citus.holds()) == (0, True, hold), done.stderr
    assert citus.run_hook("switch", 11, standby).returncode == 0
    assert (citus.holds(), primaries(coordinator)[1]) == ([], standby.address)
    for epoch in (10, 11):
        done = citus.run_hook("pause", epoch, primary)
        assert (done.returncode, "outdated" in done.stderr, citus.holds()) == (2, True, []), done.stderr

    coordinator.sql("SET citus.enable_ddl_propagation = off; REVOKE UPDATE ON pg_dist_node FROM writer", dbname="app")
    assert "Grant UPDATE" in citus.run_hook("check", 12, standby).stdout
    done = citus.run_hook("pause", 12, standby)
    assert (done.returncode, "needs UPDATE" in done.stderr) == (2, True), done.stderr
    with contextlib.closing(coordinator.connect(dbname="app", application_name="pgregent-probe/c1")):
        done = citus.run_hook("pause", 12, standby)
    assert (done.returncode, "not held" in done.stdout, citus.holds()) == (0, True, []), done.stderr


def test_pg_dist_node_follows_workers_and_the_coordinator(lab):
    citus = Citus(lab)
    group = citus.group
    (coordinator, next_coordinator), (worker1, next_worker1), (worker2, next_worker2) = citus.pairs

    lab.isolate(worker1.host)
    worker1.host.kill()
    expected = [coordinator.address, next_worker1.address, worker2.address]
    wait_for(lambda: primaries(coordinator) == expected, "the coordinator knows the new worker", every=0.2)
    assert write_and_count(coordinator, 1) == 2 * ROWS
    wait_for(lambda: primaries(worker2) == expected, "the other worker knows it too", every=0.2)

    group.cli("switchover", "worker2", "--to", next_worker2.name)
    expected[2] = next_worker2.address
    wait_for(lambda: primaries(coordinator) == expected, "the secondary is the primary", every=0.2)
    assert coordinator.sql("SELECT nodename FROM pg_dist_node WHERE noderole = 'secondary'",
                           dbname="app") == [(worker2.address,)]
    assert write_and_count(coordinator, 2) == 3 * ROWS

    lab.isolate(coordinator.host)
    coordinator.host.kill()
    expected[0] = next_coordinator.address
    wait_for(lambda: primaries(next_worker1) == expected, "the workers know the coordinator", timeout=120, every=0.2)
    assert write_and_count(next_coordinator, 3) == 4 * ROWS

    done = citus.run_hook("switch", 1, worker1)
    assert (done.returncode, "outdated" in done.stderr) == (2, True), done.stderr
    assert primaries(next_coordinator) == expected
    group.stop()
