"""The haproxy hook, run by an unprivileged user, with configurations and server states that operators have."""
import contextlib
import shutil
import socket

import psycopg2
import pytest
import yaml

from fronts import USER, Hook, connect, example, fixture_front, fixture_trio, is_cut, who  # noqa: F401
from lab import frontends, postgres
from lab.hosts import wait_for

PREAMBLE = """
global
    stats socket {socket} user {user} mode 600 {level}
defaults
    mode tcp
    timeout connect 2s
    timeout client 1h
    timeout server 1h
"""
WRITE = "listen pg_write\n    bind :5000\n    server primary 10.0.1.1:5432\n"
READ = "listen pg_read\n    bind :5001\n    server standby1 10.0.1.2:5432\n"
MAINTENANCE, DISABLED, DRAIN = 0x01, 0x05, 0x08


class Balancer:
    """HAProxy with @proxies as the file that the hook rewrites, and the hook's documented settings."""

    def __init__(self, host, proxies, level="level admin"):
        self.host, self.socket, self.config = host, host.directory / "admin.sock", host.directory / "postgresql.cfg"
        preamble = host.directory / "haproxy.cfg"
        preamble.write_text(PREAMBLE.format(socket=self.socket, user=USER, level=level))
        self.config.write_text(proxies)
        for path in (host.directory, self.config):
            shutil.chown(path, USER, USER)
        self.command = [frontends.program("haproxy"), "-db", "-f", preamble, "-f", self.config]
        self.reload()
        documented = yaml.safe_load(example("haproxy", "hooks:"))["hooks"][0]["env"]
        self.hook = Hook(host, "haproxy", {**documented, "HAPROXY_SOCKET": self.socket, "HAPROXY_CONFIG": self.config})

    def reload(self, *options):
        self.process = self.host.start([*self.command, *options], log="haproxy")
        wait_for(lambda: f"\nPid: {self.process.pid}\n" in self.tell("show info"), "HAProxy answers",
                 tolerates=(FileNotFoundError,))

    def tell(self, command):
        with socket.socket(socket.AF_UNIX) as connection:
            connection.connect(str(self.socket))
            connection.sendall(f"{command}\n".encode())
            return connection.makefile().read()

    def servers(self):
        """Name → address and administrative state."""
        rows = [line.split() for line in self.tell("show servers state").splitlines()[2:] if line]
        return {row[3]: (row[4], int(row[6])) for row in rows}

    def client(self, port=5000):
        return connect(self.host, postgres.dsn(self.host.address, port, "app", "app"))


def test_documented_example_works(trio, front):
    pg1, pg2, pg3 = trio
    balancer = Balancer(front, example("haproxy", "defaults"))
    assert balancer.hook("check", 1, *trio) == ""
    assert "warning: HAProxy sends pg_write/primary to 10.0.1.1:5432, not to pg2" in balancer.hook("check", 1, pg2)
    balancer.hook("switch", 2, pg2, PGREGENT_REPLICAS=f"pg4=:5432 pg3={pg3.address}:5432")  # pg4 has no address.
    assert (who(balancer.client()), who(balancer.client(5001))) == ("pg2", "pg3")


def test_relay_closes_more_sessions_than_fit_on_one_line(trio, front):
    with front.network(), contextlib.ExitStack() as sockets:
        sockets.enter_context(socket.create_server(("127.0.0.1", 5432), backlog=1000))
        balancer = Balancer(front, WRITE.replace("10.0.1.1", "127.0.0.1"))
        clients = [sockets.enter_context(socket.create_connection((front.address, 5000), 30)) for _ in range(600)]
        wait_for(lambda: front.run(["ss", "-Htn", "dport = :5432"]).stdout.count("ESTAB") == 600, "all are relayed")
        balancer.hook("switch", 2, trio[1], HAPROXY_RELAY=1)
        assert {client.recv(1) for client in clients} == {b""}
    assert who(balancer.client()) == "pg2"


def test_socket_without_admin_level_is_refused(trio, front):
    balancer = Balancer(front, WRITE + READ, level="")
    for event in ("check", "switch"):
        assert "level admin" in balancer.hook(event, 2, trio[1], expect=1)


def test_sections_are_recognised_with_any_indentation(trio, front):
    others = ("  listen other\n    bind :5002\n    server unrelated 10.0.1.3:5432\n",
              "ring logs\n    size 32764\n    server syslog 127.0.0.1:6514\n")
    balancer = Balancer(front, 'listen "pg_write"#a comment\nbind :5000\nserver primary 10.0.1.1:5432\n' +
                        others[0] + READ + others[1])
    balancer.hook("check", 1, *trio)
    balancer.hook("switch", 2, trio[1], trio[0])
    assert [who(balancer.client(port)) for port in (5000, 5001, 5002)] == ["pg2", "pg1", "pg3"]
    assert all(text in balancer.config.read_text() for text in others)


