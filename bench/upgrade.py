"""How long a major upgrade makes clients wait: ./dev bench upgrade [--scale N] [--tables N] [--runs N]

Hosts from `init` go from PostgreSQL 16 to the newest release, with pgbench's tables at --scale and at a tenth of that.
A client writes a row every few milliseconds through PgBouncer, and its longest gap is the wait. For comparison, the
primary's host first runs `pg_upgrade --link` alone, on a copy of the same data.
"""
import argparse
import itertools
import os
import pathlib
import re
import statistics
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "tests"))

from backups import POSTGRES, MachineOnDisk  # noqa: E402
from contenders.figures import count_of, format_ratio, format_spread, print_table  # noqa: E402
from lab.hosts import Lab  # noqa: E402
from lab.installation import NEWEST  # noqa: E402
from lab.upgrades import Upgradable  # noqa: E402

OLD = "16"
MORE_S, GROWTH = 3, 1.3  # The aims.
ALONE = "/var/lib/postgresql/alone"
PROGRAMS = f"/usr/lib/postgresql/{NEWEST}/bin"
COPY = """
{postgres} {old}/pg_basebackup -h /run/postgresql --pgdata {alone}/old --checkpoint fast
: >{alone}/old/postgresql.auto.conf
echo 'local all all trust' >{alone}/old/pg_hba.conf
touch {alone}/old/postgresql.conf
{postgres} {old}/pg_ctl start -D {alone}/old -l {alone}/log -o '-p 5441 -k /tmp'
{postgres} {old}/pg_ctl stop -D {alone}/old
{postgres} {new}/initdb {options} {alone}/new
sync
"""


def time_pg_upgrade(site: Upgradable) -> float:
    primary = site.machines[0]
    encoding, locale, checksums = primary.value(
        "SELECT concat_ws(' ', pg_encoding_to_char(encoding), datcollate, current_setting('data_checksums')) "
        "FROM pg_database WHERE oid = 1").split()
    options = f"--encoding {encoding} --locale {locale} --{'no-' * (checksums == 'off')}data-checksums"
    primary.run(COPY.format(postgres=POSTGRES, old=primary.bin, new=PROGRAMS, alone=ALONE, options=options))
    began = time.monotonic()
    primary.run(f"{POSTGRES} env --chdir {ALONE} {PROGRAMS}/pg_upgrade --link -b {primary.bin} -d old -D new -s /tmp")
    took = time.monotonic() - began
    primary.run(f"rm -r {ALONE}; sync")
    return took


def run(scale: int, tables: int) -> dict[str, float]:
    with Lab() as lab:
        site = Upgradable(lab, OLD, machine_type=MachineOnDisk)
        primary = site.machines[0]
        primary.run(f"{primary.bin}/pgbench --initialize --init-steps=dtGvp --scale={scale} '{site.dsn}'")
        primary.sql("".join(f"CREATE TABLE t{n} (id serial PRIMARY KEY, note text);" for n in range(tables)), "app")
        site.wait_caught_up()
        alone = time_pg_upgrade(site)
        client = site.client()
        site.upgrade()
        client.wait_write()
        ends = sorted(each.end for each in client.operations())
        assert not client.failures() and site.verdict().sound
        own = re.findall(r"pg_upgrade took (\d+) ms", primary.run("journalctl -u pgregent-agent"))[-1]
        return {"wait": max(later - earlier for earlier, later in itertools.pairwise(ends)), "alone": alone,
                "own": int(own) / 1000, "expected": site.state()["expected_pause_ms"] / 1000}


def main() -> int:
    parser = argparse.ArgumentParser(prog="./dev bench upgrade", description=__doc__.split("\n", maxsplit=1)[0])
    parser.add_argument("--scale", type=count_of, default=200, help="pgbench's, of the larger database")
    parser.add_argument("--tables", type=count_of, default=200, help="further ones, in both databases")
    parser.add_argument("--runs", type=count_of, default=3)
    options = parser.parse_args()
    print(__doc__.split("\n\n", maxsplit=1)[1])
    print(f"{os.cpu_count()} cores. Seconds: median (min–max) of {options.runs} runs.", flush=True)
    results: dict[int, list[dict[str, float]]] = {max(options.scale // 10, 1): [], options.scale: []}
    for _, scale in itertools.product(range(options.runs), results):
        results[scale].append(run(scale, options.tables))
        print(scale, results[scale][-1], file=sys.stderr, flush=True)
    waits = {scale: [each["wait"] for each in runs] for scale, runs in results.items()}
    more = {scale: [each["wait"] - each["alone"] for each in runs] for scale, runs in results.items()}
    small, large = waits[min(waits)], waits[max(waits)]
    columns = ("wait", "expected", "alone", "own")
    print_table(["scale", "clients wait", "the plan expects", "pg_upgrade alone", "pg_upgrade in the pause",
                 "longer than alone", "against the smaller"],
                [[scale, *(format_spread([each[key] for each in runs], 1) for key in columns),
                  format_spread(more[scale], 1), format_ratio(waits[scale], small)] for scale, runs in results.items()])
    return int(any(statistics.median(each) > MORE_S for each in more.values()) or
               statistics.median(large) > GROWTH * statistics.median(small))


if __name__ == "__main__":
    sys.exit(main())
