"""Rules, settings and pool sizes, as the clients of an installation meet them."""
import concurrent.futures
import contextlib
import json
import re
import select

import psycopg2
import pytest
import yaml

import pools
from lab.hosts import Lab
from lab.installation import DSN, PASSWORD, POOLED_DSN, Installation, ask
from lab.machines import Machine
from lab.waits import wait_for

pytestmark = pytest.mark.independent


@pytest.fixture(name="site", scope="module")
def fixture_site():
    with Lab() as lab:
        yield Installation(lab)


def connect(host, dsn):
    with host.network():
        connection = psycopg2.connect(f"{dsn} connect_timeout=20")
    connection.autocommit = True
    return connection


def answers(site, options="", query="SELECT 'admitted'", host=None):
    """Those of a new client on the direct route and at each PgBouncer. Without a @query it only logs in."""
    found = set()
    for dsn in (DSN, *(f"{POOLED_DSN} host={machine.address}" for machine in site.machines)):
        try:
            if query:
                found.add(ask(host or site.application, f"{dsn} connect_timeout=20 {options}", query))
            else:
                connect(host or site.application, f"{dsn} {options}").close()
                found.add("admitted")
        except psycopg2.OperationalError as error:
            found.add("refused" if re.search("reject|no pg_hba|permission denied", str(error)) else str(error))
    return found


def wait_answer(site, wanted, *arguments):
    wait_for(lambda: answers(site, *arguments) == {wanted}, f"{arguments} gives {wanted} on both routes", every=0.3)


def create_role(site, name):
    pools.run_each(site.machines[0], f"CREATE ROLE {name} LOGIN PASSWORD '{PASSWORD}'")
    wait_answer(site, "admitted", f"user={name}")


def test_a_declared_change_is_in_effect_on_both_routes(site):
    db1, barred = site.machines[0], site.lab.host("barred", "10.0.9.9")
    assert answers(site, host=barred) == {"admitted"}
    db1.run(f"pgregent config set timezone=Asia/Tokyo pgbouncer.max_client_conn=10000"
            f" --hba 'host app all {barred.address}/32 reject'")
    assert answers(site, host=barred) == {"refused"}
    assert answers(site, query="SHOW timezone") == {"Asia/Tokyo"}
    with pytest.raises(psycopg2.OperationalError, match="rejected"):
        connect(barred, f"{POOLED_DSN} dbname=app_ro")
    for machine in site.machines:
        assert "max_client_conn|10000|" in machine.run(
            "cd /; runuser -u postgres -- psql -XAt -p 6432 -U pgbouncer pgbouncer -c 'SHOW CONFIG'")
        limits = machine.run("cat /proc/$(systemctl show -P MainPID pgbouncer)/limits")
        assert int(re.search(r"open files +(\d+)", limits)[1]) > 10000


def test_a_change_that_cannot_work_is_refused(site):
    db1 = site.machines[0]
    before = db1.run("pgregent config get")
    db1.sql(f"SET password_encryption = md5; CREATE ROLE legacy LOGIN PASSWORD '{PASSWORD}'")
    for dsn in (DSN, POOLED_DSN):
        with contextlib.closing(connect(site.application, dsn)):
            assert "app from 10.0.3.1" in db1.run("pgregent config set --hba 'host all all 10.0.3.0/24 reject'",
                                                  expect=3)
    for change, cause in (("--hba 'host app all 10.0.0.0/24 reject'", "keeps the PgBouncer at 10.0.0.11"),
                          ("--hba 'host all all a.test reject'", "pgregent_probe from"),
                          ("--hba 'host all legacy 10.0.3.0/24 md5'", "MD5 password"),
                          ("pgbouncer.max_client_conn=10k", "whole number"),
                          ("pgbouncer.max_pool_size=200", "would have 78"),
                          ("pgbouncer.access=open --node db2", "one node")):
        assert cause in db1.run(f"pgregent config set {change}", expect=3)
    assert "cannot apply the rule" in db1.run("pgregent config set --dry-run --hba 'host all all a.test scram-sha-256'")
    assert db1.run("pgregent config get") == before


