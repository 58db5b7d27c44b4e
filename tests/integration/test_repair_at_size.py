"""Repairs that would take hours: they use the backups, outlast interruptions, and keep to the node's disks."""
import contextlib
import os
import signal
import time

import pytest

from lab.backups import BackedUp, find_processes
from lab.hosts import wait_for
from lab.installation import TOKEN, Installation
from test_join_clone import leave, wait_for_copy

# A restore that has overwritten some files, and gets no further.
HALF_WAY = """#!/bin/sh
case "$*" in *" restore "*) ;; *) exec /usr/bin/pgbackrest "$@" ;; esac
/usr/bin/pgbackrest "$@" && cd {data}/pgsql_tmp.pgregent/old && rm -r global/pg_control base/1 && touch /tmp/half
exec sleep 600
"""

# A restored server that takes long to start.
SLOW_START = """[Service]
ExecStartPre=sh -c 'test -e /tmp/half || { touch /tmp/half; sleep 600; }'
"""


def read_log(machine):
    return machine.run("journalctl -u pgregent-agent -o cat")


def move_wal(site, machine):
    with site.stopped(machine):
        machine.run(f"install -d -o postgres -g postgres /wal; mv {machine.data}/pg_wal /wal/pg_wal; "
                    f"runuser -u postgres -- ln -s /wal/pg_wal {machine.data}/pg_wal")
    site.wait_healthy(can_fail_over=True)


def find_inode(machine, table):
    return machine.run(f"stat -c %i {machine.data}/{machine.value(f'SELECT pg_relation_filepath({table!r})')}")


def reclone(site, machine):
    site.cli(f"node reclone main {machine.name} --wait --yes")
    site.wait_healthy(can_fail_over=True)


def test_a_reclone_restores_over_the_old_files_and_keeps_to_their_disks(lab):
    site = BackedUp(lab)
    db1, _, db3 = site.machines
    for machine in site.machines:
        machine.run("install -d -o postgres /srv/cold")
    db1.sql("CREATE TABLESPACE cold LOCATION '/srv/cold'; CREATE TABLE cold TABLESPACE cold AS SELECT 1")
    move_wal(site, db3)
    site.set_up("--prove-every 0")
    site.client()
    db1.sql("CREATE TABLE later AS SELECT 1")
    site.wait_caught_up()
    inode = find_inode(db3, "cold")
    reclone(site, db3)
    assert find_inode(db3, "cold") == inode and db3.value("SELECT count(*) FROM cold, later") == 1
    assert db3.run(f"realpath {db3.data}/pg_wal").startswith("/wal/")

    db3.run(f"systemctl stop {db3.unit}; rm -r {db3.data}/*")
    reclone(site, db3)
    assert db3.run(f"realpath {db3.data}/pg_wal").startswith("/wal/")
    assert db3.value("SELECT count(*) FROM cold, later") == 1
    assert read_log(db3).count("restoring the backup") == 2 and "pg_basebackup" not in read_log(db3)
    assert site.verdict().sound


@pytest.mark.on_request
def test_a_restore_goes_on_after_a_reboot_and_a_switchover_and_gives_way_if_it_is_damaged(lab):
    site = BackedUp(lab)
    _, db2, db3 = site.machines
    site.set_up("--prove-every 0")
    site.client()
    inode = find_inode(db3, "pg_am")
    db3.run("cat >/usr/local/bin/pgbackrest; chmod 755 /usr/local/bin/pgbackrest", HALF_WAY.format(data=db3.data))
    site.cli("node reclone main db3 --yes")
    wait_for(db3.path("/tmp/half").exists, "the restore has begun", timeout=60)
    wait_for(lambda: "(from a backup" in site.cli("status", expect=None), "status says so")
    db3.run("rm /usr/local/bin/pgbackrest")
    with site.without_power(db3):
        site.cli("switchover main --to db2 --yes")
    assert site.wait_healthy(can_fail_over=True, timeout=120) is db2
    assert find_inode(db3, "pg_am") == inode and "pg_basebackup" not in read_log(db3)

    for bundle in site.repository.files("backup/"):
        if "/bundle/" in str(bundle):
            site.repository.remove(bundle)
    db3.run(f"rm {db3.data}/base/1/1259")
    reclone(site, db3)
    assert "using pg_basebackup instead of the backup" in read_log(db3)
    assert site.verdict().sound


@pytest.mark.on_request
def test_a_finished_restore_is_not_blamed_for_a_change_of_the_primary(lab):
    site = BackedUp(lab)
    _, db2, db3 = site.machines
    site.set_up("--prove-every 0")
    drop_in = f"/run/systemd/system/{db3.unit}.service.d"
    db3.run(f"mkdir {drop_in}; cat >{drop_in}/slow.conf; systemctl daemon-reload", SLOW_START)
    site.cli("node reclone main db3 --yes")
    wait_for(db3.path("/tmp/half").exists, "the restored server is being started", timeout=60)
    with site.without_power(db3):
        site.cli("switchover main --to db2 --yes")
    assert site.wait_healthy(can_fail_over=True, timeout=120) is db2
    assert "pg_basebackup" not in read_log(db3)


@pytest.mark.on_request
def test_join_restores_from_the_repository(lab):
    site = BackedUp(lab)
    db1, _, db3 = site.machines
    site.set_up("--prove-every 0")
    db1.sql("CREATE TABLE later AS SELECT 1")
    db3.run("pgregent leave --yes")
    output = db3.run(f"pgregent join {TOKEN.search(db1.run('pgregent invite'))[1]} --replace-data --yes")
    assert "restoring the backup" in output and "instead of" not in output, output
    site.wait_healthy(can_fail_over=True)
    assert db3.value("SELECT count(*) FROM later") == 1
    wait_for(lambda: not db3.value("SHOW restore_command"), "the archive is closed again")


@pytest.mark.timeout(400)
@pytest.mark.on_request
def test_the_copy_of_a_join_outlasts_its_terminal_a_stall_and_a_cut(lab):
    site = Installation(lab)
    db1, _, db3 = site.machines
    token = leave(db3, db1, "clone: {max_rate: 1MB}")
    join = db3.start(f"exec script --command 'pgregent join {token} --replace-data --yes' /dev/null")
    senders = wait_for_copy(db1)
    [terminal] = find_processes(db3, "script")
    os.kill(terminal, signal.SIGKILL)
    join.wait()
    wait_for(lambda: not find_processes(db3, "pgregent"), "join has ended with its terminal")
    with contextlib.ExitStack() as stalls:
        for pid in find_processes(db3, "pg_basebackup"):
            os.kill(pid, signal.SIGSTOP)
            stalls.callback(os.kill, pid, signal.SIGCONT)
        time.sleep(8)  # Longer than a standby's wal_sender_timeout.
    with site.cut_off(db3):
        time.sleep(65)  # Longer than the primary's keepalives and the barrier's patience.
    assert set(senders) <= set(wait_for_copy(db1))
    output = db3.start("pgregent join --yes; exit").communicate(timeout=200)[0]
    assert "using the finished copy of an earlier run" in output, output
    site.wait_healthy(can_fail_over=True)
