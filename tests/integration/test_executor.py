"""The executor on real servers, with this file in the core's place: what a command leaves behind, and what it refuses.

Each test starts from a running cluster: pg1 is the primary, pg2 and pg3 follow it.
"""
import concurrent.futures
import contextlib
import os
import select
import shutil
import signal

import psycopg2
import pytest

from lab import postgres
from lab.hosts import wait_for
from leader import PG1, PG2, PG3, Leader, number_of, rule

STREAMING = "SELECT count(*) FROM pg_stat_wal_receiver WHERE status = 'streaming'"


END_OF_WAL = "SELECT (pg_current_wal_flush_lsn() - '0/0')::int8"


def end_of_wal(server):
    return server.value(END_OF_WAL)


@contextlib.contextmanager
def waiting_commit(server, statement):
    """A commit that waits for standbys as long as the block takes."""
    waits = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'"
    with concurrent.futures.ThreadPoolExecutor() as background:
        commit = background.submit(server.sql, statement)
        wait_for(lambda: server.value(waits) == 1, "the commit waits")
        try:
            yield
            assert server.value(waits) == 1
        finally:
            server.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'")
        with pytest.raises(psycopg2.Error):
            commit.result()


def archive_as_superuser(server, name="archive"):
    """Whom our role may not end."""
    with open(server.data / "pg_hba.conf", "a", encoding="utf-8") as file:
        file.write("local replication postgres trust\n")
    server.configure()
    directory = server.host.directory / name
    directory.mkdir()
    archive = server.host.start([postgres.program("pg_receivewal"), "--directory", directory, "--dbname",
                                 f"host={server.host.storage} user=postgres application_name={name}"], log=name)
    wait_for(lambda: server.sql("SELECT 1 FROM pg_stat_replication WHERE application_name = %s AND state = 'streaming'", [name]),
             "it receives WAL")
    return archive


# --- Freeze: it acknowledges nothing any more, and its position is final (R3, R4).

@pytest.mark.versions
@pytest.mark.parametrize("obstacle", ["RecoveryWalStream", "RecoveryPause", "RecoveryApplyDelay",
                                      "RecoveryConflictSnapshot", "relation", "BufferPin"])
def test_r3_freeze_ends_acknowledgement_whatever_holds_up_replay(servers, obstacle):
    """And whoever reads there without holding anything up is left alone."""
    pg1, pg2, _ = servers
    wanted = "1h" if obstacle == "RecoveryApplyDelay" else "0"
    pg1.sql("CREATE TABLE t AS SELECT 1 AS id")
    pg1.sql("GRANT SELECT ON t TO app")
    wait_for(lambda: pg2.value("SELECT count(*) FROM t") == 1, "the table is there")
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


@pytest.mark.versions
def test_r3_who_waits_for_another_timeline_is_not_detached(lab, servers):
    """A receiver that has come to the end of one keeps its connection until replay has caught up, and goes on over it, wherever
    replay is sent to by then. Whoever is at the other end would get its commits acknowledged after it was succeeded."""
    pg1, pg2, pg3 = servers
    startup = pg3.value("SELECT pid FROM pg_stat_activity WHERE backend_type = 'startup'")
    pg1.sql("CREATE TABLE t AS SELECT 1 AS id")
    pg1.sql("GRANT SELECT ON t TO app")
    wait_for(lambda: pg3.value("SELECT count(*) FROM t") == 1, "the table is there")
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


def test_r3_one_server_is_not_frozen_as_two_standbys(servers):
    """The address of pg2 leads to pg3. The real pg2 may acknowledge commits as long as it likes."""
    with Leader(servers) as leader:
        leader.record["nodes"][PG2]["spec"]["host"] = servers[PG3].address
        leader.freeze(PG3)
        for epoch in 1, 2:
            answer = leader.run("freeze", PG2, epoch=epoch)
            assert answer["code"] == "REFUSED" and "stamp of pg3" in answer["result"]["text"]


def test_r9_nobody_follows_as_another_standby(servers):
    """The address of pg2 leads to pg3, which would be frozen as pg2 later, while the real one goes on acknowledging."""
    with Leader(servers) as leader:
        leader.do("follow", PG3, upstream=PG1)
        leader.record["nodes"][PG2]["spec"]["host"] = servers[PG3].address
        answer = leader.run("follow", PG2, upstream=PG1)
    assert answer["code"] == "REFUSED" and "stamp of pg3" in answer["result"]["text"]
    assert servers[PG3].value("SHOW pgregent.stamp") == "group/main/pg3/e1/r1"


def test_r9_a_copy_of_another_standby_follows(servers):
    """Which that is has to be certain: the other one answers, too."""
    with Leader(servers) as leader:
        leader.do("follow", PG3, upstream=PG1)
        servers[PG2].configure(**{"pgregent.stamp": "group/main/pg3/e1/r1"})
        servers[PG3].stop()
        answer = leader.run("follow", PG2, upstream=PG1)
        assert answer["code"] == "REFUSED" and "stamp of pg3" in answer["result"]["text"]
        servers[PG3].start()
        leader.do("follow", PG2, upstream=PG1)
    assert servers[PG2].value("SHOW pgregent.stamp") == "group/main/pg2/e1/r1"


def test_r3_no_other_server_is_promoted(servers):
    """The address of pg1, which is to go on, leads to pg2."""
    with Leader(servers) as leader:
        leader.freeze(PG2)
        leader.record["nodes"][PG1]["spec"]["host"] = servers[PG2].address
        for kind in "install", "promote":
            answer = leader.run(kind, PG1, rule=rule(PG1, [PG2, PG3]))
            assert answer["code"] == "REFUSED" and "stamp of pg2" in answer["result"]["text"]
    assert servers[PG2].value("SELECT pg_is_in_recovery()")


