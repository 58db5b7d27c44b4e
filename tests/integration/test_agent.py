"""Agents under real controllers, behind an HAProxy that was configured for Patroni."""
import contextlib
import datetime
import http.client
import json
import socket
import ssl

import psycopg2
import pytest

from lab import postgres
from lab.controllers import Controllers
from lab.frontends import program
from lab.hosts import Lab, wait_for

# Patroni's example, with shorter intervals.
HAPROXY = """
defaults
    mode tcp
    timeout client 30m
    timeout connect 4s
    timeout server 30m
    timeout check 5s
"""
PROXY = """
listen proxy{port}
    bind *:{port}
    option httpchk {check}
    http-check expect status 200
    default-server inter 300ms fall 3 rise 2 on-marked-down shutdown-sessions
"""
PROXIES = {5000: "", 5001: "GET /replica?lag=1MB", 5002: "OPTIONS /master"}


class Site:
    """Three servers with agents, one controller, and the balancer's host, from which all checks are made."""

    def __init__(self, lab):
        self.lab = lab
        self.servers = postgres.cluster(lab)
        self.group = Controllers(lab, count=1, keeps_journal=False, agents=self.servers)
        self.fleet = self.group.agents
        self.balancer = lab.host("balancer", "10.0.2.1")
        self.group.start()
        self.group.apply(*self.servers, switchover={"deadline": "60s"}, failover={"cooldown": "0s"},
                         detection={"timeout": "3s", "down_after": "3s"})
        lines = "".join(f"    server {server.name} {server.address}:5432 check port 8008\n" for server in self.servers)
        path = self.balancer.directory / "haproxy.cfg"
        proxies = (PROXY.format(port=port, check=check) + lines for port, check in PROXIES.items())
        path.write_text(HAPROXY + "".join(proxies))
        self.balancer.start([program("haproxy"), "-db", "-f", path], log="haproxy")

    def get(self, server, path, method="GET"):
        client = http.client.HTTPConnection(server.address, 8008, timeout=20)
        with self.balancer.network(), contextlib.closing(client):
            client.request(method, path)
            response = client.getresponse()
            return response.status, response.read()

    def members(self, server):
        return {member["name"]: member for member in json.loads(self.get(server, "/cluster")[1])["members"]}

    def passing(self, path):
        return {server.name for server in self.servers if self.get(server, path, "HEAD")[0] == 200}

    def expect(self, checks):
        for path, servers in checks.items():
            names = {server.name for server in servers}
            wait_for(lambda p=path, n=names: self.passing(p) == n, f"{path} passes on {names} only", every=0.1)

    def reached(self, port):
        """The servers that some new sessions get to."""
        found = set()
        for _ in range(4):
            dsn = postgres.dsn(self.balancer.address, port, "app", "app", connect_timeout=5)
            with self.balancer.network(), contextlib.closing(psycopg2.connect(dsn)) as session:
                cursor = session.cursor()
                cursor.execute("SHOW cluster_name")
                found.add(cursor.fetchone()[0])
        return found

    def expect_routes(self, primary, *standbys):
        for port, servers in (5000, [primary]), (5002, [primary]), (5001, standbys):
            names = {server.name for server in servers}
            wait_for(lambda p=port, n=names: self.reached(p) == n, f"port {port} leads to {names}", every=0.1)

    def node(self, name):
        return next(node for node in self.group.status()["nodes"] if node["name"] == name)

    def roles(self):
        """The primary, then the standbys, once the cluster is whole."""
        wait_for(self.group.is_whole, "the cluster is whole", timeout=120, every=0.2)
        name = self.group.status()["primary"]
        return sorted(self.servers, key=lambda server: server.name != name)


@pytest.fixture(name="site", scope="module")
def fixture_site():
    with Lab() as lab:
        site = Site(lab)
        yield site
        site.group.stop()
        for agent in site.fleet.values():
            agent.stop()  # The leak sanitizer speaks now.


