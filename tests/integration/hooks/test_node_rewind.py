"""A rewind by the agent copies little, and needs no crash recovery."""
import contextlib
import os
import re
import signal
import threading

import pytest

from lab import postgres
from lab.hosts import Lab, wait_for
from node_ways import act, agent_only, fixture_way  # noqa: F401
from test_node import assert_follows, diverge, link_programs, promote, replace

pytestmark = agent_only

LOCAL = "SET synchronous_commit = local; "
DIGEST = "SELECT count(*), sum(hashtext(accounts::text)) FROM accounts"
INDEXED = "SET enable_seqscan = off; SELECT count(*), sum(n) FROM accounts WHERE n >= 0"


@contextlib.contextmanager
def cluster_on_disks():
    with Lab(disks=True) as lab:
        try:
            servers = postgres.cluster(lab)
        except OSError as failure:
            pytest.skip(f"this machine gives us no disks: {failure}")
        yield lab, servers


def switch(server, times):
    for _ in range(times):
        server.sql(f"{LOCAL}SELECT pg_logical_emit_message(true, '', 'x'); SELECT pg_switch_wal()")


def catch_up(standby, primary):
    end = primary.value("SELECT pg_current_wal_lsn()")
    wait_for(lambda: standby.value("SELECT pg_last_wal_replay_lsn() >= %s", [end]), f"{standby.name} has it all")


def watch_programs(lab, before_rewind=""):
    """Returns them, and a file with the output of pg_rewind and the word "--single" for each crash recovery."""
    programs, log = link_programs(lab), lab.directory / "programs.log"
    log.touch()
    postgres.give(log)
    replace(programs, "postgres", f'[ "$1" != --single ] || echo $1 >>{log}\nexec {postgres.program("postgres")} "$@"')
    replace(programs, "pg_rewind", f"""{before_rewind}
        output=$({postgres.program("pg_rewind")} "$@" 2>&1); status=$?
        echo "$output" | tee -a {log}; exit $status""")
    return programs, log


def read_copied_mb(log):
    return int(re.findall(r"need to copy (\d+) MB", log.read_text())[-1])


@pytest.mark.versions
def test_a_primary_without_power_is_rewound_without_crash_recovery_or_retained_wal():
    with cluster_on_disks() as (lab, (pg1, pg2, pg3)):
        pg3.stop()
        pg1.sql("CREATE TABLE accounts AS SELECT generate_series(1, 50000) AS id, 0 AS n; CREATE INDEX ON accounts (n)")
        pg1.sql("CHECKPOINT")
        pg1.host.disk.sync()
        for part in range(3):  # Only the WAL has these changes.
            pg1.sql("UPDATE accounts SET n = n + 1 WHERE id %% 7 = %s", [part])
            switch(pg1, 1)
        catch_up(pg2, pg1)
        pg2.sql("SELECT pg_create_physical_replication_slot('pgregent_pg1', true)")
        pg2.configure(primary_conninfo="")
        wait_for(lambda: not pg2.value("SELECT count(*) FROM pg_stat_wal_receiver"), "it is detached")
        pg1.sql(f"{LOCAL}UPDATE accounts SET n = 100 WHERE id % 5 = 0; CREATE TABLE lost ()")
        with pg1.host.without_power():
            promote(pg2)
            pg2.sql("UPDATE accounts SET n = n + 1 WHERE id % 11 = 0")
            switch(pg2, 4)
        programs, log = watch_programs(lab)
        assert act(pg1, "rejoin", 2, pg2, PGREGENT_NODE_BIN_DIR=programs) == 0
        assert_follows(pg1, pg2, 2)
        assert read_copied_mb(log) < 48, "at most the fork's segment, of two timelines, and the changed blocks"
        assert ("--single" in log.read_text()) == (int(postgres.version()) < 14)
        assert [pg1.sql(query) for query in (DIGEST, INDEXED)] == [pg2.sql(query) for query in (DIGEST, INDEXED)]


