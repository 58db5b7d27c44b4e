"""Three servers with pgbench's tables and a client host, in one of the benchmark's profiles."""
import contextlib
import itertools
import pathlib
from typing import Any, Iterator

from lab import disks, postgres
from lab.hosts import Lab, NotYet, wait_for
from lab.production import Production
from lab.wires import Bridge, Switch

ROUND_TRIP_MS = 20
DISK_BYTES_PER_SECOND = 125_000_000
PROFILES = {
    "local": "one site, roles as `pgregent init` creates them, no TLS or WAL archive",
    "production": "TLS, 4096 SCRAM iterations, a WAL archive, and a PgBouncer on each host",
    "distant": f"three sites, {ROUND_TRIP_MS} ms apart",
    "dirty": "disks that write 125 MB/s; the clients go on until the cluster is healthy again",
}
# No checkpoint may clean the buffers before the switchover does.
DIRTY_SETTINGS = {"shared_buffers": "2GB", "max_wal_size": "3GB", "checkpoint_timeout": "1h",
                  "bgwriter_lru_maxpages": 0, "max_slot_wal_keep_size": -1, "wal_keep_size": "1GB",
                  "max_prepared_transactions": 0}  # The last is PostgreSQL's default, and not the lab's.
DIRTY_SCALE = 55
# 100 times a second, one row on each of 40 pages. Over the whole table, that dirties 30 MB/s after any checkpoint.
SWEEP_RATE = 100
SWEEP = r"""\set first random(1, :rows - 40 * 61)
UPDATE pgbench_accounts SET abalance = abalance + 1 WHERE aid = ANY (ARRAY(SELECT :first + 61 * generate_series(0, 39)))
"""


class Site:
    """@source: a data directory that has the tables already (datasets.py)."""

    def __init__(self, profile: str, source: pathlib.Path | None = None) -> None:
        self.profile = profile
        disks.SIZE = 8 << 30
        self.lab = Lab(wires=Switch if profile == "distant" else Bridge, disks=profile == "dirty")
        self.production = Production(self.lab, source=source) if profile == "production" else None
        self.servers: list[Any] = (self.production.servers if self.production else
                                   postgres.cluster(self.lab, source=source))
        if not self.production:
            postgres.use_quick_logins(self.servers[0])
        self.client = self.lab.host("client", "10.0.3.1")
        for server in self.servers if profile == "dirty" else ():
            server.configure(**DIRTY_SETTINGS)
            server.stop()
            server.start()
            self.wait_replayed(self.servers[0], self.servers[1:])  # Then a standby may lower its limits too.
        if source is None:
            self.fill()

    def fill(self) -> None:
        scale = DIRTY_SCALE if self.profile == "dirty" else 10
        done = self.client.run([postgres.program("pgbench"), "--initialize", "--quiet", f"--scale={scale}",
                                self.servers[0].dsn()], timeout=600)
        assert done.returncode == 0, done.stderr

    def spread(self, *companions: list[Any]) -> None:
        """Each server gets a site, with the host of the same index in each of @companions. Clients have no delay."""
        if self.profile == "distant":
            sites = zip((server.host for server in self.servers), *companions)
            for here, there in itertools.permutations(sites, 2):
                self.lab.wires.spoil([(a.name, b.name) for a in here for b in there], delay_ms=ROUND_TRIP_MS / 2)

    def find_primary(self) -> Any:
        primaries = [server for server in self.servers if not server.value("SELECT pg_is_in_recovery()")]
        if len(primaries) != 1:
            raise NotYet(f"{len(primaries)} servers are primaries")
        return primaries[0]

    def loads(self, is_dirty: bool) -> list[list[str]]:
        """The arguments of each pgbench that runs during a switchover."""
        if self.profile != "dirty":
            return [["--client=8"]]
        script = self.client.directory / "sweep.sql"
        script.write_text(SWEEP)
        rows = DIRTY_SCALE * (100_000 if is_dirty else 1_000)  # The same statements, on all or 1 % of the pages.
        return [["--client=8"],
                [f"--rate={SWEEP_RATE}", "--latency-limit=100", f"--define=rows={rows}", f"--file={script}"]]

    def level(self, primary: Any, is_dirty: bool = False) -> None:
        """Give every run the same start: a new WAL segment, no replay lag, and nothing left for the kernel to write."""
        primary.sql("CHECKPOINT")
        standbys = [server for server in self.servers if server is not primary]
        for server in standbys if self.profile == "dirty" else ():
            self.wait_replayed(primary, [server])
            server.sql("CHECKPOINT")
        if is_dirty:  # One row of each page.
            primary.sql("UPDATE pgbench_accounts SET abalance = abalance + 1"
                        " WHERE (ctid::text::point)[1] = 2 + txid_current() % 50", dbname="app")
        primary.sql("SELECT pg_switch_wal()")
        self.wait_replayed(primary, standbys)
        self.client.run(["sync"], timeout=300)

    def wait_replayed(self, primary: Any, standbys: list[Any]) -> None:
        written = primary.value("SELECT pg_current_wal_flush_lsn()")
        wait_for(lambda: all(server.value("SELECT pg_last_wal_replay_lsn() >= %s", [written]) for server in standbys),
                 "the standbys have caught up", timeout=300, every=0.1)

    @contextlib.contextmanager
    def throttled(self) -> Iterator[None]:
        with contextlib.ExitStack() as stack:
            for server in self.servers if self.profile == "dirty" else ():
                stack.enter_context(server.host.disk.slow(DISK_BYTES_PER_SECOND))
            yield
