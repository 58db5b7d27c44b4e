"""Judges the cluster after an operation or a refusal, by what the servers and the disks hold.

- The primary has all that is expected of it, and no commit that the operation had to discard.
- Every node in service has the primary's data, finds it by its indexes, and passes pg_amcheck.
- No slot, backup, kept data or file of the operator is gone.

A loss is no fault if the command has named the object before it acted.
"""
import concurrent.futures
import contextlib
import dataclasses
import re

from lab.backups import AS_POSTGRES
from lab.machines import Machine
from lab.operations import facts
from lab.operations.facts import LEDGER, ROWS, THE_PRIMARY, UNLOGGED, Data, Facts, Key
from lab.operations.scene import KeptData, Moment, Scene
from lab.restores.contents import Server
from lab.waits import wait_for

# These may come back after the command has ended.
LATE_KINDS, LATE_S = (facts.STATISTICS, facts.PHYSICAL_SLOT), 20


@dataclasses.dataclass
class Complaint:
    text: str
    is_damage: bool = False  # Then the cluster is unfit for further operations.


def find_losses(wanted: Facts, found: Facts) -> dict[Key, str]:
    """Growing tables may have more rows, and sequences may be further."""
    losses = {}
    for key, value in wanted.items():
        present = found.get(key)
        if key.kind == ROWS and key._replace(kind=LEDGER.kind) in wanted:
            continue
        if present is None:
            losses[key] = f"{key} is gone"
        elif isinstance(value, frozenset):
            if not value <= present:
                losses[key] = f"{key.name} ({key.place}) lacks {len(value - present)} of {len(value)} rows"
        elif present < value if isinstance(value, int) else present != value:
            losses[key] = f"{key} was {value}, and is {present}"
    return losses


def compare_with_primary(primary: Facts, standby: Facts) -> list[str]:
    """A standby cannot read unlogged tables, and has sequences ahead. Statistics may be on their way."""
    def shared(data: Facts) -> Facts:
        return {key: value for key, value in data.items() if not key.kind.startswith((UNLOGGED, facts.STATISTICS))}

    wanted, found = shared(primary), shared(standby)
    return [*find_losses(wanted, found).values(), *(f"{key} is only here" for key in found.keys() - wanted.keys()),
            *(f"{key} is {found[key]}, and {value} on the primary" for key, value in wanted.items()
              if key._replace(kind=LEDGER.kind) in wanted and key.kind == ROWS and found.get(key, value) != value)]


def summarize(subject: str, lines: list[str]) -> list[Complaint]:
    more = f"; and {len(lines) - 3} more" if len(lines) > 3 else ""
    return [Complaint(f"{subject}: {'; '.join(lines[:3])}{more}", is_damage=True)] if lines else []


def examine(server: Server) -> Data:
    data = facts.read_data(server)
    data.errors += facts.find_corruption(server)
    return data


def judge_copy(subject: str, data: Data, moment: Moment, acknowledged: set[int]) -> list[Complaint]:
    """Of a server beside the cluster. It needs no unlogged rows, nor a database that accepts no connections."""
    databases = {key.place for key in data.facts}
    wanted = {key: value for key, value in moment.facts.items() if key.kind != UNLOGGED
              and (key.place in databases or key.place != facts.CLOSED)}
    faults = [*data.errors, *find_losses(wanted, data.facts).values(), *find_ghosts(data.facts, moment, acknowledged)]
    return [Complaint(each.text) for each in summarize(subject, faults)]


def find_ghosts(found: Facts, moment: Moment, acknowledged: set[int]) -> list[str]:
    ghosts = (acknowledged - moment.facts[LEDGER]) & found.get(LEDGER, frozenset())
    return [f"the ledger has {len(ghosts)} rows that had to be discarded"] if ghosts else []


