"""Freeze: a standby acknowledges nothing any more, and its position is final (R3, R4)."""
import contextlib
import os
import signal

import pytest

from lab import postgres, slowness
from lab.hosts import wait_for
from leader import PG1, PG2, PG3, Leader, number_of, rule
from traffic import STREAMING, end_of_wal, waiting_commit


@pytest.mark.versions
@pytest.mark.parametrize("obstacle", ["RecoveryWalStream", "RecoveryPause", "RecoveryApplyDelay",
                                      "RecoveryConflictSnapshot", "relation", "BufferPin"])
def test_r3_freeze_ends_acknowledgement_whatever_holds_up_replay(servers, obstacle):
    """And whoever reads there without holding anything up is left alone."""
    pg1, pg2, _ = servers
    wanted = "1h" if obstacle == "RecoveryApplyDelay" else "0"
    pg1.sql("CREATE TABLE t AS SELECT 1 AS id")
    pg1.sql("GRANT SELECT ON t TO app")
    wait_for(lambda: pg2.value("SELECT has_table_privilege('app', to_regclass('t'), 'SELECT')"), "the table is there")
    with open(pg2.data / "postgresql.conf", "a", encoding="utf-8") as file:
        file.write(f"recovery_min_apply_delay = {wanted}\n")
    reader = postgres.hold_up_replay(obstacle, pg2, pg1)
    bystander = pg2.connect(user="app", options="-c default_transaction_isolation=repeatable\\ read")
    bystander.cursor().execute("BEGIN; SELECT 1")
    with Leader(servers) as leader, contextlib.closing(reader), contextlib.closing(bystander):
        end = end_of_wal(pg1)
        positions = leader.freeze(PG2, PG3)
        assert min(map(number_of, positions)) >= end
        assert pg2.value("SELECT count(*) FROM t WHERE id = 2") == 1
        with waiting_commit(pg1, "INSERT INTO t VALUES (3)"):
            assert leader.freeze(PG2, PG3) == positions
        leader.do("follow", PG2, upstream=PG1)
        wait_for(lambda: pg2.value("SHOW recovery_min_apply_delay") == wanted, "replay is as the operator wants it")
        bystander.cursor().execute("SELECT 1")


@pytest.mark.since(15)
def test_r3_freeze_also_cuts_the_archive(servers):
    pg1, pg2, _ = servers
    pg1.sql("GRANT ALTER SYSTEM ON PARAMETER restore_command TO pgregent")
    with open(pg2.data / "postgresql.conf", "a", encoding="utf-8") as file:
        file.write("restore_command = 'false'\n")
    pg2.configure()
    with Leader(servers) as leader:
        leader.freeze(PG2)
        assert pg2.value("SHOW restore_command") == ""
        leader.do("follow", PG2, upstream=PG1)
        wait_for(lambda: pg2.value("SHOW restore_command") == "false", "it may use the archive again")


@pytest.mark.on_request
def test_r3_freeze_does_not_pause_before_each_of_many_readers(servers):
    """Replay meets them one after the other. With a growing pause for each, the command would miss its deadline."""
    pg1, pg2, pg3 = servers
    pg3.stop()
    tables = [f"t{number}" for number in range(20)]
    pg1.sql("".join(f"CREATE TABLE {table} (id int); GRANT SELECT ON {table} TO app;" for table in tables))
    wait_for(lambda: pg2.value("SELECT to_regclass('t0')"), "the tables are there")
    pg2.configure(max_standby_streaming_delay=-1, max_standby_archive_delay=-1)
    with Leader(servers) as leader, contextlib.ExitStack() as stack:
        bystander, *readers = [stack.enter_context(contextlib.closing(pg2.connect(user="app"))) for _ in range(21)]
        bystander.cursor().execute("BEGIN; SELECT 1")
        for reader, table in zip(readers, tables):
            reader.cursor().execute(f"BEGIN; TABLE {table}")
        for table in tables:
            pg1.sql(f"TRUNCATE {table}; INSERT INTO {table} SELECT generate_series(1, 100000)")
        end = pg1.value("SELECT pg_current_wal_flush_lsn()")
        wait_for(lambda: pg2.value("SELECT pg_last_wal_receive_lsn() >= %s", [end]), "pg2 has the WAL")
        leader.do("freeze", PG2, deadline_ms=20000)
        assert pg2.value(f"SELECT count(*) FROM {tables[-1]}") == 100000
        bystander.cursor().execute("SELECT 1")


