"""The heavy profile: an installation that is as slow and as busy as a large one, with little data.

    with HeavyInstallation(lab, has_backups=True) as site:
        toll = site.suffer(HEAVY_EVENTS["power"], site.wait_healthy())
        print(toll)
        assert not toll.faults

Its servers are on ext4, and WAL is written without a pause. Every BURST_EVERY_S a burst leaves the standbys seconds
behind. A checkpoint takes STEP_S, a start replays for about as long, and retention covers ten seconds.
"""
import collections
import contextlib
import dataclasses
import re
import subprocess
import time

from lab import slowness
from lab.backups import BackedUp
from lab.installation import ask
from lab.load import Load
from lab.machines import MachineWithDisk
from lab.observer import Observer
from lab.outages import EVENTS, Event, Outcome, endure
from lab.waits import CommandFailed, NotYet, wait_for

MB = 1 << 20
STEP_S = 20
WAL_RATE = 3 * MB  # In a second, on average.
REPLAY_RATE = 2 * WAL_RATE
BURST, BURST_EVERY_S = 30 * MB, 15
BACKLOG_S = 3  # An event begins when both standbys have at least so much to replay.
ABSENCE_S = 3 * STEP_S  # A checkpoint keeps the WAL since it began, whatever the retention.
PATIENCE_S = 400
REFUSALS = 3  # Of one switchover.
TOO_FAR_BEHIND = re.compile(r"exit code 3\n.*the switchover needs \w+, but it needs about \d+ s to replay", re.DOTALL)
SETTINGS = "max_wal_size=128MB min_wal_size=32MB wal_keep_size=16MB max_slot_wal_keep_size=32MB"

# A row for each page, so that few updates leave a checkpoint much to write. Most of the WAL is in messages, which cost
# little processor time and no space.
PAGES, PAGES_AT_ONCE, UPDATES_PER_S, MESSAGE = 4000, 200, 5, 16 << 10
TABLE = f"""CREATE TABLE pages (id int PRIMARY KEY, n int, filler text) WITH (fillfactor = 10);
    INSERT INTO pages SELECT id, 0, repeat('x', 450) FROM generate_series(0, {PAGES - 1}) AS id"""
UPDATE = f"UPDATE pages SET n = n + 1 WHERE id >= (%(key)s - 1) * {PAGES_AT_ONCE} AND id < %(key)s * {PAGES_AT_ONCE}"


def write_wal(size):
    return (f"SELECT count(pg_logical_emit_message(true, 'load', repeat('x', {MESSAGE})))"
            f" FROM generate_series(1, {int(size / MESSAGE)})")


def cut_briefly(site, machine):
    with site.cut_off(machine):
        time.sleep(3)


def take_standby_away(site, machine):
    """That on @machine, unless that has the primary."""
    with site.rebooting(max(site.others(site.wait_healthy()), key=lambda each: each is machine)):
        time.sleep(ABSENCE_S)


def despite_bursts(event):
    """A burst can leave more to replay than a switchover may wait for. The operator then waits, as the hint says."""
    def happen(site, machine):
        for _ in range(REFUSALS):
            try:
                return event.happen(site, machine)
            except CommandFailed as failure:
                if not TOO_FAR_BEHIND.search(str(failure)):
                    raise
                print(failure, flush=True)
            time.sleep(BURST / REPLAY_RATE)
        return event.happen(site, machine)

    return dataclasses.replace(event, happen=happen)


HEAVY_EVENTS = EVENTS | {event.name: event for event in (
    despite_bursts(EVENTS["switchover"]),
    despite_bursts(EVENTS["leader"]),
    Event("absence", "A standby is away for longer than WAL is retained", 5, take_standby_away),
    Event("short-cut", "The host is cut off for three seconds", 15, cut_briefly),
)}
# Unless the primary changes, one standby or both can go on acknowledging commits after these.
HARMLESS = ("pooler", "pooler-hung", "controller", "agent", "absence", "short-cut")


