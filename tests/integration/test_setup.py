"""The set-up commands on a cluster that is in use, killed at every step; a fourth host; node add and remove."""
import dataclasses
import json
import os
import re
import signal

import pytest

from lab import postgres
from lab.hosts import process_state, wait_for
from lab.writer import Writer, check
from machines import Machine, wait_until_healthy
from test_quick_start import TOKEN, ask

pytestmark = pytest.mark.sanitized

PRIMARY = r"""
cat >>{etc}/postgresql.conf <<'END'
listen_addresses = '*'
work_mem = '7MB'
max_connections = 120
END
printf '# caf\xe9\nhost replication shipper 10.0.0.0/24 scram-sha-256\n' >>{etc}/pg_hba.conf
echo 'host all banned 0.0.0.0/0 reject' >>{etc}/pg_hba.conf
systemctl restart {unit}
cat >/etc/pgbouncer/pgbouncer.ini <<'END'
[databases]
app = host=127.0.0.1 pool_size=7
reports = host=10.0.0.99 dbname=other
[pgbouncer]
listen_addr = *
listen_port = 6543
auth_type = scram-sha-256
auth_file = /etc/pgbouncer/userlist.txt
admin_users = dba
pool_mode = transaction
logfile = /var/log/postgresql/pgbouncer.log
END
echo '"app" "secret"' >/etc/pgbouncer/userlist.txt
systemctl restart pgbouncer
"""

DATA = """
SET password_encryption = 'scram-sha-256';
CREATE ROLE shipper LOGIN REPLICATION PASSWORD 'secret';
CREATE ROLE app LOGIN PASSWORD 'secret';
CREATE DATABASE app OWNER app;
\\c app
CREATE TABLE ledger (id bigint PRIMARY KEY);
ALTER TABLE ledger OWNER TO app;
"""

STANDBY = """
systemctl stop {unit}
rm -r {data}
echo 'max_connections = 120' >>{etc}/postgresql.conf
echo 'host replication shipper 10.0.0.0/24 scram-sha-256' >>{etc}/pg_hba.conf
echo 'host all banned 0.0.0.0/0 reject' >>{etc}/pg_hba.conf
cd /
runuser -u postgres -- pg_basebackup -d 'host=10.0.0.11 user=shipper password=secret application_name=old_name' \
    -D {data} -R -C -S old_slot -c fast --no-sync
systemctl start {unit}
"""

MOUNT_POINT = """
systemctl stop {unit}
mv {data} /tmp/data
mkdir {data}
mount -t tmpfs tmpfs {data}
cp -a /tmp/data/. {data}
systemctl start {unit}
"""

INIT_POINTS = ["file.setup.json", "ca.drafted", "file.agent.key", "credentials", "file.postgresql.conf", "settings",
               "access", "restart.stopped", "restart", "roles", "probe", "login", "file.pgbouncer.ini",
               "pooler", "pools", "console", "agent", "controller", "node", "endpoints", "routes"]
CLONE_POINTS = ["credentials", "aside.copied", "aside", "clone.copied", "clone", "unpack.moving", "unpack", "access",
                "restart", "controller", "member"]

# Four hosts share one machine's processors.
SLOW_CONTROLLER = r"""
sed -i 's/^    run_on: every/&\n    timeout: 15s/' /etc/pgregent/pgregent.yaml
echo 'raft: {election_timeout: 3s}' >>/etc/pgregent/pgregent.yaml
systemctl restart pgregentd
"""
SLOW_DETECTION = ("pgregent spec main | sed 's/^detection:.*/detection: {timeout: 5s, down_after: 20s, "
                  "storage_hung_after: 30s}/; s/^switchover:.*/switchover: {deadline: 60s, pause_deadline: 30s}/' "
                  "| pgregent apply --force -f -")


def kill_at(machine, points, command):
    """Each run gets a little further than the one before."""
    for point in points:
        machine.run(f"PGREGENT_FAILPOINT=setup.{point}:crash {command} --yes; exit", expect=128 + signal.SIGKILL)


def fingerprint(machine):
    return machine.run("find /etc/pgregent /etc/postgresql /etc/pgbouncer -type f -exec md5sum {} + | sort; "
                       f"head -1 {machine.data}/postmaster.pid", expect=None)


def prepare(db1, db2, db3):
    db1.run(PRIMARY.format(**vars(db1)))
    db1.sql(DATA)
    db2.run(STANDBY.format(**vars(db2)))
    db1.sql("ALTER SYSTEM SET synchronous_standby_names = 'old_name'; SELECT pg_reload_conf()")
    wait_for(lambda: db1.sql("SELECT sync_state FROM pg_stat_replication") == [("sync",)], "a synchronous standby",
             every=0.2)
    db3.run(MOUNT_POINT.format(**vars(db3)))
    db3.sql("CREATE TABLE precious AS SELECT 1")
    for machine in (db1, db2, db3):
        machine.install()


