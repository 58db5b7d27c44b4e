"""What only the agent has: its callers, its journal, mount points, short space and restore commands."""
import concurrent.futures
import contextlib
import itertools
import os
import shutil
import signal
import ssl
import subprocess

import pytest

from lab import postgres
from lab.hosts import wait_for
from node_ways import (Connection, act, agent_of, agent_only, certificates, compose_request,  # noqa: F401
                       fixture_way, is_unstartable, make_group, prepare_agent, work_directory)
from test_node import assert_follows, diverge, link_programs, promote, replace

pytestmark = [agent_only, pytest.mark.sanitized]

MOVING_OUT = ["journal.leaving", "journal.half_out", "journal.moved_out"]
MOVING_IN = ["journal.half_in", "journal.moved_in"]
# While these are the last steps taken, the data directory holds no whole server.
INCOMPLETE = {"journal.half_out", "journal.moved_out", "journal.half_in", "rewind.begun", "rewind.copied",
              "rewind.finished", "clone.installing", "clone.discarding"}


@contextlib.contextmanager
def mounted(server, size):
    """The data directory of the stopped @server becomes a file system of its own, in a directory of root's."""
    saved = server.data.rename(server.data.with_name("saved"))
    server.data.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={size},mode=700", "tmpfs", server.data], check=True)
    try:
        subprocess.run(["cp", "-a", f"{saved}/.", server.data], check=True)
        shutil.rmtree(saved)
        (server.data / "lost+found").mkdir(mode=0o700)
        yield
    finally:
        server.host.kill()
        subprocess.run(["umount", "--lazy", server.data], check=True)


def kill_at(step, server, event, epoch, primary):
    """Kills the agent and its worker at @step of @event, and starts the agent again."""
    agent = prepare_agent(server)
    agent.kill()
    agent.start(failpoint=f"{step}:crash")
    assert act(server, event, epoch, primary) == 1, step
    assert f"failpoint name={step} " in agent.log
    agent.kill()
    if step in INCOMPLETE:
        assert is_unstartable(server), step
    agent.start()


def test_only_a_controller_of_its_group_is_served(servers, lab):
    pg1, pg2, _ = servers
    group, agent, before = certificates(lab), prepare_agent(pg1), pg1.postmaster
    # Another group's controller: with a CA of its own, and under the same company CA.
    foreign = make_group(lab.directory / "foreign", "lab")
    sibling = lab.directory / "sibling"
    subprocess.run(["openssl", "req", "-x509", "-CA", group / "ca.crt", "-CAkey", group / "ca.key", "-newkey", "ec",
                    "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", f"{sibling}.key",
                    "-out", f"{sibling}.crt", "-subj", "/O=other/OU=controller/CN=c1"], check=True, capture_output=True)
    demote = compose_request(pg1, "demote", 2, pg2)

    def answer(request, **caller):
        with contextlib.suppress(ConnectionError, ssl.SSLError), Connection(pg2.host, pg1, **caller) as connection:
            connection.send(request)
            return connection.answer()
        return None

    for caller in group / "operator", group / "viewer", group / "main.pg2", group / "main.pg1", foreign / "c1", sibling:
        refusal = answer(demote, caller=caller)
        assert refusal is None or "only from the controllers" in refusal["output"], caller
    assert answer(demote, caller=group / "main.pg2", protocol="pgregent-peer/1") is None
    for change in ({"node": "pg2"}, {"cluster": "other"}, {"verb": "recover"}, {"verb": 7},
                   {"stamp": "lab/main/pg2/e2/r1"}):
        assert answer({**demote, **change})["code"] == 2, change
    assert answer(["not", "an", "object"]) is None
    assert pg1.postmaster == before and "step=server.stopping" not in agent.log

    # A server that the agent has started outlives it.
    assert answer(demote)["code"] == 0 and act(pg1, "start", 2, pg1) == 0
    agent.stop()
    assert pg1.value("SELECT NOT pg_is_in_recovery()")
    agent.config["node"] = "pg2"
    refused = subprocess.run([agent.program, "--config", agent.configure(), "--check-config"], capture_output=True,
                             text=True, check=False)
    assert refused.returncode == 2 and "is not for the agent of main/pg2" in refused.stderr