@dataclasses.dataclass
class Toll:
    """What an event has cost, until the cluster could fail over again and the standbys had caught up."""

    outcome: Outcome
    seconds: float
    clones: collections.Counter  # By name.
    unprotected_s: float
    wal_rate: float
    faults: list  # In words, what should not have happened.

    def __str__(self):
        clones = ", ".join(f"{name} {count}" for name, count in sorted(self.clones.items())) or "none"
        moves = ", ".join(each["kind"] + " rolled back" * each["rolled_back"] for each in self.outcome.recoveries)
        return (f"healed after {self.seconds:.0f} s; longest gap: {self.outcome.describe_gaps()}; "
                f"{self.unprotected_s:.0f} s without protection; clones: {clones}; "
                f"{moves or 'same primary'}; {self.wal_rate / MB:.1f} MB of WAL a second")


class HeavyMachine(MachineWithDisk):
    patience_s = PATIENCE_S

    def _make_disk(self, copy_of=None):
        """The copy is of a plain Machine, whose retention SETTINGS replace."""
        super()._make_disk(copy_of)
        if copy_of:
            subprocess.run(["mv", self._place / "upper/var/lib/postgresql" / self.version, self.disk.place], check=True)


class HeavyInstallation(BackedUp):
    """It is slow and busy inside `with`. With @has_backups, pgregent archives its WAL and has taken a backup."""

    patience_s = PATIENCE_S
    copied_type = HeavyMachine

    def __init__(self, lab, has_backups=False, disk_size=4 << 30, **options):
        super().__init__(lab, machine_type=HeavyMachine, disk_size=disk_size, **options)
        self.has_backups = has_backups
        self.cli(f"config set {SETTINGS}")
        ask(self.application, self.dsn, TABLE)
        if has_backups:
            self.set_up()
        self.observer = Observer(self.machines, self.wait_healthy(can_fail_over=True))
        self._stack = contextlib.ExitStack()

    def __enter__(self):
        enter = self._stack.enter_context
        enter(self.observer)
        for machine in self.machines:
            enter(slowness.paced_replay(machine, REPLAY_RATE))
            enter(slowness.paced_checkpoints(machine, PAGES / STEP_S))
        steady = write_wal((WAL_RATE - BURST / BURST_EVERY_S) / UPDATES_PER_S)
        enter(Load(self.application, self.dsn, f"{UPDATE}; {steady}", UPDATES_PER_S, keys=PAGES // PAGES_AT_ONCE))
        enter(Load(self.application, self.dsn, write_wal(BURST), 1 / BURST_EVERY_S))
        return self

    def __exit__(self, *_):
        self._stack.close()

    def wait_backlog(self):
        def look():
            standbys = map(self.observer.latest, self.others(self.observer.find_streaming()))
            if (least := min(each.received - each.position for each in standbys)) < BACKLOG_S * REPLAY_RATE:
                raise NotYet(f"{least} bytes to replay")
            return True

        wait_for(look, "both standbys have a backlog", self.patience_s, every=0.1)

    def suffer(self, event, machine, lasts_s=1):
        """As outages.endure(), at a moment when the standbys lag. Raises TimeoutError if the cluster cannot fail
        over again."""
        began = None

        def happen(site, target):
            nonlocal began
            self.wait_backlog()
            began = time.monotonic()
            return event.happen(site, target)

        old = self.wait_healthy(can_fail_over=True)
        outcome = endure(self, dataclasses.replace(event, happen=happen), machine, lasts_s)
        self.wait_caught_up()
        wait_for(self.observer.find_streaming, "both standbys stream", self.patience_s, every=0.2)
        has_moved = self.wait_healthy(can_fail_over=True) is not old
        toll = Toll(outcome, time.monotonic() - began, self.observer.count_clones(began),
                    self.observer.unprotected_s(began), self.observer.wal_rate(began), faults=[])
        for name, count in toll.clones.items():
            if self.has_backups:
                toll.faults.append(f"{name} was cloned, although the archive has the WAL")
            elif count > 1:
                toll.faults.append(f"{name} was cloned {count} times in a row")
        if toll.unprotected_s and event.name in HARMLESS and not has_moved:
            toll.faults.append(f"commits waited for no standby for {toll.unprotected_s:.1f} s")
        if not (verdict := self.verdict_so_far()).sound:
            toll.faults.append(f"a promise was broken: {verdict}")
        return toll
