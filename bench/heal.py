"""How long a busy cluster takes to heal, beside Patroni: ./dev bench heal [--sizes GB,…] [--contenders NAME,…] [EVENT…]

The time to heal begins when the absent host gets its power back, or when the switchover is requested. It ends when both
standbys stream from one primary, and have replayed what that had flushed a second earlier. They must keep that up for
three more seconds. Both contenders get the same kind of hosts, the same load and the same events, one after the other.
"""
import argparse
import dataclasses
import json
import os
import pathlib
import statistics
import sys
import time
from collections.abc import Callable, Iterator
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parents[1]
sys.path.insert(0, str(ROOT / "tests"))
os.environ.setdefault("PGREGENT_BUILD", str(ROOT / "build"))

from contenders.figures import count_of, describe_machine, format_spread, print_table, some_of  # noqa: E402
from contenders.healing import EVENTS, ROWS_AT_ONCE, Size, Trial, fill, start_load, write_checkpoints  # noqa: E402
from contenders.machines import UnderPatroni, UnderPgregent  # noqa: E402
from lab import postgres  # noqa: E402
from lab.hosts import Lab  # noqa: E402
from lab.installation import choose_version  # noqa: E402
from lab.observer import Observer  # noqa: E402

CONTENDERS = {"pgregent": UnderPgregent, "patroni": UnderPatroni}
HEAL_TARGETS = {"absence": 1.0, "switchover": 1.0, "power": 0.5}  # Against Patroni.
GAP_TARGET, MEMORY_TARGET = 1.2, 1.5  # The largest size against the smallest.
FACTS = """SELECT pg_size_pretty(pg_database_size('app')) || ', ' || (SELECT count(*) FROM pg_class) ||
    ' relations; ' || string_agg(name || '=' || current_setting(name), ' ')
    FROM unnest(ARRAY['shared_buffers', 'max_wal_size', 'ssl', 'data_checksums',
                      'hot_standby_feedback', 'wal_keep_size', 'max_slot_wal_keep_size']) AS name"""

Run = dict[str, Any]  # The contender, size and event, and its Figures or else why it has `failed`.


def measure(name: str, size: Size, events: list[str], options: argparse.Namespace) -> Iterator[Run]:
    """A cluster that does not heal ends its own runs, but not the others."""
    with Lab() as lab:
        began = time.monotonic()
        cluster = CONTENDERS[name](lab, options.disk << 30, dict(options.set))
        cluster.wait_ready()
        fill(cluster, size)
        primary = next(each for each in cluster.machines if each.value("SELECT (NOT pg_is_in_recovery())::int"))
        with Observer(cluster.machines, primary) as observer:
            observer.wait_healed(options.patience)
            print(f"{cluster.describe()}: {primary.value(FACTS, dbname='app')}; "
                  f"set up in {time.monotonic() - began:.0f} s", flush=True)
            with start_load(cluster, size, options.rate):
                for event in events * options.runs:
                    write_checkpoints(cluster, observer, options.patience)
                    time.sleep(options.warm_up)
                    run = {"contender": name, "gb": size.gb, "relations": size.relations, "event": event}
                    try:
                        figures = Trial(cluster, observer, options.away, options.patience).run(event)
                    except TimeoutError as failure:
                        cluster.print_logs()
                        yield run | {"failed": str(failure)}
                        return
                    yield run | {key: round(value, 2) for key, value in dataclasses.asdict(figures).items()}


