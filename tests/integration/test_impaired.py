"""A standby that could not be frozen quickly neither blocks a failover nor spoils a switchover."""
import contextlib

import pytest

from lab import impairments, tablespaces
from lab.controllers import CLUSTER, Controllers
from lab.hosts import wait_for
from lab.writer import Writer, check


def manage(lab, servers, **settings):
    group = Controllers(lab, agents=True)
    group.start()
    group.apply(*servers, **settings)
    writer = Writer(lab.host("client", "10.0.3.1"), *(server.dsn() for server in servers), interval=0.1, patience=2)
    writer.wait_write()
    return group, writer


def wait_synchronous(group, *servers):
    def is_proven():
        status = group.status()
        return (status["failover_ready"]["ready"] and not status["busy"] and
                [node["name"] for node in status["nodes"] if node["sync"]] == names)
    names = [server.name for server in servers]
    wait_for(is_proven, f"the synchronous set is {names}", timeout=60, every=0.2)


def problems(group):
    return [problem["message"] for problem in group.status()["problems"]]


def expect_successor(group, writer, *candidates):
    wait_for(lambda: group.status()["primary"] in [server.name for server in candidates], "a failover", every=0.2)
    successor = next(server for server in candidates if server.name == group.status()["primary"])
    writer.wait_write(successor.address)
    verdict = check(writer.stop(), successor)
    assert verdict.sound, verdict


def test_standby_that_cannot_be_reconfigured_is_left_out_also_by_the_next_leader(lab, servers):
    pg1, pg2, pg3 = servers
    group, writer = manage(lab, servers, durability={"degrade_after": "1h"})
    with impairments.unwritable_settings(pg3):
        refusal = group.run("switchover", CLUSTER, "--to", "pg3", "--dry-run")
        assert refusal.returncode == 3 and "postgresql.auto.conf.tmp" in refusal.stderr
        wait_synchronous(group, pg2)
        assert any("pg3 would delay a failover" in problem for problem in problems(group))
        with impairments.unwritable_settings(pg2):
            wait_for(lambda: "its settings cannot be changed" in group.status()["failover_ready"]["reason"],
                     "the cluster is not ready", every=0.2)
            assert not group.status()["failover_ready"]["ready"] and group.status()["rule"]["acks"] == 1
        wait_synchronous(group, pg2)
        leader = group.leader()
        leader.kill()
        pg1.host.kill()
        expect_successor(group, writer, pg2)
    wait_synchronous(group, pg3)
    leader.start()
    group.stop()


@pytest.mark.on_request
def test_standby_with_unreadable_settings_is_not_cloned_for_missing_a_failover(lab, servers):
    pg1, pg2, pg3 = servers
    for server in servers:
        server.configure(max_slot_wal_keep_size="1GB")
    group, writer = manage(lab, servers)
    wait_for(lambda: pg3.value("SELECT slot_name FROM pg_stat_wal_receiver"), "pg3 streams through a slot")
    settings = pg3.data / "postgresql.auto.conf"
    wait_for(lambda: settings.chmod(0) or group.run("switchover", CLUSTER, "--to", "pg3", "--dry-run").returncode == 3,
             "the file is found unreadable")  # A rehearsal that is under way replaces it.
    wait_synchronous(group, pg2)
    pg1.crash()
    expect_successor(group, writer, pg2)
    wait_for(lambda: pg1.value("SELECT pg_is_in_recovery() AND EXISTS"
                               " (SELECT FROM pg_replication_slots WHERE slot_name = 'pgregent_pg2')"),
             "pg1 is a standby with its copies of the slots", timeout=60, every=0.2)
    assert not pg1.value("SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'pgregent_pg3'")
    settings.chmod(0o600)
    wait_for(group.is_whole, "pg3 follows pg2", timeout=60, every=0.2)
    assert "verb=reclone" not in group.agents["pg3"].log
    wait_for(lambda: pg3.sql("ALTER SYSTEM RESET ALL") or
             "has no pgregent.stamp" in group.run("switchover", CLUSTER, "--to", "pg3", "--dry-run").stderr,
             "the loss of the stamp is found")
    wait_synchronous(group, pg1)
    group.stop()


