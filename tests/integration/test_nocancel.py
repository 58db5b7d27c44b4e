"""The library that keeps a commit's wait for a standby from being cancelled, on a plain server."""
import concurrent.futures
import contextlib
import pathlib

import psycopg2
import pytest

from lab import postgres
from lab.controllers import BUILD
from lab.hosts import Lab
from lab.waits import wait_for

pytestmark = pytest.mark.every_version

PROCEDURE = """CREATE PROCEDURE load() LANGUAGE plpgsql AS $$BEGIN
    INSERT INTO orders VALUES (1); COMMIT; PERFORM pg_sleep(60); END$$"""


@pytest.fixture(name="server", scope="module")
def fixture_server():
    """Its commits wait for a standby that does not exist."""
    with Lab() as lab:
        server, = postgres.cluster(lab, count=1, synchronous=False)
        server.sql(f"CREATE TABLE orders (id int UNIQUE DEFERRABLE INITIALLY DEFERRED); {PROCEDURE}")
        server.preload(BUILD / "agent/pgregent_nocancel.so")
        yield server


def set_waiting(server, waits):
    server.configure(synchronous_standby_names="nobody" if waits else "")
    server.sql("CHECKPOINT")  # The checkpointer has read the setting by then.


@contextlib.contextmanager
def waiting_for(event, server, *statements):
    """Runs them in one session, and yields it with the future of the last one, once that waits."""
    def run():
        with connection.cursor() as cursor:
            for statement in statements:
                cursor.execute(statement)

    with contextlib.closing(server.connect()) as connection, concurrent.futures.ThreadPoolExecutor() as pool:
        connection.autocommit = True
        outcome = pool.submit(run)
        try:
            wait_for(lambda: wait_event(server, connection) == event, f"the session waits for {event}")
            yield connection, outcome
        finally:
            if not connection.closed:
                server.sql(f"SELECT pg_terminate_backend({connection.info.backend_pid})")


def wait_event(server, connection):
    return server.value(f"SELECT wait_event FROM pg_stat_activity WHERE pid = {connection.info.backend_pid}")


def cancel(server, connection):
    """Returns once the backend has got both kinds of request."""
    pid = connection.info.backend_pid
    connection.cancel()
    server.sql(f"SELECT pg_cancel_backend({pid})")
    status = f"/proc/{pid}/status"
    wait_for(lambda: "ShdPnd:\t0000000000000000" in (text := pathlib.Path(status).read_text())
             and "State:\tS" in text, "the signals are handled")


@pytest.fixture(autouse=True)
def begin_without_rows(server):
    set_waiting(server, False)
    for name, in server.sql("SELECT gid FROM pg_prepared_xacts"):
        server.sql(f"ROLLBACK PREPARED '{name}'")
    server.sql("TRUNCATE orders")
    server.sql("BEGIN; INSERT INTO orders VALUES (7); PREPARE TRANSACTION 'earlier'")
    set_waiting(server, True)


@pytest.mark.parametrize("statements", [
    ["INSERT INTO orders VALUES (1)"],
    ["BEGIN", "INSERT INTO orders VALUES (1)", "COMMIT"],
    ["BEGIN", "INSERT INTO orders VALUES (1)", "COMMIT AND CHAIN"],
    ["BEGIN", "INSERT INTO orders VALUES (1)", "PREPARE TRANSACTION 'later'"],
    ["COMMIT PREPARED 'earlier'"],
    ["ROLLBACK PREPARED 'earlier'"]], ids=lambda statements: statements[-1])
def test_a_commit_keeps_waiting(server, statements):
    with waiting_for("SyncRep", server, *statements) as (connection, outcome):
        cancel(server, connection)
        assert wait_event(server, connection) == "SyncRep"
        set_waiting(server, False)
        outcome.result(30)
        assert not connection.notices
        connection.cursor().execute("SELECT pg_sleep(0.01)")  # The request has not outlived its statement.


def test_a_procedure_is_cancelled_after_its_commit(server):
    with waiting_for("SyncRep", server, "CALL load()") as (connection, outcome):
        cancel(server, connection)
        assert wait_event(server, connection) == "SyncRep"
        set_waiting(server, False)
        assert outcome.exception(30).pgcode == "57014"
    assert server.sql("SELECT id FROM orders") == [(1,)]


def test_statement_timeout_does_not_end_the_wait_of_a_procedure(server):
    with waiting_for("SyncRep", server, "SET statement_timeout = 500", "CALL load()") as (connection, outcome):
        server.sql("SELECT pg_sleep(0.7)")
        assert wait_event(server, connection) == "SyncRep"
        set_waiting(server, False)
        assert "statement timeout" in str(outcome.exception(30))


@pytest.mark.parametrize("event, statements", [
    ("PgSleep", ["SELECT pg_sleep(60)"]),
    ("PgSleep", ["BEGIN", "INSERT INTO orders VALUES (1)", "SELECT pg_sleep(60)"]),
    ("transactionid", ["BEGIN", "INSERT INTO orders VALUES (7)", "COMMIT"])],
    ids=["query", "transaction", "constraint"])
def test_everything_else_is_cancelled(server, event, statements):
    with waiting_for(event, server, *statements) as (connection, outcome):
        connection.cancel()
        assert outcome.exception(30).pgcode == "57014"
    assert not server.sql("SELECT id FROM orders")


def test_a_session_can_be_cancelled_after_a_failed_commit_prepared(server):
    with contextlib.closing(server.connect()) as connection:
        connection.autocommit = True
        with pytest.raises(psycopg2.errors.UndefinedObject):
            connection.cursor().execute("COMMIT PREPARED 'unknown'")
        with pytest.raises(psycopg2.errors.QueryCanceled):
            connection.cursor().execute("SELECT pg_cancel_backend(pg_backend_pid()), pg_sleep(60)")


def test_a_terminated_commit_reports_no_success(server):
    with waiting_for("SyncRep", server, "INSERT INTO orders VALUES (1)") as (connection, outcome):
        server.sql(f"SELECT pg_terminate_backend({connection.info.backend_pid})")
        assert isinstance(outcome.exception(30), psycopg2.DatabaseError)


def test_parallel_workers_load_it(server):
    setting = "debug_parallel_query" if int(postgres.version()) >= 16 else "force_parallel_mode"
    plan = server.sql(f"SET {setting} = on; EXPLAIN ANALYZE SELECT count(*) FROM orders")
    assert "Workers Launched: 1" in str(plan)
