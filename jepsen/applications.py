"""The workloads of the fault tests on a real installation, on both routes, and their checks."""
import contextlib
import json
import pathlib
import signal
import sys
from typing import Any

import psycopg2

from jepsen import ROOT, checker, judge, workloads
from jepsen.checker import history
from jepsen.checker.verdict import Verdict
from lab.installation import Installation, ask

CHECKS: dict[str, Any] = {name: checker.CHECKS[name] for name in ("append", "register", "bank")}
# A transaction of a lost host keeps its locks for a while. Whoever waited for it would hold up the next switchover.
LOCK_TIMEOUT = "ALTER ROLE app SET lock_timeout = '250ms'"


class Applications:
    """Their histories go to @directory, and count from @start of the monotonic clock."""

    def __init__(self, site: Installation, directory: pathlib.Path, seed: int, start: float) -> None:
        self.site, self.directory, self.start = site, directory, start
        pools = [f"{site.pooled_dsn} host={machine.address}" for machine in site.poolers]
        settings = {"directory": str(directory), "seed": seed, "start_ns": round(start * 1e9), "write_pools": pools,
                    "read_pools": [f"{dsn} dbname=app_ro" for dsn in pools],
                    "servers": [f"{site.dsn} host={machine.address}" for machine in site.machines]}
        ask(site.application, site.dsn, f"{LOCK_TIMEOUT}; {workloads.TABLES}")
        site.wait_caught_up()
        self._process = site.application.start([sys.executable, "-m", "jepsen.clients", json.dumps(settings)],
                                               log="clients", env={"PYTHONPATH": str(ROOT)})

    def stop(self) -> None:
        """Each client ends its transaction."""
        self._process.send_signal(signal.SIGTERM)
        self._process.wait(timeout=120)

    def _query(self, statement: str) -> Any:
        with self.site.application.network():
            connection = psycopg2.connect(self.site.dsn)
        with contextlib.closing(connection), connection.cursor() as cursor:
            cursor.execute(statement)
            return cursor.fetchall()

    def judge(self) -> dict[str, Verdict]:
        """By name. Call it when all clients have stopped and the standbys have caught up."""
        judge.read_values(self, self._query)
        histories = {name: history.load(self.directory / f"{name}.edn") for name in CHECKS}
        contents = {machine.name: machine.value(judge.CONTENT, dbname="app") for machine in self.site.machines}
        return {**{name: CHECKS[name](whole) for name, whole in histories.items()},
                "sessions": judge.check_sessions(histories["append"]),
                "servers hold the same": judge.compare_servers(contents)}
