"""A failover in plain SQL, as the controllers' role, in the order that docs/internals/protocol.md demands.

This is the reference for what pgregent does; nothing here uses it. The second half shows that the lab's judge sees the
losses which the order prevents.
"""
import contextlib

import psycopg2
import pytest

from lab import postgres
from lab.hosts import wait_for
from lab.writer import Writer, check

GROUP = "by-hand"
EPOCH = 2


class Session:
    """R8: a controller acts on a node only here. Whoever acted before is ended first, and its stamp is read."""

    def __init__(self, controller, server, term=1):
        self.controller, self.server = controller, server
        self.connection = self.connect(replication="database", application_name=f"pgregent/{GROUP}/{term}")
        self.run("""SELECT pg_terminate_backend(pid) FROM pg_stat_activity
                    WHERE application_name LIKE 'pgregent/%' AND pid <> pg_backend_pid()""")
        wait_for(lambda: self.row("""SELECT count(*) = 1 FROM pg_stat_activity
                                     WHERE application_name LIKE 'pgregent/%'""")[0], "older sessions are gone")
        self.run("SELECT pg_advisory_lock(hashtext('pgregent'))")
        self.old_stamp, = self.row("SELECT setting FROM pg_file_settings WHERE name = 'pgregent.stamp' AND applied")

    def connect(self, **options):
        with self.controller.network():
            connection = psycopg2.connect(self.server.dsn("pgregent", "postgres", **options))
        connection.autocommit = True
        return connection

    def run(self, statement):
        with self.connection.cursor() as cursor:
            cursor.execute(statement)
            return cursor.fetchall() if cursor.description else None

    def row(self, query):
        return self.run(query)[0]

    def afresh(self, query):
        """The row as a new session sees it: only these are sure to have the configuration that was written last."""
        with contextlib.closing(self.connect()) as connection, connection.cursor() as cursor:
            cursor.execute(query)
            return cursor.fetchone()

    def write(self, **settings):
        for name, value in settings.items():
            self.run(f"ALTER SYSTEM SET {name.replace('__', '.')} = '{value}'")
        self.run("SELECT pg_reload_conf()")


def freeze(session):
    """R3: nothing streams to this standby any more, so it acknowledges nothing. R4: only then its position counts."""
    stamp = f"{GROUP}/main/{session.server.name}/e{EPOCH}/r2"
    session.write(pgregent__stamp=stamp, primary_conninfo="", max_standby_streaming_delay=0)
    frozen = f"""
        SELECT pg_is_in_recovery() AND current_setting('primary_conninfo') = ''
           AND (SELECT setting = '{stamp}' FROM pg_file_settings WHERE name = 'pgregent.stamp' AND applied)
           AND NOT EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'walreceiver')
           AND (SELECT wait_event = 'RecoveryRetrieveRetryInterval' FROM pg_stat_activity WHERE backend_type = 'startup')"""
    for _ in range(2):  # The second look finds a receiver that was being launched during the first.
        wait_for(lambda: session.afresh(frozen)[0], f"{session.server.name} is frozen")
    _, timeline, _, _ = session.row("IDENTIFY_SYSTEM")
    lsn, = session.row("SELECT (pg_last_wal_replay_lsn() - '0/0')::int8")
    return timeline, lsn


def promote(session, names):
    """R13: the list is there before the promotion, and seen. R9: it names nobody yet who is attached."""
    session.write(synchronous_standby_names=f"ANY 1 ({names})")
    wait_for(lambda: names in session.afresh("SELECT current_setting('synchronous_standby_names')")[0], "the list is seen")
    attached = "FROM pg_stat_replication WHERE pid <> pg_backend_pid()"  # This session counts as a walsender too.
    session.run(f"SELECT pg_terminate_backend(pid) {attached}")
    wait_for(lambda: session.row(f"SELECT NOT EXISTS (SELECT {attached})")[0], "nobody is attached")
    session.run("SELECT pg_promote(false)")
    wait_for(lambda: not session.row("SELECT pg_is_in_recovery()")[0], f"{session.server.name} is promoted")


def follow(session, primary, name):
    """R9: the name comes last, for a standby whose position is known to be in the new primary's history."""
    session.write(primary_conninfo=postgres.standby_source(session.server.host.lab, primary, name))


def settle(session, names):
    """R7: a marker that a listed standby has flushed. That the commit returned would prove nothing."""
    with contextlib.closing(session.connect()) as connection, connection.cursor() as cursor:
        cursor.execute("SELECT pg_logical_emit_message(true, 'pgregent', 'e2') - '0/0'")
        marker = cursor.fetchone()[0]
        assert not connection.notices
    wait_for(lambda: session.row(f"""
        SELECT count(*) >= 1 FROM pg_stat_replication
        WHERE application_name IN ('{names}') AND sync_state = 'quorum'
          AND flush_lsn - '0/0' >= {marker} AND flush_lsn <= pg_current_wal_flush_lsn()""")[0], "the marker counts")


def fail_over(controller, standbys):
    """Returns the new primary."""
    sessions = [Session(controller, standby) for standby in standbys]
    positions = {session: freeze(session) for session in sessions}
    best, other = sorted(sessions, key=positions.get, reverse=True)  # R5
    name = f"{other.server.name}_e{EPOCH}"
    promote(best, name)
    follow(other, best.server, name)
    settle(best, name)
    return best.server


@pytest.mark.parametrize("fault", ["postmaster killed", "host silent", "host paused"])
@pytest.mark.on_request
def test_failover_in_this_order_loses_nothing(lab, servers, fault):
    primary, *standbys = servers
    client, controller = lab.host("client", "10.0.3.1"), lab.host("c1", "10.0.0.11")
    writer = Writer(client, *(server.dsn() for server in servers))
    writer.wait_write(primary.address)
    if fault == "postmaster killed":
        primary.kill()
    elif fault == "host silent":
        lab.isolate(primary.host)
    else:
        primary.host.pause()
    successor = fail_over(controller, standbys)
    writer.wait_write(successor.address)
    if fault == "postmaster killed":
        primary.start()
    elif fault == "host silent":
        lab.heal()
    else:
        primary.host.resume()
    # The old primary is back, nobody fenced it, and still it can acknowledge nothing.
    straggler = Writer(client, primary.dsn())
    wait_for(lambda: [operation for operation in straggler.operations() if operation.kind == "info"], "a commit waits there")
    writer.wait_write(successor.address)
    verdict = check(writer.stop() + straggler.stop(), successor)
    assert verdict.sound, verdict


def test_judge_sees_lost_commits(lab):
    """Positive control: with asynchronous replication a partitioned primary promises what it cannot keep."""
    primary, standby = postgres.cluster(lab, 2, synchronous=False)
    writer = Writer(lab.host("client", "10.0.3.1"), primary.dsn())
    writer.wait_write()
    lab.cut(primary.host, standby.host)
    lost = writer.wait_write()
    standby.sql("SELECT pg_promote()")
    verdict = check(writer.stop(), standby)
    assert (standby.name, lost.id) in verdict.lost and not verdict.sound


def test_judge_sees_two_primaries(lab):
    """Positive control: both servers keep all they acknowledged, and yet the history is wrong."""
    primary, standby = postgres.cluster(lab, 2, synchronous=False)
    client = lab.host("client", "10.0.3.1")
    old = Writer(client, primary.dsn())
    old.wait_write()
    standby.configure(synchronous_standby_names="")
    standby.sql("SELECT pg_promote()")
    new = Writer(client, standby.dsn())
    new.wait_write()
    late = old.wait_write()
    assert late.id in [operation.id for operation in check(old.stop() + new.stop()).overlaps]
