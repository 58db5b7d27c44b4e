"""The services of packaging/container/compose.yaml, run from the image (images.py) in the lab's namespaces.

    compose = Compose(lab)                    # a Lab(names=True)
    db1, db2, db3 = compose.containers
    compose.up()
    client = compose.client()
    db1.stop()
    db1.start(address="10.0.0.21")
    compose.wait_healthy()
    assert compose.verdict().sound

No container runtime takes part. As under one, a container has its own processes, mounts and host name, the image's
user and no capabilities. Only while it runs does it have an address, and does its name resolve. Nothing restarts it.
"""
import contextlib
import dataclasses
import functools
import json
import os
import pathlib
import re
import secrets
import shlex
import shutil
import signal
import subprocess
import time

import yaml

from lab import images, installation, names, packages
from lab.client import Client
from lab.controllers import ROOT
from lab.machines import Queries, find_primary
from lab.waits import CommandFailed, NotYet, reject_crash, wait_for
from lab.writer import check

DSN = re.search(r"^```\n(host=.*)$", (ROOT / "docs/containers.md").read_text(), re.MULTILINE)[1]
DEFAULT_STOP_S = 10
# A key that the lab does not know would go untested.
APPLIED = {"environment", "secrets", "stop_grace_period", "healthcheck", "shm_size", "read_only", "tmpfs", "cap_drop",
           "cap_add", "security_opt", "hostname", "volumes", "group_add"}
IGNORED = {"image", "pull_policy", "restart", "ports", "logging"}

BOOT = """
cd {place}
mount -t overlay -o lowerdir={programs}:{image},upperdir=upper,workdir=work overlay root
cd root
hostname {hostname}
printf '127.0.0.1 localhost\\n{address} {hostname}\\n' >etc/hosts
echo 'nameserver {resolver}' >etc/resolv.conf
mount -t proc proc proc
mount --bind -o ro proc/sys proc/sys
mount -t tmpfs -o mode=755 tmpfs dev
for device in null zero full random urandom; do touch dev/$device; mount --bind /dev/$device dev/$device; done
ln -s /proc/self/fd dev/fd
ln -s fd/0 dev/stdin; ln -s fd/1 dev/stdout; ln -s fd/2 dev/stderr
mkdir dev/shm
mount -t tmpfs -o size={shm_size} tmpfs dev/shm
mkdir -p run/secrets
{mounts}
pivot_root . mnt
cd /
umount --lazy /mnt
exec {command}
"""


