"""docs/reference/vip.md on real installations. tests/unit/agent/test_vip.c has the rules."""
import contextlib
import json
import shutil
import time

import psycopg2
import pytest

from lab import guard, guides
from lab.installation import Installation, ask, commands
from lab.vip import ADDRESS, DSN, VipInstallation, dialing, find_holders, wait_holder
from lab.waits import wait_for

pytestmark = pytest.mark.timeout(600)

DIRECT = f"{DSN} port=5432"


def codes(machine):
    found = {problem["reason_code"] for problem in machine.status()["problems"]}
    return {code for code in found if code.startswith("vip_")}


def wait_codes(machine, *wanted):
    wait_for(lambda: codes(machine) == set(wanted), f"the status has {wanted}", every=0.5)


def journal(machine):
    return (machine.host.directory / "journal.log").read_text()


@contextlib.contextmanager
def session(site, dsn):
    with site.application.network():
        connection = psycopg2.connect(dsn)
    with contextlib.closing(connection):
        connection.autocommit = True
        yield connection.cursor()


def verify_certificates(site, address):
    """Of both programs, on the host that has the address."""
    authority = shutil.copy(site.machines[0].path("/etc/pgregent/tls/server-ca.crt"), site.application.directory)
    for port in (6432, 5432):
        dsn = f"{DSN} host={address} port={port} sslmode=verify-full sslrootcert={authority}"
        assert ask(site.application, dsn, "SELECT NOT pg_is_in_recovery()")


def source_address(machine, target):
    return json.loads(machine.host.run(["ip", "-json", "route", "get", target]).stdout)[0]["prefsrc"]


def test_address_survives_the_loss_of_its_host(lab):
    site = VipInstallation(lab)
    db1, db2, db3 = site.machines
    wait_for(lambda: f"the virtual address {ADDRESS} is on db1" in db2.run("pgregent status"), "status names db1")
    assert "nothing to do" in db3.run(f"pgregent join --vip {ADDRESS}")
    assert source_address(db1, db2.address) == db1.address
    verify_certificates(site, ADDRESS)
    clients = [site.vip_client(), site.vip_client("port=5432")]

    with site.without_power(db1):
        for client in clients:
            client.wait_write(other_than=db1.address)
        wait_holder(site, db2, db3)
    primary = site.wait_healthy(can_fail_over=True)
    wait_holder(site, primary)
    verify_certificates(site, ADDRESS)

    with site.cut_off(primary):
        for client in clients:
            client.wait_write(other_than=primary.address)
        wait_holder(site, *site.others(primary))
    wait_holder(site, site.wait_healthy())
    wait_codes(db1)
    verdict = site.verdict()
    assert verdict.sound, verdict


@pytest.mark.on_request
def test_frozen_primary_does_not_take_the_address_back(lab):
    site = VipInstallation(lab)
    db1, db2, db3 = site.machines
    client = site.vip_client("port=5432")
    freezer = guard.cgroups() / f"{lab.name}.{db1.name}" / "cgroup.freeze"
    freezer.write_text("1")
    try:
        lab.isolate(db1.host)
        client.wait_write(other_than=db1.address)
        holder = wait_holder(site, db2, db3)
        lab.heal()
    finally:
        freezer.write_text("0")
    end = time.monotonic() + 6
    while time.monotonic() < end:
        assert find_holders(site) == [holder]
    assert site.wait_healthy() is holder
    verdict = site.verdict()
    assert verdict.sound, verdict


@pytest.mark.on_request
def test_page_works_without_pgbouncer(lab):
    site = VipInstallation(lab, without_poolers=True)
    db1, db2, _ = site.machines
    client = site.vip_client("port=5432")
    site.make_primary(db2)
    client.wait_write(other_than=db1.address)
    wait_holder(site, db2)
    verdict = site.verdict()
    assert verdict.sound, verdict


@pytest.mark.on_request
def test_no_new_connection_fails_in_planned_work(lab):
    site = VipInstallation(lab)
    db1, db2, _ = site.machines
    client = site.vip_client()
    with dialing(site.application, DSN, DIRECT):
        db1.run("systemctl restart pgregent-agent")
        client.wait_write()
    assert not client.failures()
    with dialing(site.application, DSN, DIRECT):
        site.make_primary(db2)
        wait_holder(site, db2)
    with dialing(site.application, DSN, DIRECT), site.rebooting(db2):
        wait_holder(site, *site.others(db2))
    primary = site.wait_healthy(can_fail_over=True)
    with dialing(site.application, DSN, DIRECT), site.stopped(primary):
        wait_holder(site, *site.others(primary))
    primary = site.wait_healthy(can_fail_over=True)
    with dialing(site.application, DSN):
        primary.run("systemctl stop pgbouncer")
        wait_holder(site, *site.others(primary))
    with dialing(site.application, DSN):
        primary.run("systemctl start pgbouncer")
        wait_holder(site, primary)
    client.wait_write()
    verdict = site.verdict()
    assert verdict.sound, verdict