class Oracle:
    def __init__(self, scene: Scene) -> None:
        self.scene, self.site = scene, scene.site
        self.complaints: list[Complaint] = []
        self._possessions: Facts = {}  # What the hosts have besides the data.
        self._accepted: dict[Key, str] = {}

    def begin(self) -> None:
        """Before an operation, and when it has brought new hosts. A kept standby's slots are as they were."""
        resting = {machine.name for machine in self.site.resting}
        dormant = {key: value for key, value in self._possessions.items()
                   if key.place in resting and key.kind.endswith("slot")}
        found = self._read_possessions()
        self._possessions = dormant | {key: value for key, value in found.items()
                                       if key.place == THE_PRIMARY or key._replace(place=THE_PRIMARY) not in found}

    def forget_slots(self, machine: Machine) -> None:
        self._possessions = {key: value for key, value in self._possessions.items()
                             if not (key.place == machine.name and key.kind.endswith("slot"))}

    def _read_possessions(self) -> Facts:
        return facts.read_slots(self.site.machines, self.scene.primary) | facts.read_files(self.site)

    def judge(self) -> None:
        """Nothing may write. Adds to `complaints`."""
        scene, machines = self.scene, self.site.machines
        with concurrent.futures.ThreadPoolExecutor() as pool:
            data = dict(zip(machines, pool.map(examine, map(Server, machines))))
        primary = data[scene.primary].facts
        for machine in machines:
            differences = compare_with_primary(primary, data[machine].facts) if machine is not scene.primary else []
            self.complaints += summarize(machine.name, data[machine].errors + differences)
            self._check_daemons(machine)
        self.complaints += summarize("the primary", find_ghosts(primary, scene.expected, scene.acknowledged))
        self._check_losses(primary)
        for kept in scene.kept:
            self.check_kept(kept)
        scene.expected = dataclasses.replace(scene.expected, facts=primary)

    def _check_losses(self, primary: Facts) -> None:
        losses = self._find_unnamed(primary)
        if losses and any(key.kind.startswith(LATE_KINDS) for key in losses):
            def have_returned() -> bool:
                nonlocal losses
                losses = self._find_unnamed(facts.read_data(Server(self.scene.primary)).facts)
                return not any(key.kind.startswith(LATE_KINDS) for key in losses)

            with contextlib.suppress(TimeoutError):
                wait_for(have_returned, "statistics and slots are back", LATE_S, every=1)
        for key, text in self._accepted.items():
            self.scene.log(f"  named and accepted: {text}")
            self._possessions.pop(key, None)
        self._accepted = {}
        for kind in sorted({key.kind for key in losses}):
            lines = [text for key, text in losses.items() if key.kind == kind]
            self.complaints.append(Complaint(summarize("no command has named it", lines)[0].text,
                                             is_damage=kind in (ROWS, LEDGER.kind, "database")))

    def _find_unnamed(self, primary: Facts) -> dict[Key, str]:
        scene, resting = self.scene, {machine.name for machine in self.site.resting}
        losses = find_losses(scene.expected.facts | self._possessions, primary | self._read_possessions())
        for trait in scene.expected.traits:
            losses |= trait.find_losses(scene)
        for key in list(losses):
            if re.search(rf"(?<!\w){re.escape(key.name)}(?!\w)", scene.told):
                self._accepted[key] = losses.pop(key)
            elif key.kind in scene.spared or (key.place in resting and key.kind.endswith("slot")):
                del losses[key]
        return losses

    def _check_daemons(self, machine: Machine) -> None:
        """systemd starts one again so soon that nothing else would show its crash."""
        journal = machine.run("journalctl --quiet --output cat _PID=1")
        self.complaints += summarize(machine.name, re.findall(r"pgregent.*status=\d+/(?:SEGV|ABRT)", journal))

    def check_copy(self, subject: str, server: Server, moment: Moment) -> None:
        self.complaints += judge_copy(subject, examine(server), moment, self.scene.acknowledged)

    def check_kept(self, kept: KeptData) -> None:
        """Its server is started as docs/restore.md says."""
        machine, subject = kept.machine, f"the kept data in {kept.path} on {kept.machine.name}"
        control = (f"{AS_POSTGRES} /usr/lib/postgresql/{kept.moment.release}/bin/pg_ctl --pgdata {kept.path} "
                   "--log /tmp/kept.log --silent")
        failure = machine.run(f"{control} start || tail -3 /tmp/kept.log", expect=None)
        if failure:
            found = [Complaint(f"{subject} does not start: {failure}")]
        else:
            lines = machine.path(f"{kept.path}/postmaster.pid").read_text().splitlines()
            data = facts.read_data(Server(machine, int(lines[3]), lines[4]))
            machine.run(f"{control} stop")
            found = judge_copy(subject, data, kept.moment, set())
        if found:
            self.scene.kept = [each for each in self.scene.kept if each is not kept]
        self.complaints += found
