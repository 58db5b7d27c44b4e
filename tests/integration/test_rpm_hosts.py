"""Types "RPM hosts" of docs/install.md, and its major upgrade, on machines that imitate RHEL with PostgreSQL's RPMs."""
import subprocess
import time

import pytest

from lab import packages
from lab.controllers import ROOT
from lab.guides import blocks, check_output, outputs, section
from lab.hosts import Lab
from lab.installation import NEWEST, PASSWORD, POOLED_DSN, TOKEN, Installation, ask, commands
from lab.machines import Machine
from lab.rpm_machines import RpmMachine
from lab.upgrades import Upgradable
from lab.waits import wait_for

pytestmark = [pytest.mark.on_request, pytest.mark.timeout(600), pytest.mark.needs("portable", "postgres-16")]

OLD = "16"
PAGE = section("install.md", "RPM hosts")
CREATE_APP = f"CREATE ROLE app LOGIN PASSWORD '{PASSWORD}'; CREATE DATABASE app OWNER app"
# It ends only once the test allows that, and notes which process has begun and which has ended.
ARCHIVING = """
archive_mode = on
archive_command = 'echo $$ >>/tmp/begun; until [ -e /tmp/allowed ]; do sleep 0.05; done; echo $$ >>/tmp/ended'
"""


def install(lab: Lab, version: str = NEWEST, **options: str) -> Installation:
    return Installation(lab, version=version, machine_type=RpmMachine, package=packages.portable("rpm")[0],
                        page=PAGE.replace(NEWEST, version), **options)


def boot(lab: Lab, **options: str) -> RpmMachine:
    machine = RpmMachine(lab, "db1", "10.0.0.11", NEWEST, *packages.portable("rpm"), **options)
    machine.run("dnf install ./pgregent-*.rpm")
    return machine


def create_server(machine: Machine, settings: str = "") -> None:
    machine.run(f"{machine.bin}/{machine.unit}-setup initdb; cat >>{machine.etc}/postgresql.conf", typed=settings)
    machine.run(f"systemctl start {machine.unit}")
    machine.sql(CREATE_APP)


def pooler_user(machine: Machine) -> str:
    return machine.run("stat -c %U /proc/$(systemctl show -p MainPID --value pgbouncer)").strip()


def test_three_hosts(lab: Lab) -> None:
    assert {command for _, command in commands(PAGE)} == set("".join(blocks("install.md", "RPM hosts")).splitlines())
    site = install(lab)
    db1, db2, db3 = site.machines
    check_output(*outputs("install.md", "RPM hosts"), site.last_output)
    wait_for(lambda: " 0 warnings" in db1.run("pgregent check main"), "check has nothing to say", every=1)
    assert "nothing to do" in db3.run("pgregent join --yes")
    for machine in site.machines:
        assert machine.path(f"{machine.etc}/postgresql.conf").read_text().count("\nshared_buffers") == 1

    client = site.client()
    with site.without_power(db1):
        client.wait_write(other_than=db1.address)
    primary = site.wait_healthy(can_fail_over=True)

    began = time.monotonic()
    primary.run(f"systemctl try-restart {primary.unit}")  # As an upgrade of its RPM does.
    assert site.wait_healthy(can_fail_over=True) is not primary
    db1.run("pgregent config set max_connections=120 --restart")
    db1.run("pgregent rotate certificates")
    site.make_primary(db1)
    db1.run("pgregent node reclone db2 --yes --wait")
    site.wait_healthy(can_fail_over=True)
    assert db2.value("SHOW cluster_name") == "db2"
    assert not client.failures(began)

    with site.rebooting(db1):
        client.wait_write(other_than=db1.address)
    site.make_primary(db1)
    db1.run("pgregent config set shared_buffers=8191GB --node db2")
    db2.run(f"systemctl restart {db2.unit}", expect=1)
    site.wait_healthy(can_fail_over=True)
    assert "shared memory" in db2.run("journalctl -u pgregent-agent | grep settings.rolled_back")

    site.kill_postmaster(db2)
    site.wait_healthy(can_fail_over=True)
    db3.run("pgregent leave --yes")
    assert pooler_user(db3) == "pgbouncer"
    db3.run("cd /etc/pgbouncer; cmp pgbouncer.ini pgbouncer.ini.before-pgregent")
    db3.run("pgregent join", typed=f"{TOKEN.search(db1.run('pgregent invite'))[1]}\ny\n")
    assert site.wait_healthy(can_fail_over=True) is db1
    assert db3.value("SHOW max_connections") == 120

    db3.run(*blocks("reference/packages.md", "Move a data directory"))
    assert db3.value("SHOW hba_file") == "/pgdata/data/pg_hba.conf"
    site.wait_healthy(can_fail_over=True)
    db1.run("pgregent node reclone db3 --yes --wait")
    site.wait_healthy(can_fail_over=True)
    client.wait_write(db1.address)
    assert site.verdict().sound


