"""How long clients cannot write: ./dev bench failover [--against all] [--profile NAME] [--runs N] [CASE…]

A client writes a row every 5 ms. The result of a run is the longest time between two acknowledged writes. Each
contender has three servers of its own, and the contenders take turns, so that all meet the same machine.
"""
import argparse
import collections
import contextlib
import json
import os
import pathlib
import statistics
import sys

ROOT = pathlib.Path(__file__).resolve().parents[1]
sys.path.insert(0, str(ROOT / "tests"))
os.environ.setdefault("PGREGENT_BUILD", str(ROOT / "build"))

# pylint: disable=wrong-import-position
from contenders.contender import CASES
from contenders.figures import count_of, describe_machine, format_ratio, format_spread, print_table
from contenders.floor import Floor
from contenders.patroni import Patroni, QuorumPatroni, TunedPatroni
from contenders.regent import FIRST_RELEASE, PHASES, FirstRelease, Regent
from contenders.site import PROFILES, ROUND_TRIP_MS, Site

CONTENDERS = {"pgregent": Regent, FIRST_RELEASE: FirstRelease, "floor": Floor, "patroni": Patroni,
              "patroni-tuned": TunedPatroni, "patroni-quorum": QuorumPatroni}
# In production, the primary's host has a controller too.
PROFILE_CASES = {"production": ("kill", "host", "switchover"), "dirty": ("switchover", "dirty")}
USUAL_CASES = ("kill", "host", "both", "switchover")


def list_turns(contender, cases):
    """The floor has one case, with which all are compared."""
    return [case for case in contender.cases if case in cases or contender.is_floor]


def measure(profile, names, cases, count):
    """The runs by contender and case, and whether all acknowledged writes were kept."""
    results = collections.defaultdict(dict)
    cases = [case for case in cases if case in PROFILE_CASES.get(profile, USUAL_CASES)]
    with contextlib.ExitStack() as labs:
        contenders = {}
        for name in names:
            if cases and profile in CONTENDERS[name].profiles and list_turns(CONTENDERS[name], cases):
                site = Site(profile)
                labs.enter_context(site.lab)
                contenders[name] = CONTENDERS[name](site)
                if description := contenders[name].describe():
                    print(f"{name}: {description}", flush=True)
        for _ in range(count):
            for name, contender in contenders.items():
                for case in list_turns(contender, cases):
                    for other in contenders.values():  # A rewind must not slow down the next contender.
                        other.wait_healthy()
                    run = contender.run(case)
                    results[name].setdefault(case, []).append(run)
                    print(profile, name, case, run, file=sys.stderr, flush=True)
        losses = {name: contender.count_lost() for name, contender in contenders.items()}
    return results, losses


def median(runs, key="gap"):
    return round(statistics.median(run[key] for run in runs))


def gaps(runs):
    return [run["gap"] for run in runs]


def print_ratios(results):
    """A lost host has no floor: it is silent, and each contender waits as long as it is told to."""
    floor = gaps(results["floor"]["kill"])
    print_table(["", "against the floor"], [[f"{name}, {CASES[case]}", format_ratio(gaps(runs), floor)]
                                            for name, each in results.items() for case, runs in each.items()
                                            if name != "floor" and case in ("kill", "switchover")])


def print_results(profile, results, losses):
    def cell(runs):
        return format_spread(gaps(runs)) if runs else ""

    cases = [case for case in CASES if any(case in each for each in results.values())]
    print(f"\n{profile}: {PROFILES[profile]}")
    print_table(["", *(CASES[case] for case in cases), "writes lost"],
                [[name, *(cell(each.get(case, [])) for case in cases), "{} of {}".format(*losses[name])]
                 for name, each in results.items()])
    if "floor" in results:
        print_ratios(results)
    phases = [*PHASES, "route"]
    print_table(["", *phases], [[f"{name}, {CASES[case]}", *(median(runs, phase) for phase in phases)]
                                for name, each in results.items() for case, runs in each.items() if "route" in runs[0]])
    for name, each in results.items():
        if {"switchover", "dirty"} <= set(each):
            dirty, clean = each["dirty"], each["switchover"]
            print(f"\n{name}: dirty buffers make the gap {median(dirty) / median(clean):.2f} times as long. The "
                  f"cluster is healthy {median(dirty, 'healthy')} ms after the command, against "
                  f"{median(clean, 'healthy')} ms.")


def print_round_trips(local, distant):
    print("\nSequential round trips: the time that the distance adds, divided by one round trip")
    print_table(["", "round trips"],
                [[f"{name}, {CASES[case]}", round((median(runs) - median(local[name][case])) / ROUND_TRIP_MS)]
                 for name, each in distant.items() for case, runs in each.items()])


def choice_of(known):
    def parse(text):
        names = list(known) if text == "all" else text.split(",")
        if not set(names) <= set(known):
            raise argparse.ArgumentTypeError(f"choose from: all, {', '.join(known)}")
        return names
    return parse


def main():
    parser = argparse.ArgumentParser(prog="./dev bench failover", description=__doc__.split("\n", maxsplit=1)[0])
    parser.add_argument("cases", nargs="*", metavar="CASE", type=choice_of(CASES), help=f"{', '.join(CASES)}; default: all")
    parser.add_argument("--against", type=choice_of(CONTENDERS), default=[], metavar="NAME,…",
                        help=f"all, or some of: {', '.join(list(CONTENDERS)[1:])}")
    parser.add_argument("--profile", type=choice_of(PROFILES), default=["local"], metavar="NAME,…",
                        help=f"all, or some of: {', '.join(PROFILES)}; default: local")
    parser.add_argument("--runs", type=count_of, default=10)
    parser.add_argument("--json", type=pathlib.Path, help="every single run, to this file")
    options = parser.parse_args()
    cases = [case for some in options.cases for case in some] or list(CASES)
    names = list(dict.fromkeys(["pgregent", *options.against]))
    print(__doc__.split("\n\n", maxsplit=1)[1])
    print(f"{describe_machine()} Milliseconds without an acknowledged write: median (min–max) of {options.runs} runs.")
    results, lost = {}, 0
    for profile in options.profile:
        results[profile], losses = measure(profile, names, cases, options.runs)
        print_results(profile, results[profile], losses)
        lost += losses.get("pgregent", (0, 0))[0]
    if "local" in results and "distant" in results:
        print_round_trips(results["local"], results["distant"])
    if options.json:
        options.json.write_text(json.dumps(results, indent=1))
    return int(lost > 0)


if __name__ == "__main__":
    sys.exit(main())
