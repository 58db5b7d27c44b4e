"""The contract of ssh-node and pgregent-agent, against PostgreSQL itself: rewind, clone, stop, start, fence."""
import concurrent.futures
import os
import pathlib
import shutil
import signal
import subprocess
import time

import psycopg2
import pytest

from lab import postgres
from lab.hosts import Lab, wait_for
from node_ways import act, both_in_ci, fixture_way, is_agent, is_unstartable, ssh_only, work_directory  # noqa: F401

# Debian's unit ignores that a server did not start.
SYSTEMCTL = """#!/bin/sh
[ "$1" != --no-ask-password ] || shift
case $1 in
    start) {owner} --log {data}.log start || : ;;
    stop) {owner} stop || : ;;
    show) [ -e {data}/postmaster.pid ] && echo running || echo failed ;;
esac
"""


def promote(server):
    server.configure(synchronous_standby_names="")
    server.sql("SELECT pg_promote()")
    server.sql("CHECKPOINT")
    server.sql("CREATE TABLE IF NOT EXISTS later AS SELECT 1")


def diverge(pg1, *standbys):
    """Rows that only the primary has; then it dies."""
    for standby in standbys:
        standby.configure(primary_conninfo="")
        wait_for(lambda s=standby: not s.value("SELECT count(*) FROM pg_stat_wal_receiver"), "it is detached")
    pg1.sql("SET synchronous_commit = local; CREATE TABLE lost AS SELECT generate_series(1, 1000)")
    pg1.kill()


def assert_follows(server, primary, epoch):
    def follows():
        return primary.value("SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'"
                             " AND replay_lsn >= pg_current_wal_lsn() AND application_name = %s",
                             [f"{server.name}_e{epoch}"])
    wait_for(follows, f"{server.name} follows {primary.name}")
    settings = ("cluster_name", "pgregent.stamp", "synchronous_standby_names", "default_transaction_read_only")
    assert [server.value(f"SHOW {name}") for name in settings] == [
        server.name, f"lab/main/{server.name}/e{epoch}/r1", "ANY 1 (pgregent_none)", "off"]
    assert server.sql("SELECT to_regclass('later')::text, to_regclass('lost')::text") == [("later", None)]


def link_programs(lab):
    """A place for programs to use instead of PostgreSQL's own, which it starts with."""
    place = lab.directory / "bin"
    place.mkdir()
    for program in postgres.programs().iterdir():
        (place / program.name).symlink_to(program)
    return place


@pytest.fixture(name="programs")
def fixture_programs(lab):
    return link_programs(lab)


def replace(programs, name, script):
    (programs / name).unlink()
    (programs / name).write_text(f"#!/bin/sh\n{script}\n")
    (programs / name).chmod(0o755)


@pytest.mark.versions
@both_in_ci
def test_rejoin_rewinds_a_diverged_primary(servers):
    pg1, pg2, pg3 = servers
    diverge(pg1, pg2, pg3)
    with open(pg1.data / "postgresql.auto.conf", "a", encoding="utf-8") as settings:  # Fenced, as R11 has it.
        settings.write("default_transaction_read_only = on\nsession_preload_libraries = pgregent_fenced\n")
    promote(pg2)
    assert act(pg1, "rejoin", 2, pg2) == 0
    assert_follows(pg1, pg2, 2)


@pytest.mark.on_request
def test_rejoin_sees_what_diverged_beside_segments_that_are_still_empty(servers):
    """pg_waldump looks at any file first, unless it is told which."""
    pg1, pg2, pg3 = servers
    diverge(pg1, pg2, pg3)
    for number in range(16):
        segment = pg1.data / f"pg_wal/0000000100000001{number:08X}"
        segment.touch()
        os.truncate(segment, 16 << 20)
        postgres.give(segment)
    pg1.start()  # After a crash alone it would be rewound to be on the safe side.
    promote(pg2)
    assert act(pg1, "rejoin", 2, pg2) == 0
    assert_follows(pg1, pg2, 2)


def promote_by_hand(standby):
    """While its primary goes on."""
    standby.configure(synchronous_standby_names="")
    standby.sql("SELECT pg_promote()")
    standby.sql("CREATE TABLE lost ()")


@pytest.mark.versions
@pytest.mark.on_request
def test_rejoin_takes_back_a_standby_that_somebody_promoted(servers):
    """The primary is on the first timeline, which has no history that could be asked for."""
    pg1, _, pg3 = servers
    promote_by_hand(pg3)
    pg1.sql("CREATE TABLE later ()")
    assert act(pg3, "rejoin", 2, pg1) == 0
    assert_follows(pg3, pg1, 2)


