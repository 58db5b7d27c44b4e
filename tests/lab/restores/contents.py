"""What a server holds, read without asking pgregent."""
import re

from lab.machines import Machine

# An error is part of the contents, so a database or tablespace that cannot be used makes a difference.
READ = r"""
cd /; exec setpriv --reuid postgres --regid postgres --clear-groups env HOME=/var/lib/postgresql bash <<'END'
ask() {{ {bin}/psql -XAtq -h {directory} -p {port} "$@" 2>&1; }}
for name in $(ask -c 'SELECT datname FROM pg_database WHERE datallowconn' postgres </dev/null); do
    ask "$name" <<'SQL'
SELECT 'tablespace', spcname, pg_tablespace_size(oid) IS NOT NULL FROM pg_tablespace
 WHERE current_database() = 'postgres' AND spcname !~ '^pg_';
SELECT 'database', current_database();
SELECT format('SELECT current_database(), %L, %L, count(*), sum(hashtextextended(t::text, 0)) FROM %I t',
              tablename, tablespace, tablename) FROM pg_tables WHERE schemaname = 'public' \gexec
SQL
done
END
"""

Contents = frozenset[str]


def read_contents(machine: Machine, port: int = 5432, directory: str = "/run/postgresql") -> Contents:
    """A line for each tablespace, database and table. That of a table has a digest of its rows."""
    script = READ.format(bin=machine.bin, directory=directory, port=port)
    return frozenset(machine.run(script, expect=None).splitlines())


def describe_difference(found: Contents, wanted: Contents) -> str:
    return f"lacks {sorted(wanted - found)}, and has {sorted(found - wanted)}"


def list_tablespace_files(machine: Machine) -> set[str]:
    """The tables' files in all directories for tablespaces. A checkpoint may remove an empty file at any time."""
    lines = machine.run("find /srv -path /srv/backups -prune -o -path '/srv/space_*' -type f -size +0 "
                        "-printf '%i %s %p\\n' 2>/dev/null", expect=None).splitlines()
    return {line for line in lines if re.search(r"/\d+$", line)}


def list_copies(machine: Machine) -> list[str]:
    """The data directories beside the node's own, apart from those that restores have kept."""
    found = machine.path(f"{machine.data}.pgregent").glob("*/data")
    return [path.parent.name for path in found]
