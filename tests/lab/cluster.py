"""A cluster under the care of three controllers, with clients that never stop, for scenarios that follow each other.

    def test_r12_…(cluster):              # fixture of conftest.py
        old = cluster.primary
        old.kill()
        cluster.wait_successor(old)
        cluster.judge()                   # whole again, nothing lost, never two servers that acknowledge

One client goes wherever writes are taken. Besides, each server has a client of its own on the same host, which no cut
cable keeps away from it, and which never gives up waiting: a server that wrongly acknowledges something has somebody to
acknowledge it to.
"""
import contextlib

from lab import pace, postgres
from lab.controllers import CLUSTER, Controllers, OutcomeUnknown, node_hooks
from lab.frontends import PgBouncer
from lab.hosts import Lab, wait_for
from lab.production import ProductionServers
from lab.writer import Writer, check

# A scenario should not wait for what is long by default, nor end because this machine is slow. The cool-down would end
# all that follow the first failover.
SETTINGS = {"failover": {"cooldown": "0s"}, "durability": {"degrade_after": "4s"},
            "switchover": {"deadline": "60s", "pause_deadline": "30s"}}
SMALL_DISKS = "wal_keep_size = 256MB\nmax_slot_wal_keep_size = 512MB\n"  # Those of the lab have 2 GB.
POLL = 0.1  # Seconds between two questions to the controllers: each is a process with a TLS handshake.


