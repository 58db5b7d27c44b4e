"""PostgreSQL servers as pgregent wants to find them: the settings, roles, grants and pg_hba lines of a registered node.

    pg1, pg2, pg3 = postgres.cluster(lab)      # pg1 is the primary; one of the others has to acknowledge each commit
    pg1.sql("SELECT …")                        # as superuser over the Unix socket, which no network fault reaches
    pg1.kill()

Set PGREGENT_PG to a major version to use another than the newest one installed; `./dev postgres VERSION` brings it.
"""
import base64
import concurrent.futures
import contextlib
import functools
import hashlib
import hmac
import os
import pathlib
import pwd
import secrets
import shutil
import signal
import subprocess

import psycopg2

from lab import guard, loopback, pace, stock
from lab.hosts import Lab, NotYet, process_state, process_ticks, wait_for

PORT = 5432  # On loopback each server has another: Postgres.port.
USER = "postgres" if loopback.IS_ROOT else pwd.getpwuid(os.geteuid()).pw_name
PROGRAMS = pathlib.Path("/usr/lib/postgresql")
CACHE = pathlib.Path(os.environ.get("PGREGENT_CACHE", "/var/cache/pgregent"))  # Where tools/postgres puts other versions.
MINORS = {}  # By major version: the minor release that machines get in place of the usual one.
ROLES = ("pgregent", "replicator", "rewinder", "app", "writer")
NOBODY = "ANY 1 (pgregent_none)"  # A list is never empty on a standby: the promoted server would not wait (R13).

# PostgreSQL's defaults, except for what docs/reference/manual.md asks for, the lab's addresses and logs, and sizes.
SETTINGS = f"""
listen_addresses = '*'
unix_socket_directories = '..'
max_connections = 400
max_prepared_transactions = 100
shared_buffers = 16MB
lc_messages = 'C'
log_line_prefix = '%m [%p] %b %a '
log_replication_commands = on
password_encryption = 'scram-sha-256'
pgregent.stamp = 'none'
synchronous_standby_names = '{NOBODY}'
wal_log_hints = on
wal_keep_size = 256MB
max_slot_wal_keep_size = 256MB
wal_sender_timeout = 5s
"""
# What pgregent sets on every standby. A server that begins as the primary has PostgreSQL's defaults.
STANDBY_SETTINGS = "wal_retrieve_retry_interval = 200ms\nwal_receiver_timeout = 2s\n"

NETWORK = "127.0.0.0/8" if loopback.IS_USED else "10.0.0.0/8"
ACCESS = f"""
local all         all        trust
local replication all        trust
host  replication replicator {NETWORK} scram-sha-256
host  all         all        {NETWORK} scram-sha-256
"""
PASSWORD_SUFFIX = secrets.token_hex(8) if loopback.IS_USED else ""  # Every user of this machine can connect there.

# What the controllers' role may do, and nothing more. Before PostgreSQL 15 only a superuser may do these things.
GRANTS = """
GRANT pg_monitor, pg_signal_backend, pg_checkpoint TO pgregent;
GRANT EXECUTE ON FUNCTION pg_promote(boolean, integer), pg_reload_conf(), pg_wal_replay_pause(), pg_wal_replay_resume(),
    pg_show_all_file_settings(), pg_switch_wal() TO pgregent;
GRANT SELECT ON pg_file_settings, pg_hba_file_rules TO pgregent;
GRANT EXECUTE ON FUNCTION pg_hba_file_rules(), pg_ident_file_mappings() TO pgregent;
GRANT ALTER SYSTEM ON PARAMETER pgregent.stamp, primary_conninfo, primary_slot_name, synchronous_standby_names,
    wal_receiver_timeout, wal_receiver_status_interval, wal_retrieve_retry_interval, recovery_min_apply_delay,
    max_standby_streaming_delay, default_transaction_read_only, session_preload_libraries TO pgregent;
"""