def found(db1, db2):
    """Returns the token."""
    assert "this server is a standby" in db2.run("pgregent init --yes", expect=3)
    db1.path("/etc/pgbouncer/userlist.txt").chmod(0o644)
    assert "open to every user" in db1.run("pgregent init --yes", expect=3)
    db1.path("/etc/pgbouncer/userlist.txt").chmod(0o640)
    before = fingerprint(db1)
    plan = db1.run("pgregent init --dry-run")
    assert "RESTART the primary" in plan or int(postgres.version()) >= 18, plan  # 18 has data checksums.
    assert "Move PgBouncer's entries app to" in plan and "Leave synchronous_standby_names" in plan, plan
    assert "not confirmed" in db1.run("pgregent init", typed="n\n", expect=3)
    assert fingerprint(db1) == before

    points = [point for point in INIT_POINTS if point != "restart.stopped" or "RESTART" in plan]
    kill_at(db1, points, "pgregent init")
    db1.run(SLOW_CONTROLLER)
    token = TOKEN.search(db1.run("pgregent init --yes"))[1]
    assert "election_timeout" in db1.path("/etc/pgregent/pgregent.yaml").read_text()
    before = fingerprint(db1)
    assert "nothing to do" in db1.run("pgregent init") and fingerprint(db1) == before
    assert "with other options" in db1.run("pgregent init --name other", expect=3)
    assert db1.value("SHOW synchronous_standby_names") == "old_name"
    for name in ("pg_hba.conf", "postgresql.conf"):
        old, new = (db1.path(f"{db1.etc}/{name}{suffix}").read_bytes() for suffix in (".before-pgregent", ""))
        assert re.sub(rb"# BEGIN pgregent[\s\S]*?# END pgregent \w+\n", b"", new) == old
    assert "\nreports = host=10.0.0.99" in db1.path("/etc/pgbouncer/pgbouncer.ini").read_text()
    assert re.findall(r"^(\w+) = .* pool_size=7", db1.path("/etc/pgbouncer/pgregent/databases.ini").read_text(),
                      re.MULTILINE) == ["app", "app_ro"]
    return token


def join_standby(db1, db2, token):
    wrong = token[:-1] + ("0" if token[-1] != "0" else "1")
    assert "does not know this token" in db2.run("pgregent join --yes", typed=wrong, expect=3)
    assert "neither a whole token" in db2.run("pgregent join --yes", typed=token[:-1], expect=2)
    assert "already a node or controller called db1" in db2.run("pgregent join --yes --name db1", typed=token, expect=3)
    before = fingerprint(db2)
    assert "pg_basebackup" not in db2.run("pgregent join --dry-run", typed=token) and fingerprint(db2) == before
    inode = db2.path(f"{db2.data}/PG_VERSION").stat().st_ino
    kill_at(db2, ["login", "member"], f"pgregent join {token}")
    db2.run(SLOW_CONTROLLER)
    db2.run("pgregent join --yes")
    wait_for(lambda: db2.run(SLOW_DETECTION), "slower detection", every=1)
    assert db2.path(f"{db2.data}/PG_VERSION").stat().st_ino == inode
    wait_for(lambda: db1.value("SELECT usename FROM pg_stat_replication WHERE application_name ~ '^db2'")
             == "pgregent_replicator", "db2 streams under its new name and role", every=0.2)
    db1.run("pgregent invite --revoke")


def join_by_bundle(db1, db3, token):
    assert "could not connect" in db3.run("pgregent join --yes", typed=token, expect=3)
    assert "belongs to postgres" in db1.run(
        "pgregent invite --bundle /var/lib/postgresql/db3.json --name db3 --address 10.0.0.13", expect=3)
    db1.run("pgregent invite --bundle db3.json --name db3 --address 10.0.0.13")
    bundle = db1.path("/root/db3.json").read_text()
    assert db1.path("/root/db3.json").stat().st_mode & 0o777 == 0o600
    assert db1.path("/etc/pgregent/ca/ca.key").read_text().splitlines()[2] not in bundle
    db3.path("/root/db3.json").write_text(json.dumps({**json.loads(bundle), "expires": 1}))
    assert "has expired" in db3.run("pgregent join db3.json --yes", expect=3)
    db3.path("/root/db3.json").write_text(bundle)
    assert "has the data of another cluster" in db3.run("pgregent join db3.json --yes", expect=3)
    table = db3.value("SELECT pg_relation_filepath('precious')")
    kill_at(db3, CLONE_POINTS, "pgregent join db3.json --replace-data")
    db3.run(SLOW_CONTROLLER)
    kill_at(db3, ["spec.read", "node"], "pgregent join")
    output = db3.run("pgregent join --yes")
    assert "can fail over now: yes" in output, output
    assert db3.path(f"{db3.data}.before-pgregent/{table}").stat().st_size > 0
    assert db3.value("SHOW work_mem") == "7MB" and "banned" in db3.path(f"{db3.etc}/pg_hba.conf").read_text()


