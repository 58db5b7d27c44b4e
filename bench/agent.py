"""What an idle agent costs: ./dev bench agent [--seconds N]

Three agents run under a leader, report to each other, and each answers two health checks every three seconds, as for
Patroni's example of an HAProxy configuration. Fails above 12 MB or 0.3 % of a core.
"""
import argparse
import os
import pathlib
import re
import socket
import sys
import time

ROOT = pathlib.Path(__file__).resolve().parents[1]
sys.path.insert(0, str(ROOT / "tests"))
os.environ.setdefault("PGREGENT_BUILD", str(ROOT / "build"))

from lab import agents, postgres  # noqa: E402
from lab.controllers import Controllers  # noqa: E402
from lab.hosts import Host, Lab  # noqa: E402

MEMORY_MOST_MB, SHARE_MOST = 12, 0.003
CHECK_EVERY_S = 3


def cpu_seconds(agent: agents.Agent) -> float:
    """The scheduler's count, which is finer than clock ticks."""
    tasks = pathlib.Path(f"/proc/{agent.process.pid}/task")
    return sum(int((task / "schedstat").read_text().split()[0]) for task in tasks.iterdir()) / 1e9


def memory_mb(agent: agents.Agent, kind: str) -> float:
    text = pathlib.Path(f"/proc/{agent.process.pid}/status").read_text()
    return int(re.findall(rf"{kind}:\s+(\d+)", text)[0]) / 1024


def check(balancer: Host, agent: agents.Agent, path: str) -> bool:
    with balancer.network(), socket.create_connection((agent.host.address, agents.HEALTH_PORT), timeout=10) as client:
        client.sendall(f"OPTIONS {path} HTTP/1.0\r\n\r\n".encode())
        return b" 200 " in client.recv(1000)


def main() -> int:
    parser = argparse.ArgumentParser(prog="./dev bench agent", description="What an idle agent costs.")
    parser.add_argument("--seconds", type=float, default=60)
    options = parser.parse_args()
    with Lab() as lab:
        servers = postgres.cluster(lab)
        group = Controllers(lab, count=1, keeps_journal=False, agents=True)
        group.start()
        group.apply(*servers)
        fleet, balancer = list(group.agents.values()), lab.host("balancer", "10.0.2.1")
        time.sleep(CHECK_EVERY_S)  # The agents connect to each other once.
        before, began = [cpu_seconds(agent) for agent in fleet], time.monotonic()
        while time.monotonic() - began < options.seconds:
            passed = [sum(check(balancer, agent, path) for agent in fleet) for path in ("/primary", "/replica")]
            assert passed == [1, 2], passed
            time.sleep(CHECK_EVERY_S)
        took, is_within = time.monotonic() - began, True
        for agent, earlier in zip(fleet, before):
            share, resident = (cpu_seconds(agent) - earlier) / took, memory_mb(agent, "VmRSS")
            print(f"{agent.name}: {share:.3%} of a core, {resident:.1f} MB resident, "
                  f"of which {memory_mb(agent, 'RssAnon'):.1f} MB are not shared program code")
            is_within &= share <= SHARE_MOST and resident <= MEMORY_MOST_MB
        return 0 if is_within else 1


if __name__ == "__main__":
    sys.exit(main())