def test_r15_a_copy_that_was_promoted_by_hand_is_taken_over(servers):
    """It has the stamp of pg2 from before."""
    servers[PG1].configure(**{"pgregent.stamp": "group/main/pg2/e1/r1"})
    with Leader(servers) as leader:
        leader.record["committed_epoch"] = 2
        leader.do("install", PG1, epoch=2, rule=rule(PG1, [PG2, PG3], number=2, epoch=2))
    assert servers[PG1].value("SHOW pgregent.stamp") == "group/main/pg1/e2/r2"


def test_r11_primary_is_not_fenced_as_a_standby(servers):
    """The address of pg2 leads to it: that looks as if pg2 had been promoted by hand."""
    with Leader(servers) as leader:
        leader.do("install", PG1, rule=rule(PG1, [PG2, PG3]))
        leader.record["nodes"][PG2]["spec"]["host"] = servers[PG1].address
        answer = leader.run("fence", PG2)
    assert answer["code"] == "REFUSED" and "stamp of pg1" in answer["result"]["text"]
    assert servers[PG1].value("SHOW default_transaction_read_only") == "off"


def test_r11_a_copy_of_the_primary_that_somebody_started_as_another_one_is_fenced(servers):
    """A backup was restored, and `standby.signal` forgotten. It brought the settings of the primary."""
    pg1, pg2, _ = servers
    with Leader(servers) as leader:
        leader.do("install", PG1, rule=rule(PG1, [PG3]))
        pg2.configure(**{"pgregent.stamp": "group/main/pg1/e1/r1"})
        pg2.sql("SELECT pg_promote()")
        leader.do("fence", PG2)
    assert "default_transaction_read_only = 'on'" in (pg2.data / "postgresql.auto.conf").read_text()
    assert pg1.value("SHOW default_transaction_read_only") == "off"


def test_r3_a_copy_of_the_old_primary_is_a_standby_like_any(servers):
    """pg2 was cloned by hand, and nobody has looked at it yet."""
    servers[PG2].configure(**{"pgregent.stamp": "group/main/pg1/e1/r1"})
    with Leader(servers) as leader:
        leader.freeze(PG2, epoch=2)


# --- Claims and stamps: a deposed leader reaches no node (R8).

def test_r8_stamp_refuses_a_lower_epoch(servers):
    with Leader(servers, term=2) as new:
        new.freeze(PG2, epoch=5)
    with Leader(servers, term=1) as old:
        answer = old.run("follow", PG2, epoch=4, upstream=PG1)
    assert (answer["code"], servers[PG2].value(STREAMING)) == ("DEPOSED", 0)
    assert "epoch 5" in answer["result"]["text"]


def test_r8_newer_leader_ends_the_session_of_a_paused_one(servers):
    with Leader(servers, term=1) as old, Leader(servers, term=2) as new:
        old.record["nodes"][PG1]["spec"]["port"] = 1  # Nobody listens there, so this goes on for long.
        old.freeze(PG2)
        order = old.start("forward", PG2, upstream=PG1, position={"timeline": 1, "lsn": "F/0"})
        wait_for(lambda: "port='1'" in servers[PG2].value("SHOW primary_conninfo"), "the command is under way")
        os.kill(old.process.pid, signal.SIGSTOP)
        new.freeze(PG2)
        os.kill(old.process.pid, signal.SIGCONT)
        assert old.result(order)["code"] in ("CLOSED", "CANCELED")  # The latter when its next statement was not sent yet.
        assert old.run("follow", PG2, upstream=PG1)["code"] == "DEPOSED"
        assert servers[PG2].value("SHOW primary_conninfo") == ""


@pytest.mark.parametrize("order, code", [("deposed", "DEPOSED"), ("forget", "CANCELED")])
def test_r8_leader_lets_go_of_what_is_not_its_any_more(servers, order, code):
    acting = "SELECT count(*) FROM pg_stat_activity WHERE application_name LIKE 'pgregent/%'"
    with Leader(servers) as leader:
        leader.freeze(PG2)
        command = leader.start("forward", PG2, upstream=PG1, position={"timeline": 1, "lsn": "F/0"})
        assert servers[PG2].value(acting) == 1
        leader.send({order: True})
        assert leader.result(command)["code"] == code
        wait_for(lambda: servers[PG2].value(acting) == 0, "its session has ended")


def test_r8_sessions_are_claimed_in_advance(servers):
    acting = "SELECT pid FROM pg_stat_activity WHERE application_name = 'pgregent/group/1'"
    with Leader(servers) as leader:
        leader.send({"attend": {**leader.record, "adopted": True, "rules": [rule(PG1, [PG2, PG3])]}})
        claimed = [wait_for(lambda server=server: server.sql(acting), f"{server.name} is claimed") for server in servers]
        leader.freeze(PG2, PG3)
        assert [server.sql(acting) for server in servers] == claimed


def test_r8_another_group_is_left_alone(servers):
    with Leader(servers, group="theirs") as theirs:
        theirs.freeze(PG2)
    with Leader(servers) as ours:
        answer = ours.run("follow", PG2, epoch=9, upstream=PG1)
    assert answer["code"] == "REFUSED" and "theirs" in answer["result"]["text"]


# --- Rules: in force before they count, proven by what standbys hold (R2, R7, R9, R13).

