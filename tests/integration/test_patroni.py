"""Follows docs/patroni.md from Debian's Patroni and etcd while a client writes, then loses the primary's host."""
import json
import urllib.request

import pytest

from lab import postgres
from lab.guides import blocks, check_output, outputs
from lab.hosts import wait_for
from lab.machines import wait_without_drift
from lab.writer import Writer, check
from machines import Machine, wait_until_healthy
from test_quick_start import TOKEN

STEPS = [*blocks("patroni.md", "1. Install pgregent"), *blocks("patroni.md", "2. Pause Patroni"),
         *blocks("patroni.md", "3. Stop Patroni"), *blocks("patroni.md", "4. Adopt the primary"),
         *blocks("patroni.md", "5. Join the standbys"), *blocks("patroni.md", "6. Check the result")]
# As /usr/share/doc/patroni/README.Debian says. One etcd serves all three: its availability is not under test.
ETCD = """
cat >/etc/default/etcd <<END
ETCD_LISTEN_CLIENT_URLS=http://10.0.0.11:2379
ETCD_ADVERTISE_CLIENT_URLS=http://10.0.0.11:2379
END
systemctl start etcd
"""
PATRONI = """
pg_dropcluster --stop {version} main
printf 'etcd3:\\n  host: 10.0.0.11:2379\\n' >/etc/patroni/dcs.yml
pg_createconfig_patroni --hostip={address} --network=10.0.0.0/8 {version} main
sed -i -e 's/^    loop_wait: .*/    loop_wait: 2\\n    synchronous_mode: true\\n    synchronous_mode_strict: true/' \
    -e 's|^      pg_hba:|&\\n      - host all app 10.0.0.0/8 md5|' /etc/patroni/{version}-main.yml
systemctl enable --now patroni@{version}-main
"""
DATA = """
CREATE ROLE app LOGIN PASSWORD 'secret';
CREATE DATABASE app OWNER app;
\\c app
CREATE TABLE ledger (id bigint PRIMARY KEY);
ALTER TABLE ledger OWNER TO app;
"""


def start_patroni(machines):
    db1 = machines[0]
    version = postgres.version()

    def roles():
        members = json.loads(db1.run(f"patronictl -c /etc/patroni/{version}-main.yml list -f json 2>/dev/null"))
        return sorted(member["Role"] for member in members if member.get("State") in ("running", "streaming"))

    db1.run(ETCD)
    for machine in machines:
        machine.run(PATRONI.format(version=version, address=machine.address))
        wait_for(lambda: "Leader" in roles(), "Patroni has a leader", every=1)
    wait_for(lambda: roles() == ["Leader", "Replica", "Sync Standby"], "Patroni has its standbys", timeout=120, every=1)


@pytest.mark.own_version
def test_migration_from_patroni_loses_no_commit(lab):
    machines = [Machine(lab, f"db{number}", f"10.0.0.{10 + number}") for number in (1, 2, 3)]
    db1, db2, db3 = machines
    start_patroni(machines)
    db1.sql(DATA)
    client = lab.host("client", "10.0.3.1")
    writer = Writer(client, *(f"host={machine.address} user=app password=secret dbname=app" for machine in machines),
                    interval=0.05)
    writer.wait_write(db1.address)
    inodes = [machine.path(f"{machine.data}/PG_VERSION").stat().st_ino for machine in machines]

    install, pause, stop, init, join, verify = (script.replace("15-main", f"{postgres.version()}-main")
                                                for script in STEPS)
    for machine in machines:
        machine.run(install, typed="y\n")
    assert "Patroni is connected" in db1.run(init, expect=3)
    db1.run(pause)
    for machine in machines:
        machine.run(stop)
    output = db1.run(init, typed="y\n")
    print(output)
    check_output(*outputs("patroni.md", "4. Adopt the primary"), output)
    assert "RESTART the primary" in output
    synchronous = db1.value("SHOW synchronous_standby_names")
    for machine in sorted((db2, db3), key=lambda machine: machine.name not in synchronous):
        writer.wait_write(db1.address)
        print(machine.run(join, typed=f"{TOKEN.search(output)[1]}\ny\n"))
    # The application reconnects, as the guide asks: its session may be older than pgregent_nocancel.
    db1.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'app'")
    writer.wait_write(db1.address)
    verified = db2.run(verify)
    assert "can fail over now: yes" in verified
    check_output(*outputs("patroni.md", "6. Check the result"), verified)
    assert "Declare Patroni's settings" in output
    assert "on_shortage: block" in db2.run("pgregent spec")
    assert "postgresql.authentication.replication.password" in output and "rep-pass" not in output
    assert json.loads(db2.run("pgregent config history --json"))[0]["state"] == "applied"
    assert "host all app 10.0.0.0/8 md5" in json.loads(db2.run("pgregent config get --json"))["hba"]
    assert inodes == [machine.path(f"{machine.data}/PG_VERSION").stat().st_ino for machine in machines]
    wait_for(lambda: db1.value("SELECT string_agg(slot_name, ' ' ORDER BY slot_name) FROM pg_replication_slots")
             == "pgregent_db2 pgregent_db3", "Patroni's slots are gone", every=0.5)
    with client.network(), urllib.request.build_opener(urllib.request.ProxyHandler({})).open(
            "http://10.0.0.11:8008/primary", timeout=10) as answer:
        assert answer.status == 200

    writer.wait_write(db1.address)
    db1.power_off()
    writer.wait_write()
    lab.heal()
    db1.power_on()
    primary = wait_until_healthy(db2, machines)
    wait_without_drift(primary)
    writer.wait_write(primary.address)
    verdict = check(writer.stop(), primary)
    assert verdict.sound, verdict
