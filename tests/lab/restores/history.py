"""A cluster with a random past, and what it held at each moment of that past.

Nothing else writes to the cluster, and a moment follows each commit. So each state that it ever had is known.
"""
import contextlib
import dataclasses
import datetime
import itertools
import os
import random
import time
from collections.abc import Callable, Iterator

from lab.backups import BackedUp
from lab.machines import Machine
from lab.restores.contents import Contents, list_tablespaces, read_contents
from lab.restores.events import cut_power, stop_senders, wait_archived, wait_idle
from lab.restores.stranger import Stranger

# Autovacuum would change the files of a tablespace while they are compared.
TABLE = "CREATE TABLE {} (body) WITH (autovacuum_enabled = off) {} AS SELECT md5(generate_series(1, 99)::text)"
# The LSN is taken first, since recovery includes the record that begins there.
MARK = """SELECT concat_ws(' ', lsn, pg_walfile_name(pg_create_restore_point('{}')),
                           to_json(clock_timestamp()) #>> '{{}}')
            FROM pg_current_wal_insert_lsn() lsn"""
PREPARED = "config set max_prepared_transactions=4"
UNARCHIVED = "WAL could not be archived"


@dataclasses.dataclass(frozen=True)
class Backup:
    label: str
    segment: str  # Of a moment before it began.


@dataclasses.dataclass(eq=False)
class Moment:
    name: str  # Also of its restore point.
    time: datetime.datetime
    lsn: str
    segment: str
    contents: Contents
    backup: Backup  # The newest that is known to lead here.
    excuse: str = ""  # Why the repository may be unable to restore it.
    is_delicate: bool = False  # What follows destroys data before it commits, or is on another timeline.
    was_offered: bool = False  # By `status`, at any time.
    survivor: "Moment | None" = None  # If a failover has lost it: the last moment that was not lost.

    @property
    def timeline(self) -> int:
        return int(self.segment[:8], 16)


@dataclasses.dataclass
class Branch:
    """A past that a restore or a failover has abandoned."""

    timeline: int
    line: list[Moment]


