"""Lab hosts that boot Debian under their own systemd, for commands that install packages and start units.

    db1 = Machine(lab, "db1", "10.0.0.11")
    db1.run("systemctl start postgresql")

A machine has its own processes, mounts, host name and cgroups. Its root is an overlay of this machine's: it sees the
installed packages, but not the checkout, and all that it writes stays in memory. The kernel's settings are read-only.
It starts as PostgreSQL and PgBouncer are after `apt install`, with the pgregent package in /root.
"""
import contextlib
import errno
import json
import os
import pathlib
import shutil
import subprocess
import sys
import uuid

from lab import guard, packages, postgres
from lab.controllers import BUILD, ROOT
from lab.disks import Disk
from lab.waits import CommandFailed, NotYet, reject_crash, wait_for

ENVIRONMENT = ["PATH=/usr/sbin:/usr/bin", "HOME=/root", "LANG=C.UTF-8", "DEBIAN_FRONTEND=noninteractive"]
FOREIGN_POWERS = "-sys_module,-sys_time,-sys_boot,-sys_rawio,-syslog,-mknod,-audit_control,-audit_read,-mac_admin"
# Debian's own commands: older ones do not know a newer release.
COMMANDS = ("usr/share/perl5/PgCommon.pm", "usr/share/postgresql-common",
            "etc/postgresql-common/pg_upgradecluster.d",
            *(f"usr/bin/pg_{name}cluster" for name in ("create", "ctl", "drop", "upgrade")), "usr/bin/pg_lsclusters")
# The overlay marks a replaced directory in an extended attribute.
TAR = ["tar", "--numeric-owner", "--xattrs", "--xattrs-include=*"]

BOOT = """
cd {place}
mount -t overlay -o lowerdir=/,upperdir=upper,workdir=work overlay root
cd root
mount -t proc proc proc
mount --bind -o ro proc/sys proc/sys
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
for directory in .{checkout} dev run; do mount -t tmpfs tmpfs $directory; done
rm -rf ../tmp
mkdir -m 1777 ../tmp
mount --bind ../tmp tmp
chmod 755 dev run
for device in null zero full random urandom tty; do touch dev/$device; mount --bind /dev/$device dev/$device; done
mkdir dev/pts
mkdir -m 1777 dev/shm
mount -t devpts -o newinstance devpts dev/pts
ln -s pts/ptmx dev/ptmx
{mounts}
pivot_root . mnt
umount --lazy /mnt
mount --make-rshared /  # As systemd does outside containers, so that later mounts reach the units that run.
cd /
if [ -e /first-boot ]; then bash -e /first-boot; rm /first-boot; fi
systemd-tmpfiles --create postgresql-common.conf
exec setpriv --bounding-set {powers} env -i container=lab /lib/systemd/systemd
"""

# Only the services that a test needs may start: the others would set up hardware and networks.
FIRST_BOOT = """
rm -rf {{/lib,/etc}}/systemd/system/*.wants /etc/systemd/system/*.service /etc/init.d/* /etc/rc?.d/*
rm -f /usr/sbin/policy-rc.d
find /lib/systemd/system-generators -mindepth 1 ! -name postgresql-generator -delete
rm -rf /var/lib/apt/lists/* /etc/apt/apt.conf.d/* /var/lib/man-db/auto-update /var/log/journal
rm -rf /etc/pgregent /var/lib/pgregent /etc/postgresql/* /var/lib/postgresql/* /var/log/postgresql/*
echo {identity} >/etc/machine-id
echo {name} >/etc/hostname
echo '127.0.0.1 localhost {name}' >/etc/hosts
mkdir -p /etc/systemd/system/{{sockets,multi-user}}.target.wants /etc/systemd/system.conf.d
ln -s /lib/systemd/system/{{dbus,systemd-journald,systemd-journald-dev-log}}.socket \
    /etc/systemd/system/sockets.target.wants
ln -sf /lib/systemd/system/multi-user.target /etc/systemd/system/default.target
printf '[Unit]\\nDefaultDependencies=no\\nRequires=shutdown.target\\nAfter=shutdown.target\\n' \
    >/etc/systemd/system/lab-down.target
# LeakSanitizer needs ptrace, which the units forbid.
printf '[Manager]\\nDefaultEnvironment=ASAN_OPTIONS=detect_leaks=0\\n' >/etc/systemd/system.conf.d/lab.conf
"""
WITH_DATABASE = """
ln -s /lib/systemd/system/{{postgresql,pgbouncer}}.service /etc/systemd/system/multi-user.target.wants
pg_createcluster {version} main --port 5432 -- --no-sync
"""
WITHOUT_DATABASE = """
rm -rf /usr/lib/postgresql/*/bin/{{postgres,initdb,pg_ctl}} /usr/sbin/pgbouncer /etc/pgbouncer
rm -f /lib/systemd/system/{{postgresql,postgresql@,pgbouncer}}.service
"""

