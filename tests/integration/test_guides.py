"""Runs docs/repair.md as it is written, on real installations, while a client writes."""
import time

import pytest

from lab import postgres
from lab.guides import adapt, blocks
from lab.installation import NEWEST, POOLED_DSN, TOKEN, Installation, ask
from lab.machines import Machine
from lab.procedures import check_logins, shell, switch_over
from lab.waits import wait_for
from lab.writer import check

pytestmark = pytest.mark.timeout(600)

ARCHIVING = "archive_mode = on\narchive_command = 'test ! -f /backup/wal/%f && cp %p /backup/wal/%f'\n"


def repair(heading):
    return blocks("repair.md", heading)


def inode(machine):
    """It changes when the node is cloned."""
    return machine.path(f"{machine.data}/PG_VERSION").stat().st_ino


def test_repair_of_a_standby(lab):
    site = Installation(lab, version=NEWEST)
    _, _, db3 = site.machines
    client = site.client()
    _, rejoin, reclone, refill = repair("Repair a node")
    paste = shell(*repair("Shell variables"))
    login, aside, copy, streams, delete = repair("Copy the primary")

    def lose_the_table():
        path = db3.value("SELECT pg_relation_filepath('ledger')", dbname="app")
        db3.run(f"systemctl stop {db3.unit}; rm {db3.data}/{path}")

    def check_repaired():
        assert db3.value("SELECT status FROM pg_stat_wal_receiver") == "streaming"
        assert db3.value("SELECT count(*) FROM ledger", dbname="app") >= rows
        site.wait_healthy(can_fail_over=True)

    rows = wait_for(lambda: db3.value("SELECT count(*) FROM ledger", dbname="app"), "db3 has rows", every=0.2)
    db3.run(f"systemctl stop {db3.unit}")
    db3.run(rejoin)
    check_repaired()
    lose_the_table()
    db3.run(reclone)
    check_repaired()
    db3.run(f"systemctl stop {db3.unit}; rm -r {db3.data}")
    db3.run(refill)
    check_repaired()

    lose_the_table()
    assert paste(db3, login).split()[-1] == "t"
    paste(db3, aside)
    db3.run(adapt(*repair("Shell variables"), {"10.0.0.11": "127.0.0.1"}) + copy, expect=1)  # No server answers there.
    assert db3.path(f"{db3.data}.old/PG_VERSION").exists() and not db3.path(db3.data).exists()
    paste(db3, copy)
    copied = inode(db3)
    wait_for(lambda: "streaming" in paste(db3, streams), "the copy streams", every=0.2)
    check_repaired()
    paste(db3, delete)
    assert not client.failures()

    switch_over(site, db3)
    client.wait_write(db3.address)
    assert inode(db3) == copied
    check_logins(site)
    assert site.verdict().sound


def test_point_in_time_recovery(lab):
    backup = lab.directory / "backup"
    (backup / "wal").mkdir(parents=True)
    postgres.give(backup, backup / "wal")
    site = Installation(lab, version=NEWEST, shared={"/backup": backup})
    db1, db2, db3 = site.machines
    for machine in site.machines:
        machine.path(f"{machine.etc}/conf.d/archive.conf").write_text(ARCHIVING)
    db1.run("pgregent restart main --yes")
    before = site.client()
    db3.run("runuser -u postgres -- pg_basebackup --pgdata /backup/main --checkpoint fast")  # It is of a standby.
    for machine in (db2, db1):  # The way back leads over two more timelines.
        switch_over(site, machine)
    before.wait_write(db1.address)
    kept = time.monotonic()
    target = db1.value("SELECT clock_timestamp()")
    unwanted = before.wait_write()
    ledger = [operation for operation in before.stop() if operation.end < kept]
    ask(site.application, POOLED_DSN, "DROP TABLE ledger")

    paste = shell(*repair("Shell variables"))
    forget, aside, restore, paused, promote, copy, apply, delete = repair("Point-in-time recovery")
    paste(db1, forget)
    for machine in site.machines:
        paste(machine, aside)
    paste(db1, adapt(restore, {"2026-12-24 03:10:00+01": target}))
    wait_for(lambda: "t|" in paste(db1, paused), "recovery is at its target", every=0.2)
    assert check(ledger, db1).sound
    paste(db1, promote)
    for machine in (db2, db3):
        paste(machine, copy)
    paste(db1, apply)

    site.wait_healthy(can_fail_over=True)
    after = site.client()
    for machine in site.machines:
        paste(machine, delete)
    switch_over(site, db3)
    after.wait_write(db3.address)
    ledger_after = after.stop()
    site.wait_caught_up()
    for part in (ledger, ledger_after):
        verdict = check(part, *site.machines)
        assert verdict.sound, verdict
    assert db3.value(f"SELECT count(*) FROM ledger WHERE id = {unwanted.id}", dbname="app") == 0
    check_logins(site)