class Container(Queries):
    """`service` is its entry in the Compose file. A test may change that before a start, as `environment`."""

    def __init__(self, compose, name, service, address):
        self.compose, self.name, self.service = compose, name, service
        self.host = compose.lab.host(name, address)
        self.volume = self.host.directory / "volume"
        self._place = self.host.directory / "container"
        self.mounts = []  # Further ones: the source, the path in the container, and "ro" or "rw".
        self._process = self._pid = None
        self._place.mkdir()
        subprocess.run(["mount", "-t", "tmpfs", "-o", "mode=755", "tmpfs", self._place], check=True)
        for directory in ("upper", "work", "root"):
            (self._place / directory).mkdir()
        self.empty_volume()
        self._unplug()

    @property
    def address(self):
        return self.host.address

    @property
    def environment(self):
        return self.service["environment"]

    @property
    def is_running(self):
        return self._process is not None and self._process.poll() is None

    @property
    def log(self):
        """Of all its runs."""
        return (self.host.directory / "container.log").read_text(errors="replace")

    def empty_volume(self):
        """A new volume is a copy of its mount point in the image."""
        assert not self.is_running
        shutil.rmtree(self.volume, ignore_errors=True)
        subprocess.run(["cp", "--archive", f"{self.compose.image.root}{self._mount_point}", self.volume], check=True)

    def open_to_group(self, group):
        """What Kubernetes does for `fsGroup` before a pod starts."""
        assert not self.is_running
        self.service["group_add"] = [str(group)]
        for path in [self.volume, *(source for source, _, access in self.mounts if access == "rw")]:
            subprocess.run(f"chgrp -hR {group} . && chmod -R ug+rw . && find . -type d -exec chmod ug+x,g+s {{}} +",
                           shell=True, cwd=path, check=True)

    @property
    def _mount_point(self):
        (volume,) = self.service["volumes"]
        return volume.split(":")[1]

    def _as_its_user(self):
        config = self.compose.image.config
        user, group = config["User"].split(":")
        assert self.service["cap_drop"] == ["ALL"] and self.service["security_opt"] == ["no-new-privileges:true"]
        bounds = ",+".join(["-all", *map(str.lower, self.service["cap_add"])])
        groups = f"--groups={','.join(self.service['group_add'])}" if "group_add" in self.service else "--clear-groups"
        return ["setpriv", f"--reuid={user}", f"--regid={group}", groups, f"--bounding-set={bounds}",
                "--no-new-privs", "env", "-i", *config["Env"], f"HOSTNAME={self.service['hostname']}",
                "HOME=/var/lib/pgregent", *(f"{name}={value}" for name, value in self.environment.items())]

    def _mounts(self):
        yield f"mount --bind {self.volume} .{self._mount_point}"
        for path, _, options in (entry.partition(":") for entry in self.service["tmpfs"]):
            yield f"mount -t tmpfs -o noexec,{options} tmpfs .{path}"
        for name in self.service["secrets"]:
            place = f"run/secrets/{name}"
            yield f"mkdir -p run/secrets; touch {place}; mount --bind -o ro {self.compose.secret(name)} {place}"
        for source, path, access in self.mounts:
            yield f"mkdir -p .{path}; mount --bind -o {access} {source} .{path}"
        if self.service["read_only"]:
            yield "mount -o remount,bind,ro ."

    def _ip(self, *arguments):
        self.host.run(["ip", *arguments]).check_returncode()

    def _unplug(self):
        self._ip("address", "flush", "dev", "eth0")
        self.compose.lab.names.set(self.name, None)

    def start(self, address=None):
        """Returns when its first process runs, or has ended."""
        assert not self.is_running and self.service.keys() <= APPLIED | IGNORED
        self.host.address = address or self.address
        # As in Docker, the hardware address follows from the other, so no neighbour's cache is wrong.
        self._ip("link", "set", "eth0", "address", "02:42:" + bytes(map(int, self.address.split("."))).hex(":"))
        self._ip("address", "replace", f"{self.address}/8", "dev", "eth0")
        self.compose.lab.names.set(self.name, self.address)
        self.compose.starts.append((time.monotonic(), self.address, self.name))
        entry = self.compose.image.config["Entrypoint"]
        script = BOOT.format(place=self._place, programs=self.compose.programs, image=self.compose.image.root,
                             hostname=self.service["hostname"], address=self.address, resolver=names.server(),
                             shm_size=self.service["shm_size"], mounts="\n".join(self._mounts()),
                             command=shlex.join(self._as_its_user() + entry))
        self._process = self.host.start(
            ["unshare", "--mount", "--pid", "--uts", "--ipc", "--fork", "bash", "-ec", script], log="container")
        wait_for(lambda: not self.is_running or self._find_first_process(entry[0]), f"{self.name} has started")

    def _find_first_process(self, program):
        for pid in self.host.pids():
            with contextlib.suppress(OSError):  # It has ended.
                if (os.readlink(f"/proc/{pid}/exe") == program and
                        f"NSpid:\t{pid}\t1\n" in pathlib.Path(f"/proc/{pid}/status").read_text()):
                    self._pid = pid
                    return True
        return False

    def send(self, number):
        """A signal for its first process."""
        if self.is_running:
            with contextlib.suppress(ProcessLookupError):
                os.kill(self._pid, number)

    def wait(self, timeout=60):
        """For its end. Returns the exit code."""
        code = self._process.wait(timeout)
        self._unplug()
        return code

    def stop(self, timeout=None):
        """As `docker compose stop`, but it is an error if SIGKILL would be needed."""
        self.compose.stop(self, timeout=timeout)

    def kill(self):
        """As `docker compose kill`. Its connections are reset, unless its host is isolated first."""
        self.send(signal.SIGKILL)
        self.wait()

    def command(self, script):
        return ["nsenter", f"--target={self._pid}", "--mount", "--pid", "--uts", "--ipc", "--net",
                *self._as_its_user(), "bash", "-ec", script]

    def run(self, script, typed="", expect=0):
        """As `docker compose exec`, in a shell. Returns all of its output. @expect None: any exit code."""
        if not self.is_running:
            raise RuntimeError(f"{self.name} does not run: {self.log[-2000:]}")
        done = subprocess.run(self.command(script), input=typed, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              text=True, timeout=180, check=False)
        reject_crash(f"{self.name}: {script}", done.returncode, done.stdout)
        if expect not in (None, done.returncode):
            raise CommandFailed(f"{self.name}: {script}: exit code {done.returncode}\n{done.stdout}")
        return done.stdout

    def check_health(self, expect=0):
        kind, *command = self.service["healthcheck"]["test"]
        assert kind == "CMD"
        return self.run(shlex.join(command), expect=expect)

    def _psql(self):
        return "psql"