# For logical slots that survive a failover, from PostgreSQL 17 on.
SLOT_GRANTS = """
GRANT ALTER SYSTEM ON PARAMETER synchronized_standby_slots TO pgregent;
GRANT EXECUTE ON FUNCTION pg_log_standby_snapshot() TO pgregent;
"""

REWINDER_GRANTS = """
GRANT EXECUTE ON FUNCTION pg_ls_dir(text, boolean, boolean), pg_stat_file(text, boolean), pg_read_binary_file(text),
    pg_read_binary_file(text, bigint, bigint, boolean) TO rewinder;
"""


def find_cached(major):
    return CACHE / f"pg-{MINORS.get(major, major)}"


def installed_version():
    """The newest of this machine's own servers."""
    return max((path.parents[1].name for path in PROGRAMS.glob("*/bin/postgres")), key=float)


@functools.cache
def version():
    return os.environ.get("PGREGENT_PG") or installed_version()


def programs():
    """The directory with those of this version."""
    place = PROGRAMS / version() / "bin"
    return place if (place / "postgres").exists() else CACHE / f"pg-{version()}" / place.relative_to("/")


def program(name):
    return programs() / name


def has_library(name):
    """Whether this version has the loadable module @name, such as wal2json, pg_cron or pg_partman_bgw."""
    return (programs().parent / f"lib/{name}.so").exists()


def pgbackrest():
    """A pgBackRest that supports this version: the one that was unpacked with it, or else this machine's."""
    unpacked = programs().parents[3] / "bin/pgbackrest"
    return unpacked if unpacked.exists() else pathlib.Path("/usr/bin/pgbackrest")


def password(role):
    return f"the-{role}-password{PASSWORD_SUFFIX}"


def verifier(role, iterations=None):
    """What PostgreSQL stores of the password."""
    iterations = iterations or pace.SCRAM_ITERATIONS
    salt = os.urandom(16)
    salted = hashlib.pbkdf2_hmac("sha256", password(role).encode(), salt, iterations)
    stored = hashlib.sha256(hmac.digest(salted, b"Client Key", "sha256")).digest()
    parts = (base64.b64encode(part).decode() for part in (salt, stored, hmac.digest(salted, b"Server Key", "sha256")))
    return "SCRAM-SHA-256${}:{}${}:{}".format(iterations, *parts)


def use_quick_logins(primary):
    """Give the roles that `pgregent init` creates its kind of verifier."""
    for role in ("pgregent", "replicator"):
        primary.sql(f"ALTER ROLE {role} PASSWORD '{verifier(role, iterations=1)}'")


class NotRunning(NotYet, FileNotFoundError):
    """The server has no postmaster."""


