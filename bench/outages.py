"""How long an ordinary client cannot write to a real installation: ./dev bench outages [--hosts db1,…] [EVENT…]

Each event happens to each host while that has the primary, and no operator helps. The result is the longest time
between two acknowledged commits, from the event until the installation is healthy again, on each route.
An event that needs a new installation happens only on db1, since a switchover before it could change the result.
"""
import argparse
import collections
import contextlib
import itertools
import os
import pathlib
import platform
import sys
from collections.abc import Iterator

ROOT = pathlib.Path(__file__).resolve().parents[1]
sys.path.insert(0, str(ROOT / "tests"))

from contenders.figures import some_of  # noqa: E402
from lab.hosts import Lab  # noqa: E402
from lab.installation import Installation, choose_version  # noqa: E402
from lab.outages import EVENTS, ROUTES, SPECIAL_EVENTS, Event, Outcome, endure  # noqa: E402

ALL_EVENTS = EVENTS | SPECIAL_EVENTS
HOSTS = ("db1", "db2", "db3")
FAILOVERS = 2  # After so many the cooldown applies to every node, and before that to each one that has failed.

Case = tuple[Event, str]
Results = dict[Case, Outcome | None]  # None: the installation did not get over it.


def needs_own_installation(event: Event) -> bool:
    return event.is_doubted or event.name in SPECIAL_EVENTS


def is_in_cooldown(site: Installation, host: str) -> bool:
    """Every failover counts, since a new installation is quicker than waiting for the cooldown to end."""
    failed = [recovery["old_primary"] for recovery in site.history() if recovery["kind"] == "failover"]
    return host in failed or len(failed) >= FAILOVERS


@contextlib.contextmanager
def diagnosed(site: Installation, problems: list[str], what: str) -> Iterator[None]:
    """An installation that waits for an operator ends its own measurements, but not the others."""
    try:
        yield
    except (TimeoutError, AssertionError) as failure:
        problems.append(f"{what}: {failure}")
        for machine in site.machines:
            if machine.is_on:
                print(f"{machine.name}:", machine.run("pgregent status", expect=None), sep="\n", file=sys.stderr)


def use_installation(cases: collections.deque[Case], results: Results, problems: list[str]) -> int:
    """Takes @cases for as long as one installation gives true results. Returns how many commits it acknowledged."""
    with Lab() as lab:
        site = cases[0][0].install(lab)
        while True:
            event, host = case = cases.popleft()
            machine, results[case] = site.machines[HOSTS.index(host)], None
            with diagnosed(site, problems, f"{event.name} on {host}"):
                site.make_primary(machine)
                site.wait_healthy(can_fail_over=True)
                results[case] = outcome = endure(site, event, machine)
                print(f"{event.name} on {host}: {outcome.describe_gaps()};",
                      *(each["kind"] for each in outcome.recoveries),
                      *{each.error for each in outcome.failures}, file=sys.stderr, flush=True)
            if results[case] is None:
                return 0
            if (not cases or needs_own_installation(event) or needs_own_installation(cases[0][0])
                    or (cases[0][0].is_failure and is_in_cooldown(site, cases[0][1]))):
                break
        with diagnosed(site, problems, "the ledger could not be checked"):
            verdict = site.verdict()
            if not verdict.sound:
                problems.append(f"a promise was broken: {verdict}")
            return verdict.acknowledged
    return 0


def print_results(events: list[Event], hosts: list[str], results: Results) -> None:
    heading = ["event", "route", *hosts, "longest", "target", "failed at another pooler"]
    rows = [heading, ["---"] * len(heading)]
    for event, route in itertools.product(events, ROUTES):
        target_s, is_held = event.target_on(route), event.is_planned and route == "pooled"
        outcomes = {host: outcome for (each, host), outcome in results.items() if each is event}
        ended = [outcome for outcome in outcomes.values() if outcome]
        cells = {host: f"{each.documented_gaps_s[route]:.1f}" if each else "no end" for host, each in outcomes.items()}
        longest = max(outcome.gaps_s[route] for outcome in ended) if all(outcomes.values()) else float("inf")
        rows.append([event.words, route, *(cells.get(host, "") for host in hosts),
                     f"**{longest:.1f}**", f"{target_s:g}" + ", MISSED" * (longest > target_s),
                     str(sum(len(outcome.failures) for outcome in ended)) if is_held else ""])
    print(f"PostgreSQL {choose_version()}, {os.cpu_count()} cores, {platform.machine()}. Seconds without an "
          "acknowledged commit, by the primary's host.\nThe longest includes a client that lists that host first.\n")
    for row in rows:
        print(f"| {' | '.join(row)} |")


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="./dev bench outages", description=__doc__.partition(":")[0],
        epilog="Exit code 1: an acknowledged commit was lost, or the installation needed an operator.")
    parser.add_argument("events", nargs="*", metavar="EVENT", type=some_of(ALL_EVENTS),
                        help=f"{', '.join(ALL_EVENTS)}; default: all")
    parser.add_argument("--hosts", type=some_of(HOSTS), default=HOSTS, metavar="NAME,…",
                        help=f"the primary's; default: {','.join(HOSTS)}")
    options = parser.parse_args()
    names = [name for some in options.events for name in some] or ALL_EVENTS
    events = [event for event in ALL_EVENTS.values() if event.name in names]  # The failures come last.
    hosts = [host for host in HOSTS if host in options.hosts]
    cases = collections.deque((event, host) for event in events
                              for host in (HOSTS[:1] if needs_own_installation(event) else hosts))
    results: Results = {}
    problems: list[str] = []
    checked = 0
    while cases:
        checked += use_installation(cases, results, problems)
    print_results(events, hosts, results)
    print("", *problems or [f"None of {checked:,} acknowledged commits was lost."], sep="\n")
    return int(bool(problems))


if __name__ == "__main__":
    sys.exit(main())
