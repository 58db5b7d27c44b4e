"""A cluster with its traits and its past, and what it has to hold once the present operation is over.

Between two operations nothing writes, so all nodes can be compared and each such moment can be restored exactly.
"""
import dataclasses
import datetime
import itertools
import random
import re
from collections.abc import Callable

from lab.backups import AS_POSTGRES, now
from lab.client import Client
from lab.machines import Machine
from lab.operations.facts import CLOSED, LEDGER, ROWS, Facts, read_data
from lab.operations.site import Site
from lab.operations.traits.trait import Trait
from lab.restores.contents import Server, list_tablespaces
from lab.restores.events import wait_idle
from lab.waits import NotYet, reject_crash, wait_for

# The machines' files are in memory.
SETTINGS = {"wal_keep_size": "256MB"}
# What a command prints from here on comes too late to announce a loss.
DONE = re.compile(r"^\w+ (runs PostgreSQL|has returned to|is restored to|is set up)|^the data of .* is deleted", re.M)
STIRRED = "stock_"  # Tables (id, body) whose name begins so change between the operations.
CHANGES = ("UPDATE {table} SET body = md5(body) WHERE id % 5 = {number} % 5",
           "DELETE FROM {table} WHERE id % 11 = {number} % 11; VACUUM {table}",
           "INSERT INTO {table} (id, body) SELECT {number}000 + n, md5(n::text) FROM generate_series(1, 300) n")


class Refused(Exception):
    """A command has ended with an error. The argument is its output."""


@dataclasses.dataclass
class Moment:
    facts: Facts
    traits: list[Trait]  # Those that it has.
    release: str
    time: datetime.datetime

    def __str__(self) -> str:
        return f"'{self.time.isoformat(' ')}'"


@dataclasses.dataclass
class KeptData:
    """A data directory that has to stay readable until the operator releases it."""

    machine: Machine
    path: str
    moment: Moment
    is_only_copy: bool = False  # Of commits that a forced failover has lost.