class Results:
    def __init__(self, runs: list[Run]) -> None:
        self.runs = runs
        self.sizes = sorted({Size(run["gb"], run["relations"]) for run in runs})

    def select(self, name: str, size: Size, event: str | None = None) -> list[Run]:
        return [run for run in self.runs if (run["contender"], Size(run["gb"], run["relations"])) == (name, size)
                and event in (None, run["event"])]

    def print_figures(self) -> None:
        def describe(runs: list[Run]) -> list[Any]:
            if any("failed" in run for run in runs):
                return ["did not heal", *[""] * 5]
            values = {key: [run[key] for run in runs] for key in runs[0]}
            return [format_spread(values["heal_s"], 1), format_spread(values["gap_s"], 1), sum(values["clones"]),
                    *(f"{max(values[key]):.0f}" for key in ("unprotected_s", "memory_mb")),
                    f"{statistics.median(values['wal_mb_per_s']):.1f}"]

        print_table(["size", "event", "contender", "runs", "seconds to heal", "longest gap", "clones",
                     "seconds without protection", "MB of the daemons on a host", "MB of WAL a second"],
                    [[size, words, name, len(runs), *describe(runs)] for size in self.sizes
                     for event, words in EVENTS.items() for name in CONTENDERS
                     if (runs := self.select(name, size, event))])

    def compare(self) -> Iterator[list[Any]]:
        """A row for each target of which both sides were measured."""
        def ratio(what: str, target: float, key: str, sides: list[list[Run]],
                  summary: Callable[[list[float]], float] = statistics.median) -> Iterator[list[Any]]:
            if all(sides):
                own, other = (summary([run.get(key, float("inf")) for run in side]) for side in sides)
                yield [what, f"{own / other:.2f}", f"{target:.1f}" + ", MISSED" * (not own / other <= target)]

        for size in self.sizes:
            for event, words in EVENTS.items():
                yield from ratio(f"{words} at {size}: time to heal, against Patroni", HEAL_TARGETS[event], "heal_s",
                                 [self.select(name, size, event) for name in CONTENDERS])
        if own := [run for run in self.runs if run["contender"] == "pgregent" and "clones" in run]:
            clones = sum(run["clones"] for run in own)
            yield ["Clones", clones, "0" + ", MISSED" * bool(clones)]
        if len(self.sizes) > 1:
            ends = self.sizes[-1], self.sizes[0]
            against = "at {}, against {}".format(*ends)
            for event, words in EVENTS.items():
                yield from ratio(f"{words}: the client's gap {against}", GAP_TARGET, "gap_s",
                                 [self.select("pgregent", size, event) for size in ends])
            yield from ratio(f"The daemons' memory {against}", MEMORY_TARGET, "memory_mb",
                             [self.select("pgregent", size) for size in ends], max)


def parse_sizes(text: str) -> list[Size]:
    try:
        sizes = [Size(float(gb), int(relations or 0))
                 for gb, _, relations in (word.partition(":") for word in text.split(","))]
        if all(0 < size.gb < 1000 and size.relations >= 0 for size in sizes):
            return sizes
    except ValueError:
        pass
    raise argparse.ArgumentTypeError(f'"{text}" is not like 0.5,5:100000')


def parse_setting(text: str) -> tuple[str, str]:
    name, _, value = text.partition("=")
    if not name or not value:
        raise argparse.ArgumentTypeError(f'"{text}" is not like shared_buffers=1GB')
    return name, value


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="./dev bench heal", description=__doc__.partition(":")[0],
        epilog="Exit code 1: under pgregent an acknowledged commit was lost, or the cluster did not heal.")
    parser.add_argument("events", nargs="*", metavar="EVENT", type=some_of(EVENTS),
                        help=f"{', '.join(EVENTS)}; default: all")
    parser.add_argument("--sizes", type=parse_sizes, default="0.5,5:100000", metavar="GB[:RELATIONS],…",
                        help="default: %(default)s")
    parser.add_argument("--contenders", type=some_of(CONTENDERS), default=",".join(CONTENDERS), metavar="NAME,…",
                        help="default: %(default)s")
    for name, default, words in (("runs", 1, "of each event"),
                                 ("rate", 50, f"updates of {ROWS_AT_ONCE} rows in a second"),
                                 ("warm-up", 30, "seconds of load before each event"),
                                 ("away", 40, "seconds for which a host is away"),
                                 ("patience", 600, "seconds after which a cluster counts as not healing"),
                                 ("disk", 16, "GB of each host's disk, which take space only once written")):
        parser.add_argument(f"--{name}", type=count_of, default=default, metavar="N",
                            help=f"{words}; default: {default}")
    parser.add_argument("--set", type=parse_setting, action="append", default=[], metavar="NAME=VALUE",
                        help="a setting of PostgreSQL, for both contenders")
    parser.add_argument("--results", type=pathlib.Path, metavar="FILE",
                        help="add each run to this file, and include its earlier runs in the tables")
    return parser.parse_args()


def main() -> int:
    options = parse_options()
    os.environ["PGREGENT_PG"] = choose_version()
    postgres.version.cache_clear()
    events = [event for some in options.events for event in some] or list(EVENTS)
    has_earlier = options.results and options.results.exists()
    runs = [json.loads(line) for line in options.results.read_text().splitlines()] if has_earlier else []
    print(__doc__.split("\n\n", maxsplit=1)[1])
    print(f"{describe_machine()} {options.rate} updates of {ROWS_AT_ONCE} rows a second.", flush=True)
    with open(options.results or os.devnull, "a", encoding="utf-8") as file:
        for size in options.sizes:
            for name in options.contenders:
                for run in measure(name, size, events, options):
                    runs.append(run)
                    for stream in file, sys.stderr:
                        print(json.dumps(run), file=stream, flush=True)
    results = Results(runs)
    results.print_figures()
    print_table(["pgregent", "result", "target"], results.compare())
    bad = [run for run in runs if "failed" in run or run["lost"]]
    print("", *bad or ["No acknowledged commit was lost."], sep="\n")
    return int(any(run["contender"] == "pgregent" for run in bad))


if __name__ == "__main__":
    sys.exit(main())
