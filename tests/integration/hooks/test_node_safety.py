"""ssh-node and the agent act only on the intended node, keep what belongs to that node, and end every shutdown."""
import os
import shutil
import signal
import subprocess
import sys

import psycopg2
import pytest

from lab import postgres, sshd
from lab.controllers import Controllers, node_hooks
from lab.hosts import wait_for
from node_ways import (act, agent_only, both_in_ci, fixture_way, is_agent, ssh_only,  # noqa: F401
                       ssh_only_in_ci, work_directory)
from test_node import assert_follows, diverge, link_programs, promote, replace

EVENTS = ("fence", "demote", "start", "rejoin", "reclone")

# Confirms nothing, so its walsender never lets a fast shutdown end.
CONSUMER = """
import sys, psycopg2, psycopg2.extras
cursor = psycopg2.connect(sys.argv[1], connection_factory=psycopg2.extras.LogicalReplicationConnection).cursor()
cursor.start_replication("changes", decode=True, status_interval=1)
cursor.send_feedback(flush_lsn=1, force=True)
cursor.consume_stream(lambda row: None)
"""


def stamp(server, text=None):
    server.configure(**{"pgregent.stamp": text or f"lab/main/{server.name}/e1/r1"})


def beside(server):
    return server.data.with_name("data.pgregent")


def add_settings(server, text, file="postgresql.conf"):
    with open(server.data / file, "a", encoding="utf-8") as settings:
        settings.write(text + "\n")


def restart(server):
    server.stop()
    server.start()


def control(server, field):
    lines = subprocess.run([postgres.program("pg_controldata"), server.data], capture_output=True, text=True,
                           check=True, env={}).stdout.splitlines()
    return next(line.split(":", 1)[1].strip() for line in lines if line.startswith(field))


def login(lab, user):
    """A HOOK_SSH that logs in as @user."""
    path = lab.directory / f"ssh-{user}"
    path.write_text(f'#!/bin/sh\nexec {lab.ssh} "$1" setpriv --reuid {user} --regid postgres --init-groups "$2"\n')
    path.chmod(0o755)
    return path


def said(capsys):
    return capsys.readouterr().out


@ssh_only_in_ci
@pytest.mark.main
def test_host_ops_that_lead_to_another_server_are_refused(servers, capsys):
    pg1, pg2, pg3 = servers

    def assert_refused(reason, **variables):
        for event in EVENTS:
            assert act(pg2, event, 2, pg1, **variables) == 2, event
            assert reason in said(capsys), event
        assert not any(beside(server).exists() for server in servers)

    postmasters = [server.postmaster for server in servers]
    pasted = {"PGREGENT_NODE_DATA_DIR": pg1.data, "PGREGENT_NODE_SSH": pg1.address}
    assert_refused("reached the host of pg1", **pasted)
    assert_refused("uses port 5432, not 5433", PGREGENT_NODE_PORT=5433)
    assert_refused("its system identifier is", PGREGENT_SYSTEM_IDENTIFIER=1)
    # A DNS name of pg2 that leads to the primary's host.
    assert_refused("neither a stamp nor the address", PGREGENT_NODE_HOST=pg1.address, **pasted)
    stamp(pg1)
    assert_refused("stamped for node pg1", PGREGENT_NODE_HOST=pg1.address, **pasted)
    stamp(pg2, "lab/other/pg2/e1/r1")
    assert_refused("stamped for cluster other")
    stamp(pg2, "others/main/pg2/e1/r1")
    assert_refused("controller group others")
    for event in ("rejoin", "reclone"):
        assert act(pg1, event, 2, pg1) == 2
        assert "pg1 is the primary" in said(capsys)
    assert [server.postmaster for server in servers] == postmasters

    stamp(pg2)
    stamp(pg3)
    pg2.stop()
    pg3.stop()
    assert_refused("stamped for node pg3", PGREGENT_NODE_DATA_DIR=pg3.data)
    assert_refused("reached the host of pg1", PGREGENT_NODE_SSH=pg1.address)
    add_settings(pg2, "port = 5433")
    assert_refused("uses port 5433, not 5432", PGREGENT_NODE_PORT=5432)
    assert not pg2.pids() and not pg3.pids()
    # No refused request has left its epoch.
    assert act(pg2, "start", 1, pg1, PGREGENT_NODE_PORT=5432, SSH_NODE_PORT_FORWARDED=1) == 0


