"""Hosts whose PostgreSQL has no unit, and what `init` and `join` find out before they change anything."""
import os

import pytest

from lab.hosts import wait_for
from lab.installation import choose_version
from lab.machines import Machine
from test_quick_start import TOKEN

pytestmark = pytest.mark.on_request

UNIT = "postgresql-srv-data"
STARTED = "SELECT pg_postmaster_start_time()"

# As Patroni leaves it: with the configuration elsewhere, and settings that no file has.
SERVER = """
pg_dropcluster --stop {version} main
install -d -o postgres -g postgres -m 700 /srv/{{data,wal,etc}}
cd /srv
runuser -u postgres -- {bin}/initdb --no-sync --data-checksums --auth=peer --auth-host=scram-sha-256 -X /srv/wal data
mkdir -m 700 wal/lost+found
mv data/postgresql.conf etc
echo "unix_socket_directories = '/run/postgresql'" >>etc/postgresql.conf
printf "max_connections = 150\\nmax_connections = 90\\n" >>etc/postgresql.conf
runuser -u postgres -- env WALG_S3_PREFIX=s3://secret {bin}/pg_ctl start -D /srv/data -l /srv/etc/log -o \
    "--config-file=/srv/etc/postgresql.conf -N 150 -c log_statement=ddl --hot-standby-feedback=on -c 'shop.motto=a b'"
"""
GIVEN = {"max_connections": "150", "log_statement": "ddl", "hot_standby_feedback": "on", "shop.motto": "a b"}

# As an earlier release has set it up.
WITHOUT_UNIT = f"""
systemctl stop pgregent-agent
rm -r /etc/systemd/system/{UNIT}.service.d /etc/polkit-1/rules.d/50-pgregent-agent.rules
systemctl daemon-reload
systemctl disable --now {UNIT}
rm /etc/systemd/system/{UNIT}.service
systemctl daemon-reload
sed -i '/^  service:/d' /etc/pgregent/agent.yaml
sed -i 's/"service": "{UNIT}"/"service": ""/; /"server_unit": true/d' /etc/pgregent/setup.json
cd /
runuser -u postgres -- {{bin}}/pg_ctl start -D /srv/data -l /tmp/log -o --work_mem=9MB
systemctl start pgregent-agent
"""


def settings(machine):
    return {name: str(machine.value(f"SHOW {name}")) for name in GIVEN}


def runs_in_unit(machine):
    return UNIT in machine.run("cat /proc/$(head -1 /srv/data/postmaster.pid)/cgroup")


def refuses(machine, command, before, after, *words, typed=""):
    machine.run(before)
    output = machine.run(f"{command} --yes", typed=typed, expect=3)
    assert all(word in output for word in words), output
    assert not machine.path("/etc/pgregent/setup.json").exists()
    machine.run(after)


def refuse_init(db1):
    init, started = "pgregent init --data-dir /srv/data --no-pgbouncer", db1.value(STARTED)
    refuses(db1, init, f"mv {db1.bin}/pg_waldump /root", f"mv /root/pg_waldump {db1.bin}",
            "pg_waldump", f"package postgresql-{db1.version}")
    refuses(db1, f"{init} --service absent", ":", ":", "absent", "not-found")
    refuses(db1, init, "echo 'shared_preload_libraries = absent' >>/srv/etc/postgresql.conf",
            "sed -i '$d' /srv/etc/postgresql.conf", "library absent")
    refuses(db1, init, "systemd-run --unit other --socket-property ListenStream=8008 true",
            "systemctl stop other.socket", "port 8008")

    # Only the labels and getenforce imitate SELinux.
    os.setxattr(db1.path(f"{db1.bin}/postgres"), "security.selinux", b"system_u:object_r:postgresql_exec_t:s0")
    os.setxattr(db1.path("/srv/data"), "security.selinux", b"system_u:object_r:postgresql_db_t:s0")
    os.setxattr(db1.path("/srv/wal"), "security.selinux", b"system_u:object_r:var_t:s0")
    refuses(db1, init, "printf '#!/bin/sh\\necho Enforcing\\n' | install /dev/stdin /usr/sbin/getenforce",
            "rm /usr/sbin/getenforce", "/srv/wal as var_t", "postgresql_db_t")

    without_power = db1.run(f"setpriv --bounding-set -net_admin {init} --vip 10.0.0.100 --dry-run")
    assert "nf_tables" in without_power and "resets no connection" in without_power
    assert db1.value(STARTED) == started


