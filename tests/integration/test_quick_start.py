"""Follows docs/quick-start.md word for word on three machines, with the built package, and loses the primary's host."""
import psycopg2
import pytest

import pools
from lab import postgres
from lab.guides import check_output, outputs
from lab.installation import PASSWORD, POOLED_DSN, Installation, ask, commands
from lab.installation import PAGE, TOKEN, follow  # noqa: F401  Other scripts import them from here.
from lab.machines import wait_without_drift
from lab.waits import NotYet, wait_for


def check_poolers(client, machines, dsn):
    """Each has a write pool and a read pool, and a certificate for its address."""
    ca = client.directory / "server-ca.crt"
    ca.write_text(machines[0].path("/etc/pgregent/tls/server-ca.crt").read_text())
    for machine in machines:
        own = f"{dsn} host={machine.address} sslmode=verify-full sslrootcert={ca}"
        wait_for(lambda own=own: ask(client, own, "SELECT NOT pg_is_in_recovery()"), f"{machine.name} has a write pool")
        wait_for(lambda own=own: ask(client, f"{own} dbname=app_ro", "SELECT pg_is_in_recovery()"),
                 f"{machine.name} has a read pool", every=0.2)
        for pool in (own, f"{own} dbname=app_ro"):  # The servers end the sessions of a pooler whose host is lost.
            assert ask(client, pool, "SHOW tcp_keepalives_idle") == "10"


def check_without_warnings(machine):
    output = machine.run("pgregent check main")
    # The last PostgreSQL 13 in Debian's main archive has a defect of which `check` is right to warn.
    expected = output.count("this minor release can acknowledge") if postgres.version() == "13" else 0
    if f" {expected} warnings" not in output:
        raise NotYet(output)
    return True


def check_security(client, machines, dsn):
    db1 = machines[0]
    assert db1.value("SELECT count(*) FROM pg_stat_ssl JOIN pg_stat_activity USING (pid)"
                     " WHERE client_addr IS NOT NULL AND NOT ssl") == 0
    assert db1.value("SELECT count(*) FROM pg_authid WHERE rolname ~ '^pgregent' AND rolpassword ~ '^SCRAM'") == 3
    if int(postgres.version()) >= 14:  # Before, createuser makes an MD5 password, and init says so.
        methods = db1.sql("SELECT DISTINCT auth_method FROM pg_hba_file_rules WHERE type = 'hostssl'")
        assert methods == [("scram-sha-256",)]
    db1.sql(f"ALTER ROLE postgres PASSWORD '{PASSWORD}'")
    for machine in machines:
        hello = machine.run("openssl s_client -starttls postgres -brief -connect 127.0.0.1:6432", expect=None)
        assert "prime256v1" in hello, hello
    for change in ("sslmode=disable", "password=wrong", "user=postgres"):
        with pytest.raises(psycopg2.OperationalError):
            ask(client, f"{dsn} {change}", "SELECT 1")
    for machine in machines:
        assert machine.path("/etc/pgregent/ca").exists() == (machine is db1)
        secrets = machine.run("cd /etc/pgregent; stat -c '%n %U %a' *pgpass setup.json tls/*.key").splitlines()
        assert sorted(secrets) == [
            "console.pgpass pgregent 600", "pgpass pgregent 600", "probe-main.pgpass pgregent 600",
            "replication.pgpass postgres 600", "setup.json root 600", "tls/agent.key postgres 600",
            "tls/controller.key pgregent 600", "tls/operator.key root 600", "tls/server.key postgres 600"]
        password = machine.path("/etc/pgregent/pgpass").read_text().strip().rpartition(":")[2]
        assert password not in machine.run("journalctl; cat /var/log/postgresql/*")


def check_the_roles_of_another_cluster_are_restored_harmlessly(primary):
    """Its dump differs from this one's in the keys of the verifiers."""
    query = "SELECT rolname, rolsuper, rolpassword FROM pg_authid WHERE rolname ~ '^pgregent' ORDER BY 1"
    before = primary.sql(query)
    primary.run("cd /; runuser -u postgres -- pg_dumpall --roles-only"
                f" | sed -E \"/^ALTER ROLE pgregent/s/=[^=]*=:[^=]*=';/=\\${'A' * 43}=:{'A' * 43}=';/\""
                " | runuser -u postgres -- psql -Xq")
    wait_for(lambda: "roles.restored" in primary.run("journalctl -u pgregent-agent"), "the agent's repair", every=0.3)
    assert primary.sql(query) == before
    # A slow restore is reported until it is recognized.
    wait_for(lambda: "replication_login_fails" not in primary.run("pgregent status --json"), "it has passed", every=0.3)


def check_a_forgotten_passfile_is_noticed(primary):
    verifier = primary.value("SELECT rolpassword FROM pg_authid WHERE rolname = 'pgregent_replicator'")
    primary.sql("SET password_encryption = 'scram-sha-256'; ALTER ROLE pgregent_replicator PASSWORD 'new'")
    wait_for(lambda: "replication_login_fails" in primary.run("pgregent status --json"), "status reports it", every=0.3)
    assert primary.status()["failover_ready"]["state"] == "limited"
    assert "replication.pgpass" in primary.run("pgregent switchover --yes", expect=3)
    primary.sql(f"ALTER ROLE pgregent_replicator PASSWORD '{verifier}'")
    wait_for(lambda: "replication_login_fails" not in primary.run("pgregent status --json"), "it has passed", every=0.3)


@pytest.mark.main
@pytest.mark.versions
@pytest.mark.own_version
def test_quick_start_leads_to_a_cluster_that_survives_a_host(lab):
    assert len(commands()) <= 10
    site = Installation(lab, version=postgres.version(), typed=True)
    db1, db2, _ = machines = site.machines
    assert "can fail over now: yes" in site.last_output
    check_output(*outputs("quick-start.md", "Set up the hosts"), site.last_output)
    wait_for(lambda: check_without_warnings(db1), "a check that finds nothing", every=1)
    assert len(db1.status()["controllers"]) == 3
    frontends = db1.status()["path"]["frontends"]
    assert [(it["state"], it["user"]) for it in frontends] == [("working", "pgregent_probe")] * 3
    assert db1.status()["direct_route"]["state"] == "working"
    assert db2.path(f"{db2.data}.before-pgregent/PG_VERSION").exists()

    check_poolers(site.application, machines, POOLED_DSN)
    check_security(site.application, machines, POOLED_DSN)
    pools.check_nothing_is_in_the_databases(db1)

    client = site.client()
    pools.check_a_misspelt_setting_is_not_loaded(site, db1)
    pools.check_changes_reach_every_pooler(site, db1)
    pools.check_a_password_that_is_set_again_strands_no_client(site, db1)
    check_the_roles_of_another_cluster_are_restored_harmlessly(db1)
    check_a_forgotten_passfile_is_noticed(db1)
    assert client.failures() == []
    assert site.wait_healthy(can_fail_over=True) is db1
    with site.without_power(db1):
        client.wait_write(other_than=db1.address)
    primary = site.wait_healthy(can_fail_over=True)
    assert primary is not db1
    wait_without_drift(primary)
    check_poolers(site.application, machines, POOLED_DSN)
    client.wait_write(primary.address)
    verdict = site.verdict()
    assert verdict.sound, verdict