class Postgres:
    """One server, on a host of its own. The data directory starts as a copy of template()."""

    def __init__(self, host, source=None):
        self.host, self.name, self.address = host, host.name, host.address
        self.data = host.storage / "data"
        self.port = host.postgres_port
        self.replication_address = loopback.SOURCE if loopback.IS_USED else self.address
        give(host.storage)  # It makes its socket there.
        if loopback.IS_USED:  # Outside the data directory, which may be replaced by a copy of another server's.
            (host.storage / "listen.conf").write_text(
                f"listen_addresses = '{self.address},{self.replication_address}'\nport = {self.port}\n")
        if source is not None:
            subprocess.run(["cp", "--archive", "--reflink=auto", source, self.data], check=True)

    def start(self, wait=True):
        """Also after kill(), whose orphans have to end first."""
        wait_for(lambda: not self.pids(), f"{self.name}: end of the previous server")
        with contextlib.suppress(OSError):
            guard.free_memory({self.postmaster})
        # A postmaster that a hook started is a child of init, which may take its time to reap it. Until then PostgreSQL
        # takes the zombie for alive.
        for lock in (self.data / "postmaster.pid", self.host.storage / f".s.PGSQL.{self.port}.lock"):
            lock.unlink(missing_ok=True)
        self.host.start([program("postgres"), "-D", self.data], log="postgres", user=USER, own_clock=True)
        if wait:
            self.wait_ready()

    def wait_ready(self):
        wait_for(lambda: self.sql("SELECT 1"), f"{self.name} answers")

    def stop(self, how=signal.SIGINT):
        """SIGTERM, SIGINT, SIGQUIT: PostgreSQL's smart, fast and immediate shutdown."""
        postmaster = self.postmaster
        os.kill(postmaster, how)
        wait_for(lambda: process_state(postmaster) == "Z", f"{self.name} stops")
        self.host.pids()  # Reaps it.

    def kill(self):
        """SIGKILL for the postmaster alone. Its children notice, each in its own time."""
        guard.note_killed(self.host.lab.name, [self.postmaster])
        self.stop(signal.SIGKILL)

    def crash(self):
        """SIGKILL for every process at once, as when the host loses its power."""
        killed = self.pids()
        guard.note_killed(self.host.lab.name, killed)
        for pid in killed:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        wait_for(lambda: not self.pids(), f"{self.name} is gone")
        self.host.reap(killed)

    @property
    def postmaster(self):
        with contextlib.suppress(FileNotFoundError, IndexError):  # The file is empty for a moment.
            return int((self.data / "postmaster.pid").read_text().split()[0])
        raise NotRunning(f"{self.name} has no postmaster.pid")

    def pids(self):
        """Everything that runs in the data directory, orphans included."""
        found = []
        for pid in self.host.pids():
            with contextlib.suppress(OSError):
                if os.readlink(f"/proc/{pid}/cwd") == str(self.data):
                    found.append(pid)
        return found

    def connect(self, user="postgres", dbname="postgres", **options):
        """A new session over the Unix socket, in autocommit."""
        connection = psycopg2.connect(host=self.host.storage, port=self.port, user=user, dbname=dbname, **options)
        connection.autocommit = True
        return connection

    def sql(self, query, arguments=None, **session):
        """The rows, or None for a statement without any; each call in a session of its own."""
        with contextlib.closing(self.connect(**session)) as connection, connection.cursor() as cursor:
            cursor.execute(query, arguments)
            return cursor.fetchall() if cursor.description else None

    def byte_before(self, expression):
        """The WAL position before that of the SQL @expression. PostgreSQL 13 cannot subtract a number from one."""
        return "{:X}/{:X}".format(*divmod(self.value(f"SELECT ({expression} - '0/0')::int8") - 1, 1 << 32))

    def switch_wal(self):
        """Returns the name of the last finished segment."""
        return self.value("SELECT pg_walfile_name(%s)", [self.byte_before("pg_switch_wal()")])

    def value(self, query, arguments=None, **session):
        """The first column of the first row. Without a row, a wait goes on."""
        rows = self.sql(query, arguments, **session)
        if not rows:
            raise NotYet(f"{self.name}: no row: {query}")
        return rows[0][0]

    def configure(self, **settings):
        """ALTER SYSTEM and reload; new sessions have the values when this returns. None resets one."""
        before = self.value("SELECT pg_conf_load_time()")
        for name, value in settings.items():
            change = f"RESET {name}" if value is None else f"SET {name} = '{value}'"
            self.sql(f"ALTER SYSTEM {change}")
        self.sql("SELECT pg_reload_conf()")
        wait_for(lambda: self.value("SELECT pg_conf_load_time()") > before, f"{self.name} reads its configuration")

    def preload(self, library):
        """A copy of that file, by a line of postgresql.conf."""
        with open(self.data / "postgresql.conf", "a", encoding="utf-8") as file:
            file.write(f"session_preload_libraries = '{shutil.copy(library, self.host.directory)}'\n")
        self.configure()

    def dsn(self, user="app", dbname="app", **options):
        """How a client on another host gets here."""
        return dsn(self.address, self.port, user, dbname, **options)


