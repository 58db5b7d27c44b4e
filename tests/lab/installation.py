"""A real installation: three machines, set up by typing docs/quick-start.md, with every setting at its default.

    site = Installation(lab)
    db1, db2, db3 = site.machines
    client = site.client()
    with site.without_power(db1):
        client.wait_write(other_than=db1.address)
    site.wait_healthy()
    print(client.longest_gap())
    assert site.verdict().sound

An event that lasts is a context manager, whose end is the end of the cause. Only a switchover runs a command
of pgregent.
"""
import concurrent.futures
import contextlib
import functools
import json
import os
import pathlib
import re
import signal
import subprocess
import warnings

import psycopg2
import yaml

from lab import packages, postgres, stock
from lab.client import Client
from lab.controllers import ROOT, SANITIZED_RAFT
from lab.hosts import Lab
from lab.machines import Machine, find_primary
from lab.waits import CommandFailed, NotYet, wait_for
from lab.writer import check

PAGE = (ROOT / "docs/quick-start.md").read_text()
PASSWORD = "correct-horse"
DSN, POOLED_DSN = (f"{line} password={PASSWORD}" for line in re.findall(r"^```\n(host=.*)$", PAGE, re.MULTILINE))
TOKEN = re.compile(r"^    (\S+:7434/\d+/[0-9a-f]{32})$", re.MULTILINE)
NEWEST = "18"
QUICK_START = {"db1": "", "db2": "", "db3": ""}
OPTIONAL_UNITS = {"pgbouncer": "/etc/pgbouncer/pgregent/databases.ini", "pgregentd": "/etc/pgregent/pgregent.yaml"}
# Rows of an ordinary width: the table needs a new page every 25 commits, so a client notices a full disk.
LEDGER = "CREATE TABLE ledger (id bigint PRIMARY KEY, filler text DEFAULT repeat('x', 300))"


@functools.cache
def choose_version():
    """PGREGENT_PG; or the newest PostgreSQL, which is fetched if need be; or else this machine's own."""
    if os.environ.get("PGREGENT_PG"):
        return postgres.version()
    if subprocess.run([ROOT / "tools/postgres", NEWEST], check=False).returncode == 0:
        return NEWEST
    warnings.warn(f"PostgreSQL {NEWEST} could not be fetched; using {postgres.version()}")
    return postgres.version()


def commands(page=PAGE):
    """(host, command), from each indented block and the hosts that the paragraph before it begins with."""
    blocks = re.findall(r"^On ((?:db\d(?:, | and )?)+).*\n(?:\S.*\n)*\n((?: {4}.*\n)+)", page, re.MULTILINE)
    assert sum(len(block.splitlines()) for _, block in blocks) == len(re.findall(r"^ {4}\S", page, re.MULTILINE))
    return [(host, line.strip()) for hosts, block in blocks for host in re.findall(r"db\d", hosts)
            for line in block.splitlines()]


def commands_for(hosts, page=PAGE):
    """As commands(), for other @hosts: by name, the options of `init` or `join`. The first does what db1 does, and each
    other what db2 does."""
    first, *others = hosts
    steps = [(name, command) for host, command in commands(page)
             for name in {"db1": [first], "db2": others}.get(host, ())]

    def adapt(name, command):
        if command.startswith("apt ") and "--witness" in hosts[name]:
            return command.replace(" postgresql pgbouncer", "")
        return f"{command} {hosts[name]}".strip() if command.startswith(("pgregent init", "pgregent join")) else command

    return [(name, adapt(name, command)) for name, command in steps]


def follow(machines, steps=None):
    """Types only what the commands ask for, and returns the last output. @machines: by name. @steps: for commands()."""
    token = output = None
    steps = steps or commands()
    installs = [(host, command) for host, command in steps if command.startswith(("apt ", "dnf "))]
    with concurrent.futures.ThreadPoolExecutor() as pool:  # The hosts do not know of each other yet.
        list(pool.map(lambda step: machines[step[0]].run(step[1], "y\n"), installs))
    for host, command in (step for step in steps if step not in installs):
        typed = (f"{PASSWORD}\n" * 2 if "--pwprompt" in command else f"{token}\ny\n" if " join" in command else "y\n")
        output = machines[host].run(command, typed)
        token = TOKEN.search(output)[1] if "pgregent init" in command else token
    return output


