"""The cluster under test with all its clients: what tests/lab/cluster.py has, on the switch that can spoil the network."""
import contextlib
import json
import os
import random
import shutil
import signal
import sys
import time

from jepsen import ROOT, workloads
from jepsen.watches import Begins, Pressure, Watch
from lab.cluster import Cluster
from lab.controllers import Refused
from lab.frontends import HAProxy
from lab.hosts import wait_for
from lab.postgres import dsn
from lab.session import Session

LONGEST_S = 300  # To get well, however much goes on meanwhile.
CHUNK = 16 << 20  # Bytes. A server that fails again and again writes less into its logs.


class World(Cluster):
    """Histories go to @directory. @fsync: of the servers. @interval: seconds between two rows of the ledger. @options: as for
    Cluster."""

    prepares = True  # Whether a client uses PREPARE TRANSACTION.

    def __init__(self, lab, directory, seed, fsync="on", interval=0.1, **options):
        super().__init__(lab=lab, interval=interval, **options)
        self.primary.sql("ALTER ROLE app SET deadlock_timeout = '100ms'")
        self.primary.sql(workloads.TABLES, user="app", dbname="app")
        self.wait_replayed(self.standbys)
        feedback = random.Random(f"{seed}/feedback").choice(["on", "off"])  # Whether readers on standbys hold up vacuum, or replay.
        for server in self.servers:
            server.configure(fsync=fsync, hot_standby_feedback=feedback)
            if lab.disks:
                server.host.disk.sync()  # Nobody has synced the copy of a data directory.
        self.is_altered = False  # Whether there may be another specification than this run's own.
        self.outsider = None  # A controller that may have been removed from the group.
        self.start = time.monotonic()
        self.watches = {server.name: Watch(server, self.start) for server in self.servers}
        self.begins = Begins(self.group, self.start)
        self.pressure = Pressure(self.start)
        wait_for(lambda: all(watch.role for watch in self.watches.values()), "all servers are watched")
        self.directory = directory
        clients = {"directory": str(directory), "servers": [server.dsn() for server in self.servers],
                   "pooler": self.pooler.dsn(), "balancer": self.balancer.dsn(),
                   "readers": dsn(self.balancer.host.address, self.balancer.read_port, "app", "app"),
                   "prepares": self.prepares, "seed": seed, "start_ns": round(self.start * 1e9)}
        self.load = self.client.start([sys.executable, "-m", "jepsen.clients", json.dumps(clients)], log="clients",
                                      env={"PYTHONPATH": str(ROOT)})

    def make_frontends(self):
        self.balancer = HAProxy(self.lab.host("balancer", "10.0.2.2"), *self.servers)
        return [*super().make_frontends(), self.balancer]

    def wait_replayed(self, standbys):
        """Until they have all that is written now."""
        written = self.primary.value("SELECT pg_current_wal_insert_lsn()")
        for standby in standbys:
            wait_for(lambda server=standby: server.value("SELECT pg_last_wal_replay_lsn() >= %s", [written]),
                     f"{standby.name} has replayed all of it")

    def stop_clients(self):
        """Each ends what it is at."""
        self.load.send_signal(signal.SIGTERM)
        self.load.wait(timeout=120)
        for observer in (*self.watches.values(), self.begins, self.pressure):
            observer.close()

    def own_verdicts(self):
        """By name: on what only this kind of world promises."""
        return {}

    def find(self, role, after=None):
        """A server that is "primary" or "standby" now, the newest where there are several; None where there is none. Or only one
        that has succeeded the primary @after."""
        timelines = {server: max((change[2] or 0 for change in self.watches[server.name].changes if change[1] == role), default=0)
                     for server in self.servers}
        found = [server for server in self.servers if self.watches[server.name].role == role and
                 (after is None or timelines[server] > timelines[after])]
        return max(found, key=timelines.get, default=None)

    @contextlib.contextmanager
    def without_power(self, *hosts):
        """All of them at once. In the end they boot."""
        for host in hosts:
            host.pause()
        with contextlib.ExitStack() as cuts:
            try:
                for host in hosts:
                    cuts.enter_context(host.without_power())
            finally:
                for host in hosts:  # Those that it did not come to: a disk may be too full for the proof.
                    host.resume()
            yield
            self.boot(*hosts)

    def leader(self):
        """By the controllers' own logs, as asking them may take long; None where nobody leads."""
        terms = {controller: controller.term or 0 for controller in self.group if controller.process.poll() is None}
        leader = max(terms, key=terms.get, default=None)
        return leader if terms.get(leader) else None

    def start_again(self):
        """What a machine does by itself: controllers, agents and frontends that have ended are started."""
        for server in self.servers:
            self.start_agent(server)
        for program in (*self.group, *self.frontends):
            if program.process.poll() is not None:
                program.start()

    def revive(self):
        """What an operator does who finds a server that does not run: start it, unless pgregent is about to mend it. That takes a
        primary."""
        kept = ("reclone", "rejoin") if self.find("primary") else ("reclone",)
        for node in self.group.status()["nodes"]:
            server = self[node["name"]]
            if not server.pids() and node["duty"] not in kept and server.data.exists():  # In this order: pids() reaps.
                server.start(wait=False)

    def restore_specification(self):
        """What an operator does who has changed it, or does not know whether he has."""
        self.group.cli("apply", "-f", self.group.operator.directory / "main.yaml")
        self.is_altered = False
        return True

    def readmit(self):
        """What an operator does who has removed a controller, or does not know whether he has: it begins anew."""
        member = self.outsider
        if member.name not in [listed["name"] for listed in self.group.cli("controller", "list")["controllers"]]:
            member.kill()
            shutil.rmtree(member.host.storage / "record", ignore_errors=True)
            member.start()
            self.group.add(member)
        self.outsider = None

    def leads(self, frontend):
        """Whether clients get to the primary that way."""
        session = Session(frontend.dsn(), patience=2)
        with self.client.network():
            answer = session.run(lambda cursor: cursor.execute("SELECT pg_is_in_recovery()") or cursor.fetchone())
        session.close()
        return answer.value == (False,)

    def is_ready(self):
        """The primary is there, and may fail; others may still be on their way."""
        status = self.group.status()
        return (status["phase"] == "steady" and status["failover_ready"]["ready"] and
                self.watches[status["primary"]].role == "primary")

    def is_whole(self):
        return (self.group.is_whole(spares_impaired=True) and all(watch.role for watch in self.watches.values()) and
                all(map(self.leads, self.frontends)))

    def heal(self, patience=60, wholly=True):
        """Wait until the cluster is well, and lend a hand now and then. Returns how many seconds it took. What is slow may take
        its time, but something has to change within @patience seconds."""
        begin = asked = time.monotonic()
        seen = set()

        def is_well():
            nonlocal asked
            self.start_again()
            if self.outsider:
                self.readmit()
            if self.is_altered:
                self.restore_specification()
            if time.monotonic() > asked + 5:
                asked = time.monotonic()
                self.revive()
            seen.update(self.signs_of_life())
            return self.is_whole() if wholly else self.is_ready()

        while True:
            known = len(seen)
            try:
                wait_for(is_well, "all servers stream, and the next failover is possible", patience, every=0.5,
                         tolerates=(Refused,))  # Of a specification, while a recovery is open.
                return time.monotonic() - begin
            except TimeoutError:
                if len(seen) == known or time.monotonic() > begin + LONGEST_S:
                    raise

    def signs_of_life(self):
        """What changes in a cluster that gets well: steps, hooks, and the servers that are not well, down to what is on their
        disks. Healthy ones would change for ever."""
        status = self.group.status()
        yield status["phase"], (status["recovery"] or {}).get("step")
        for hook in status["hooks"]:
            yield hook["name"], hook["event"], hook["state"]
        for node in status["nodes"]:
            if node["role"] != "primary" and not (node["sync"] and node["streaming"]):
                disk = os.statvfs(self[node["name"]].host.storage)
                yield node["name"], node["role"], node["duty"], node["health"], node["replay_lsn"]
                yield node["name"], self.lab.disks and disk.f_bfree * disk.f_bsize // CHUNK
