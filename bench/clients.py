"""Whom a switchover and a failover disconnect: ./dev bench clients [--clients N] [--relay]

10,000 clients share 200 server connections of PgBouncer, and take turns at writing 200 rows a second. A required
fence hook makes each failover take about five seconds. Exits with 1 if a row is lost or the switchover disconnects a
client.
"""
import argparse
import os
import pathlib
import resource
import sys

ROOT = pathlib.Path(__file__).resolve().parents[1]
sys.path.insert(0, str(ROOT / "tests"))
os.environ.setdefault("PGREGENT_BUILD", str(ROOT / "build"))

from lab import postgres  # noqa: E402
from lab.controllers import CLUSTER, Controllers, node_hooks  # noqa: E402
from lab.crowd import Crowd, Outcome  # noqa: E402
from lab.frontends import PgBouncer, RelayedPgBouncer  # noqa: E402
from lab.hosts import Lab, wait_for  # noqa: E402


class Bench:
    def __init__(self, lab: Lab, options: argparse.Namespace) -> None:
        self.lab = lab
        self.servers = postgres.cluster(lab)
        # Clients are trusted: 10,000 SCRAM logins would measure the processor.
        self.pooler = (RelayedPgBouncer if options.relay else PgBouncer)(
            lab.host("pooler", "10.0.2.1"), self.servers[0], auth_type="trust", max_client_conn=options.clients + 100,
            default_pool_size=options.pool, listen_backlog=4096, log_connections=0, log_disconnections=0)
        fence = lab.directory / "slow-fence"
        fence.write_text("#!/bin/sh\nsleep 4\n")
        fence.chmod(0o755)
        slow = {"name": "fence", "command": str(fence), "events": ["fence"], "required": True, "timeout": "20s"}
        self.group = Controllers(lab, hooks=[slow, self.pooler.hook(), *node_hooks(lab)], keeps_journal=False)
        self.group.start()
        self.group.apply(*self.servers, failover={"cooldown": "0s"},
                         switchover={"deadline": "60s", "pause_deadline": "30s"})
        self.crowd = Crowd(lab.host("client", "10.0.3.1"), self.pooler, options.clients)
        self.crowd.write_once()

    @property
    def primary(self) -> postgres.Postgres:
        name = self.group.status()["primary"]
        return next(server for server in self.servers if server.name == name)

    def measure(self, name: str, rate: int) -> Outcome:
        wait_for(self.group.is_whole, "all servers stream", timeout=120, every=0.5)
        old = self.primary

        def move() -> None:
            if name == "switchover":
                self.group.cli("switchover", CLUSTER)
                return
            if name == "crash":
                old.crash()
            else:
                self.lab.isolate(old.host)
            wait_for(lambda: self.primary is not old, "a failover", every=0.5)

        outcome = self.crowd.write_during(move, rate)
        print(f"| {name} | {outcome.gap_s:.1f} s | {outcome.on_server} | {outcome.bystanders} |", flush=True)
        return outcome


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--clients", type=int, default=10000)
    parser.add_argument("--pool", type=int, default=200, help="server connections")
    parser.add_argument("--rate", type=int, default=200, help="rows a second")
    parser.add_argument("--relay", action="store_true", help="PgBouncer reaches the primary through a local HAProxy")
    options = parser.parse_args()
    files = options.clients + 2000
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, max(files, resource.getrlimit(resource.RLIMIT_NOFILE)[1])))
    with Lab() as lab:
        bench = Bench(lab, options)
        print(f"{bench.pooler.console('SHOW VERSION')[0][0]}, PostgreSQL {postgres.version()}: {options.clients} "
              f"clients, {len(bench.pooler.console('SHOW SERVERS'))} server connections, {options.rate} rows/s\n")
        print("| event | without a write | disconnected on the server | others disconnected |\n|---|---|---|---|")
        switchover, *_ = [bench.measure(name, options.rate) for name in ("switchover", "crash", "host lost")]
        present = {row[0] for row in bench.primary.sql("SELECT id FROM ledger", dbname="app")}
        lost = bench.crowd.acknowledged.keys() - present
        print(f"\n{len(bench.crowd.acknowledged)} rows acknowledged, {len(lost)} lost")
    return int(bool(lost or switchover.errors))


if __name__ == "__main__":
    sys.exit(main())
