"""An installation whose hosts, disks and release of PostgreSQL change during a run."""
import contextlib
import itertools
import subprocess
from collections.abc import Iterator

import yaml

from lab import postgres
from lab.backups import AS_POSTGRES, BackedUp
from lab.controllers import ROOT
from lab.installation import OPTIONAL_UNITS, TOKEN, with_hosts
from lab.hosts import Lab
from lab.machines import Machine
from lab.upgrades import Upgradable

PLACES = "/srv/pg"  # For directories of `postgres` outside its home.
FOUNDERS = 3


class Site(Upgradable):
    """@releases: the one that it begins with, and perhaps a later one. Each is an argument of tools/postgres."""

    def __init__(self, lab: Lab, releases: list[str]) -> None:
        for release in releases:
            subprocess.run([ROOT / "tools/postgres", release], check=True)
        self.old, self.new = (release.partition(".")[0] for release in (releases[0], releases[-1]))
        options = {"next_version": self.new} if self.new != self.old else {}
        BackedUp.__init__(self, lab, version=self.old, **options)  # Upgradable knows only upgrades to the newest.
        self.hosts: list[Machine] = list(self.machines)
        self.resting: list[Machine] = []
        self._numbers = itertools.count(FOUNDERS + 1)

    @property
    def release(self) -> str:
        return self.hosts[0].version

    def use(self, version: str, without: tuple = ()) -> None:
        """Unlike Upgradable's it waits for nothing, and also finds a data directory inside a mount point."""
        self.resting = [machine for machine in self.hosts if machine.name in without]
        self.machines = [machine for machine in self.hosts if machine not in self.resting]
        for machine in self.hosts:
            machine.use(version)
        self.find_data()

    def adopt_upgrade(self) -> None:
        roles = self.wait_end("upgraded")["roles"]
        self.use(self.new, without=tuple(name for name, role in roles.items() if role == "kept"))

    def follow_new_log(self) -> None:
        """A machine does that only for the release that it had when it booted."""
        for machine in self.hosts:
            log = f"/var/log/postgresql/postgresql-{self.new}-main.log"
            machine.host.start([*machine._enter(), "tail", "-F", log], log="postgresql")

    def find_data(self) -> None:
        for machine in self.hosts:
            agent = yaml.safe_load(machine.path("/etc/pgregent/agent.yaml").read_text())
            machine.data = agent["postgres"]["data_dir"]

    def make_directories(self, places: list[str], *machines: Machine) -> None:
        for machine in machines or self.hosts:
            machine.run(f"install -d -o postgres -g postgres {PLACES}; "
                        f"{AS_POSTGRES} mkdir -p -m 700 {PLACES} {' '.join(places)}")

    def add_disk(self, machine: Machine, path: str) -> None:
        """An empty file system."""
        disk = self.lab.directory / f"disk{len(list(self.lab.directory.glob('disk*')))}"
        disk.mkdir(mode=0o700)
        postgres.give(disk)
        machine.mount(disk, path)

    @contextlib.contextmanager
    def servers_stopped(self) -> Iterator[None]:
        self.cli("stop --yes")
        yield
        self.cli("start")

    def boot_host(self) -> Machine:
        """With the package and the repository. It is no node yet."""
        number = next(self._numbers)
        other = next(iter({self.old, self.new} - {self.release}), None)
        machine = Machine(self.lab, f"db{number}", f"10.0.0.{10 + number}", self.release, next_version=other)
        self.repository.attach(machine)
        machine.run("dpkg --install pgregent_*.deb")
        return machine

    def invite(self) -> str:
        return TOKEN.search(self.hosts[0].run("pgregent invite"))[1]

    def count_in(self, machine: Machine) -> None:
        """It has joined."""
        self._left_out[machine.name] = [unit for unit, path in OPTIONAL_UNITS.items()
                                        if not machine.path(path).exists()]
        if machine not in self.hosts:
            self.hosts.append(machine)
            self.machines.append(machine)
        self.dsn = with_hosts(self.dsn, self.hosts)
        self.find_data()

    def replace_hosts(self, set_up: bool = True) -> None:
        for machine in self.hosts[FOUNDERS:]:
            machine.power_off()
        self.hosts, self.machines = self.hosts[:FOUNDERS], self.hosts[:FOUNDERS]
        self.dsn, self._left_out = with_hosts(self.dsn, self.hosts), {}
        for machine in self.hosts:
            machine.use(self.release)
        super().replace_hosts(set_up)
        self.attach()