# dpkg learns that a mounted release is installed, so that it takes the package for an upgrade.
REGISTER = """
dpkg-deb --control postgresql.deb control
for script in preinst postinst prerm postrm; do cp control/$script /var/lib/dpkg/info/{name}.$script; done
dpkg-deb --fsys-tarfile postgresql.deb | tar --list | sed 's|^[.]||; s|/$||; s|^$|/.|' >/var/lib/dpkg/info/{name}.list
sed '1a Status: install ok installed' control/control >>/var/lib/dpkg/status
"""


def release_mounts(place, version):
    """Commands that put a release of `./dev postgres` where Debian would install it. dpkg can replace its programs."""
    if packages.is_installed(version):
        return ""
    source, root = postgres.find_cached(version), place / "root"
    programs, shared = f"usr/lib/postgresql/{version}", f"usr/share/postgresql/{version}"
    upper = f"{place}/programs-{version}"
    layers = f"lowerdir={source}/{programs},upperdir={upper},workdir={upper}-work"
    lines = [f"mkdir -p {root}/{programs} {root}/{shared} {upper} {upper}-work",
             f"mount -t overlay -o {layers} overlay {root}/{programs}"]
    is_newer = int(version) > int(postgres.installed_version())
    # A release from conda-forge has neither: its shared files are beside its programs.
    paths = [path for path in (shared, *(COMMANDS if is_newer else ())) if (source / path).exists()]
    lines += [f"mount --bind -o ro {source}/{path} {root}/{path}" for path in paths]
    if is_newer and (pgbackrest := unpacked_pgbackrest(version)):
        target = root / "usr/bin/pgbackrest"
        lines += [f"[ -e {target} ] || touch {target}", f"mount --bind -o ro {pgbackrest} {target}"]
    return "\n".join(lines)


def unpacked_pgbackrest(version):
    """The one that came with that release or, since conda-forge has none, with the next later one in the cache."""
    paths = (postgres.CACHE / f"pg-{each}/usr/bin/pgbackrest" for each in range(int(version), int(version) + 10))
    return next((path for path in paths if path.exists()), None)


class Queries:
    """For a machine or container, which has run(), and the start of a superuser's command line in _psql()."""

    def sql(self, statement, dbname="postgres"):
        """As Postgres.sql(), for single columns of numbers or text."""
        output = self.run(f"{self._psql()} -XAtq -v ON_ERROR_STOP=1 {dbname}", typed=statement)
        return [(int(line) if line.isdigit() else line,) for line in output.splitlines()]

    def value(self, statement, dbname="postgres"):
        rows = self.sql(statement, dbname)
        if not rows:
            raise NotYet(f"{self.name}: no row: {statement}")
        return rows[0][0]

    def status(self):
        answer = json.loads(self.run("pgregent status main --output json"))
        return answer[0] if isinstance(answer, list) else answer

    def lead(self):
        """Makes its controller the leader. A transfer is refused if that leads already, or has yet to catch up."""
        wait_for(lambda: json.loads(self.run("pgregent controller list --output json"))["leader"] == self.name
                 or not self.run(f"pgregent controller transfer {self.name}"), f"{self.name} leads", every=0.2)


