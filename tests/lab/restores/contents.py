"""What a server holds, read without asking pgregent."""
import dataclasses
import re
import shlex

from lab.machines import Machine

# No default of a role or a database applies to these sessions.
OPTIONS = "-c default_transaction_read_only=off -c search_path=public -c client_min_messages=warning -c jit=off"
PSQL = "psql -XAtq"
EVERYWHERE = rf"""
script=$(cat)
{PSQL} -0 -c 'SELECT datname FROM pg_database WHERE datallowconn AND datconnlimit <> -2' |
    while IFS= read -rd '' name; do PGDATABASE=$name {PSQL} <<<"$script"; done
"""
# An error is part of the contents, so a database or tablespace that cannot be used makes a difference.
READ = r"""
SELECT 'tablespace', spcname, pg_tablespace_size(oid) IS NOT NULL FROM pg_tablespace
 WHERE current_database() = 'postgres' AND spcname !~ '^pg_';
SELECT 'database', current_database();
SELECT format('SELECT current_database(), %L, %L, count(*), sum(hashtextextended(t::text, 0)) FROM %I t',
              tablename, tablespace, tablename) FROM pg_tables WHERE schemaname = 'public' \gexec
"""

Contents = frozenset[str]


@dataclasses.dataclass
class Server:
    """A node's own server or a copy beside it, as its superuser reaches it. Databases may have any name."""

    machine: Machine
    port: int = 5432
    directory: str = "/run/postgresql"
    options: str = ""  # Of its sessions.

    def run(self, script: str, typed: str = "", database: str = "postgres", expect: int | None = 0) -> str:
        """A shell script, in which PostgreSQL's programs reach this server."""
        environment = {"HOME": "/var/lib/postgresql", "PATH": f"{self.machine.bin}:/usr/bin", "PGHOST": self.directory,
                       "PGPORT": self.port, "PGDATABASE": database, "PGOPTIONS": f"{OPTIONS} {self.options}",
                       "PGCLIENTENCODING": "UTF8"}
        words = ["env", *(f"{name}={value}" for name, value in environment.items()), "bash", "-c", script]
        return self.machine.run(f"cd /; exec setpriv --reuid postgres --regid postgres --clear-groups "
                                f"{shlex.join(words)}", typed, expect)

    def sql(self, statements: str, database: str = "app") -> list[str]:
        return self.run(f"{PSQL} -v ON_ERROR_STOP=1", f"SET client_min_messages = error; {statements}",
                        database).splitlines()

    def ask_everywhere(self, statements: str) -> list[str]:
        """The answers of all databases that accept connections, and their errors."""
        return self.run(EVERYWHERE, statements, expect=None).splitlines()


def read_contents(machine: Machine, port: int = 5432, directory: str = "/run/postgresql") -> Contents:
    """A line for each tablespace, database and table. That of a table has a digest of its rows."""
    return frozenset(Server(machine, port, directory).ask_everywhere(READ))


def describe_difference(found: Contents, wanted: Contents) -> str:
    return f"lacks {sorted(wanted - found)}, and has {sorted(found - wanted)}"


def list_tablespaces(machine: Machine) -> list[str]:
    """Their directories."""
    return sorted(machine.run(f"find {machine.data}/pg_tblspc -type l -printf '%l\\n'").splitlines())


def list_tablespace_files(machine: Machine) -> set[str]:
    """The tables' files in all directories for tablespaces. A checkpoint may remove an empty file at any time."""
    lines = machine.run("find /srv -path /srv/backups -prune -o -path '/srv/space_*' -type f -size +0 "
                        "-printf '%i %s %p\\n' 2>/dev/null", expect=None).splitlines()
    return {line for line in lines if re.search(r"/\d+$", line)}


def list_copies(machine: Machine) -> list[str]:
    """The data directories beside the node's own, apart from those that restores have kept."""
    found = machine.path(f"{machine.data}.pgregent").glob("*/data")
    return [path.parent.name for path in found]