def test_patronis_paths_answer_as_patroni_does(site):
    primary, first, second = site.roles()
    site.expect({**dict.fromkeys(["/", "/primary", "/master", "/leader", "/read-write?tag_a=b"], [primary]),
                 **dict.fromkeys(["/replica", "/replica?lag=1GB", "/sync", "/synchronous", "/quorum"], [first, second]),
                 **dict.fromkeys(["/read-only", "/read-only-sync", "/health", "/liveness"], site.servers),
                 **dict.fromkeys(["/readiness", "/cluster"], site.servers),
                 **dict.fromkeys(["/async", "/standby-leader", "/replica?tag_a=b", "/config"], [])})
    status, body = site.get(first, "/primary")
    assert (status, json.loads(body)["role"], json.loads(body)["state"]) == (503, "replica", "running")
    assert site.get(primary, "/primary", "POST")[0] == 501
    site.expect_routes(primary, first, second)

    second.sql("SELECT pg_wal_replay_pause()")
    end = primary.value("SELECT pg_logical_emit_message(true, '', repeat('x', 3000000))")
    site.expect({"/replica?lag=1MB": [first], "/replica?lag=1073741824": [first, second],
                 f"/replica?min_lsn={end}": [first], "/replica?replication_state=streaming": [first, second],
                 "/readiness?lag=1MB": [primary, first], "/readiness?lag=1MB&mode=write": site.servers})
    site.expect_routes(primary, first)
    wait_for(lambda: site.members(first)[second.name]["replay_lag"] > 2000000, "/cluster shows the lag", every=0.1)
    second.sql("SELECT pg_wal_replay_resume()")


def test_patronis_json_shows_the_cluster_and_a_pending_restart(site):
    primary, first, second = site.roles()
    standby = ("quorum_standby", "streaming")
    wait_for(lambda: {name: (it["role"], it["state"]) for name, it in site.members(first).items()}
             == {primary.name: ("leader", "running"), first.name: standby, second.name: standby},
             "/cluster lists all nodes", every=0.1)
    node = json.loads(site.get(primary, "/patroni")[1])
    assert datetime.datetime.fromisoformat(node["postmaster_start_time"]) == primary.value(
        "SELECT pg_postmaster_start_time()")
    assert {it["client_addr"] for it in node["replication"]} == {first.address, second.address}
    assert int(node["database_system_identifier"]) == primary.value("SELECT system_identifier FROM pg_control_system()")

    def pending():
        return [name for name, member in site.members(first).items() if member.get("pending_restart")]
    second.sql("ALTER SYSTEM SET max_files_per_process = 999")
    second.sql("SELECT pg_reload_conf()")
    wait_for(lambda: pending() == [second.name], "a restart is pending", every=0.1)
    assert json.loads(site.get(second, "/patroni")[1])["pending_restart"] is True
    second.sql("ALTER SYSTEM SET max_files_per_process = 1000")
    second.sql("SELECT pg_reload_conf()")
    wait_for(lambda: not pending(), "it no longer is", every=0.1)


def test_health_checks_use_tls_unless_asked_and_wait_for_their_port(site):
    agent = site.fleet["pg3"]
    plain = agent.config["health"]
    agent.stop()
    with agent.host.network(), socket.create_server((agent.host.address, 8008)):
        agent.config["health"] = {"listen": plain["listen"], "tags": {"site": "east"}}
        agent.start()
    context = ssl.create_default_context(cafile=site.group.tls / "ca.crt")

    def status(path):
        with site.balancer.network():
            connection = socket.create_connection((agent.host.address, 8008), timeout=20)
        with context.wrap_socket(connection, server_hostname="pg3.main.pgregent-agent") as client:
            client.sendall(f"OPTIONS {path} HTTP/1.0\r\n\r\n".encode())
            return client.recv(100).split()[1]
    wait_for(lambda: status("/health?tag_site=east") == b"200", "HTTPS is served", every=0.1)
    assert status("/health?tag_site=west") == b"503"
    agent.stop()
    agent.config["health"] = plain
    agent.start()


