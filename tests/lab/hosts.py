"""Hosts as network namespaces on one switch, and what can happen to them: cut cables, pauses, loss of power.

    with Lab() as lab:
        pg1, c1 = lab.host("pg1", "10.0.1.1"), lab.host("c1", "10.0.0.11")
        c1.start(["some-daemon"], log="daemon")
        lab.cut(pg1, c1)

Every fault is proven before the call returns. Several labs can run on one machine: their networks do not touch.
Without root, the hosts are loopback addresses instead: loopback.py.
"""
import contextlib
import functools
import itertools
import os
import pathlib
import signal
import socket
import subprocess
import sys

from lab import clocks, guard, loopback
from lab.disks import Disk
from lab.loopback import as_user, port  # noqa: F401
from lab.names import Names
from lab.sites import ROUND_TRIP_MS, Site
from lab.waits import CommandFailed, NotYet, wait_for  # noqa: F401
from lab.wires import Bridge, network

_numbers = itertools.count(1)


def process_state(pid):
    """One letter as in ps; Z also for one that is gone."""
    try:
        return pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0]
    except (FileNotFoundError, ProcessLookupError):
        return "Z"


def process_ticks(pid):
    """How long it has run, in hundredths of a second."""
    fields = pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return int(fields[11]) + int(fields[12])


