"""Types docs/adopt.md on a primary with two streaming standbys, while a client writes."""
import pytest

from lab.client import Client
from lab.guides import blocks, check_output, outputs
from lab.installation import DSN, LEDGER, PASSWORD, TOKEN, ask, choose_version
from lab.machines import Machine, wait_until_healthy
from lab.procedures import STANDBY
from lab.waits import wait_for
from lab.writer import check

pytestmark = [pytest.mark.on_request, pytest.mark.timeout(450)]

SERVER = r"""
printf "listen_addresses = '*'\nwal_log_hints = on\n" >>{etc}/postgresql.conf
echo "host replication shipper 10.0.0.0/24 scram-sha-256" >>{etc}/pg_hba.conf
echo "host app app 10.0.3.0/24 scram-sha-256" >>{etc}/pg_hba.conf
"""
ROLES = f"""
CREATE ROLE shipper LOGIN REPLICATION PASSWORD 'secret';
CREATE ROLE app LOGIN PASSWORD '{PASSWORD}';
CREATE DATABASE app OWNER app;
"""


def start_cluster(lab):
    db1, *standbys = machines = [Machine(lab, f"db{n}", f"10.0.0.{10 + n}", choose_version()) for n in (1, 2, 3)]
    for machine in machines:
        machine.run(SERVER.format(**vars(machine)))
    db1.run(f"systemctl restart {db1.unit}")
    db1.sql(ROLES)
    for machine in standbys:
        machine.run(STANDBY.format(**vars(machine)))
    wait_for(lambda: db1.value("SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'") == 2,
             "both standbys stream", every=0.2)
    return machines


def start_times(machines):
    return [machine.value("SELECT pg_postmaster_start_time()") for machine in machines]


def test_a_cluster_in_use_is_adopted_without_a_restart_or_an_error(lab):
    db1, db2, db3 = machines = start_cluster(lab)
    application = lab.host("client", "10.0.3.1")
    ask(application, DSN, LEDGER)
    client = Client(application, DSN)
    client.wait_write()
    started = start_times(machines)

    install, dry_run = blocks("adopt.md", "1. Read the plan")
    for machine in machines:
        machine.run(install, typed="y\n")
    plan = db1.run(dry_run)
    check_output(*outputs("adopt.md", "1. Read the plan"), plan)
    assert "RESTART" not in plan and not db1.path("/etc/pgregent/setup.json").exists()

    init, = blocks("adopt.md", "2. Adopt the primary")
    token = TOKEN.search(db1.run(init, typed="y\n"))[1]
    join, = blocks("adopt.md", "3. Join the standbys")
    check_output(*outputs("adopt.md", "3. Join the standbys"), db2.run(join, typed=f"{token}\ny\n"))
    db3.run(join, typed=f"{token}\ny\n")

    assert wait_until_healthy(db2, machines) is db1
    status, = blocks("adopt.md", "4. Check the result")
    check_output(*outputs("adopt.md", "4. Check the result"), db2.run(status))
    senders = db1.sql("SELECT usename || ' ' || sync_state FROM pg_stat_replication WHERE usename <> 'pgregent'")
    assert senders == [("pgregent_replicator quorum",)] * 2
    db1.sql("DROP ROLE shipper")
    client.wait_write()
    assert start_times(machines) == started and client.failures() == []
    verdict = check(client.stop(), db1)
    assert verdict.sound, verdict
