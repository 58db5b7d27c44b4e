"""A standby is verified before it gets its name, or else mended (R9, R10, R11)."""
import contextlib
import os
import select
import shutil
import signal

import pytest

from lab import postgres
from lab.controllers import SCRIPTS
from lab.hosts import wait_for
from leader import PG1, PG2, PG3, Leader, rule
from traffic import END_OF_WAL, STREAMING


@pytest.mark.since(15)
def test_r11_who_lacks_wal_that_its_primary_has_removed_needs_a_clone(servers):
    pg1, _, pg3 = servers
    pg1.configure(wal_keep_size=0, min_wal_size="32MB", max_slot_wal_keep_size=-1)  # So it gets no slot.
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


def test_r10_a_standby_that_was_restarted_while_detached_gets_the_stamp_of_its_place(servers):
    """Otherwise the next failover would take its timeline for that of another promotion."""
    pg3 = servers[PG3]
    with Leader(servers) as leader:
        leader.freeze(PG3)
    pg3.stop()
    pg3.start()
    assert pg3.value("SELECT pg_last_wal_receive_lsn() IS NULL")
    with Leader(servers) as leader:
        leader.do("follow", PG3, upstream=PG1, rule_number=5)
    wait_for(lambda: pg3.value("SHOW pgregent.stamp") == "group/main/pg3/e1/r5", "it has the new stamp")


@pytest.mark.versions
def test_standby_keeps_the_wal_and_rows_that_its_own_slot_retains(servers):
    """Here it cannot connect, so the slot stays where it was."""
    pg1, _, pg3 = servers
    retained = "SELECT slot_name, restart_lsn, xmin FROM pg_replication_slots WHERE xmin IS NOT NULL"
    pg1.sql("SELECT pg_create_physical_replication_slot('own', true)")
    pg3.configure(primary_slot_name="own", hot_standby_feedback="on")
    wait_for(lambda: pg1.sql(retained), "pg3 uses its slot")
    with Leader(servers) as leader:
        leader.freeze(PG3)
        wait_for(lambda: not pg1.value("SELECT active FROM pg_replication_slots"), "its WAL sender exits")
        (_, *before), = pg1.sql(retained)
        pg1.sql("CREATE TABLE later (); SELECT pg_switch_wal()")
        pg1.sql("CHECKPOINT")
        pg1.sql("SET synchronous_commit = local; ALTER ROLE replicator NOLOGIN")
        assert leader.run("follow", PG3, upstream=PG1, deadline_ms=2000)["code"] == "TIMEOUT"
        assert pg1.sql(retained) == [("pgregent_pg3", *before)]
        pg1.sql("SET synchronous_commit = local; ALTER ROLE replicator LOGIN")
        leader.do("follow", PG3, upstream=PG1)
    assert pg1.sql("SELECT slot_name, active FROM pg_replication_slots") == [("pgregent_pg3", True)]


@pytest.mark.versions
def test_r9_standby_that_catches_up_may_end_within_a_record_that_its_primary_has(servers):
    """As after a rewind, or a restore from the archive: it has whole segments, and the last record goes on in the next."""
    pg1, _, pg3 = servers
    with Leader(servers) as leader:
        leader.freeze(PG3)
        segment = pg1.value("SELECT pg_walfile_name(pg_current_wal_insert_lsn())")
        pg1.sql("SELECT pg_logical_emit_message(true, 'large', repeat('x', 17000000))")
        pg1.sql("CREATE TABLE last ()")
        pg3.stop()
        put_into(pg3.data / "pg_wal", pg1, [segment])
        pg3.start()
    with Leader(servers, term=2) as leader:
        leader.do("follow", PG3, upstream=PG1)
    wait_for(lambda: pg3.value("SELECT to_regclass('last') IS NOT NULL"), "it follows")
    boundary = f"0/{int(segment[-8:], 16) + 1:X}000000"
    request = f'pg3_e1 LOG:  received replication command: START_REPLICATION SLOT "pgregent_pg3" {boundary} '
    assert request in (pg1.host.directory / "postgres.log").read_text()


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
    pg1.configure(wal_keep_size=0, min_wal_size="32MB", max_slot_wal_keep_size=-1)  # So it gets no slot.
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


