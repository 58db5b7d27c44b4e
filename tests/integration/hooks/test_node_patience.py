"""A repair waits, with the node's data intact, for whatever can pass or be removed."""
import contextlib
import os
import shutil
import socket
import time

import pytest

from lab import postgres
from lab.hosts import wait_for
from node_ways import (Connection, act, agent_only, both_in_ci, fixture_way, is_agent, prepare_agent,  # noqa: F401
                       ssh_only, work_directory)
from test_node import assert_follows, disks, diverge, link_programs, promote, replace, spread


def exempts_wal_senders(server):
    """From the connection limit of a database."""
    major, minor = divmod(int(server.value("SHOW server_version_num")), 10000)
    return minor >= {13: 19, 14: 16, 15: 11, 16: 7, 17: 3}.get(major, 0)


@contextlib.contextmanager
def away(path):
    moved = path.rename(path.parents[2] / "away")
    yield
    moved.rename(path)


@contextlib.contextmanager
def unmounted(place):
    moved = place.rename(place.with_name("unmounted"))
    place.mkdir()
    postgres.give(place)
    yield
    place.rmdir()
    moved.rename(place)


@contextlib.contextmanager
def of_root(path, mode):
    path.write_text("")
    path.chmod(mode)
    yield
    path.unlink()


def ask_status(server, **view):
    with Connection(server.host, server) as connection:
        connection.send({"verb": "status", "cluster": "main", "node": server.name,
                         "arguments": {"settled": False, **view}})
        return connection.answer()["result"]


@pytest.fixture(name="waits")
def fixture_waits(servers, capsys):
    """Asserts that pg1 is not repaired from pg2, and why."""
    pg1, pg2, _ = servers

    def waits(cause, events=("rejoin",), **variables):
        for event in events:
            capsys.readouterr()
            code = act(pg1, event, 2, pg2, **variables)
            output = capsys.readouterr().out
            assert code == 1 and cause in output, output
            assert (pg1.data / "PG_VERSION").exists() and not (pg1.data / "backup_label").exists()
            if is_agent() and event == "rejoin":
                ask_status(pg1, wanted=True)  # Ends the pause before the next attempt.
    return waits


@pytest.mark.versions
@both_in_ci
@pytest.mark.on_request
def test_a_rewind_waits_for_what_an_operator_can_remove(servers, lab, waits):
    pg1, pg2, pg3 = servers
    diverge(pg1, pg2, pg3)
    promote(pg2)
    with of_root(pg2.data / "pg_hba.conf.bak", 0o600):
        waits('"pg_hba.conf.bak" for reading: Permission denied')
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(pg2.data / "socket"))
        waits('could not open file "socket"')
        (pg2.data / "socket").unlink()
    programs = link_programs(lab)
    replace(programs, "pg_rewind", "echo 'pg_rewind: error: sorry, too many clients already'; exit 1")
    waits("too many clients", PGREGENT_NODE_BIN_DIR=programs)
    replace(programs, "pg_rewind", f"""
        case "$*" in *--dry-run*) exec {postgres.program("pg_rewind")} "$@" ;; esac
        exec {postgres.program("pg_rewind")} "$@" --source-server='host={pg2.address} port=1'""")
    waits("Connection refused", PGREGENT_NODE_BIN_DIR=programs)
    if is_agent():
        with of_root(pg1.data / "notes", 0o644), of_root(pg2.data / "notes", 0o644):
            waits("notes: Permission denied")
        with of_root(pg1.data / "pg_wal" / ("0" * 24), 0o600):
            waits("000: Permission denied")
        with of_root(pg2.data / "dump", 0o644):
            os.truncate(pg2.data / "dump", shutil.disk_usage(pg1.data).total)
            waits("not enough disk space")
    assert act(pg1, "rejoin", 2, pg2) == 0
    assert_follows(pg1, pg2, 2)