@pytest.mark.versions
def test_rejoin_after_a_clean_stop_needs_no_rewind(servers, programs):
    replace(programs, "pg_rewind", "exit 1")
    pg1, pg2, _ = servers
    assert act(pg1, "demote", 2, pg2) == 0
    assert not pg1.pids()
    promote(pg2)
    assert act(pg1, "rejoin", 2, pg2, PGREGENT_NODE_BIN_DIR=programs) == 0
    assert_follows(pg1, pg2, 2)


@pytest.mark.versions
@pytest.mark.parametrize("rows", [1, 200000], ids=["behind", "beyond"])
@pytest.mark.on_request
def test_r11_an_old_copy_that_went_on_alone_needs_a_clone(servers, rows):
    """Somebody starts the backup of an old primary as one. By numbers it has nothing that the new one lacks, or only
    what comes after the place where they parted."""
    pg1, pg2, pg3 = servers
    pg3.stop()  # It would go on to ask the old copy for WAL.
    pg1.stop()
    backup = pg1.data.with_name("backup")
    shutil.copytree(pg1.data, backup, symlinks=True)
    pg1.start()
    pg1.sql("SET synchronous_commit = local; CREATE TABLE later AS SELECT generate_series(1, 100000) AS id")
    end = pg1.value("SELECT pg_current_wal_lsn()")
    wait_for(lambda: pg2.value("SELECT pg_last_wal_replay_lsn() >= %s", [end]), "pg2 has it")
    pg1.kill()
    promote(pg2)
    shutil.rmtree(pg1.data)
    backup.rename(pg1.data)
    postgres.give(*pg1.data.rglob("*"), pg1.data)
    pg1.start()
    pg1.sql("SET synchronous_commit = local; CREATE TABLE lost AS SELECT generate_series(1, %s)", [rows])
    assert pg1.value("SELECT pg_current_wal_lsn() > %s", [end]) == (rows > 1)
    assert act(pg1, "rejoin", 2, pg2) == 2
    assert act(pg1, "reclone", 2, pg2) == 0
    assert_follows(pg1, pg2, 2)


@pytest.mark.versions
@pytest.mark.on_request
def test_r11_a_timeline_that_forks_from_other_wal_needs_a_clone(servers):
    """The history of such a copy, as of a cancelled restore, names a fork up to which it shares nothing."""
    pg1, pg2, pg3 = servers
    pg2.stop()
    pg3.stop()
    pg1.stop()
    for name in "base", "global", "pg_wal", "pg_xact":
        shutil.rmtree(pg2.data / name)
        shutil.copytree(pg1.data / name, pg2.data / name)
    postgres.give(*pg2.data.rglob("*"), pg2.data)
    (pg2.data / "standby.signal").unlink()
    pg2.start()
    pg2.sql("SET synchronous_commit = local; CREATE TABLE lost AS SELECT generate_series(1, 1000)")
    pg2.configure(primary_conninfo="")
    pg2.stop()
    (pg2.data / "standby.signal").touch()
    pg2.start()
    pg2.sql("SELECT pg_promote()")
    pg1.start()
    pg1.sql("SET synchronous_commit = local; CREATE TABLE later AS SELECT generate_series(1, 100000) AS id")
    assert act(pg2, "rejoin", 2, pg1) == 2
    assert act(pg2, "reclone", 2, pg1) == 0
    assert_follows(pg2, pg1, 2)


