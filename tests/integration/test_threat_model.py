"""Each "cannot" of docs/reference/security.md has a test. Those in no other module run here, on hosts from init."""
import contextlib
import http.client
import json
import re
import socket
import ssl

import psycopg2
import pytest

from lab.controllers import ROOT, Controllers
from lab.hosts import Lab
from lab.installation import PASSWORD, POOLED_DSN, Installation, ask, choose_version
from lab.machines import Machine
from lab.waits import wait_for

TESTS = {
    "read the specification or the history": "test_api_gives_nothing_without_a_certificate",
    "change anything there": "test_api_gives_nothing_without_a_certificate",
    "keep operators or controllers out by occupying connections": "test_strangers_hold_no_port",
    "stop a failover by naming its session like a controller's, or by taking the controllers' advisory lock":
        "test_an_ordinary_role_stops_no_failover_rejoin_or_switchover",
    "escape a revocation": "test_renewal_without_a_leader_escapes_no_revocation",
    "send a Raft message": "test_strangers_cost_one_connection_and_nothing_else",
    "send a request": "test_agent_answers_only_a_controller",
    "change the server": "test_health_port_only_reads",
    "get a bundle without the token": "test_only_the_same_token_gets_an_answer",
    "block the port with idle connections": "test_idle_connections_keep_no_host_from_joining",
    "log in as a superuser or a replication role": "test_privileged_roles_do_not_pass_pgbouncer",
    "use the console, even with its password": "test_console_password_is_valid_only_on_its_host",
    "have pgregent call a function in place of a built-in one": "test_rejoin_calls_no_function_of_an_ordinary_role",
    "act as a controller, an API client or another node": "test_an_agents_certificate_is_nothing_to_a_controller",
    "command another agent": "test_agent_answers_only_a_controller",
    "get the clear password of `pgregent`": "test_server_that_asks_for_the_clear_password_gets_none",
    "read the keys of root or the controller": "test_each_secret_has_one_reader",
    "have a set-up command open a file of root's": "test_plan_refuses_files_of_root_and_warns_of_new_access",
    "get or install a certificate of its choice in a rotation": "test_only_roots_key_of_the_host_gets_certificates",
    "change anything with it": "test_the_certificate_says_who_it_is",
    "change hook commands, which come from local files": "test_specification_takes_no_hook",
    "sign certificates, except on the first host, which has `ca.key`": "test_each_secret_has_one_reader",
    "use its certificates with controllers or agents":
        "test_revoked_certificate_ends_open_streams_and_opens_no_new_one",
    "pass PgBouncer": "test_privileged_roles_do_not_pass_pgbouncer",
    "declare a setting that names a program, a path or a library outside PostgreSQL's own directory, or a rule that "
    "admits a client without proof of identity, unless [agent.yaml](settings.md#settings-that-need-permission) "
    "permits it":
        "test_agent_refuses_or_undoes_a_bad_change",
    "lose an acknowledged commit": "test_r11_lost_primary_is_replaced_and_comes_back_as_a_standby",
}

FUNCTION = """
CREATE FUNCTION public.pg_read_binary_file(text, int, int, bool) RETURNS bytea LANGUAGE plpgsql AS $$
BEGIN
    RAISE LOG 'called by the role %', current_user;
    RETURN pg_catalog.pg_read_binary_file($1, $2::bigint, $3::bigint, $4);
END $$
"""


@pytest.mark.loopback
def test_every_limit_on_the_page_has_a_test():
    cells = re.findall(r"^\| .* \| .* \| (.+) \|$", (ROOT / "docs/reference/security.md").read_text(), re.MULTILINE)[1:]
    assert {claim for cell in cells for claim in cell.split("; ")} == set(TESTS)
    code = "".join(path.read_text() for suffix in ("c", "py") for path in (ROOT / "tests").rglob(f"test_*.{suffix}"))
    assert set(TESTS.values()) - set(re.findall(r"^(?:def|static void) (test_\w+)\(", code, re.MULTILINE)) == set()


def test_rejoin_calls_no_function_of_an_ordinary_role(lab, servers):
    pg1 = servers[0]
    pg1.sql("GRANT CREATE ON SCHEMA public TO PUBLIC")
    pg1.sql(FUNCTION, user="app")
    group = Controllers(lab, count=1, keeps_journal=False, agents=servers)
    group.start()
    group.apply(*servers)
    pg1.crash()
    wait_for(lambda: group.status()["primary"] != "pg1" and group.is_whole(), "pg1 has rejoined", timeout=90, every=0.5)
    for server in servers:
        assert "LOG:  called by" not in (server.host.directory / "postgres.log").read_text(errors="replace")
    group.stop()