@agent_only
def test_a_directory_of_another_node_cluster_or_group_is_refused(servers, capsys):
    pg1, pg2, _ = servers
    before = [server.postmaster for server in servers]
    for text, variables, reason in (("none", {"PGREGENT_NODE_PORT": 5433}, "uses port 5432, not 5433"),
                                    ("none", {"PGREGENT_SYSTEM_IDENTIFIER": 1}, "its system identifier is"),
                                    ("lab/main/pg1/e1/r1", {}, "stamped for node pg1"),
                                    ("lab/other/pg2/e1/r1", {}, "stamped for cluster other"),
                                    ("others/main/pg2/e1/r1", {}, "controller group others")):
        stamp(pg2, text)
        for event in EVENTS:
            assert act(pg2, event, 2, pg1, **variables) == 2, event
            assert reason in said(capsys), event
    for event in ("rejoin", "reclone"):
        assert act(pg1, event, 2, pg1) == 2
        assert "pg1 is the primary" in said(capsys)
    assert [server.postmaster for server in servers] == before
    stamp(pg2)
    assert act(pg2, "start", 1, pg1) == 0  # No refused request has left its epoch.


def test_a_unit_of_another_data_directory_is_refused(servers, lab, capsys):
    pg1, pg2, pg3 = servers
    programs, calls = link_programs(lab), lab.directory / "calls"
    calls.touch()
    postgres.give(calls)
    configuration = lab.directory / "etc"
    configuration.mkdir()
    (configuration / "postgresql.conf").write_text(f"data_directory = '{pg1.data}'\nof_another_version = on\n")
    units = {
        "running": f"MainPID={pg1.postmaster}",
        "pgdg": "MainPID=0\nExecStart={ argv[]=/usr/bin/postmaster -D ${PGDATA} ; }\n"
                f"Environment=PGDATA={pg3.data}/ PG_OOM_ADJUST_VALUE=0",
        "etc": f"MainPID=0\nExecStart={{ argv[]=/usr/bin/postgres -D {configuration} ; }}",
        "debian": "ExecStart={ argv[]=/usr/bin/pg_ctlcluster --skip-systemctl-redirect 15-absent start ; }",
        "all": "ExecStart={ argv[]=/bin/true ; }\nConsistsOf=own running",
        "missing": "LoadState=not-found",
        "own": f"MainPID=0\nEnvironment=PGDATA={pg2.data}/",
    }
    for name, properties in units.items():
        (programs / f"{name}.unit").write_text(properties)
    (programs / "systemctl").write_text(
        '#!/bin/bash\n[ "$1" != --no-ask-password ] || shift\n'
        f'if [ "$1" = show ]; then cat "{programs}/${{*: -1}}.unit"; else echo "$@" >>{calls}; fi\n')
    (programs / "systemctl").chmod(0o755)
    for name in units:
        status = act(pg2, "demote", 2, pg1, PATH=f"{programs}:/usr/sbin:/usr/bin", PGREGENT_NODE_SERVICE=name)
        assert (status, "the unit" in said(capsys)) == ((0, False) if name == "own" else (2, True)), name
        assert bool(pg2.pids()) == (name != "own")
    assert calls.read_text() == "stop own\n"


@ssh_only
def test_check_verifies_host_ops_on_each_host(servers, lab):
    """Also before adoption, and with a configuration that does not list the event."""
    _, pg2, pg3 = servers
    hooks = [{**hook, "events": [event for event in hook["events"] if event != "check"]} for hook in node_hooks(lab)]
    group = Controllers(lab, hooks=hooks, keeps_journal=False)
    group.start()
    older = link_programs(lab)
    replace(older, "postgres", "echo 'postgres (PostgreSQL) 9.6.24'")

    def apply(**host_ops):
        specification = group.specification(*servers)
        specification["nodes"][2]["host_ops"].update(host_ops)
        path = lab.directory / "changed.json"
        path.write_text(str(specification))
        done = group.run("apply", "-f", path)
        return done.returncode, done.stdout + done.stderr

    for host_ops, reason in (({"data_dir": "/nope"}, "no PostgreSQL data directory at /nope"),
                             ({"data_dir": str(pg2.data)}, "another network namespace"),
                             ({"bin_dir": "/nope"}, "/nope/postgres does not exist"),
                             ({"bin_dir": str(older)}, "9.6.24"),
                             ({"ssh": "10.0.1.99"}, "cannot log in to 10.0.1.99")):
        status, output = apply(**host_ops)
        assert status != 0 and reason in output, output
    assert not any(beside(server).exists() for server in servers)
    group.apply(*servers, switchover={"deadline": "60s"})
    lab.isolate(pg3.host)
    assert "host_ops were not verified" in group.run("check", "main").stdout
    wait_for(lambda: not group.status()["nodes"][2]["sync"], "pg3 has left the synchronous set")
    group.cli("switchover", "main", "--to", "pg2")
    assert group.status()["primary"] == "pg2"


