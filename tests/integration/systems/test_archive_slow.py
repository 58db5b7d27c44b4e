"""The archive_command of PostgreSQL's manual survives whatever pgregent does to a server, even on slow storage."""
import os
import subprocess

import psycopg2
import pytest

from lab import postgres
from lab.cluster import SETTINGS
from lab.controllers import CLUSTER, Controllers
from lab.frontends import PgBouncer
from lab.hosts import wait_for
from lab.installation import Installation
from lab.writer import Writer

SEGMENT = 16 << 20
# Takes {seconds} s for a segment, and hangs in the middle of one if the data directory has `hang` beside it.
SLOW_CP = """#!/bin/sh
exec >"$2"
head -c 4M "$1"
[ ! -e ../hang ] || sleep 600
[ "$(wc -c <"$1")" -lt 1000000 ] || sleep {seconds}
tail -c +4194305 "$1"
"""


class Site:
    """Three servers with agents, a pooler, and a base backup."""

    def __init__(self, lab, servers, seconds):
        self.lab, self.servers = lab, servers
        self.archive, copy = lab.directory / "archive", lab.directory / "slow-cp"
        self.archive.mkdir()
        postgres.give(self.archive)
        copy.write_text(SLOW_CP.format(seconds=seconds))
        copy.chmod(0o755)
        for server in reversed(servers):
            server.stop()
        self.restored = postgres.Postgres(lab.host("restored", "10.0.4.1"), servers[0].data)
        for server in servers:
            with open(server.data / "postgresql.conf", "a", encoding="utf-8") as file:
                file.write(f"archive_mode = on\n"
                           f"archive_command = 'test ! -f {self.archive}/%f && {copy} %p {self.archive}/%f'\n")
            server.start()
        self.pooler = PgBouncer(lab.host("pooler", "10.0.2.1"), servers[0])
        self.group = Controllers(lab, hooks=[self.pooler.hook()], agents=True, keeps_journal=False)
        self.group.start()
        self.group.apply(*servers, **SETTINGS)
        self.rows = 0

    @property
    def primary(self):
        """Once all servers stream."""
        wait_for(self.group.is_whole, "all servers stream", timeout=120, every=0.3)
        name = self.group.status()["primary"]
        return next(server for server in self.servers if server.name == name)

    def write(self, segments=1):
        """A row in each. Returns the name of the first, once its copy has begun."""
        primary, names = self.primary, []
        for _ in range(segments):
            self.rows += 1
            primary.sql("INSERT INTO ledger VALUES (%s)", [-self.rows], dbname="app")
            names.append(primary.value("SELECT pg_walfile_name(pg_switch_wal() - 1)"))
        wait_for((self.archive / names[0]).exists, f"{primary.name} archives {names[0]}", timeout=120, every=0.05)
        return names[0]

    def wait_archived(self):
        """Everything up to a new row. Returns the gap."""
        self.write()
        primary = self.primary
        lsn = primary.value("SELECT pg_current_wal_lsn() - (pg_current_wal_lsn() - '0/0') %% %s", [SEGMENT])

        def state():
            archive = self.group.status()["archive"]
            is_current = archive and primary.value("SELECT %s::pg_lsn >= %s", [archive["archived_before"], lsn])
            return is_current and archive["inherited"] == 0 and archive

        return wait_for(state, f"{primary.name} has archived everything", timeout=120, every=0.3)["gap"]

    def switch(self, segments):
        """Between the first two servers."""
        self.write(segments)
        old = self.primary
        self.group.cli("switchover", CLUSTER, "--to", self.servers[old is self.servers[0]].name, "--wait")
        assert self.primary is not old
        assert not list((old.data / "pg_wal/archive_status").glob("*.ready"))

    def crash(self, segments):
        """Of the postmaster alone: its archiver lives on."""
        self.write(segments)
        old = self.primary
        old.kill()
        wait_for(lambda: self.group.status()["primary"] != old.name, "a failover", timeout=120, every=0.3)

    def assert_restores_exactly(self):
        self.write()
        rows, target = self.rows, self.primary.value("SELECT clock_timestamp()::text")
        self.wait_archived()
        self.group.stop()
        sizes = {path.name: path.stat().st_size for path in self.archive.glob("?" * 24)}
        assert set(sizes.values()) == {SEGMENT}, sizes
        with open(self.restored.data / "postgresql.auto.conf", "a", encoding="utf-8") as file:
            file.write(f"restore_command = 'cp {self.archive}/%f %p'\nrecovery_target_time = '{target}'\n"
                       "recovery_target_action = promote\n")
        (self.restored.data / "recovery.signal").touch()
        self.restored.start(wait=False)
        wait_for(lambda: not self.restored.value("SELECT pg_is_in_recovery()"), "recovery ends", timeout=120, every=0.2)
        assert self.restored.sql("SELECT count(*), min(id) FROM ledger WHERE id < 0", dbname="app") == [(rows, -rows)]