@pytest.mark.versions
def test_a_primary_that_loses_power_before_its_first_checkpoint_replays_from_its_restartpoint():
    """Its WAL has a later checkpoint, of its own former primary, for which it has not written its buffers."""
    with cluster_on_disks() as (lab, (pg1, pg2, pg3)):
        pg1.sql("CREATE TABLE accounts AS SELECT generate_series(1, 50000) AS id, 0 AS n; CREATE INDEX ON accounts (n)")
        pg1.sql("CHECKPOINT")
        catch_up(pg2, pg1)
        pg2.sql("CHECKPOINT")
        pg2.host.disk.sync()
        os.kill(pg2.value("SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'"), signal.SIGSTOP)
        pg1.sql("UPDATE accounts SET n = n + 1 WHERE id % 7 = 0")
        switch(pg1, 1)
        pg1.sql("CHECKPOINT")
        pg3.configure(primary_conninfo=postgres.standby_source(lab, pg2, "pg3"))
        catch_up(pg2, pg1)
        catch_up(pg3, pg1)
        pg1.kill()
        pg2.sql("SELECT pg_promote()")
        pg2.sql(f"{LOCAL}CREATE TABLE later AS SELECT 1")
        catch_up(pg3, pg2)
        pg3.configure(primary_conninfo="")
        wait_for(lambda: not pg3.value("SELECT count(*) FROM pg_stat_wal_receiver"), "it is detached")
        pg2.sql(f"{LOCAL}CREATE TABLE lost ()")
        with pg2.host.without_power():
            promote(pg3)
        programs, log = watch_programs(lab)
        assert act(pg2, "rejoin", 3, pg3, PGREGENT_NODE_BIN_DIR=programs) == 0
        assert_follows(pg2, pg3, 3)
        assert ("--single" in log.read_text()) == (int(postgres.version()) < 14)
        assert [pg2.sql(query) for query in (DIGEST, INDEXED)] == [pg3.sql(query) for query in (DIGEST, INDEXED)]


@pytest.mark.versions
def test_a_rewind_from_a_primary_with_an_older_restartpoint_replays_from_there(servers, lab):
    """The files that it copies lack what that primary has only in its buffers, also the status of transactions."""
    if int(postgres.version()) < 16:
        pytest.skip("the rewind waits for the primary's first checkpoint")
    pg1, pg2, pg3 = servers
    pg3.stop()
    pg2.configure(bgwriter_lru_maxpages=0)
    pg1.sql("CREATE TABLE accounts AS SELECT generate_series(1, 50000) AS id, 0 AS n; CREATE INDEX ON accounts (n)")
    pg1.sql("CHECKPOINT")
    catch_up(pg2, pg1)
    pg2.sql("CHECKPOINT")
    checkpointer = pg2.value("SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'")
    os.kill(checkpointer, signal.SIGSTOP)
    try:
        pg1.sql("UPDATE accounts SET n = n + 1 WHERE id % 7 = 0")
        switch(pg1, 1)
        pg1.sql("CHECKPOINT")
        catch_up(pg2, pg1)
        pg2.configure(primary_conninfo="")
        wait_for(lambda: not pg2.value("SELECT count(*) FROM pg_stat_wal_receiver"), "it is detached")
        pg1.sql(f"{LOCAL}UPDATE accounts SET n = 100 WHERE id % 5 = 0")
        pg1.kill()
        pg2.sql("SELECT pg_promote()")
        pg2.sql(f"{LOCAL}CREATE TABLE later AS SELECT 1")
        programs, log = watch_programs(lab)
        assert act(pg1, "rejoin", 2, pg2, PGREGENT_NODE_BIN_DIR=programs) == 0
    finally:
        os.kill(checkpointer, signal.SIGCONT)
    assert_follows(pg1, pg2, 2)
    assert "--single" not in log.read_text()
    assert [pg1.sql(query) for query in (DIGEST, INDEXED)] == [pg2.sql(query) for query in (DIGEST, INDEXED)]


@pytest.mark.versions
def test_a_running_primary_keeps_the_wal_for_its_rewind(servers, lab):
    """Its shutdown checkpoint would remove that, and the new primary no longer has it."""
    if int(postgres.version()) < 14:
        pytest.skip("it needs a clean shutdown")
    pg1, pg2, pg3 = servers
    pg3.stop()
    for server in pg1, pg2:
        server.configure(wal_keep_size=0)
    pg1.sql("CREATE TABLE accounts AS SELECT generate_series(1, 50000) AS id, 0 AS n; CREATE INDEX ON accounts (n)")
    pg1.sql("CHECKPOINT")
    first = pg1.value("SELECT pg_walfile_name(pg_current_wal_lsn())")
    switch(pg1, 2)
    catch_up(pg2, pg1)
    pg2.configure(primary_conninfo="")
    wait_for(lambda: not pg2.value("SELECT count(*) FROM pg_stat_wal_receiver"), "it is detached")
    pg1.sql(f"{LOCAL}UPDATE accounts SET n = 100 WHERE id % 5 = 0; CREATE TABLE lost ()")
    promote(pg2)
    pg2.sql("CHECKPOINT")
    assert not (pg2.data / "pg_wal" / first).exists()
    programs, log = watch_programs(lab)
    assert act(pg1, "rejoin", 2, pg2, PGREGENT_NODE_BIN_DIR=programs) == 0
    assert_follows(pg1, pg2, 2)
    assert "--single" not in log.read_text()
    assert [pg1.sql(query) for query in (DIGEST, INDEXED)] == [pg2.sql(query) for query in (DIGEST, INDEXED)]


