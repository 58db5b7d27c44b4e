"""The read endpoint, through PgBouncer and HAProxy. The scenarios share one cluster, and each leaves it healthy.

pg1 is the primary at first. pg4 joins later, and streams from pg3.
"""
import contextlib
import json
import os
import shutil
import ssl
import subprocess
import urllib.error
import urllib.request

import psycopg2
import pytest

from lab import postgres
from lab.controllers import API_PORT, CLUSTER, Controllers
from lab.frontends import HAProxy, PgBouncer
from lab.hosts import Lab, wait_for

NODE_CLIENT = "postgres@4.4.0"
POLL = 0.2


class Service:
    def __init__(self, lab):
        self.lab = lab
        self.servers = {server.name: server for server in postgres.cluster(lab, 4)}
        pg1, pg2, _, pg4 = self.servers.values()
        pg1.configure(synchronous_standby_names="ANY 1 (pg2, pg3)")
        pg4.stop()
        self.pooler = PgBouncer(lab.host("pooler", "10.0.2.1"), pg1, pg2)
        self.balancer = HAProxy(lab.host("balancer", "10.0.2.2"), pg1)
        self.client = lab.host("client", "10.0.3.1")
        self.group = Controllers(lab, hooks=[self.pooler.hook(), self.balancer.hook()],
                                 keeps_journal=False, agents=True)
        self.group.agent_settings["restarts"] = False  # A test decides how long a server stays down.
        self.group.start_agents(*self.servers.values())
        self.group.start()
        self.nodes = {name: self.group.node(self.servers[name]) for name in ("pg1", "pg2", "pg3")}
        self.apply()

    def apply(self):
        self.group.apply(nodes=list(self.nodes.values()), failover={"cooldown": "0s"},
                         switchover={"deadline": "60s", "pause_deadline": "30s"},
                         reads={"max_lag_time": "3s", "hysteresis": "1s"})

    @property
    def primary(self):
        return self.servers[self.group.status()["primary"]]

    def node(self, name):
        return next(node for node in self.group.status()["nodes"] if node["name"] == name)

    def read_dsns(self, **options):
        return [self.pooler.dsn(dbname="app_ro", **options),
                postgres.dsn(self.balancer.host.address, self.balancer.read_port, "app", "app", **options)]

    def open_reads(self, count):
        """@count transactions through each frontend."""
        with self.client.network():
            sessions = [psycopg2.connect(dsn) for dsn in self.read_dsns(connect_timeout=10) for _ in range(count)]
        for session in sessions:
            who(session)
        return sessions

    def routes(self):
        """The nodes that each frontend sends new readers to."""
        names = {server.address: name for name, server in self.servers.items()}
        pooled = next(row[1] for row in self.pooler.console("SHOW DATABASES") if row[0] == "app_ro").split(",")
        rows = [line.split() for line in self.balancer.tell("show servers state read").splitlines()[2:] if line]
        return {names.get(address) for address in pooled}, {names.get(row[4]) for row in rows if row[7] != "0"}

    def wait_routes(self, *names):
        wait_for(lambda: self.routes() == (set(names), set(names)), f"readers go to {names}", every=POLL)

    def check(self, name, query):
        """The status code of a balancer's check."""
        context = ssl.create_default_context(cafile=self.group.tls / "ca.crt")
        url = f"https://{self.group['c1'].host.address}:{API_PORT}/v1/clusters/{CLUSTER}/nodes/{name}/{query}"
        handlers = urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context)
        opener = urllib.request.build_opener(*handlers)
        try:
            with self.client.network(), opener.open(url, timeout=30) as answer:
                return answer.status
        except urllib.error.HTTPError as error:
            return error.code

    def upstream(self, name):
        address = self.servers[name].value("SELECT sender_host FROM pg_stat_wal_receiver WHERE status = 'streaming'")
        return next(server.name for server in self.servers.values() if server.address == address)


def who(session):
    with session.cursor() as cursor:
        cursor.execute("SELECT current_setting('cluster_name')")
        return cursor.fetchone()[0]


@pytest.fixture(name="service", scope="module")
def fixture_service():
    with Lab() as lab:
        service = Service(lab)
        yield service
        service.group.stop()


def test_paused_standby_leaves_by_time_and_fails_min_lsn(service):
    pg1, pg2 = service.servers["pg1"], service.servers["pg2"]
    service.wait_routes("pg2", "pg3")
    reads = service.open_reads(2)
    assert [{who(session) for session in pair} for pair in (reads[:2], reads[2:])] == [{"pg2", "pg3"}] * 2

    pg2.sql("SELECT pg_wal_replay_pause()")
    wait_for(lambda: pg2.value("SELECT wait_event FROM pg_stat_activity WHERE backend_type = 'startup'")
             == "RecoveryPause", "replay stands still")
    pg1.sql("INSERT INTO ledger VALUES (1)", dbname="app")
    written = f"replica?min_lsn={pg1.value('SELECT pg_current_wal_lsn()')}"
    wait_for(lambda: service.check("pg3", written) == 200, "pg3 has the row", every=POLL)
    assert service.servers["pg3"].value("SELECT count(*) FROM ledger", dbname="app") == 1
    assert service.check("pg2", written) == 503

    service.wait_routes("pg3")
    late, near = service.node("pg2"), service.node("pg3")
    assert late["lag_seconds"] > 3 > near["lag_seconds"] and late["lag_bytes"] < 1 << 24
    assert (late["readable"], near["readable"]) == (False, True)
    assert "pg_wal_replay_resume" in json.dumps(service.group.status()["problems"])
    assert [service.check(name, "replica?lag=3s") for name in ("pg2", "pg3")] == [503, 200]
    assert {who(session) for session in reads} == {"pg2", "pg3"}  # They have their grace period.

    pg2.sql("SELECT pg_wal_replay_resume()")
    service.wait_routes("pg2", "pg3")
    assert service.check("pg2", written) == 200


