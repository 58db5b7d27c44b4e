"""Debian 13's Patroni with three etcd members, in synchronous mode. Clients go straight to every server."""
import functools
import json
import pathlib
import subprocess
import sys
import urllib.error
import urllib.request
from typing import Any

from contenders.contender import Contender
from contenders.site import Site
from lab import postgres
from lab.controllers import ROOT
from lab.hosts import NotYet, wait_for

API_PORT, ETCD_PORT, ETCD_PEER_PORT = 8008, 2379, 2380
# Patroni takes a dead postmaster for alive until it is reaped. systemd does that at once, but not every init does.
REAPER = """
import ctypes, os, subprocess, sys
ctypes.CDLL(None).prctl(36, 1)  # PR_SET_CHILD_SUBREAPER
subprocess.Popen(sys.argv[1:])
while True:
    os.wait()
"""


@functools.cache
def find_programs() -> pathlib.Path:
    """They are unpacked on first use."""
    subprocess.run([ROOT / "tools/setup", "unpack"], check=True)
    done = subprocess.run([ROOT / "tools/patroni"], check=True, text=True, stdout=subprocess.PIPE)
    return pathlib.Path(done.stdout.strip()) / "usr/bin"


def patroni_command() -> list[Any]:
    return [find_programs() / "python3", "-I", find_programs() / "patroni"]


class Patroni(Contender):
    """Its defaults, under which it restarts a killed server in place."""

    cases = ("kill", "host", "switchover")
    profiles = ("local", "production", "distant")
    settings: dict[str, Any] = {"synchronous_mode": True}
    roles_when_healthy = {"leader", "sync_standby", "replica"}

    def __init__(self, site: Site) -> None:
        super().__init__(site)
        self.stores = [site.lab.host(f"etcd{number}", f"10.0.0.{20 + number}") for number in (1, 2, 3)]
        self.start_etcd()
        for server in site.servers:
            server.configure(synchronous_standby_names=None, primary_conninfo=None, cluster_name=None)
            with open(server.data / "postgresql.conf", "a", encoding="utf-8") as file:
                file.write("synchronous_standby_names = ''\n")  # Patroni falls back to this value.
            path = server.host.directory / "patroni.yml"
            path.write_text(json.dumps(self.configuration(server)))
            server.stop()  # Patroni would wait for ever for a postmaster that the lab has not reaped.
            postgres.give(server.host.directory, *server.data.iterdir())
            server.host.start([sys.executable, "-c", REAPER, *patroni_command(), path], log="patroni",
                              user=postgres.USER)
            wait_for(lambda: "leader" in self.roles(), "Patroni has a leader", every=0.5)
        site.spread(self.stores)

    def describe(self) -> str:
        """The versions as the running programs give them."""
        patroni = json.loads(self.request(self.site.servers[0], "patroni"))["patroni"]["version"]
        etcd = json.loads(self.request(self.stores[0], "version", port=ETCD_PORT))["etcdserver"]
        settings = ", ".join(f"`{name}: {json.dumps(value)}`" for name, value in self.settings.items())
        return f"Patroni {patroni} with etcd {etcd}, and {settings}"

    def start_etcd(self) -> None:
        peers = ",".join(f"{host.name}=http://{host.address}:{ETCD_PEER_PORT}" for host in self.stores)
        for host in self.stores:
            peer, client = (f"http://{host.address}:{port}" for port in (ETCD_PEER_PORT, ETCD_PORT))
            host.start([find_programs() / "etcd", "--name", host.name, "--initial-cluster", peers,
                        "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
                        "--listen-client-urls", client, "--advertise-client-urls", client],
                       log="etcd", env={"no_proxy": "*", "NO_PROXY": "*"})

    def configuration(self, server: Any) -> dict[str, Any]:
        logins = {kind: {"username": role, "password": postgres.password(role)}
                  for kind, role in (("replication", "replicator"), ("rewind", "rewinder"))}
        kept = {name: int(server.value(f"SHOW {name}")) for name in ("max_connections", "max_prepared_transactions")}
        return {
            "scope": "main", "name": server.name,
            "restapi": {"listen": f"{server.address}:{API_PORT}", "connect_address": f"{server.address}:{API_PORT}"},
            "etcd3": {"hosts": [f"{host.address}:{ETCD_PORT}" for host in self.stores]},
            "watchdog": {"mode": "off"},
            "bootstrap": {"dcs": {**self.settings, "postgresql": {
                "use_pg_rewind": True, "parameters": {**kept, "wal_keep_size": server.value("SHOW wal_keep_size")}}}},
            "postgresql": {"listen": f"*:{server.port}", "connect_address": f"{server.address}:{server.port}",
                           "data_dir": str(server.data), "bin_dir": str(postgres.programs()),
                           "use_unix_socket": True, "use_unix_socket_repl": True,
                           "pgpass": str(server.host.directory / "patroni.pgpass"),
                           "parameters": {"unix_socket_directories": str(server.host.storage)},
                           "authentication": {"superuser": {"username": "postgres"}, **logins}}}

    def request(self, server: Any, path: str, body: Any = None, port: int = API_PORT) -> bytes:
        data = None if body is None else json.dumps(body).encode()
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with self.site.client.network(), opener.open(f"http://{server.address}:{port}/{path}", data, 60) as answer:
            return bytes(answer.read())

    def roles(self) -> dict[str, str]:
        """The name of a running member for each role."""
        try:
            members = json.loads(self.request(self.site.servers[0], "cluster"))["members"]
        except urllib.error.HTTPError as error:  # It has not reached etcd yet.
            raise NotYet(error) from error
        timeline = max((member.get("timeline", 0) for member in members), default=0)
        return {member["role"]: member["name"] for member in members
                if member.get("state") in ("running", "streaming") and member.get("timeline") == timeline}

    def wait_healthy(self) -> None:
        streaming = "SELECT count(*) = 2 AND bool_or(sync_state IN ('sync', 'quorum')) FROM pg_stat_replication"
        wait_for(lambda: self.roles().keys() == self.roles_when_healthy and
                 self.site.find_primary().value(streaming), "a healthy cluster", timeout=300, every=0.5)

    def switchover(self, old: Any) -> None:
        roles = self.roles()
        candidate = roles.get("sync_standby") or roles["quorum_standby"]
        self.request(old, "switchover", {"leader": old.name, "candidate": candidate})


class TunedPatroni(Patroni):
    """The shortest timings that Patroni's documentation allows, and a failover at once after a crash."""

    settings = {**Patroni.settings, "ttl": 20, "loop_wait": 1, "retry_timeout": 3, "primary_start_timeout": 0}


class QuorumPatroni(TunedPatroni):
    """Either standby may acknowledge a commit, as under pgregent."""

    settings = {**TunedPatroni.settings, "synchronous_mode": "quorum"}
    roles_when_healthy = {"leader", "quorum_standby"}