def test_changes_on_the_primary_reach_the_poolers(site):
    db1 = site.machines[0]
    create_role(site, "clerk")
    db1.sql("CREATE ROLE former; ALTER ROLE clerk SET work_mem = '7MB'")
    db1.run(f"sed -i '1i host app_ro clerk all reject' {db1.etc}/pg_hba.conf")
    db1.run(f"sed -i '1i host all +former 10.0.3.0/24 reject' {db1.etc}/pg_hba.conf; systemctl reload {db1.unit}")
    wait_answer(site, "7MB", "user=clerk", "SHOW work_mem")
    assert answers(site, "user=clerk dbname=postgres") == {"admitted"}
    db1.sql("REVOKE CONNECT ON DATABASE postgres FROM PUBLIC")
    wait_answer(site, "refused", "user=clerk dbname=postgres", None)
    with pytest.raises(psycopg2.OperationalError, match="rejected"):
        connect(site.application, f"{POOLED_DSN} user=clerk dbname=app_ro")
    db1.run(f"sed -i 1d {db1.etc}/pg_hba.conf; systemctl restart pgregent-agent")  # The server keeps the rule.
    db1.sql("GRANT former TO clerk")
    wait_answer(site, "refused", "user=clerk", None)


def apply_spec(machine, spec):
    machine.run("pgregent apply -f - --yes", json.dumps(spec))


def test_the_lists_are_read_only_after_a_change(site):
    db1, db2 = site.machines[:2]
    create_role(site, "visitor")
    spec = yaml.safe_load(db1.run("pgregent spec 2>/dev/null"))
    apply_spec(db1, {**spec, "detection": {**spec.get("detection", {}), "write_probe": "on_demand"}})

    def is_listed(machine):
        return verifier in machine.path("/etc/pgbouncer/userlist.txt").read_text()

    def count(statement):
        return db2.path(db2._log).read_text().count(f"STATEMENT:  EXECUTE {statement}")

    verifier = db1.value("SELECT rolpassword FROM pg_authid WHERE rolname = 'visitor'")
    db2.sql("ALTER SYSTEM SET log_statement_stats = on; SELECT pg_reload_conf()")  # Probes evade log_statement.
    db1.sql("CREATE TABLE unrelated (i int)", "app")
    wait_for(lambda: db1.sql("INSERT INTO unrelated VALUES (1) RETURNING i", "app") and count("digest") >= 3,
             "the agent has seen three writes", every=0.3)
    assert count("catalogs") == 0
    db2.sql("ALTER SYSTEM RESET log_statement_stats; SELECT pg_reload_conf()")

    # No write marks the moment at which it expires.
    db1.sql("DO $$ BEGIN EXECUTE format('ALTER ROLE visitor VALID UNTIL %L', now() + '3 s'); END $$")
    wait_for(lambda: not any(map(is_listed, site.machines)), "the expired password is barred", timeout=8, every=0.3)
    db1.sql("ALTER ROLE visitor VALID UNTIL 'infinity'")
    wait_for(lambda: all(map(is_listed, site.machines)), "it is listed again", every=0.3)
    apply_spec(db1, spec)


def test_a_role_that_has_reached_its_limit_frees_connections_and_keeps_its_clients(site):
    db1 = site.machines[0]
    create_role(site, "limited")
    db1.sql("ALTER ROLE limited CONNECTION LIMIT 5")

    def sessions():
        return db1.value("SELECT count(*) FROM pg_stat_activity WHERE usename = 'limited'")

    wait_for(lambda: sessions() == 0, "the connections from before the limit are closed", every=0.3)
    with contextlib.ExitStack() as stack, concurrent.futures.ThreadPoolExecutor(10) as threads:
        clients = [stack.enter_context(contextlib.closing(connect(site.application, f"{POOLED_DSN} user=limited")))
                   for _ in range(10)]
        list(threads.map(lambda client: client.cursor().execute("SELECT pg_sleep(0.5)"), clients))
        wait_for(lambda: sessions() < 5, "a direct client has room", every=0.3)
        for client in clients:
            client.cursor().execute("SELECT 1")


def test_one_application_uses_most_of_the_server_and_yields_to_another(site):
    db1, stopped = site.machines[0], []
    create_role(site, "second")

    def work(connection):
        with contextlib.closing(connection):
            while not stopped:
                connection.cursor().execute("SELECT pg_sleep(0.5)")

    def sessions(role):
        return db1.value(f"SELECT count(*) FROM pg_stat_activity WHERE usename = '{role}'")

    with concurrent.futures.ThreadPoolExecutor(110) as threads:
        try:
            clients = [threads.submit(work, connect(site.application, POOLED_DSN)) for _ in range(65)]
            wait_for(lambda: sessions("app") >= 60, "one pool has most connections", every=0.5)
            dsn = f"{POOLED_DSN} host={site.machines[1].address} user=second"
            clients += [threads.submit(work, connect(site.application, dsn)) for _ in range(45)]
            wait_for(lambda: sessions("second") >= 30, "the pool of another host has its share", every=0.5)
        finally:
            stopped.append(True)
    assert [client.exception() for client in clients if client.exception()] == []
    assert not re.search("too many clients|slots are reserved", db1.run("cat /var/log/postgresql/*"))