def test_check_finds_what_would_keep_a_server_from_starting(servers, capsys):
    pg1, pg2, _ = servers
    settings = pg2.data / "postgresql.conf"
    good = settings.read_text()
    for line, finding in (("shared_preload_libraries = 'pg_stat_statements'", None),
                          ("shared_preload_libraries = 'pg_stat_statements, absent'", "library absent"),
                          ("ssl = on", "ssl_cert_file, server.crt"), ("max_connections = many", "max_connections")):
        settings.write_text(f"{good}{line}\n")
        assert act(pg2, "check", 1, pg1) == 0
        output = capsys.readouterr().out
        assert ("would not start" in output and finding in output) if finding else "warning" not in output
        assert ("[server_would_not_start]" in output) == bool(finding)
    settings.write_text(f"{good}shared_preload_libraries = absent\n")
    (pg2.data / "unreadable").touch(mode=0)
    assert act(pg2, "check", 1, pg1) == 0
    output = capsys.readouterr().out
    assert output.index("cannot read") < output.index("would not start") and "[server_would_not_start]" in output
    (pg2.data / "unreadable").unlink()
    assert act(pg2, "demote", 1, pg1) == 0 and act(pg2, "start", 1, pg1) == 1
    assert 'FATAL:  could not access file "absent"' in capsys.readouterr().out.strip().splitlines()[-1]


def test_check_finds_what_would_stop_a_repair(servers, capsys):
    pg1, pg2, _ = servers
    wal, data = pg2.host.directory / "wal", pg2.data
    place = wal / "pgregent-clone.1"  # As after a clone.
    pg2.stop()
    wal.mkdir()
    postgres.give(wal)
    (data / "pg_wal").rename(place)
    (data / "pg_wal").symlink_to(place)
    pg2.start()
    (data / "own.conf").touch(mode=0o644)  # It stays with the node.

    def warnings():
        assert act(pg2, "check", 1, pg1) == 0
        return [line for line in capsys.readouterr().out.splitlines() if "warning" in line]

    assert warnings() == []
    for path, make, finding in (
            (data / "pg_wal/lost+found", lambda path: path.mkdir(mode=0o700), "cannot read"),
            (data / "base/1/roots", lambda path: path.touch(mode=0o644), "cannot write to"),
            (data / "pipe", os.mkfifo, "socket, pipe or device"),
            (data / "notes", lambda path: path.symlink_to(data / "PG_VERSION"), "symbolic link"),
            (data / f"{'x' * 100}.log", lambda path: path.touch(mode=0o644), "as long as"),
            (data / "pg_tblspc/9", lambda path: path.symlink_to(wal / "absent"), "target of")):
        make(path)
        (warning,) = warnings()
        assert f"{finding} {path}" in warning
        (os.rmdir if path.is_dir() else os.unlink)(path)
    wal.chmod(0o500)
    (warning,) = warnings()
    assert f"cannot write to {wal}, where a clone puts pg_wal" in warning


@pytest.mark.on_request
@pytest.mark.parametrize("step", ["dry run", "copy", "start"])
def test_a_clone_ends_a_rewind_that_hangs(servers, lab, step):
    pg1, pg2, pg3 = servers
    programs, hung = link_programs(lab), pg1.data.with_name("hung")
    hung.touch()
    hung.chmod(0o666)
    name, arguments = {"dry run": ("pg_rewind", "*--dry-run"), "copy": ("pg_rewind", "*--progress"),
                       "start": ("pg_ctl", "*start*")}[step]
    replace(programs, name, f"""
        case "$*" in {arguments}) [ -s {hung} ] || {{ echo $$ >{hung}; exec sleep 600; }} ;; esac
        exec {postgres.program(name)} "$@\"""")
    diverge(pg1, pg2, pg3)
    if step == "dry run":  # Only a node with a checkpoint after the fork needs one.
        pg1.start()
    promote(pg2)
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        rewind = pool.submit(act, pg1, "rejoin", 2, pg2, PGREGENT_NODE_BIN_DIR=programs)
        wait_for(hung.read_text, f"{name} hangs")
        assert act(pg1, "reclone", 2, pg2, PGREGENT_NODE_BIN_DIR=programs) == 0
        assert rewind.result() == 1
    assert agent_of(pg1).log.count("ended the running rewind") == 1
    assert_follows(pg1, pg2, 2)


