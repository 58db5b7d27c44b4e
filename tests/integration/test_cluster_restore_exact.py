"""A restore gives exactly the data of its target, or fails with the cause. test_generated_restores.py tries more."""
import datetime
import os
import shutil
import subprocess

import pytest

from lab.backups import AS_POSTGRES, REFUSED, BackedUp, now, read_ledger
from lab.waits import wait_for

pytestmark = [pytest.mark.on_request, pytest.mark.independent, pytest.mark.timeout(600)]


def make_site(lab):
    site = BackedUp(lab)
    site.cli("config set max_prepared_transactions=4")  # The set-up restarts the servers.
    site.set_up("--prove-every 0")
    return site


def copy_of(site, target):
    """Returns a function that asks the copy."""
    copy = site.json(f"restore --to {target} --beside")
    return lambda query, database="app": site[copy["node"]].run(
        f"{AS_POSTGRES} psql -XAt -p {copy['port']} {database}", typed=query).split()


def rows_at(site, target):
    return set(map(int, copy_of(site, target)("SELECT id FROM ledger")))


def archive_now(site):
    """Returns the file of the segment with the last commits."""
    name = site.wait_healthy().value("SELECT 'x' || pg_walfile_name(pg_switch_wal())")[1:]
    return wait_for(lambda: [path for path in site.repository.files("archive/")
                             if f"/{name}-" in path and path.endswith(".zst")], f"{name} is archived", every=0.1)[0]


def test_times_on_each_side_of_a_restore_and_its_undo_after_the_repository_was_copied(site):
    first = site.pass_moment()
    abandoned = site.take_moment()
    site.restore(first)
    former = site.status()["restore"]["former_timeline"]
    between = site.pass_moment()
    site.cli(f"restore --to latest --timeline {former} --yes")
    site.check_restored(abandoned)
    last = site.pass_moment()
    for name in site.repository.files():
        os.utime(site.repository.directory / name)
    for moment in first, abandoned, between, last:
        assert rows_at(site, moment) == moment.ids
    site.release()


def test_a_transaction_that_was_prepared_in_the_segment_of_a_failover(site):
    site.cli("backup now")
    old = site.wait_healthy(can_fail_over=True)
    segment = old.value("SELECT 'x' || pg_walfile_name(pg_current_wal_insert_lsn())")
    old.sql("BEGIN; CREATE TABLE pending (); PREPARE TRANSACTION 'pending'")
    moment = site.pass_moment()
    site.fail_over().sql("COMMIT PREPARED 'pending'")
    site.forget_clients()
    assert not [name for name in site.repository.files("archive/") if f"/{segment[1:]}-" in name]
    assert copy_of(site, moment)("SELECT gid FROM pg_prepared_xacts") == ["pending"]
    assert "copying" not in site.cli(f"restore --to {moment} --yes")
    primary = site.check_restored(moment)
    for machine in site.machines:
        assert not machine.run(f"find {machine.data}/pg_wal/ -type l")
    primary.sql("COMMIT PREPARED 'pending'")
    archive_now(site)
    assert "000000" not in primary.run("grep 'orphan\\|missing path' /var/log/postgresql/*.log", expect=None)
    assert site.fail_over().value("SELECT count(*) FROM pending") == 0
    site.forget_clients()
    site.release()


def test_a_history_file_that_is_lost_or_damaged(site):
    site.cli("switchover --yes --wait")
    site.write()
    moment = site.take_moment()
    history = [name for name in site.repository.files("archive/") if name.endswith(".history")][-1]
    text = site.repository.read(history)
    site.repository.damage(history)
    assert rows_at(site, "latest") == moment.ids
    site.repository.remove(history)
    assert rows_at(site, "latest") == moment.ids
    wait_for(lambda: history in site.repository.files(), "the primary has archived it again", 90, every=0.5)
    assert site.repository.read(history) == text


def test_a_last_segment_that_is_damaged_but_decompresses(site):
    site.cli("backup now")
    site.wait_healthy().sql("CREATE TABLE noise AS SELECT gen_random_uuid() FROM generate_series(1, 60000)")
    site.write()
    moment, path = site.take_moment(), archive_now(site)
    name, sound = path.rsplit("/", 1)[1][:24], site.repository.read(path)
    segment = bytearray(subprocess.run(["zstd", "-d"], input=sound, capture_output=True, check=True).stdout)
    segment[1 << 20] ^= 0xff
    site.repository.write(path, subprocess.run(["zstd"], input=segment, capture_output=True, check=True).stdout)
    assert f"{name} is damaged" in site.cli("restore --to latest --beside", expect=1)
    site.wait_status(lambda status: status["backups"]["gap"] == name, "status has the damage")
    site.repository.write(path, sound)
    assert rows_at(site, "latest") == moment.ids
    assert site.json("backup list")["gap"] is None