def test_r2_install_ends_walsenders_that_may_count_as_before(servers):
    pg1 = servers[PG1]

    def listed():
        return set(pg1.sql("SELECT pid FROM pg_stat_replication WHERE sync_priority = 1"))
    archive_as_superuser(pg1)  # It is in no list, and may stay.
    with Leader(servers) as leader:
        one, two = rule(PG1, [PG2, PG3], number=1), rule(PG1, [PG2, PG3], number=2, acks=2)
        leader.do("install", PG1, rule=one)
        for node in (PG2, PG3):
            leader.do("follow", node, upstream=PG1)
        before = wait_for(lambda: len(listed()) == 2 and listed(), "both are listed")
        leader.record["rules"] = [one, two]
        leader.do("install", PG1, rule_number=2, rule=two)
        wait_for(lambda: len(listed()) == 2, "both are back")
        assert not before & listed()

        # Under the first rule they got no slots, without which they could count twice (R9).
        assert leader.run("prove", PG1, rule_number=2, rule=two, deadline_ms=300)["code"] == "TIMEOUT"
        for node in (PG2, PG3):
            leader.do("follow", node, rule_number=2, upstream=PG1)
        leader.do("prove", PG1, rule_number=2, rule=two)


@pytest.mark.since(14)  # Before, an idle one takes no notice of a pause.
def test_r13_a_candidate_loses_what_only_a_standby_needs(servers):
    """Subscriptions obey it, too, and may be disabled when they give up."""
    pg2 = servers[PG2]
    before = pg2.value("SHOW wal_receiver_timeout")
    pg2.sql("SELECT pg_wal_replay_pause()")
    with Leader(servers) as leader:
        leader.freeze(PG2)
        assert pg2.value("SHOW wal_receiver_timeout") == "1ms"
        leader.record["nodes"][PG2]["frozen_epoch"] = 1
        leader.do("install", PG2, rule=rule(PG2, [PG3]))
        assert pg2.value("SHOW wal_receiver_timeout") == before


def test_r13_install_over_an_empty_list_makes_commits_wait(servers):
    pg1 = servers[PG1]
    pg1.configure(synchronous_standby_names="")
    with Leader(servers) as leader:
        leader.do("install", PG1, rule=rule(PG1, [PG2]), was_empty=True)  # pg2 has another name so far.
        with waiting_commit(pg1, "CREATE TABLE t ()"):
            answer = leader.run("prove", PG1, rule=rule(PG1, [PG2]), deadline_ms=300)
    assert answer["code"] == "TIMEOUT" and "0 of 1" in answer["result"]["text"]


def test_r2_a_list_is_believed_after_a_checkpoint_only(servers):
    """It is the checkpointer that makes commits wait. While it is busy a new session shows the list, and they do not."""
    pg1 = servers[PG1]
    pg1.configure(synchronous_standby_names="")
    checkpointer = pg1.value("SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'")
    with Leader(servers) as leader:
        os.kill(checkpointer, signal.SIGSTOP)
        try:
            order = leader.start("install", PG1, rule=rule(PG1, [PG2]), was_empty=True)
            wait_for(lambda: "pg2_e1" in pg1.value("SHOW synchronous_standby_names"), "the list is shown")
            pg1.sql("CREATE TABLE acknowledged_by_nobody ()")
            assert not select.select([leader.process.stdout], [], [], 2)[0]
        finally:
            os.kill(checkpointer, signal.SIGCONT)
        assert leader.result(order)["code"] == "OK"


@pytest.mark.versions
@pytest.mark.parametrize("kind, node, more", [("freeze", PG2, {}), ("install", PG1, {"rule": rule(PG1, [PG2])})])
def test_r2_who_was_cut_short_leaves_the_checkpoint_to_the_next(servers, kind, node, more):
    """Somebody has emptied the list. Then a command wrote one, and ended before the checkpointer had read it."""
    server = servers[node]
    with Leader(servers, term=1) as first, Leader(servers, term=2) as second:
        first.do("install", PG1, rule=rule(PG1, [PG2]))
        first.do("follow", PG2, upstream=PG1)
        assert servers[PG2].value("SHOW synchronous_standby_names") == "ANY 1 (pgregent_none)"
        server.configure(synchronous_standby_names="")
        checkpointer = server.value("SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'")
        os.kill(checkpointer, signal.SIGSTOP)
        try:
            first.start(kind, node, **more)
            wait_for(lambda: server.value("SHOW synchronous_standby_names") != "", "the list is shown")
            order = second.start(kind, node, **more)
            assert not select.select([second.process.stdout], [], [], 2)[0]
        finally:
            os.kill(checkpointer, signal.SIGCONT)
        assert second.result(order)["code"] == "OK"
    assert server.value("SHOW synchronous_standby_names").startswith("ANY 1")


def forget_connection(primary, standby):
    """As a firewall does that restarts: the standby makes another soon, the primary keeps the old one for long."""
    port = primary.value("SELECT client_port FROM pg_stat_replication ORDER BY backend_start DESC LIMIT 1")
    pid = standby.value("SELECT pid FROM pg_stat_wal_receiver")
    for hook, side in (("input", "dport"), ("output", "sport")):
        standby.host.run(["nft", f"add table ip lost; add chain ip lost {hook} {{ type filter hook {hook} priority 0; }};"
                                 f"add rule ip lost {hook} tcp {side} {port} drop"]).check_returncode()
    wait_for(lambda: not standby.sql("SELECT FROM pg_stat_wal_receiver WHERE pid = %s", [pid]), "its receiver gives up")