def dsn(host, port, user, dbname, **options):
    words = {"host": host, "port": port, "user": user, "password": password(user), "dbname": dbname, **options}
    return " ".join(f"{key}={value}" for key, value in words.items())


def give(*paths):
    """Let the servers' user have them."""
    for path in paths if loopback.IS_ROOT else ():
        shutil.chown(path, USER, USER)


def hold_up_replay(obstacle, standby, primary):
    """@obstacle: what the startup process of @standby will wait for. Needs a table t with a row, which `app` may read.
    Returns a session that has to live as long as the obstacle."""
    def is_held_up():
        return standby.value("SELECT wait_event FROM pg_stat_activity WHERE backend_type = 'startup'") == obstacle

    def vacuum():
        primary.sql("VACUUM t")
        return is_held_up()

    reader = standby.connect(user="app", options="-c default_transaction_isolation=repeatable\\ read")
    if obstacle == "RecoveryPause":
        standby.sql("SELECT pg_wal_replay_pause()")
    elif obstacle == "RecoveryApplyDelay":
        standby.configure(recovery_min_apply_delay="1h")
    elif obstacle == "RecoveryConflictSnapshot":
        standby.configure(max_standby_streaming_delay=-1)
        reader.cursor().execute("BEGIN; SELECT count(*) FROM t")
        primary.sql("DELETE FROM t")
        # VACUUM keeps the deleted rows while an older transaction runs, such as a probe's or a client's.
        wait_for(vacuum, "VACUUM removes rows that the reader sees")
    elif obstacle == "relation":
        standby.configure(max_standby_streaming_delay=-1)
        reader.cursor().execute("BEGIN; SELECT count(*) FROM t")
        primary.sql("TRUNCATE t")
    elif obstacle == "BufferPin":
        standby.configure(max_standby_streaming_delay=-1)
        reader.cursor().execute("BEGIN; DECLARE c CURSOR FOR TABLE t; FETCH c")
        with contextlib.closing(primary.connect()) as session:  # Nobody can have seen these rows: no conflict of snapshots.
            session.cursor().execute("BEGIN; INSERT INTO t SELECT 3 FROM generate_series(1, 100); ROLLBACK")
        primary.sql("VACUUM t")
    primary.sql("INSERT INTO t VALUES (2)")
    wait_for(is_held_up, f"startup waits for {obstacle}")
    return reader


RECEIVED = "SELECT (pg_last_wal_receive_lsn() - '0/0')::int8"


@contextlib.contextmanager
def large_record(primary):
    """Yields write_until(condition), which writes on at one record of 400 MB. @primary has to die before the end of it."""
    with contextlib.closing(primary.connect()) as session, concurrent.futures.ThreadPoolExecutor() as background:
        pid = session.info.backend_pid
        os.kill(pid, signal.SIGSTOP)
        record = background.submit(session.cursor().execute,
                                   "SELECT pg_logical_emit_message(false, 'large', repeat(repeat('x', 4000), 100000))")

        def written():
            return int(pathlib.Path(f"/proc/{pid}/io").read_text().split()[3])

        def write_until(condition):
            enough = written() + 80e6  # Nobody wakes the walsenders within a record: they may notice it a second later.
            while written() < enough and not condition():  # In slices, for the whole takes 0.3 s of processor time.
                before = process_ticks(pid)
                os.kill(pid, signal.SIGCONT)
                wait_for(lambda: process_ticks(pid) > before, "the record goes on", every=0.001)
                os.kill(pid, signal.SIGSTOP)
                assert not record.done()
            wait_for(condition, "standbys get what is written of the record")
        try:
            yield write_until
            assert record.exception()
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGCONT)


def standby_source(lab, primary, name):
    """What primary_conninfo says on a standby called @name."""
    return (f"host={primary.replication_address} port={primary.port} user=replicator passfile={passfile(lab)} "
            f"application_name={name}")