@pytest.mark.versions
@pytest.mark.on_request
def test_a_rewound_node_starts_although_the_primary_is_idle_at_the_start_of_a_segment(servers):
    pg1, pg2, pg3 = servers
    diverge(pg1, pg2, pg3)
    promote(pg2)
    pg2.sql("VACUUM FREEZE")  # Or the queries of pg_rewind would write hint bits to the WAL.
    pg2.configure(autovacuum="off")
    writer = pg2.value("SELECT pid FROM pg_stat_activity WHERE backend_type = 'background writer'")
    os.kill(writer, signal.SIGSTOP)
    pg2.sql("SELECT pg_switch_wal()")
    try:
        assert act(pg1, "rejoin", 2, pg2) == 0
    finally:
        os.kill(writer, signal.SIGCONT)
    assert_follows(pg1, pg2, 2)


@pytest.mark.versions
@pytest.mark.on_request
@pytest.mark.parametrize("before_rewind", ["", "unset LD_PRELOAD"], ids=["no slot", "no filter"])
def test_a_rewind_brings_the_wal_that_nothing_holds(servers, lab, before_rewind):
    pg1, pg2, pg3 = servers
    switch(pg1, 2)
    catch_up(pg2, pg1)
    diverge(pg1, pg2, pg3)
    promote(pg2)
    switch(pg2, 3)
    programs, log = watch_programs(lab, before_rewind)
    assert act(pg1, "rejoin", 2, pg2, PGREGENT_NODE_BIN_DIR=programs) == 0
    assert_follows(pg1, pg2, 2)
    assert read_copied_mb(log) >= 48


@pytest.mark.versions
@pytest.mark.on_request
def test_a_part_of_a_segment_does_not_count_as_that_segment(servers, lab, capsys):
    """pg_rewind leaves it if the primary removes the segment during the copy. The server would wait for ever."""
    pg1, pg2, pg3 = servers
    pg1.sql("CHECKPOINT")
    switch(pg1, 1)
    name = pg1.value("SELECT pg_walfile_name(pg_current_wal_lsn())")
    switch(pg1, 2)
    catch_up(pg2, pg1)
    diverge(pg1, pg2, pg3)
    promote(pg2)
    programs = link_programs(lab)
    replace(programs, "pg_rewind", f"""{postgres.program("pg_rewind")} "$@" || exit
        rm -f {pg2.data}/pg_wal/{name}; find {pg1.data} -name {name} -exec truncate --size 32 {{}} +""")
    assert act(pg1, "rejoin", 2, pg2, PGREGENT_NODE_BIN_DIR=programs) == 2
    assert "already removed" in capsys.readouterr().out


@pytest.mark.versions
@pytest.mark.on_request
@pytest.mark.parametrize("fails_over", [False, True], ids=["wal is removed", "wal is abandoned"])
def test_a_rewound_node_that_cannot_become_consistent_asks_for_a_clone(servers, lab, capsys, fails_over):
    """It accepts no connections, so only its agent can tell."""
    pg1, pg2, pg3 = servers
    diverge(pg1, pg3, pg2)  # In this order, pg3 has no more WAL than pg2.
    promote(pg2)
    pg2.sql("SELECT pg_create_physical_replication_slot('pgregent_pg1', true)")
    pg3.configure(primary_conninfo=postgres.standby_source(lab, pg2, "pg3"))
    catch_up(pg3, pg2)
    pg3.configure(primary_conninfo="")
    wait_for(lambda: not pg3.value("SELECT count(*) FROM pg_stat_wal_receiver"), "it is detached")
    pg2.sql("CREATE TABLE abandoned ()")
    first = pg2.value("SELECT pg_walfile_name(pg_current_wal_lsn())")
    switch(pg2, 1)
    second = f"{int(first, 16) + 1:024X}"
    switch(pg2, 2)
    pg2.sql("CHECKPOINT")
    (pg2.data / "pg_wal" / second).unlink()
    assert act(pg1, "rejoin", 2, pg2, PGREGENT_DEADLINE_MS=8000) == 1
    assert (pg1.data / "pg_wal" / first).exists() and "starting" in (pg1.data / "postmaster.pid").read_text()
    if fails_over:
        os.kill(pg2.postmaster, signal.SIGQUIT)
        promote(pg3)
    else:  # It goes while a request waits for the start, which must not last until that request's deadline.
        threading.Timer(3, (pg2.data / "pg_wal" / first).unlink).start()
        assert act(pg1, "rejoin", 2, pg2, PGREGENT_DEADLINE_MS=60000) == 1
        assert "needs WAL that pg2 has already removed" in capsys.readouterr().out
    primary = pg3 if fails_over else pg2
    assert act(pg1, "rejoin", 3 if fails_over else 2, primary) == 2
    assert ("had not caught up" if fails_over else "already removed") in capsys.readouterr().out