@pytest.mark.versions
@pytest.mark.parametrize("moved", [False, True], ids=["same primary", "new primary"])
@pytest.mark.on_request
def test_rejoin_leaves_the_files_of_a_standby_that_only_lacks_wal(servers, programs, moved):
    """It took long to start. Behind the end of its WAL are old bytes, for segments are used again."""
    replace(programs, "pg_rewind", "exit 1")
    pg1, pg2, pg3 = servers
    pg3.configure(wal_keep_size=0)
    pg1.sql("SELECT pg_logical_emit_message(true, '', repeat('x', 40000000))")
    pg1.sql("CHECKPOINT")
    end = pg1.value("SELECT pg_current_wal_lsn()")
    wait_for(lambda: pg3.value("SELECT pg_last_wal_replay_lsn() >= %s", [end]), "pg3 has it")
    pg3.sql("CHECKPOINT")
    pg1.sql("SELECT pg_switch_wal()")
    pg1.sql("CREATE TABLE later ()")
    if moved:
        pg3.crash()
        pg1.sql("CREATE TABLE more ()")
        pg1.kill()
        promote(pg2)
    else:  # It ends on the last page of a segment.
        room = int(pg1.value("SELECT (16 << 20) - (pg_current_wal_lsn() - '0/0') % (16 << 20)"))
        pg1.sql("SELECT pg_logical_emit_message(true, '', repeat('x', %s))", [room * 8168 // 8192 - 4000])
    primary = pg2 if moved else pg1
    assert act(pg3, "rejoin", 2, primary, PGREGENT_NODE_BIN_DIR=programs) == 0
    assert_follows(pg3, primary, 2)


@pytest.mark.versions
def test_r9_rejoin_rewinds_who_has_the_first_part_of_a_record(servers):
    """The primary dies within a large one. Who has all of it that is in one segment would skip what took its place."""
    pg1, pg2, pg3 = servers
    pg1.configure(wal_keep_size="0")  # It has written more than it keeps.
    with postgres.large_record(pg1) as write_until:
        write_until(lambda: pg3.value("SELECT pg_last_wal_receive_lsn() - pg_last_wal_replay_lsn()") > 16 << 20)
        pg1.crash()
    promote(pg2)
    for server in pg3, pg1:  # The other way round pg3 might get WAL from pg1 meanwhile.
        assert act(server, "rejoin", 2, pg2) == 0
        assert_follows(server, pg2, 2)


@pytest.mark.versions
def test_rejoin_waits_for_the_checkpoint_of_the_new_primary(servers):
    """Before it pg_rewind would say that there is nothing to do. From PostgreSQL 16 on it needs none."""
    pg1, pg2, pg3 = servers
    diverge(pg1, pg2, pg3)
    checkpointer = pg2.value("SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'")
    pg2.configure(synchronous_standby_names="")
    os.kill(checkpointer, signal.SIGSTOP)
    pg2.sql("SELECT pg_promote()")
    if int(postgres.version()) < 16:
        assert act(pg1, "rejoin", 2, pg2) == 1
        os.kill(checkpointer, signal.SIGCONT)
        pg2.sql("CHECKPOINT")
    pg2.sql("SET synchronous_commit = local; CREATE TABLE later AS SELECT 1")
    assert act(pg1, "rejoin", 2, pg2, PGREGENT_REWIND_USER="replicator") == 1  # It may not read files.
    assert act(pg1, "rejoin", 2, pg2) == 0
    os.kill(checkpointer, signal.SIGCONT)
    assert_follows(pg1, pg2, 2)


def test_r6_nobody_is_stopped_for_a_rewind_from_a_primary_that_is_gone(servers):
    """The old one may be the way back then."""
    pg1, pg2, _ = servers
    pg2.kill()
    before = pg1.postmaster
    assert act(pg1, "rejoin", 2, pg2) == 1
    assert pg1.pids() and pg1.postmaster == before


@pytest.mark.on_request
def test_a_standby_that_cannot_be_mended_goes_on_as_one(servers):
    """Whoever asked for it may be deposed, and nobody else knows that it was stopped."""
    _, pg2, pg3 = servers
    pg2.kill()
    assert act(pg3, "rejoin", 2, pg2) == 1
    pg3.wait_ready()
    assert pg3.value("SELECT pg_is_in_recovery()")


@pytest.mark.on_request
def test_nobody_waits_for_a_standby_that_neither_can_be_mended_nor_comes_up(servers):
    """Its clone would have to."""
    pg1, pg2, pg3 = servers
    pg2.kill()
    pg1.sql("SELECT pg_switch_wal()")
    pg1.sql("CREATE TABLE later ()")
    wait_for(lambda: pg3.value("SELECT to_regclass('later') IS NOT NULL"), "it has the next segment")
    pg3.configure(primary_conninfo="")
    pg3.stop()
    max((pg3.data / "pg_wal").glob("?" * 24)).unlink()
    pg3.start(wait=False)
    wait_for(lambda: "starting" in (pg3.data / "postmaster.pid").read_text(), "it waits for WAL", tolerates=(FileNotFoundError,))
    begin = time.monotonic()
    assert act(pg3, "rejoin", 2, pg2, PGREGENT_DEADLINE_MS=20000) == 1
    assert time.monotonic() - begin < 20
    wait_for(pg3.pids, "it is started again")


def test_r9_a_standby_that_was_prepared_for_a_rewind_is_not_started_without(servers, programs):
    """It has a record of its own by then, and could acknowledge what it passed over."""
    replace(programs, "pg_rewind", "echo 'pg_rewind: error: could not find previous WAL record at 0/1'; exit 1")
    pg1, pg2, pg3 = servers
    pg2.configure(primary_conninfo="")
    wait_for(lambda: not pg2.value("SELECT count(*) FROM pg_stat_wal_receiver"), "it is detached")
    pg1.sql("SET synchronous_commit = local; CREATE TABLE lost ()")
    wait_for(lambda: pg3.value("SELECT to_regclass('lost') IS NOT NULL"), "one standby has it")
    pg1.kill()
    promote(pg2)
    assert act(pg3, "rejoin", 2, pg2, PGREGENT_NODE_BIN_DIR=programs) == 2
    assert not pg3.pids()


@pytest.mark.on_request
def test_a_primary_that_is_lost_during_the_dry_run_causes_no_clone(servers, programs):
    pg1, pg2, pg3 = servers
    replace(programs, "pg_rewind", f"""
        {postgres.program("pg_ctl")} stop --mode=immediate --pgdata={pg2.data}
        exec {postgres.program("pg_rewind")} "$@\"""")
    diverge(pg1, pg2, pg3)
    promote(pg2)
    assert act(pg1, "rejoin", 2, pg2, PGREGENT_NODE_BIN_DIR=programs) == 1
    wait_for(lambda: not pg2.pids(), "pg2 is gone")
    pg2.start()
    assert act(pg1, "rejoin", 2, pg2) == 0
    assert_follows(pg1, pg2, 2)


@pytest.mark.on_request
def test_the_dry_run_of_a_rewind_is_ended_before_it_has_fetched_the_files(servers, programs):
    """This one would go on for ever."""
    replace(programs, "pg_rewind", f"""
        {postgres.program("pg_rewind")} "$@" || exit
        case "$*" in *--dry-run*) while echo fetching; do sleep 0.1; done ;; esac""")
    pg1, pg2, pg3 = servers
    diverge(pg1, pg2, pg3)
    promote(pg2)
    assert act(pg1, "rejoin", 2, pg2, PGREGENT_NODE_BIN_DIR=programs) == 0
    assert_follows(pg1, pg2, 2)


@pytest.mark.on_request
def test_a_clone_starts_although_the_archive_has_a_foreign_timeline(servers, lab):
    """An operator promoted a standby by hand, which archived its history."""
    pg1, pg2, pg3 = servers
    (lab.directory / "00000003.history").write_text("1\t0/1000000\tno recovery target specified\n")
    with open(pg3.data / "postgresql.conf", "a", encoding="utf-8") as settings:
        settings.write(f"restore_command = 'cp {lab.directory}/%f %p'\n")
    pg1.kill()
    promote(pg2)
    assert act(pg3, "reclone", 2, pg2) == 0
    assert_follows(pg3, pg2, 2)


@pytest.mark.on_request
def test_r10_a_timeline_of_its_own_needs_a_clone(servers):
    """Two promotions made timeline 2. pg_rewind compares numbers, and would see nothing to do."""
    pg1, pg2, pg3 = servers
    pg1.kill()
    promote(pg2)
    pg3.configure(**{"pgregent.stamp": "lab/main/pg3/e2/r1"})
    pg3.sql("SELECT pg_promote()")
    assert act(pg3, "rejoin", 3, pg2) == 2
    assert act(pg1, "rejoin", 3, pg2) == 0
    assert_follows(pg1, pg2, 3)
    pg1.sql("SELECT pg_promote()")
    for rules in ("2=3 3=4", "2=1 3=2 2=3", "1=3 3=4"):
        assert act(pg3, "rejoin", 4, pg1, PGREGENT_TIMELINE_RULES=rules) == 2, rules
    assert act(pg3, "reclone", 4, pg1) == 0
    assert_follows(pg3, pg1, 4)


@ssh_only
def test_a_rewind_outlives_its_hook_and_the_next_waits_for_it(servers, programs):
    replace(programs, "pg_rewind", f"""
        case "$*" in *--dry-run*) ;; *) kill -KILL $(ps -o ppid= $PPID) && sleep 1 ;; esac
        exec {postgres.program("pg_rewind")} "$@\"""")
    pg1, pg2, pg3 = servers
    diverge(pg1, pg2, pg3)
    promote(pg2)
    assert act(pg1, "rejoin", 2, pg2, PGREGENT_NODE_BIN_DIR=programs) == 1
    assert not pg1.data.exists()
    assert act(pg1, "rejoin", 2, pg2) == 0
    assert_follows(pg1, pg2, 2)


def test_a_rewind_that_lacks_wal_is_mended_by_a_clone(servers):
    """The new primary was cloned itself just now, say, and has none of before. The server would wait for it for ever."""
    pg1, pg2, pg3 = servers
    diverge(pg1, pg2, pg3)
    promote(pg2)
    first = pg2.value("SELECT pg_walfile_name(pg_current_wal_lsn())")
    for _ in range(2):
        pg2.sql("INSERT INTO later VALUES (2); SELECT pg_switch_wal()")
    pg2.sql("CHECKPOINT")
    (pg2.data / "pg_wal" / first).unlink()
    assert act(pg1, "rejoin", 2, pg2) == 2
    assert act(pg1, "reclone", 2, pg2) == 0
    assert_follows(pg1, pg2, 2)


@pytest.mark.versions
@pytest.mark.on_request
def test_a_standby_that_somebody_promoted_needs_a_clone_when_its_primary_lacks_wal(servers):
    """pg_rewind may leave it a segment of its own with that name."""
    pg1, _, pg3 = servers
    promote_by_hand(pg3)
    first = pg1.value("SELECT pg_walfile_name(pg_current_wal_lsn())")
    for number in range(2):
        pg1.sql(f"CREATE TABLE later{number} (); SELECT pg_switch_wal()")
    pg1.sql("CHECKPOINT")
    (pg1.data / "pg_wal" / first).unlink()
    assert act(pg3, "rejoin", 2, pg1) == 2


@pytest.mark.versions
@pytest.mark.parametrize("service", ["", "postgresql"])
@pytest.mark.on_request
def test_a_server_that_never_starts_with_its_files_is_mended_by_a_clone(servers, programs, service):
    """Wherever it logs."""
    pg1, _, pg3 = servers
    pg3.configure(logging_collector="on")
    pg3.stop()
    (pg3.data / "backup_label").write_text("nonsense")
    postgres.give(pg3.data / "backup_label")
    become = "" if is_agent() else "runuser -u postgres --"
    (programs / "systemctl").write_text(SYSTEMCTL.format(
        owner=f"{become} {postgres.program('pg_ctl')} --pgdata {pg3.data} --silent", data=pg3.data))
    (programs / "systemctl").chmod(0o755)
    variables = {"host": pg3.host, "SSH_NODE_MODE": "local", "PATH": f"{programs}:/usr/sbin:/usr/bin",
                 "PGREGENT_NODE_SERVICE": service}
    assert act(pg3, "rejoin", 2, pg1, **variables) == 2
    assert act(pg3, "reclone", 2, pg1, **variables) == 0
    pg1.sql("CREATE TABLE later ()")
    assert_follows(pg3, pg1, 2)


@both_in_ci
def test_an_interrupted_rewind_is_never_started_and_mended_by_a_clone(servers, programs):
    replace(programs, "pg_rewind", f"""
        case "$*" in *--dry-run*) exec {postgres.program("pg_rewind")} "$@" ;; esac
        kill -KILL 0""")
    pg1, pg2, pg3 = servers
    diverge(pg1, pg2, pg3)
    promote(pg2)
    assert act(pg1, "rejoin", 2, pg2, PGREGENT_NODE_BIN_DIR=programs) == 1
    assert is_unstartable(pg1)
    assert act(pg1, "start", 2, pg2) == 2
    assert act(pg1, "rejoin", 2, pg2) == 2
    assert act(pg1, "reclone", 2, pg2) == 0
    assert_follows(pg1, pg2, 2)


def test_a_power_cut_during_a_rewind_leaves_the_settings():
    """They are set aside before, since pg_rewind brings those of the new primary."""
    with Lab(disks=True) as lab, concurrent.futures.ThreadPoolExecutor() as background:
        try:
            pg1, pg2, pg3 = postgres.cluster(lab)
        except OSError as failure:
            pytest.skip(f"this machine gives us no disks: {failure}")
        programs, steps = link_programs(lab), lab.directory / "steps"
        mark = work_directory(pg1) / "mark"
        steps.touch()
        postgres.give(steps)
        replace(programs, "pg_rewind", f"""
            case "$*" in *--dry-run*) exec {postgres.program("pg_rewind")} "$@" ;; esac
            touch {mark} && sync {mark}  # Takes all names to the disk, and no other content.
            echo begun >{steps} && exec sleep 60""")
        diverge(pg1, pg2, pg3)
        promote(pg2)
        pg1.host.disk.sync()
        rejoin = background.submit(act, pg1, "rejoin", 2, pg2, PGREGENT_NODE_BIN_DIR=programs)
        wait_for(steps.read_text, "the rewind has begun")
        with pg1.host.without_power():
            pass
        assert rejoin.result() == 1
        assert act(pg1, "reclone", 2, pg2) == 0
        assert_follows(pg1, pg2, 2)


@pytest.mark.on_request
def test_a_server_without_pg_control_is_mended_by_a_clone(servers):
    pg1, pg2, _ = servers
    pg2.crash()
    (pg2.data / "global/pg_control").unlink()
    assert act(pg2, "start", 2, pg1) == 1
    # That role is asked for tablespaces only; and people write a directory in this way, too.
    assert act(pg2, "reclone", 2, pg1, PGREGENT_REWIND_USER="nobody", PGREGENT_NODE_DATA_DIR=f"{pg2.data}/") == 0
    assert pg2.value("SELECT pg_is_in_recovery()")


def test_a_clone_that_was_cut_off_is_done_again(servers, programs):
    replace(programs, "pg_basebackup", f"""
        {postgres.program("pg_basebackup")} "$@"
        kill -KILL 0""")
    pg1, pg2, pg3 = servers
    diverge(pg1, pg2, pg3)
    promote(pg2)
    assert act(pg1, "reclone", 2, pg2, PGREGENT_NODE_BIN_DIR=programs) == 1
    assert act(pg1, "reclone", 2, pg2) == 0
    assert_follows(pg1, pg2, 2)
    assert [path.name for path in work_directory(pg1).glob("*") if path.is_dir()] == ([] if is_agent() else ["own"])


@pytest.mark.versions
@pytest.mark.on_request
def test_a_clone_whose_settings_are_too_low_is_not_copied_again(servers, programs):
    pg1, pg2, _ = servers
    settings = pg2.data / "postgresql.conf"
    enough = settings.read_text()
    settings.write_text(f"{enough}max_connections = 20\n")
    assert act(pg2, "reclone", 2, pg1) == 1
    replace(programs, "pg_basebackup", "exit 1")
    assert act(pg2, "reclone", 2, pg1, PGREGENT_NODE_BIN_DIR=programs) == 1
    settings.write_text(enough)
    assert act(pg2, "reclone", 2, pg1, PGREGENT_NODE_BIN_DIR=programs) == 0
    assert pg2.value("SELECT pg_is_in_recovery()")
    assert not (work_directory(pg2) / "old").exists()


@ssh_only
def test_a_mount_point_in_a_data_directory_is_refused_at_once(servers):
    """It would come along when the directory is renamed, and could not be removed."""
    pg1, pg2, _ = servers
    place = pg1.data / "pg_replslot"
    subprocess.run(["mount", "--bind", place, place], check=True)
    try:
        assert act(pg1, "demote", 2, pg2) == 2
    finally:
        subprocess.run(["umount", place], check=True)
    assert act(pg1, "demote", 2, pg2) == 0


def spread(servers):
    """From now on the WAL of each server is on a disk of its own, and so are two tablespaces with a table in each."""
    pg1, *standbys = servers
    links = {"wal": "pg_wal"}
    for name in ("a", "b"):  # These hosts have one file system: all servers begin with the same place.
        common = pg1.host.lab.directory / name
        common.mkdir()
        postgres.give(common)
        pg1.sql(f"CREATE TABLESPACE {name} LOCATION '{common}'")
        links[name] = f"pg_tblspc/{pg1.value('SELECT oid FROM pg_tablespace WHERE spcname = %s', [name])}"
    pg1.sql("CHECKPOINT")
    end = pg1.value("SELECT pg_current_wal_lsn()")
    for standby in standbys:
        wait_for(lambda s=standby: s.value("SELECT pg_last_wal_replay_lsn() >= %s", [end]), f"{standby.name} has them")
        standby.sql("CHECKPOINT")  # So that it does not make them again.
    for server in servers:
        server.stop()
        disks(server).mkdir()  # Root's, like the mount points in it.
        for name, link in links.items():
            subprocess.run(["cp", "-a", f"{server.data / link}/", disks(server) / name], check=True)
            subprocess.run(["rm", "-r", server.data / link], check=True)
            target = disks(server) / name
            (server.data / link).symlink_to("../disks/wal" if name == "wal" else target)  # PostgreSQL takes both.
    for server in servers:
        server.start()
    for name in ("a", "b"):
        pg1.sql(f"CREATE TABLE in_{name} TABLESPACE {name} AS SELECT generate_series(1, 1000)")
    wait_for(lambda: all(s.value("SELECT to_regclass('in_b') IS NOT NULL") for s in standbys), "all have the tables")


def disks(server):
    return server.host.directory / "disks"


def assert_spread(server):
    """One directory on each disk, none in another, and nothing else."""
    links = [server.data / "pg_wal", *(server.data / "pg_tblspc").iterdir()]
    assert sorted(map(os.readlink, links)) == sorted(str(path) for path in disks(server).glob("*/*"))
    assert {path.parent.name for path in map(pathlib.Path, map(os.readlink, links))} == {"a", "b", "wal"}
    assert server.sql("SELECT (SELECT count(*) FROM in_a), (SELECT count(*) FROM in_b)") == [(1000, 1000)]


@pytest.mark.versions
def test_wal_and_tablespaces_stay_on_their_disks(servers):
    """Also when the new primary has been cloned itself, and has them elsewhere."""
    spread(servers)
    primary, standby, _ = servers
    for epoch, event in enumerate(("reclone", "reclone", "rejoin", "reclone"), 2):
        postmaster = primary.postmaster
        diverge(primary, standby)
        wait_for(lambda pid=postmaster: not os.path.exists(f"/proc/{pid}"), "init has reaped what a hook started")
        promote(standby)
        assert act(primary, event, epoch, standby) == 0
        assert_follows(primary, standby, epoch)
        assert_spread(primary)
        primary, standby = standby, primary


@pytest.mark.on_request
def test_a_clone_that_was_cut_off_leaves_nothing_on_other_disks(servers, programs):
    """Nor does what it wrote until then confuse a rewind."""
    spread(servers)
    pg1, pg2, pg3 = servers
    diverge(pg1, pg2, pg3)
    promote(pg2)
    copy = f"""{postgres.program("pg_basebackup")} "$@\""""
    halfway = f"""{copy} --max-rate=1M &
        until ls {disks(pg1)}/a/pgregent-clone.*/PG_* {disks(pg1)}/wal/pgregent-clone.*/0*; do sleep 0.01; done"""

    def cut_off(epoch, after):
        replace(programs, "pg_basebackup", f"{after}\nkill -KILL 0")
        assert act(pg1, "reclone", epoch, pg2, PGREGENT_NODE_BIN_DIR=programs) == 1

    cut_off(2, halfway)
    assert act(pg1, "rejoin", 2, pg2) == 0
    assert_follows(pg1, pg2, 2)
    cut_off(3, halfway)
    cut_off(3, copy)
    assert act(pg1, "reclone", 3, pg2) == 0
    assert_follows(pg1, pg2, 3)
    assert_spread(pg1)


@pytest.mark.on_request
def test_a_disk_that_is_gone_is_named_and_may_come_back_empty(servers, capsys):
    spread(servers)
    pg1, pg2, _ = servers
    pg2.crash()
    for name in ("wal", "a"):
        place = disks(pg2) / name
        place.rename(pg2.host.directory / f"broken-{name}")
        capsys.readouterr()
        assert act(pg2, "reclone", 2, pg1) == 1
        assert f"'{place}'" in capsys.readouterr().out
        place.mkdir()
        postgres.give(place)
    assert act(pg2, "reclone", 2, pg1, PGREGENT_REWIND_USER="nobody") == 1
    assert act(pg2, "reclone", 2, pg1) == 0
    assert pg2.value("SELECT pg_is_in_recovery()")
    assert_spread(pg2)


@pytest.mark.on_request
def test_a_clone_does_not_replace_a_server_that_was_given_its_place_meanwhile(servers, programs):
    """Nobody may be left to end this clone, and by now the server is the primary."""
    pg1, pg2, _ = servers
    replace(programs, "pg_basebackup", f"""
        {postgres.program("pg_basebackup")} "$@"
        echo "pgregent.stamp = 'lab/main/pg1/e3/r2'" >>{pg1.data}/postgresql.auto.conf""")
    before = pg1.postmaster
    assert act(pg1, "reclone", 2, pg2, PGREGENT_NODE_BIN_DIR=programs) == 2
    assert pg1.postmaster == before and pg1.value("SELECT NOT pg_is_in_recovery()")
    assert not list(work_directory(pg1).glob("*/PG_VERSION"))


@pytest.mark.parametrize("stamp", ["e3/r1", "e2/r2"])
@pytest.mark.parametrize("event", ["fence", "demote", "rejoin"])
def test_what_comes_late_leaves_a_server_alone_that_has_newer_orders(servers, event, stamp):
    """The order waited on its way, or for another run. Since then the server became the primary again, even in that epoch (R6)."""
    pg1, pg2, _ = servers
    pg1.configure(**{"pgregent.stamp": f"lab/main/pg1/{stamp}"})
    before = pg1.postmaster
    assert act(pg1, event, 2, pg2) == 2
    assert pg1.postmaster == before and pg1.value("SELECT NOT pg_is_in_recovery()")


@ssh_only
@pytest.mark.parametrize("event", ["reclone", "start"])
@pytest.mark.on_request
def test_a_server_that_was_started_before_its_directory_was_moved_away_is_ended(servers, programs, event):
    """It lives on there, and keeps the port: the clone cannot be started, nor any later one."""
    pg1, pg2, _ = servers
    old = pg1.data.with_name("data.pgregent") / "old"
    replace(programs, "pg_ctl", f"{postgres.program('pg_ctl')} start --wait --pgdata {old} --log {old}.log; exit 1")
    promote(pg2)
    assert act(pg1, "reclone", 2, pg2, PGREGENT_NODE_BIN_DIR=programs) == 1
    assert (old / "postmaster.pid").exists()
    assert act(pg1, event, 2, pg2) == 0
    assert_follows(pg1, pg2, 2)


@ssh_only
@pytest.mark.on_request
def test_a_server_that_was_started_before_it_was_rewound_is_ended(servers, programs):
    """Likewise."""
    pg1, pg2, pg3 = servers
    place = pg1.data.with_name("data.pgregent") / "rewinding"
    replace(programs, "pg_rewind", f"""
        case "$*" in *--dry-run*) exec {postgres.program("pg_rewind")} "$@" ;; esac
        {postgres.program("pg_ctl")} start --wait --pgdata {place} --log {place}.log 9<&-
        exit 1""")
    diverge(pg1, pg2, pg3)
    promote(pg2)
    assert act(pg1, "rejoin", 2, pg2, PGREGENT_NODE_BIN_DIR=programs) == 2
    assert (place / "postmaster.pid").exists()
    assert act(pg1, "reclone", 2, pg2) == 0
    assert_follows(pg1, pg2, 2)


@ssh_only
def test_a_server_on_the_same_machine_is_reached_without_ssh(servers):
    pg1, pg2, _ = servers
    here = {"host": pg1.host, "SSH_NODE_MODE": "local", "HOOK_SSH": "false"}
    assert act(pg1, "demote", 2, pg2, **here) == 0
    assert not pg1.pids()
    assert act(pg1, "start", 3, pg1, **here) == 0
    assert pg1.value("SELECT NOT pg_is_in_recovery()")
    assert act(pg1, "fence", 4, pg2, **here) == 0
    assert not pg1.pids()
    promote(pg2)
    for epoch, event in enumerate(("rejoin", "reclone"), 5):
        assert act(pg1, event, epoch, pg2, **here) == 0
        assert_follows(pg1, pg2, epoch)


@pytest.mark.on_request
def test_a_data_directory_that_is_not_there_may_come_back(servers):
    """Its disk is not mounted yet, say: exit code 2 would be for good."""
    pg1, _, _ = servers
    pg1.crash()
    away = pg1.data.rename(pg1.data.with_name("away"))
    assert act(pg1, "start", 2, pg1) == 1
    away.rename(pg1.data)
    assert act(pg1, "start", 2, pg1) == 0


@both_in_ci
def test_a_switchover_is_rolled_back_by_starting_the_old_primary(servers):
    pg1, pg2, _ = servers
    options = set()
    for epoch in (2, 4):
        assert act(pg1, "demote", epoch, pg2) == 0
        assert act(pg1, "start", epoch + 1, pg1) == 0
        options.add((pg1.data / "postmaster.opts").read_text())
    assert len(options) == 1
    assert act(pg1, "demote", 2, pg2) == 2  # Late, from a leader that is none any more.
    pg1.sql("CREATE TABLE goes_on ()")
    assert act(pg1, "demote", 6, pg2) == 0
    assert act(pg1, "start", 5, pg1) == 2
    assert not (pg1.data / "postmaster.pid").exists()


@both_in_ci
def test_fenced_it_stays_fenced_when_somebody_starts_it(servers):
    pg1, pg2, _ = servers
    assert act(pg1, "fence", 2, pg2) == 0
    assert not pg1.pids()
    pg1.start()
    assert pg1.value("SHOW synchronous_standby_names") == "ANY 1 (pgregent_fenced)"
    with pytest.raises(psycopg2.errors.ReadOnlySqlTransaction):
        pg1.sql("CREATE TABLE rogue ()")


@pytest.mark.versions
def test_a_fence_spares_who_is_a_standby_by_now(servers):
    """The old primary was made one of a candidate that never settled, and may hold the last copy of what was acknowledged."""
    pg1, pg2, _ = servers
    before = pg2.postmaster
    assert act(pg2, "fence", 2, pg1) == 0
    assert pg2.postmaster == before and pg2.value("SHOW synchronous_standby_names") == postgres.NOBODY
    pg2.stop()  # Whoever starts it may do so as a primary.
    assert act(pg2, "fence", 2, pg1) == 0
    assert "pgregent_fenced" in (pg2.data / "postgresql.auto.conf").read_text()


def test_a_fence_stops_a_primary_whose_files_are_those_of_a_standby(servers):
    """Somebody prepared them, and has not started it anew."""
    pg1, pg2, _ = servers
    (pg1.data / "standby.signal").touch()
    assert act(pg1, "fence", 2, pg2) == 0
    assert not pg1.pids()


def test_a_server_of_another_cluster_is_left_alone(servers, lab):
    stranger = postgres.Postgres(lab.host("stranger", "10.0.1.9"))
    _, pg2, _ = servers
    made = subprocess.run([postgres.program("initdb"), "--no-sync", "--pgdata", stranger.data], user="postgres",
                          group="postgres", extra_groups=[], cwd="/", capture_output=True, check=True)
    assert made.returncode == 0
    promote(pg2)
    before = (stranger.data / "global/pg_control").read_bytes()
    assert act(stranger, "rejoin", 2, pg2) == 2
    assert act(stranger, "reclone", 2, pg2) == 2
    assert (stranger.data / "global/pg_control").read_bytes() == before