def test_switch_and_drain_take_readers_off_a_standby(service):
    service.nodes["pg2"]["no_reads"] = True
    service.apply()
    service.wait_routes("pg3")
    assert service.check("pg2", "replica") == 503
    service.group.cli("node", "drain", CLUSTER, "pg3")
    service.wait_routes("pg1")
    for dsn in service.read_dsns():
        with service.client.network(), contextlib.closing(psycopg2.connect(dsn)) as session:
            assert who(session) == "pg1"
    service.group.cli("node", "drain", CLUSTER, "pg3", "--undo")
    del service.nodes["pg2"]["no_reads"]
    service.apply()
    service.wait_routes("pg2", "pg3")


def test_cascading_standby_joins_and_falls_back_to_the_primary(service):
    pg3, pg4 = service.servers["pg3"], service.servers["pg4"]
    pg4.start()
    service.nodes["pg4"] = {**service.group.node(pg4), "replicate_from": "pg3", "sync": False, "promote": "never"}
    service.apply()
    wait_for(lambda: service.upstream("pg4") == "pg3", "pg4 streams from pg3", every=POLL)
    service.wait_routes("pg2", "pg3", "pg4")
    written = service.primary.value("SELECT pg_current_wal_lsn()")
    wait_for(lambda: service.check("pg4", f"replica?min_lsn={written}") == 200, "pg4 passes min_lsn", every=POLL)

    pg3.crash()
    wait_for(lambda: service.upstream("pg4") == "pg1", "pg4 falls back", every=POLL)
    service.wait_routes("pg2", "pg4")
    pg3.start()
    wait_for(lambda: service.upstream("pg4") == "pg3", "pg4 returns to pg3", every=POLL)
    service.wait_routes("pg2", "pg3", "pg4")


def test_open_reads_survive_a_switchover_and_a_failover(service):
    standbys = set(service.nodes) - {"pg1"}
    service.wait_routes(*standbys)
    reads = service.open_reads(len(standbys))
    before = [who(session) for session in reads]
    assert set(before) == standbys

    service.group.cli("switchover", CLUSTER, "--to", "pg2")
    service.wait_routes(*set(service.nodes) - {"pg2"})
    assert [who(session) for session in reads] == before
    wait_for(lambda: service.group.status()["failover_ready"]["ready"], "ready to fail over", every=POLL)

    service.servers["pg2"].crash()
    wait_for(lambda: service.primary.name != "pg2", "a failover", every=POLL)
    service.wait_routes(*set(service.nodes) - {"pg2", service.primary.name})
    assert all(who(session) == name for session, name in zip(reads, before) if name != "pg2")
    service.servers["pg2"].start(wait=False)
    service.wait_routes(*set(service.nodes) - {service.primary.name})


NODE_PROGRAM = """
import postgres from 'postgres';
const [pooler, balancer] = JSON.parse(process.argv[1]);
const who = async sql => (await sql`SELECT current_setting('cluster_name') AS name`)[0].name;
const signal = () => new Promise(resolve => process.stdin.once('data', resolve));
(async () => {
  const options = {max: 1, prepare: false};  // PgBouncer before 1.21 cannot pool prepared statements.
  const writer = postgres({...pooler, ...options, database: 'app'});
  const readers = [postgres({...pooler, ...options}), postgres({...balancer, ...options})];
  const before = await who(writer);
  const reads = await readers[0].begin('read only', first => readers[1].begin('read only', async second => {
    const opened = [await who(first), await who(second)];
    console.log('open');
    await signal();
    return [opened, [await who(first), await who(second)]];
  }));
  console.log(JSON.stringify({writers: [before, await who(writer)], reads}));
  process.exit(0);
})();
"""


@pytest.mark.on_request
def test_node_client_keeps_its_reads_and_follows_the_primary(service):
    if not (shutil.which("node") and shutil.which("npm")):
        pytest.skip("needs Node.js and npm")
    place = postgres.CACHE / NODE_CLIENT
    if not (place / "node_modules/postgres").exists():
        # Node.js has its own list of CAs, which lacks that of a site's proxy.
        subprocess.run(["npm", "install", "--prefix", place, "--ignore-scripts", "--no-audit", NODE_CLIENT], check=True,
                       env={"NODE_EXTRA_CA_CERTS": "/etc/ssl/certs/ca-certificates.crt", **os.environ})
    old = service.primary
    standbys = set(service.nodes) - {old.name}
    service.wait_routes(*standbys)
    login = {"user": "app", "password": postgres.password("app")}
    targets = [{**login, "host": service.pooler.host.address, "port": service.pooler.port, "database": "app_ro"},
               {**login, "host": service.balancer.host.address, "port": service.balancer.read_port, "database": "app"}]
    with service.client.network():
        node = subprocess.Popen(["node", "--input-type=module", "-e", NODE_PROGRAM, json.dumps(targets)], cwd=place,
                                text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    assert node.stdout.readline() == "open\n"
    wait_for(lambda: service.group.status()["failover_ready"]["ready"], "ready to switch over", every=POLL)
    service.group.cli("switchover", CLUSTER)
    result = json.loads(node.communicate("\n", timeout=60)[0])
    assert result["writers"] == [old.name, service.primary.name]
    assert result["reads"][0] == result["reads"][1] and set(result["reads"][0]) <= standbys
