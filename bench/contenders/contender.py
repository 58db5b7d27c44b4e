"""One run of one case: how long a client cannot write when the primary is lost or moved."""
import itertools
import re
import time
from typing import Any

from contenders.site import Site
from lab import postgres
from lab.hosts import wait_for
from lab.writer import Writer, check

CASES = {"kill": "postmaster killed", "host": "host lost", "both": "host and leader lost", "switchover": "switchover",
         "dirty": "switchover with 700 MB of dirty buffers"}
WARM_UP_S = 1.5


class Contender:
    """A way to replace the primary of @site."""

    cases: tuple[str, ...] = ()
    profiles: tuple[str, ...] = ()
    holds_clients = False  # Whether pgbench must get through a switchover without an error.
    is_floor = False

    def __init__(self, site: Site) -> None:
        self.site = site
        self.operations: list[Any] = []

    def describe(self) -> str:
        """Its versions and settings, where the name does not tell them."""
        return ""

    def wait_healthy(self) -> None:
        raise NotImplementedError

    def routes(self, old: Any) -> list[str]:
        """One client writes to each of these connection strings, the first of which leads to @old."""
        return [old.dsn(), *(server.dsn() for server in self.site.servers if server is not old)]

    def prepare(self, old: Any) -> None:
        """Before the clients start."""

    def finish(self, old: Any, began: float, resumed: float) -> dict[str, float]:
        """After the clients have stopped. Returns the phases of the gap between these Unix times, in seconds."""
        return {}

    def kill(self, old: Any) -> None:
        old.kill()

    def host(self, old: Any) -> None:
        self.site.lab.isolate(old.host)

    def run(self, case: str) -> dict[str, int]:
        """The longest time between two acknowledged writes as "gap", and its phases, in milliseconds."""
        wait_for(self.site.find_primary, "one primary", timeout=300, every=0.2)
        self.wait_healthy()
        old = self.site.find_primary()
        self.prepare(old)
        self.site.level(old, is_dirty=case == "dirty")
        is_planned = case in ("switchover", "dirty")
        with self.site.throttled():
            patience_s = 60 if is_planned else 1  # Then a client gives up its connection.
            writers = [Writer(self.site.client, dsn, patience=patience_s) for dsn in self.routes(old)]
            instance = writers[0].wait_write(old.address).started
            loads = [self.start_load(old, each) for each in self.site.loads(case == "dirty")] if is_planned else []
            time.sleep(WARM_UP_S)
            began, clock_offset = time.monotonic(), time.time() - time.monotonic()
            getattr(self, "switchover" if is_planned else case)(old)
            wait_for(lambda: any(operation.kind == "ok" and operation.started != instance
                                 for writer in writers for operation in writer.operations()[-200:]),
                     "another postmaster acknowledges a write", timeout=180, every=0.25)
            if self.site.profile == "dirty":  # The repair of the old primary can stall commits too.
                self.wait_healthy()
                writers[0].wait_write()
            healthy = time.monotonic()
            self.stop_loads(loads)
            operations = [operation for writer in writers for operation in writer.stop()]
        self.operations += operations
        ends = sorted(operation.end for operation in operations if operation.kind == "ok")
        gap, resumed = max((later - earlier, later) for earlier, later in itertools.pairwise(ends) if later >= began)
        phases = self.finish(old, resumed - gap + clock_offset, resumed + clock_offset)
        if self.site.profile == "dirty":
            phases["healthy"] = healthy - began
        self.site.lab.heal()
        return {name: round(1000 * seconds) for name, seconds in {"gap": gap, **phases}.items()}

    def start_load(self, old: Any, arguments: list[str]) -> Any:
        return self.site.client.start([postgres.program("pgbench"), *arguments, "--time=3600", "--no-vacuum",
                                       self.routes(old)[0]], log="pgbench")

    def stop_loads(self, loads: list[Any]) -> None:
        if not loads:
            return
        for load in loads:
            load.terminate()
            load.wait()
        log = self.site.client.directory / "pgbench.log"
        output = log.read_text()
        log.unlink()
        assert not self.holds_clients or not re.search("error|aborted", output), f"pgbench failed: {output}"

    def count_lost(self) -> tuple[int, int]:
        """The acknowledged writes that the primary lacks, and all acknowledged writes."""
        wait_for(self.site.find_primary, "one primary", timeout=300, every=0.2)
        verdict = check(self.operations, self.site.find_primary())
        return len(verdict.lost), verdict.acknowledged