class History:
    """`line` leads to the present. The methods under "Steps" end with a healthy cluster."""

    def __init__(self, site: BackedUp, log: Callable[[str], None]) -> None:
        self.site, self.log, self.random = site, log, random.Random()
        self.line: list[Moment] = []
        self.branches: list[Branch] = []
        self.stranger: Stranger | None = None
        self.is_on_new_hosts = False
        self._numbers = itertools.count(1)
        self._places: set[str] = set()  # Of all tablespaces so far.
        self._gap = ""  # The excuse of new moments.
        self.primary: Machine = site.machines[0]
        self.primary.sql("CREATE TABLE notes (id serial PRIMARY KEY, body text); CREATE TABLE promises (id int)", "app")
        site.cli(PREPARED)  # The set-up restarts the servers.
        site.set_up("--prove-every 0")
        self.primary = site.wait_healthy(can_fail_over=True)
        self.backup = Backup(site.backups()[-1]["label"], "0" * 24)
        self.archived = self.note()  # The last moment of `line` that is known to be archived.
        self.archive()

    @property
    def timeline(self) -> int:
        return self.line[-1].timeline

    @property
    def is_contested(self) -> bool:
        return self.stranger is not None and self.stranger.timeline == self.timeline

    @property
    def moments(self) -> list[Moment]:
        return list(dict.fromkeys(self.line + [moment for branch in self.branches for moment in branch.line]))

    def note(self) -> Moment:
        name = f"m{next(self._numbers)}"
        lsn, segment, when = self.primary.value(MARK.format(name)).split()
        moment = Moment(name, datetime.datetime.fromisoformat(when), lsn, segment, read_contents(self.primary),
                        self.backup, self._gap)
        assert "database|app" in moment.contents and not any("ERROR" in line for line in moment.contents), moment
        self.line.append(moment)
        self.log(f"    {name} at {when}, {lsn} on timeline {moment.timeline}")
        return moment

    def commit(self, statement: str, database: str = "app") -> Moment:
        self.log(f"  {database}: {statement[:100]}")
        self.primary.sql(statement, database)
        return self.note()

    def flush(self) -> None:
        """A restore point is not on the standbys before a commit follows it."""
        self.primary.sql("SELECT pg_logical_emit_message(true, 'lab', '')")

    def archive(self) -> None:
        """All that has happened so far."""
        self.flush()
        wait_archived(self.primary)
        self.archived = self.line[-1]

    def since(self, moment: Moment) -> list[Moment]:
        return self.line[self.line.index(moment):]

    def wait_idle(self) -> dict:
        return wait_idle(self.site)

    def notice_backup(self) -> None:
        """pgregent takes one by itself after a restore."""
        self.wait_idle()
        newest = self.site.backups()[-1]
        if newest["label"] != self.backup.label and newest["timeline"] == self.timeline:
            earlier = [moment.segment for moment in self.line if moment.timeline != self.timeline]
            self.backup = Backup(newest["label"], earlier[-1] if earlier else self.backup.segment)
            self.log(f"  backup {self.backup.label}")
            self.note()

    def continue_from(self, line: list[Moment]) -> None:
        """A restore has taken the cluster to the end of @line."""
        self.line[-1].is_delicate = True
        self.branches.append(Branch(self.timeline, self.line))
        self.line, self.archived = list(line), line[-1]
        self.backup, self._gap = line[-1].backup, line[-1].excuse
        self.primary = self.site.wait_healthy(can_fail_over=True)
        self.note()

    @contextlib.contextmanager
    def store_down(self) -> Iterator[None]:
        self.log("  the store is down")
        with self.site.repository.down():
            yield
        self.log("  the store is up")

    def _names(self, kind: str, prefix: str) -> list[str]:
        return sorted(line.split("|")[1] for line in self.line[-1].contents if line.startswith(f"{kind}|{prefix}"))

    def _change(self) -> tuple[str, str]:
        """A statement that gives some table other rows, and its database."""
        tables = sorted(line.split("|")[:2] for line in self.line[-1].contents if line.count("|") == 4)
        database, table = self.random.choice([each for each in tables if each[1] not in ("ledger", "promises")])
        number = next(self._numbers)
        return (f"DELETE FROM {table} WHERE hashtext(body) % 7 = {number % 7}; INSERT INTO {table} (body) "
                f"SELECT md5('{number}' || i) FROM generate_series(1, {self.random.choice((1, 30, 1000))}) i"), database

    # Steps

    def write(self, options: str = "") -> Moment:
        statement, database = self._change()
        return self.commit(f"BEGIN; {options}{statement}; COMMIT", database)

    def write_and_switch(self) -> None:
        self.write()
        self.primary.sql("SELECT pg_switch_wal()")
        self.write()

    def write_across_segments(self) -> None:
        self.write(f"SELECT pg_logical_emit_message(true, 'lab', repeat('x', {self.random.randint(17, 35)} << 20)); ")

    def idle(self) -> None:
        """Longer than the second to which the repository rounds its times."""
        time.sleep(self.random.uniform(1, 3))
        self.note()

    def prepare(self) -> None:
        """The transaction stays open until this step is next taken."""
        for name, in self.primary.sql("SELECT gid FROM pg_prepared_xacts"):
            self.commit(f"{self.random.choice(('COMMIT', 'COMMIT', 'ROLLBACK'))} PREPARED '{name}'")
        number = next(self._numbers)
        self.commit(f"BEGIN; INSERT INTO promises VALUES ({number}); PREPARE TRANSACTION 'p{number}'")

    def back_up(self) -> None:
        segment = self.line[-1].segment
        self.site.cli(f"backup now{self.random.choice(('', ' --full'))}")
        self.backup, self._gap = Backup(self.site.backups()[-1]["label"], segment), ""
        self.log(f"  backup {self.backup.label}")
        self.note()

    def create_database(self) -> None:
        name = f"base_{next(self._numbers)}"
        self.commit(f"CREATE DATABASE {name} STRATEGY {self.random.choice(('wal_log', 'file_copy'))}"
                    if int(self.site.version) >= 15 else f"CREATE DATABASE {name}")
        self.commit(TABLE.format("things", ""), name)

    def drop_database(self) -> None:
        if not self._names("database", "base_"):
            self.create_database()
        self.note().is_delicate = True
        self.commit(f"DROP DATABASE {self.random.choice(self._names('database', 'base_'))}")

    def create_tablespace(self) -> None:
        name = f"space_{next(self._numbers)}"
        self._places.add(f"/srv/{name}")
        self._make_places([f"/srv/{name}"])
        self.commit(f"CREATE TABLESPACE {name} LOCATION '/srv/{name}'")
        self.commit(TABLE.format(f"in_{name}", f"TABLESPACE {name}"))

    def drop_tablespace(self) -> None:
        if not self._names("tablespace", "space_"):
            self.create_tablespace()
        name = self.random.choice(self._names("tablespace", "space_"))
        self.commit(f"DROP TABLE IF EXISTS in_{name}").is_delicate = True
        self.commit(f"DROP TABLESPACE {name}")

    def _make_places(self, places: list[str]) -> None:
        for machine in self.site.machines if places else ():
            machine.run(f"install -d -o postgres -g postgres -m 700 {' '.join(places)}")

    def switch_over(self) -> None:
        self.archive()
        self.site.cli(f"switchover --to {self.random.choice(self.site.others(self.primary)).name} --yes --wait")
        self._follow_promotion()

    def fail_over(self) -> None:
        self.flush()
        cut_power(self.site, self.primary)
        self._follow_promotion()

    def lose_commits(self) -> None:
        """A failover after a commit that no standby has received. The archive may have it."""
        self.archive()
        self.site.wait_caught_up()
        survivor, is_archived = self.line[-1], self.random.random() < 0.5
        stop_senders(self.primary)
        lost = self.write("SET LOCAL synchronous_commit = local; ")
        lost.survivor, lost.excuse = survivor, lost.excuse if is_archived else UNARCHIVED
        if is_archived:
            wait_archived(self.primary)
        cut_power(self.site, self.primary)
        self.branches.append(Branch(self.timeline, self.line))
        self.line = self.line[:-1]
        self._follow_promotion()

    def _follow_promotion(self) -> None:
        self.line[-1].is_delicate = True
        self.primary = self.site.wait_healthy(can_fail_over=True)
        self.log(f"  {self.primary.name} is the primary")
        self.write()

    def suffer_outage(self) -> None:
        """Of the store. A primary that is promoted meanwhile may give up on the old one's WAL."""
        self.archive()
        with self.store_down():
            self.write_and_switch()
            if self.random.random() < 0.3 and not self.stranger:
                self._gap = UNARCHIVED
                for moment in self.since(self.archived)[1:]:
                    moment.excuse = UNARCHIVED
                self.fail_over()
        self.archive()

    def meet_stranger(self) -> None:
        """A failover takes its timeline's number before it archives, or after, or not for now."""
        if self.stranger and self.stranger.timeline > self.timeline:
            return
        order = self.random.choice(("before", "after", "not for now"))
        self.log(f"  a failover takes the stranger's number: {order}")
        self.stranger = Stranger(self.site, self.primary, self.timeline)
        self.archive()
        if order == "before":
            self.fail_over()
            wait_archived(self.primary)
        self.stranger.archive()
        if order == "after":
            self.fail_over()
        self.write_and_switch()

    def evict_stranger(self) -> None:
        assert self.stranger
        self.stranger.evict()
        self.stranger = None
        self.archive()

    def copy_repository(self) -> None:
        """As after `cp -r` or `aws s3 sync`, all files have new times."""
        self.archive()
        self.wait_idle()
        for name in self.site.repository.files():
            os.utime(self.site.repository.directory / name)

    def lose_hosts(self) -> None:
        """New ones have another, empty cluster, as docs/restore.md prepares it."""
        self.write()
        self.wait_idle()
        self.archive()
        for machine in self.site.machines:  # A clone or a restore has moved them into new directories.
            self._places.update(list_tablespaces(machine))
        self.site.replace_hosts()
        self.site.attach()
        self._make_places(sorted(self._places))
        self.site.cli(f"{PREPARED} --restart")
        self.primary, self.is_on_new_hosts = self.site.wait_healthy(can_fail_over=True), True