@pytest.mark.versions
def test_a_rewind_on_a_mount_point_is_killed_at_each_step(servers):
    pg1, pg2, pg3 = servers
    diverge(pg1, pg2, pg3)
    promote(pg2)
    pg3.stop()
    wait_for(lambda: not pg1.pids(), "pg1 is gone")
    (pg1.data / "own.log").write_text("pg1")
    diverged = pg1.data.with_name("diverged")
    with mounted(pg1, "300M"):
        # Each of these is undone, and the next attempt gets further.
        for step in "operation.locked", "server.stopped", *MOVING_OUT:
            kill_at(step, pg1, "rejoin", 2, pg2)
            wait_for((pg1.data / "PG_VERSION").exists, "the agent has put the files back by itself")
        wait_for(lambda: not agent_of(pg1).workers(), "it has finished")
        subprocess.run(["cp", "-a", pg1.data, diverged], check=True)
        for step in "rewind.begun", "rewind.copied", "rewind.finished", *MOVING_IN:
            kill_at(step, pg1, "rejoin", 2, pg2)
            if step in ("rewind.begun", "rewind.copied"):
                assert [act(pg1, event, 2, pg2) for event in ("start", "rejoin")] == [2, 2] and is_unstartable(pg1)
            else:
                assert act(pg1, "rejoin", 2, pg2) == 0
                assert_follows(pg1, pg2, 2)
                assert (pg1.data / "own.log").read_text() == "pg1" and not work_directory(pg1).exists()
                pg1.stop(signal.SIGQUIT)
            subprocess.run(["find", pg1.data, "-mindepth", "1", "-delete"], check=True)
            subprocess.run(["cp", "-a", f"{diverged}/.", pg1.data], check=True)


def test_a_clone_on_a_mount_point_is_killed_at_each_step(servers):
    pg1, pg2, pg3 = servers
    pg1.sql("CREATE TABLE later ()")
    pg3.stop()
    (pg3.data / "own.log").write_text("pg3")
    with mounted(pg3, "300M"):
        epochs = itertools.count(2)
        # The steps of one list are taken by successive attempts of one clone.
        for steps in (["clone.begun", "clone.received", "clone.copied", "server.stopped", "clone.prepared", *MOVING_OUT,
                       "clone.installing", "server.starting", "server.started"],
                      ["journal.half_in"], ["journal.moved_in"], ["clone.installed"]):
            epoch = next(epochs)
            for step in steps:
                kill_at(step, pg3, "reclone", epoch, pg1)
            assert act(pg3, "reclone", epoch, pg1) == 0
            assert_follows(pg3, pg1, epoch)
            assert (pg3.data / "own.log").read_text() == "pg3" and not work_directory(pg3).exists()
        # Only the first two kills cost a copy. Nor does a request whose answer was lost.
        assert act(pg3, "reclone", epoch, pg1) == 0
        assert agent_of(pg3).log.count("step=clone.begun") == 6


def test_a_clone_that_does_not_fit_says_so_and_keeps_the_old_data(servers, capsys):
    pg1, _, pg3 = servers
    pg1.sql("CREATE TABLE later ()")
    pg3.stop()
    used = int(subprocess.run(["du", "-sm", pg3.data], capture_output=True, check=True).stdout.split()[0])
    with mounted(pg3, f"{used + 25}M"):
        pg3.start()
        before = pg3.postmaster
        assert act(pg3, "reclone", 2, pg1) == 2
        assert "not enough disk space" in capsys.readouterr().out
        assert pg3.postmaster == before and not work_directory(pg3).exists()
        agent_of(pg3).config["clone"] = {"on_low_space": "discard"}
        kill_at("clone.discarding", pg3, "reclone", 2, pg1)
        assert act(pg3, "reclone", 2, pg1) == 0
        assert_follows(pg3, pg1, 2)


def test_an_unattended_clone_replaces_nothing_and_gives_way_to_other_requests(servers, lab):
    pg1, _, pg3 = servers
    pg1.sql("CREATE TABLE later ()")
    programs, gate = link_programs(lab), lab.directory / "gate"
    replace(programs, "pg_basebackup",
            f'until [ -e {gate} ]; do sleep 0.05; done\nexec {postgres.program("pg_basebackup")} "$@"')
    variables = {"PGREGENT_NODE_BIN_DIR": programs}
    agent, before = prepare_agent(pg3, **variables), pg3.postmaster

    def begin_clone(number):
        with Connection(pg1.host, pg3) as connection:
            connection.send(compose_request(pg3, "reclone", 2, pg1))
            wait_for(lambda: agent.log.count("step=clone.begun") == number, "the clone has begun")

    begin_clone(1)
    assert act(pg3, "start", 1, pg1, **variables) == 2  # Outdated, so the copy goes on.
    assert act(pg3, "archive", 2, pg1, **variables) == 1
    assert "stopped for a later request" not in agent.log
    assert act(pg3, "start", 2, pg1, **variables) == 0
    assert "stopped for a later request" in agent.log and not work_directory(pg3).exists()

    begin_clone(2)
    gate.touch()
    wait_for(lambda: "waits for a controller" in agent.log, "the copy is complete")
    assert pg3.postmaster == before
    assert act(pg3, "reclone", 2, pg1, **variables) == 0
    assert_follows(pg3, pg1, 2)
    assert agent.log.count("step=clone.begun") == 2
    wait_for(lambda: not agent.workers(), "the first worker has ended")

    # A disk was replaced. Only a clone may fill it.
    pg3.stop()
    for entry in pg3.data.iterdir():
        if entry.name != "postgresql.conf":
            subprocess.run(["rm", "-r", entry], check=True)
    assert [act(pg3, event, 3, pg1) for event in ("start", "rejoin", "reclone")] == [1, 1, 0]
    assert pg3.value("SELECT pg_is_in_recovery()")


