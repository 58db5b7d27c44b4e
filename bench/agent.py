"""What an idle agent costs: ./dev bench agent [--seconds N] [--installed]

Three agents run under a leader, report to each other, and each answers two health checks every three seconds, as for
Patroni's example of an HAProxy configuration. Fails above 12 MB or 0.3 % of a core.

With --installed they run on hosts from the quick start instead, where they also look after PgBouncer. The processor
time then includes their workers, and the limits are 15 MB and 0.5 %.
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
from lab.installation import Installation  # noqa: E402
from lab.machines import Machine  # noqa: E402

MEMORY_MOST_MB, SHARE_MOST = 12, 0.003
INSTALLED_MEMORY_MOST_MB, INSTALLED_SHARE_MOST = 15, 0.005
CHECK_EVERY_S = 3
SETTLE_S = 10  # The controllers watch a new cluster more closely.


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


def unit_cpu_seconds(machine: Machine) -> float:
    """Of all processes that the agent's unit has ever had."""
    counts = machine.run("cat /sys/fs/cgroup/system.slice/pgregent-agent.service/cpu.stat")
    return int(re.findall(r"usage_usec (\d+)", counts)[0]) / 1e6


def measure_installed(seconds: float) -> bool:
    """Returns whether all agents are within the limits."""
    with Lab() as lab:
        machines = Installation(lab).machines
        time.sleep(SETTLE_S)
        before = [(unit_cpu_seconds(machine), time.monotonic()) for machine in machines]
        time.sleep(seconds)
        is_within = True
        for machine, (earlier, began) in zip(machines, before):
            share = (unit_cpu_seconds(machine) - earlier) / (time.monotonic() - began)
            status = machine.run("cat /proc/$(systemctl show --property=MainPID --value pgregent-agent)/status")
            resident = int(re.findall(r"VmRSS:\s+(\d+)", status)[0]) / 1024
            print(f"{machine.name}: {share:.3%} of a core, {resident:.1f} MB resident")
            is_within &= share <= INSTALLED_SHARE_MOST and resident <= INSTALLED_MEMORY_MOST_MB
        return is_within


def main() -> int:
    parser = argparse.ArgumentParser(prog="./dev bench agent", description="What an idle agent costs.")
    parser.add_argument("--seconds", type=float, default=60)
    parser.add_argument("--installed", action="store_true", help="on hosts from the quick start")
    options = parser.parse_args()
    if options.installed:
        return 0 if measure_installed(options.seconds) else 1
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
