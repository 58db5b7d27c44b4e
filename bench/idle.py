"""What idle clusters cost: ./dev bench idle [--clusters N] [--minutes N] [--write-probe MODE] [--interval SECONDS]

Prints each controller's memory and share of a core, the share of the servers, and how many WAL segments the first
cluster finishes with archive_timeout = 60, beside a server that pgregent does not manage.
"""
import argparse
import json
import os
import pathlib
import sys
import time
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parents[1]
sys.path.insert(0, str(ROOT / "tests"))
os.environ.setdefault("PGREGENT_BUILD", str(ROOT / "build"))

from lab import postgres  # noqa: E402
from lab.controllers import Controllers, Refused  # noqa: E402
from lab.hosts import Lab, wait_for  # noqa: E402
from soak import cpu_seconds, memory_mb  # noqa: E402

SEGMENT_NUMBER = "SELECT (pg_current_wal_insert_lsn() - '0/0')::int8 / (16 << 20)"
SETTLE_S = 10  # The controllers watch a new cluster more closely.


def busy_seconds() -> float:
    """CPU time of the whole machine, which includes the short-lived processes of logins."""
    user, nice, system, _, _, irq, softirq = map(int, pathlib.Path("/proc/stat").read_text().split()[1:8])
    return (user + nice + system + irq + softirq) / os.sysconf("SC_CLK_TCK")


def start_servers(lab: Lab, number: int) -> list[Any]:
    servers: list[Any] = postgres.cluster(lab, prefix=f"pg{number}n", network=f"10.1.{number}")
    postgres.use_quick_logins(servers[0])
    return servers


def adopt(group: Controllers, name: str, servers: list[Any], detection: dict[str, str]) -> None:
    path = group.operator.directory / f"{name}.yaml"
    path.write_text(json.dumps(group.specification(*servers, cluster=name, detection=detection)))
    wait_for(lambda: group.cli("apply", "-f", path) or True, f"{name} is applied", every=0.5, tolerates=(Refused,))
    wait_for(lambda: group.cli("status", name)["failover_ready"]["ready"], f"{name} is ready", every=0.5)


def main() -> int:
    parser = argparse.ArgumentParser(prog="./dev bench idle", description=__doc__.split("\n", maxsplit=1)[0])
    parser.add_argument("--clusters", type=int, default=30)
    parser.add_argument("--minutes", type=float, default=5)
    parser.add_argument("--write-probe", choices=("always", "on_demand"), default="always")
    parser.add_argument("--interval", type=int, choices=range(1, 31), metavar="SECONDS",
                        help="between probes, for a machine that the default overloads; the timeouts grow with it")
    options = parser.parse_args()
    detection = {"write_probe": options.write_probe}
    if interval := options.interval:
        detection.update(interval=f"{interval}s", timeout=f"{2 * interval}s", down_after=f"{3 * interval}s")
    with Lab() as lab:
        clusters = {f"cluster{number}": start_servers(lab, number) for number in range(1, options.clusters + 1)}
        compared = {"managed": clusters["cluster1"][0], "unmanaged": start_servers(lab, 0)[0]}
        group = Controllers(lab, keeps_journal=False, log={"level": "info"})
        group.start()
        for name, servers in clusters.items():
            adopt(group, name, servers, detection)
        for server in compared.values():
            server.configure(archive_timeout=60)
            server.sql("CHECKPOINT")
            server.sql("SELECT pg_switch_wal()")
        time.sleep(SETTLE_S)

        segments = {name: server.value(SEGMENT_NUMBER) for name, server in compared.items()}
        seconds, began = {member: cpu_seconds(member.process) for member in group}, time.monotonic()
        busy = busy_seconds()
        time.sleep(60 * options.minutes)
        machine_share = (busy_seconds() - busy) / (time.monotonic() - began)
        shares = {member: (cpu_seconds(member.process) - seconds[member]) / (time.monotonic() - began)
                  for member in group}
        print(f"PostgreSQL {postgres.version()}, {options.clusters} clusters of three, {options.minutes:g} minutes")
        leader = group.leader()
        for member, share in shares.items():
            role = "leader" if member is leader else "follower"
            print(f"{member.name} ({role}): {share:.1%} of a core, {memory_mb(member.process):.0f} MB")
        servers_share = machine_share - sum(shares.values())
        print(f"everything else: {servers_share:.0%} of a core, {servers_share / options.clusters / 3:.1%} per server")
        for name, server in compared.items():
            print(f"WAL segments, {name}: {server.value(SEGMENT_NUMBER) - segments[name]}")
        return int(any(group.cli("history", name) for name in clusters))


if __name__ == "__main__":
    sys.exit(main())
