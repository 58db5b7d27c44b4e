"""The cluster under test with consumers of failover slots: pg_recvlogical with pgoutput and with wal2json, and a
subscriber. They follow the ledger. Needs PostgreSQL 17 or later."""
import contextlib
import pathlib
import time
from typing import Any

from jepsen import judge
from jepsen.checker import edn
from jepsen.world import World
from lab import consumers, postgres
from lab.hosts import Lab, wait_for

CATCH_UP_S = 60
UNHELD_S = 10


class CdcWorld(World):
    """The cluster counts as whole only when every standby could take the slots over."""

    prepares = False  # No slot advances past an orphaned prepared transaction, so no new copy would become usable.

    def __init__(self, lab: Lab, directory: pathlib.Path, seed: int, **options: Any) -> None:
        if int(postgres.version()) < 17:
            raise RuntimeError("failover slots need PostgreSQL 17 or later: set PGREGENT_PG=18")
        self.consumers: list[consumers.Stream | consumers.Subscriber] = []
        super().__init__(lab, directory, seed, **options)
        for server in self.servers:
            server.configure(hot_standby_feedback="on")
        self.heal()

    def make_frontends(self) -> list[Any]:
        """The consumers start here, before the first row is written."""
        consumers.enable(self.servers)
        host = self.lab.host("consumer", "10.0.3.2")
        plugins = ["pgoutput", "wal2json" if postgres.has_library("wal2json") else "test_decoding"]
        self.consumers += [consumers.Stream(host, self.servers, plugin) for plugin in plugins]
        self.consumers.append(consumers.Subscriber(self.lab.host("subscriber", "10.0.3.3"), self.servers))
        return list(super().make_frontends())

    def is_whole(self) -> bool:
        slots = {consumer.slot for consumer in self.consumers}
        return bool(super().is_whole()) and all(slots <= consumers.ready_slots(server) for server in self.standbys)

    def stop_clients(self) -> None:
        """Writes cdc.edn. What has not arrived in time is for the checker to report."""
        super().stop_clients()
        operations = list(self.operations())
        acknowledged = {operation.id for operation in operations if operation.kind == "ok"}
        events = [judge.event(self.start, at, kind, operation.id, "publish", operation.id)
                  for operation in operations
                  for at, kind in ((operation.begin, "invoke"), (operation.end, operation.kind))]
        events.sort(key=lambda event: event["time"])
        with open(self.directory / "cdc.edn", "w", encoding="utf-8") as file:
            file.writelines(edn.write({"index": index, **event}) + "\n" for index, event in enumerate(events))
        with contextlib.suppress(TimeoutError):
            wait_for(lambda: all(acknowledged <= consumer.rows() for consumer in self.consumers),
                     "the consumers catch up", CATCH_UP_S, every=0.5)
        received = {consumer.slot: consumer.rows() for consumer in self.consumers}
        judge.append_reads(self, "cdc", [
            *(("consume", None, sorted(rows), {"consumer": name}) for name, rows in received.items()),
            ("read", None, sorted(self.read_ledger(set().union(*received.values()))), {})])

    def read_ledger(self, expected: set[int]) -> set[int]:
        """A commit can be decoded a moment before it is visible."""
        primary, deadline = self.find("primary"), time.monotonic() + UNHELD_S
        held: set[int] = set()

        def has_all() -> bool:
            held.update(number for number, in primary.sql("TABLE ledger", dbname="app"))
            return expected <= held or time.monotonic() > deadline

        wait_for(has_all, "the primary is read", every=0.2)
        return held