class Compose:
    """Nothing runs yet. `directory` is the project's, and has the secrets unless @makes_secrets is false."""

    def __init__(self, lab, makes_secrets=True):
        self.lab, self.image = lab, images.image()
        self.directory = lab.directory / "compose"
        self.directory.mkdir()
        self._file = yaml.safe_load((images.DIRECTORY / "compose.yaml").read_text())
        self.use_release(None)
        if makes_secrets:
            self.secret("cluster").parent.mkdir()
            self.secret("cluster").write_text(f"{secrets.token_hex(32)}\n")
            self.secret("app").write_text(f"{installation.PASSWORD}\n")
        self.application = lab.host("client", "10.0.3.1")
        self.containers, self._writers = [], []
        self.starts = []  # When, at which address, and of which container.
        for name in self._file["services"]:
            self.add(name)

    def __getitem__(self, name):
        return next(container for container in self.containers if container.name == name)

    def use_release(self, release):
        """For the containers that start from now on: one of packages.RELEASES, or None for the code under test."""
        self.programs = self.lab.directory / f"programs-{release or 'built'}"
        if self.programs.exists():
            return
        package = packages.released(release) if release else packages.built()
        subprocess.run(["dpkg-deb", "--extract", package, self.programs], check=True)
        for path in self.programs.iterdir():
            if path.name != "usr":  # /lib would hide the image's link.
                shutil.rmtree(path)

    def add(self, name):
        """A name that the file lacks gets the entry of db1."""
        services = self._file["services"]
        service = json.loads(json.dumps(services.get(name) or {**services["db1"], "hostname": name}))
        self.containers.append(Container(self, name, service, f"10.0.0.{11 + len(self.containers)}"))
        return self.containers[-1]

    def secret(self, name):
        return self.directory / self._file["secrets"][name]["file"]

    @property
    def dsn(self):
        return f"{DSN} password={self.secret('app').read_text().strip()}"

    def up(self):
        """As `docker compose up --wait`."""
        for container in self.containers:
            if not container.is_running:
                container.start()
        for container in self.containers:
            wait_for(lambda: container.check_health() is not None, f"{container.name} is healthy", 120, every=0.5)

    def stop(self, *containers, timeout=None):
        """These at once, or all. Each must end well within @timeout seconds, or else its stop_grace_period."""
        containers, began = containers or self.containers, time.monotonic()
        for container in containers:
            container.send(signal.SIGTERM)
        for container in containers:
            limit = timeout or int(container.service["stop_grace_period"].removesuffix("s"))
            assert container.wait(began + limit - time.monotonic()) == 0

    def enter(self, line):
        """Does what Compose would do for one line of a page of docs/."""
        match shlex.split(line.replace("\\\n", "")):
            case ["docker", "compose", "up", "--wait", "--wait-timeout", _]:
                self.up()
            case ["docker", "compose", "up", "--detach", "--wait"]:
                self.up()
            case ["docker", "compose", "up", "--wait", "--wait-timeout", _, "--force-recreate", name]:
                self[name].stop()
                self.up()
            case ["docker", "compose", "down"]:
                self.stop(timeout=DEFAULT_STOP_S)
            case ["docker", "compose", "exec", "-T", name, *command, file] if file.startswith(">"):
                (self.directory / file[1:]).write_text(self[name].run(shlex.join(command)))
            case ["docker", "compose", "exec", "-T", name, *command, file] if file.startswith("<"):
                self[name].run(shlex.join(command), typed=(self.directory / file[1:]).read_text())
            case ["docker", "compose", "exec", name, *command]:
                return self[name].run(shlex.join(command))
            case ["docker", "compose", "stop" | "start" | "kill" as verb, name]:
                getattr(self[name], verb)()
            case ["docker", "compose", "rm", "--stop", "--force", name]:
                self[name].stop()
            case ["docker", "volume", "rm", volume]:
                self[volume.removeprefix(f"{self._file['name']}_")].empty_volume()
            case _:
                raise ValueError(line)
        return None

    def wait_healthy(self, timeout=120):
        """Until all pass their health check and are in service, and the cluster can fail over. Returns the primary."""
        def find():
            for container in self.containers:
                container.check_health()
            status = self.containers[0].status()
            primary = find_primary(status, self.containers)
            if not status["failover_ready"]["ready"]:
                raise NotYet(f"cannot fail over: {status['failover_ready']['reason']}")
            return primary

        return wait_for(find, "a healthy cluster", timeout, every=0.5)

    def client(self, first=None):
        """As Installation.client(). It is in the containers' network, and knows them by name."""
        dsn = self.dsn
        if first:
            ordered = sorted(self.containers, key=lambda each: each is not first)
            dsn += f" host={','.join(each.name for each in ordered)}"
        if not self._writers:
            wait_for(lambda: installation.ask(self.application, dsn, "SELECT 1"), "app can log in", every=0.2)
            installation.ask(self.application, dsn, installation.LEDGER)
        self._writers.append(Client(self.application, dsn))
        self._writers[-1].wait_write()
        return self._writers[-1]

    def verdict(self):
        """Stops the clients, and compares what they were promised with what all servers hold."""
        def name_server(operation):  # An address may have passed from one container to another.
            holders = {address: name for began, address, name in self.starts if began < operation.end}
            return dataclasses.replace(operation, server=holders.get(operation.server))

        ledger = [name_server(operation) for client in self._writers for operation in client.stop()]
        written = self.wait_healthy().value("SELECT pg_current_wal_lsn()")
        has_replayed = f"SELECT (NOT pg_is_in_recovery() OR pg_last_wal_replay_lsn() >= '{written}')::int"
        for container in self.containers:
            wait_for(functools.partial(container.value, has_replayed), f"{container.name} has caught up", every=0.2)
        return check(ledger, *self.containers)
