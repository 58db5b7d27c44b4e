"""No clock ends a checkpoint, shutdown or start that makes progress. One that makes none is given up."""
import concurrent.futures
import contextlib
import os
import pathlib
import signal
import subprocess
import time

import pytest

from lab.cluster import Cluster
from lab.controllers import CLUSTER
from lab.hosts import wait_for
from lab.installation import Installation
from lab.slowness import CHECKPOINTER, slow_checkpoints, slow_starts

PAGES = 1000
REFUSED = 3


@pytest.fixture(name="make")
def fixture_make():
    with contextlib.ExitStack() as stack:
        yield lambda *arguments, **settings: stack.enter_context(contextlib.closing(Cluster(*arguments, **settings)))


def make_dirty(server, kind="", pages=PAGES):
    """Only the shutdown checkpoint writes the pages of an UNLOGGED table."""
    server.sql("ALTER SYSTEM SET bgwriter_lru_maxpages = 0")  # It would write many of them when autovacuum runs.
    server.sql("SELECT pg_reload_conf()")
    server.sql("CHECKPOINT")
    server.sql(f"CREATE {kind} TABLE dirty (filler text) WITH (fillfactor = 10);"
               "ALTER TABLE dirty ALTER filler SET STORAGE plain;"
               f"INSERT INTO dirty SELECT repeat('x', 450) FROM generate_series(1, {pages})")


def find_checkpointer(server):
    """A machine has process numbers of its own."""
    for pid in server.host.pids():
        with contextlib.suppress(OSError):
            if CHECKPOINTER.match(pathlib.Path(f"/proc/{pid}/cmdline").read_bytes()):
                return pid
    raise AssertionError(f"{server.name} has no checkpointer")


@contextlib.contextmanager
def taking(seconds, server):
    """Delays each write of its present checkpointer. So few pages cannot be stretched that far by slowness.py."""
    writes = "pwrite64,pwritev"
    with subprocess.Popen(["strace", "-o", "/dev/null", "-e", f"trace={writes}", "-p", str(find_checkpointer(server)),
                           "-e", f"inject={writes}:delay_enter={seconds * 1000000 // PAGES}"],
                          stderr=subprocess.PIPE, text=True) as strace:
        try:
            assert "attached" in strace.stderr.readline()
            yield
        finally:
            strace.terminate()


def crashes(server):
    return (server.host.directory / "postgres.log").read_text().count("received immediate shutdown request")


def in_background(cluster, *words):
    executor = concurrent.futures.ThreadPoolExecutor()
    future = executor.submit(cluster.group.run, *words, timeout=300)
    executor.shutdown(wait=False)
    return future


def await_checkpoint(cluster):
    wait_for(lambda: "is writing a checkpoint" in cluster.group.reason(), "the leader waits for the checkpoint")


def test_a_request_that_waits_for_its_checkpoint_gives_way(make):
    cluster = make()
    old = cluster.primary
    make_dirty(old)
    with taking(120, old):
        for words in (("switchover", CLUSTER, "--cancel"), ("failover", CLUSTER, "--yes")):
            switchover = in_background(cluster, "switchover", CLUSTER, "--yes")
            await_checkpoint(cluster)
            cluster.group.cli(*words)
            done = switchover.result()
            assert done.returncode == REFUSED and "called it off" in done.stderr, done
    assert [recovery["kind"] for recovery in cluster.history()] == ["failover"]
    cluster.judge()


@pytest.mark.on_request
def test_a_switchover_with_one_standby_waits_for_a_checkpoint_of_minutes(make):
    cluster = make(2)
    old = cluster.primary
    follower = next(member for member in cluster.group if member is not cluster.group.leader())
    make_dirty(old)
    began = time.monotonic()
    with taking(110, old):
        done = cluster.group.run("--endpoints", follower.config["api"]["listen"], "switchover", CLUSTER, "--yes",
                                 timeout=300)
    assert done.returncode == 0 and f"waiting: {old.name} is writing a checkpoint" in done.stdout, done
    assert time.monotonic() - began > 100 and crashes(old) == 0
    cluster.judge()


