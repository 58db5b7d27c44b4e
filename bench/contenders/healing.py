"""A managed cluster under steady updates, the events of bench/heal.py, and what is measured of each."""
import concurrent.futures
import contextlib
import dataclasses
import pathlib
import re
import threading
import time
from collections.abc import Iterator
from typing import Any

from contenders.machines import Managed
from lab import postgres
from lab.backups import find_processes
from lab.client import Client
from lab.installation import DSN, ask
from lab.load import Load
from lab.observer import Observer
from lab.writer import check

EVENTS = {"absence": "A standby's absence", "switchover": "A switchover", "power": "A power failure"}
SCALES_PER_GB, ROWS_PER_SCALE = 68, 100_000  # Of pgbench.
ROWS_AT_ONCE, SESSIONS = 300, 4
UPDATE = f"UPDATE pgbench_accounts SET abalance = abalance + 1 WHERE aid >= %(key)s AND aid < %(key)s + {ROWS_AT_ONCE}"
TABLE = "CREATE TABLE extra{0} (id int PRIMARY KEY);"
TABLES_AT_ONCE = 100  # Each takes locks until the commit.
BULK_DSN = f"{DSN} tcp_user_timeout=0 options=-csynchronous_commit=off"
MEMORY_EVERY_S = 0.5


@dataclasses.dataclass(frozen=True, order=True)
class Size:
    gb: float
    relations: int = 0  # Beside pgbench's tables. Half of them are indexes.

    def __str__(self) -> str:
        return f"{self.gb:g} GB" + f", {self.relations:,} relations" * bool(self.relations)

    @property
    def scale(self) -> int:
        return max(1, round(self.gb * SCALES_PER_GB))


@dataclasses.dataclass
class Figures:
    heal_s: float
    gap_s: float
    clones: int
    unprotected_s: float
    wal_mb_per_s: float
    memory_mb: float
    lost: int


def fill(cluster: Managed, size: Size) -> None:
    def create_tables() -> None:
        tables = range(size.relations // 2)
        for first in tables[::TABLES_AT_ONCE]:
            ask(cluster.application, BULK_DSN, "".join(map(TABLE.format, tables[first:first + TABLES_AT_ONCE])))

    with concurrent.futures.ThreadPoolExecutor() as pool:
        tables = pool.submit(create_tables)
        done = cluster.application.run([postgres.program("pgbench"), "--initialize", "--init-steps=dtgp", "--quiet",
                                        f"--scale={size.scale}", BULK_DSN], timeout=3600)
        assert done.returncode == 0, done.stderr
        tables.result()
    ask(cluster.application, BULK_DSN, "VACUUM (ANALYZE) pgbench_accounts")  # Or autovacuum would, during an event.


def write_checkpoints(cluster: Managed, observer: Observer, patience_s: float) -> None:
    """A node replays from its last checkpoint, so the age of that would decide an event by chance."""
    primary, _ = observer.wait_healed(patience_s)
    primary.sql("CHECKPOINT")
    observer.wait_healed(patience_s)
    for machine in cluster.machines:
        if machine is not primary:
            machine.sql("CHECKPOINT")


def measure_memory(machine: Any, daemons: tuple[str, ...]) -> float:
    """Their proportional set sizes together, in MB."""
    total_kb = 0
    for pid in find_processes(machine, *daemons):
        with contextlib.suppress(OSError):  # It has ended.
            mappings = pathlib.Path(f"/proc/{pid}/smaps_rollup").read_text()
            total_kb += sum(map(int, re.findall(r"\nPss: +(\d+)", mappings)))
    return total_kb / 1024


@contextlib.contextmanager
def sampling_memory(cluster: Managed) -> Iterator[list[float]]:
    """Yields a list that grows: the memory of the daemons of one host at one time."""
    samples: list[float] = []
    ended = threading.Event()

    def sample() -> None:
        while not ended.wait(MEMORY_EVERY_S):
            samples.extend(measure_memory(machine, cluster.daemons) for machine in cluster.machines)

    thread = threading.Thread(target=sample, daemon=True)
    thread.start()
    try:
        yield samples
    finally:
        ended.set()
        thread.join()


def start_load(cluster: Managed, size: Size, updates_per_s: float) -> Load:
    return Load(cluster.application, DSN, UPDATE, updates_per_s, size.scale * ROWS_PER_SCALE - ROWS_AT_ONCE, SESSIONS)


@dataclasses.dataclass
class Trial:
    """A method with the name of one of EVENTS lets it happen, and returns the time from which healing counts."""

    cluster: Managed
    observer: Observer
    away_s: float
    patience_s: float

    def absence(self, primary: Any, _client: Client) -> float:
        """Under Patroni it is the standby for which commits do not wait."""
        awaited = primary.sql("SELECT host(client_addr) FROM pg_stat_replication WHERE sync_state = 'sync'")
        standby = next(each for each in self.cluster.machines if each is not primary and (each.address,) not in awaited)
        standby.shut_down()
        time.sleep(self.away_s)
        return self._boot(standby)

    def switchover(self, primary: Any, _client: Client) -> float:
        began = time.monotonic()
        self.cluster.switch_over(primary)
        return began

    def power(self, primary: Any, client: Client) -> float:
        """The host stays away until it has a successor."""
        primary.power_off()
        time.sleep(self.away_s)
        client.wait_write(other_than=primary.address, timeout=self.patience_s)
        return self._boot(primary)

    def _boot(self, machine: Any) -> float:
        machine.host.lab.heal()
        machine.power_on()
        return time.monotonic()

    def run(self, event: str) -> Figures:
        """Raises TimeoutError if the cluster does not heal."""
        self.cluster.wait_ready()
        old, _ = self.observer.wait_healed(self.patience_s)
        client = Client(self.cluster.application, DSN)
        client.wait_write()
        with sampling_memory(self.cluster) as memory:
            began = time.monotonic()
            ended = getattr(self, event)(old, client)
            primary, healed = self.observer.wait_healed(self.patience_s, None if event == "absence" else old)
        client.wait_write()
        lost = check(client.stop(), primary).lost
        return Figures(healed - ended, client.longest_gap(began), self.observer.count_clones(began).total(),
                       self.observer.unprotected_s(began), self.observer.wal_rate(began) / 2 ** 20, max(memory),
                       len(lost))