@pytest.mark.versions
def test_r9_one_standby_counts_once(servers):
    """Two have to acknowledge, and one of them is down."""
    pg1, pg2, pg3 = servers
    pg1.configure(synchronous_standby_names="ANY 2 (pg2, pg3)", wal_sender_timeout=0)
    pg3.stop()
    with concurrent.futures.ThreadPoolExecutor() as background:
        commit = background.submit(pg1.sql, "CREATE TABLE only_pg2_has ()")
        waits = "EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep')"
        wait_for(lambda: pg1.value(f"SELECT {waits} AND flush_lsn = pg_current_wal_flush_lsn() FROM pg_stat_replication"),
                 "pg2 has it")
        forget_connection(pg1, pg2)
        commit.result(timeout=60)  # PostgreSQL counts walsenders, not standbys.

    pg3.start()
    with Leader(servers) as leader:
        leader.record["settings"]["acks"] = 2
        both = rule(PG1, [PG2, PG3], acks=2)
        leader.do("install", PG1, rule=both)
        for node in (PG2, PG3):
            leader.do("follow", node, upstream=PG1)
        leader.do("prove", PG1, rule=both)
        pg3.stop()
        with waiting_commit(pg1, "CREATE TABLE only_pg2_has_too ()"):
            forget_connection(pg1, pg2)
            wait_for(lambda: 'slot "pgregent_pg2" is active' in (pg2.host.directory / "postgres.log").read_text(),
                     "pg2 is refused")
            leader.do("follow", PG2, upstream=PG1)  # Ends the one that nobody is attached to.
            assert pg1.value("SELECT count(*) FROM pg_stat_replication WHERE application_name = 'pg2_e1'") == 1


@pytest.mark.versions
@pytest.mark.since(18)
def test_r9_slot_that_was_idle_for_too_long_is_replaced(servers):
    pg1, _, pg3 = servers
    pg1.configure(idle_replication_slot_timeout="1s")
    with Leader(servers) as leader:
        leader.record["settings"]["acks"] = 2
        leader.do("follow", PG3, upstream=PG1)
        pg3.stop()
        reason = "SELECT invalidation_reason FROM pg_replication_slots WHERE slot_name = 'pgregent_pg3'"
        wait_for(lambda: pg1.sql("CHECKPOINT") or pg1.value(reason) == "idle_timeout", "the slot is given up")
        pg3.start()
        leader.do("follow", PG3, upstream=PG1)
    assert pg3.value(STREAMING) == 1 and pg1.value(reason) is None


@pytest.mark.since(15)
def test_r11_who_lacks_wal_that_its_primary_has_removed_needs_a_clone(servers):
    pg1, _, pg3 = servers
    pg1.configure(wal_keep_size=0, min_wal_size="32MB")
    pg1.sql("GRANT ALTER SYSTEM ON PARAMETER restore_command TO pgregent")
    with Leader(servers) as leader:
        leader.freeze(PG3)
        first = pg1.value("SELECT min(name) FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$'")
        leader.do("follow", PG3, upstream=PG1)
        leader.freeze(PG3)

        def is_removed():
            pg1.sql("SELECT pg_switch_wal()")
            pg1.sql("CHECKPOINT")
            return pg1.value("SELECT min(name) > %s FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$'", [first])

        wait_for(is_removed, "what it needs is gone")
        answer = leader.run("follow", PG3, upstream=PG1)
        assert answer["code"] == "REFUSED" and answer["result"]["needs_clone"], answer
        with open(pg3.data / "postgresql.conf", "a", encoding="utf-8") as file:
            file.write("restore_command = 'false'\n")  # An archive might have it.
        assert leader.run("follow", PG3, upstream=PG1, deadline_ms=2000)["code"] != "REFUSED"


@pytest.fixture(name="archive")
def fixture_archive(lab, servers):
    """Of which pg3 restores what is copied into it."""
    directory = lab.directory / "archive"
    directory.mkdir()
    servers[PG1].sql("GRANT ALTER SYSTEM ON PARAMETER restore_command TO pgregent")
    with open(servers[PG3].data / "postgresql.conf", "a", encoding="utf-8") as file:
        file.write(f"restore_command = 'cp {directory}/%f %p'\n")
    servers[PG3].configure()
    return directory


def put_into(archive, server, segments):
    for segment in segments:
        shutil.copy(server.data / "pg_wal" / segment, archive)
    postgres.give(archive, *archive.iterdir())


@pytest.mark.since(15)
def test_r9_archive_stays_cut_until_a_standby_is_on_its_primarys_timeline(servers, archive):
    """The old primary was cut off, wrote on, and archived the segment in which both timelines are. PostgreSQL would replay that
    before it asks the new primary."""
    pg1, pg2, pg3 = servers
    alone = {"options": "-c synchronous_commit=local"}
    with Leader(servers) as leader:
        leader.freeze(PG3)
        pg1.sql("CREATE TABLE t AS SELECT generate_series(1, 1000000) AS id")  # The new primary has to send this first.
        leader.freeze(PG2)
        pg1.sql("CREATE TABLE nobody_else_has ()", **alone)
        put_into(archive, pg1, [pg1.value("SELECT pg_walfile_name(pg_switch_wal())", **alone)])
        leader.do("install", PG2, rule=rule(PG2, [PG3]))
        leader.do("promote", PG2)
        for server, memory in (pg2, "tcp_wmem"), (pg3, "tcp_rmem"):  # Little is under way when the sender is stopped.
            server.host.run(["sysctl", "-qw", f"net.ipv4.{memory}=4096 8192 16384"]).check_returncode()
        follow = leader.start("follow", PG3, upstream=PG2)
        sender = wait_for(lambda: pg2.sql("SELECT pid FROM pg_stat_replication WHERE application_name = 'pg3_e1'"), "it attaches",
                          every=0.001)[0][0]
        os.kill(sender, signal.SIGSTOP)
        is_done = select.select([leader.process.stdout], [], [], 1)[0]
        os.kill(sender, signal.SIGCONT)
        assert leader.result(follow)["code"] == "OK" and not is_done
    pg2.sql("CREATE TABLE last ()")
    wait_for(lambda: pg3.value("SELECT to_regclass('last') IS NOT NULL"), "it follows")
    assert pg3.value("SELECT to_regclass('nobody_else_has') IS NULL AND current_setting('restore_command') <> ''")