class Cluster:
    """`servers` never change their places, whoever is the primary. @interval: seconds from write to write. Agents
    stop, start and repair the servers; with @ssh_node, that hook does. With @production, the servers are of that
    profile, and everybody verifies their certificates. If @lab has sites, a controller in one without a server is a witness.
    """

    def __init__(self, count=3, lab=None, interval=None, ssh_node=False, production=False, **settings):
        interval = pace.CLUSTER_S if interval is None else interval
        self.is_sound = False
        self.lab = lab or Lab()
        site = ProductionServers(self.lab, SMALL_DISKS, count) if production else None
        self.servers = site.servers if site else postgres.cluster(self.lab, count)
        self.server_ca = site.ca if site else None
        self.frontends = self.make_frontends()
        self.client = self.lab.host("client", "10.0.3.1")
        hooks = [*(frontend.hook() for frontend in self.frontends), *(node_hooks(self.lab) if ssh_node else ())]
        self.group = Controllers(self.lab, hooks=hooks, agents=not ssh_node)
        self.group.agent_settings["restarts"] = False  # A scenario decides how long a server stays down.
        for member in self.group if site else ():
            member.config["postgres"]["sslmode"] = "verify-full"
            member.environment["PGSSLROOTCERT"] = str(site.ca)
        for member in self.group:
            if member.host.site and all(server.host.site is not member.host.site for server in self.servers):
                member.config["witness"] = True
        self.group.start()
        self.writers = []
        for server in self.servers:
            self.start_writer(server)
        self.writers.append(Writer(self.client, *(server.dsn("writer") for server in self.servers), interval=interval))
        self.group.apply(*self.servers, **{**SETTINGS, **settings})

    def make_frontends(self):
        """Whom pgregent has to lead to the primary."""
        self.pooler = PgBouncer(self.lab.host("pooler", "10.0.2.1"), self.servers[0], server_ca=self.server_ca)
        return [self.pooler]

    def close(self):
        """Also looks at what the controllers' sanitizers have to say."""
        with contextlib.closing(self.lab):
            self.group.stop()

    def start_writer(self, server):
        """The client on its own host."""
        self.writers.insert(0, Writer(server.host, server.dsn("writer"), interval=0.2, patience=3600))

    @contextlib.contextmanager
    def without_site(self, site):
        """Its hosts fall silent at once, and their programs die. In the end they boot."""
        with site.isolated():
            for host in site.hosts:
                host.kill()
            yield
        self.boot(*site.hosts)

    def boot(self, *hosts):
        """Everything starts that starts with a machine."""
        for controller in self.group:
            if controller.host in hosts and controller.process.poll() is not None:
                controller.start()
        for frontend in self.frontends:
            if frontend.host in hosts and frontend.process.poll() is not None:
                frontend.start()
        for server in self.servers:
            if server.host in hosts:
                self.start_writer(server)
                self.start_agent(server)
                if server.data.exists() and not server.pids():  # Else another power cut has ended, or a hook was here.
                    server.start(wait=False)

    def start_agent(self, server):
        """If it has one that has ended. Nobody waits for it: its disk may hang."""
        agent = self.group.agents.get(server.name)
        if agent and agent.process.poll() is not None:
            agent.start(wait=False)

    def __getitem__(self, name):
        return next(server for server in self.servers if server.name == name)

    @property
    def primary(self):
        return self[self.group.status()["primary"]]

    @property
    def standbys(self):
        primary = self.primary
        return [server for server in self.servers if server is not primary]

    def node(self, name):
        """What `status` says of it."""
        return next(node for node in self.group.status()["nodes"] if node["name"] == name)

    def explain(self):
        return self.group.ask("explain", CLUSTER)

    def verdicts(self, server, what="health"):
        """What each controller says of it."""
        return [evidence[what] for evidence in self.explain()["evidence"] if evidence["node"] == server.name]

    def receivers(self):
        """The processes by which the standbys stream. They are others after any intervention."""
        query = "SELECT pid FROM pg_stat_wal_receiver"
        return {standby.name: standby.value(query) for standby in self.standbys}

    def history(self):
        return self.group.ask("history", CLUSTER)

    def wait_write(self, server=None):
        return self.writers[-1].wait_write(server.address if server else None)

    def since(self, begin, kind):
        """What the client that goes everywhere has begun since @begin and was answered like this."""
        return [operation for operation in self.writers[-1].operations()
                if operation.begin >= begin and operation.kind == kind]

    def wait_successor(self, old):
        """The next primary, once it acknowledges commits."""
        address = wait_for(lambda: {self.wait_write().server} - {old.address}, f"a successor of {old.name}").pop()
        return next(server for server in self.servers if server.address == address)

    def switch_over(self, server):
        """As an operator does: only where the leader changed meanwhile and nobody knows, look, and ask again."""
        try:
            self.group.cli("switchover", CLUSTER, "--to", server.name)
        except OutcomeUnknown:
            self.wait_whole()
            if self.primary is not server:
                self.group.cli("switchover", CLUSTER, "--to", server.name)

    def wait_whole(self):
        wait_for(self.group.is_whole, "all servers stream, and the next failover is possible", timeout=120, every=POLL)

    def operations(self):
        """Of all writers."""
        return [operation for writer in self.writers for operation in writer.operations()]

    def judge(self):
        """Wait until the cluster is whole again; then every server has to hold every commit that was acknowledged."""
        self.wait_whole()
        operations = self.operations()
        written = self.primary.value("SELECT pg_current_wal_insert_lsn()")
        for standby in self.standbys:
            wait_for(lambda server=standby: server.value("SELECT pg_last_wal_replay_lsn() >= %s", [written]),
                     f"{standby.name} has replayed all of it")
        verdict = check(operations, *self.servers)
        assert verdict.sound, verdict
        self.is_sound = True

    @staticmethod
    def last_event(controller, event):
        """The newest line of its log about @event."""
        return next(line for line in reversed(controller.log.splitlines()) if f" {event} " in line)

    def lead(self, failpoint):
        """A controller that leads and will meet @failpoint."""
        leader = self.group.leader()
        member = next(member for member in self.group if member is not leader)
        member.kill()
        before = len(member.log)
        member.start(failpoint=failpoint)
        wait_for(lambda: " daemon.started " in member.log[before:], f"{member.name} has started")
        if self.group.leader() is not member:
            self.group.cli("controller", "transfer", member.name)
        return member
