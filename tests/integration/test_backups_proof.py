"""What a backup and its test restore notice, and what happens to old backups."""
import os
import pathlib
import signal
import subprocess

import pytest

from lab import postgres
from lab.backups import AS_POSTGRES, BackedUp, find_processes, now
from lab.repositories import SharedPath
from lab.waits import wait_for

pytestmark = [pytest.mark.on_request, pytest.mark.independent, pytest.mark.timeout(600)]

PAGE = 8192
COLD = ("CREATE TABLE cold (id int PRIMARY KEY, name text);"
        "INSERT INTO cold SELECT g, 'x' FROM generate_series(1, 20000) g; VACUUM (FREEZE, ANALYZE) cold")


class OwnDisk(SharedPath):
    def __init__(self, lab):
        super().__init__(lab)
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=200m,mode=750", "tmpfs", self.directory], check=True)
        postgres.give(self.directory)

    def fill(self):
        space = os.statvfs(self.directory)
        size = (space.f_blocks - space.f_bfree) * space.f_frsize
        subprocess.run(["mount", "-o", f"remount,size={size}", self.directory], check=True)


def make_site(lab, checksums="on"):
    site = BackedUp(lab)
    if site.machines[0].value("SHOW data_checksums") != checksums:
        site.cli("stop --yes")
        for machine in site.machines:
            option = "--enable" if checksums == "on" else "--disable"
            machine.run(f"{AS_POSTGRES} {machine.bin}/pg_checksums {option} --no-sync {machine.data}")
        site.cli("start")
        site.wait_healthy(can_fail_over=True)
    site.set_up()
    site.wait_status(lambda status: status["backups"]["proven"], "the first backup is proven")
    return site


def set_retention(site, count):
    site.asked.run(f"echo repo1-retention-full={count} >/root/count.conf")
    site.cli("backup setup --repo-config /root/count.conf --yes")


def list_labels(site):
    return [backup["label"] for backup in site.backups()]


def spoil(site, machines, relation, offset=3 * PAGE + 4000):
    """Overwrites some bytes of the relation's file, once each of @machines has written it. Returns its path."""
    primary = site.wait_healthy()
    path = primary.value(f"SELECT pg_relation_filepath({relation})", "app")
    primary.sql("CHECKPOINT")
    lsn = primary.value("SELECT pg_current_wal_lsn()")
    for machine in machines:
        wait_for(lambda machine=machine: machine is primary or machine.value(
            f"SELECT (pg_last_wal_replay_lsn() >= '{lsn}')::int"), f"{machine.name} has replayed the checkpoint")
        machine.sql("CHECKPOINT")
        with open(machine.path(f"{machine.data}/{path}"), "r+b") as file:
            file.seek(offset)
            file.write(b"\xff" * 64)
    return path


def find_bad_nodes(status):
    return {problem["subject"] for problem in status["problems"] if problem["reason_code"] == "backup_bad_page"}


def test_a_backup_with_a_bad_page_is_repeated_on_another_node(site):
    primary = site.wait_healthy()
    primary.sql(COLD, "app")
    site.cli("backup now --full")
    sound, standby = list_labels(site)[-1], site[site.status()["backups"]["last"]["backup"]["node"]]
    set_retention(site, 2)
    path = spoil(site, [standby], "'cold_pkey'")
    output = site.cli("backup now --full")
    assert path in output and f"{standby.name} has taken" not in output and f"{primary.name} has taken" not in output
    assert [(backup["label"] == sound, backup["type"], backup["usable"]) for backup in site.backups()] == [
        (True, "full", True), (False, "full", False), (False, "full", True)]
    assert f"node reclone main {standby.name}" in site.problems()["backup_bad_page"]["hint"]
    site.cli("backup prove")
    assert list(site.problems()) == ["backup_bad_page"]
    site.cli(f"node reclone {standby.name} --yes --wait")
    site.wait_status(lambda status: not find_bad_nodes(status), "the warning has ended")
    site.wait_healthy(can_fail_over=True).sql("DROP TABLE cold", "app")