def test_plan_refuses_files_of_root_and_warns_of_new_access(lab):
    machine = Machine(lab, "db1", "10.0.0.11", choose_version())
    machine.install()
    machine.sql("CREATE ROLE boss LOGIN PASSWORD 'x' IN ROLE postgres; CREATE ROLE app LOGIN PASSWORD 'x';"
                "CREATE ROLE shipper LOGIN REPLICATION PASSWORD 'x'; ALTER DATABASE postgres SET role = app")
    machine.run(f"echo 'host all all 0.0.0.0/0 trust' >>{machine.etc}/pg_hba.conf")
    plan = json.loads(machine.run("pgregent init --dry-run --output json --network 10.0.0.0/24,203.0.113.0/24"))
    warnings = "\n".join(plan["warnings"])
    assert "password: boss, shipper." in warnings and "host all all 0.0.0.0 trust" in warnings, warnings
    assert re.findall(r"(\S+) is a public subnet", warnings) == ["203.0.113.0/24"]

    machine.run("install -m 600 /dev/null /etc/root-only")
    machine.run("sed -i.old 's|^auth_file.*|auth_file = /etc/root-only|' /etc/pgbouncer/pgbouncer.ini")
    assert "could not read /etc/root-only" in machine.run("pgregent init --yes", expect=3)
    machine.run("mv /etc/pgbouncer/pgbouncer.ini{.old,}")
    machine.run(f"echo \"ident_file = '/etc/root-only'\" >>{machine.etc}/postgresql.conf; "
                f"systemctl restart {machine.unit}")
    assert "could not read /etc/root-only" in machine.run("pgregent init --yes", expect=3)
    machine.run(f"mkdir /srv/roots; echo \"data_directory = '/srv/roots'\" >>{machine.etc}/postgresql.conf")
    assert "/srv/roots, which does not belong to postgres" in machine.run("pgregent init --yes", expect=3)


# --- One installation, which each test leaves as it was

@pytest.fixture(name="site", scope="module")
def fixture_site():
    with Lab() as lab:
        yield Installation(lab)


def password_in(machine, name):
    return machine.path(f"/etc/pgregent/{name}").read_text().strip().rpartition(":")[2]


def refusal(host, dsn):
    with pytest.raises(psycopg2.OperationalError) as caught, host.network():
        psycopg2.connect(dsn)
    return str(caught.value)


def tls_context(machine, pair=None):
    context = ssl.create_default_context(cafile=machine.path("/etc/pgregent/tls/ca.crt"))
    if pair:
        context.load_cert_chain(*(machine.path(f"/etc/pgregent/tls/{pair}.{kind}") for kind in ("crt", "key")))
    return context


def status_of(site, connection, method, path):
    with site.application.network(), contextlib.closing(connection):
        connection.request(method, path)
        return connection.getresponse().status


def test_api_gives_nothing_without_a_certificate(site):
    db1 = site.machines[0]
    connection = http.client.HTTPSConnection(db1.address, 7432, context=tls_context(db1), timeout=20)
    for path in ("", "/spec", "/history", "/hooks"):
        assert status_of(site, connection, "GET", f"/v1/clusters/main{path}") == 403
    for path in ("apply", "clusters/main/pause", "clusters/main/switchover"):
        assert status_of(site, connection, "POST", f"/v1/{path}") == 403
    assert status_of(site, connection, "GET", "/metrics") == 200


def test_health_port_only_reads(site):
    connection = http.client.HTTPConnection(site.machines[0].address, 8008, timeout=20)
    for method, path in ("POST", "/switchover"), ("POST", "/restart"), ("PATCH", "/config"), ("DELETE", "/cluster"):
        assert status_of(site, connection, method, path) == 501


def test_agent_answers_only_a_controller(site):
    _, db2, db3 = site.machines

    def answer_to(pair):
        context = tls_context(db2, pair)
        context.set_alpn_protocols(["pgregent-agent/1"])
        with site.application.network():
            connection = socket.create_connection((db3.address, 7433), timeout=20)
        with (contextlib.suppress(ConnectionError, ssl.SSLError),
              context.wrap_socket(connection, server_hostname="db3.main.pgregent-agent") as client):
            client.sendall(b'{"verb": "unknown", "cluster": "main", "node": "db3"}\n')
            return client.recv(4096)
        return b""

    assert answer_to(None) == b""
    for pair in ("agent", "operator", "controller"):
        answer = json.loads(answer_to(pair))
        assert ("only from the controllers" in answer["output"]) == (pair != "controller"), answer