def passfile(lab):
    """Every role's password, as libpq reads it. It belongs to the servers; root may read it too."""
    path = lab.directory / "pgpass"
    if not path.exists():
        path.touch(mode=0o600)
        path.write_text("".join(f"*:*:*:{role}:{password(role)}\n" for role in ROLES))
        give(path)
    return path


def cluster(lab, count=3, synchronous=True, prefix="pg", network="10.0.1", source=None):
    """pg1 and its standbys, all streaming; with @synchronous, each commit waits for one of them. @source: a data directory
    to copy instead of the template's."""
    servers = [Postgres(lab.host(f"{prefix}{number}", f"{network}.{number}"), source or template().data)
               for number in range(1, count + 1)]
    primary, standbys = servers[0], servers[1:]
    names = ", ".join(standby.name for standby in standbys)
    for server in servers:
        settings = {"cluster_name": server.name}
        if server is primary:
            settings["synchronous_standby_names"] = f"ANY 1 ({names})" if synchronous else ""
        else:
            settings["primary_conninfo"] = standby_source(lab, primary, server.name)
            (server.data / "standby.signal").touch()
            with open(server.data / "postgresql.conf", "a", encoding="utf-8") as file:
                file.write(STANDBY_SETTINGS)
        with open(server.data / "postgresql.auto.conf", "a", encoding="utf-8") as file:
            file.writelines(f"{name} = '{value}'\n" for name, value in settings.items())
        server.start(wait=False)
    for server in servers:
        server.wait_ready()
    wait_for(lambda: primary.value("SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'")
             == len(standbys), "standbys stream")
    return servers


@functools.cache
def template(which=""):
    """A stopped server to copy. Made once, and kept here: its lab would end with it. Copies of another one are of another
    cluster."""
    host = Lab(keep_files=False).host("template", "10.9.9.9")
    if loopback.IS_USED or not stock.DIRECTORY:  # On loopback, each process has its own passwords.
        return initialize(Postgres(host))
    place = stock.provide(f"server-{version()}-{pace.SCRAM_ITERATIONS}-{which}", lambda directory: subprocess.run(
        ["mv", initialize(Postgres(host)).data, directory], check=True))
    return Postgres(host, place / "data")


def initialize(server):
    """Returns it, stopped."""
    made = subprocess.run([program("initdb"), "--pgdata", server.data, "--username=postgres", "--no-sync",
                           "--locale=C.UTF-8", "--encoding=UTF8"],
                          cwd="/", capture_output=True, text=True, check=False, **loopback.as_user(USER))
    if made.returncode:
        raise RuntimeError(f"initdb: {made.stderr}")
    lines = (server.data / "postgresql.conf").read_text().splitlines(keepends=True)
    with open(server.data / "postgresql.conf", "w", encoding="utf-8") as settings:
        settings.writelines(line for line in lines if line[0].isalpha())  # Each check would parse the comments.
        settings.write(SETTINGS)
        if loopback.IS_USED:
            settings.write("listen_addresses = ''\ninclude_if_exists = '../listen.conf'\n")
    (server.data / "pg_hba.conf").write_text(ACCESS)
    server.start()
    alone = {"options": "-c synchronous_commit=local"}
    for role in ROLES:
        replication = "REPLICATION" if role in ("pgregent", "replicator") else ""
        server.sql(f"CREATE ROLE {role} LOGIN {replication} PASSWORD '{verifier(role)}'", **alone)
    server.sql(GRANTS if int(version()) >= 15 else "ALTER ROLE pgregent SUPERUSER", **alone)
    server.sql("ALTER ROLE pgregent SET session_preload_libraries = 'plpgsql'", **alone)
    if int(version()) >= 17:
        server.sql(SLOT_GRANTS, **alone)
    server.sql(REWINDER_GRANTS, **alone)
    server.sql("CREATE DATABASE app OWNER app", **alone)
    server.sql("CREATE TABLE ledger (id bigint PRIMARY KEY); GRANT SELECT, INSERT ON ledger TO writer", user="app", dbname="app",
               **alone)
    server.stop()
    return server
