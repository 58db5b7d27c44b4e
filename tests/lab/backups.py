"""An installation with a backup repository, and a way to judge a restore.

    site = BackedUp(lab, S3)
    site.set_up()
    site.client()
    moment = site.take_moment()
    site.client()                             # These commits will be lost.
    site.restore(moment)                      # Checks that every node holds exactly the rows of that moment.
"""
import contextlib
import dataclasses
import datetime
import json
import os
import pathlib
import shlex
import shutil
import signal

from lab.controllers import BUILD
from lab.hosts import process_state
from lab.installation import Installation
from lab.repositories import SharedPath
from lab.waits import NotYet, wait_for

PROGRAMS = {"pgregentd": "controller/pgregentd", "pgregent-agent": "agent/pgregent-agent"}
WORKER = "pgregent-worker"
AS_POSTGRES = "cd /; runuser -u postgres --"
REFUSED = 3


@dataclasses.dataclass
class Moment:
    """A time at which no commit was under way, and the ids in the ledger then."""

    time: datetime.datetime
    ids: set

    def __str__(self):
        return shlex.quote(self.time.isoformat(" "))


def now():
    return datetime.datetime.now(datetime.timezone.utc)


def read_ledger(machine, port=5432):
    psql = f"{machine.bin}/psql -XAt -h /run/postgresql -p {port}"
    return set(map(int, machine.run(f"{AS_POSTGRES} {psql} -c 'SELECT id FROM ledger' app").split()))


class BackedUp(Installation):
    """Every machine reaches `repository`, which is of the class @kind. set_up() makes the cluster use it."""

    def __init__(self, lab, kind=SharedPath, **options):
        super().__init__(lab, **options)
        self.repository = kind(lab)
        self.attach()

    def attach(self):
        for machine in self.machines:
            self.repository.attach(machine)

    def __getitem__(self, name):
        return next(machine for machine in self.machines if machine.name == name)

    @property
    def asked(self):
        """The machine on which commands are typed."""
        return next(machine for machine in self.machines if machine.is_on)

    def cli(self, arguments, expect=0):
        return self.asked.run(f"pgregent {arguments}", expect=expect)

    def json(self, arguments):
        return json.loads(self.cli(f"{arguments} --output json 2>/dev/null"))

    def status(self):
        return self.asked.status()

    def problems(self):
        return {problem["reason_code"]: problem for problem in self.status()["problems"]}

    def repo(self, **overrides):
        return self.repository.options(self.asked, **overrides)

    def set_up(self, options=""):
        self.cli(f"backup setup {self.repo()} --yes {options}")

    def backups(self):
        return self.json("backup list")["list"]

    def wait_status(self, condition, what, timeout=60):
        """The first status that meets @condition."""
        def look():
            status = self.status()
            if not condition(status):
                raise NotYet({key: status[key] for key in ("restore", "backups", "problems")})
            return status

        return wait_for(look, what, timeout, every=0.3)

    def wait_state(self, state):
        return self.wait_status(lambda status: (status["restore"] or {}).get("state") == state,
                                f"the restore is {state}")["restore"]

    def wait_backup_after(self, time):
        def is_newer(status):
            newest = (status["backups"] or {}).get("newest_backup")
            return newest and datetime.datetime.fromisoformat(newest) > time

        self.wait_status(is_newer, f"a backup after {time}")

    def fail_over(self):
        """The primary's host loses its power under writes, and returns."""
        primary, client = self.wait_healthy(can_fail_over=True), self.client()
        with self.without_power(primary):
            client.wait_write(other_than=primary.address)
        return self.wait_healthy(can_fail_over=True)

    # Restores

    def take_moment(self):
        """Stops the clients, and checks that all they were promised is there."""
        if self._writers:
            verdict = self.verdict()
            assert verdict.sound, verdict
        self.forget_clients()
        return Moment(ids=read_ledger(self[self.status()["primary"]]), time=now())

    def write(self):
        self.client()
        self.forget_clients()

    def pass_moment(self):
        """A moment with commits before and after it."""
        self.client()
        moment = self.take_moment()
        self.write()
        return moment

    def restore(self, moment, options=""):
        self.forget_clients()
        self.cli(f"restore --to {moment} --yes {options}")
        return self.check_restored(moment)

    def check_restored(self, moment):
        """Waits for a protected cluster with exactly the rows of @moment, and returns its primary."""
        self.wait_state("finished")
        primary = self.wait_healthy(can_fail_over=True)
        for machine in self.machines:
            assert read_ledger(machine) == moment.ids, machine.name
        return primary

    def check_routes(self):
        for machine in self.poolers:
            self.client(pooler=machine)
        self.client(direct=True)

    def kept(self):
        """By node, the directories with the data from before restores."""
        found = {}
        for each in self.status()["kept_data"]:
            found.setdefault(each["node"], []).append(each["path"])
        return found

    def read_kept(self, machine, path):
        """The ledger in such a directory, whose server is started as an operator would."""
        control = f"{AS_POSTGRES} {machine.bin}/pg_ctl --pgdata {path} --log /tmp/kept.log --silent"
        machine.run(f"{control} start || {{ cat /tmp/kept.log; false; }}")
        ids = read_ledger(machine, machine.path(f"{path}/postmaster.pid").read_text().splitlines()[3])
        machine.run(f"{control} stop")
        return ids

    def release(self):
        self.cli("restore --release --yes")
        self.check_released()

    def check_released(self):
        self.wait_status(lambda status: not status["kept_data"], "the kept data is deleted")
        for machine in self.machines:
            directory = machine.path(f"{machine.data}.pgregent")
            wait_for(lambda directory=directory: not any(directory.glob("*restore-*")),
                     f"{machine.name} has no other data", every=0.2)

    # Failpoints

    def use_failpoints(self):
        """Replaces the package's daemons by those of PGREGENT_BUILD, from their next start on."""
        self.allow_sanitized_leader()
        for machine in self.machines:
            for unit, source in PROGRAMS.items():
                machine.path(f"/usr/sbin/{unit}").unlink()
                shutil.copy(BUILD / source, machine.path(f"/usr/sbin/{unit}"))
                machine.run(f"mkdir -p /etc/systemd/system/{unit}.service.d; cd $_; cat >failpoint.conf",
                            typed=f"[Service]\nEnvironmentFile=-/run/{unit}.failpoint\n")
            machine.run("systemctl daemon-reload")

    def arm(self, machine, unit, point):
        """From its next start on, the daemon or its worker stops at the failpoint @point. None: at none."""
        machine.path(f"/run/{unit}.failpoint").write_text(f"PGREGENT_FAILPOINT={point}:stop\n" if point else "")

    def wait_stopped(self, machine, point):
        wait_for(lambda: any(process_state(pid) == "T" for pid in find_processes(machine, *PROGRAMS, WORKER)),
                 f"{machine.name} has stopped at {point}", every=0.1)

    def leader(self):
        return self[wait_for(lambda: self.status()["leader"], "a leader", every=0.2)]


def find_processes(machine, *names):
    found = []
    for pid in machine.host.pids():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            found += [pid] * (pathlib.Path(f"/proc/{pid}/comm").read_text().strip() in names)
    return found


def kill(machine, *names):
    """The programs of these @names. systemd starts the daemons again."""
    for pid in find_processes(machine, *names):
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
        wait_for(lambda pid=pid: process_state(pid) != "T", f"process {pid} has ended")