@pytest.mark.since(15)
def test_r9_who_catches_up_from_an_archive_is_left_alone(servers, archive):
    """It was away for long, and its primary has removed what it needs next. To restore that takes its time."""
    pg1, _, pg3 = servers
    pg1.configure(wal_keep_size=0, min_wal_size="32MB")
    with Leader(servers) as leader:
        leader.do("follow", PG3, upstream=PG1)
        pg3.configure(recovery_prefetch="off")  # It would wait for the archive before it lets anybody in.
        pg3.stop()
        segments = [pg1.value("SELECT pg_walfile_name(pg_switch_wal())")]
        for _ in range(4):
            pg1.sql("CREATE TABLE t (); DROP TABLE t")
            segments.append(pg1.value("SELECT pg_walfile_name(pg_switch_wal())"))
        put_into(archive, pg1, segments)
        pg1.sql("CHECKPOINT")
        assert pg1.value("SELECT min(name) > %s FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$'", [segments[2]])
        slow = archive / segments[2]
        content = slow.read_bytes()
        slow.unlink()
        os.mkfifo(slow)
        postgres.give(slow)
        pg3.start()
        answer = leader.run("follow", PG3, upstream=PG1, deadline_ms=1000)
        assert answer["code"] == "TIMEOUT" and pg3.value("SHOW restore_command") != ""
        slow.write_bytes(content)
        wait_for(lambda: pg3.value(STREAMING), "it has caught up")
        leader.do("follow", PG3, upstream=PG1)


@pytest.mark.versions
def test_r6_who_knows_of_a_lost_candidates_timeline_needs_a_clone(servers):
    """The old primary comes back. Its standby has nothing of the candidate's WAL, but would wait for more of it."""
    pg1, pg2, pg3 = servers
    with Leader(servers) as leader:
        pg1.stop()
        leader.freeze_for(PG2, PG3)
        leader.do("install", PG2, rule=rule(PG2, [PG3]))
        leader.do("promote", PG2)
        pg2.crash()
        history = b"1\t" + pg3.value("SELECT pg_last_wal_receive_lsn()").encode() + b"\tno recovery target specified\n"
        (pg3.data / "pg_wal/00000002.history").write_bytes(history)  # What its WAL receiver asks a new primary for first.
        pg1.start()
        answer = leader.run("follow", PG3, upstream=PG1)
        assert answer["code"] == "REFUSED" and answer["result"]["needs_clone"], answer


@pytest.mark.versions
def test_r6_standbys_get_in_before_the_fence_is_lifted(servers):
    """It is settled when they hold what it has written. Before PostgreSQL 15 the fence shuts them out, too."""
    pg1, pg2, _ = servers
    with Leader(servers) as leader:
        leader.do("fence", PG1)
        leader.freeze(PG2, epoch=2)
        leader.record["recovery"] = {"step": "chosen"}
        leader.do("install", PG1, epoch=2, rule=rule(PG1, [PG2], number=2, epoch=2))
        leader.do("follow", PG2, epoch=2, rule_number=2, upstream=PG1)
        leader.do("prove", PG1, epoch=2, rule=rule(PG1, [PG2], number=2, epoch=2))
    assert pg1.value("SHOW default_transaction_read_only") == "on"


def test_r9_a_history_that_cannot_be_read_tells_nothing(servers):
    """It was taken for that of a primary which never was on an earlier timeline, and a good standby for a diverged one."""
    _, pg2, _ = servers
    with Leader(servers) as leader:
        leader.freeze_for(PG2, PG3)
        leader.do("install", PG2, rule=rule(PG2, [PG3]))
        leader.do("promote", PG2)
        history = pg2.data / "pg_wal/00000002.history"
        history.chmod(0)
        answer = leader.run("follow", PG3, upstream=PG2)
        assert answer["code"] == "REJECTED" and "00000002.history" in answer["result"]["text"], answer
        history.chmod(0o600)
        leader.do("follow", PG3, upstream=PG2)


@pytest.mark.versions
@pytest.mark.parametrize("is_same, code", [(True, "OK"), (False, "REFUSED")])
def test_r10_who_knows_of_another_promotion_to_that_timeline_needs_a_clone(servers, is_same, code):
    """pg3 got the history file of a candidate, and nothing of its WAL. If that one was lost, and the next one made a timeline of the
    same number earlier in the log, PostgreSQL does not fetch the right file, and asks for more of timeline 1 for ever."""
    _, pg2, pg3 = servers
    with Leader(servers) as leader:
        leader.freeze_for(PG2, PG3)
        leader.do("install", PG2, rule=rule(PG2, [PG3]))
        leader.do("promote", PG2)
        history = (pg2.data / "pg_wal/00000002.history").read_bytes() if is_same else b"1\t0/F000000\tno recovery target specified\n"
        (pg3.data / "pg_wal/00000002.history").write_bytes(history)
        postgres.give(pg3.data / "pg_wal/00000002.history")
        answer = leader.run("follow", PG3, upstream=PG2)
    assert answer["code"] == code and answer["result"].get("needs_clone", False) != is_same, answer


def test_r6_former_primary_that_is_a_standby_by_now_is_not_promoted(servers):
    """A clone that was begun for an earlier primary took the place of its files after it was chosen to go on."""
    with Leader(servers) as leader:
        leader.record["recovery"] = {"step": "chosen"}
        leader.do("install", PG1, rule=rule(PG1, [PG2]))
        answer = leader.run("install", PG2, rule=rule(PG2, [PG3]))
        assert answer["code"] == "REFUSED" and answer["result"]["diverged"], answer