@ssh_only
def test_check_only_warns_of_a_host_that_is_down(servers, lab, capsys):
    pg1, _, pg3 = servers
    lab.isolate(pg3.host)
    assert act(pg3, "check", 1, pg1, PGREGENT_DEADLINE_MS=2000) == 0
    assert "warning: pg3: host_ops were not verified" in said(capsys)


@pytest.mark.versions
@both_in_ci
def test_rewind_and_clone_keep_what_belongs_to_the_node(servers, lab):
    """Over OpenSSH as root, whose home directory postgres may not enter."""
    pg1, pg2, pg3 = servers
    access = sshd.Access(lab)
    access.serve(pg1.host)
    outside = lab.directory / "outside"
    outside.mkdir()
    (outside / "ca.pem").write_text("outside")
    postgres.give(outside, outside / "ca.pem")
    names = ("conf.d/own.conf", "more/nested.inc", "tls/server.pem", "tls/private", "root.key", "it's logs/old.log")
    for server in pg1, pg2:
        for name in (*names, f"conf.d/{server.name}.conf", f"it's logs/{server.name}.log"):
            (server.data / name).parent.mkdir(exist_ok=True)
            (server.data / name).write_text(f"# {server.name}\n")
            postgres.give(server.data / name, (server.data / name).parent)
        (server.data / "tls/private").chmod(0o400)
        shutil.chown(server.data / "root.key", "root", "postgres")
        (server.data / "root.key").chmod(0o640)
        add_settings(server, "include '../more/nested.inc'", "conf.d/own.conf")
        add_settings(server, "include_dir = 'conf.d'\ninclude_if_exists only-on-pg2.inc\nssl_ca_file = 'linked/ca.pem'")
        add_settings(server, f"SSL_CERT_FILE='{server.data}/tls/server.pem' # Absolute.\nssl_key_file = 'tls/private'\n"
                             "log_directory = 'it''s logs'", "more/nested.inc")
    (pg1.data / "linked").symlink_to(outside)
    (pg1.data / "server.crt").symlink_to(outside / "ca.pem")
    for name in ("only-on-pg2.inc", "server.crt"):
        (pg2.data / name).write_text("# pg2\n")
    pg1.configure(recovery_min_apply_delay="1ms", max_standby_streaming_delay=0, restore_command="false")

    def own_files():
        return {path: path.read_text() for name in ("conf.d", "more", "tls", "it's logs")
                for path in (pg1.data / name).iterdir()}

    before = own_files()
    diverge(pg1, pg2, pg3)
    promote(pg2)
    for epoch, event in enumerate(("rejoin", "reclone"), 2):
        assert act(pg1, event, epoch, pg2, HOOK_SSH=access.command) == 0
        assert_follows(pg1, pg2, epoch)
        assert own_files() == before and not (pg1.data / "only-on-pg2.inc").exists()
        assert (pg1.data / "tls/private").stat().st_mode & 0o777 == 0o400
        key = pg1.data / "root.key"
        assert key.read_text() == "# pg1\n" and (key.owner() == "root" or key.stat().st_mode & 0o077 == 0)
        assert (pg1.data / "linked").is_symlink() and (pg1.data / "server.crt").read_text() == "outside"
        assert [pg1.value(f"SHOW {name}") for name in (
            "recovery_min_apply_delay", "max_standby_streaming_delay")] == ["1ms", "30s"]
        assert pg1.value("SHOW restore_command") == ("false" if event == "rejoin" else "")


