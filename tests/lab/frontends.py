"""What stands between clients and servers: PgBouncer and HAProxy, each on a host of its own.

    pooler = PgBouncer(lab.host("pooler", "10.0.2.1"), pg1)
    writer = Writer(client, pooler.dsn())

hook() is the entry for pgregent.yaml that keeps them on the primary.

Set PGREGENT_FRONTENDS to a Debian release to use its PgBouncer and HAProxy; `tools/frontends RELEASE` unpacks them.
"""
import contextlib
import itertools
import os
import pathlib
import shutil
import signal
import socket
import types

import psycopg2

from lab import loopback, postgres
from lab.hosts import wait_for

SCRIPTS = pathlib.Path(__file__).resolve().parents[2] / "hooks/scripts"

POOLER = """
[databases]
%include {databases}
[pgbouncer]
listen_addr = {address}
listen_port = {port}
unix_socket_dir = {directory}
auth_type = scram-sha-256
auth_file = {directory}/users.txt
admin_users = pgregent
pool_mode = transaction
server_login_retry = 0.2
"""

SUPERVISOR = """
config=$1
shift
while :; do
    "$@"
    [ $? = 1 ] || "$0" "$config"
    sleep 0.3
done
"""

BALANCER = """
global
    stats socket {directory}/admin.sock mode 600 level admin
defaults
    mode tcp
    timeout connect 2s
    timeout client 1h
    timeout server 1h
listen write
    bind {address}:{port}
    server primary {primary} check inter 500ms
listen read
    bind {address}:{read_port}
"""


def program(name):
    """The installed program, or that of the release named by PGREGENT_FRONTENDS."""
    release = os.environ.get("PGREGENT_FRONTENDS")
    return postgres.CACHE / f"frontends-{release}/usr/sbin" / name if release else name


class Frontend:
    """A program on @host that passes clients on to PostgreSQL. It ends with its host; stop() and start() are for faults."""

    port = None

    def __init__(self, host):
        self.host = host
        self.process = None

    def stop(self):
        self.process.kill()
        self.process.wait()

    def dsn(self, user="app", dbname="app", **options):
        return postgres.dsn(self.host.address, self.port, user, dbname, **options)

    def _hook(self, name, events, local=False, **settings):
        """Unless @local, run by the leader, which reaches this host as it would over ssh."""
        ssh = {} if local else {"HOOK_SSH": self.host.lab.ssh, f"{name.upper()}_SSH": self.host.address}
        return {"name": name, "command": str(SCRIPTS / name), "events": events,
                "env": {**ssh, **{f"{name.upper()}_{key}": str(value) for key, value in settings.items()}}}


class PgBouncer(Frontend):
    """Transaction pooling; the database `app` is on the primary. With @standbys, `app_ro` is a read pool on them.

    @owner is the user that the hook runs as, who gets the databases file and its directory. With @server_ca, a
    certificate file, PgBouncer requires TLS to the servers and verifies them. @settings go into [pgbouncer].
    With @gate, the command `pgregent-agent --await-route`, it is started again as by its systemd unit.
    """

    port = loopback.port(6432)

    def __init__(self, host, primary, *standbys, owner=None, server_ca=None, gate=(), **settings):
        super().__init__(host)
        self.has_read_pool = bool(standbys)
        self.databases = host.directory / ("pgregent/databases.ini" if owner else "databases.ini")
        self.databases.parent.mkdir(exist_ok=True)
        entries = {"app": [primary], "app_ro": standbys}
        self.databases.write_text("".join(
            f"{name} = host={','.join(server.address for server in servers)} port={servers[0].port} dbname=app\n"
            for name, servers in entries.items() if servers))
        if owner:
            shutil.chown(self.databases.parent, owner, owner)
            shutil.chown(self.databases, owner, owner)
        if server_ca:
            settings = {"server_tls_sslmode": "verify-ca", "server_tls_ca_file": server_ca, **settings}
        self.config = host.directory / "pgbouncer.ini"
        self.config.write_text(POOLER.format(address=host.listen_address, port=self.port,
                                             directory=host.directory, databases=self.databases) +
                               "".join(f"{name} = {value}\n" for name, value in settings.items()))
        users = host.directory / "users.txt"
        users.write_text("".join(f'"{role}" "{postgres.password(role)}"\n' for role in postgres.ROLES))
        postgres.give(host.directory, users)
        self._gate = gate
        self.start()

    def start(self, wait=True):
        command = [program("pgbouncer"), self.config]
        self.process = self.host.start(["sh", "-c", SUPERVISOR, *command, *self._gate] if self._gate else command,
                                       log="pgbouncer", user=postgres.USER)
        if wait:
            wait_for(lambda: self.console("SHOW VERSION"), "PgBouncer answers")

    def stop(self):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()

    def use_secrets_of(self, server):
        """Its SCRAM secrets, as with auth_query. From a plain password, PgBouncer derives the secret at every login."""
        roles = server.sql("SELECT rolname, rolpassword FROM pg_authid WHERE rolpassword IS NOT NULL")
        (self.host.directory / "users.txt").write_text("".join(f'"{name}" "{secret}"\n' for name, secret in roles))
        self.console("RELOAD")

    def guard(self):
        """The key `pooler` for the agent on its host."""
        return {"routes": str(self.databases), "socket": f"{self.host.directory}/.s.PGSQL.{self.port}"}

    def share_routes(self):
        """With the agent, as `init` does. It steers PgBouncer once the hook's `check` has shared the epochs too."""
        for path, mode in ((self.databases.parent, 0o2750), (self.databases, 0o660)):
            shutil.chown(path, group=postgres.USER)
            path.chmod(mode)

    def add_process(self, name):
        """Start another process on the same port, which needs so_reuseport. Returns its socket directory."""
        directory = self.host.directory / name
        directory.mkdir()
        postgres.give(directory)
        config = directory / "pgbouncer.ini"
        config.write_text(f"%include {self.config}\nunix_socket_dir = {directory}\n")
        self.host.start([program("pgbouncer"), config], log=name, user=postgres.USER)
        wait_for(lambda: self.console("SHOW VERSION", directory), f"PgBouncer {name} answers")
        return directory

    def console(self, command, directory=None):
        """The rows of an administrator's command."""
        connection = psycopg2.connect(host=directory or self.host.directory, port=self.port, dbname="pgbouncer",
                                      user="pgregent", password=postgres.password("pgregent"))
        connection.autocommit = True
        with contextlib.closing(connection), connection.cursor() as cursor:
            cursor.execute(command)
            return cursor.fetchall() if cursor.description else None

    def hook(self, local=False):
        """With @local, the entry for a controller on this host; otherwise the leader comes over ssh."""
        readers = {"READONLY": "app_ro"} if self.has_read_pool else {}
        return self._hook("pgbouncer", ["check", "pause", "switch", "resume", "replicas"], local,
                          INI=self.databases, **readers,
                          ADMIN=f"host={self.host.directory} port={self.port} dbname=pgbouncer user=pgregent "
                                f"password={postgres.password('pgregent')}")


