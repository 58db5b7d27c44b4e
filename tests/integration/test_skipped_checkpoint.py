"""A switchover stops a primary with many dirty buffers without a checkpoint."""
import concurrent.futures
import contextlib
import itertools
import os
import re
import signal

import psycopg2
import pytest

from lab import postgres
from lab.cluster import SETTINGS
from lab.controllers import CLUSTER, Controllers
from lab.hosts import wait_for

SKIPPED = "stopped without a checkpoint"


@pytest.fixture(name="group")
def fixture_group(lab, servers):
    """pg1 has more to write than the limit. Its WAL writer leaves asynchronous commits in memory."""
    archive = lab.directory / "archive"
    archive.mkdir()
    postgres.give(archive)
    for server in servers:
        with open(server.data / "postgresql.conf", "a", encoding="utf-8") as file:
            file.write(f"archive_mode = on\narchive_command = 'cp %p {archive}/%f'\nwal_level = logical\n"
                       "wal_writer_delay = 10s\nmax_prepared_transactions = 0\n")
        server.stop()
        server.start()
        wait_replayed(servers)  # Then a standby may lower max_prepared_transactions too.
    group = Controllers(lab, agents=True)
    group.start()
    group.apply(*servers, failover=SETTINGS["failover"], rejoin={"on_loss": "hold"},
                switchover={**SETTINGS["switchover"], "max_checkpoint": "1MB"})
    wait_whole(group)
    servers[0].sql("CREATE TABLE kept (id int); CREATE TABLE dirty AS SELECT generate_series(1, 100000)")
    yield group
    group.stop()


def wait_replayed(servers):
    written = servers[0].value("SELECT pg_current_wal_flush_lsn()")
    wait_for(lambda: all(server.value("SELECT pg_last_wal_replay_lsn() >= %s", [written]) for server in servers[1:]),
             "the standbys have caught up")


def wait_whole(group):
    wait_for(group.is_whole, "a healthy cluster", timeout=120, every=0.2)


def commit_until_disconnected(server):
    """Returns how many commits were acknowledged, and the error."""
    with contextlib.closing(server.connect(options="-c synchronous_commit=off")) as connection:
        cursor = connection.cursor()
        for number in itertools.count():
            try:
                cursor.execute("INSERT INTO kept SELECT %s FROM pg_sleep(0.002)", [number])
            except psycopg2.Error as error:
                return number, error
    raise AssertionError("unreachable")


def switch_over_under_load(group, servers):
    """From pg1, whichever way that ends. The primary then has to have every asynchronous commit."""
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        client = pool.submit(commit_until_disconnected, servers[0])
        wait_for(lambda: servers[0].value("SELECT count(*) FROM kept"), "the client commits")
        done = group.run("switchover", CLUSTER, "--to", "pg2")
        if "begun" not in done.stdout:
            servers[0].stop()  # Ends the client.
        acknowledged, error = client.result()
    assert isinstance(error, psycopg2.OperationalError), error
    wait_whole(group)
    primary = next(server for server in servers if server.name == group.status()["primary"])
    assert primary.value("SELECT count(*) FROM kept WHERE id < %s", [acknowledged]) == acknowledged
    return done


@pytest.mark.versions
def test_nothing_is_lost_or_rewound(lab, servers, group):
    done = switch_over_under_load(group, servers)
    assert done.returncode == 0 and "stopping writes on pg1, without a checkpoint" in done.stdout, done
    recovery = group.ask("history", CLUSTER)[-1]
    assert recovery["skips_checkpoint"] and "pg1 skips a checkpoint of up to" in recovery["cause"]
    log = group.agents["pg1"].log
    assert SKIPPED in log and "rewound" not in log and "discarded.found" not in log and "verb=reclone" not in log
    assert "restore_command" not in (servers[0].data / "postgresql.auto.conf").read_text()  # It never had one.

    servers[1].sql("INSERT INTO kept VALUES (-1)")
    last = servers[1].switch_wal()
    wait_for(lambda: (lab.directory / "archive" / last).exists() and group.status()["archive"]["inherited"] == 0,
             "the new primary has archived all WAL", every=0.2)
    segments = {int(name[-8:], 16) for name in os.listdir(lab.directory / "archive") if re.fullmatch(r"\w{24}", name)}
    assert segments == set(range(min(segments), max(segments) + 1)) and group.status()["archive"]["gap"] is None


@pytest.mark.on_request
def test_a_logical_slot_gets_a_clean_shutdown(servers, group):
    servers[0].sql("SELECT pg_create_logical_replication_slot('orders', 'pgoutput')")
    assert switch_over_under_load(group, servers).returncode == 0
    assert not group.ask("history", CLUSTER)[-1]["skips_checkpoint"]
    log = group.agents["pg1"].log
    assert "it has logical replication slots" in log and SKIPPED not in log


@pytest.mark.on_request
@pytest.mark.sanitized
def test_a_standby_that_gets_no_wal_does_not_prevent_it(servers, group):
    sender = servers[0].value("SELECT pid FROM pg_stat_replication WHERE application_name LIKE 'pg3%'")
    agent = group.agents["pg1"]
    agent.stop()
    agent.start(failpoint="server.held:stop")

    def stall_sender():
        wait_for(lambda: "step=server.held" in agent.log, "the shutdown is held")
        os.kill(sender, signal.SIGSTOP)
        wait_for(lambda: [os.kill(pid, signal.SIGCONT) for pid in agent.workers()] and SKIPPED in agent.log,
                 "the agent stops the server")

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        stalled = pool.submit(stall_sender)
        assert switch_over_under_load(group, servers).returncode == 0
        stalled.result()


@pytest.mark.on_request
@pytest.mark.parametrize("victim", ["leader", "worker"])
@pytest.mark.sanitized
def test_an_interrupted_switchover_loses_nothing(servers, group, victim):
    """A new leader continues, since the agent has delivered the WAL. Without the worker it is rolled back."""
    if victim == "leader":
        leader = group.leader()
        member = next(member for member in group if member is not leader)
        member.kill()
        member.start(failpoint="halt.done:crash")
        group.transfer(member)
    else:
        group.agents["pg1"].stop()
        group.agents["pg1"].start(failpoint="server.held:crash")
    wait_whole(group)
    done = switch_over_under_load(group, servers)
    recovery = group.ask("history", CLUSTER)[-1]
    assert recovery["skips_checkpoint"] and recovery["rolled_back"] == (victim == "worker")
    assert ("empties unlogged tables" in done.stdout) == recovery["rolled_back"]


@pytest.mark.on_request
@pytest.mark.sanitized
def test_a_rollback_ends_a_shutdown_that_a_backend_holds_up(servers, group):
    """The leader's own session outlives the start of that shutdown, and so proves nothing."""
    group.agents["pg1"].stop()
    group.agents["pg1"].start(failpoint="server.held:crash")
    wait_whole(group)
    with contextlib.closing(servers[0].connect()) as hung:
        os.kill(hung.info.backend_pid, signal.SIGSTOP)
        assert group.run("switchover", CLUSTER, "--to", "pg2").returncode == 1
    wait_whole(group)
    assert group.status()["primary"] == "pg1"