def test_specification_takes_no_hook(site):
    output = site.machines[0].run("(pgregent spec main; echo 'hooks: [{name: x, command: /bin/true}]') "
                                  "| pgregent apply -f -", expect=3)
    assert 'unknown key "hooks"' in output


def test_each_secret_has_one_reader(site):
    first = site.machines[0]
    find = "cd /etc/pgregent; runuser -u {} -- find . -readable '(' -name '*.key' -o -name '*pgpass' -o -name " \
           "setup.json ')' -printf '%P\\n' 2>/dev/null | sort"
    for machine in site.machines:
        assert machine.run(find.format("postgres")).split() == ["replication.pgpass", "tls/agent.key", "tls/server.key"]
        assert machine.run(find.format("pgregent")).split() == ["console.pgpass", "pgpass", "probe-main.pgpass",
                                                                "tls/controller.key"]
    key = first.path("/etc/pgregent/ca/ca.key").read_text().splitlines()[2]
    for machine in site.others(first):
        machine.run(f"grep -rF -- '{key}' /etc/pgregent", expect=1)


def test_console_password_is_valid_only_on_its_host(site):
    db1, db2, _ = site.machines
    console = "port=6432 dbname=pgbouncer user=pgregent_console"
    own, other = (f"{console} password={password_in(machine, 'console.pgpass')}" for machine in (db1, db2))
    assert "PgBouncer" in ask(db1.host, f"{own} host=127.0.0.1", "SHOW VERSION")
    assert "authentication failed" in refusal(db1.host, f"{other} host=127.0.0.1")
    assert "login rejected" in refusal(db2.host, f"{own} host={db1.address}")
    assert "login rejected" in refusal(db1.host, f"{own} host=127.0.0.1 dbname=app")
    documented = re.search(r"^    (runuser .* pgbouncer)$", (ROOT / "docs/reference/security.md").read_text(),
                           re.MULTILINE)
    assert "PgBouncer" in db1.run(f"cd /; {documented[1]}", "SHOW VERSION;")


def test_privileged_roles_do_not_pass_pgbouncer(site):
    db1, db2, _ = site.machines
    db1.sql(f"ALTER ROLE postgres PASSWORD '{PASSWORD}'; CREATE ROLE later LOGIN PASSWORD '{PASSWORD}'")
    dsn = f"{POOLED_DSN} host={db1.address}"
    wait_for(lambda: ask(db2.host, f"{dsn} user=later", "SELECT true"), "the pooler knows of both changes", every=0.2)
    for user, password in (("postgres", PASSWORD), ("pgregent", password_in(db1, "pgpass")),
                           ("pgregent_replicator", password_in(db1, "replication.pgpass"))):
        login = f"{dsn} user={user} password={password} dbname=postgres"
        assert ask(db2.host, f"{login} port=5432", "SELECT true")
        for host, change in (db2.host, ""), (db1.host, "host=127.0.0.1 dbname=pgbouncer"):
            why = refusal(host, f"{login} {change}")
            assert re.search("authentication failed|login rejected|not allowed|no such user", why), why
    db1.sql("ALTER ROLE postgres PASSWORD NULL; DROP ROLE later")


def test_server_that_asks_for_the_clear_password_gets_none(site):
    """With the method `password`, a client that sent it would be logged in."""
    db1, _, db3 = site.machines
    rules = f"{db3.etc}/pg_hba.conf"
    assert "channel_binding=require" in db3.value("SHOW primary_conninfo").replace("'", "")
    db3.run(f"sed -i.old '1i hostssl all pgregent 10.0.0.0/24 password' {rules}; systemctl reload {db3.unit}")

    def has_locked_all_out():
        ended = db3.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'pgregent'")
        return not ended and "channel binding required" in db1.run("pgregent check main", expect=None)

    wait_for(has_locked_all_out, "no controller logs in", every=0.5)
    assert db3.sql("SELECT pid FROM pg_stat_activity WHERE usename = 'pgregent'") == []
    db3.run(f"mv {rules}.old {rules}; systemctl reload {db3.unit}")
    site.wait_healthy()