@pytest.mark.on_request
def test_a_checkpoint_without_progress_is_given_up(make):
    cluster = make()
    checkpointer = find_checkpointer(cluster.primary)
    os.kill(checkpointer, signal.SIGSTOP)
    try:
        answer = cluster.group.cli("switchover", CLUSTER, expect=REFUSED)
    finally:
        os.kill(checkpointer, signal.SIGCONT)
    assert answer["reason_code"] == "checkpoint_failed" and "no progress for 60 s" in answer["message"]
    cluster.judge()


@pytest.mark.on_request
def test_a_slow_shutdown_leaves_time_for_the_promotion(make):
    """The switchover would be rolled back after half of this deadline."""
    cluster = make()
    old = cluster.primary
    make_dirty(old, "UNLOGGED")
    with taking(60, old):
        cluster.group.cli("switchover", CLUSTER, "--deadline", "8s")
    assert cluster.primary is not old and crashes(old) == 1
    cluster.judge()


@pytest.mark.on_request
def test_an_asynchronous_switchover_keeps_its_deadline_with_a_slow_shutdown(make):
    cluster = make(durability={"acks": 0})
    for server in cluster.servers:
        server.configure(max_prepared_transactions=0)  # From 17 on, the agent would spare them a crash recovery.
    cluster.wait_whole()  # Without acknowledgements, nothing has waited for the standbys yet.
    cluster.group.cli("restart", CLUSTER, "--yes")
    old = cluster.primary
    make_dirty(old, "UNLOGGED")
    with taking(60, old):
        cluster.group.cli("switchover", CLUSTER, "--deadline", "10s")
    assert cluster.primary is not old and "did not shut down cleanly" in (old.host.directory / "agent.log").read_text()
    cluster.judge()


@pytest.mark.on_request
def test_a_restart_waits_for_a_shutdown_of_over_a_minute(make):
    cluster = make()
    primary = cluster.primary
    make_dirty(primary, "UNLOGGED")
    began = time.monotonic()
    with taking(70, primary):
        done = cluster.group.run("restart", CLUSTER, "--node", primary.name, "--yes", timeout=300)
    assert done.returncode == 0 and time.monotonic() - began > 60, done
    assert cluster.primary is primary and primary.value("SELECT count(*) FROM dirty") == PAGES
    cluster.judge()


@pytest.mark.on_request
def test_stop_waits_for_a_slow_shutdown(make):
    cluster = make(2)
    primary = cluster.primary
    make_dirty(primary, "UNLOGGED")
    with taking(40, primary):
        cluster.group.cli("stop", CLUSTER, "--yes")
    cluster.group.cli("start", CLUSTER)
    assert primary.value("SELECT count(*) FROM dirty") == PAGES
    cluster.judge()


@pytest.mark.on_request
@pytest.mark.parametrize("slow", [slow_starts, slow_checkpoints])
def test_a_crash_recovery_outlasts_the_timeout_of_the_agents(make, slow):
    cluster = make(2)
    primary = cluster.primary
    cluster.group.cli("pause", CLUSTER, "--reason", "a crash")
    for member in cluster.group:
        member.config["agents"] = {**member.config["agents"], "timeout": "3s"}
        member.kill()
        member.start()
    cluster.group.leader()
    primary.configure(shared_buffers="128MB")
    make_dirty(primary, pages=12 * PAGES)
    primary.stop(signal.SIGQUIT)
    began = time.monotonic()
    with slow(primary, 0.005):
        cluster.group.ask("start", CLUSTER)
    assert time.monotonic() - began > 5
    assert not any(" hook.output " in member.log for member in cluster.group)
    cluster.group.cli("resume", CLUSTER)
    cluster.judge()


@pytest.mark.on_request
def test_a_host_that_stops_its_primary_waits_for_the_checkpoint(lab):
    site = Installation(lab)
    old = site.wait_healthy(can_fail_over=True)
    make_dirty(old)
    began = time.monotonic()
    with taking(85, old):
        assert old.start(f"systemctl stop {old.unit}").wait(300) == 0
    assert time.monotonic() - began > 75
    assert [recovery["kind"] for recovery in site.history()] == ["switchover"]
    assert "immediate shutdown" not in old.run("cat /var/log/postgresql/*.log")
    old.run(f"systemctl start {old.unit}")
    assert site.wait_healthy(can_fail_over=True) is not old
    if int(old.value("SHOW server_version_num")) >= 140000:
        for machine in site.machines:
            assert machine.value("SELECT (current_setting('recovery_init_sync_method') = 'syncfs')::int")