def test_an_agents_certificate_is_nothing_to_a_controller(site):
    controller = site.group["c1"]
    context = ssl.create_default_context(cafile=site.group.tls / "ca.crt")
    context.load_cert_chain(site.group.tls / "main.pg1.crt", site.group.tls / "main.pg1.key")
    with site.balancer.network():
        client = http.client.HTTPSConnection(controller.host.address, 7432, context=context, timeout=20)
        client.request("GET", "/v1/clusters/main")
        assert client.getresponse().status in (401, 403)
        with context.wrap_socket(socket.create_connection((controller.host.address, 7431), timeout=20),
                                 server_hostname="c1") as peer, contextlib.suppress(ConnectionError, ssl.SSLError):
            assert peer.recv(100) == b""

    # pg3's agent listens where that of pg2 should be.
    impostor = site.fleet["pg2"]
    own = dict(impostor.config)
    impostor.stop()
    impostor.name = impostor.config["node"] = "pg3"
    impostor.install_certificates(site.group.tls)
    impostor.start()
    done = site.group.run("check", "main")
    assert done.returncode != 0 and "is not this node's" in done.stdout + done.stderr
    impostor.stop()
    done = site.group.run("check", "main")
    assert done.returncode == 0 and "Check pgregent-agent there" in done.stdout + done.stderr
    impostor.name, impostor.config = "pg2", own
    impostor.install_certificates(site.group.tls)
    impostor.start()


@pytest.mark.main
def test_a_switchover_and_a_clone_that_outlives_its_agent_and_controller(site):
    old, new, other = site.roles()
    site.group.cli("switchover", "main", "--to", new.name)
    assert site.roles()[0] is new
    site.expect_routes(new, old, other)

    agent, controller = site.fleet[other.name], site.group["c1"]
    agent.config["clone"] = {"max_rate": "3MB"}
    agent.reload()
    before = other.postmaster
    site.group.cli("node", "reclone", "main", other.name, "--yes")

    def progress():
        found = site.node(other.name).get("progress", {})
        return found.get("bytes_per_second") and found
    seen = wait_for(progress, "the clone's progress is shown", every=0.1)
    assert (seen["operation"], seen["phase"]) == ("clone", "copying")
    assert 0 < seen["bytes"] < seen["total_bytes"] and seen["bytes_per_second"] < 6 << 20
    assert "copying" in site.group.run("status", "main").stdout
    controller.kill()
    agent.kill(workers=False)
    agent.start()
    assert other.postmaster == before
    controller.start()
    wait_for(lambda: other.postmaster != before, "the clone runs")
    site.roles()
    assert agent.log.count("step=clone.begun") == 1 and not (other.data / "pgsql_tmp.pgregent").exists()
    wait_for(lambda: "progress" not in site.node(other.name), "the controller's next poll of the agent", every=0.1)
    assert site.node(other.name)["agent"]["reachable"]


def test_no_client_is_sent_to_an_old_primary_while_the_controllers_are_down(site):
    old, *standbys = site.roles()
    controller = site.group["c1"]
    others = [controller.host, *(standby.host for standby in standbys)]
    old.configure(wal_sender_timeout="60s")  # The default: its walsenders keep claiming to stream.
    site.lab.cut(old.host, others)
    new = wait_for(lambda: next((s for s in standbys if not s.value("SELECT pg_is_in_recovery()")), None),
                   "a promotion")
    standby, = set(standbys) - {new}
    wait_for(lambda: site.group.status()["phase"] == "steady" and site.group.status()["primary"] == new.name,
             "the failover is complete", every=0.2)
    controller.kill()
    site.expect({"/primary": [new], "/read-only": [new, standby], "/sync": [standby], "/health": site.servers})
    assert not old.value("SELECT pg_is_in_recovery()")

    # The agents remember each other, and the old primary hears of its successor.
    site.lab.heal()
    for agent in site.fleet.values():
        agent.kill()
        agent.start()
    wait_for(lambda: new.name == json.loads((site.fleet[old.name].state / "cluster.json").read_text())["primary"],
             "the old primary's agent knows the new one")
    site.expect({"/primary": [new], "/sync": [standby]})
    site.expect_routes(new, standby)

    controller.start()
    assert site.roles()[0] is new
    site.expect_routes(new, old, standby)