@pytest.mark.on_request
def test_an_agent_that_has_missed_a_new_password_disconnects_only_that_role(site):
    db1, _, db3 = site.machines
    for name in ("leaked", "unchanged"):
        create_role(site, name)
    dsn = f"{POOLED_DSN} host={db3.address}"
    with contextlib.closing(connect(site.application, f"{dsn} user=leaked")) as old, \
            contextlib.closing(connect(site.application, f"{dsn} user=unchanged")) as bystander:
        db3.run("systemctl stop pgregent-agent")
        pools.run_each(db1, "ALTER ROLE leaked PASSWORD 'new'")
        written = db1.value("SELECT pg_current_wal_lsn()")
        wait_for(lambda: db3.value(f"SELECT (pg_last_wal_replay_lsn() >= '{written}')::int"), "db3 has the change")
        db3.run("systemctl start pgregent-agent")
        wait_for(lambda: select.select([old], [], [], 0)[0], "the client is disconnected", every=0.3)
        with pytest.raises(psycopg2.OperationalError):
            old.cursor().execute("SELECT 1")
        bystander.cursor().execute("SELECT 1")
    wait_answer(site, "admitted", "user=leaked password=new")


@pytest.mark.on_request
def test_a_switchover_of_a_full_server_keeps_pooled_clients_and_room_for_direct_ones(lab):
    site, stopped = Installation(lab), []
    db1, db2, _ = site.machines

    def work(connection):
        with contextlib.closing(connection):
            while not stopped:
                connection.cursor().execute("SELECT pg_sleep(0.3)")

    def wait_for_pool(primary):
        wait_for(lambda: primary.value("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'") > 25,
                 "the pool has grown", every=0.3)

    with contextlib.ExitStack() as stack, concurrent.futures.ThreadPoolExecutor(80) as threads:
        try:
            for _ in range(35):
                stack.callback(connect(site.application, DSN).close)
            clients = [threads.submit(work, connect(site.application, POOLED_DSN)) for _ in range(80)]
            wait_for_pool(db1)
            db1.run("pgregent switchover --to db2 --yes")
            wait_for_pool(db2)
            for _ in range(35):
                stack.callback(connect(site.application, f"{DSN} host={db2.address}").close)
        finally:
            stopped.append(True)
    assert [client.exception() for client in clients if client.exception()] == []


@pytest.mark.on_request
def test_more_pools_than_connections_do_not_fill_the_server(lab):
    site = Installation(lab)
    db1, roles = site.machines[0], [f"tenant{number}" for number in range(110)]
    db1.sql(";".join(f"CREATE ROLE {role} LOGIN PASSWORD '{PASSWORD}'" for role in roles))
    wait_answer(site, "admitted", f"user={roles[-1]}")
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(contextlib.closing(connect(site.application, f"{POOLED_DSN} user={role}")))
                   for role in roles]
        for client in clients * 4:
            client.cursor().execute("SELECT 1")
        assert ask(site.application, DSN, "SELECT 1")
    assert not re.search("too many clients|slots are reserved", db1.run("cat /var/log/postgresql/*"))


@pytest.mark.on_request
def test_init_refuses_a_rule_that_hides_its_lines_and_keeps_an_allow_list(lab):
    db1, client, stranger = Machine(lab, "db1", "10.0.0.11"), lab.host("app", "10.0.3.1"), lab.host("other", "10.0.9.9")
    db1.run("apt install ./pgregent_*.deb pgbouncer", "y\n")
    assert "ANY ADDRESS" in " ".join(db1.run("pgregent init --dry-run").split())
    assert "right of its mask" in db1.run("pgregent init --dry-run --clients 10.0.3.0/2", expect=2)
    db1.run(f"cat >>{db1.etc}/pg_hba.conf", "hostssl app app 10.0.3.0/24 md5\nhost all all all reject\n")
    db1.sql(f"CREATE ROLE app LOGIN PASSWORD '{PASSWORD}'; CREATE DATABASE app OWNER app")
    assert "host all all all reject" in db1.run("pgregent init --yes", expect=3)
    db1.run(f"sed -i '$d' {db1.etc}/pg_hba.conf; pgregent init --yes --network 10.0.0.0/24")
    for dsn in (DSN, POOLED_DSN):
        assert ask(client, f"{dsn} host={db1.address}", "SELECT 1") == 1
        with pytest.raises(psycopg2.OperationalError, match="rejected|no pg_hba"):
            connect(stranger, f"{dsn} host={db1.address}")
