"""Everything that an operation could lose, read from the servers and the disks without asking pgregent."""
import dataclasses
import json
from typing import NamedTuple

from lab.machines import Machine
from lab.operations.site import Site
from lab.restores.contents import Server

ROWS, UNLOGGED, STATISTICS, SUBSCRIPTION = "rows", "unlogged rows", "statistics", "subscription"
PHYSICAL_SLOT, LOGICAL_SLOT, FILE, BACKUP = "physical slot", "logical slot", "file", "backup"
THE_PRIMARY = "the primary"  # The place of a slot that has to follow it.
CLOSED = "closed_books"  # A database that accepts connections only between the operations.
FILE_MARK = "operator_"  # In the name of each file of the operator.

# Each answer is [kind, database, name, value]. The tables of the schema `growing`, and the ledger, take writes during
# an operation. A relation with a column `id` is also read through its indexes and its visibility map.
READ = r"""
SET enable_indexscan = off; SET enable_bitmapscan = off; SET enable_indexonlyscan = off;
\set relations '(SELECT c.oid, relname, relkind, relpersistence, reltablespace, nspname = ''growing'''
\set relations :relations ' OR relname = ''ledger'' AS grows FROM pg_class c JOIN pg_namespace n'
\set relations :relations ' ON n.oid = relnamespace WHERE nspname IN (''public'', ''growing'')) r'
\set readable 'relkind IN (''r'', ''m'', ''p'', ''v'') AND NOT (relpersistence = ''u'' AND pg_is_in_recovery())'
\set ask 'SELECT json_build_array(%L, current_database(), %L, %s) FROM %s t %s'
\set digest 'concat(count(*), '' with the digest '', sum(hashtextextended(t::text, 0)))'

SELECT format(:'ask', CASE relpersistence WHEN 'u' THEN 'unlogged rows' ELSE 'rows' END, relname, :'digest',
              oid::regclass, '') FROM :relations WHERE :readable \gexec
SELECT format(:'ask', 'ids', relname, 'coalesce(array_agg(id), ''{}'')', oid::regclass, '')
  FROM :relations WHERE :readable AND grows \gexec
SELECT format(:'ask', 'sequence', relname, 'last_value', oid::regclass, '')
  FROM :relations WHERE relkind = 'S' AND NOT grows \gexec
SELECT json_build_array('large object', current_database(), loid::text, md5(lo_get(loid)))
  FROM (SELECT oid AS loid FROM pg_largeobject_metadata) o;
SELECT json_build_array(kind, current_database(), name, value) FROM (
    SELECT 'tablespace of ' || relname, spcname::text, '' FROM :relations JOIN pg_tablespace s ON s.oid = reltablespace
    UNION SELECT CASE WHEN inherited THEN 'statistics with children' ELSE 'statistics' END, tablename, ''
      FROM pg_stats JOIN :relations ON relname = tablename WHERE NOT grows AND relpersistence = 'p'
    UNION SELECT 'statistics', statistics_name, '' FROM pg_stats_ext WHERE n_distinct IS NOT NULL
    UNION SELECT 'extension', extname, '' FROM pg_extension
    UNION SELECT 'event trigger', evtname, evtenabled::text FROM pg_event_trigger
    UNION SELECT 'publication', pubname, '' FROM pg_publication
    UNION SELECT 'database', datname, concat_ws(' ', pg_encoding_to_char(encoding), datcollate, datdba::regrole)
      FROM pg_database WHERE datname = current_database()
    UNION SELECT 'default tablespace', spcname, '' FROM pg_database JOIN pg_tablespace s ON s.oid = dattablespace
     WHERE datname = current_database() AND spcname <> 'pg_default'
    UNION SELECT 'defaults', concat_ws(' in ', rolname, datname), setconfig::text FROM pg_db_role_setting
      LEFT JOIN pg_roles r ON r.oid = setrole LEFT JOIN pg_database d ON d.oid = setdatabase
     WHERE current_database() = 'postgres' AND coalesce(rolname, '') !~ '^pgregent') f (kind, name, value);

SET enable_seqscan = off; SET enable_indexscan = on; SET enable_bitmapscan = on;
\set indexed :readable ' AND EXISTS (SELECT FROM pg_attribute WHERE attrelid = r.oid AND attname = ''id'')'
SELECT format(:'ask', 'by index', relname, :'digest', oid::regclass, 'WHERE id >= 0')
  FROM :relations WHERE :indexed \gexec
SET enable_bitmapscan = off; SET enable_indexonlyscan = on;
SELECT format(:'ask', 'by index alone', relname, 'count(*)::text', oid::regclass, 'WHERE id >= 0')
  FROM :relations WHERE :indexed AND relkind <> 'v' \gexec
"""
# PostgreSQL 13 has no pg_amcheck.
CHECK_INDEXES = """SELECT indexrelid::regclass FROM pg_index JOIN pg_class c ON c.oid = indexrelid
    WHERE relam = 403 AND relkind = 'i' AND relpersistence = 'p' AND bt_index_check(indexrelid, true) IS NULL"""
