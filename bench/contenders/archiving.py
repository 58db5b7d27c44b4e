"""The part `archive` of bench/backups.py."""
import os
import sys
import time

from contenders.figures import format_ratio, format_spread, print_table
from lab.backups import BackedUp
from lab.hosts import Lab
from lab.repositories import S3
from lab.waits import wait_for
from lab.wires import Switch

ONE_WAY_MS, SCALE, SEGMENT_MB = 30, 40, 16
SETTINGS = {"One file at a time": {"archive_async": "n", "compress_level": "3"}, "pgregent's defaults": {}}


def measure(site: BackedUp) -> tuple[float, float]:
    """MB a second for a backlog, and seconds for a single segment. The standbys share the primary's cores here, so the
    archiver is held while the WAL is written."""
    primary = site.wait_healthy()
    statuses = primary.path(f"{primary.data}/pg_wal/archive_status")
    wait_for(lambda: not list(statuses.glob("*.ready")), "all WAL is archived", 600, every=0.1)
    primary.sql("SELECT txid_current()")
    segment = primary.value("SELECT 'x' || pg_walfile_name(pg_switch_wal() - 1)")[1:]
    began = time.monotonic()
    wait_for((statuses / f"{segment}.done").exists, "it is archived", every=0.01)
    single = time.monotonic() - began

    primary.run("kill -STOP $(pgrep -f '^postgres: .*archiver')")
    primary.run(f"{primary.bin}/pgbench --initialize --init-steps=dtGp --scale={SCALE} '{site.dsn}'")
    primary.sql("CHECKPOINT; SELECT pg_switch_wal()")
    site.wait_caught_up()
    ready = list(statuses.glob("*.ready"))
    primary.run("kill -CONT $(pgrep -f '^postgres: .*archiver')")
    began = time.monotonic()
    wait_for(lambda: not any(path.exists() for path in ready), "the backlog is archived", 600, every=0.02)
    return len(ready) * SEGMENT_MB / (time.monotonic() - began), single


def compare_archiving(runs: int) -> None:
    results: dict[str, list[tuple[float, float]]] = {title: [] for title in SETTINGS}
    with Lab(wires=Switch) as lab:
        site = BackedUp(lab, S3)
        site.set_up("--every 0 --prove-every 0")
        site.cli("config set autovacuum=off")
        lab.wires.lengthen([pair for each in site.machines for pair in ((each.name, "s3"), ("s3", each.name))],
                           ONE_WAY_MS)
        for number in range(runs):
            for title in reversed(SETTINGS) if number % 2 else SETTINGS:
                site.cli(f"backup setup {site.repo(**SETTINGS[title])} --yes")
                results[title].append(measure(site))
                print(title, results[title][-1], f"load {os.getloadavg()[0]:.1f}", file=sys.stderr, flush=True)
    rates = {title: [rate for rate, _ in pairs] for title, pairs in results.items()}
    control = next(iter(rates.values()))
    print_table([f"{2 * ONE_WAY_MS} ms to S3", "MB of WAL a second", "ratio (target: at least 4)", "one segment, s"],
                [[title, format_spread(rates[title]), format_ratio(rates[title], control),
                  format_spread([single for _, single in pairs], digits=2)] for title, pairs in results.items()])
