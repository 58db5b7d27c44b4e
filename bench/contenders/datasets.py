"""Data directories with pgbench's tables. Copying one is much quicker than replicating its contents."""
import contextlib
import functools
import itertools
import pathlib

from lab import postgres

# Only while it is filled. Such a server writes no WAL for a new table.
QUICK = {"wal_level": "minimal", "max_wal_senders": 0, "fsync": "off", "synchronous_standby_names": "",
         "shared_buffers": "256MB"}
TABLE = "CREATE TABLE extra{0} (id int PRIMARY KEY); INSERT INTO extra{0} VALUES (1);"
TABLES_AT_ONCE = 100  # Each takes locks until the commit.
_numbers = itertools.count(1)


@functools.cache
def make_dataset(scale: int, relations: int = 0) -> pathlib.Path:
    """A stopped server's, at pgbench's @scale. @relations: so many more, half of them tables and half their indexes."""
    template, number = postgres.template(), next(_numbers)
    server = postgres.Postgres(template.host.lab.host(f"dataset{number}", f"10.9.8.{number}"), template.data)
    settings = server.data / "postgresql.auto.conf"
    usual = settings.read_text()
    settings.write_text(usual + "".join(f"{name} = '{value}'\n" for name, value in QUICK.items()))
    server.start()
    done = server.host.run([postgres.program("pgbench"), "--initialize", "--quiet", f"--scale={scale}", server.dsn()],
                           timeout=1800)
    assert done.returncode == 0, done.stderr
    tables = range(relations // 2)
    with contextlib.closing(server.connect(user="app", dbname="app")) as session:
        for first in tables[::TABLES_AT_ONCE]:
            session.cursor().execute("".join(map(TABLE.format, tables[first:first + TABLES_AT_ONCE])))
    server.sql("VACUUM (FREEZE, ANALYZE) pg_class, pg_attribute, pg_type, pg_depend, pg_index", dbname="app")
    server.stop()
    settings.write_text(usual)
    server.start()  # Standbys take wal_level from pg_control.
    server.stop()
    return pathlib.Path(server.data)