@pytest.mark.on_request
def test_switchover_does_without_a_standby_whose_replay_stands_still(lab, servers):
    pg1, pg2, pg3 = servers
    group, writer = manage(lab, servers)
    with impairments.stalled_replay(pg2, pg1):
        wait_synchronous(group, pg3)
        assert "pg2 is impaired" in group.reason()
        assert "impaired" in [problem["kind"] for problem in group.cli("switchover", CLUSTER, "--dry-run")["problems"]]
        group.cli("switchover", CLUSTER)
        expect_successor(group, writer, pg3)
    wait_for(group.is_whole, "pg2 returns to the synchronous set", timeout=60, every=0.2)
    group.stop()


@pytest.mark.since(15)
def test_agents_end_a_superusers_session_that_holds_up_the_freeze(lab, servers):
    pg1, pg2, pg3 = servers
    pg3.stop()  # No other standby can stand in for pg2.
    group, writer = manage(lab, servers[:2])
    with impairments.superuser_in_the_way(pg2, pg1), contextlib.closing(pg2.connect()) as bystander:
        pg1.host.kill()
        expect_successor(group, writer, pg2)
        bystander.cursor().execute("SELECT 1")
    assert "which blocked replay" in group.agents["pg2"].log
    group.stop()


@pytest.mark.since(15)
@pytest.mark.on_request
def test_agents_end_a_restore_command_that_hangs(lab, servers):
    """The first waits for a connection, and PostgreSQL survives its end. The second has to be killed."""
    pg1, pg2, pg3 = servers
    backup = lab.host("backup", "10.0.4.1")
    pg1.sql("GRANT ALTER SYSTEM ON PARAMETER restore_command TO pgregent")
    hangs = lab.directory / "hangs"
    commands = {pg2: f'bash -c ": </dev/tcp/{backup.address}/22"', pg3: f"test -e {hangs} && exec sleep 600"}
    for server, command in commands.items():
        with open(server.data / "postgresql.conf", "a", encoding="utf-8") as file:
            file.write(f"restore_command = '{command}'\n")
        server.configure()
    group, writer = manage(lab, servers)
    postmaster = pg2.postmaster
    lab.isolate(backup)
    hangs.touch()
    pg1.host.kill()
    expect_successor(group, writer, pg2, pg3)
    assert pg2.postmaster == postmaster and "closed a connection of restore_command" in group.agents["pg2"].log
    assert "killed process" in group.agents["pg3"].log
    group.stop()


def test_standby_without_its_tablespace_is_not_promoted(lab, servers):
    pg1, pg2, pg3 = servers
    places = [server.host.directory / "cold" for server in servers]
    tablespaces.create(servers, "cold", places)
    group, writer = manage(lab, servers)
    places[1].rename(places[1].with_name("unmounted"))
    places[1].mkdir()
    wait_synchronous(group, pg3)
    assert any(problem.startswith("pg2 lacks data") for problem in problems(group))
    assert [node["name"] for node in group.status()["nodes"] if node["readable"]] == ["pg3"]
    assert "cold" in group.run("switchover", CLUSTER, "--to", pg2.name).stderr
    pg1.host.kill()
    expect_successor(group, writer, pg3)
    assert pg3.value("SELECT count(*) FROM cold") == 1000
    group.stop()


@pytest.mark.on_request
def test_explain_names_a_lock_on_a_shared_catalog(lab, servers):
    pg1, _, _ = servers
    group, writer = manage(lab, servers)
    writer.stop()
    held = "SELECT count(*) FROM pg_lock_status() WHERE relation = 1260 AND mode = 'AccessExclusiveLock'"
    with contextlib.ExitStack() as stack:
        locker, *watchers = [stack.enter_context(contextlib.closing(it.connect())).cursor() for it in servers]
        for watcher in watchers:
            watcher.execute(held)
        locker.execute("BEGIN; LOCK pg_authid; SELECT pg_switch_wal()")
        wait_for(lambda: all(it.execute(held) or it.fetchone()[0] for it in watchers), "the standbys have the lock")
        pg1.host.kill()
        wait_for(lambda: "locked the shared catalog pg_authid" in group.reason(), "explain names it", every=0.2)
    group.stop()
