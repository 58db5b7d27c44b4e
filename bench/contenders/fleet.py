"""Many small clusters on the same three hosts, under one group of controllers and behind one PgBouncer."""
import copy
import functools
import json
import os
import pathlib
import subprocess
from typing import Any

from lab import agents, loopback, postgres
from lab.controllers import Controllers, Refused
from lab.frontends import PgBouncer
from lab.hosts import Lab, wait_for
from lab.polling import Poller

SMALL = """
max_connections = 30
max_prepared_transactions = 0
shared_buffers = 2MB
"""
NICENESS = -10
LOAD_MOST_PER_CORE = 40  # Beyond this, servers seem to be down before anything has happened to them.
FIRST_PORT, FIRST_AGENT_PORT, FIRST_HEALTH_PORT = 5500, 7500, 8100


@functools.cache
def small_template() -> pathlib.Path:
    """The lab's, with WAL segments of 1 MB and without template databases: there are so many copies."""
    source = postgres.template()
    server = postgres.Postgres(source.host.lab.host("small", "10.9.9.8"), source.data)
    subprocess.run([postgres.program("pg_resetwal"), "--wal-segsize=1", server.data], check=True, cwd="/",
                   stdout=subprocess.DEVNULL, **loopback.as_user(postgres.USER))
    with open(server.data / "postgresql.conf", "a", encoding="utf-8") as file:
        file.write(SMALL)
    server.start()
    for name in ("template0", "template1"):
        for statement in (f"ALTER DATABASE {name} IS_TEMPLATE false", f"DROP DATABASE {name}"):
            server.sql(statement, options="-c synchronous_commit=local")
    server.configure(synchronous_standby_names="")
    postgres.use_quick_logins(server)
    server.configure(synchronous_standby_names=None)
    server.stop()
    return pathlib.Path(server.data)


def share(host: Any, cluster: str, port: int) -> Any:
    """@host as one of its servers sees it: the same network, with a directory and a port of its own."""
    part = copy.copy(host)
    part.directory, part.postgres_port = host.directory / cluster, port
    part.directory.mkdir()
    return part


def prefer(pid: int) -> None:
    """For a program that has a host of its own. Otherwise it would get no more of this machine than each of the
    thousand processes of the servers."""
    os.setpriority(os.PRIO_PROCESS, pid, os.getpriority(os.PRIO_PROCESS, pid) + NICENESS)
    group = pathlib.Path(f"/proc/{pid}/autogroup")
    if group.exists():
        group.write_text(str(NICENESS))


class Fleet:
    """@count clusters, each with its primary on the first of `hosts`, and with an agent for each server."""

    def __init__(self, lab: Lab, count: int) -> None:
        self.hosts = [lab.host(f"pg{number}", f"10.0.1.{number}") for number in (1, 2, 3)]
        self.clusters = {f"cluster{number}": self._start_servers(f"cluster{number}", FIRST_PORT + number)
                         for number in range(1, count + 1)}
        self.pooler = PgBouncer(lab.host("pooler", "10.0.2.1"), self.clusters["cluster1"][0], max_client_conn=1000)
        self.group = Controllers(lab, hooks=[self._route_databases()], keeps_journal=False, log={"level": "info"},
                                 **agents.CONTROLLER_KEYS)
        self._poller = Poller(self.group.operator, self.group.tls)
        lab.last_checks.append(self._poller.close)
        self.agents = [self._start_agent(name, server) for name, servers in self.clusters.items() for server in servers]
        for agent in self.agents:
            agent.server.wait_ready()
            agent.wait_ready()
        self.hosts[0].pause()  # The first time is slow, because it collects the processes.
        self.hosts[0].resume()
        self.group.start()
        for program in (*self.group, self.pooler):
            prefer(program.process.pid)
        for name in self.clusters:
            self._adopt(name)
        self.wait_healthy()

    def _start_servers(self, name: str, port: int) -> list[Any]:
        servers = [postgres.Postgres(share(host, name, port), small_template()) for host in self.hosts]
        for server in servers:
            if server is servers[0]:
                settings = "synchronous_standby_names = 'ANY 1 (pg2, pg3)'\n"
            else:
                settings = f"primary_conninfo = '{postgres.standby_source(server.host.lab, servers[0], server.name)}'\n"
                (server.data / "standby.signal").touch()
            (server.data / "postgresql.auto.conf").write_text(settings)
            with open(server.data / "postgresql.conf", "a", encoding="utf-8") as file:
                file.write(f"port = {port}\ncluster_name = '{server.name}'\n{postgres.STANDBY_SETTINGS}")
            server.start(wait=False)
        return servers

    def _route_databases(self) -> dict[str, Any]:
        """Give each cluster a database of its name, in a file of its own. Returns the entry for `hooks`."""
        directory, includes = self.pooler.host.directory, ""
        for name, (primary, *_) in self.clusters.items():
            path = directory / name / "databases.ini"
            path.parent.mkdir()
            path.write_text(f"{name} = host={primary.address} port={primary.port} dbname=app\n")
            includes += f"%include {path}\n"
        self.pooler.databases.write_text(includes)
        primary.wait_ready()
        self.pooler.use_secrets_of(primary)
        hook = self.pooler.hook(local=True)
        hook["env"]["PGBOUNCER_INI"] = f"{directory}/{{cluster}}/databases.ini"
        return dict(hook)

    def _start_agent(self, cluster: str, server: Any) -> agents.Agent:
        agents.issue(self.group.tls, [host.name for host in self.hosts], cluster)
        number = server.port - FIRST_PORT
        agent = agents.Agent(server, self.group.tls, cluster, listen=f"{server.address}:{FIRST_AGENT_PORT + number}",
                             log={"level": "info"})
        agent.config["health"]["listen"] = f"{server.address}:{FIRST_HEALTH_PORT + number}"
        agent.start(wait=False)
        return agent

    def _adopt(self, name: str) -> None:
        specification = self.group.specification(*self.clusters[name], cluster=name)
        for node, server in zip(specification["nodes"], self.clusters[name]):
            node["port"] = server.port
            node["host_ops"]["agent_port"] = FIRST_AGENT_PORT + server.port - FIRST_PORT
        path = self.group.operator.directory / f"{name}.yaml"
        path.write_text(json.dumps(specification))
        wait_for(lambda: self.group.cli("apply", "-f", path) or True, f"{name} is applied", every=0.5,
                 tolerates=(Refused,))
        if os.getloadavg()[0] > LOAD_MOST_PER_CORE * (os.cpu_count() or 1):
            raise SystemExit(f"This machine is overloaded with {name} and those before it. Use fewer --clusters.")

    def status(self, name: str) -> Any:
        endpoints = [member.config["api"]["listen"] for member in self.group]
        return self._poller.get(endpoints, f"/v1/clusters/{name}") or self.group.ask("status", name)

    def is_healthy(self, name: str) -> bool:
        status = self.status(name)
        return bool(status["phase"] == "steady" and status["failover_ready"]["ready"] and
                    all(node["role"] == "primary" or node["streaming"] and node["sync"] for node in status["nodes"]))

    def wait_healthy(self) -> None:
        for name in self.clusters:
            wait_for(functools.partial(self.is_healthy, name), f"{name} is healthy", timeout=300, every=0.5)

    def find_primary(self, name: str) -> Any:
        primary = self.status(name)["primary"]
        return next(server for server in self.clusters[name] if server.name == primary)
