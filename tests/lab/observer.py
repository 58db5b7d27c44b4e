"""What the servers of some machines do, by SQL and from the disk of a MachineWithDisk. It asks no failover manager.

    with Observer(machines, primary) as observer:
        began = time.monotonic()
        …an outage…
        primary, healed = observer.wait_healed(timeout=300)
        print(healed - began, observer.count_clones(began), observer.unprotected_s(began))

Each server is asked from its own host, which no network fault hinders. Times are those of time.monotonic().
"""
import collections
import contextlib
import dataclasses
import fcntl
import itertools
import os
import pathlib
import threading
import time

import psycopg2

from lab.waits import NotYet, wait_for

EVERY_S = 0.2
RETRY_S = 0.5
STALE_S = 2
LAG_S = 1  # A standby has no lag if it has replayed what the primary had flushed so long ago.
STEADY_S = 3  # A cluster has healed if it stays without lag for so long.
GET_GENERATION = 0x80087601  # An ioctl(). An inode that is used again has another generation.

ROLE = "CREATE ROLE observer LOGIN PASSWORD 'observer' IN ROLE pg_monitor"
DSN = "host=127.0.0.1 dbname=postgres user=observer password=observer"
LOOK = """SELECT NOT standby, current_setting('synchronous_standby_names') <> '',
        (CASE WHEN standby THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_flush_lsn() END - '0/0')::int8,
        coalesce(pg_last_wal_receive_lsn() - '0/0', 0)::int8,
        (SELECT sender_host FROM pg_stat_wal_receiver WHERE status = 'streaming')
    FROM pg_is_in_recovery() AS standby"""


@dataclasses.dataclass
class Sample:
    """Of a server that did not answer, it has only the time."""

    time: float
    is_primary: bool = False
    is_synchronous: bool = False
    position: int = 0  # Flushed by a primary, or replayed by a standby.
    received: int = 0
    upstream: str = None  # The address from which it streams.


def identify(path):
    """A rewind and a delta restore leave that of an unchanged file as it is. A clone cannot."""
    with open(path, "rb") as file:
        return os.fstat(file.fileno()).st_ino, fcntl.ioctl(file, GET_GENERATION, bytes(8))


class Observer:
    def __init__(self, machines, primary):
        primary.sql(ROLE)
        self._unchanged = primary.value("SELECT pg_relation_filepath('pg_am')")
        self._samples = {machine: [Sample(time.monotonic())] for machine in machines}
        self._clones = []  # When, and of which machine.
        self._ended = threading.Event()
        self._threads = [threading.Thread(target=watch, args=(machine,), daemon=True)
                         for machine in machines
                         for watch in (self._watch_server, *[self._watch_files] * hasattr(machine, "disk"))]

    def __enter__(self):
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self._ended.set()
        for thread in self._threads:
            thread.join(STALE_S)  # One may wait for a server that hangs.

    def _watch_server(self, machine):
        while True:
            with contextlib.suppress(psycopg2.Error):
                with machine.host.network():
                    connection = psycopg2.connect(DSN)
                with contextlib.closing(connection), connection.cursor() as cursor:
                    connection.autocommit = True
                    while not self._ended.wait(EVERY_S):
                        cursor.execute(LOOK)
                        self._samples[machine].append(Sample(time.monotonic(), *cursor.fetchone()))
            self._samples[machine].append(Sample(time.monotonic()))
            if self._ended.wait(RETRY_S):
                return

    def _watch_files(self, machine):
        path = machine.disk.place / pathlib.Path(machine.data).relative_to("/var/lib/postgresql") / self._unchanged
        known = identify(path)
        while not self._ended.wait(RETRY_S):
            with contextlib.suppress(FileNotFoundError):
                if (identity := identify(path)) != known:
                    self._clones.append((time.monotonic(), machine.name))
                    known = identity

    def latest(self, machine):
        sample, now = self._samples[machine][-1], time.monotonic()
        return sample if sample.time > now - STALE_S else Sample(now)

    def count_clones(self, since):
        """By name, how often a machine's data directory was replaced."""
        return collections.Counter(name for when, name in self._clones if when >= since)

    def unprotected_s(self, since):
        """For how long there was a primary whose commits waited for no standby."""
        return sum(later.time - sample.time for samples in self._samples.values()
                   for sample, later in itertools.pairwise(samples[:])
                   if sample.time >= since and sample.is_primary and not sample.is_synchronous)

    def wal_rate(self, since):
        """Bytes a second until now, outages included."""
        written = sorted((each.time, each.position) for samples in self._samples.values() for each in samples[:]
                         if each.is_primary and each.time >= since)
        return (written[-1][1] - written[0][1]) / (written[-1][0] - written[0][0])

    def find_streaming(self):
        """The primary. Raises NotYet unless all others stream from it."""
        latest = {machine: self.latest(machine) for machine in self._samples}
        primary = next((machine for machine, sample in latest.items() if sample.is_primary), None)
        if not primary or any(each.upstream != primary.address for it, each in latest.items() if it is not primary):
            raise NotYet({machine.name: sample for machine, sample in latest.items()})
        return primary

    def _find_without_lag(self):
        primary = self.find_streaming()
        for standby in self._samples.keys() - {primary}:
            sample = self.latest(standby)
            before = next((each for each in reversed(self._samples[primary]) if each.time <= sample.time - LAG_S), None)
            if not before or not before.position or sample.position < before.position:
                raise NotYet(f"{standby.name} lags: {sample}; the primary had {before}")
        return primary

    def wait_healed(self, timeout, other_than=None):
        """Until all standbys stream from one primary without lag. Returns it, and since when that has been so."""
        since = None

        def find():
            nonlocal since
            began, since = since or time.monotonic(), None
            if (primary := self._find_without_lag()) is other_than:
                raise NotYet(f"{primary.name} is still the primary")
            since = began
            return time.monotonic() - since >= STEADY_S and (primary, since)

        return wait_for(find, "all nodes stream without lag", timeout, every=EVERY_S / 2)