def test_wal_that_the_repository_has_lost_at_its_end(site):
    site.cli("backup now")
    site.write()
    written, path = now(), archive_now(site)
    site.wait_status(lambda status: datetime.datetime.fromisoformat(status["archive"]["archived_until"]) > written,
                     "the leader knows that it is archived")
    sound = site.repository.read(path)
    site.repository.remove(path)
    assert site.json("backup list")["restorable_until"] is None
    assert path.rsplit("/", 1)[1][:24] in site.problems()["backup_gap"]["detail"]
    site.repository.write(path, sound)
    assert site.json("backup list")["restorable_until"]


def test_a_database_that_is_dropped_without_a_commit_in_between(site):
    primary = site.wait_healthy()
    primary.sql("CREATE DATABASE shop")
    primary.sql("CREATE TABLE orders WITH (autovacuum_enabled = off) AS SELECT generate_series(1, 1000)", "shop")
    moment = site.take_moment()
    primary.sql("DROP DATABASE shop")
    assert copy_of(site, moment)("SELECT count(*) FROM orders", "shop") == ["1000"]


def test_tablespaces_from_after_the_backup(site):
    for machine in site.machines:
        machine.run("install -d -o postgres -g postgres -m 700 /srv/space /srv/gone")
    site.cli("backup now")
    label, primary = site.backups()[-1]["label"], site.wait_healthy()
    primary.sql("CREATE TABLESPACE space LOCATION '/srv/space'; CREATE TABLESPACE gone LOCATION '/srv/gone';"
                "ALTER TABLE ledger SET TABLESPACE space; DROP TABLESPACE gone", "app")
    moment = site.pass_moment()
    last = site.take_moment()
    assert rows_at(site, moment) == moment.ids
    site.wait_caught_up()
    assert all(read_ledger(machine) == last.ids for machine in site.machines)
    assert "copying" not in site.cli(f"restore --to {moment} --yes")
    site.check_restored(moment)
    site.release()
    for machine in site.machines:
        assert machine.run("find /srv/gone /srv/space -mindepth 1 -maxdepth 1").split() == machine.run(
            f"readlink {machine.data}/pg_tblspc/*").split()

    # The new timeline has the record as it was written.
    later = site.pass_moment()
    assert rows_at(site, f"{later} --backup {label}") == later.ids


def test_the_undo_has_what_the_old_primary_could_not_archive(site):
    site.cli(f"restore --to {site.pass_moment()}")
    site.wait_status(lambda status: not status["backups"]["running"], "nothing else uses the repository")
    directories = [path for path in site.repository.directory.glob("archive/*/*/0*") if path.is_dir()]
    for directory in directories:
        directory.chmod(0o550)
    site.write()
    last = site.take_moment()
    site.cli("restore --confirm --yes")
    undo = f"latest --timeline {site.status()['restore']['former_timeline']}"
    assert "The old primary may not have archived it" in site.cli(f"restore --to {undo} --beside", expect=REFUSED)
    for directory in directories:
        directory.chmod(0o750)
    wait_for(lambda: site.cli(f"restore --to {undo} --dry-run"), "it is archived from the kept data", every=1)
    assert rows_at(site, undo) == last.ids
    site.cli("restore --cancel")
    site.release()


def test_only_the_directories_after_the_backup_are_listed(site):
    site.write()
    moment = site.take_moment()
    archive, = site.repository.directory.glob("archive/*/*/")
    others = [archive / f"00000000{number:08X}" for number in range(800)]
    for directory in others:
        directory.mkdir(mode=0o755 if directory is others[0] else 0)  # `pgbackrest info` looks for the oldest segment.
    (others[0] / f"{'0' * 23}1-{'0' * 40}.zst").touch()
    assert rows_at(site, "latest") == moment.ids
    assert site.json("backup list")["restorable_until"]
    for directory in others:
        shutil.rmtree(directory)
