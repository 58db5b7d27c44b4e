"""What the library pgregent_nocancel costs: ./dev bench nocancel [--pairs N]

Two copies of pgbench run at the same time, each in its own database, and only one loads the library. They share one
processor with the server, so whatever else slows the machine slows both. There is no standby and no wait for the disk,
which would hide the library's share. With new connections they run one after the other, because they would take turns
at the postmaster.
"""
import argparse
import concurrent.futures
import math
import os
import pathlib
import re
import shutil
import statistics
import sys

ROOT = pathlib.Path(__file__).resolve().parents[1]
sys.path.insert(0, str(ROOT / "tests"))
os.environ.setdefault("PGREGENT_BUILD", str(ROOT / "build"))

from contenders.figures import count_of, describe_machine, print_table  # noqa: E402
from lab import postgres  # noqa: E402
from lab.controllers import BUILD  # noqa: E402
from lab.hosts import Lab  # noqa: E402

DATABASES = ["postgres", "app"]
WORKLOADS: dict[str, list[str]] = {"TPC-B-like": [], "select only": ["--select-only"],
                                   "a new connection each": ["--connect"]}


def run_pgbench(server: postgres.Postgres, database: str, library: str, *options: str) -> str:
    done = server.host.run(["env", f"PGOPTIONS=-c synchronous_commit=off -c session_preload_libraries={library}",
                            postgres.program("pgbench"), f"--host={server.host.storage}", f"--port={server.port}",
                            "--username=postgres", *options, database])
    assert done.returncode == 0, done.stderr
    return str(done.stdout)


def measure_pair(server: postgres.Postgres, libraries: list[str], options: list[str]) -> dict[str, float]:
    def measure(database: str, library: str) -> float:
        output = run_pgbench(server, database, library, "--time=2", "--protocol=prepared", "--no-vacuum", *options)
        return float(re.findall(r"^tps = ([\d.]+)", output, re.MULTILINE)[-1])

    with concurrent.futures.ThreadPoolExecutor(1 if "--connect" in options else 2) as pool:
        return dict(zip(libraries, pool.map(measure, DATABASES, libraries)))


def main() -> None:
    parser = argparse.ArgumentParser(prog="./dev bench nocancel", description=__doc__.split("\n", maxsplit=1)[0])
    parser.add_argument("--pairs", type=count_of, default=20, help="of runs")
    pairs, rows = parser.parse_args().pairs, []
    os.sched_setaffinity(0, {min(os.sched_getaffinity(0))})
    with Lab() as lab:
        server, = postgres.cluster(lab, count=1, synchronous=False)
        library = str(shutil.copy(BUILD / "agent/pgregent_nocancel.so", lab.directory))
        for database in DATABASES:
            run_pgbench(server, database, "", "--initialize")
        for name, options in WORKLOADS.items():
            runs = [measure_pair(server, sorted(["", library], reverse=number % 2 == 0), options)
                    for number in range(pairs)]
            changes = [100 * (run[library] / run[""] - 1) for run in runs]
            margin = 1.96 * statistics.stdev(changes) / math.sqrt(len(changes))
            rows.append([name, f"{statistics.fmean(run[''] for run in runs):.0f}",
                         f"{statistics.fmean(changes):+.1f} % ± {margin:.1f}"])
    print(describe_machine())
    print_table(["workload", "transactions a second", "with the library, and the 95 % interval"], rows)


if __name__ == "__main__":
    main()
