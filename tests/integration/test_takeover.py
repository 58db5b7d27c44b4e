"""`init` and `join` keep the clients of an operator's PgBouncer and certificate working, or say so first."""
import shutil
import subprocess

import pytest

from lab import postgres
from lab.hosts import wait_for
from lab.machines import Machine, wait_until_healthy
from lab.procedures import STANDBY
from test_quick_start import TOKEN

SERVER = r"""
printf "listen_addresses = '*'\nwal_log_hints = on\n" >>{etc}/postgresql.conf
printf 'host replication shipper 10.0.0.0/24 scram-sha-256\nhostssl app app 10.0.3.1/32 md5\n' >>{etc}/pg_hba.conf
sed -i '/^local *all *all/s/peer/scram-sha-256/' {etc}/pg_hba.conf
echo '"app" "secret"' >/etc/pgbouncer/userlist.txt
systemctl restart {unit}
"""
POOLER = """
cat >/etc/pgbouncer/pgbouncer.ini <<'END'
[databases]
app = {entry}
[pgbouncer]
listen_addr = *
auth_type = scram-sha-256
auth_file = /etc/pgbouncer/userlist.txt
pool_mode = transaction
{setting}
END
"""
LOCAL_POOLER = POOLER.format(entry="host=127.0.0.1", setting="") + "systemctl restart pgbouncer"
DATA = """
SET password_encryption = 'scram-sha-256';
CREATE ROLE shipper LOGIN REPLICATION PASSWORD 'secret';
CREATE ROLE app LOGIN PASSWORD 'secret';
CREATE DATABASE app OWNER app;
"""
OWN_CERTIFICATE = """
printf "ssl = on\\nssl_cert_file = '/etc/own.crt'\\nssl_key_file = '/etc/own.key'\\n" >>{etc}/postgresql.conf
systemctl reload {unit}
"""
GIVEN = "--server-cert /etc/own.crt --server-key /etc/own.key"


def openssl(lab, name, *options):
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                    "-subj", f"/CN={name}", "-out", f"{name}.crt", "-keyout", f"{name}.key", *options],
                   cwd=lab.directory, check=True, capture_output=True)


def issue(lab, machine, address):
    openssl(lab, machine.name, "-CA", "own-ca.crt", "-CAkey", "own-ca.key", "-addext", f"subjectAltName=IP:{address}")
    for suffix in ("crt", "key"):
        shutil.copy(lab.directory / f"{machine.name}.{suffix}", machine.path(f"/etc/own.{suffix}"))
    machine.run("chown postgres /etc/own.*")


def boot(lab, count):
    """The first one is a primary with a certificate of the operator's CA. The others have one that is not in use."""
    machines = [Machine(lab, f"db{number}", f"10.0.0.{10 + number}") for number in range(1, count + 1)]
    openssl(lab, "own-ca")
    for machine in machines:
        issue(lab, machine, machine.address)
        machine.run(SERVER.format(**vars(machine)))
        machine.install()
    machines[0].run(OWN_CERTIFICATE.format(**vars(machines[0])))
    machines[0].sql(DATA)
    return machines


def ask(client, dsn, query):
    done = client.run([postgres.program("psql"), "-XAtqc", query, f"{dsn} user=app password=secret connect_timeout=3"])
    return (done.stdout + done.stderr).strip()


def plan_with(machine, entry, setting="", expect=0):
    return machine.run(POOLER.format(entry=entry, setting=setting) + "pgregent init --dry-run", expect=expect)


def check_logins(db1):
    assert "console with a password" in plan_with(db1, "host=127.0.0.1", "auth_type = cert", expect=3)
    assert "app_ro will lead to the standbys" in plan_with(db1, "host=127.0.0.1\napp_ro = host=127.0.0.1 dbname=app")
    assert "no line would apply" in plan_with(db1, "host=127.0.0.1", "server_tls_sslmode = disable", expect=3)
    db1.run(f"sed -i '1i host app +app 127.0.0.1/32 trust' {db1.etc}/pg_hba.conf")
    assert "Line 1 of pg_hba.conf admits it by trust" in plan_with(db1, "host=localhost user=app password=x", expect=3)
    assert "Move PgBouncer's entries app" in plan_with(db1, "host=localhost user=app password=secret")
    db1.run(f"sed -i '1c host all app 10.0.0.0/24 reject' {db1.etc}/pg_hba.conf")
    assert "from 10.0.0.11 above line 1" in plan_with(db1, "host=127.0.0.1", expect=3)
    db1.run(f"sed -i '1c local all app reject' {db1.etc}/pg_hba.conf")
    assert "but admits them from 10.0.0.11: app." in plan_with(db1, "host=/run/postgresql")
    db1.run(f"sed -i 1d {db1.etc}/pg_hba.conf")

    refusal = plan_with(db1, "host=/run/postgresql auth_user=postgres", expect=3)
    assert "log in as postgres" in refusal and "into /etc/pgbouncer/userlist.txt" in refusal
    db1.sql("SET password_encryption = 'scram-sha-256'; ALTER ROLE postgres PASSWORD 'other'")
    db1.run("""echo '"postgres" "other"' >/etc/pgbouncer/userlist.txt; systemctl restart pgbouncer""")