@pytest.mark.versions
def test_r9_failover_verifies_before_it_gives_out_names(servers):
    """The old primary has written on, and somebody starts it as a standby."""
    pg1, pg2, pg3 = servers
    # Streaming begins where a segment does. Only if the histories part further on in it, pg1 gets as far as to report.
    pg1.sql("SELECT pg_switch_wal()")
    pg1.sql("CREATE TABLE everybody_has ()")
    with Leader(servers) as leader:
        leader.freeze(PG2, PG3)
        pg1.sql("SET synchronous_commit = local; CREATE TABLE nobody_else_has AS SELECT generate_series(1, 100000)")
        assert leader.fail_over(PG2, PG3)["frozen"][0]["node"] == "pg3"
        pg1.stop()
        (pg1.data / "standby.signal").touch()
        pg1.start()
        answer = leader.run("follow", PG1, rule_number=2, upstream=PG2)
        assert answer["code"] == "REFUSED" and answer["result"]["diverged"]
        assert pg1.value(STREAMING) == 0

        # What would have happened: it reports its own position, and PostgreSQL counts that as an acknowledgement.
        pg3.stop()
        pg1.configure(primary_conninfo=postgres.standby_source(pg1.host.lab, pg2, "pg1_e1"))
        trap = rule(PG2, [PG1], number=3)
        leader.do("install", PG2, rule_number=3, rule=trap)
        wait_for(lambda: pg2.value("SELECT count(*) FROM pg_stat_replication WHERE flush_lsn > "
                                   "pg_current_wal_flush_lsn()"), "pg1 claims more than there is")
        pg2.sql("CREATE TABLE acknowledged_by_nobody ()")
        assert leader.run("prove", PG2, rule_number=3, rule=trap, deadline_ms=2000)["code"] in ("REFUSED", "TIMEOUT")


def test_r9_who_diverged_is_seen_although_its_receiver_waits(servers):
    """The new primary ends a timeline earlier than this standby, which then asks for the same again and again."""
    pg1, pg2, _ = servers
    pg1.sql("SELECT pg_switch_wal()")
    pg1.sql("CREATE TABLE everybody_has ()")
    with Leader(servers) as leader:
        leader.freeze(PG2, PG3)
        pg1.sql("SET synchronous_commit = local; CREATE TABLE nobody_else_has ()")
        leader.fail_over(PG2, PG3)
        pg1.stop()
        (pg1.data / "standby.signal").touch()
        pg1.start()
        pg1.configure(primary_conninfo=postgres.standby_source(pg1.host.lab, pg2, "pg1"))
        wait_for(lambda: pg1.value("SELECT status = 'waiting' FROM pg_stat_wal_receiver"), "there is nothing for it")
        answer = leader.run("follow", PG1, rule_number=2, upstream=PG2, deadline_ms=10000)
    assert answer["code"] == "REFUSED" and answer["result"]["diverged"]


@pytest.mark.versions
def test_r4_no_standby_follows_a_primary_that_was_restored_from_a_backup(servers):
    """PostgreSQL would let it in, and count what it held before as an acknowledgement of what it never got."""
    pg1, pg2, _ = servers
    backup = pg1.data.with_name("backup")
    pg1.stop()
    shutil.copytree(pg1.data, backup, symlinks=True)
    pg1.start()
    pg1.sql("CREATE TABLE acknowledged AS SELECT generate_series(1, 10000)")
    wait_for(lambda: pg2.value("SELECT to_regclass('acknowledged') IS NOT NULL"), "pg2 has it")
    with Leader(servers) as leader:
        leader.freeze(PG2)
        pg1.stop()
        shutil.rmtree(pg1.data)
        backup.rename(pg1.data)
        postgres.give(pg1.data, *pg1.data.rglob("*"))
        pg1.start()
        answer = leader.run("follow", PG2, upstream=PG1)
    assert answer["code"] == "REFUSED" and "restored from a backup" in answer["result"]["text"]
    assert not answer["result"].get("diverged"), "it would be cloned, and nobody would hold the table any more"


@pytest.mark.versions
@pytest.mark.parametrize("restarts", [False, True])
def test_r9_who_would_pass_over_a_gap_gets_no_name(servers, restarts):
    """The primary dies within a record of which its standbys hold all that is in one segment. They would go on with the next
    segment of the new primary, which has something else in place of that record."""
    pg1, pg2, pg3 = servers
    with Leader(servers) as leader, contextlib.closing(pg1.connect()) as session, session.cursor() as cursor:
        # One session for all, and from now on: a new one might want to write WAL, and wait for a lock that a stopped process has.
        def ask(query):
            cursor.execute(query)
            return cursor.fetchone()[0]

        def end():
            return ask(END_OF_WAL)

        def stop_walwriter():
            pid = ask("SELECT pid FROM pg_stat_activity WHERE backend_type = 'walwriter'")
            os.kill(pid, signal.SIGSTOP)
            if ask("SELECT wait_event FROM pg_stat_activity WHERE backend_type = 'walwriter'") == "WalWriterMain":
                return True
            os.kill(pid, signal.SIGCONT)
            return False

        end()
        wait_for(stop_walwriter, "it is stopped where it has no lock")
        with postgres.large_record(pg1) as write_until:
            write_until(lambda: pg3.value("SELECT pg_last_wal_receive_lsn() - pg_last_wal_replay_lsn()") > 16 << 20)
            wait_for(lambda: all(standby.value(postgres.RECEIVED) == end() for standby in (pg2, pg3)), "they have all there is")
            assert end() % (16 << 20) == 0
            pg1.crash()
        leader.freeze(PG2, PG3)
        if restarts:
            pg3.stop()
            pg3.start()
        leader.do("install", PG2, rule=rule(PG2, [PG3]))
        leader.do("promote", PG2)
        answer = leader.run("follow", PG3, upstream=PG2)
    assert answer["code"] == "REFUSED" and answer["result"]["diverged"], answer