class Machine(Queries):
    """@version of PostgreSQL: by default the lab's. @package: another one than that of the code under test.
    @next_version: a later PostgreSQL whose programs it has too. @shared: directories of this machine, by its paths.
    Without @has_database it lacks the PostgreSQL server and PgBouncer, as a witness does.
    With @copy_of it boots from what save() has left in that directory."""

    patience_s = 180  # For a command.

    def __init__(self, lab, name, address, version=None, package=None, *, next_version=None, shared=None,
                 has_database=True, copy_of=None):
        self.host = lab.host(name, address)
        self.name, self.address = name, self.host.address
        version = version or postgres.version()
        self.use(version)
        self._place = self.host.directory / "machine"
        versions = [each for each in (version, next_version) if each and has_database]
        self._mounts = self._mount_releases(versions)
        self._mounts += [f"mkdir -p .{path}; mount --bind {source} .{path}" for path, source in (shared or {}).items()]
        self._init = None
        self._boots = 0
        self._added_mounts = {}
        self._versions, self._package = versions, package
        self._place.mkdir()
        self._make_disk(copy_of)
        self.power_on()

    def _make_disk(self, copy_of=None):
        subprocess.run(["mount", "-t", "tmpfs", "-o", "mode=755", "tmpfs", self._place], check=True)
        for directory in ("work", "root"):
            (self._place / directory).mkdir()
        if copy_of:
            subprocess.run([*TAR, "--extract", "--file", copy_of / f"{self.name}.tar"], cwd=self._place, check=True)
        else:
            (self._place / "upper/root").mkdir(parents=True)
            shutil.copy(self._package or packages.built(), self._place / "upper/root")
            (self._place / "upper/first-boot").write_text(
                FIRST_BOOT.format(identity=uuid.uuid4().hex, name=self.name) + self._arrange_database(self._versions))

    def wipe(self):
        """It must be off. It will boot as a new machine with the same name and address, without added mounts."""
        assert not self.is_on
        subprocess.run(["umount", "--lazy", self._place], check=True)
        self._added_mounts = {}
        self._make_disk()

    def restore(self, directory):
        """It loses its power, and gets the disk that save() has written."""
        self.power_off()
        subprocess.run(["umount", "--lazy", self._place], check=True)
        self._make_disk(directory)

    def mount(self, source, path):
        """From now on it has the directory @source of this machine at @path, also after a reboot."""
        if self._added_mounts.get(path) != source:
            self.run(f"mkdir -p {path}")
            graft = pathlib.Path(__file__).with_name("graft.py")
            subprocess.run([sys.executable, graft, source, str(self._init), path], check=True)
            self._added_mounts[path] = source

    def save(self, directory):
        """All that it has written. It must be off."""
        subprocess.run([*TAR, "--create", "--file", directory / f"{self.name}.tar", "upper"], cwd=self._place,
                       check=True)

    def _mount_releases(self, versions):
        return [release_mounts(self._place, version) for version in versions]

    def _arrange_database(self, versions):
        """The rest of the first boot."""
        return (WITH_DATABASE if versions else WITHOUT_DATABASE).format(version=self.version)

    def use(self, version):
        """From now on its server is Debian's cluster of that release, as after a major upgrade."""
        self.data = f"/var/lib/postgresql/{version}/main"
        self.etc = f"/etc/postgresql/{version}/main"
        self.unit = f"postgresql@{version}-main"
        self.version, self.bin = str(version), f"/usr/lib/postgresql/{version}/bin"
        self._home, self._log = "/var/lib/postgresql", f"/var/log/postgresql/postgresql-{version}-main.log"

    @property
    def cgroup(self):
        return guard.cgroups() / f"{self.host.lab.name}.{self.name}"

    def power_on(self):
        """Returns at once. The next command waits for the boot."""
        self._boots += 1
        self.is_on = True
        group = self.cgroup / f"boot{self._boots}"
        group.mkdir(parents=True)
        mounts = self._mounts + [f"mount --bind {source} .{path}" for path, source in self._added_mounts.items()]
        script = BOOT.format(place=self._place, checkout=ROOT, powers=FOREIGN_POWERS, mounts="\n".join(mounts))
        self.host.start(["sh", "-ec", f'echo $$ >{group}/cgroup.procs; exec "$@"', "sh", "unshare", "--mount", "--pid",
                         "--uts", "--ipc", "--cgroup", "--fork", "env", "-i", *ENVIRONMENT, "bash", "-ec", script],
                        log="boot")

    def power_off(self):
        """The others hear nothing of it. Call lab.heal() when it is to return."""
        self.host.lab.isolate(self.host)
        self.host.kill()
        self._init, self.is_on = None, False

    def shut_down(self):
        """As the first half of a reboot: systemd stops all units in their order, and then the power goes."""
        self.run("systemctl start --job-mode=replace-irreversibly lab-down.target")
        self.power_off()

    @contextlib.contextmanager
    def full_disk(self):
        """Not a block is left for /, /var and /tmp. What is in memory on a real host, such as /run, stays writable."""
        space, ballast = os.statvfs(self._place), self._place / "ballast"
        self._resize((space.f_blocks - space.f_bfree) * space.f_frsize + (32 << 20))  # It may be writing meanwhile.
        with open(ballast, "wb", buffering=0) as file:
            try:
                while True:
                    file.write(bytes(1 << 20))
            except OSError as error:
                if error.errno != errno.ENOSPC:
                    raise
        try:
            yield
        finally:
            self._resize(space.f_blocks * space.f_frsize)
            ballast.unlink()

    @contextlib.contextmanager
    def nearly_full_disk(self, free_mb):
        space = os.statvfs(self._place)
        self._resize((space.f_blocks - space.f_bfree) * space.f_frsize + (free_mb << 20))
        yield
        self._resize(space.f_blocks * space.f_frsize)

    def _resize(self, size):
        subprocess.run(["mount", "-o", f"remount,size={size}", self._place], check=True)

    def _find_init(self):
        for pid in self.host.pids():
            if pathlib.Path(f"/proc/{pid}/root/run/systemd/private").exists() and any(
                    line.startswith("NSpid:") and line.endswith("\t1")
                    for line in pathlib.Path(f"/proc/{pid}/status").read_text().splitlines()):
                return pid
        return None

    def _enter(self):
        if self._init is None:
            self._init = wait_for(self._find_init, f"{self.name} runs systemd", every=0.2,
                                  tolerates=(FileNotFoundError, ProcessLookupError))  # A process ends meanwhile.
            self.run("systemctl is-system-running --wait", expect=None)
            self.host.start([*self._enter(), "journalctl", "--follow", "--lines=all", "--no-hostname"], log="journal")
            self.host.start([*self._enter(), "tail", "-F", self._log], log="postgresql")
        return ["nsenter", f"--target={self._init}", "--mount", "--pid", "--uts", "--ipc", "--net", "--cgroup",
                "--wdns=/root", "env", "-i", *ENVIRONMENT]

    def start(self, script):
        """In the background, with pipes."""
        return subprocess.Popen([*self._enter(), "bash", "-ec", script], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                stderr=subprocess.STDOUT, text=True, start_new_session=True)

    def run(self, script, typed="", expect=0):
        """As root, with @typed as its input. Returns all of its output. @expect None: any exit code."""
        process = self.start(script)
        output = process.communicate(typed, timeout=self.patience_s)[0]
        reject_crash(f"{self.name}: {script}", process.returncode, output)
        if expect not in (None, process.returncode):
            raise CommandFailed(f"{self.name}: {script}: exit code {process.returncode}\n{output}")
        return output

    def path(self, path):
        """Its file, as this process can open it."""
        self._enter()
        return pathlib.Path(f"/proc/{self._init}/root{path}")

    def install(self):
        """The package, but with the `pgregent` of PGREGENT_BUILD, which has failpoints in a test marked `sanitized`."""
        self.run("dpkg --install pgregent_*.deb")
        shutil.copy(BUILD / "cli/pgregent", self.path("/usr/bin/pgregent"))

    def replace_package(self):
        """The file in /root, by that of the code under test."""
        self.run("rm pgregent_*.deb")
        shutil.copy(packages.built(), self.path("/root"))

    def upgrade_pgregent(self):
        """To the package of the code under test. As with every upgrade, the old programs keep running."""
        self.replace_package()
        return self.run("dpkg --install pgregent_*.deb")

    def upgrade_postgres(self):
        """As for a minor release: the package's scripts stop the server, dpkg replaces its files, and they start it."""
        package = packages.postgresql(self.version, self.host.lab.directory)
        if not self.path("/root/postgresql.deb").exists():
            shutil.copy(package, self.path("/root/postgresql.deb"))
            if not packages.is_installed(self.version):
                self.run(REGISTER.format(name=f"postgresql-{self.version}"))
        return self.run("dpkg --install postgresql.deb")

    def _psql(self):
        return ("cd /; setpriv --reuid postgres --regid postgres --clear-groups "
                f"env HOME={self._home} {self.bin}/psql -h /run/postgresql")


