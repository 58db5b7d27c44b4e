"""`join` copies through the agent's worker: at clone.max_rate, with clone.command, and not for ever."""
import contextlib
import os
import re
import shutil
import signal

import pytest

from lab.backups import find_processes
from lab.hosts import Lab, wait_for
from lab.installation import TOKEN, Installation

# As a backup tool leaves it.
BACKUP = """
cd /
runuser -u postgres -- {bin}/pg_basebackup --pgdata /tmp/backup --checkpoint fast --no-sync
cd /tmp/backup
touch from_backup recovery.signal
printf "restore_command = 'false'\nwork_mem = '1MB'\n" >>postgresql.auto.conf
tar --create --file /root/backup.tar .
"""
RESTORE = "clone: {command: [tar, --extract, --file, /srv/backup.tar, --directory, '%d']}"
SLOW = "clone: {max_rate: 32kB}"
COPIES = "SELECT count(*) FROM pg_stat_progress_basebackup"


def leave(machine, inviter, clone):
    """Returns a token for its return."""
    machine.run("pgregent leave --yes")
    machine.run("mkdir /etc/pgregent; cat >/etc/pgregent/agent.yaml", clone)
    return TOKEN.search(inviter.run("pgregent invite"))[1]


def list_senders(source):
    return [pid for pid, in source.sql("SELECT pid FROM pg_stat_replication WHERE application_name = 'pgregent_clone'")]


def wait_for_copy(source):
    wait_for(lambda: source.value(f"{COPIES} WHERE backup_streamed > 0"), f"{source.name} is copied", every=0.2)
    return list_senders(source)


@contextlib.contextmanager
def hung(machine, senders):
    """Its kernel still answers, so no keepalive ends a connection."""
    pids = f"$(head -1 {machine.data}/postmaster.pid) {' '.join(map(str, senders))}"
    machine.run(f"kill -STOP {pids}")
    yield
    machine.run(f"kill -CONT {pids}")


def is_restored(machine):
    return machine.path(f"{machine.data}/from_backup").exists()


@pytest.mark.timeout(400)
@pytest.mark.on_request
def test_join_limits_its_rate_gives_up_a_hung_primary_and_restores_a_backup(lab):
    site = Installation(lab)
    db1, db2, db3 = site.machines
    db1.run(BACKUP.format(bin=db1.bin))
    shutil.copy(db1.path("/root/backup.tar"), db3.path("/srv/backup.tar"))
    db1.sql("ALTER SYSTEM SET work_mem = '9MB'; CREATE TABLE later AS SELECT 1")
    token = leave(db3, db1, SLOW)

    db1.run("pgregent pause main --reason test")
    join = db3.start(f"pgregent join {token} --yes; exit")
    senders = wait_for_copy(db1)
    assert "--max-rate=32k" in db3.run("cat /proc/[0-9]*/cmdline", expect=None)
    with hung(db1, senders):
        output = join.communicate(timeout=90)[0]
    assert join.returncode == 1 and "the primary neither sends data nor answers" in output, output
    assert db3.run(f"ls -A {db3.data}") == ""
    db1.run("pgregent resume main")

    db3.run("cat >/etc/pgregent/agent.yaml", RESTORE)
    assert "Restore a backup" in db3.run("pgregent join --yes")
    site.wait_healthy(can_fail_over=True)
    assert is_restored(db3) and db3.value("SELECT count(*) FROM later") == 1
    assert (db3.value("SHOW work_mem"), db3.value("SELECT length(current_setting('restore_command'))")) == ("9MB", 0)
    assert "/srv/backup.tar" in db3.path("/etc/pgregent/agent.yaml").read_text()
    assert "reclone" not in db3.run("journalctl -u pgregent-agent")

    site.make_primary(db2)
    output = db3.run(f"script --return --command 'pgregent join {leave(db3, db1, RESTORE)} --yes' /dev/null")
    assert "instead of clone.command: the backup is not from the cluster's current epoch" in output, output
    assert not is_restored(db3) and re.search(r"copying \d+/\d+ kB \(100%\)", output), output
    site.wait_healthy(can_fail_over=True)


@pytest.mark.timeout(400)
@pytest.mark.on_request
def test_join_is_killed_in_its_copy_and_then_gives_up_a_hung_standby():
    with Lab() as lab:
        lab.add_site("east", "db1")
        lab.add_site("west", "db2", "db3")
        site = Installation(lab)
        db1, db2, db3 = site.machines
        for machine in site.machines:
            machine.run("install -d -o postgres /srv/cold")
        db1.sql("CREATE TABLESPACE cold LOCATION '/srv/cold'; CREATE TABLE cold TABLESPACE cold AS SELECT 1")
        site.wait_caught_up()
        token = leave(db3, db1, "clone: {max_rate: 2MB}")
        db3.run(f"systemctl stop {db3.unit}; rm -r /srv/cold/*")

        join = db3.start(f"echo $$ >pid; exec pgregent join {token} --site west --replace-data --yes")
        orphans = wait_for_copy(db2)
        db3.run("kill -KILL $(cat pid)")
        for worker in find_processes(db3, "pgregent-agent"):
            os.kill(worker, signal.SIGKILL)
        join.wait()

        join = db3.start("pgregent join --yes; exit")
        # The child of pg_basebackup that streams WAL has kept both sessions open.
        wait_for(lambda: not set(orphans) & set(list_senders(db2)), "the first copy ends", every=0.2)
        with hung(db2, wait_for_copy(db2)):
            wait_for(lambda: db1.value(COPIES), "db1 is copied", 90, every=1)
        output = join.communicate(timeout=180)[0]
        assert join.returncode == 0 and "instead of db2: pg_basebackup failed: the standby neither" in output, output
        site.wait_healthy(can_fail_over=True)
        assert db3.value("SELECT count(*) FROM cold") == 1 and len(db3.run("ls /srv/cold").split()) == 1