def insist(machine, block):
    """For a change of the group, which the guide says to repeat."""
    wait_for(lambda: machine.run(block) is not None, block, every=1)


@pytest.mark.on_request
def test_controllers_that_lose_their_data(lab):
    """One of them, then the majority, then all."""
    site = Installation(lab, version=NEWEST)
    db1, db2, db3 = site.machines
    client = site.client()
    remove, empty, add = repair("Replace a controller")
    recover, *_ = repair("The majority is lost for good")
    bootstrap, specification, apply = repair("All controllers are lost")

    def damage(*machines):
        for machine in machines:
            machine.run("systemctl stop pgregentd; cd /var/lib/pgregent; rm -rf record.old record/*")

    def add_again(*machines):
        for machine in machines:
            insist(db1, adapt(add, {"db3": machine.name, "10.0.0.13": machine.address}))

    def check_whole():
        site.wait_healthy(can_fail_over=True)
        assert len(db1.status()["controllers"]) == 3
        client.wait_write()

    damage(db3)
    insist(db1, remove)
    db3.run(empty)
    add_again(db3)
    check_whole()

    damage(db2, db3)
    client.wait_write()
    db1.run(recover)
    for machine in (db2, db3):
        machine.run(empty)
    add_again(db2, db3)
    check_whole()

    damage(*site.machines)
    for machine in site.machines:
        machine.run(empty)
    db1.run(bootstrap)
    add_again(db2, db3)
    db1.path("/root/main.yaml").write_text(specification)
    db1.run(apply)
    check_whole()
    assert not client.failures()

    switch_over(site, db2)
    client.wait_write(db2.address)
    assert site.verdict().sound


@pytest.mark.on_request
def test_loss_of_two_hosts_with_the_primary(lab):
    site = Installation(lab, version=NEWEST)
    db1, db2, db3 = site.machines
    switch_over(site, db2)
    client = site.client()
    _, take_over, remove, join, readopt = repair("The majority is lost for good")
    db2.run("systemctl stop pgregentd")
    db3.power_off()
    client.wait_write()  # So db1 has every commit, though no controller can know that.
    db2.power_off()

    wait_for(lambda: "no quorum" in db1.run("pgregent status", expect=None), "db1 has lost its quorum", every=0.5)
    assert "--accept-data-loss" in db1.run("pgregent site takeover --yes", expect=3)
    token = TOKEN.search(db1.run(take_over, typed="y\n"))[1]
    client.wait_write(db1.address)
    db1.run(remove)
    site.machines[1:] = [Machine(lab, f"db{number}", f"10.0.0.{10 + number}", NEWEST) for number in (4, 5)]
    for machine in site.machines[1:]:
        machine.run("dpkg --install pgregent_*.deb")
        output = machine.run(join, typed=f"{token}\ny\n")
    assert "can fail over now: yes" in output
    wait_for(lambda: "10.0.0.15" in db1.path("/etc/pgregent/cli.yaml").read_text(), "db1 knows the new controllers")
    assert "former primary" in db1.run("pgregent status")
    db1.run(readopt)

    switch_over(site, site.machines[1])
    client.wait_write(site.machines[1].address)
    assert site.verdict().sound