def check_consumer_is_no_standby(db1):
    db1.run("mkdir /tmp/wal; systemd-run --unit receiver "
            "pg_receivewal -D /tmp/wal -d 'host=10.0.0.11 user=shipper password=secret'")
    wait_for(lambda: db1.sql("SELECT 1 FROM pg_stat_replication WHERE state = 'streaming'"), "it streams", every=0.2)
    db1.run("ip address add 10.9.0.1/24 dev lo")
    init = "pgregent init --dry-run --address 10.9.0.1 --no-pgbouncer"
    assert "The standby at" not in db1.run(init)  # `join` admits it.
    db1.sql("ALTER SYSTEM SET synchronous_standby_names = '*'")  # Now no controller manages db1 until it has joined.
    db1.sql("SELECT pg_reload_conf()")
    wait_for(lambda: db1.sql("SELECT 1 FROM pg_stat_replication WHERE sync_state = 'sync'"), "commits wait", every=0.2)
    plan = db1.run(init)
    assert "The standby at 10.0.0.12" in plan and "The standby at 10.0.0.11" not in plan
    db1.sql("ALTER SYSTEM RESET synchronous_standby_names")
    db1.sql("SELECT pg_reload_conf()")
    db1.run("ip address del 10.9.0.1/24 dev lo; systemctl stop receiver")


def check_certificates(lab, db2, token):
    def plan(options, expect=0):
        return db2.run(f"pgregent join --dry-run {options}", typed=token, expect=expect)

    assert "verify-full fail.\n  HINT: Pass --server-cert" in plan("")
    assert "verify-full" not in plan(GIVEN)
    assert "expected both" in plan("--server-cert /etc/own.crt", expect=2)
    assert "cannot read the certificate's key" in plan("--server-cert /etc/own.crt --server-key /etc/own.crt", expect=3)
    issue(lab, db2, "10.0.0.11")
    assert "does not name 10.0.0.12" in plan(GIVEN)
    db2.path("/etc/own.key").chmod(0o644)
    assert "is open to other users" in plan(GIVEN, expect=3)


def test_survey_finds_the_clients_that_would_break(lab):
    db1, db2 = boot(lab, 2)
    check_logins(db1)
    db2.run(STANDBY.format(**vars(db2)))
    wait_for(lambda: db1.sql("SELECT 1 FROM pg_stat_replication WHERE replay_lsn > '0/0'"), "a standby", every=0.2)
    check_consumer_is_no_standby(db1)
    db2.run(LOCAL_POOLER)
    plan = db1.run("pgregent init --dry-run")
    assert "keep leading to this host's server" in plan and "Move PgBouncer" not in plan, plan

    db1.run(f"echo 'host all other 10.0.4.0/24 md5' >>{db1.etc}/pg_hba.conf")
    token = TOKEN.search(db1.run("pgregent init --yes --pgbouncer-follows"))[1]
    assert ask(lab.host("client", "10.0.3.1"), "host=10.0.0.11 port=6432", "SELECT inet_server_addr()") == "10.0.0.11"
    plan = db2.run("pgregent join --dry-run", typed=token)
    assert "keep leading to this host's server" in plan and "host all other 10.0.4.0/24 md5" in plan, plan
    check_certificates(lab, db2, token)


@pytest.mark.on_request
@pytest.mark.timeout(600)
def test_balancer_over_poolers_and_own_certificates_outlast_switchover_and_failover(lab):
    machines = db1, db2, db3 = boot(lab, 3)
    db2.run(STANDBY.format(**vars(db2)) + OWN_CERTIFICATE.format(**vars(db2)))
    for machine in machines:
        machine.run(LOCAL_POOLER)
    client, balancer = lab.host("client", "10.0.3.1"), lab.host("balancer", "10.0.2.1")
    config = "defaults\n mode tcp\n timeout connect 2s\n timeout client 1h\n timeout server 1h\n"
    for path, port in (("primary", 5000), ("replica", 5001)):
        config += f"listen {path}\n bind *:{port}\n option httpchk OPTIONS /{path}\n"
        config += "".join(f" server {it.name} {it.address}:6432 check port 8008 inter 500ms\n" for it in machines)
    (balancer.directory / "haproxy.cfg").write_text(config)
    balancer.start(["haproxy", "-db", "-f", balancer.directory / "haproxy.cfg"], log="haproxy")
    token = TOKEN.search(db1.run("pgregent init --yes"))[1]
    db2.run("pgregent join --yes", typed=token)
    db3.run(f"pgregent join --yes {GIVEN}", typed=token)
    for machine in machines:
        machine.sql(f"ALTER SYSTEM SET work_mem = '{machine.name[-1]}MB'; SELECT pg_reload_conf()")

    def expect(primary, *standbys):
        def places(port):
            query = "SELECT current_setting('work_mem'), pg_is_in_recovery()"
            return {ask(client, f"host={balancer.address} port={port}", query) for _ in range(4)}
        wait_for(lambda: places(5000) == {f"{primary.name[-1]}MB|f"}, f"writes go to {primary.name}", every=0.5)
        wait_for(lambda: places(5001) == {f"{it.name[-1]}MB|t" for it in standbys}, "reads go to standbys", every=0.5)
        assert ask(client, f"host={balancer.address} port=5000", "CREATE TABLE t (); DROP TABLE t") == ""
        verified = f"host={primary.address} sslmode=verify-full sslrootcert={lab.directory}/own-ca.crt"
        assert ask(client, verified, "SELECT pg_is_in_recovery()") == "f"

    wait_until_healthy(db1, machines)
    expect(db1, db2, db3)
    db1.run("pgregent switchover main --to db3 --wait")
    wait_until_healthy(db1, machines)
    expect(db3, db1, db2)
    db3.power_off()
    name = wait_for(lambda: {db1.status()["primary"]} - {"db3"}, "a failover", every=1).pop()
    expect(*((db1, db2) if name == "db1" else (db2, db1)))
