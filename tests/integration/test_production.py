"""The main job on the production profile, under pgbench: adoption, loss of a host, rejoin and switchover back."""
import contextlib
import os
import threading

import psycopg2
import pytest

from lab import postgres
from lab.hosts import wait_for
from lab.production import Production
from lab.writer import Writer, check

SCALE = os.environ.get("PGREGENT_SCALE", "50")
BALANCED = """SELECT (SELECT sum(abalance) FROM pgbench_accounts) = (SELECT sum(delta) FROM pgbench_history)"""


@contextlib.contextmanager
def pgbench(client, dsn):
    """pgbench ends when its server is lost, so it is started again and again, like an application that reconnects."""
    # The rate leaves two cores enough for the standbys to keep up.
    command = [postgres.program("pgbench"), "--client=8", "--rate=150", "--time=3600", "--no-vacuum", dsn]
    runs, stopping = [], threading.Event()

    def keep_running():
        while not stopping.wait(0.2):
            if not runs or runs[-1].poll() is not None:
                runs.append(client.start(command, log="pgbench"))

    thread = threading.Thread(target=keep_running)
    thread.start()
    try:
        yield runs
    finally:
        stopping.set()
        thread.join()
        runs[-1].kill()
        runs[-1].wait()


def transactions(server):
    return server.value("SELECT count(*) FROM pgbench_history", dbname="app")


def wait_load(server):
    before = transactions(server)
    wait_for(lambda: transactions(server) > before + 500, f"pgbench commits on {server.name}", every=0.2)


def wait_replay(primary, servers):
    written = primary.value("SELECT pg_current_wal_lsn()")
    for standby in set(servers) - {primary}:
        wait_for(lambda server=standby: server.value("SELECT pg_last_wal_replay_lsn() >= %s", [written]),
                 f"{standby.name} has replayed everything", timeout=180, every=0.2)


def own_files(server):
    return {name: (server.data / name).read_bytes() for name in ("server.key", "server.crt", "conf.d/node.conf")}


def reads_from_a_standby(client, dsn):
    with client.network(), contextlib.closing(psycopg2.connect(dsn)) as session, session.cursor() as cursor:
        cursor.execute("SELECT pg_is_in_recovery()")
        return cursor.fetchone()[0]


@pytest.mark.on_request
@pytest.mark.parametrize("ssh_node", [False, True], ids=["agent", "ssh-node"])
@pytest.mark.timeout(900)
def test_cluster_survives_its_primarys_host_and_returns_to_it(lab, ssh_node):
    site = Production(lab, ssh_node=ssh_node)
    servers, group, pg1 = site.servers, site.group, site.servers[0]
    client = lab.host("client", "10.0.3.1")
    loaded = client.run([postgres.program("pgbench"), "--initialize", "--init-steps=dtGvp", f"--scale={SCALE}",
                         pg1.dsn()], timeout=600)
    assert loaded.returncode == 0, loaded.stderr
    pg1.sql("CHECKPOINT")  # Otherwise the rewind copies and replays the whole load.
    wait_replay(pg1, servers)
    directories = [server.data.stat().st_ino for server in servers]
    files, logs = own_files(pg1), set((pg1.data / "log").iterdir())
    writer = Writer(client, *(pooler.dsn("writer") for pooler in site.poolers), interval=0.02, patience=3)

    with pgbench(client, site.dsn()) as runs:
        wait_load(pg1)
        site.adopt(switchover={"deadline": "60s", "pause_deadline": "30s"})  # Three hosts share this machine.
        wait_for(group.is_whole, "both standbys are synchronous", every=0.2)
        wait_load(pg1)
        assert len(runs) == 1, "adoption interrupted pgbench"

        site.power_off(pg1)
        address = wait_for(lambda: {writer.wait_write().server} - {pg1.address}, "a new primary").pop()
        successor = next(server for server in servers if server.address == address)
        wait_load(successor)

        site.power_on(pg1)
        wait_for(group.is_whole, "pg1 has rejoined", timeout=300, every=0.5)
        assert own_files(pg1) == files and logs <= set((pg1.data / "log").iterdir())
        wait_replay(successor, servers)
        wait_load(successor)

        before = len(runs)
        group.cli("switchover", "main", "--to", "pg1")
        writer.wait_write(pg1.address)
        wait_for(group.is_whole, "both standbys follow pg1", timeout=300, every=0.5)
        wait_load(pg1)
        assert len(runs) == before, "the switchover interrupted pgbench"

    operations = writer.stop()
    wait_replay(pg1, servers)
    wait_for(lambda: reads_from_a_standby(client, site.dsn("app_ro")), "the read pool leads to a standby", every=0.2)
    verdict = check(operations, *servers)
    assert verdict.sound, verdict
    assert all(server.value(BALANCED, dbname="app") for server in servers)
    assert sorted(recovery["kind"] for recovery in group.ask("history", "main")) == ["failover", "switchover"]
    assert [server.data.stat().st_ino for server in servers] == directories, "a server was cloned"
    assert not any("reclone" in member.log for member in group)
    # The agent's libpq may be older than the one that wrote primary_conninfo, and must still use that login.
    assert site.uses_ssh or all("sslmode='verify-full'" in server.value("SHOW primary_conninfo")
                                for server in servers[1:])
    assert {"00000002.history", "00000003.history"} <= {path.name for path in site.archive.iterdir()}
    group.stop()