@pytest.mark.versions
@both_in_ci
@pytest.mark.on_request
def test_nothing_is_replaced_that_the_primary_lacks_and_has_not_dropped(servers, waits):
    pg1, pg2, pg3 = servers
    both = ("rejoin", "reclone")
    spread(servers)
    pg3.stop()
    pg1.sql("CREATE DATABASE other", options="-c synchronous_commit=local")
    pg1.sql("CREATE TABLE dropped ()")
    wait_for(lambda: pg2.value("SELECT to_regclass('dropped') IS NOT NULL"), "pg2 has all of it")
    diverge(pg1, pg2)
    promote(pg2)
    pg2.sql("CHECKPOINT")
    with unmounted(disks(pg2) / "a"):
        waits('pg2 lacks tablespace "a"', both)
    other = pg2.value("SELECT 'base/' || oid FROM pg_database WHERE datname = 'other'")
    with away(pg2.data / other):
        waits('pg2 lacks database "other"', both)
    with unmounted(disks(pg1) / "b"):
        waits("Mount its disk")
        assert not pg1.pids(), "an old primary that waits must not keep its clients"
    file = pg2.value("SELECT pg_relation_filepath('in_a')")
    pg2.sql("ALTER ROLE rewinder REPLICATION")
    limit = 0 if exempts_wal_senders(pg2) else -1
    for setting in f"CONNECTION LIMIT {limit}", "SET local_preload_libraries = missing":  # Neither stops the search.
        pg2.sql(f"ALTER DATABASE other {setting}")
    with away(pg2.data / file), of_root(pg1.data / other / "99999", 0o644):
        waits('pg2 lacks relation "in_a"' if is_agent() else f"pg2 lacks relation file {file}", both)
    for setting in "CONNECTION LIMIT -1", "SET session_preload_libraries = missing":  # No WAL sender is tried now.
        pg2.sql(f"ALTER DATABASE other {setting}")
    with of_root(pg1.data / other / "99999", 0o644):
        waits("whether missing files were dropped", both)
    for statement in "DROP TABLE dropped, in_b", "DROP DATABASE other", "CHECKPOINT", "DROP TABLESPACE b":
        pg2.sql(statement)
    assert act(pg1, "rejoin", 2, pg2) == 0
    assert_follows(pg1, pg2, 2)
    assert pg1.value("SELECT count(*) FROM in_a") == 1000


@agent_only
def test_a_copy_that_lacks_a_database_is_not_installed_nor_repeated_at_once(servers, lab, waits):
    """The primary lost it during the copy."""
    pg1, pg2, _ = servers
    pg1.kill()
    promote(pg2)
    programs, copies = link_programs(lab), lab.directory / "copies"
    copies.touch()
    postgres.give(copies)
    replace(programs, "pg_basebackup", f"""
        echo >>{copies}
        {postgres.program("pg_basebackup")} "$@" && rm -r {pg1.data}/pgsql_tmp.pgregent/new/base/1""")
    waits('pg2 lacks database "template1"', ["reclone"], PGREGENT_NODE_BIN_DIR=programs)

    def is_put_off():
        before = copies.read_text()
        waits('pg2 lacks database "template1"', ["reclone"], PGREGENT_NODE_BIN_DIR=programs)
        return copies.read_text() == before
    wait_for(is_put_off, "a request makes no copy")  # On a slow machine the first pause may be over already.

    ask_status(pg1, wanted=True)  # As the leader passes on an operator's request.
    assert act(pg1, "reclone", 2, pg2) == 0
    assert_follows(pg1, pg2, 2)