class Host:
    """One machine: a network of its own, a directory, and the processes that were started in that network."""

    def __init__(self, lab, name, address, site=None):
        self.lab, self.name, self.address, self.site = lab, name, address, site
        self.directory = lab.directory / name
        self.directory.mkdir()
        self.namespace = self.directory if loopback.IS_USED else guard.NAMESPACES / f"{lab.name}.{name}"
        self.listen_address = address if loopback.IS_USED else "*"
        self.postgres_port = 5432
        self._mark = {guard.MARK: str(self.directory)} if loopback.IS_USED else {}
        self._children = []
        self._stopped = []

    @functools.cached_property
    def disk(self):
        """Of its own, if the lab has disks."""
        return Disk(self.directory / "disk") if self.lab.disks else None

    @functools.cached_property
    def clock(self):
        """Of its own, if the lab has clocks."""
        return clocks.Clock(self.directory) if self.lab.clocks else None

    @property
    def storage(self):
        """Where its programs keep what has to outlive a power cut."""
        return self.disk.place if self.disk else self.directory

    def network(self):
        """What connects inside `with host.network():` connects from this host, and stays there."""
        return contextlib.nullcontext() if loopback.IS_USED else network(self.namespace)

    @property
    def enter(self):
        """The words to put in front of a command that another host's hook is to run here."""
        return [] if loopback.IS_USED else ["nsenter", f"--net={self.namespace}"]

    def start(self, command, log, user="root", env=None, own_clock=False):
        """A process in the background; its output goes to LOG.log in the host's directory. With @own_clock it goes by that of
        the host, others by this machine's."""
        if user != "root":  # libpq refuses TLS if it cannot look into ~/.postgresql.
            env = {"HOME": str(self.directory), **(env or {})}
        if own_clock and self.clock:
            command, user = self.clock.apply(command, user), "root"
        with open(self.directory / f"{log}.log", "ab") as output, self.network():
            child = subprocess.Popen([str(word) for word in command], stdin=subprocess.DEVNULL, stdout=output,
                                     stderr=output, env={**os.environ, **(env or {}), **self._mark}, cwd=self.directory,
                                     start_new_session=True, **as_user(user))
        self._children.append(child)
        return child

    def run(self, command, timeout=60, **options):
        """A command in the foreground: subprocess.run() with text in `stdout` and `stderr`."""
        if self._mark:
            options["env"] = {**options.get("env", os.environ), **self._mark}
        with self.network():
            return subprocess.run([str(word) for word in command], stdin=subprocess.DEVNULL, capture_output=True,
                                  text=True, timeout=timeout, check=False, **options)

    def pids(self):
        for child in self._children:
            child.poll()  # Else zombies stay.
        return guard.pids(self.namespace)

    def kill(self):
        """SIGKILL for every process at once, as when the power goes. Files stay."""
        guard.kill(self.namespace)
        self.reap()

    @contextlib.contextmanager
    def without_power(self):
        """All at once nothing runs here, nobody hears from it, and what was not synced is gone. Starts nothing afterwards."""
        self.lab.isolate(self)
        try:
            self.pause()  # Else some would see others die.
            try:
                canary = self.disk.cut_power()
                self.kill()
            finally:
                self.resume()
            self.disk.power_on()
            if canary.exists() and canary.read_text():
                raise RuntimeError(f"{canary} was not synced, and is there")
            yield
        finally:
            self.lab.heal(self, [other for other in self.lab.hosts.values() if other is not self])

    def reap(self, pids=None):
        """Wait until those of @pids (or all) that were started here have ended. PostgreSQL takes a zombie for a server that runs."""
        for child in self._children:
            if pids is None or child.pid in pids:
                child.wait()

    def pause(self):
        """Nothing runs on this host until resume(); its connections stay open, and answer nothing."""
        group = self._freezer()
        if group is None:
            wait_for(self._stop_all, f"{self.name} paused by signals")
            return
        (group / "cgroup.freeze").write_text("1")
        wait_for(lambda: self._collect(group) and "frozen 1" in (group / "cgroup.events").read_text(),
                 f"{self.name} frozen")

    def resume(self):
        group = self._freezer()
        if group is not None:
            (group / "cgroup.freeze").write_text("0")
            wait_for(lambda: "frozen 0" in (group / "cgroup.events").read_text(), f"{self.name} thawed")
        for pid in self._stopped:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGCONT)
        self._stopped = []

    def _freezer(self):
        root = guard.cgroups()
        if root is None:
            return None
        group = root / f"{self.lab.name}.{self.name}"
        group.mkdir(exist_ok=True)
        return group

    def _collect(self, group):
        """Put whoever runs here into @group; true when nobody was missing. Members cannot fork while it is frozen."""
        missing = set(self.pids()) - set(map(int, (group / "cgroup.procs").read_text().split()))
        for pid in missing:
            with contextlib.suppress(ProcessLookupError):
                (group / "cgroup.procs").write_text(str(pid))
        return not missing

    def _stop_all(self):
        """True once nothing is left to stop. State D is a system call that ends in the stop; a vfork() may stay there."""
        states = {pid: process_state(pid) for pid in self.pids()}
        for pid, state in states.items():
            if state not in "TZ":
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGSTOP)
                self._stopped.append(pid)
        # One of them may have had a child between the list and its signal.
        return set(states.values()) <= set("TZD") and set(self.pids()) <= set(states)


