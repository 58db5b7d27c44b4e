"""A candidate fetches what it lacks, and is promoted (R5, R7, R9)."""
import contextlib
import os
import pathlib
import signal

import pytest

from lab import postgres
from lab.hosts import wait_for
from leader import PG1, PG2, PG3, Leader, number_of, rule
from traffic import STREAMING, archive_as_superuser


def test_r6_former_primary_that_is_a_standby_by_now_is_not_promoted(servers):
    """A clone that was begun for an earlier primary took the place of its files after it was chosen to go on."""
    with Leader(servers) as leader:
        leader.record["recovery"] = {"step": "chosen"}
        leader.do("install", PG1, rule=rule(PG1, [PG2]))
        answer = leader.run("install", PG2, rule=rule(PG2, [PG3]))
        assert answer["code"] == "REFUSED" and answer["result"]["diverged"], answer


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


def run_time_ns(pid):
    return int(pathlib.Path(f"/proc/{pid}/schedstat").read_text().split()[0])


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
            enough = run_time_ns(sender) + 500_000  # With empty slices the receiver would time out.
            os.kill(sender, signal.SIGCONT)
            wait_for(lambda end=enough: run_time_ns(sender) >= end, "the sender runs", every=0)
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


@pytest.mark.parametrize("user", ["app", "postgres"])
def test_r5_forward_does_not_wait_for_a_query_that_blocks_replay(servers, user):
    pg1, _, pg3 = servers
    pg1.sql("CREATE TABLE t (); GRANT SELECT ON t TO app")
    wait_for(lambda: pg3.value("SELECT to_regclass('t')"), "the table is there")
    with open(pg3.data / "postgresql.conf", "a", encoding="utf-8") as file:
        file.write("max_standby_streaming_delay = 1h\n")
    with (Leader(servers) as leader, contextlib.closing(pg3.connect(user=user)) as reader,
          contextlib.closing(pg3.connect(user=user)) as bystander):
        reader.cursor().execute("BEGIN; TABLE t")
        bystander.cursor().execute("BEGIN; SELECT 1")
        leader.freeze(PG3)
        pg1.sql("TRUNCATE t")
        best = leader.freeze(PG2)[0]
        assert leader.do("forward", PG3, upstream=PG2, position=best)["position"] == best
        bystander.cursor().execute("SELECT 1")
        leader.do("follow", PG3, upstream=PG1)
        wait_for(lambda: pg3.value("SHOW max_standby_streaming_delay") == "1h", "the operator's value is back")


@pytest.mark.parametrize("is_forced", [False, True])
def test_r14_who_holds_less_than_at_its_freeze_is_not_promoted(servers, is_forced):
    """A deposed leader's clone, which is older, has taken the place of its files. That was no part of the price."""
    with Leader(servers) as leader:
        leader.freeze(PG3)
        servers[PG1].sql("CREATE TABLE t ()")
        leader.record["nodes"][PG3].update(frozen_epoch=1, frozen=leader.freeze(PG2)[0])
        leader.record["recovery"] = {"step": "chosen", "accept_loss": is_forced}
        answer = leader.run("install", PG3, rule=rule(PG3, [PG2]))
    assert answer["code"] == "REFUSED" and answer["result"]["diverged"], answer


def test_r5_who_was_to_fetch_more_is_not_promoted(servers):
    """A leader had it fetch what another standby has more, and gave that up. It goes on all the same."""
    with Leader(servers) as leader:
        leader.record["nodes"][PG3]["frozen_epoch"] = 1
        here = leader.freeze(PG3)[0]
        assert leader.run("forward", PG3, upstream=PG1, position={"timeline": 1, "lsn": "F/0"}, deadline_ms=4000)["code"] == "TIMEOUT"
        servers[PG1].sql("CREATE TABLE t ()")
        answer = leader.run("install", PG3, rule=rule(PG3, [PG2]))
        assert answer["code"] == "REFUSED" and answer["result"]["diverged"], answer
        assert number_of(answer["result"]["position"]) > number_of(here)