class MachineWithDisk(Machine):
    """PostgreSQL's files are on `disk`, which can hang. @disk_size: in bytes, instead of disks.SIZE."""

    def __init__(self, lab, name, *arguments, disk_size=None, **options):
        self.disk = Disk(lab.directory / f"{name}-disk", disk_size)
        shutil.chown(self.disk.place, "postgres", "postgres")
        super().__init__(lab, name, *arguments, shared={"/var/lib/postgresql": self.disk.place}, **options)

    def full_disk(self):
        return self.disk.full()

    def wipe(self):
        super().wipe()
        subprocess.run(["find", self.disk.place, "-mindepth", "1", "-delete"], check=True)


def find_primary(status, machines):
    """Raises NotYet unless @machines are the nodes, all are in service, and so are the controllers."""
    nodes = status["nodes"]
    if {node["name"] for node in nodes} != {machine.name for machine in machines}:
        raise NotYet(f"other nodes: {nodes}")
    if status["busy"] or not all(node["health"] == "up" and node["duty"] == "none" and not node.get("unverified")
                                 and (node["streaming"] or node["name"] == status["primary"]) for node in nodes):
        raise NotYet(f"not in service: {status}")
    if not all(controller["up"] for controller in status["controllers"]):
        raise NotYet(f"a controller is down: {status['controllers']}")
    return next(machine for machine in machines if machine.name == status["primary"])


def wait_until_healthy(asked, machines):
    """Until @machines are the nodes, all in service, and the cluster can fail over. Returns the primary."""
    def find_ready_primary():
        status = asked.status()
        primary = find_primary(status, machines)
        if not status["failover_ready"]["ready"]:
            raise NotYet(f"cannot fail over: {status['failover_ready']['reason']}")
        return primary

    return wait_for(find_ready_primary, "a healthy cluster", timeout=120, every=0.5)


def wait_without_drift(asked):
    """Until both candidates have been compared with the primary, in all files, and nothing differs."""
    def look():
        drift = json.loads(asked.run("pgregent config diff main --json 2>/dev/null"))["drift"]
        if not drift or drift["differences"] or drift["not_compared"] or len(drift["compared"]) != 2:
            raise NotYet(f"drift: {drift}")
        return True

    wait_for(look, "the nodes are configured alike", every=0.5)
