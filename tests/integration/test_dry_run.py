"""A dry run tells what a switchover or restart would interrupt or leave behind."""
import contextlib
import subprocess

import pytest

from lab import hosts, postgres
from lab.controllers import CLUSTER, Controllers, Refused
from lab.hosts import wait_for

pytestmark = pytest.mark.versions


class Site:
    """Three servers with agents. Each test leaves them healthy, with any server as the primary."""

    def __init__(self, lab):
        self.servers = postgres.cluster(lab)
        self.servers[0].sql("CREATE TABLE large AS SELECT repeat('x', 1000) FROM generate_series(1, 3000)")
        self.group = Controllers(lab, agents=True, keeps_journal=False)
        self.group.start()
        self.group.apply(*self.servers, switchover={"pause_deadline": "1s"})

    def roles(self):
        """The primary, the standby that a switchover prefers, and the other one."""
        first = [self.group.status()["primary"], self.dry_run()["candidate"]]
        return sorted(self.servers, key=lambda server: [*first, server.name].index(server.name))

    def ask(self, command, *options):
        """It is refused while the synchronous set changes."""
        return wait_for(lambda: self.group.cli(command, CLUSTER, *options), f"{command} is accepted", every=0.2,
                        tolerates=(Refused,))

    def dry_run(self, *options):
        return self.ask("switchover", "--dry-run", *options)

    def problems(self, kind, *options):
        """The text of each, with the node that it is about."""
        return [(problem["node"], f"{problem['message']} {problem['detail']}")
                for problem in self.dry_run(*options)["problems"] if problem["kind"] == kind]

    def expect(self, kind, server, *words, options=()):
        """A server that is too busy to answer in time is reported as unknown, and asked again."""
        wait_for(lambda: any(node == server.name and all(word in text for word in words)
                             for node, text in self.problems(kind, *options)), f"{kind}: {words}", every=0.2)


@pytest.fixture(name="shared_site", scope="module")
def fixture_shared_site():
    with hosts.Lab() as lab:
        site = Site(lab)
        yield site
        site.group.stop()  # Fails if a controller has crashed.


@pytest.fixture(name="site")
def fixture_site(shared_site):
    wait_for(shared_site.group.is_whole, "the cluster is healthy", every=0.2)
    return shared_site


@contextlib.contextmanager
def stalled(server, tool, *arguments):
    """@tool runs for the duration of the block, because its output is not read."""
    sessions = f"SELECT count(*) FROM pg_stat_activity WHERE application_name = '{tool}'"
    with subprocess.Popen([postgres.program(tool), "--host", server.host.storage, "--port", str(server.port),
                           "--username", "postgres", *arguments], stdout=subprocess.PIPE) as process:
        try:
            assert process.stdout.read(1)
            yield process
        finally:
            process.kill()
    wait_for(lambda: server.value(sessions) == 0, f"{tool} has left {server.name}")


def base_backup(server):
    return stalled(server, "pg_basebackup", "--pgdata=-", "--format=tar", "--wal-method=none", "--checkpoint=fast")


@contextlib.contextmanager
def session(server, *statements, **options):
    with contextlib.closing(server.connect(**options)) as connection, connection.cursor() as cursor:
        for statement in statements:
            cursor.execute(statement)
        pid = connection.get_backend_pid()
        yield cursor
    wait_for(lambda: not server.sql("SELECT FROM pg_stat_activity WHERE pid = %s", [pid]), "the session has ended")


@contextlib.contextmanager
def with_setting(server, line):
    """Not reloaded: the next start reads it all the same."""
    path = server.data / "postgresql.conf"
    before = path.read_text()
    path.write_text(f"{before}\n{line}\n")
    try:
        yield
    finally:
        path.write_text(before)


def test_a_healthy_cluster_has_nothing_to_report(site):
    # The last PostgreSQL 13 in Debian's main archive has a defect of which the dry run is right to warn.
    allowed = {"minor_release_outdated"} if postgres.version() == "13" else set()
    wait_for(lambda: {problem["reason_code"] for problem in site.dry_run()["problems"]} <= allowed, "no problems",
             every=0.2)


