"""Rules are in force before they count, and proven by what standbys hold (R2, R7, R9, R13)."""
import concurrent.futures
import os
import select
import signal

import pytest

from lab.hosts import wait_for
from leader import PG1, PG2, PG3, Leader, rule
from traffic import STREAMING, archive_as_superuser, waiting_commit


def test_r2_install_ends_walsenders_that_may_count_as_before(servers):
    pg1 = servers[PG1]

    def listed():
        return set(pg1.sql("SELECT pid FROM pg_stat_replication WHERE sync_priority = 1"))
    pg1.configure(max_slot_wal_keep_size=-1)  # So only R9 gives the standbys slots.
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
            answer = leader.run("prove", PG1, rule=rule(PG1, [PG2]), deadline_ms=2000)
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


def count_checkpoints(server):
    return (server.host.directory / "postgres.log").read_text().count("checkpoint starting")


@pytest.mark.versions
@pytest.mark.parametrize("listed", ["streams", "is away"])
def test_r2_a_commit_that_waits_proves_a_list_without_a_checkpoint(servers, listed):
    pg1 = servers[PG1]
    with Leader(servers) as leader:
        if listed == "streams":
            leader.do("install", PG1, rule=rule(PG1, [PG2]))
            leader.do("follow", PG2, upstream=PG1)
        pg1.configure(synchronous_standby_names="", log_checkpoints="on")
        before = count_checkpoints(pg1)
        leader.do("install", PG1, rule=rule(PG1, [PG2]), was_empty=True)
    assert count_checkpoints(pg1) == before
    wait_for(lambda: not pg1.sql("SELECT 1 FROM pg_stat_activity WHERE wait_event = 'SyncRep'"), "no commit is left")


@pytest.mark.on_request
def test_r2_repeated_commands_ask_for_one_checkpoint(servers):
    pg1 = servers[PG1]
    pg1.configure(synchronous_standby_names="")
    checkpointer = pg1.value("SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'")
    with Leader(servers) as leader:
        os.kill(checkpointer, signal.SIGSTOP)
        try:
            for _ in range(2):
                answer = leader.run("install", PG1, rule=rule(PG1, [PG2]), was_empty=True, deadline_ms=3500)
                assert "checkpointer has not read" in answer["result"]["text"]
            assert pg1.value("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'CheckpointStart'") == 1
        finally:
            os.kill(checkpointer, signal.SIGCONT)
        leader.do("install", PG1, rule=rule(PG1, [PG2]), was_empty=True)


def test_r2_a_freeze_leaves_the_proof_to_the_candidate(servers):
    pg2 = servers[PG2]
    pg2.configure(synchronous_standby_names="")
    checkpointer = pg2.value("SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'")
    with Leader(servers) as leader:
        os.kill(checkpointer, signal.SIGSTOP)
        try:
            leader.freeze(PG2)
            leader.record["nodes"][PG2]["frozen_epoch"] = 1
            order = leader.start("install", PG2, rule=rule(PG2, [PG3]))
            wait_for(lambda: pg2.sql("SELECT 1 FROM pg_stat_activity WHERE wait_event = 'CheckpointStart'"), "it asks")
            assert not select.select([leader.process.stdout], [], [], 0)[0]
        finally:
            os.kill(checkpointer, signal.SIGCONT)
        assert leader.result(order)["code"] == "OK"
    assert pg2.value("SHOW synchronous_standby_names").startswith("ANY 1")


@pytest.mark.versions
@pytest.mark.parametrize("kind, node, more", [("follow", PG2, {"upstream": PG1}), ("install", PG1, {"rule": rule(PG1, [PG2])})])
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


def cut_short(leader, kind, setting, **more):
    """A command for pg2 ends where it comes to @setting, and somebody's reload puts in force what it has written so far."""
    pg1, pg2, _ = leader.servers
    pg1.sql(f"SET synchronous_commit = local; REVOKE ALTER SYSTEM ON PARAMETER {setting} FROM pgregent")
    wait_for(lambda: not pg2.value("SELECT has_parameter_privilege('pgregent', %s, 'ALTER SYSTEM')", [setting]), "pg2 knows of it")
    assert setting in leader.run(kind, PG2, upstream=PG1, **more)["result"]["text"]
    pg2.configure()


@pytest.mark.versions
@pytest.mark.since(15)
def test_r9_who_is_cut_short_gives_out_no_name_without_its_slot(servers):
    with Leader(servers) as leader:
        leader.record["settings"]["acks"] = 2
        cut_short(leader, "follow", "primary_slot_name")
    assert servers[PG2].value("SHOW primary_conninfo") == ""


@pytest.mark.versions
@pytest.mark.since(15)
def test_r9_a_release_that_is_cut_short_leaves_slot_and_stamp_with_the_name(servers):
    with Leader(servers) as leader:
        leader.record["settings"]["acks"] = 2
        leader.do("follow", PG2, upstream=PG1)
        cut_short(leader, "release", "primary_conninfo", rule=rule(PG1, [PG2, PG3], acks=2))
    assert "pg2_e1" in servers[PG2].value("SHOW primary_conninfo")
    assert servers[PG2].value("SHOW primary_slot_name") == "pgregent_pg2"
    assert servers[PG2].value("SHOW pgregent.stamp") != "none"


@pytest.mark.versions
@pytest.mark.since(18)
def test_r9_slot_that_was_idle_for_too_long_is_replaced(servers):
    pg1, _, pg3 = servers
    pg1.configure(idle_replication_slot_timeout="1s")
    with Leader(servers) as leader:
        leader.record["settings"]["acks"] = 2
        leader.do("follow", PG3, upstream=PG1)
        # PostgreSQL gives up no slot that keeps no WAL, and it keeps some from the standby's first report on.
        wait_for(lambda: pg1.sql("SELECT pg_logical_emit_message(true, 'test', '')") and
                 pg1.value("SELECT restart_lsn FROM pg_replication_slots WHERE slot_name = 'pgregent_pg3'"), "the slot keeps WAL")
        pg3.stop()
        reason = "SELECT invalidation_reason FROM pg_replication_slots WHERE slot_name = 'pgregent_pg3'"
        wait_for(lambda: pg1.sql("CHECKPOINT") or pg1.value(reason) == "idle_timeout", "the slot is given up")
        pg3.start()
        leader.do("follow", PG3, upstream=PG1)
    assert pg3.value(STREAMING) == 1 and pg1.value(reason) is None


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
