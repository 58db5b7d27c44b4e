"""An ordinary role imitates and obstructs pgregent, and a failover, a rejoin and a switchover complete all the same.

executor/test_claim.py has what a default installation cannot show: a prepared transaction, and the fence alone.
"""
import contextlib
import json

import psycopg2
import psycopg2.extras
import pytest

import pools
from lab.installation import DSN, PASSWORD, POOLED_DSN, Installation
from lab.waits import wait_for

OWNERS_SETTINGS = ("SET local_preload_libraries = missing", "SET role = rogue", "SET statement_timeout = 1",
                   "SET search_path = public, pg_catalog", "CONNECTION LIMIT 0")


class Rogue(contextlib.ExitStack):
    """A role that can log in and owns a database. Its sessions stay until close()."""

    def __init__(self, site):
        super().__init__()
        self.site = site

    def connect(self, machine, dsn=DSN, **options):
        """A cursor of a new session. It is asynchronous, so that a statement can be left waiting."""
        options = {"host": machine.address, "user": "rogue", "dbname": "postgres", "target_session_attrs": "any",
                   **options}
        with self.site.application.network():
            session = psycopg2.connect(dsn, async_=True, **options)
            cursors = []  # psycopg2 needs a cursor for as long as its statement runs.
            self.callback(lambda: (session.close(), cursors.clear()))
            psycopg2.extras.wait_select(session)
        cursors.append(session.cursor())
        return cursors[0]

    def imitate(self, machine):
        cursor = run(self.connect(machine), "SHOW pgregent.stamp")
        group, _, node, epoch, _ = cursor.fetchone()[0].split("/")
        run(cursor, f"SET pgregent.stamp = '{group}/main/{node}/e999999/r999999'")
        for name in (f"pgregent/{group}/999999", f"pgregent/{group}/1", "pgregent-probe/db1", f"db2_{epoch}",
                     "pgregent-agent/failing/1663/5 wal-busy data-busy", "pg_rewind", "pgBackRest [backup]"):
            self.connect(machine, application_name=name)
        cursor.execute("SELECT pg_advisory_lock(x'7067726567656e74'::bigint)")  # It is next after the leader.

    def take_connections(self, machine, **options):
        with pytest.raises(psycopg2.OperationalError, match="connection slots|too many clients|max_client_conn"):
            while True:
                self.connect(machine, **options)

    def block_replay(self, standby, primary):
        run(self.connect(standby, dbname="rogue"), "BEGIN", "TABLE contested")
        run(self.connect(primary, dbname="rogue"), "TRUNCATE contested")
        wait_for(lambda: standby.value("SELECT wait_event FROM pg_stat_activity WHERE backend_type = 'startup'")
                 == "relation", f"replay on {standby.name} waits", every=0.2)

    def fill_lock_table(self, machine, cursor):
        with pytest.raises(psycopg2.errors.OutOfMemory):
            run(cursor, "SELECT count(pg_advisory_lock(n)) FROM generate_series(1, 1000000) AS n")
        with pytest.raises(psycopg2.OperationalError, match="out of shared memory"):
            self.connect(machine)


def run(cursor, *statements):
    for statement in statements:
        cursor.execute(statement)
        psycopg2.extras.wait_select(cursor.connection)
    return cursor


def log_of(machine, unit):
    return machine.run(f"journalctl -u {unit}")


def count_rejoins(machine):
    (failover,) = json.loads(machine.run("pgregent history --json"))
    return sum(hook["attempts"] for hook in failover["hooks"] if hook["event"] == "rejoin")