def test_one_host(lab: Lab) -> None:
    """Which server `init` finds, what a crash does to the archiver, and `leave` on the last host."""
    subprocess.run([ROOT / "tools/postgres", OLD], check=True)
    db1, application = boot(lab, next_version=OLD), lab.host("client", "10.0.3.1")
    dsn = f"{POOLED_DSN} host={db1.address}"
    assert "--service" in db1.run("pgregent init --yes", expect=3)
    drop_in = f"/run/systemd/system/{db1.unit}.service.d/lab.conf"
    db1.run(f"install -Dm644 /dev/stdin {drop_in}; systemctl daemon-reload",
            typed="[Service]\nEnvironment=PGDATA=/pgdata/data\n")
    assert "Create it for postgres" in db1.run(f"pgregent init --yes --service {db1.unit}", expect=3)
    db1.run(f"rm {drop_in}; systemctl daemon-reload")
    assert f"{db1.bin}/{db1.unit}-setup initdb" in db1.run(f"pgregent init --yes --service {db1.unit}", expect=3)

    create_server(db1, ARCHIVING)
    db1.run("touch /tmp/allowed; pgregent init --yes")
    db1.sql("CREATE TABLE filler (); SELECT pg_switch_wal()")
    wait_for(lambda: not db1.run(f"ls {db1.data}/pg_wal/archive_status | grep ready", expect=None), "all is archived")
    db1.run("rm /tmp/begun /tmp/allowed /tmp/ended")
    db1.sql("DROP TABLE filler; SELECT pg_switch_wal()")
    command = wait_for(lambda: db1.run("grep . /tmp/begun"), "the archiver is at work")
    db1.run(f"kill -KILL $(head -1 {db1.data}/postmaster.pid)\n"
            f"while systemctl is-active {db1.unit}; do sleep 0.01; done; touch /tmp/allowed")
    assert wait_for(lambda: db1.run("grep -m1 . /tmp/ended"), "a file is archived") == command
    wait_for(lambda: ask(application, dsn, "SELECT 1"), "the agent has started the server", timeout=60, every=0.5)

    for verb in ("leave", "init"):
        db1.run(f"pgregent {verb} --yes; systemctl restart pgbouncer")
        assert pooler_user(db1) == "postgres"
        assert ask(application, dsn, "SELECT current_user") == "app"


def test_pgbouncer_in_use_and_rhels_own_server(lab: Lab) -> None:
    db1, application = boot(lab), lab.host("client", "10.0.3.1")
    create_server(db1)
    db1.run(f"""
        systemctl stop {db1.unit}
        mv {db1.data} /var/lib/pgsql/data
        ln -sf {db1.bin}/* /usr/bin
        sed 's|{db1.data}|/var/lib/pgsql/data|; s|{db1.bin}|/usr/bin|' /lib/systemd/system/{db1.unit}.service \\
            >/lib/systemd/system/postgresql.service
        rm /lib/systemd/system/{db1.unit}.service

        cd /etc/pgbouncer
        sed -i 's/localhost/*/; 1a app = host=127.0.0.1' pgbouncer.ini
        echo '"app" "{PASSWORD}"' | install -o pgbouncer -g pgbouncer -m 600 /dev/stdin userlist.txt
        systemctl daemon-reload
        systemctl start postgresql pgbouncer
        chown pgbouncer .""")
    assert "chown root: /etc/pgbouncer" in db1.run("pgregent init --yes", expect=3)
    output = db1.run("chown root: /etc/pgbouncer; pgregent init --yes")
    assert "start and stop postgresql." in output and "cannot guard PgBouncer" in output
    assert " 0 errors" in db1.run("pgregent check main")
    db1.run("systemctl restart pgbouncer")
    assert pooler_user(db1) == "pgbouncer"
    assert ask(application, f"{POOLED_DSN} host={db1.address}", "SELECT host(inet_server_addr())") == db1.address


def test_major_upgrade(lab: Lab) -> None:
    site = Upgradable(lab, OLD, machine_type=RpmMachine, package=packages.portable("rpm")[0],
                      page=PAGE.replace(NEWEST, OLD))
    db1 = site.machines[0]
    site.fill()
    client = site.client()
    site.upgrade()
    site.finish()
    site.check_data()

    site.restart(db1)
    assert site.wait_healthy(can_fail_over=True) is not db1
    for machine in site.machines:
        assert machine.value("SHOW cluster_name") == machine.name
        assert machine.value("SHOW hba_file") == f"{machine.etc}/pg_hba.conf"
        assert machine.run(f"systemctl is-enabled {machine.unit} postgresql-{OLD}", expect=None).split() == [
            "enabled", "disabled"]
    client.wait_write(other_than=db1.address)
    assert not client.failures()
    assert site.verdict().sound