def test_r10_who_is_on_a_timeline_that_nobody_recorded_is_cloned(servers):
    """Its primary has one of that number in its history. It may be another one."""
    with Leader(servers) as leader:
        leader.fail_over(PG2, PG3)
        leader.record.update(timeline=1, recovery={"rule_number": 3})
        answer = leader.run("follow", PG3, epoch=2, rule_number=3, upstream=PG2)
    assert answer["code"] == "REFUSED" and answer["result"]["needs_clone"], answer


def test_r10_a_freeze_leaves_what_tells_two_promotions_apart(servers):
    """pg3 followed pg2 onto timeline 2. Then pg2 was given up, and a later promotion made another timeline 2."""
    with Leader(servers) as leader:
        leader.fail_over(PG2, PG3)
        leader.do("freeze", PG3, epoch=2, rule_number=3)
        assert servers[PG3].value("SHOW pgregent.stamp") == "group/main/pg3/e2/r2"
        leader.record["timelines"] = [{"number": 2, "parent": 1, "switch_lsn": "0/1", "rule_number": 3}]
        for kind in "freeze", "fence", "follow":
            answer = leader.run(kind, PG3, epoch=3, rule_number=4, upstream=PG2)
            assert answer["code"] == "REFUSED" and answer["result"]["diverged"]
        # An operator may take it as it is (R14).
        leader.record["recovery"] = {"step": "begun", "accept_loss": True, "wanted": PG3}
        leader.record["nodes"][PG3]["duty"] = "reclone"
        leader.do("freeze", PG3, epoch=3, rule_number=4)


@pytest.mark.parametrize("keeps_own_settings, code", [(False, "OK"), (True, "REFUSED")])
def test_r10_who_was_rewound_by_hand_is_known_by_the_settings_that_came_with_it(servers, keeps_own_settings, code):
    """Its own tell that it was never on this timeline."""
    pg1, pg2, _ = servers
    settings = pg1.data / "postgresql.auto.conf"
    with Leader(servers) as leader:
        leader.do("install", PG1, rule=rule(PG1, [PG2]))
        leader.freeze(PG2, PG3)
        pg1.sql("SET synchronous_commit = local; CREATE TABLE lost ()")
        leader.fail_over(PG2, PG3, epoch=2)
        leader.record["timelines"] = [{"number": 2, "parent": 1, "switch_lsn": "F/0", "rule_number": 3}]
        pg1.stop()
        own = settings.read_text()
        for options in ["--dry-run"], []:  # Its queries may write WAL, which pg1 would need before it can answer.
            pg2.sql("CHECKPOINT")
            rewound = pg1.host.run([postgres.program("pg_rewind"), "--target-pgdata", pg1.data, "--write-recovery-conf", *options,
                                    "--source-server", f"host={pg2.host.storage} user=postgres dbname=postgres"],
                                   user="postgres", group="postgres", extra_groups=[], cwd="/")
            assert rewound.returncode == 0, rewound
        if keeps_own_settings:
            settings.write_text(f"{own}\nprimary_conninfo = 'host={pg2.host.storage} user=postgres'\n")
        pg1.start()
        assert leader.run("follow", PG1, epoch=2, rule_number=3, upstream=PG2)["code"] == code


def test_r11_rejoin_has_the_new_primary_write_one_checkpoint(servers):
    """pg_rewind goes by it. A host that is gone for good must not cost one for each time that it is tried."""
    checkpoint = "SELECT timeline_id, checkpoint_lsn FROM pg_control_checkpoint()"
    # PostgreSQL's own takes its time after a promotion, when there is something to write.
    servers[PG1].sql("CREATE TABLE t AS SELECT generate_series(1, 100000) AS id")
    with Leader(servers, hooks=["/bin/true"]) as leader:
        leader.fail_over(PG2, PG3)
        leader.record["rules"] = [rule(PG2, [PG3])]
        leader.do("rejoin", PG1, upstream=PG2, hook="rejoin")
        (written,) = servers[PG2].sql(checkpoint)
        leader.do("rejoin", PG1, upstream=PG2, hook="rejoin")
        assert written[0] == 2 and servers[PG2].sql(checkpoint) == [written]


@pytest.mark.parametrize("stamp", ["group/main/pg1/e1/r1", "group/main/pg1/e3/r2", "group/main/pg2/e2/r2", "group/other/pg1/e2/r2"],
                         ids=["old-backup", "succeeded", "another-node", "another-cluster"])
def test_r11_files_are_replaced_from_the_primary_of_this_epoch_only(servers, stamp):
    """What the node has now may be better than what answers at the primary's address."""
    with Leader(servers, hooks=["/bin/true"]) as leader:
        leader.record["rules"] = [rule(PG1, [PG2], number=2, epoch=2)]
        servers[PG1].configure(**{"pgregent.stamp": stamp})
        wait_for(lambda: servers[PG1].value("SHOW pgregent.stamp") == stamp, "it has read its stamp")
        answer = leader.run("rejoin", PG3, epoch=2, upstream=PG1, hook="reclone")
    assert answer["code"] == "REFUSED" and stamp in answer["result"]["text"] and not answer["result"].get("hooks")


def test_r9_rejoin_ends_the_walsender_of_the_former_files(servers):
    """It has reported what the new ones may lack, and would count again."""
    pg1 = servers[PG1]
    with Leader(servers, hooks=["/bin/true"]) as leader:
        leader.record["rules"] = [rule(PG1, [PG2])]
        leader.do("follow", PG3, upstream=PG1)
        former = pg1.value("SELECT pid FROM pg_stat_replication WHERE application_name = 'pg3_e1'")
        (hook,) = leader.do("rejoin", PG3, upstream=PG1, hook="reclone")["hooks"]
    assert hook["done"] and not pg1.sql("SELECT FROM pg_stat_activity WHERE pid = %s", [former])