def fail_over(site, rogue):
    """The controller of db2 starts when its server is full. db3 admits nobody. Returns the new primary."""
    db1, db2, db3 = site.machines
    for machine in site.machines:
        rogue.imitate(machine)
    run(rogue.connect(db1), "SELECT pg_logical_emit_message(true, 'pgregent', 'rule 999999')",
        "CREATE TEMPORARY TABLE pg_stat_activity ()")
    rogue.block_replay(db2, db1)
    written = db1.value("SELECT pg_current_wal_lsn()")
    wait_for(lambda: db3.value(f"SELECT (pg_last_wal_replay_lsn() >= '{written}')::int"), "db3 needs no lock")

    db2.run("systemctl stop pgregentd")
    rogue.take_connections(db2)
    db2.run("systemctl start pgregentd")
    wait_for(lambda: db2.value("SELECT count(*) FROM pg_stat_replication"
                               " WHERE application_name = 'pgregent-probe/db2'") == 2,
             "db2 is watched through WAL senders", every=0.3)
    rogue.fill_lock_table(db3, rogue.connect(db3))
    assert db1.status()["primary"] == "db1" and site.history() == []

    site.lab.isolate(db1.host)
    db1.sql("SET synchronous_commit = local; CREATE TABLE diverged ()")
    db1.power_off()
    name = wait_for(lambda: (status := db2.status())["primary"] != "db1" and status["primary"], "a failover", every=0.5)
    primary = db2 if name == "db2" else db3
    primary.sql("CREATE TABLE acknowledged ()")
    assert "the lock table is full" in log_of(db2, "pgregentd") + log_of(db3, "pgregentd")
    return primary


def rejoin(site, rogue, primary):
    """The new primary is full, and the agent has to ask the role's database about a file that is gone."""
    db1 = site.machines[0]
    run(rogue.connect(primary, dbname="rogue"), "DROP TABLE dropped")
    primary.sql("CHECKPOINT")
    owner = run(rogue.connect(primary), *(f"ALTER DATABASE rogue {setting}" for setting in OWNERS_SETTINGS))
    rogue.imitate(primary)
    rogue.take_connections(primary)
    n_attempts = count_rejoins(primary)
    wait_for(lambda: count_rejoins(primary) >= n_attempts + 2, "the leader has tried to reach db1", 90, every=1)
    assert not any("rejoin.crowded" in log_of(machine, "pgregentd") for machine in site.others(db1))
    site.lab.heal()
    db1.power_on()
    wait_for(lambda: db1.value("SELECT status FROM pg_stat_wal_receiver") == "streaming", "db1 has rejoined",
             timeout=120, every=1)
    assert "rewound; it had diverged" in log_of(db1, "pgregent-agent") + log_of(primary, "pgregentd")
    run(owner, "ALTER DATABASE rogue RESET ALL", "ALTER DATABASE rogue CONNECTION LIMIT -1")


def switch_over(site, rogue, primary):
    db1 = site.machines[0]
    db1.run("pgregent config set pgbouncer.max_client_conn=20")
    site.wait_caught_up()
    for machine in site.machines:
        rogue.imitate(machine)
    assert "backup" not in db1.run("pgregent switchover main --to db1 --dry-run")
    rogue.block_replay(db1, primary)
    rogue.take_connections(primary, dsn=POOLED_DSN)
    db1.run("pgregent switchover main --to db1 --yes --wait")
    assert db1.status()["primary"] == "db1"


@pytest.mark.on_request
def test_an_ordinary_role_stops_no_failover_rejoin_or_switchover(lab):
    site = Installation(lab)
    db1, db2, _ = site.machines
    pools.run_each(db1, f"CREATE ROLE rogue LOGIN PASSWORD '{PASSWORD}'", "CREATE DATABASE rogue OWNER rogue")
    db1.sql("SET ROLE rogue; CREATE TABLE contested (); CREATE TABLE dropped ()", "rogue")
    site.wait_caught_up()
    db1.lead()
    client = site.client(first=db2)
    with Rogue(site) as rogue:
        primary = fail_over(site, rogue)
    client.wait_write(primary.address)
    with Rogue(site) as rogue:
        rejoin(site, rogue, primary)
    assert site.wait_healthy(can_fail_over=True) is primary
    with Rogue(site) as rogue:
        switch_over(site, rogue, primary)
    client.wait_write(db1.address)
    assert len(site.history()) == 2
    assert site.verdict().sound
