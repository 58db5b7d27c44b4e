"""WAL on its way, and who waits for it: what the tests of several commands set up or look at."""
import concurrent.futures
import contextlib

import psycopg2
import pytest

from lab import postgres
from lab.hosts import wait_for

STREAMING = "SELECT count(*) FROM pg_stat_wal_receiver WHERE status = 'streaming'"
END_OF_WAL = "SELECT (pg_current_wal_flush_lsn() - '0/0')::int8"


def end_of_wal(server):
    return server.value(END_OF_WAL)


@contextlib.contextmanager
def waiting_commit(server, statement):
    """A commit that waits for standbys as long as the block takes."""
    waits = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'"
    with concurrent.futures.ThreadPoolExecutor() as background:
        commit = background.submit(server.sql, statement)
        wait_for(lambda: server.value(waits) == 1, "the commit waits")
        try:
            yield
            assert server.value(waits) == 1
        finally:
            server.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'")
        with pytest.raises(psycopg2.Error):
            commit.result()


def archive_as_superuser(server, name="archive"):
    """Whom our role may not end."""
    with open(server.data / "pg_hba.conf", "a", encoding="utf-8") as file:
        file.write("local replication postgres trust\n")
    server.configure()
    directory = server.host.directory / name
    directory.mkdir()
    archive = server.host.start([postgres.program("pg_receivewal"), "--directory", directory, "--dbname",
                                 f"host={server.host.storage} user=postgres application_name={name}"], log=name)
    wait_for(lambda: server.sql("SELECT 1 FROM pg_stat_replication WHERE application_name = %s AND state = 'streaming'", [name]),
             "it receives WAL")
    return archive