@pytest.mark.versions
@pytest.mark.parametrize("switch_lsn, code", [("0/F000000", "REFUSED"), ("0/1000", "OK")])
def test_r10_who_waits_for_a_timeline_that_the_next_one_passed_over_needs_a_clone(servers, switch_lsn, code):
    """Both got the history file of a lost candidate, and nothing of its WAL. pg2 was past its beginning, so that timeline 3 begins
    in 1. PostgreSQL does not turn to that, once it has turned to 2."""
    _, pg2, pg3 = servers
    with Leader(servers) as leader:
        leader.freeze_for(PG2, PG3)
        for server, lsn in (pg2, "0/1000"), (pg3, switch_lsn):
            (server.data / "pg_wal/00000002.history").write_text(f"1\t{lsn}\tno recovery target specified\n")
            postgres.give(server.data / "pg_wal/00000002.history")
        if code == "REFUSED":
            wait_for(lambda: "new target timeline is 2" in (pg3.host.directory / "postgres.log").read_text(), "pg3 waits for it")
        leader.do("install", PG2, rule=rule(PG2, [PG3]))
        assert leader.do("promote", PG2)["position"]["timeline"] == 3
        answer = leader.run("follow", PG3, upstream=PG2)
    assert answer["code"] == code and answer["result"].get("needs_clone", False) == (code == "REFUSED"), answer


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
        pg1.configure(primary_conninfo=postgres.standby_source(pg1.host.lab, pg2, "pg1_e1"),
                      wal_retrieve_retry_interval="200ms")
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
        pg1.configure(primary_conninfo=postgres.standby_source(pg1.host.lab, pg2, "pg1"), wal_retrieve_retry_interval="200ms")
        wait_for(lambda: pg1.value("SELECT status = 'waiting' FROM pg_stat_wal_receiver"), "there is nothing for it")
        answer = leader.run("follow", PG1, rule_number=2, upstream=PG2, deadline_ms=10000)
    assert answer["code"] == "REFUSED" and answer["result"]["diverged"]


@pytest.mark.versions
@pytest.mark.parametrize("has_new_timeline", [False, True])
def test_r4_no_standby_follows_a_primary_that_was_restored_from_a_backup(servers, has_new_timeline):
    """PostgreSQL would let it in, and count what it held before as an acknowledgement of what it never got. After a restore from an
    archive it would seem to have diverged."""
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
        if has_new_timeline:
            (pg1.data / "standby.signal").touch()
        postgres.give(pg1.data, *pg1.data.rglob("*"))
        pg1.start()
        pg1.sql("SELECT pg_promote() WHERE pg_is_in_recovery()")
        leader.record["timeline"] = 1
        answer = leader.run("follow", PG2, upstream=PG1)
    assert answer["code"] == "DAMAGED" and "restored from a backup" in answer["result"]["text"]
    assert answer["result"]["problem"]["code"] == "primary_lost_wal"
    assert "pgregent failover" in answer["result"]["problem"]["hint"]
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