class Scene:
    """@traits: all that the run will have. They arrive one by one."""

    def __init__(self, site: Site, traits: list[Trait], log: Callable[[str], None]) -> None:
        self.site, self.planned, self.log, self.random = site, traits, log, random.Random()
        self.numbers = itertools.count(1)
        self.primary = site.machines[0]
        self.traits: list[Trait] = []  # Those that have arrived, and that the operator has not removed.
        self.removed: list[Trait] = []
        self.places: set[str] = set()  # Of all tablespaces so far.

        self.stanza = ""  # While pgregent takes backups.
        self.repository = ""  # The text of its --repo-config.
        self.moments: list[Moment] = []  # Those that its backups cover.
        self.production: tuple[str, str, list[Moment]] | None = None  # The same three, if this is a staging cluster.
        self.undo: tuple[int, Moment] | None = None  # The timeline that the last restore has left, and its end.
        self.kept: list[KeptData] = []
        self.is_upgrading = False  # Until --finish.
        self.way_back: Moment | None = None  # What the kept standby has.

        # The present operation
        self.expected = Moment({}, [], site.release, now())
        self.spared: set[str] = set()  # Kinds of facts that it may lose without a word.
        self.told = ""  # What its commands have printed before they acted.
        self.remarks: list[str] = []  # For the table of outcomes.
        self.was_refused = False
        self.has_gone_back = False
        self.acknowledged: set[int] = set()  # In the whole run, apart from the ids that may or may not have stayed.
        self._clients: list[Client] = []
        self._counted: set[int] = set()
        self._first_server = ""  # The start of the server that took the first write.
        self._writing: list[Trait] = []

    # Hosts and traits

    def sql(self, statements: str, database: str = "app") -> list[str]:
        return Server(self.primary).sql(statements, database)

    def configure(self, machine: Machine) -> None:
        """Gives it the settings that the traits need."""
        settings = SETTINGS | {name: value for trait in self.planned for name, value in trait.settings.items()}
        settings["shared_preload_libraries"] = ",".join(trait.library for trait in self.planned if trait.library)
        lines = [f"{name} = '{value}'\n" for name, value in settings.items()]
        machine.run(f"{AS_POSTGRES} tee {machine.etc}/conf.d/site.conf", "".join(lines))

    def arrange_hosts(self) -> None:
        """New ones, whose primary is the first."""
        self.primary = self.site.machines[0]
        self.site.make_directories([])
        with self.site.servers_stopped():
            for machine in self.site.machines:
                self.configure(machine)
                for trait in self.planned:
                    trait.alter(self, machine)
        self.heal()

    def note_places(self) -> None:
        """A clone or a restore moves the tablespaces into new directories."""
        for machine in self.site.machines:
            self.places.update(list_tablespaces(machine))

    def remove_obstacles(self, text: str) -> bool:
        """Removes the traits that a refusal names and that the product may refuse. Returns whether there were any."""
        obstacles = [trait for trait in self.traits if trait.obstacle and re.search(trait.obstacle, text)]
        for trait in obstacles:
            self.log(f"  the operator removes {trait.name}")
            self.remarks.append(f"refused for {trait.name}")
            self.was_refused = True
            if trait in self._writing:
                self._writing.remove(trait)
                trait.pause(self)
            trait.remove(self)
            self.removed.append(trait)
            self.traits = [each for each in self.traits if each is not trait]
            self.expected = dataclasses.replace(
                self.expected, traits=[each for each in self.expected.traits if each is not trait],
                facts={key: value for key, value in self.expected.facts.items()
                       if not re.search(trait.obstacle, key.name)})
        return bool(obstacles)

    # Between two operations

    def prepare(self) -> None:
        """The traits get back what they have lost, some rows change, and the result is the next moment."""
        for trait in self.traits:
            if trait not in self.expected.traits:
                trait.install(self)
        for trait in self.traits:
            trait.renew(self)
        self.stir()
        self.site.wait_caught_up()
        data = read_data(Server(self.primary))
        assert not data.errors, data.errors
        self.expected = Moment(data.facts, list(self.traits), self.site.release, now())
        if self.stanza:
            self.moments.append(self.expected)
        self.spared, self.told, self.has_gone_back = set(), "", False

    def stir(self, options: str = "") -> None:
        """@options: of the sessions."""
        tables = sorted(key for key in self.expected.facts
                        if key.kind == ROWS and key.name.startswith(STIRRED) and key.place != CLOSED)
        for key in self.random.sample(tables, min(3, len(tables))):
            change = self.random.choice(CHANGES).format(table=key.name, number=100 + next(self.numbers))
            Server(self.primary, options=options).sql(change, key.place)

    # Writes

    def start_writing(self) -> None:
        self._writing = list(self.expected.traits)
        for trait in self._writing:
            trait.resume(self)
        self._clients = [self.site.client(direct=self.random.random() < 0.5)]
        self._first_server = self._clients[0].wait_write().started

    def stop_writing(self) -> None:
        """The cluster has to take one more commit first. Afterwards all nodes have replayed everything."""
        for client in self._clients:
            client.wait_write()
        self.site.forget_clients()
        self._promise(self._collect(None))
        self._clients = []
        for trait in dict.fromkeys(self._writing + self.expected.traits):
            trait.pause(self)
        self._writing = []
        self.site.wait_caught_up()

    def _collect(self, server: str | None, since: float = 0) -> set[int]:
        """The ids that the @server which started at that time, or any, has acknowledged. Each is returned once."""
        ids = {each.id for client in self._clients for each in client.operations()
               if each.kind == "ok" and server in (None, each.started) and each.end >= since} - self._counted
        self._counted |= ids
        return ids

    def _promise(self, ids: set[int]) -> None:
        self.acknowledged |= ids
        self.expected = extend(self.expected, ids)

    def last_of_first_server(self, doubtful_since: float = float("inf")) -> Moment:
        """What the primary with which the operation began had in the end. The cluster may lack the commits that it
        has acknowledged since that time."""
        doubtful = self._collect(self._first_server, doubtful_since)
        self._promise(self._collect(self._first_server))
        return extend(self.expected, doubtful)

    def go_back(self, moment: Moment) -> Moment:
        """The cluster has returned to @moment. Returns what it has discarded."""
        last, self.expected = self.last_of_first_server(), moment
        self.has_gone_back = True
        self.traits += [trait for trait in moment.traits if trait not in self.traits]  # Removed since.
        self._writing = [trait for trait in self._writing if trait in moment.traits]
        return last

    # Commands

    def command(self, words: str, machine: Machine | None = None, typed: str = "") -> str:
        """Raises Refused. If the command asks for --accept-loss, it gets that."""
        self.log(f"  pgregent {words}")
        process = (machine or self.site.asked).start(f"pgregent {words}")
        output = process.communicate(typed, timeout=2 * Machine.patience_s)[0]
        reject_crash(f"pgregent {words}", process.returncode, output)
        self.log("\n".join(f"    | {line}" for line in output.splitlines()))
        if process.returncode == 0:
            self.told += DONE.split(output)[0]
            return output
        if "--accept-loss" not in output or "--accept-loss" in words:
            raise Refused(output)
        self.told += output
        self.remarks.append("--accept-loss")
        return self.command(f"{words} --accept-loss", machine, typed)

    def heal(self) -> None:
        """Waits until all nodes are in service. A repair that is refused is ordered again without its obstacle."""
        def is_repaired() -> bool:
            status = self.site.status_of_machines()
            stuck = [node["name"] for node in status["nodes"] if node["repair"] in ("failed", "retrying")]
            errors = [problem for problem in status["problems"] if any(name in problem["message"] for name in stuck)]
            text = "\n".join(map(describe, errors))
            if stuck and not status["busy"]:
                self.primary = self.site[status["primary"]]
            if stuck and self.remove_obstacles(text):
                self.log(text)
                self.moments.clear()
                for name in stuck:
                    self.command(f"node reclone main {name} --yes")
            if any(node["duty"] != "none" for node in status["nodes"]):
                raise NotYet(list(map(describe, status["problems"])))
            return True

        wait_for(is_repaired, "all nodes are repaired", self.site.patience_s, every=0.3)
        self.site.wait_healthy(can_fail_over=len(self.site.machines) > 1)
        self.primary = self.site[self.site.status()["primary"]]
        self.site.find_data()

    def wait_backup(self, since: datetime.datetime) -> None:
        """The one that an operation promises."""
        def has_ended(status: dict) -> bool:
            failure = next((each for each in status["problems"] if each["reason_code"] == "backup_failed"), None)
            if failure and self.remove_obstacles(describe(failure)):
                self.moments.clear()
                self.command("backup now --full")
            newest = (status["backups"] or {}).get("newest_backup")
            return newest and datetime.datetime.fromisoformat(newest) > since

        if self.stanza:
            self.site.wait_status(has_ended, "a new backup", self.site.patience_s)
            wait_idle(self.site)


def describe(problem: dict) -> str:
    return " ".join(filter(None, (problem["message"], problem["detail"], problem["hint"])))


def extend(moment: Moment, ids: set[int]) -> Moment:
    return dataclasses.replace(moment, facts=moment.facts | {LEDGER: moment.facts[LEDGER] | ids})