@ssh_only
@pytest.mark.parametrize("event", ["rejoin", "reclone"])
def test_a_repair_that_is_killed_at_any_rename_is_resumed(servers, lab, event):
    """Each try gets one rename further. A rewind that was cut off ends in a clone."""
    pg1, pg2, pg3 = servers
    (pg1.data / "log").mkdir()
    (pg1.data / "log/own.log").write_text("pg1")
    programs, left = link_programs(lab), lab.directory / "renames-left"
    left.touch()
    postgres.give(pg1.data / "log", pg1.data / "log/own.log", left)
    (programs / "mv").write_text(
        f'#!/bin/bash\n/bin/mv "$@" || exit\nn=$(<{left})\necho $((n - 1)) >{left}\n((n != 1)) || kill -KILL 0\n')
    (programs / "mv").chmod(0o755)
    diverge(pg1, pg2, pg3)
    promote(pg2)
    statuses = []
    while 0 not in statuses:
        assert len(statuses) < 10, statuses
        left.write_text(str(len(statuses) + 1))
        statuses.append(act(pg1, "reclone" if 2 in statuses else event, 2, pg2, HOOK_SSH=login(lab, "postgres"),
                            PATH=f"{programs}:/usr/sbin:/usr/bin"))
    assert statuses.count(1) >= 2
    assert_follows(pg1, pg2, 2)
    assert (pg1.data / "log/own.log").read_text() == "pg1"


def test_the_owner_may_log_in_and_keeps_its_password_off_command_lines(servers, lab, capsys):
    pg1, pg2, pg3 = servers
    secret = "it's a \\ secret"
    pg1.sql("ALTER ROLE replicator PASSWORD %s", [secret])
    pg1.sql("ALTER SYSTEM SET primary_conninfo = %s", [r"host=/nowhere user=replicator password='it\'s a \\ secret'"])
    wait_for(lambda: pg2.value("SELECT pg_last_wal_replay_lsn() >= %s", [pg1.value("SELECT pg_current_wal_lsn()")]),
             "pg2 has the password")
    diverge(pg1, pg2, pg3)
    promote(pg2)
    programs = link_programs(lab)
    for name in ("psql", "pg_rewind", "pg_basebackup"):
        replace(programs, name, f'case "$*" in *secret*) exit 9 ;; esac\nexec {postgres.program(name)} "$@"')

    if not is_agent():
        assert act(pg1, "fence", 2, pg2, HOOK_SSH=login(lab, "nobody")) == 2
        assert "may not enter" in said(capsys)
    for epoch, event in enumerate(("rejoin", "reclone"), 2):
        assert act(pg1, event, epoch, pg2, HOOK_SSH=login(lab, "postgres"), PGREGENT_NODE_BIN_DIR=programs,
                   PGREGENT_PRIMARY_ROUTE=f"host='{pg2.address}' hostaddr='' application_name='pg1_e{epoch}'") == 0
        assert_follows(pg1, pg2, epoch)
        assert "secret" not in said(capsys)
    assert pg1.value("SHOW primary_conninfo").count("application_name") == 1

    # A login that no longer works gives way to the specified one.
    pg2.sql("ALTER ROLE replicator PASSWORD %s", [postgres.password("replicator")])
    assert act(pg1, "rejoin", 4, pg2, PGREGENT_PRIMARY_ROUTE=f"host='{pg2.address}' application_name='pg1_e4'") == 0
    assert_follows(pg1, pg2, 4)


@pytest.mark.versions
def test_a_prepared_transaction_survives_rewind_and_clone(servers, lab):
    """Its state file is newer than the checkpoint at which recovery starts."""
    pg1, pg2, pg3 = servers
    pg1.sql("BEGIN; CREATE TABLE old (); PREPARE TRANSACTION 'old'")
    pg1.sql("CHECKPOINT")
    pg1.sql("SELECT pg_current_xact_id()")
    pg1.sql("BEGIN; CREATE TABLE rewound (); PREPARE TRANSACTION 'rewound'")
    wait_for(lambda: pg2.value("SELECT pg_last_wal_replay_lsn() >= %s", [pg1.value("SELECT pg_current_wal_lsn()")]),
             "pg2 has both")
    diverge(pg1, pg2, pg3)
    promote(pg2)
    assert act(pg1, "rejoin", 2, pg2) == 0
    assert_follows(pg1, pg2, 2)

    # A checkpoint during the base backup writes a state file, which the backup copies.
    programs = link_programs(lab)
    psql = f"{postgres.program('psql')} -h {pg2.host.storage} -qc"
    replace(programs, "pg_basebackup", f"""
        {postgres.program("pg_basebackup")} "$@"
        {psql} "SELECT pg_current_xact_id()"
        {psql} "BEGIN; CREATE TABLE cloned (); PREPARE TRANSACTION 'cloned'"
        {psql} CHECKPOINT
        cp {pg2.data}/pg_twophase/* {work_directory(pg3)}/{"new" if is_agent() else "clone"}/pg_twophase""")
    assert act(pg3, "reclone", 2, pg2, PGREGENT_NODE_BIN_DIR=programs) == 0
    for server in pg1, pg3:
        assert_follows(server, pg2, 2)
        server.sql("SELECT pg_promote()")
        assert server.sql("SELECT gid FROM pg_prepared_xacts ORDER BY 1") == [("cloned",), ("old",), ("rewound",)]


