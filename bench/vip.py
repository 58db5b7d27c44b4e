"""How long a client of the virtual address cannot write: ./dev bench vip [--hosts db1,…]

Each event happens to each host while that has the primary and the address. The client has the connection string of
docs/vip.md. The result is the longest time between two acknowledged commits.
"""
import argparse
import contextlib
import os
import pathlib
import platform
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "tests"))

from contenders.figures import some_of  # noqa: E402
from outages import HOSTS  # noqa: E402

from lab.hosts import Lab  # noqa: E402
from lab.installation import choose_version  # noqa: E402
from lab.vip import VipInstallation, wait_holder  # noqa: E402

SWITCHOVER, POWER = "A switchover", "The host loses power"
TARGET_S = 5


def measure(host: str) -> tuple[dict[str, float], int]:
    """The gaps by event, and the number of commits. A new installation for each host avoids the cooldown."""
    gaps = {}
    with Lab() as lab:
        site = VipInstallation(lab)
        machine = site.machines[HOSTS.index(host)]
        for event in (SWITCHOVER, POWER):
            site.make_primary(machine)
            site.wait_healthy(can_fail_over=True)
            wait_holder(site, machine)
            client, began = site.vip_client(), time.monotonic()
            with site.without_power(machine) if event == POWER else contextlib.nullcontext():
                if event == SWITCHOVER:
                    machine.run("pgregent switchover --yes --wait")
                wait_holder(site, *site.others(machine))
                client.wait_write(other_than=machine.address)
            site.wait_healthy()
            gaps[event] = client.longest_gap(began)
            client.stop()
        verdict = site.verdict()
        if not verdict.sound:
            sys.exit(f"a promise was broken: {verdict}")
        return gaps, verdict.acknowledged


def main() -> None:
    parser = argparse.ArgumentParser(prog="./dev bench vip", description=__doc__.partition(":")[0],
                                     epilog="Exit code 1: an acknowledged commit was lost.")
    parser.add_argument("--hosts", type=some_of(HOSTS), default=HOSTS, metavar="NAME,…",
                        help=f"the primary's; default: {','.join(HOSTS)}")
    hosts = parser.parse_args().hosts
    results = [measure(host) for host in hosts]
    rows = [["event", *hosts, "target"], ["---"] * (len(hosts) + 2)]
    for event in (SWITCHOVER, POWER):
        gaps = [each[event] for each, _ in results]
        rows.append([event, *(f"{gap:.1f}" for gap in gaps), str(TARGET_S) + ", MISSED" * (max(gaps) > TARGET_S)])
    print(f"PostgreSQL {choose_version()}, {os.cpu_count()} cores, {platform.machine()}. Seconds without an "
          "acknowledged commit, by the primary's host.\n")
    for row in rows:
        print(f"| {' | '.join(row)} |")
    print(f"\nNone of {sum(count for _, count in results):,} acknowledged commits was lost.")


if __name__ == "__main__":
    main()
