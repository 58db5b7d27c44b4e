"""Claims and stamps: a deposed leader reaches no node, and no server is taken for another one (R8)."""
import contextlib
import os
import signal

import psycopg2
import pytest

from lab.hosts import wait_for
from leader import PG1, PG2, PG3, Leader, rule
from traffic import STREAMING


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


def test_r8_an_ordinary_role_neither_holds_a_claim_nor_outlives_a_fence(servers):
    pg1, key = servers[PG1], "x'7067726567656e74'::bigint"
    pg1.sql(f"BEGIN; SELECT pg_advisory_xact_lock({key}); PREPARE TRANSACTION 'held'", user="app")
    with contextlib.closing(pg1.connect(user="app", application_name="pgregent/group/9")) as namesake:
        with Leader(servers) as leader:
            with contextlib.closing(pg1.connect()) as rival:  # As another group's session, which got another key.
                rival.cursor().execute(f"SELECT pg_advisory_lock({key} + 1)")
                assert leader.run("fence", PG1, deadline_ms=300)["code"] == "TIMEOUT"
            leader.do("fence", PG1)
        with pytest.raises(psycopg2.OperationalError):
            namesake.cursor().execute("SELECT 1")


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