@pytest.mark.versions
@both_in_ci
def test_an_archiver_finishes_its_file_unless_it_hangs(servers, lab, capsys):
    pg1, pg2, _ = servers
    archive, gate = lab.directory / "archive", lab.directory / "gate"
    archive.mkdir()
    postgres.give(archive)
    add_settings(pg1, f"archive_mode = on\narchive_command = 'exec >{archive}/%f;"
                      f" until test -e {gate}; do sleep 0.05; done; cat %p'")
    restart(pg1)

    def begin_file():
        pg1.sql("SELECT pg_logical_emit_message(false, '', 'x')")
        name = pg1.switch_wal()
        wait_for((archive / name).exists, "the command has begun")
        return name

    name = begin_file()
    assert act(pg1, "fence", 2, pg2) == 0
    with pytest.raises(psycopg2.OperationalError):
        pg1.sql("SELECT 1")
    gate.touch()
    assert act(pg1, "demote", 2, pg2) == 0
    assert (archive / name).stat().st_size == 16 << 20 and "killing" not in said(capsys)

    gate.unlink()
    pg1.start()
    name = begin_file()
    assert act(pg1, "demote", 2, pg2, PGREGENT_SWITCHOVER_DEADLINE_MS=2000) == 0
    assert f"only a part of {name}" in said(capsys)
    wait_for(lambda: not pg1.pids(), "the command has ended")

    promote(pg2)
    wait_for(lambda: act(pg1, "rejoin", 2, pg2) == 0, "the rejoin", every=0.2)
    assert not list((pg1.data / "pg_wal/archive_status").glob("*.ready"))


@pytest.mark.versions
@pytest.mark.on_request
def test_demote_ends_whatever_holds_up_the_shutdown(servers, lab, capsys):
    pg1, pg2, _ = servers
    add_settings(pg1, "wal_level = logical")
    restart(pg1)
    pg1.sql("SELECT pg_create_logical_replication_slot('changes', 'test_decoding')", dbname="app")
    consumer = lab.host("consumer", "10.0.3.2")

    def attach_consumer():
        consumer.start([sys.executable, "-c", CONSUMER, pg1.dsn("replicator")], log="consumer")
        wait_for(lambda: pg1.value("SELECT flush_lsn FROM pg_stat_replication JOIN pg_replication_slots"
                                   " ON pid = active_pid"), "the consumer streams")
        pg1.sql("SELECT pg_logical_emit_message(true, '', 'x'), pg_switch_wal()", dbname="app")

    def stop_worker():
        os.kill(pg1.value("SELECT pid FROM pg_stat_activity WHERE backend_type = 'logical replication launcher'"),
                signal.SIGSTOP)

    attach_consumer()
    assert act(pg1, "demote", 2, pg2, PGREGENT_ASYNCHRONOUS=1, PGREGENT_SWITCHOVER_DEADLINE_MS=30000) == 0
    assert "delays the shutdown" in said(capsys)
    assert not pg1.pids() and control(pg1, "Database cluster state") == "shut down"

    # Without a shutdown checkpoint only synchronous replication ensures that the standbys have every commit.
    for asynchronous, status in ("1", 1), ("", 0):
        assert act(pg1, "start", 2, pg1) == 0
        wait_for(lambda: stop_worker() or True, "the worker runs")
        assert act(pg1, "demote", 2, pg2, PGREGENT_ASYNCHRONOUS=asynchronous,
                   PGREGENT_SWITCHOVER_DEADLINE_MS=2000) == status
        assert "did not shut down cleanly" in said(capsys) and not pg1.pids()

    # Somebody else began the shutdown.
    for event in "start", "fence", "rejoin":
        if not pg1.pids():
            pg1.start()
        pg1.configure(synchronous_standby_names="", default_transaction_read_only="off")
        attach_consumer()
        before = pg1.postmaster
        if event == "rejoin":
            pg2.configure(primary_conninfo="")
            promote(pg2)
        os.kill(before, signal.SIGINT)
        wait_for(lambda: "stopping" in (pg1.data / "postmaster.pid").read_text(), "the shutdown has begun")
        assert act(pg1, event, 2, pg2) == 0
        assert before not in pg1.pids() and bool(pg1.pids()) == (event != "fence")
    assert_follows(pg1, pg2, 2)