@pytest.mark.versions
@agent_only
def test_the_agent_tells_when_a_recovery_last_made_progress(servers, lab):
    pg1, _, pg3 = servers
    gates = lab.directory / "gates"
    gates.mkdir()
    for number in range(3):
        pg1.sql(f"CREATE TABLE t{number} (); SELECT pg_switch_wal()")
    pg1.sql("DROP TABLE t0")  # Its replay moves the point of consistency.
    wait_for(lambda: pg3.value("SELECT to_regclass('t0') IS NULL AND to_regclass('t2') IS NOT NULL"), "pg3 has it")
    pg3.crash()
    with open(pg3.data / "postgresql.conf", "a", encoding="utf-8") as settings:
        settings.write(f"restore_command = 'case %f in *.history) exit 1;; esac; echo %f >{gates}/wanted;"
                       f" until [ -e {gates}/%f ]; do sleep 0.02; done; exit 1'\n")
    (gates / "wanted").touch()
    postgres.give(gates / "wanted")
    prepare_agent(pg3)
    pg3.start(wait=False)

    def idle_s():
        return ask_status(pg3).get("startup", {}).get("idle_ms", float("inf")) / 1000

    segment = wait_for((gates / "wanted").read_text, "it asks for a segment").strip()
    begin = time.monotonic()
    wait_for(lambda: idle_s() > 0.5 and time.monotonic() - begin > 0.5, "the agent has seen it wait", every=0.1)
    begin = time.monotonic()
    (gates / segment).touch()
    wait_for(lambda: idle_s() < time.monotonic() - begin, "the agent has seen it move", every=0.1)
    wait_for(lambda: idle_s() > 0.5, "and wait again", every=0.1)


@ssh_only
def test_the_remains_of_a_clone_are_removed_and_nothing_else(servers):
    pg1, pg2, _ = servers
    spread(servers)
    pg1.kill()
    promote(pg2)
    assert act(pg1, "reclone", 2, pg2) == 0
    in_use, abandoned = (pg1.data / "pg_wal").resolve(), disks(pg1) / "a/pgregent-clone.unused"
    kept = [in_use / "kept", disks(pg1) / "b/kept"]
    for directory in abandoned, work_directory(pg1) / "clone", *kept:
        directory.mkdir()
        postgres.give(directory)
    places = work_directory(pg1) / "places"
    places.write_text(f"{abandoned}\n{in_use}\n{disks(pg1)}/b")  # A crash has cut the last line short.
    postgres.give(places)
    assert act(pg1, "reclone", 3, pg2) == 0
    assert not abandoned.exists() and all(directory.exists() for directory in kept)


def test_a_clone_is_not_put_into_the_directory_that_it_replaces(servers, capsys):
    pg1, pg2, _ = servers
    pg1.kill()
    promote(pg2)
    (pg1.data / "pg_wal").rename(pg1.data / "wal")
    (pg1.data / "pg_wal").symlink_to("wal")
    assert act(pg1, "reclone", 2, pg2) == 2 and "inside the data directory" in capsys.readouterr().out
    assert list((pg1.data / "pg_wal").glob("0*"))


@ssh_only
def test_ssh_node_installs_no_copy_that_lacks_data(servers, lab, waits):
    pg1, pg2, _ = servers
    name = "it's a\\b"
    pg1.sql(f'CREATE DATABASE "{name}"')
    directory = pg1.value("SELECT 'base/' || max(oid::int) FROM pg_database")
    pg1.kill()
    promote(pg2)
    programs = link_programs(lab)
    replace(programs, "pg_basebackup",
            f'{postgres.program("pg_basebackup")} "$@" && rm -r {work_directory(pg1)}/clone/{directory}')
    waits(f'of database "{name}"', ["reclone"], PGREGENT_NODE_BIN_DIR=programs)
    waits("whether missing files were dropped", ["reclone"], PGREGENT_NODE_BIN_DIR=programs,
          PGREGENT_REWIND_USER="nobody")
    assert not (work_directory(pg1) / "clone").exists()
    (pg1.data / directory / "99999").touch()  # As if the primary had dropped a table.
    assert act(pg1, "reclone", 2, pg2, PGREGENT_REWIND_USER="nobody") == 0
    assert_follows(pg1, pg2, 2)