def test_a_bad_page_on_every_node_costs_one_full_backup_of_each(site):
    primary = site.wait_healthy()
    primary.sql(COLD, "app")
    before = list_labels(site)
    path = spoil(site, site.machines, "'cold_pkey'")
    output = site.cli("backup now --full", expect=1)
    assert path in output and "No node without a bad page" in output
    assert find_bad_nodes(site.status()) == {machine.name for machine in site.machines}
    site.cli("backup now", expect=1)
    assert [backup["type"] for backup in site.backups() if backup["label"] not in before] == ["full"] * 3 + ["diff"]
    assert before[-1] in list_labels(site)
    primary.sql("REINDEX INDEX cold_pkey; CHECKPOINT", "app")
    site.wait_status(lambda status: not find_bad_nodes(status), "the warnings have ended")
    site.cli("backup now")
    assert (site.backups()[-1]["type"], site.backups()[-1]["usable"]) == ("full", True)
    primary.sql("DROP TABLE cold", "app")


def test_a_page_that_the_backup_did_not_verify_fails_the_test_restore(site):
    primary = site.wait_healthy()
    primary.sql(COLD, "app")
    site.asked.run("echo checksum-page=n >/root/page.conf; pgregent backup setup --repo-config /root/page.conf --yes")
    site.cli("backup now --full")
    standby = site.status()["backups"]["last"]["backup"]["node"]
    path = spoil(site, [site[standby]], "'cold_pkey'")
    site.cli("backup now --full")
    label = list_labels(site)[-1]
    assert path in site.cli("backup prove", expect=1)
    status = site.wait_status(lambda status: status["backups"]["proven"], "another backup is proven")
    assert status["backups"]["proven"]["backup"] > label and status["backups"]["last"]["backup"]["node"] != standby
    assert not next(backup for backup in site.backups() if backup["label"] == label)["usable"]
    primary.sql("DROP TABLE cold", "app")
    site.asked.run("echo checksum-page=y >/root/page.conf; pgregent backup setup --repo-config /root/page.conf --yes")


def test_without_checksums_a_test_restore_still_finds_damage(lab):
    site = make_site(lab, checksums="off")
    site.cli("backup setup --every 0 --prove-every 0 --yes")
    primary = site.wait_healthy()
    toast = "(SELECT reltoastrelid FROM pg_class WHERE relname = 'it')"
    rows = "SELECT g AS id, point(g, g) AS place FROM generate_series(1, 9000) g"
    long = "SELECT string_agg(md5(g::text), '') FROM generate_series(1, 9000) g"
    for sql, relation, name in [
            (f"CREATE MATERIALIZED VIEW it AS {rows}", "'it'", "public.it"),
            (f"CREATE TABLE it AS {long}", toast, "public.it"),
            (f"CREATE TABLE it AS {rows}; CREATE INDEX tree ON it (id)", "'tree'", "public.tree"),
            (f"CREATE TABLE it AS {rows}; CREATE INDEX places ON it USING gist (place)", "'places'", "public.places")]:
        primary.sql(f"{sql}; VACUUM (FREEZE, ANALYZE) it", "app")
        spoil(site, site.machines, relation, 3 * PAGE + 8)
        site.cli("backup now --full")
        primary.sql("ALTER DATABASE app ALLOW_CONNECTIONS false")
        output = site.cli("backup prove", expect=1)
        assert f"{name} of the database app is damaged" in output and "invalid page in block 3" in output, output
        assert site.backups()[-1]["usable"] == (name != "public.it") and not site.status()["backups"]["proven"]
        primary.sql("ALTER DATABASE app ALLOW_CONNECTIONS true")
        primary.sql(f"DROP {'MATERIALIZED VIEW' if 'VIEW' in sql else 'TABLE'} it", "app")


def test_no_sound_database_fails_the_test_restore(lab):
    site = make_site(lab)
    site.cli("config set max_prepared_transactions=2 --restart --yes")
    primary = site.wait_healthy()
    primary.sql("DO $$BEGIN FOR i IN 1..20000 LOOP EXECUTE format('CREATE TABLE t%s ()', i);"
                " IF i % 1000 = 0 THEN COMMIT; END IF; END LOOP; END$$", "app")
    primary.sql("""CREATE TABLE "a ""b'%s" ("c d" json, e text); INSERT INTO "a ""b'%s" VALUES ('{}', NULL);
                   CREATE MATERIALIZED VIEW empty AS SELECT 1 WITH NO DATA;
                   CREATE UNLOGGED TABLE fast (id serial UNIQUE);
                   CREATE TABLE parts (id int PRIMARY KEY) PARTITION BY HASH (id);
                   UPDATE pg_class SET relpages = 300000 WHERE relname = 'ledger';
                   BEGIN; LOCK t1; PREPARE TRANSACTION 'holds a lock'""", "app")
    primary.sql("CREATE DATABASE \"host=x é\"; ALTER DATABASE \"host=x é\" SET statement_timeout = 1;"
                "CREATE DATABASE invalid; UPDATE pg_database SET datconnlimit = -2 WHERE datname = 'invalid'")
    site.cli("backup prove")
    assert site.status()["backups"]["proven"]