def test_a_primary_that_would_not_start_again(site):
    primary, *_ = site.roles()
    with with_setting(primary, "shared_preload_libraries = 'not_installed'"):
        site.expect("hook", primary, "would not start", "not_installed")
        site.expect("pending_restart", primary, "shared_preload_libraries")
        assert "not_installed" in site.group.run("switchover", CLUSTER, "--dry-run").stdout
    with with_setting(primary, "hot_standby = off"):
        site.expect("start", primary, "hot_standby would be off")


@pytest.mark.on_request
def test_settings_that_only_the_primary_has(site):
    primary, target, _ = site.roles()
    with with_setting(primary, "statement_timeout = 1h\napp.pin = 'hunter2'"):
        site.expect("drift", target, "app.pin and statement_timeout", options=("--to", target.name))
        assert "hunter2" not in site.group.run("config", "diff", CLUSTER, "--json").stdout
        wait_for(lambda: "statement_timeout" in site.group.run("check", CLUSTER).stdout, "check names it", every=0.2)


@pytest.mark.on_request
def test_backups_and_dumps(site):
    primary, target, other = site.roles()
    to_target = ("--to", target.name)
    with base_backup(primary):
        site.expect("backup", primary, "a base backup", "pg_basebackup")
        assert any("a base backup" in warning for warning in site.ask("restart", "--dry-run")["warnings"])
    with base_backup(target):
        site.expect("backup", target, "promotion", options=to_target)
    is_new = int(postgres.version()) >= 15
    with session(primary, "SELECT pg_backup_start('x', true)" if is_new else
                 "SELECT pg_start_backup('x', true, false)") as cursor:
        site.expect("backup", primary, "a backup")
        cursor.execute("SELECT pg_backup_stop()" if is_new else "SELECT pg_stop_backup(false)")
        assert not site.problems("backup")
    with session(primary, "SELECT 1", application_name="pgBackRest [backup]"):
        site.expect("backup", primary, "pgBackRest")
    for server, cause in (primary, "shutdown"), (other, "blocks WAL replay"):
        with stalled(server, "pg_dump", "postgres"):
            site.expect("dump", server, cause, options=to_target)


@pytest.mark.on_request
def test_long_and_prepared_transactions(site):
    primary, *_ = site.roles()
    with session(primary, "BEGIN", "PREPARE TRANSACTION 'it''s open'", "BEGIN", application_name="report"):
        site.expect("transaction", primary, "application report")
        site.expect("prepared_transaction", primary, "'it''s open'")
    primary.sql("ROLLBACK PREPARED 'it''s open'")


@pytest.mark.on_request
def test_unlogged_tables_of_every_database(site):
    primary, *_ = site.roles()
    odd = "dbname=it's"  # libpq must not take it for a connection string.
    primary.sql(f'CREATE DATABASE "{odd}"')
    with session(primary, 'CREATE UNLOGGED TABLE "Cache" (key serial PRIMARY KEY)', dbname=odd):
        site.expect("unlogged_table", primary, "1 unlogged table ", odd, 'public."Cache"')


@pytest.mark.since(15)  # Before, the controllers' role is a superuser.
@pytest.mark.on_request
def test_a_database_that_cannot_be_entered_is_named(site):
    primary, *_ = site.roles()
    primary.sql("CREATE DATABASE closed")
    primary.sql("REVOKE CONNECT ON DATABASE closed FROM PUBLIC")
    site.expect("unknown", primary, "unlogged tables in 1 of", '"closed"')


@pytest.mark.on_request
def test_a_logical_slot_stays_behind(site):
    for server in site.servers:
        server.configure(wal_level="logical")
    site.ask("restart")
    primary, *_ = site.roles()
    primary.sql("SELECT pg_create_logical_replication_slot('orders', 'pgoutput')")
    site.expect("slot", primary, 'logical replication slot "orders"')
    primary.sql("SELECT pg_drop_replication_slot('orders')")


@pytest.mark.on_request
def test_a_plain_switchover_avoids_the_standby_that_is_being_backed_up(site):
    _, preferred, other = site.roles()
    with base_backup(preferred) as backup:
        with base_backup(other):
            assert site.dry_run()["candidate"] == preferred.name
        assert site.dry_run()["candidate"] == other.name
        assert site.ask("switchover")["new_primary"] == other.name
        backup.communicate(timeout=120)
        assert backup.returncode == 0
