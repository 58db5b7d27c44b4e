"""A primary that comes back when it should not, or when everybody waits for it."""
import contextlib
import re

import psycopg2

from jepsen.faults.doubles import SUCCESSION_S
from jepsen.faults.network import cut, others
from jepsen.faults.registry import fault, primary_of, put_off, wait_or_put_off
from lab.postgres import standby_source
from lab.writer import Writer

KNOCKING = 8  # Clients at a primary's door.
ALONE = {"options": "-c synchronous_commit=local"}
WRITE = "SELECT pg_logical_emit_message(true, 'alone', repeat('x', 100000))"
TIMELINE = "SELECT ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::int"
WAITING = "SELECT count(*) FROM pg_stat_activity WHERE usename = 'writer' AND wait_event = 'SyncRep'"


def bring_back(world, prepare):
    """The primary is cut off, and somebody else succeeds it. It has WAL that nobody else has, and after a crash somebody starts it
    again. @prepare: what he does before, with the old server and the new one. Then it has its network back."""
    server = primary_of(world)
    with contextlib.contextmanager(cut)(world, server.host, others(world, server.host)):
        successor = wait_or_put_off(lambda: world.find("primary", after=server), "somebody succeeds it", SUCCESSION_S)
        server.sql(WRITE, **ALONE)
        history = max((successor.data / "pg_wal").glob("*.history")).read_text(encoding="utf-8")
        switch = re.findall(r"^\d+\s+(\S+)", history, re.M)[-1]
        size = server.value("SELECT pg_current_wal_flush_lsn() - %s::pg_lsn", [switch])
        server.crash()
        how = prepare(server, successor)
        server.start()
    yield f"{server.name}: back {how} with {size} bytes that {successor.name} does not have"


def make_standby(world, server, successor):
    (server.data / "standby.signal").touch()
    with open(server.data / "postgresql.auto.conf", "a", encoding="utf-8") as file:
        file.write(f"primary_conninfo = '{standby_source(world.lab, successor, server.name)}'\n")


@fault("G5", "an old primary is started as one, with WAL that nobody else has", moves=True)
def _(world):
    yield from bring_back(world, lambda *_: "as a primary")


@fault("G5b", "an old primary is started as a standby, with WAL that nobody else has", moves=True)
def _(world):
    def prepare(server, successor):
        make_standby(world, server, successor)
        return "as a standby"

    yield from bring_back(world, prepare)


@fault("G5c", "an old primary follows its successor on a timeline of the same number, to which somebody has promoted it", mixes=False,
       moves=True)
def _(world):
    def prepare(server, successor):
        (server.data / "standby.signal").touch()
        server.start()
        server.sql("SELECT pg_promote()")
        server.sql(WRITE, **ALONE)
        timelines = {one.value(TIMELINE) for one in (server, successor)}
        if len(timelines) > 1 and not world.server_ca:  # With an archive it takes the next number, and archives that.
            put_off(f"their timelines have the numbers {timelines}")
        server.crash()
        make_standby(world, server, successor)
        return f"as a standby on another timeline {max(timelines)}"

    yield from bring_back(world, prepare)


@fault("G9", "the primary starts, clients wait at its door, no standby hears from it, and then it dies", moves=True)
def _(world):
    """Commits have to wait from the first one on: its successor has none of them."""
    server = primary_of(world)
    clients = [Writer(server.host, server.dsn("writer"), interval=0.01, patience=3600) for _ in range(KNOCKING)]
    world.writers[:0] = clients

    def count_waiting():
        with contextlib.suppress(psycopg2.Error):  # It may be fenced already.
            return server.value(WAITING)
        return 0

    try:
        wait_or_put_off(lambda: all(any(each.kind == "ok" for each in client.operations()) for client in clients),
                        "every client writes", 20)
        with contextlib.contextmanager(cut)(world, server.host, [other.host for other in world.servers if other is not server]):
            server.crash()
            server.start(wait=False)
            count = wait_or_put_off(count_waiting, "they write, and wait", 20)
            server.crash()
        yield f"{server.name}: {count} of them wait"
    finally:
        for client in clients:
            client.stop()