@pytest.mark.extras
def test_a_clone_restores_from_pgbackrest_and_falls_back_to_the_primary(servers, lab, capsys):
    pg1, pg2, pg3 = servers
    place = lab.directory / "backrest"
    place.mkdir()
    postgres.give(place)
    (place / "conf").write_text(f"[global]\nrepo1-path={place}/repo\nlock-path={place}\nspool-path={place}\n"
                                f"log-level-file=off\ncompress-type=none\nstart-fast=y\nrepo1-bundle=y\n"
                                f"[main]\npg1-path={pg1.data}\npg1-socket-path={pg1.host.storage}\n")
    pgbackrest = [str(postgres.pgbackrest()), f"--config={place}/conf", "--stanza=main"]
    pg1.configure(archive_mode="on", archive_command=f"{' '.join(pgbackrest)} archive-push %p")
    pg1.stop()
    pg1.start()
    agent = agent_of(pg3)
    agent.config["clone"] = {"command": [*pgbackrest, "--pg1-path=%d", "restore"]}

    assert act(pg3, "reclone", 2, pg1) == 0  # There is no backup yet.
    assert "using pg_basebackup instead of clone.command: the command failed" in capsys.readouterr().out
    for command in "stanza-create", "backup":
        done = pg1.host.run([*pgbackrest, command], user="postgres", group="postgres", extra_groups=[], cwd="/",
                            env={**os.environ, "HOME": str(place)}, timeout=120)
        assert done.returncode == 0, done.stdout + done.stderr
    pg1.stop()
    promote(pg2)

    # The backup is from the timeline before, and lacks a rule. The node has lost its own.
    with open(pg2.data / "pg_hba.conf", "a", encoding="utf-8") as rules:
        rules.write("host all former all reject\n")
    (pg3.data / "pg_hba.conf").unlink()
    assert act(pg3, "reclone", 3, pg2) == 0
    assert "former" in (pg3.data / "pg_hba.conf").read_text()
    assert_follows(pg3, pg2, 3)
    assert "BASE_BACKUP" not in (pg2.host.directory / "postgres.log").read_text()
    assert f"--pg1-path={pg3.data} " in pg3.value("SHOW restore_command")

    # By its stamp, it could be from another timeline of that number (R10).
    assert act(pg3, "reclone", 4, pg2, PGREGENT_TIMELINE_RULES="1=1") == 0
    assert "not from the primary's history" in capsys.readouterr().out
    assert_follows(pg3, pg2, 4)

    # It may have acknowledged commits that no backup has (R11).
    assert act(pg3, "reclone", 5, pg2, PGREGENT_LISTED=1) == 0
    assert "the commits that this one has acknowledged" in capsys.readouterr().out


@pytest.mark.versions
@pytest.mark.on_request
def test_a_primary_that_crashed_during_an_exclusive_backup_is_cloned(servers):
    if int(postgres.version()) >= 15:
        pytest.skip("PostgreSQL 15 has removed exclusive backups")
    pg1, pg2, _ = servers
    pg1.sql("SELECT pg_start_backup('snapshot', true)")
    end = pg1.value("SELECT pg_current_wal_lsn()")
    wait_for(lambda: pg2.value("SELECT pg_last_wal_replay_lsn() >= %s", [end]), "pg2 has all WAL")
    pg1.kill()
    promote(pg2)
    assert act(pg1, "rejoin", 2, pg2) == 2
    assert act(pg1, "reclone", 2, pg2) == 0
    assert_follows(pg1, pg2, 2)
