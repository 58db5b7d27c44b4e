"""Runs docs/repair.md and docs/reference/repair.md as written, on real installations, while a client writes."""
import time

import pytest

from lab import postgres
from lab.guides import adapt, blocks, check_output, on_terminal, outputs
from lab.installation import NEWEST, POOLED_DSN, Installation, ask
from lab.procedures import check_logins, shell, switch_over
from lab.waits import wait_for
from lab.writer import check

pytestmark = [pytest.mark.on_request, pytest.mark.timeout(600)]

ARCHIVING = "archive_mode = on\narchive_command = 'test ! -f /backup/wal/%f && cp %p /backup/wal/%f'\n"


def read_variables():
    return adapt(*blocks("reference/repair.md", "Shell variables"), {"15": NEWEST})


def inode(machine):
    """It changes when the node is cloned."""
    return machine.path(f"{machine.data}/PG_VERSION").stat().st_ino


def test_repair_of_a_standby(lab):
    """In each way of the guide, and then by hand."""
    site = Installation(lab, version=NEWEST)
    db1, _, db3 = site.machines
    client = site.client()

    def lose_the_table():
        path = db3.value("SELECT pg_relation_filepath('ledger')", dbname="app")
        db3.run(f"systemctl stop {db3.unit}; rm {db3.data}/{path}")

    def check_repaired():
        assert db3.value("SELECT status FROM pg_stat_wal_receiver") == "streaming"
        assert db3.value("SELECT count(*) FROM ledger", dbname="app") >= rows
        site.wait_healthy(can_fail_over=True)

    rows = wait_for(lambda: db3.value("SELECT count(*) FROM ledger", dbname="app"), "db3 has rows", every=0.2)
    db3.run(f"systemctl stop {db3.unit}")
    wait_for(lambda: {"standby_down", "server_stopped"} <= {each["reason_code"] for each in db1.status()["problems"]},
             "the probes and the agent have both reported db3", every=0.5)
    check_output(*outputs("repair.md", "See whether a repair is running"),
                 db1.run(*blocks("repair.md", "See whether a repair is running"), expect=None))
    check_output(*outputs("repair.md", "The node is down, or does not follow the primary"),
                 db1.run(*blocks("repair.md", "The node is down, or does not follow the primary")))
    check_repaired()
    lose_the_table()
    check_output(*outputs("repair.md", "Its files are damaged"),
                 db1.run(on_terminal(*blocks("repair.md", "Its files are damaged")), typed="y\n"))
    check_repaired()
    db3.run(f"systemctl stop {db3.unit}; rm -r {db3.data}")
    db3.run(on_terminal(adapt(*blocks("repair.md", "Its disk was replaced"), {"18": NEWEST})), typed="y\n")
    check_repaired()
    wait_for(lambda: len(db1.status()["rule"]["names"]) == 2, "db3 is synchronous", every=0.5)
    site.wait_healthy(can_fail_over=True)
    check_output(*outputs("repair.md", "Check the result"), db1.run(*blocks("repair.md", "Check the result")))

    paste = shell(read_variables())
    login, aside, copy, streams, delete = blocks("reference/repair.md", "Copy the primary")
    lose_the_table()
    assert paste(db3, login).split()[-1] == "t"
    paste(db3, aside)
    db3.run(adapt(read_variables(), {"10.0.0.11": "127.0.0.1"}) + copy, expect=1)  # No server answers there.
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

    paste = shell(read_variables())
    forget, aside, restore, paused, promote, copy, apply, delete = blocks("reference/repair.md",
                                                                          "Point-in-time recovery")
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