class Lab:
    """Hosts, the @wires between them, and one directory for all their files. With @disks the power of a host can be cut,
    with @clocks each has its own time, with @names each can be found by its name. Ends with the process that made it."""

    open = []  # Those not closed yet.
    allows_loopback = True  # False during a test that is not written for it.

    def __init__(self, keep_files=bool(os.environ.get("PGREGENT_KEEP")), wires=Bridge, disks=False,
                 clocks=False, names=False):
        if loopback.IS_USED and (not self.allows_loopback or wires is not Bridge or disks or clocks or names):
            raise loopback.NeedsNamespaces("network namespaces")
        self.name = f"pgregent-{os.getpid()}-{next(_numbers)}"
        self.directory = guard.directory(self.name)
        self.keep_files = keep_files
        self.disks, self.clocks = disks, clocks
        self.names = Names() if names else None
        self.hosts = {}
        self.sites = {}
        self.last_checks = []  # Called before it is closed, whatever the test was about.
        self._guard = subprocess.Popen(
            [sys.executable, guard.__file__, self.name, *(["--keep"] if keep_files else [])],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, start_new_session=True)
        self.directory.mkdir(mode=0o755 if loopback.IS_ROOT else 0o700)
        (self.directory / "addresses").mkdir()
        (self.directory / "cgroups").write_text(str(guard.cgroups()))  # For the script ssh.
        if loopback.IS_USED:
            (self.directory / guard.LOOPBACK).touch()
        self.wires = loopback.Loopback() if loopback.IS_USED else wires(self.name)
        self.open.append(self)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        """End every process and remove every trace; an error when one of the last checks fails, or something resists."""
        try:
            for check in self.last_checks:
                check()
        finally:
            self._remove()

    def _remove(self):
        self.open.remove(self)
        self._guard.stdin.close()
        gone = self._guard.stdout.read() == "gone\n"
        for host in self.hosts.values():
            host.reap()
        self.wires.reap()
        if loopback.IS_ROOT:
            clocks.sweep()
        if not gone or list(guard.NAMESPACES.glob(f"{self.name}.*")):
            raise RuntimeError(f"{self.name} could not be removed whole")

    def leave(self):
        """Let everything run on after this process. Returns the command that ends it."""
        self._guard.communicate("stay")
        return f"{sys.executable} {guard.__file__} {self.name} </dev/null"

    def add_site(self, name, *host_names):
        """The hosts of these names will be in it: sites.py."""
        if loopback.IS_USED:
            raise loopback.NeedsNamespaces("subnets")
        if made := self.hosts.keys() & host_names:
            raise ValueError(f"too late to move {', '.join(sorted(made))} to {name}")
        site = self.sites[name] = Site(self, name, len(self.sites) + 1, host_names)
        return site

    def host(self, name, address):
        """@address within 10.0.0.0/8. On loopback, or in a site, the host gets another one."""
        site = next((site for site in self.sites.values() if name in site.host_names), None)
        address = self.wires.address(address) if loopback.IS_USED else site.address(address) if site else address
        host = self.hosts[name] = Host(self, name, address, site)
        (self.directory / "addresses" / address).write_text(name)
        self.wires.plug(host)
        if site:
            self.wires.lengthen(pairs_of(host, site.distant_hosts), ROUND_TRIP_MS / 2)
        if self.names:
            self.names.serve(host)
        return host

    @property
    def ssh(self):
        """What a hook may use like ssh, between these hosts."""
        return f"{pathlib.Path(__file__).with_name('ssh')} {self.directory}"

    def cut(self, senders, receivers, one_way=False):
        """Drop in silence what @senders send to @receivers, and the answers too unless @one_way. Each a host or several."""
        pairs = pairs_of(senders, receivers, one_way)
        self.wires.cut(pairs)
        self.probe(pairs)
        wait_for(lambda: all(map(self.wires.cuts().get, pairs)), f"dropped packets for {pairs}", 10)

    def probe(self, pairs, size=4):
        """One packet for each, which nobody waits for, so that there is something to lose."""
        for sender, receiver in pairs:
            with self.hosts[sender].network(), socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
                probe.sendto(bytes(size), (self.hosts[receiver].address, 9))

    def isolate(self, host):
        """The whole host falls silent."""
        self.cut(host, [other for other in self.hosts.values() if other is not host])

    def heal(self, senders=None, receivers=None):
        """Undo every cut, or those between the hosts named."""
        cuts = self.wires.cuts()
        pairs = list(cuts) if senders is None else [pair for pair in pairs_of(senders, receivers) if pair in cuts]
        if pairs:
            self.wires.join(pairs)


def pairs_of(senders, receivers, one_way=False):
    """The names of all pairs between two hosts or two groups of hosts."""
    groups = [[group] if isinstance(group, Host) else list(group) for group in (senders, receivers)]
    there = [(sender.name, receiver.name) for sender in groups[0] for receiver in groups[1]]
    return there if one_way else there + [(receiver, sender) for sender, receiver in there]