SLOTS = """SELECT slot_type, slot_name FROM pg_replication_slots
            WHERE slot_name !~ '^pgregent' AND wal_status IS DISTINCT FROM 'lost'"""


class Key(NamedTuple):
    kind: str
    place: str  # A database or a node.
    name: str  # By which a command can announce its loss.

    def __str__(self) -> str:
        return f"{self.kind} {self.name} ({self.place})"


Facts = dict[Key, object]
LEDGER = Key("ids", "app", "ledger")


@dataclasses.dataclass
class Data:
    """The contents of a server. The value of a fact is a text, the position of a sequence, or a set of ids."""

    facts: Facts
    errors: list[str]


def read_data(server: Server) -> Data:
    data = Data({}, [])
    for line in server.ask_everywhere(READ):
        if line.startswith('["'):
            kind, database, name, value = json.loads(line)
            data.facts[Key(kind, database, name)] = frozenset(value) if isinstance(value, list) else value
        else:
            data.errors.append(line)
    for key in [key for key in data.facts if key.kind.startswith("by index")]:
        found = data.facts.pop(key)
        scanned = data.facts.get(key._replace(kind=ROWS)) or data.facts.get(key._replace(kind=UNLOGGED))
        if scanned and found not in (scanned, scanned.split()[0]):
            data.errors.append(f"{key.name} ({key.place}) has the rows {scanned}, but {key.kind} {found}")
    return data


def find_corruption(server: Server) -> list[str]:
    if int(server.machine.version) < 14:
        return server.ask_everywhere(CHECK_INDEXES)
    return server.run("pg_amcheck --all --heapallindexed || echo pg_amcheck has ended with $?").splitlines()


def read_slots(machines: list[Machine], primary: Machine) -> Facts:
    """Those of the primary are there twice: by its name, and by its role."""
    facts: Facts = {}
    for machine in machines:
        for line in Server(machine).sql(SLOTS, "postgres"):
            kind, name = line.split("|")
            for place in [machine.name, THE_PRIMARY] if machine is primary else [machine.name]:
                facts[Key(f"{kind} slot", place, name)] = ""
    return facts


def read_files(site: Site) -> Facts:
    """The backups, and the operator's files wherever a host has them now."""
    manifests = site.repository.directory.glob("backup/*/[0-9]*/backup.manifest")
    facts: Facts = {Key(BACKUP, path.parts[-3], path.parts[-2]): "" for path in manifests}
    for machine in site.hosts:
        lines = machine.run("find /srv/pg /var/lib/postgresql /etc/postgresql /etc/pgbackrest.conf -type f "
                            f"'(' -name '*{FILE_MARK}*' -o -path /etc/pgbackrest.conf ')' -exec md5sum {{}} + "
                            "2>/dev/null", expect=None).splitlines()
        for digest, path in map(str.split, lines):
            facts[Key(FILE, machine.name, path.rpartition("/")[2])] = digest
    return facts