def test_a_proof_ends_with_its_backup(site):
    site.cli("backup prove")
    former = site.status()["backups"]["proven"]["backup"]
    site.repository.remove([name for name in site.repository.files("archive/") if name.endswith(".zst")][-1])
    site.write()
    site.cli("backup now --full")
    assert (site.status()["backups"]["proven"] or {}).get("backup") != former
    status = site.wait_status(lambda status: status["backups"]["proven"], "the new backup is proven")
    assert status["backups"]["proven"]["backup"] == list_labels(site)[-1]


def test_a_backup_whose_files_are_gone_is_not_offered(site):
    site.cli("backup now --full")
    label = list_labels(site)[-1]
    for name in site.repository.files(f"backup/main/{label}/"):
        site.repository.remove(name)
    assert not site.backups()[-1]["usable"] and "is damaged" in site.cli("backup list")
    site.cli("backup now")
    assert site.backups()[-1]["type"] == "full"


def test_a_test_restore_holds_up_no_backup_and_outlasts_the_expiry_of_its_own(site):
    site.cli("backup prove")
    set_retention(site, 1)
    node = site[site.status()["backups"]["proven"]["node"]]
    command = site.asked.start("pgregent backup prove")

    def stop_restore():
        pids = [pid for pid in find_processes(node, "pgbackrest")
                if b"--set=" in (line := pathlib.Path(f"/proc/{pid}/cmdline").read_bytes()) and b"\0restore\0" in line]
        for pid in pids:
            os.kill(pid, signal.SIGSTOP)
        return pids

    pids = wait_for(stop_restore, "the test restore copies files", every=0.01,
                    tolerates=(FileNotFoundError, ProcessLookupError))
    site.cli("backup now --full")
    [label] = list_labels(site)
    assert [task["task"] for task in site.status()["backups"]["tasks"]] == ["proof"]
    for pid in pids:
        os.kill(pid, signal.SIGCONT)
    output = command.communicate(timeout=90)[0]
    assert command.returncode == 0, output
    assert site.status()["backups"]["proven"]["backup"] == label and not site.problems()
    set_retention(site, 9)


def test_a_test_restore_waits_for_an_archiver_that_is_behind(site):
    primary = site.wait_healthy()
    command = primary.value("SHOW archive_command")
    primary.sql(f"ALTER SYSTEM SET archive_command = 'sleep 5; {command}'; SELECT pg_reload_conf()")
    for _ in range(10):
        primary.sql("SELECT txid_current(); SELECT pg_switch_wal()")
    began = now()
    assert "archiving" in site.cli("backup prove")
    assert (now() - began).seconds > 40
    primary.sql("ALTER SYSTEM RESET archive_command; SELECT pg_reload_conf()")


def test_a_failing_expiry_is_only_a_warning(site):
    site.cli("backup now --full")
    directory = site.repository.directory / "backup/main" / list_labels(site)[-1]
    set_retention(site, 1)
    os.chown(directory, 0, 0)
    directory.chmod(0o755)
    assert "old backups could not be deleted" in site.cli("backup now --full")
    assert list(site.problems()) == ["backup_not_expired"] and site.backups()[-1]["usable"]
    postgres.give(directory)
    site.cli("backup now")
    assert not site.problems() and not directory.exists()
    set_retention(site, 9)


def test_a_full_repository_is_trimmed_even_after_a_restore(lab):
    site = BackedUp(lab, OwnDisk)
    try:
        site.set_up("--prove-every 0")
        began, primary = now(), site.restore(site.pass_moment())
        site.wait_backup_after(began)
        site.cli("backup now --full")
        site.repository.fill()
        site.write()
        segment = primary.value("SELECT '/' || pg_walfile_name(pg_switch_wal())")
        site.wait_status(lambda status: status["archive"]["failing"], "archiving fails")
        set_retention(site, 1)
        wait_for(lambda: len(site.backups()) == 1, "the old backups are deleted", every=0.5)
        ready = primary.path(f"{primary.data}/pg_wal/archive_status{segment}.ready")
        wait_for(lambda: not ready.exists(), "the segment is archived", 90, every=0.5)
    finally:
        subprocess.run(["umount", "--lazy", site.repository.directory], check=False)