@pytest.mark.versions
def test_r10_no_rewind_takes_the_place_of_a_stamp_that_counts_nowhere(servers):
    """pg3 is a backup from another timeline 2, which nobody recorded. By numbers it has nothing too much, so the shipped hook would
    start it as it is, with a new stamp."""
    _, pg2, pg3 = servers
    lab, hook = pg3.host.lab, pg3.host.directory / "hook"
    hook.write_text(f"#!/bin/sh\nHOOK_SSH='{lab.ssh}' exec {SCRIPTS}/ssh-node\n")
    hook.chmod(0o755)
    for server, rows in (pg3, 1), (pg2, 100000):
        server.configure(synchronous_standby_names="")
        server.sql("SELECT pg_promote()")
        server.sql(f"CREATE TABLE only_on_{server.name} AS SELECT generate_series(1, {rows})")
    pg3.configure(**{"pgregent.stamp": "group/main/pg3/e1/r2"})
    pg3.stop()
    (pg3.data / "standby.signal").touch()
    pg3.start()
    with Leader(servers, hooks=[hook]) as leader:
        leader.record["rules"] = [rule(PG2, [PG1])]
        leader.record["nodes"][PG3]["spec"].update(data_dir=str(pg3.data), bin_dir=str(postgres.programs()))
        for timelines in [], [{"number": 2, "rule_number": 3}]:  # Its timeline is beyond the history, or in it.
            leader.record.update(timelines=timelines, chosen_rule_number=3)
            wait_for(lambda: pg3.value("SELECT pg_is_in_recovery()"), "it is up")  # The hook does not wait for that.
            assert leader.run("follow", PG3, epoch=2, rule_number=3, upstream=PG2)["result"]["diverged"]
            answer = leader.run("rejoin", PG3, epoch=2, rule_number=3, upstream=PG2, hook="rejoin")
            assert answer["code"] == "REJECTED" and "it needs a clone" in answer["result"]["text"], answer


@pytest.mark.skipif(int(postgres.version()) >= 16, reason="pg_rewind needs no checkpoint from PostgreSQL 16 on")
@pytest.mark.own_version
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


@pytest.mark.versions
@pytest.mark.on_request
@pytest.mark.parametrize("was_demoted", [False, True], ids=["before a rewind", "after a switchover"])
def test_r11_rejoin_requests_a_checkpoint_that_writes_less_than_a_node_would_replay(lab, servers, was_demoted):
    pg1, pg2, _ = servers
    hook, seen = lab.directory / "rejoin", lab.directory / "seen"
    hook.write_text(f"#!/bin/sh\n{postgres.program('pg_controldata')} {pg2.data} >{seen}\n")
    hook.chmod(0o755)
    pg1.sql("CREATE TABLE t AS SELECT generate_series(1, 100000) AS id")  # Makes the spread checkpoint last.
    pg2.configure(max_wal_size="1TB")
    with Leader(servers, hooks=[hook]) as leader:
        leader.fail_over(PG2, PG3)
        leader.record["rules"] = [rule(PG2, [PG3])]
        leader.record["ledger"] = [{"event": "demote", "node": "pg1", "epoch": 1, "done": True}] * was_demoted
        pg2.sql("SET synchronous_commit = local; SELECT pg_logical_emit_message(true, '', repeat('x', 1 << 20))"
                " FROM generate_series(1, 129)")
        end = pg2.value("SELECT pg_current_wal_lsn()")
        leader.do("rejoin", PG1, upstream=PG2, hook="rejoin")
    redo = pg2.value("SELECT redo_lsn FROM pg_control_checkpoint() WHERE redo_lsn >= %s", [end])
    assert (redo in seen.read_text()) != was_demoted
    assert pg2.value("SELECT restart_lsn < %s FROM pg_replication_slots WHERE slot_name = 'pgregent_pg1'", [end])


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


def test_r9_rewind_that_ends_late_spares_the_walsender_of_the_new_files(lab, servers):
    """Its hook has started the standby, which may be verified and shown as healthy before the hook ends."""
    pg1, hook = servers[PG1], lab.directory / "rejoin"
    began, ends = lab.directory / "began", lab.directory / "ends"
    hook.write_text(f"#!/bin/sh\ntouch {began}\nuntil [ -e {ends} ]; do sleep 0.05; done\n")
    hook.chmod(0o755)
    walsender = "SELECT pid FROM pg_stat_replication WHERE application_name = 'pg3_e1'"
    with Leader(servers, hooks=[hook]) as leader:
        leader.record["rules"] = [rule(PG1, [PG2])]
        rewind = leader.start("rejoin", PG3, upstream=PG1, hook="rejoin")
        wait_for(began.exists, "the hook runs")
        leader.do("follow", PG3, upstream=PG1)
        verified = pg1.value(walsender)
        ends.touch()
        answer = leader.result(rewind)
    assert answer["code"] == "OK" and answer["result"]["hooks"][0]["done"]
    assert pg1.sql(walsender) == [(verified,)]