def found(db1):
    plan = db1.run("pgregent init --data-dir /srv/data --no-pgbouncer --yes")
    for words in (f"{UNIT}.service", "RESTART", "shop.motto", "WALG_S3_PREFIX", "/srv/wal/lost+found to postgres"):
        assert words in plan, plan
    assert "s3://" not in plan and "kernel" not in plan and "cannot read" not in plan, plan
    assert runs_in_unit(db1) and settings(db1) == GIVEN
    assert db1.value("SELECT count(*) FROM pg_settings WHERE source = 'command line'") == 0
    assert "nothing to do" in db1.run(f"systemctl is-enabled {UNIT}; pgregent init --yes")
    return TOKEN.search(plan)[1]


def join(db1, db2, token):
    db2.run(f"pg_dropcluster --stop {db2.version} main")
    command = "pgregent join --data-dir /srv/data"
    db1.run("install -m 600 /etc/hostname /srv/data/base/roots")
    refuses(db2, command, ":", ":", "primary cannot be copied", "base/roots", typed=token)
    assert "cannot read /srv/data/base/roots" in db1.run("pgregent check; rm /srv/data/base/roots")
    db1.run("install -d -o postgres /srv/cold")
    db1.sql("CREATE TABLESPACE cold LOCATION '/srv/cold'")
    refuses(db2, command, ":", "install -d -o postgres /srv/cold", "tablespace in /srv/cold", typed=token)
    db2.run(f"{command} --yes", typed=token)
    assert runs_in_unit(db2) and settings(db2) == GIVEN


def wait_for_pair(primary, standby):
    def is_whole():
        status = primary.status()
        nodes = {node["name"]: node for node in status["nodes"]}
        return (status["primary"] == primary.name and not status["busy"] and nodes[standby.name]["streaming"]
                and primary.value("SELECT count(*) FROM pg_stat_replication WHERE sync_state <> 'async'"))

    wait_for(is_whole, f"{standby.name} follows {primary.name}", every=0.5)


@pytest.mark.timeout(400)
def test_a_server_without_a_unit_gets_one(lab):
    db1, db2 = (Machine(lab, f"db{number}", f"10.0.0.1{number}", choose_version()) for number in (1, 2))
    for machine in (db1, db2):
        machine.run("dpkg --install pgregent_*.deb")
    db1.run(SERVER.format(version=db1.version, bin=db1.bin))
    refuse_init(db1)
    join(db1, db2, found(db1))

    db2.run(WITHOUT_UNIT.format(bin=db2.bin))
    assert "RESTART" in db2.run("pgregent join --yes")
    assert runs_in_unit(db2) and db2.value("SHOW work_mem") == "9MB"
    assert "nothing to do" in db2.run("pgregent join --yes")
    wait_for_pair(db1, db2)

    db1.run(f"systemctl stop {UNIT}")
    assert '"switchover"' in db2.run("pgregent history --output json")
    db1.run(f"systemctl start {UNIT}")
    wait_for_pair(db2, db1)

    started = db1.value(STARTED)
    db1.run("kill -9 $(head -1 /srv/data/postmaster.pid)")
    wait_for(lambda: db1.value(STARTED) != started, "the agent has restarted it", every=0.5)
    assert runs_in_unit(db1)
    wait_for_pair(db2, db1)

    db2.run("pgregent spec | sed 's/degrade_after: 10s/degrade_after: 1s/' | pgregent apply -f -")
    assert f"Keep the unit {UNIT}" in db1.run("pgregent leave --yes")
    db1.run(f"systemctl restart {UNIT}")
    assert runs_in_unit(db1) and settings(db1) == GIVEN


def test_a_crash_is_repaired_under_a_unit_that_stays_active(lab):
    db1 = Machine(lab, "db1", "10.0.0.11", choose_version())
    db1.run(f"""dpkg --install pgregent_*.deb; pg_dropcluster --stop {db1.version} main; cd /
                install -d -o postgres -m 700 /srv/data
                runuser -u postgres -- {db1.bin}/initdb --no-sync --data-checksums /srv/data
                cat >/etc/systemd/system/own.service; systemctl enable --now own""",
            f"[Service]\nType=oneshot\nRemainAfterExit=yes\nUser=postgres\n"
            f"ExecStart={db1.bin}/pg_ctl start -D /srv/data -l /tmp/log\nExecStop={db1.bin}/pg_ctl stop -D /srv/data\n"
            "[Install]\nWantedBy=multi-user.target\n")
    db1.run("pgregent init --data-dir /srv/data --no-pgbouncer --yes")
    started = db1.value(STARTED)
    db1.run("kill -9 $(head -1 /srv/data/postmaster.pid)")
    wait_for(lambda: db1.value(STARTED) != started, "the agent has restarted it", every=0.5)
    assert "own.service" in db1.run("cat /proc/$(head -1 /srv/data/postmaster.pid)/cgroup")
