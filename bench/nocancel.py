"""What the library pgregent_nocancel costs: ./dev bench nocancel [--pairs N]

pgbench runs for a second with the library and for a second without, in alternating order, on one server without
standbys and without waiting for the disk. Any wait would hide the library's share.
"""
import argparse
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

WORKLOADS: dict[str, list[str]] = {"TPC-B-like": [], "select only": ["--select-only"],
                                   "a new connection each": ["--connect"]}


def run_pgbench(server: postgres.Postgres, library: str, *options: str) -> str:
    done = server.host.run(["env", f"PGOPTIONS=-c synchronous_commit=off -c session_preload_libraries={library}",
                            postgres.program("pgbench"), f"--host={server.host.storage}", f"--port={server.port}",
                            "--username=postgres", *options, "postgres"])
    assert done.returncode == 0, done.stderr
    return str(done.stdout)


def measure_pair(server: postgres.Postgres, libraries: list[str], options: list[str]) -> dict[str, float]:
    runs = {library: run_pgbench(server, library, "--client=2", "--time=1", "--protocol=prepared", "--no-vacuum",
                                 *options) for library in libraries}
    return {library: float(re.findall(r"^tps = ([\d.]+)", run, re.MULTILINE)[-1]) for library, run in runs.items()}


def main() -> None:
    parser = argparse.ArgumentParser(prog="./dev bench nocancel", description=__doc__.split("\n", maxsplit=1)[0])
    parser.add_argument("--pairs", type=count_of, default=100, help="of runs; a tenth of that with new connections")
    pairs, rows = parser.parse_args().pairs, []
    with Lab() as lab:
        server, = postgres.cluster(lab, count=1, synchronous=False)
        library = str(shutil.copy(BUILD / "agent/pgregent_nocancel.so", lab.directory))
        run_pgbench(server, "", "--initialize", "--scale=2")
        for name, options in WORKLOADS.items():
            runs = [measure_pair(server, sorted(["", library], reverse=number % 2 == 0), options)
                    for number in range(max(2, pairs // 10) if "--connect" in options else pairs)]
            changes = [100 * (run[library] / run[""] - 1) for run in runs]
            margin = 1.96 * statistics.stdev(changes) / math.sqrt(len(changes))
            rows.append([name, f"{statistics.fmean(run[''] for run in runs):.0f}",
                         f"{statistics.fmean(changes):+.1f} % ± {margin:.1f}"])
    print(describe_machine())
    print_table(["workload", "transactions a second", "with the library, and the 95 % interval"], rows)


if __name__ == "__main__":
    main()