class HAProxy(Frontend):
    """`port` leads to the primary, `read_port` to the standbys in turn."""

    port = loopback.port(5000)
    read_port = loopback.port(5001)

    def __init__(self, host, primary, *standbys):
        super().__init__(host)
        self.config = host.directory / "haproxy.cfg"
        servers = (f"    server standby{number} {standby.address}:{standby.port} check inter 500ms\n"
                   for number, standby in enumerate(standbys, 1))
        self.config.write_text(BALANCER.format(address=host.listen_address, port=self.port, read_port=self.read_port,
                                               directory=host.directory,
                                               primary=f"{primary.address}:{primary.port}") + "".join(servers))
        self.start()

    def start(self):
        self.process = self.host.start([program("haproxy"), "-db", "-f", self.config], log="haproxy")
        wait_for(self._answers, "HAProxy answers")

    def tell(self, command):
        """The answer to an administrator's command."""
        with socket.socket(socket.AF_UNIX) as connection:
            connection.connect(str(self.host.directory / "admin.sock"))
            connection.sendall(f"{command}\n".encode())
            return connection.makefile().read()

    def _answers(self):
        with self.host.network():
            psycopg2.connect(self.dsn()).close()
        return True

    def hook(self):
        return self._hook("haproxy", ["check", "switch", "resume", "replicas"], CONFIG=self.config, PRIMARY="write",
                          READONLY="read", SOCKET=self.host.directory / "admin.sock")


class RelayedPgBouncer(PgBouncer):
    """PgBouncer that reaches the primary through an HAProxy on its host, set up as in the hook pgbouncer-haproxy."""

    def __init__(self, host, primary, **settings):
        header = (SCRIPTS / "pgbouncer-haproxy").read_text().splitlines()
        proxy = itertools.takewhile(lambda line: line.startswith("#   "), header[header.index("#   global"):])
        self.relay_config = host.directory / "haproxy.cfg"
        self.relay_config.write_text(BALANCER.partition("listen")[0].format(directory=host.directory) + "".join(
            line[4:].replace("10.0.1.1", primary.address).replace("/usr/lib/pgregent/hooks", str(SCRIPTS)) + "\n"
            for line in proxy))
        host.start([program("haproxy"), "-db", "-f", self.relay_config], log="haproxy")
        wait_for((host.directory / "admin.sock").exists, "HAProxy listens")
        super().__init__(host, types.SimpleNamespace(address="127.0.0.1", port=5000),
                         **{"server_connect_timeout": 60, **settings})

    def hook(self, local=False):
        relay = self._hook("haproxy", [], local, CONFIG=self.relay_config, PRIMARY="pg_relay",
                           SOCKET=self.host.directory / "admin.sock")
        hook = super().hook(local)
        return {**hook, "name": "relayed", "command": str(SCRIPTS / "pgbouncer-haproxy"),
                "env": {**hook["env"], **relay["env"], "PGBOUNCER_RELAY": "127.0.0.1:5000"}}