@pytest.mark.versions
def test_r3_who_waits_for_another_timeline_is_not_detached(lab, servers):
    """A receiver that has come to the end of one keeps its connection until replay has caught up, and goes on over it, wherever
    replay is sent to by then. Whoever is at the other end would get its commits acknowledged after it was succeeded."""
    pg1, pg2, pg3 = servers
    startup = pg3.value("SELECT pid FROM pg_stat_activity WHERE backend_type = 'startup'")
    pg1.sql("CREATE TABLE t AS SELECT 1 AS id")
    pg1.sql("GRANT SELECT ON t TO app")
    wait_for(lambda: pg3.value("SELECT has_table_privilege('app', to_regclass('t'), 'SELECT')"), "the table is there")
    pg3.configure(max_standby_streaming_delay=-1)
    with Leader(servers) as leader, contextlib.closing(pg3.connect(user="app")) as reader:
        reader.cursor().execute("BEGIN; SELECT count(*) FROM t")
        leader.freeze(PG3)
        pg1.sql("TRUNCATE t")
        pg1.stop()
        leader.freeze(PG2)
        leader.do("install", PG2, rule=rule(PG2, [PG3]))
        leader.do("promote", PG2)
        pg2.sql("CHECKPOINT")  # The one after a promotion writes WAL at its end, of which only pg3 might get something below.
        (pg1.data / "standby.signal").touch()
        pg1.start()
        leader.do("follow", PG1, upstream=PG2)

        lab.cut(pg2.host, pg3.host)
        pg3.configure(primary_conninfo=postgres.standby_source(lab, pg2, "pg3_e1"))
        wait_for(lambda: pg3.value("SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'walreceiver'"), "it connects")
        os.kill(startup, signal.SIGSTOP)
        lab.heal()
        wait_for(lambda: pg3.value("SELECT status = 'waiting' FROM pg_stat_wal_receiver"), "the timeline ends")
        assert pg2.value("SELECT state FROM pg_stat_replication WHERE application_name = 'pg3_e1'") == "startup", "it does not stream"
        os.kill(startup, signal.SIGCONT)
        wait_for(lambda: pg3.value("SELECT wait_event = 'relation' FROM pg_stat_activity WHERE pid = %s", [startup]),
                 "replay is behind")
        leader.freeze(PG1, PG3, epoch=2)
        leader.do("install", PG1, epoch=2, rule=rule(PG1, [PG3], epoch=2))
        leader.do("promote", PG1, epoch=2)
        with waiting_commit(pg2, "CREATE TABLE from_the_past ()"):
            leader.do("follow", PG3, epoch=2, upstream=PG1, deadline_ms=10000)
            wait_for(lambda: pg1.value("SELECT count(*) FROM pg_stat_replication WHERE application_name = 'pg3_e2'"),
                     "it follows the last primary")


def test_r3_freeze_does_without_what_our_role_has_by_default(servers):
    """A standby takes no serializable transaction, and every statement of ours is one. Nobody could take that back there."""
    servers[PG1].sql("ALTER ROLE pgregent SET default_transaction_isolation = 'serializable'")
    end = servers[PG1].value("SELECT pg_current_wal_lsn()")
    wait_for(lambda: servers[PG2].value("SELECT pg_last_wal_replay_lsn() >= %s", [end]), "pg2 knows of it")
    with Leader(servers) as leader:
        leader.freeze(PG2)


def test_r3_freeze_waits_for_the_postmaster(servers):
    """Only the postmaster passes a reload on. The standby's receiver is gone, and would come back with the old settings."""
    pg1, pg2, _ = servers
    with Leader(servers) as leader:
        leader.do("follow", PG2, upstream=PG1)
        pg1.kill()
        wait_for(lambda: pg2.value(STREAMING) == 0, "the receiver has ended")
        postmaster = pg2.postmaster
        os.kill(postmaster, signal.SIGSTOP)
        try:
            assert leader.run("freeze", PG2, deadline_ms=1000)["code"] == "TIMEOUT"
        finally:
            os.kill(postmaster, signal.SIGCONT)
        leader.freeze(PG2)


