"""How soon subscribers hear of a new primary: ./dev bench events [--runs N] [--subscribers N]

The subscribers are spread over the three controllers. A delay runs from the moment when the leader proposes the entry
that commits the new primary, so it includes the Raft commit. All hosts of the lab share one clock. The exit code is 1
if any delay is over 100 ms.
"""
import argparse
import asyncio
import datetime
import json
import os
import pathlib
import platform
import ssl
import statistics
import sys
import time

ROOT = pathlib.Path(__file__).resolve().parents[1]
sys.path.insert(0, str(ROOT / "tests"))
os.environ.setdefault("PGREGENT_BUILD", str(ROOT / "build"))

from lab import postgres  # noqa: E402
from lab.controllers import API_PORT, CLUSTER, Controllers, node_hooks  # noqa: E402
from lab.hosts import Lab, wait_for  # noqa: E402

TARGET_MS = 100
ATTEMPTS = 5
Connection = tuple[asyncio.StreamReader, asyncio.StreamWriter]


async def delay_ms(reader: asyncio.StreamReader, kind: str) -> float:
    """Waits for the next event of this type, and returns its age on arrival."""
    while line := await reader.readline():
        arrived = time.time()
        if line.startswith(b"data: ") and (event := json.loads(line.removeprefix(b"data: ")))["type"] == kind:
            return 1000 * (arrived - datetime.datetime.fromisoformat(event["time"]).timestamp())
    raise ConnectionError("the controller closed the stream")


async def subscribe(address: str, context: ssl.SSLContext) -> Connection:
    reader, writer = await asyncio.open_connection(address, API_PORT, ssl=context)
    writer.write(f"GET /v1/events HTTP/1.1\r\nHost: {address}\r\n\r\n".encode())
    await delay_ms(reader, "state")
    return reader, writer


def switch_over(group: Controllers) -> None:
    """Returns after one recovery. One that rolls back announces a primary too."""
    epoch = group.status()["epoch"]
    for _ in range(ATTEMPTS):
        wait_for(group.is_whole, "a whole cluster", timeout=180, every=0.2)
        done = group.run("switchover", CLUSTER)
        if done.returncode != 0:
            print(done.stderr, end="", file=sys.stderr)
        if group.status()["epoch"] != epoch:
            return
    raise RuntimeError(f"the switchover was refused {ATTEMPTS} times")


async def measure(group: Controllers, subscribers: int, runs: int) -> list[list[float]]:
    """For each switchover, each subscriber's delay."""
    context = ssl.create_default_context(cafile=group.tls / "ca.crt")
    context.load_cert_chain(group.tls / "viewer.crt", group.tls / "viewer.key")
    with group.operator.network():
        connections = [await subscribe(group.hosts[i % len(group.hosts)].address, context) for i in range(subscribers)]
    results = []
    for _ in range(runs):
        hearing = [asyncio.create_task(delay_ms(reader, "primary")) for reader, _ in connections]
        await asyncio.to_thread(switch_over, group)
        results.append(list(await asyncio.wait_for(asyncio.gather(*hearing), 60)))
    for _, writer in connections:
        writer.close()
    return results


def main() -> int:
    parser = argparse.ArgumentParser(prog="./dev bench events", description=__doc__.split("\n", maxsplit=1)[0])
    parser.add_argument("--runs", type=int, default=10)
    parser.add_argument("--subscribers", type=int, default=100)
    options = parser.parse_args()
    with Lab() as lab:
        servers = postgres.cluster(lab)
        group = Controllers(lab, hooks=node_hooks(lab), keeps_journal=False)
        group.start()
        group.apply(*servers, failover={"cooldown": "0s"})
        results = asyncio.run(measure(group, options.subscribers, options.runs))
    print(f"{options.subscribers} subscribers, {options.runs} switchovers, {os.cpu_count()} cores, "
          f"{platform.machine()}; milliseconds\n\n| subscriber | min | median | max |\n|---|---|---|---|")
    for name, delays in [("first", [min(run) for run in results]), ("last", [max(run) for run in results])]:
        print(f"| {name} | {min(delays):.0f} | {statistics.median(delays):.0f} | {max(delays):.0f} |")
    return 0 if max(max(run) for run in results) <= TARGET_MS else 1


if __name__ == "__main__":
    sys.exit(main())