def join_without_controller(db1, db4):
    """And in a directory that Debian's tools do not know."""
    token = TOKEN.search(db1.run("pgregent invite"))[1]
    db4.install()
    assert "Stop the empty cluster" in db4.run("pgregent join --dry-run", typed=token)
    assert "another server listens" in db4.run("pgregent join --data-dir /srv/data --yes", typed=token, expect=3)
    db4.run(f"systemctl stop {db4.unit}")
    kill_at(db4, ["clone"], f"pgregent join {token} --data-dir /srv/data")
    db4.run("cd /srv/data; mv pgsql_tmp.pgregent/new pgregent-join; rm -r pgsql_tmp.pgregent")  # As 0.3.0 left it.
    plan = db4.run("pgregent join --yes")
    assert not db4.path("/srv/data/pgregent-join").exists()
    assert "pgregentd" not in plan and "PgBouncer" not in plan, plan
    assert not db4.path("/etc/pgregent/pgpass").exists() and len(db4.status()["controllers"]) == 3


def remove_during_an_apply(machine):
    """`node remove` has read the specification when another operator changes it."""
    removal = machine.start("PGREGENT_FAILPOINT=setup.spec.read:stop pgregent node remove main db4 --wait; exit")
    stopped = wait_for(lambda: next((pid for pid in machine.host.pids() if process_state(pid) == "T"), None),
                       "it has read", every=0.2)
    machine.run("pgregent spec main | sed 's/cooldown: 5min/cooldown: 7s/' | pgregent apply -f -")
    os.kill(stopped, signal.SIGCONT)
    output = removal.communicate(timeout=120)[0]
    assert removal.returncode == 0, output
    specification = machine.run("pgregent spec main")
    assert "cooldown: 7s" in specification and "db4" not in specification


@pytest.mark.timeout(600)
@pytest.mark.on_request
def test_cluster_in_use_is_taken_over_by_runs_that_are_killed(lab):
    machines = [Machine(lab, f"db{number}", f"10.0.0.{10 + number}") for number in (1, 2, 3, 4)]
    db1, db2, db3, db4 = machines
    prepare(db1, db2, db3)
    client = lab.host("client", "10.0.3.1")
    dsn = "host=10.0.0.11 port=6543 user=app password=secret dbname=app"
    writer = Writer(client, dsn, interval=0.05)
    writer.wait_write()
    token = found(db1, db2)
    join_standby(db1, db2, token)
    join_by_bundle(db1, db3, token)

    join_without_controller(db1, db4)
    remove_during_an_apply(db2)
    assert "does not pass" in db2.run("pgregent node add main db4 --address 10.0.0.14 --port 1 --dry-run", expect=3)
    db2.run("pgregent node add main db4 --address 10.0.0.14 --wait")
    assert "already has a node" in db2.run("pgregent node add main db4 --address 10.0.0.15", expect=3)

    # The agent stops and starts the unit through polkit, and the operator's own entries follow.
    old = wait_until_healthy(db2, machines)
    assert "is the primary" in db2.run(f"pgregent node remove main {old.name}", expect=3)
    new = db2 if old is db1 else db1
    db2.run(f"pgregent switchover main --to {new.name} --wait")
    writer.wait_write(new.address)
    wait_for(lambda: ask(client, f"{dsn} dbname=app_ro", "SELECT pg_is_in_recovery()"), "a read pool", every=0.2)

    new.sql("CREATE DATABASE shop TEMPLATE template0")
    wait_for(lambda: ask(client, f"{dsn} host=10.0.0.13 port=6432 dbname=shop_ro", "SELECT pg_is_in_recovery()"),
             "a read pool for the new database", every=0.2)

    db3.power_off()
    assert "node and controller db3" in db1.run("pgregent node remove main db3")
    assert "db3" not in db1.run("pgregent spec main; pgregent controller list")
    writer.wait_write(new.address)
    # Until init moved its entry, PgBouncer reached db1 over loopback. The judge would take that for another server.
    ledger = [dataclasses.replace(operation, server=db1.address) if operation.server == "127.0.0.1" else operation
              for operation in writer.stop()]
    verdict = check(ledger, new)
    assert verdict.sound, verdict

    # The operator's PgBouncer still reaches the primary when its host has left.
    if new is db1:
        db2.run("pgregent switchover main --to db2 --wait")
    db1.run("pgregent leave --yes")
    assert ask(client, dsn, "SELECT host(inet_server_addr())") == db2.address