def ask(host, dsn, query):
    """One statement on a connection of its own. Returns the first value."""
    with host.network():
        connection = psycopg2.connect(dsn)
    try:
        connection.autocommit = True
        with connection.cursor() as cursor:
            cursor.execute(query)
            return cursor.fetchone()[0] if cursor.description else None
    finally:
        connection.close()


def with_hosts(dsn, machines):
    return f"{dsn} host={','.join(machine.address for machine in machines)}"


class Installation:
    """Healthy when it is made, with db1 as the primary. @release: one of packages.RELEASES instead of the code under
    test; Machine.upgrade_pgregent() leads on from there. @version: of PostgreSQL, instead of choose_version().
    @hosts: as for commands_for(); those in a site of @lab also get `--site`. @options are those of Machine.
    For another system: a @machine_type, its @package, and the text of a @page to type instead of the quick start.
    @without_poolers: that page sets up no PgBouncer.

    Under `./dev test` the plain quick start is typed once, and each such installation boots from a copy of those hosts.
    With @typed it is typed here all the same, and `last_output` has what it printed last.

    `machines` have a server, and `witnesses` have none. `dsn` leads to the servers, and `pooled_dsn` to the poolers."""

    patience_s = 120  # If it is not healthy after so long, it is waiting for an operator.
    copied_type = Machine  # Only these machines can boot from the copy.

    def __init__(self, lab, release=None, version=None, hosts=None, *, machine_type=Machine, package=None, page=PAGE,
                 without_poolers=False, typed=False, **options):
        self.lab, self.version = lab, version or choose_version()
        is_special = release or package or hosts or lab.sites or options.keys() - {"shared", "disk_size"}
        is_copy = stock.DIRECTORY and (page, machine_type) == (PAGE, self.copied_type) and not (is_special or typed)
        if is_copy:
            options["copy_of"] = stock.provide(f"installation-{self.version}", self._save_original)
        package = package or (packages.released(release) if release else packages.built())
        hosts = dict(hosts or QUICK_START)
        page = re.sub(r" --clients \S+", "", page) if release else page
        self.machines, self.witnesses = [], []
        for number, name in enumerate(hosts, 1):
            is_witness = "--witness" in hosts[name]
            machine = machine_type(lab, name, f"10.0.0.{10 + number}", self.version, package,
                                   has_database=not is_witness, **options)
            (self.witnesses if is_witness else self.machines).append(machine)
            if machine.host.site:
                hosts[name] += f" --site {machine.host.site.name}"
        self.application = lab.host("client", "10.0.3.1")
        self._writers = []
        self._steps = functools.partial(commands_for, hosts, page)
        if not is_copy:
            self._type_page()
        self.dsn, self.pooled_dsn = DSN, POOLED_DSN
        self._left_out = {}  # By a machine's name, the units that `join` has not set up there.
        if hosts != QUICK_START or without_poolers:
            self._left_out = {machine.name: [unit for unit, path in OPTIONAL_UNITS.items()
                                             if not machine.path(path).exists()] for machine in self.machines}
            self.dsn = with_hosts(DSN, self.machines)
            self.pooled_dsn = with_hosts(POOLED_DSN, self.poolers) if self.poolers else None
        self.wait_healthy(can_fail_over=True)
        if is_copy:
            assert self.history() == []
        else:
            ask(self.application, self.pooled_dsn or self.dsn, LEDGER)
            self.wait_caught_up()  # The commit has waited for only one standby.

    def _type_page(self):
        self.last_output = follow({machine.name: machine for machine in self.machines + self.witnesses}, self._steps())

    def replace_hosts(self, set_up=True):
        """All hosts are lost at once, with their disks. New ones boot with the same names and addresses, and are the
        same objects in `machines`. With @set_up the page is typed on them, which gives another, healthy cluster
        without the table `ledger`. Otherwise pgregent is not even installed."""
        machines = self.machines + self.witnesses
        for machine in machines:
            machine.power_off()
        for machine in machines:
            machine.wipe()
            self._boot(machine)
        if set_up:
            self._type_page()
            self.wait_healthy(can_fail_over=True)

    def _save_original(self, directory):
        with Lab(keep_files=False) as lab:
            original = Installation(lab, version=self.version, typed=True)
            for unit in ("pgregentd", "pgregent-agent"):  # First, or they would move the primary.
                for machine in original.machines:
                    machine.run(f"systemctl stop {unit}")
            for machine in original.machines:
                machine.shut_down()
                machine.save(directory)

    @property
    def poolers(self):
        """The machines whose PgBouncer leads to the primary."""
        return [machine for machine in self.machines if "pgbouncer" in self.units(machine)]

    def units(self, machine):
        return [unit for unit in (machine.unit, "pgbouncer", "pgregentd", "pgregent-agent")
                if unit not in self._left_out.get(machine.name, ())]

    def others(self, machine):
        return [other for other in self.machines if other is not machine]

    def client(self, pooler=None, first=None, reads=False, host=None, direct=False, kind=Client):
        """A Client with a documented connection string, which has had its first acknowledgement. It takes the pooled
        route, unless it is @direct or there are no poolers. It can be pinned to the @pooler of one machine, or have the
        machine @first at the head of its list. With @reads it prefers standbys. It runs on @host, or in no site."""
        if direct or not self.poolers:
            dsn, machines = self.dsn + " target_session_attrs=prefer-standby" * reads, self.machines
        else:
            dsn, machines = self.pooled_dsn + " dbname=app_ro" * reads, self.poolers
        if pooler or first:
            dsn = with_hosts(dsn, [pooler] if pooler else [first, *(each for each in machines if each is not first)])
        client = kind(host or self.application, dsn, reads=reads)
        if not reads:
            self._writers.append(client)
        client.wait_write()
        return client

    def forget_clients(self):
        while self._writers:
            self._writers.pop().stop()

    def status_of_machines(self):
        return self.machines[0].status()

    def wait_healthy(self, can_fail_over=False, timeout=None):
        """Until all programs run, all nodes are in service, and each pooler leads to the primary, which is returned."""
        def find():
            status = self.status_of_machines()
            primary = find_primary(status, self.machines)
            if can_fail_over and not status["failover_ready"]["ready"]:
                raise NotYet(f"cannot fail over: {status['failover_ready']['reason']}")
            for machine in self.machines:
                units = self.units(machine)
                states = machine.run(f"systemctl is-active {' '.join(units)}", expect=None).split()
                if set(states) != {"active"}:
                    raise NotYet(f"{machine.name}: {dict(zip(units, states))}")
            for machine in self.poolers:
                server = ask(self.application, with_hosts(POOLED_DSN, [machine]), "SELECT host(inet_server_addr())")
                if server != primary.address:
                    raise NotYet(f"the pooler of {machine.name} leads to {server}, not to {primary.name}")
            return primary

        return wait_for(find, "a healthy installation", timeout or self.patience_s, every=0.5)

    def allow_sanitized_leader(self):
        """Otherwise the others replace that slow leader on a busy machine, and it never meets its failpoint."""
        for machine in self.machines:
            if "raft" not in yaml.safe_load(machine.run("cat /etc/pgregent/pgregent.yaml")):
                machine.run("cat >>/etc/pgregent/pgregent.yaml; systemctl restart pgregentd",
                            typed=yaml.safe_dump(SANITIZED_RAFT))
        self.wait_healthy(can_fail_over=True)

    def make_primary(self, machine):
        """By an operator's switchover, unless it is the primary."""
        if self.wait_healthy() is not machine:
            machine.run(f"pgregent switchover main --to {machine.name} --yes --wait")
            assert self.wait_healthy() is machine

    def history(self):
        """The failovers and switchovers so far."""
        return json.loads(self.machines[0].run("pgregent history main --output json"))

    def wait_caught_up(self):
        """Until the standbys have replayed all that the primary has written so far."""
        primary = self.wait_healthy()
        written = primary.value("SELECT pg_current_wal_lsn()")
        for standby in self.others(primary):
            wait_for(functools.partial(standby.value, f"SELECT (pg_last_wal_replay_lsn() >= '{written}')::int"),
                     f"{standby.name} has caught up", self.patience_s, every=0.2)

    def verdict(self):
        """Stops the clients, and compares what they were promised with what all servers hold."""
        for client in self._writers:
            client.stop()
        return self.verdict_so_far()

    def verdict_so_far(self):
        """The same while the clients go on."""
        ledger = [operation for client in self._writers for operation in client.operations()]
        self.wait_caught_up()
        for machine in self.machines:  # systemd starts a daemon again so soon that nothing else would show its crash.
            crashes = re.findall(r"pgregent.*status=11/SEGV", machine.run("journalctl --quiet --output cat _PID=1"))
            assert not crashes, f"{machine.name}: {crashes}"
        return check(ledger, *self.machines)

    # Events

    def switch_over(self, machine):
        """Away from it if it has the primary, and otherwise to it."""
        target = "" if machine.status()["primary"] == machine.name else f"--to {machine.name}"
        machine.run(f"pgregent switchover main {target} --yes --wait")

    def kill_leader_in_switchover(self, machine):
        """Its controller leads, and is killed as soon as the primary begins to shut down."""
        pid_file = (primary := self.wait_healthy()).path(f"{primary.data}/postmaster.pid")
        running = pid_file.read_text()
        machine.lead()

        def read(path):
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                return pathlib.Path(path).read_text()
            return None

        leader = min(pid for pid in machine.host.pids() if read(f"/proc/{pid}/comm") == "pgregentd\n")
        command = self.others(machine)[0].start("pgregent switchover main --yes")
        wait_for(lambda: read(pid_file) != running or command.poll() is not None, "the primary shuts down",
                 self.patience_s, every=0.002)
        if read(pid_file) == running:
            raise CommandFailed(f"pgregent switchover: exit code {command.returncode}\n{command.communicate()[0]}")
        os.kill(leader, signal.SIGKILL)
        command.communicate()

    def kill_postmaster(self, machine):
        machine.run(f"pid=$(head -1 {machine.data}/postmaster.pid); kill -KILL $pid; "
                    "while [ -e /proc/$pid ]; do sleep 0.01; done")

    def kill_pooler(self, machine):
        self._kill(machine, "pgbouncer")

    def hang_pooler(self, machine):
        machine.run("systemctl kill --kill-whom=main --signal=STOP pgbouncer")

    def kill_controller(self, machine):
        self._kill(machine, "pgregentd")

    def kill_agent(self, machine):
        self._kill(machine, "pgregent-agent")

    def _kill(self, machine, unit):
        machine.run(f"systemctl kill --kill-whom=main --signal=KILL {unit}")

    @contextlib.contextmanager
    def without_controller(self, machine):
        """It is killed, and systemd does not start it again until the end."""
        machine.run("systemctl kill --kill-whom=main --signal=KILL pgregentd; systemctl stop pgregentd")
        yield
        machine.run("systemctl start pgregentd")

    @contextlib.contextmanager
    def without_controller_and_postmaster(self, machine):
        with self.without_controller(machine):
            self.kill_postmaster(machine)
            yield

    @contextlib.contextmanager
    def without_power(self, machine):
        machine.power_off()
        yield
        self._boot(machine)

    @contextlib.contextmanager
    def without_site(self, site):
        """All its machines lose their power at once. Its other hosts are only isolated."""
        lost = [machine for machine in self.machines + self.witnesses if machine.host.site is site]
        with site.isolated():
            for machine in lost:
                machine.power_off()
            yield
        for machine in lost:
            self._boot(machine)

    @contextlib.contextmanager
    def rebooting(self, machine):
        """It has shut down cleanly, and is silent until the end."""
        machine.shut_down()
        yield
        self._boot(machine)

    def back_up_disk(self, machine, directory):
        """As a hypervisor does. All hosts stand still meanwhile, so that nothing fails over."""
        groups = [each.cgroup for each in self.machines]
        for group in groups:
            (group / "cgroup.freeze").write_text("1")
        wait_for(lambda: all("frozen 1" in (group / "cgroup.events").read_text() for group in groups), "frozen hosts")
        machine.save(directory)
        for group in groups:
            (group / "cgroup.freeze").write_text("0")

    def boot(self, *machines):
        for machine in machines:
            self._boot(machine)

    def _boot(self, machine):
        self.lab.heal(machine.host, [host for host in self.lab.hosts.values() if host is not machine.host])
        machine.power_on()

    @contextlib.contextmanager
    def cut_off(self, machine):
        """From the other machines. Clients still reach it."""
        others = [other.host for other in self.machines + self.witnesses if other is not machine]
        self.lab.cut(machine.host, others)
        yield
        self.lab.heal(machine.host, others)

    def losing_packets(self, machine, percent=50, direction="iifname"):
        """Those that it sends, or with "oifname" those that it should receive."""
        return self.lab.wires.dropping(f'{direction} "{machine.name}" numgen random mod 100 < {percent}')

    def losing_large_packets(self, machine):
        """As with a wrong MTU."""
        return self.lab.wires.dropping(f'iifname "{machine.name}" meta length > 1000')

    def losing_new_connections(self, machine):
        """As when the table of a firewall is full."""
        return self.lab.wires.dropping(f'oifname "{machine.name}" tcp flags & (syn | ack) == syn')

    @contextlib.contextmanager
    def without_processes(self, machine):
        """The postmaster cannot fork, and the application needs new sessions."""
        pid = machine.run(f"head -1 {machine.data}/postmaster.pid").strip()
        sessions = " ".join(str(pid) for pid, in machine.sql("SELECT pid FROM pg_stat_activity WHERE usename = 'app'"))
        limit = f"runuser -u postgres -- prlimit --pid {pid} --nproc"
        before = machine.run(f"{limit} --output SOFT --noheadings --raw").strip()
        machine.run(f"{limit}=1: && {{ kill {sessions} || true; }}")
        yield
        machine.run(f"{limit}={before}:", expect=None)  # Unless a repair has replaced that postmaster.

    @contextlib.contextmanager
    def hung_walsenders(self, machine):
        senders = " ".join(str(pid) for pid, in machine.sql(
            "SELECT pid FROM pg_stat_replication WHERE state = 'streaming'"))
        machine.run(f"for pid in {senders}; do kill -STOP $pid; done")
        yield
        machine.run(f"for pid in {senders}; do kill -CONT $pid; done", expect=None)

    def full_disk(self, machine):
        return machine.full_disk()

    @contextlib.contextmanager
    def hung_disk_under_load(self, machine):
        """Of a MachineWithDisk. It has just taken enough writes to get the longest time for flushing its cache."""
        ask(self.application, self.dsn, "CREATE TABLE bulk (t text); ALTER TABLE bulk ALTER t SET STORAGE plain")
        for _ in range(12):
            ask(self.application, self.dsn, "INSERT INTO bulk SELECT repeat('x', 4000) FROM generate_series(1, 2000)")
        with machine.disk.hung():
            yield

    @contextlib.contextmanager
    def without_last_standby(self, machine, how=without_power):
        """The other standby is stopped first. The last one is on @machine, unless that has the primary."""
        other, last = sorted(self.others(self.wait_healthy()), key=lambda each: each is machine)
        with self.stopped(other), how(self, last):
            yield

    def without_other_site(self, machine):
        return self.without_site(machine.host.site.distant_hosts[0].site)

    def upgrade_postgres(self, machine):
        return machine.upgrade_postgres()

    @contextlib.contextmanager
    def stopped(self, machine):
        """PostgreSQL's unit, by `systemctl stop` and at the end `systemctl start`."""
        machine.run(f"systemctl stop {machine.unit}")
        yield
        machine.run(f"systemctl start {machine.unit}")

    def restart(self, machine):
        machine.run(f"systemctl restart {machine.unit}")
