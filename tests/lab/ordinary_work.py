"""What people do with a database every day, typed on its own machine with PostgreSQL's programs.

    prepare(db1)
    before = do(db1, port=5432)
    ...
    assert do(db1, port=6432) == before

Each pause is part of the work: it is longer than a timeout that once cut it off.
"""
import concurrent.futures
import itertools

from lab.waits import wait_for

PASSWORD = "ordinary"
ROWS = 60000  # 20 MB, which is more than the sockets on the way can hold.
CHECKSUM = "SELECT count(*) || ' ' || sum(hashtext(id || filler)) FROM public.{}"

SETUP = f"""
SET password_encryption = 'scram-sha-256';
ALTER SYSTEM SET wal_level = logical;
CREATE ROLE clerk LOGIN CREATEDB PASSWORD '{PASSWORD}';
CREATE ROLE courier LOGIN REPLICATION PASSWORD '{PASSWORD}' IN ROLE clerk;
CREATE DATABASE shop OWNER clerk;
CREATE DATABASE depot OWNER clerk;
CREATE DATABASE mirror OWNER clerk;
"""
TABLES = """
SET ROLE clerk;
CREATE TABLE {name} (id int, filler text);
CREATE FUNCTION dawdle() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep({pause}); RETURN NEW; END';
CREATE TRIGGER dawdle BEFORE INSERT ON {name} FOR EACH ROW WHEN (NEW.id = 1) EXECUTE FUNCTION dawdle();
ALTER TABLE {name} ENABLE ALWAYS TRIGGER dawdle;
"""
FILL = f"SELECT id, repeat(md5(id::text), 10) AS filler FROM generate_series(1, {ROWS}) AS id"

_rounds = itertools.count(1)


def prepare(machine):
    machine.sql(SETUP)
    machine.run(f"systemctl restart {machine.unit}")
    machine.sql("SET ROLE clerk; CREATE TABLE items (id serial PRIMARY KEY, name text); CREATE VIEW names AS SELECT "
                "name FROM items; INSERT INTO items (name) SELECT 'item ' || generate_series(1, 100)", "shop")
    machine.sql(TABLES.format(name="imports", pause=3) + "CREATE TABLE orders (id int, filler text); "
                "RESET ROLE; CREATE PUBLICATION orders FOR TABLE orders", "depot")
    machine.sql(TABLES.format(name="orders", pause=6), "mirror")


def _shell(machine, port, script):
    return machine.run(f"set -o pipefail; export PATH=/usr/lib/postgresql/{machine.version}/bin:$PATH "
                       f"PGHOST=127.0.0.1 PGPORT={port} PGUSER=clerk PGPASSWORD={PASSWORD}; {script}")


def _dump_and_restore(machine, _port, number):
    """pg_dump needs a session of its own, so it passes no pooler."""
    dump = "pg_dump {} | grep -v '^.\\(un\\)\\?restrict '"
    original, restored = _shell(machine, 5432, f"""
        createdb plain{number}; pg_dump shop | psql -Xq -o /dev/null -v ON_ERROR_STOP=1 plain{number}
        createdb -T template0 custom{number}; pg_dump -Fc shop | pg_restore --exit-on-error -d custom{number}
        {dump.format("shop")}; echo RESTORED; {dump.format(f"custom{number}")}""").split("RESTORED\n")
    assert original == restored
    return original


def _read_slowly(machine, port, _number):
    return _shell(machine, port, f'psql -X depot -c "COPY ({FILL}) TO STDOUT" | {{ sleep 3; md5sum; }}')


def _write_slowly(machine, port, _number):
    """The server pauses at the first row, and the client before the last."""
    return _shell(machine, port, f"""
        {{ seq -f '%.0f\t{"x" * 320}' {ROWS}; sleep 3; echo '0\tlast'; }} |
            psql -XAt -v ON_ERROR_STOP=1 depot -c 'COPY imports FROM STDIN' -c "{CHECKSUM.format("imports")}" \
                -c 'TRUNCATE imports'""")


def _create_database(machine, port, number):
    _shell(machine, port, f"createdb --maintenance-db shop fresh{number}")
    return wait_for(lambda: _shell(machine, port, f"psql -XAt fresh{number} -c '\\dn' -c '\\df *.get_auth'"),
                    "the new database admits its owner", every=0.5)


def _replicate(machine, _port, number):
    """The subscriber is slow. Within one server, its slot has to be made beforehand."""
    name = f"orders{number}"
    machine.sql(f"TRUNCATE orders; SELECT pg_create_logical_replication_slot('{name}', 'pgoutput')", "depot")
    machine.sql(f"TRUNCATE orders; CREATE SUBSCRIPTION {name} CONNECTION 'host=127.0.0.1 dbname=depot user=courier "
                f"password={PASSWORD}' PUBLICATION orders WITH (create_slot = false, copy_data = false)", "mirror")
    machine.sql(f"INSERT INTO orders {FILL}", "depot")
    wait_for(lambda: machine.value("SELECT count(*) FROM orders", "mirror"), "the subscriber has the rows", 90, every=1)
    machine.sql(f"DROP SUBSCRIPTION {name}", "mirror")
    return machine.value(CHECKSUM.format("orders"), "mirror")


def _back_up(machine):
    return _shell(machine, 5432, "pg_basebackup -U courier -D /tmp/backup --checkpoint fast --no-sync; "
                                 "pg_verifybackup /tmp/backup; rm -r /tmp/backup")


def do(machine, port):
    """Returns the results by name. Whatever an application would do goes to @port."""
    parts = (_dump_and_restore, _read_slowly, _write_slowly, _create_database, _replicate)
    number = next(_rounds)
    results = {"_back_up": _back_up(machine)}
    with concurrent.futures.ThreadPoolExecutor(len(parts)) as pool:
        running = {part.__name__: pool.submit(part, machine, port, number) for part in parts}
    return results | {name: future.result() for name, future in running.items()}