def test_a_server_that_runs_as_postmaster_is_stopped_and_started(servers, lab):
    """The units of the PGDG packages start it so."""
    pg1, pg2, _ = servers
    pg1.stop()
    (lab.directory / "postmaster").symlink_to(postgres.program("postgres"))
    for epoch, event in enumerate(("demote", "fence"), 2):
        pg1.host.start([lab.directory / "postmaster", "-D", pg1.data], log="postgres", user="postgres")
        pg1.wait_ready()
        assert act(pg1, "start", epoch, pg1) == 0
        assert act(pg1, event, epoch, pg2) == 0
        assert not pg1.pids()


def make_busy(servers, lab, *hooks):
    """pg2 is the next primary, and may have more than 128 MB of dirty buffers. Returns the controllers."""
    pg1, pg2, _ = servers
    add_settings(pg2, "shared_buffers = 256MB\ncheckpoint_timeout = 1h\nlog_checkpoints = on")
    restart(pg2)
    group = Controllers(lab, hooks=[*node_hooks(lab), *hooks], keeps_journal=False)
    group.start()
    nodes = group.specification(*servers)["nodes"]
    nodes[2]["promote"] = "never"
    group.apply(*servers, nodes=nodes, switchover={"deadline": "60s"})
    pg1.sql("CREATE TABLE dirty AS SELECT generate_series(1, 1000000)")  # Makes a spread checkpoint last.
    for _ in range(10):
        pg1.sql("SELECT pg_logical_emit_message(true, '', repeat('x', 10000000))")
    end = pg1.value("SELECT pg_current_wal_lsn()")
    wait_for(lambda: all(server.value("SELECT pg_last_wal_replay_lsn() >= %s", [end]) for server in servers[1:])
             and group.is_whole(), "the standbys have caught up")
    return group


def log_as_primary(server):
    return (server.host.directory / "postgres.log").read_text().split("received promote request")[-1]


def assert_no_fast_checkpoint(server):
    log = log_as_primary(server)
    assert "FAST" not in log.upper() and "starting: immediate" not in log and "checkpoint complete" not in log


@ssh_only_in_ci
@pytest.mark.on_request
def test_a_switchover_and_a_clone_request_no_fast_checkpoint_of_a_busy_primary(servers, lab):
    """The switchover also has to pass a hook that is down."""
    pg2 = servers[1]
    group = make_busy(servers, lab, {"name": "broken", "command": "/bin/false", "events": ["pause"]})
    group.cli("switchover", "main", "--to", "pg2", "--skip-hook", "broken")
    wait_for(group.is_whole, "pg1 has rejoined", timeout=60)
    group.cli("node", "reclone", "main", "pg1", "--yes")
    wait_for(lambda: "BASE_BACKUP" in log_as_primary(pg2), "the clone begins")
    assert_no_fast_checkpoint(pg2)
    pg2.sql("CHECKPOINT")
    wait_for(group.is_whole, "pg1 is cloned", timeout=60)


@ssh_only_in_ci
@pytest.mark.versions
@pytest.mark.on_request
def test_a_rewind_requests_no_fast_checkpoint_of_a_busy_primary(servers, lab):
    pg1, pg2, _ = servers
    group = make_busy(servers, lab)
    lab.isolate(pg1.host)
    wait_for(lambda: not pg2.value("SELECT pg_is_in_recovery()"), "pg2 is promoted")
    pg1.sql("SET synchronous_commit = local; CREATE TABLE lost ()")
    pg1.crash()
    lab.heal()
    if int(postgres.version()) < 16:
        wait_for(lambda: "first checkpoint" in group.reason(), "the rewind waits")
        assert_no_fast_checkpoint(pg2)
        pg2.sql("CHECKPOINT")
    wait_for(group.is_whole, "pg1 has rejoined", timeout=90)
    if int(postgres.version()) >= 16:
        assert_no_fast_checkpoint(pg2)
    assert "BASE_BACKUP" not in log_as_primary(pg2) and pg1.value("SELECT to_regclass('lost') IS NULL")