@pytest.mark.versions
def test_r3_freeze_needs_no_login_besides_the_claim(servers):
    pg1, pg2, _ = servers
    with Leader(servers) as leader:
        leader.do("follow", PG2, upstream=PG1)
        pg1.sql("ALTER ROLE pgregent NOLOGIN")
        wait_for(lambda: not pg2.value("SELECT rolcanlogin FROM pg_roles WHERE rolname = 'pgregent'"), "pg2 knows of it")
        leader.freeze(PG2)
    assert pg2.value(STREAMING) == 0


def test_r3_freeze_survives_restart(servers):
    pg1, pg2, _ = servers
    pg2.configure(synchronous_standby_names="ANY 1 (pg3)")  # It was the primary once.
    with Leader(servers) as leader:
        position = leader.freeze(PG2)
        pg2.stop()
        pg1.sql("CREATE TABLE after_the_freeze ()")
        pg2.start()
        assert not pg2.value("SELECT pg_is_wal_replay_paused()")
        assert pg2.value(STREAMING) == 0
        assert pg2.value("SHOW synchronous_standby_names") == postgres.NOBODY
        assert leader.freeze(PG2) == position
        leader.do("follow", PG2, upstream=PG1)  # A start leaves open what it needs next; it finds out.
    wait_for(lambda: pg2.value("SELECT to_regclass('after_the_freeze') IS NOT NULL"), "it has the rest")


def test_r4_position_is_the_end_of_the_last_whole_record(lab, servers):
    """The primary dies inside a very large one, of which the standbys have got more and less."""
    pg1, pg2, pg3 = servers
    before = end_of_wal(pg1)
    with Leader(servers) as leader:
        with postgres.large_record(pg1) as write_until:
            write_until(lambda: pg3.value(postgres.RECEIVED) > before + 20e6)
            lab.cut(pg1.host, pg3.host)
            write_until(lambda: pg2.value(postgres.RECEIVED) > pg3.value(postgres.RECEIVED) + 20e6)
            pg1.host.kill()
        positions = leader.freeze(PG2, PG3)
    assert positions[0] == positions[1]
    assert number_of(positions[0]) < before + 10e6


@pytest.mark.versions
@pytest.mark.parametrize("tail", ["commit", "switch", "part"])
def test_r4_backlog_is_read_to_where_replay_will_end(servers, tail):
    """pg2 has WAL that pg3 lacks, and supplies it before it has replayed it."""
    pg1, pg2, pg3 = servers
    pg1.configure(synchronous_standby_names="")
    with Leader(servers) as leader:
        with slowness.paced_replay(pg2, 100e3), contextlib.closing(pg1.connect()) as session:
            pg1.sql("CREATE TABLE bulk AS SELECT generate_series(1, 100000)")
            wait_for(lambda: pg3.value("SELECT to_regclass('bulk') IS NOT NULL"), "pg3 has the table")
            leader.freeze(PG3)
            pg1.sql("CREATE TABLE last ()")
            if tail == "switch":
                pg1.sql("SELECT pg_switch_wal()")
            end = end_of_wal(pg1)
            if tail == "part":  # The WAL writer flushes only whole pages of an open transaction.
                session.cursor().execute("BEGIN; SELECT pg_logical_emit_message(true, 'part', repeat('x', 500000))")
                end += 400000
            wait_for(lambda: pg2.value(postgres.RECEIVED) >= end, "pg2 has it all")
            pg1.host.kill()
            early = leader.do("freeze", PG2, may_skip=True)
            assert early["unwritten_bytes"] > 1e6
            leader.do("forward", PG3, upstream=PG2, position=early["position"])
            assert pg3.value("SELECT to_regclass('last') IS NOT NULL")
            assert pg2.value("SELECT to_regclass('last') IS NULL")
        assert leader.freeze(PG2) == [early["position"]]


@pytest.mark.on_request
def test_r4_backlog_from_before_a_restart_has_to_be_replayed(servers):
    """Its receive LSN says nothing about that WAL."""
    pg1, pg2, pg3 = servers
    pg3.stop()
    with slowness.paced_replay(pg2, 1e6), Leader(servers) as leader:
        pg1.sql("CREATE TABLE bulk AS SELECT generate_series(1, 100000)")
        end = end_of_wal(pg1)
        wait_for(lambda: pg2.value(postgres.RECEIVED) >= end, "pg2 has it all")
        pg1.host.kill()
        pg2.stop(signal.SIGQUIT)
        pg2.start()
        result = leader.do("freeze", PG2, may_skip=True)
    assert number_of(result["position"]) >= end and not result.get("unwritten_bytes")