@pytest.mark.on_request
def test_a_restore_is_exact_after_a_restart_two_switchovers_and_a_failover(lab, servers):
    site = Site(lab, servers, seconds=1.6)
    site.write()
    site.group.cli("restart", CLUSTER, "--node", "pg1")
    site.switch(1)
    site.switch(1)
    assert site.wait_archived() is None
    site.crash(1)
    site.assert_restores_exactly()


@pytest.mark.on_request
def test_the_same_with_a_backlog_and_a_client_that_waits_for_no_file(lab, servers):
    seconds = 4
    site = Site(lab, servers, seconds)
    writer = Writer(lab.host("client", "10.0.3.1"), site.pooler.dsn(), interval=0.05, patience=60)
    site.write(2)
    site.group.cli("restart", CLUSTER)
    site.switch(2)
    site.switch(2)
    writer.wait_write(site.primary.address)
    longest = max(operation.end - operation.begin for operation in writer.stop())
    print(f"the longest wait of a client: {longest:.2f} s")
    assert longest < seconds
    site.group.cli("stop", CLUSTER, "--yes")
    site.group.cli("start", CLUSTER)
    assert site.wait_archived() is None
    first = site.primary
    site.crash(2)
    site.write()
    site.group.cli("switchover", CLUSTER, "--to", first.name, "--wait")
    site.assert_restores_exactly()


@pytest.mark.on_request
def test_a_command_that_hangs_is_killed_and_its_file_is_reported(lab, servers):
    pg1 = servers[0]
    site = Site(lab, servers, seconds=0)
    assert site.wait_archived() is None
    hang = pg1.host.storage / "hang"
    hang.touch()
    name = site.write()
    wait_for(lambda: (site.archive / name).stat().st_size == 4 << 20, "the command hangs")
    wait_for(lambda: any(os.readlink(f"/proc/{pid}/exe").endswith("/sleep") for pid in pg1.pids()), "it sleeps",
             tolerates=(FileNotFoundError, ProcessLookupError))
    hang.unlink()
    site.group.cli("restart", CLUSTER, "--node", "pg1")
    gap = site.wait_archived()
    assert (gap["first"], gap["files"]) == (name, 1)
    assert f"may have only a part of {name}" in site.group.run("status", CLUSTER).stdout

    subprocess.run(["mv", site.group.agents["pg1"].state / "suspect" / name, site.archive], check=True)
    wait_for(lambda: "only a part" not in site.group.run("status", CLUSTER).stdout, "the warning ends", every=0.3)
    site.assert_restores_exactly()


@pytest.mark.on_request
def test_archiving_goes_on_after_a_switchover_that_is_rolled_back(lab, servers):
    site = Site(lab, servers, seconds=0)
    site.group.apply(*servers, **{**SETTINGS, "switchover": {"deadline": "60s", "pause_deadline": "1s"}})
    before = site.primary.postmaster
    with site.pooler.host.network(), psycopg2.connect(site.pooler.dsn()) as session:
        session.cursor().execute("SELECT 1")
        assert site.group.run("switchover", CLUSTER, "--wait").returncode != 0
    assert site.primary.postmaster == before
    name = site.primary.value("SELECT pg_walfile_name(pg_switch_wal() - 1)")
    wait_for((site.archive / name).exists, "archiving goes on sooner than PostgreSQL resumes it", timeout=45, every=0.2)
    site.group.stop()


@pytest.mark.on_request
@pytest.mark.timeout(600)
def test_systemd_cuts_no_file_short_on_hosts_from_init(lab):
    """Each host has an archive of its own."""
    site, seconds = Installation(lab), 4
    db1, db2, _ = site.machines
    for machine in site.machines:
        machine.run("install -d -o postgres /srv/archive; cat >/srv/cp; chmod 755 /srv/cp",
                    SLOW_CP.format(seconds=seconds))
        machine.run(f"cat >>{machine.etc}/postgresql.conf",
                    "archive_mode = on\narchive_command = 'test ! -f /srv/archive/%f && /srv/cp %p /srv/archive/%f'\n")
    db1.run("pgregent restart main")
    client = site.client()

    def begin_file():
        primary = site.wait_healthy()
        path = primary.value("SELECT '/srv/archive/' || pg_walfile_name(pg_switch_wal() - 1)")
        wait_for(lambda: primary.run(f"ls {path}"), "its copy has begun", timeout=60, every=0.1)
        return primary

    begin_file().run("pgregent restart main --node db1")
    begin_file().run("pgregent switchover main --to db2 --yes --wait")
    assert begin_file() is db2
    site.restart(db2)
    primary = begin_file()
    print(f"the longest wait of a client: {client.longest_gap():.2f} s")
    assert client.longest_gap() < seconds and db1.status()["archive"]["gap"] is None
    site.kill_postmaster(primary)
    client.wait_write(other_than=primary.address)
    site.wait_healthy()
    find_short = "find /srv/archive -name '????????????????????????' -size -16384k"
    wait_for(lambda: not any(machine.run(find_short).strip() for machine in site.machines), "all files are whole",
             timeout=60, every=0.5)
    assert site.verdict().sound
