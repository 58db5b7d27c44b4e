"""On hosts from `init`, a node catches up from pgregent's backups, and the primary holds the WAL of a joining host."""
import concurrent.futures

import pytest

from lab.backups import BackedUp
from lab.installation import TOKEN, Installation
from lab.waits import wait_for

pytestmark = [pytest.mark.on_request, pytest.mark.timeout(600)]

SLOTS = "SELECT slot_name FROM pg_replication_slots WHERE restart_lsn IS NOT NULL AND NOT temporary"


def write_wal(primary, count):
    for _ in range(count):
        primary.sql("INSERT INTO filler VALUES (1); SELECT pg_switch_wal()")
    wait_for(lambda: not primary.sql("SELECT 1 FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready'"),
             "the WAL is archived", every=0.2)
    primary.sql("CHECKPOINT")


@pytest.mark.since(14)
def test_a_standby_that_missed_a_switchover_waits_for_the_repository_and_catches_up(lab):
    site = BackedUp(lab)
    db1, db2, db3 = site.machines
    site.set_up("--prove-every 0")
    site.cli("config set wal_keep_size=32MB max_slot_wal_keep_size=64MB min_wal_size=32MB")
    db1.sql("CREATE TABLE filler (n int)")
    site.wait_caught_up()
    db3.run(f"ln {db3.data}/base/1/1259 /var/lib/postgresql/witness")
    with site.stopped(db3):
        write_wal(db1, 10)
        end = db1.value("SELECT pg_current_wal_lsn() - file_offset FROM pg_walfile_name_offset(pg_current_wal_lsn())")
        site.wait_status(lambda status: db1.value(
            f"SELECT ('{status['archive']['archived_before']}'::pg_lsn >= '{end}')::int"), "the leader sees no backlog")
        site.cli("switchover --to db2 --yes")
        write_wal(db2, 10)
        db3.run("mount -t tmpfs tmpfs /srv/backups")
    site.wait_status(lambda status: "cannot read the WAL archive" in str(status["problems"]), "status says so")
    assert "setting_would_be_reset" not in site.cli("check --output json", expect=None)
    db3.run("umount /srv/backups")
    site.wait_healthy(can_fail_over=True)
    db3.run(f"test {db3.data}/base/1/1259 -ef /var/lib/postgresql/witness")
    wait_for(lambda: db3.value("SELECT length(current_setting('restore_command'))") == 0,
             "the archive is closed", every=0.2)
    assert not db3.path(f"{db3.data}/pg_wal/pgregent_archive").exists()
    assert "the archive has the rest" in str(site.json("check"))


def test_the_primary_holds_the_wal_of_a_host_that_joins(lab):
    site = Installation(lab)
    db1, _, db3 = site.machines
    db1.run("pgregent config set wal_keep_size=16MB min_wal_size=32MB")
    db1.sql("CREATE TABLE filler (n int)")
    db3.run("pgregent leave --yes")
    # Its server starts only when the primary has written and removed WAL since the copy.
    db3.run(f"mkdir -p /etc/systemd/system/{db3.unit}.service.d; cat >$_/late.conf; systemctl daemon-reload",
            "[Service]\nExecStartPre=+/bin/sh -c 'touch /run/copied; until test -e /run/go; do sleep 0.1; done'\n")
    token = TOKEN.search(db1.run("pgregent invite"))[1]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        join = pool.submit(db3.run, f"pgregent join {token} --yes --replace-data")
        wait_for(lambda: join.done() or db3.path("/run/copied").exists(), "the copy is made", every=0.3)
        assert not join.done(), join.result()
        write_wal(db1, 4)
        write_wal(db1, 1)
        held = db1.sql(SLOTS)
        db3.run("touch /run/go")
        join.result()
    assert ("pgregent__join_db3",) in held
    site.wait_healthy()
    assert "re-cloned" not in db1.run("pgregent events")
    wait_for(lambda: ("pgregent__join_db3",) not in db1.sql(SLOTS), "the slot is dropped", every=0.2)