def test_servers_that_the_hook_cannot_move_are_reported(trio, front):
    resolvers = "resolvers dns\n    nameserver local 127.0.0.1:53\n"
    balancer = Balancer(front, WRITE + READ + "backend template\n    server-template db 1 10.0.1.1:5432\n" +
                        "backend named\n    server db localhost:5432 resolvers dns\n" + resolvers)
    for proxies, complaint, code in [("pg_write typo", '"typo"', 1), ("pg_write template", "template/db1", 2),
                                     ("pg_write named", "resolvers", 2)]:
        for event in ("check", "switch"):
            assert complaint in balancer.hook(event, 1, *trio, expect=code, HAPROXY_PRIMARY=proxies)
    balancer.config.write_text(WRITE + "    server added 10.0.1.1:5432\n" + READ)
    assert "Reload HAProxy" in balancer.hook("check", 1, *trio, expect=1)


def test_disabled_and_draining_servers_stay_so(trio, front):
    pg1, pg2, pg3 = trio
    balancer = Balancer(front, WRITE + "    server spare 10.0.1.1:5432 disabled\n" + READ)
    writer = balancer.client()
    balancer.tell("set server pg_write/primary state drain; set server pg_read/standby1 state maint")
    balancer.hook("replicas", 1, pg1, pg3)
    assert who(writer) == "pg1"
    assert balancer.servers() == {"primary": (pg1.address, DRAIN), "spare": (pg1.address, DISABLED),
                                  "standby1": (pg3.address, MAINTENANCE)}
    balancer.hook("switch", 2, pg2, pg3)
    with pytest.raises(psycopg2.OperationalError):
        who(writer)
    assert balancer.servers() == {"primary": (pg2.address, DRAIN), "spare": (pg2.address, DISABLED),
                                  "standby1": (pg3.address, MAINTENANCE)}
    balancer.tell("set server pg_write/primary state maint")
    balancer.hook("replicas", 2, pg2, pg3)
    assert balancer.servers()["primary"] == (pg2.address, MAINTENANCE)
    balancer.hook("switch", 2, pg2, pg3)  # For a switch, this is a move that was interrupted.
    assert who(balancer.client()) == "pg2"


def test_standbys_come_and_go_without_server_lines(trio, front):
    pg1, pg2, pg3 = trio
    documented = example("haproxy", "defaults")
    balancer = Balancer(front, documented + "\n# Another service\nlisten other\n    bind :5002\n")
    hook = balancer.hook
    hook("replicas", 1, pg1, pg2)
    hook("replicas", 1, *trio)
    readers = [balancer.client(5001) for _ in range(2)]
    assert {who(reader) for reader in readers} == {"pg2", "pg3"}
    assert (f"{documented}    server pgregent_pg2 10.0.1.2:5432 check inter 1s\n"
            "    server pgregent_pg3 10.0.1.3:5432 check inter 1s\n\n# Another") in balancer.config.read_text()

    balancer.reload("-sf", str(balancer.process.pid))
    assert set(balancer.servers()) == {"primary", "pgregent_pg2", "pgregent_pg3"}
    assert hook("check", 1, *trio) == ""
    assert hook("replicas", 1, *trio, HAPROXY_SITE="west", PGREGENT_REPLICA_SITES="pg2=east pg3=west") == ""
    assert set(balancer.servers()) == {"primary", "pgregent_pg3"}
    hook("replicas", 1, pg1)
    assert set(balancer.servers()) == {"primary", "pgregent_pg1"}
    assert who(balancer.client(5001)) == "pg1"


@pytest.mark.parametrize("lines", [READ, READ.rpartition("    server")[0]], ids=["own line", "added"])
def test_session_on_a_standby_that_left_has_a_grace_period(trio, front, lines):
    pg1, pg2, pg3 = trio
    balancer = Balancer(front, WRITE + lines)
    hook = balancer.hook
    hook.env["HAPROXY_DRAIN_SECONDS"] = 2
    hook("replicas", 1, pg1, pg3)
    staying = balancer.client(5001)
    hook("replicas", 1, pg1, pg2)  # pg3 leaves, and is back in time.
    leaving = balancer.client(5001)
    hook("replicas", 1, pg1, PGREGENT_REPLICAS=f"pg2=no..name:5432 pg3={pg3.address}:5432")
    assert {line.split()[-1] for line in next(front.directory.glob("*.sessions")).read_text().splitlines()} == {"0"}
    hook("replicas", 1, pg1, pg3)
    assert (who(staying), who(leaving), who(balancer.client(5001))) == ("pg3", "pg2", "pg3")
    wait_for(lambda: is_cut(leaving), "the grace period ends", every=0.1)
    wait_for(lambda: len(balancer.servers()) == 2, "no server is left for pg2")
    assert who(staying) == "pg3"


def test_server_that_haproxy_cannot_add_at_run_time_waits_for_a_reload(trio, front):
    balancer = Balancer(front, WRITE + READ + "    balance static-rr\n")
    assert "Reload HAProxy" in balancer.hook("switch", 2, *trio)
    assert balancer.hook("check", 2, *trio).startswith("warning: the hook could not add pg_read/pgregent_pg3")
    balancer.reload("-sf", str(balancer.process.pid))
    assert balancer.hook("check", 2, *trio) == ""