def test_r9_promotion_leaves_no_earlier_walsender(servers):
    _, pg2, pg3 = servers
    pg3.configure(primary_conninfo=postgres.standby_source(pg2.host.lab, pg2, "pg3"))
    early = wait_for(lambda: pg2.sql("SELECT pid FROM pg_stat_replication WHERE state = 'streaming'"), "pg3 follows pg2")
    with Leader(servers) as leader:
        leader.freeze(PG2)
        leader.do("install", PG2, rule=rule(PG2, [PG3]))
        result = leader.do("promote", PG2)
        again = leader.do("promote", PG2)
    assert result["position"]["timeline"] == 2 and result["parent"] == 1 and again == result
    assert not set(early) & set(pg2.sql("SELECT pid FROM pg_stat_replication"))


@pytest.mark.since(15)
def test_r9_superuser_holds_up_a_promotion_only_under_a_listed_name(servers):
    pg2 = servers[PG2]
    with Leader(servers) as leader:
        leader.freeze(PG2, PG3)
        leader.do("install", PG2, rule=rule(PG2, [PG3]))
        impostor = archive_as_superuser(pg2, "pg3_e1")
        answer = leader.run("promote", PG2)
        assert answer["code"] == "REFUSED" and "pg3_e1" in answer["result"]["text"]
        assert pg2.value("SELECT pg_is_in_recovery()")
        impostor.kill()
        archive_as_superuser(pg2)
        leader.do("promote", PG2)


def test_r7_who_has_a_part_of_the_last_candidates_segment_is_not_promoted(servers):
    """At the end of a promotion PostgreSQL would look in there for its last record, panic, and never start again."""
    pg1, pg2, pg3 = servers
    pg1.sql("CREATE TABLE t AS SELECT generate_series(1, 100000) AS id")
    with Leader(servers) as leader:
        pg1.stop()
        leader.freeze_for(PG2, PG3)
        leader.do("install", PG2, rule=rule(PG2, [PG3]))
        leader.do("promote", PG2)
        for server, memory in (pg2, "tcp_wmem"), (pg3, "tcp_rmem"):  # Little is under way when the sender is stopped.
            server.host.run(["sysctl", "-qw", f"net.ipv4.{memory}=4096 8192 16384"]).check_returncode()
        follow = leader.start("follow", PG3, upstream=PG2)
        sender = wait_for(lambda: pg2.sql("SELECT pid FROM pg_stat_replication WHERE application_name = 'pg3_e1'"), "it attaches",
                          every=0.001)[0][0]
        is_partial = "SELECT pg_last_wal_receive_lsn() < pg_last_wal_replay_lsn() AND count(*) > 0 FROM pg_ls_waldir()" \
                     " WHERE name ~ '^00000002[0-9A-F]{16}$'"
        os.kill(sender, signal.SIGSTOP)
        while not pg3.value(is_partial):  # In slices, for the whole takes some milliseconds.
            os.kill(sender, signal.SIGCONT)
            os.kill(sender, signal.SIGSTOP)
        pg2.crash()
        assert leader.result(follow)["code"] in ("OK", "TIMEOUT")
        leader.record["nodes"][PG3].update(frozen_epoch=2, frozen=leader.freeze(PG3, epoch=2)[0])
        answer = leader.run("install", PG3, epoch=2, rule=rule(PG3, [PG2], epoch=2))
        assert answer["code"] == "REFUSED" and answer["result"]["needs_clone"], answer
        assert pg3.value("SELECT count(*) FROM t") == 100000


def test_r7_a_new_primary_goes_on_with_the_segment_that_it_began_in(servers):
    """There is one of its own timeline, and its WAL receiver was started again and had not got as far."""
    pg1, pg2, _ = servers
    with Leader(servers) as leader:
        pg1.sql("CREATE TABLE t AS SELECT generate_series(1, 100000) AS id")
        leader.record["nodes"][PG2].update(frozen_epoch=1, frozen=leader.freeze(PG2)[0])
        leader.do("install", PG2, rule=rule(PG2, [PG3]))
        leader.do("promote", PG2)
        leader.record["nodes"][PG2]["frozen"]["lsn"] = "0/1FFFFFF"  # More than it has received.
        leader.do("install", PG2, rule_number=2, rule=rule(PG2, [], number=2, acks=0))
    assert pg2.value("SHOW synchronous_standby_names") == ""


def test_r5_forward_fetches_what_another_standby_has_more(servers):
    pg1, _, pg3 = servers
    with Leader(servers) as leader:
        leader.freeze(PG3)
        pg1.sql("CREATE TABLE t ()")
        best = leader.freeze(PG2)[0]
        assert leader.do("forward", PG3, upstream=PG2, position=best)["position"] == best
        assert leader.record["nodes"][PG3]["frozen"] != best
        # Another leader, who does not know of that, is to have it fetch from somebody else.
        assert leader.do("forward", PG3, upstream=PG1, position={"timeline": 9, "lsn": "F/0"})["position"] == best
    assert pg3.value("SELECT count(*) FROM pg_class WHERE relname = 't'") == 1
    assert pg3.value(STREAMING) == 0


def test_r5_who_was_to_fetch_more_is_not_promoted(servers):
    """A leader had it fetch what another standby has more, and gave that up. It goes on all the same."""
    with Leader(servers) as leader:
        leader.record["nodes"][PG3]["frozen_epoch"] = 1
        here = leader.freeze(PG3)[0]
        assert leader.run("forward", PG3, upstream=PG1, position={"timeline": 1, "lsn": "F/0"}, deadline_ms=2000)["code"] == "TIMEOUT"
        servers[PG1].sql("CREATE TABLE t ()")
        answer = leader.run("install", PG3, rule=rule(PG3, [PG2]))
        assert answer["code"] == "REFUSED" and answer["result"]["diverged"], answer
        assert number_of(answer["result"]["position"]) > number_of(here)