@pytest.mark.on_request
def test_standby_stands_in_and_status_says_what_is_wrong(lab):
    site = VipInstallation(lab)
    db1, db2, db3 = site.machines
    client = site.vip_client()

    with session(site, DIRECT) as cursor:
        db1.run("mkdir -p /run/systemd/system/pgbouncer.service.d; cd /run/systemd/system/pgbouncer.service.d; "
                r"printf '[Service]\nRestartSec=2s\n' > slow.conf; systemctl daemon-reload")
        site.kill_pooler(db1)
        cursor.execute("SELECT pg_sleep(6)")

    db1.run("systemctl stop pgregent-agent")
    stand_in = wait_holder(site, db2, db3)
    client.wait_write(db1.address)
    stand_in.run("systemctl kill --signal=STOP pgregent-vip; nft flush ruleset")
    with session(site, DIRECT) as cursor:
        stand_in.run("systemctl kill --signal=CONT pgregent-vip")
        with pytest.raises(psycopg2.OperationalError):
            cursor.execute("SELECT pg_sleep(5)")
    wait_for(lambda: "vip.refiltered" in journal(stand_in), "the filter is back")
    with pytest.raises(psycopg2.OperationalError, match="timed out"):
        ask(site.application, f"{DIRECT} tcp_user_timeout=1000", "SELECT 1")
    wait_codes(db2, "vip_misplaced")
    db1.run("systemctl start pgregent-agent")
    wait_holder(site, db1)

    site.application.run(["ip", "address", "add", f"{ADDRESS}/32", "dev", "eth0"])
    wait_codes(db2, "vip_conflict")
    site.application.run(["ip", "address", "del", f"{ADDRESS}/32", "dev", "eth0"])

    for machine in (db2, db3):
        machine.run("systemctl stop pgregent-vip")
    db1.run("systemctl kill --signal=STOP pgregent-vip")
    wait_holder(site)
    wait_codes(db2, "vip_unheld", "vip_unavailable")
    db1.run("systemctl kill --signal=CONT pgregent-vip")
    client.wait_write()
    verdict = site.verdict()
    assert verdict.sound, verdict


@pytest.mark.on_request
def test_ipv6_address_is_added_moved_and_removed(lab):
    address = "fd00::100"
    site = Installation(lab)
    db1, db2, db3 = site.machines
    for number, host in enumerate([db1.host, db2.host, db3.host, site.application], 1):
        host.run(["ip", "address", "add", f"fd00::{number}/64", "dev", "eth0", "nodad"])
    for taken, why in [(db2.address, "another machine uses"), ("fd00::2", "another machine uses"),
                       (db1.address, "fixed address"), ("10.255.255.255", "reserved")]:
        assert why in db1.run(f"pgregent init --yes --vip {taken}", expect=3)
    db1.run("pgregent init --yes --vip 10.0.0.100/24", expect=2)

    def change(value):
        page = guides.adapt(guides.section("vip.md", "Add the address"), {ADDRESS: value})
        for name, command in commands(page):
            next(machine for machine in site.machines if machine.name == name).run(command, "y\n")

    db1.run("pgregent config set --hba 'hostssl app app fd00::/64 scram-sha-256'")
    change(address)
    authority = shutil.copy(db1.path("/etc/pgregent/tls/server-ca.crt"), site.application.directory)
    dsn = f"{DSN} host={address} sslmode=verify-full sslrootcert={authority}"
    wait_holder(site, db1, address=address)
    assert source_address(db1, "fd00::101") == "fd00::1"
    with dialing(site.application, dsn):
        site.make_primary(db2)
        wait_holder(site, db2, address=address)

    db3.run("pgregent leave --yes")
    db3.run("! systemctl is-active pgregent-vip && ! systemctl is-enabled pgregent-vip")
    db1.run("pgregent init --yes --vip none")
    wait_codes(db1, "vip_differs")
    db2.run("pgregent join --yes --vip none")
    wait_holder(site, address=address)
    wait_codes(db1)
    assert "pgregent_vip" not in db2.host.run(["nft", "list", "tables"]).stdout
