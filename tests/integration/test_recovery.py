"""Recoveries that are disturbed: by leaders that die or sleep, by candidates that die, by standbys that do not replay.

Each test is named for the rule of docs/internals/protocol.md that it shows, and ends before the judge of lab/cluster.py.
"""
import concurrent.futures
import contextlib
import os
import re
import shutil
import signal
import subprocess
import time

import pytest

from lab.cluster import POLL, SETTINGS, Cluster
from lab.controllers import CLUSTER
from lab.hosts import Lab, pairs_of, process_state, wait_for
from lab.postgres import RECEIVED, STANDBY_SETTINGS, give, hold_up_replay, large_record, passfile, program, standby_source
from lab.wires import Switch
from lab.writer import check

pytestmark = [pytest.mark.sanitized, pytest.mark.independent]

SEGMENT = 16 << 20
# `frozen` and `revoked` are committed together with `chosen`. The simulator also lets leaders die between them.
RECORDS = ("begin", "chosen", "promoting", "promoted", "proven", "hooks", "closed", "duty", "rule")


def test_r1_leader_dies_of_each_record_and_the_next_goes_on(cluster):
    killed_by = set()

    def start(controller):
        """To die of a record that nobody died of yet: `hooks` comes again and again."""
        controller.start(failpoint=",".join(f"applied.{record}:crash" for record in RECORDS if record not in killed_by))

    def replace_the_dead():
        for controller in cluster.group:
            if controller.process.poll() is not None:
                killed_by.add(re.search(r"kind=(\w+)", cluster.last_event(controller, "entry.applied"))[1])
                start(controller)
        return killed_by == set(RECORDS)

    old = cluster.primary
    for controller in cluster.group:
        controller.kill()
        start(controller)
    cluster.group.leader()
    old.kill()
    wait_for(replace_the_dead, f"a leader dead of each of {RECORDS}", timeout=120)
    for controller in cluster.group:
        controller.kill()
        controller.start()
    cluster.judge()
    assert cluster.primary is not old


@pytest.mark.on_request
def test_r2_release_that_breaks_off_is_taken_back():
    """Commits wait for both standbys all the while, which get their slots again. They need their stamps for that, on a timeline
    that began with a promotion of ours (R10)."""
    with contextlib.closing(Cluster(durability={"acks": 2, "degrade_after": "60s"})) as cluster:
        cluster.switch_over(cluster["pg2"])
        cluster.wait_whole()
        primary, leader = cluster.primary, cluster.lead("release.done:crash")
        follower = next(member for member in cluster.group if member is not leader)
        before = len(follower.log)
        cluster.group.cli("forget", "main", "--release", "--yes", expect=4)
        assert leader.process.wait(10) == -signal.SIGKILL
        leader.start()
        # Until the next election, a follower may not know that a release had begun, and call the cluster whole.
        wait_for(lambda: "kind=proven" in follower.log[before:], "the next leader has proven a rule")
        cluster.judge()
        assert primary.value("SHOW synchronous_standby_names") == 'ANY 2 ("pg1_e2", "pg3_e2")'
        assert primary.value("SELECT count(*) FROM pg_replication_slots WHERE active") == 2
        events = cluster.group.run("events", "main").stdout
        assert "asynchronous" not in events and "has to be re-cloned" not in events


@pytest.mark.on_request
def test_r1_release_that_is_recorded_is_finished_by_the_next_leader(cluster):
    servers, leader = [cluster.primary, *cluster.standbys], cluster.lead("applied.released:crash")
    cluster.group.cli("forget", "main", "--release", "--yes", expect=4)
    assert leader.process.wait(10) == -signal.SIGKILL
    wait_for(lambda: [server.value("SHOW pgregent.stamp") for server in servers] == ["none"] * 3, "the stamps are gone")
    leader.start()
    wait_for(lambda: "kind=forget" in leader.log, "the cluster is forgotten")
    assert servers[0].value("SHOW synchronous_standby_names") == f'ANY 1 ("{servers[1].name}", "{servers[2].name}")'
    cluster.wait_write(servers[0])


@pytest.mark.on_request
def test_r7_candidate_is_kept_whom_a_far_controller_saw_as_a_standby():
    """What it saw before the promotion gets to the leader after it."""
    with contextlib.closing(Cluster(lab=Lab(wires=Switch))) as cluster:
        leader, epoch = cluster.group.leader(), cluster.group.status()["epoch"]
        far = next(member for member in cluster.group if member is not leader)
        cluster.lab.wires.spoil(pairs_of(leader.host, far.host), delay_ms=300)
        old = cluster.primary
        old.kill()
        cluster.wait_successor(old)
        cluster.judge()
        assert cluster.group.status()["epoch"] == epoch + 1, cluster.history()


@pytest.mark.on_request
def test_r1_leaders_die_during_a_switchover_whose_candidate_dies_too(cluster):
    def wait_death(record):
        controller = wait_for(lambda: next((member for member in cluster.group if member.process.poll() is not None), None),
                              f"a leader dead of {record}")
        assert f"kind={record}" in cluster.last_event(controller, "entry.applied")
        return controller

    candidate = cluster.standbys[0]
    for controller in cluster.group:
        controller.kill()
        controller.start(failpoint="applied.chosen:crash,applied.again:crash")
    cluster.wait_whole()
    with concurrent.futures.ThreadPoolExecutor() as threads:
        threads.submit(cluster.group.run, "switchover", "main", "--to", candidate.name)
        first = wait_death("chosen")
        candidate.kill()
        first.start()
        wait_death("again")
        for controller in cluster.group:
            controller.kill()
            controller.start()
    candidate.start()
    cluster.judge()


@pytest.mark.parametrize("record", [pytest.param("chosen", marks=pytest.mark.on_request), "promoting",
                                    pytest.param("promoted", marks=pytest.mark.on_request)])
def test_r8_leader_that_slept_changes_nothing_any_more(cluster, record):
    old, sleeper = cluster.primary, cluster.lead(f"applied.{record}:stop")
    old.kill()
    wait_for(lambda: process_state(sleeper.process.pid) == "T", f"the leader stops at {record}")
    cluster.wait_successor(old)
    cluster.wait_whole()
    sleeper.process.send_signal(signal.SIGCONT)
    wait_for(lambda: "leads=no" in cluster.last_event(sleeper, "raft.role"), "it knows that it was succeeded")
    cluster.judge()
    sleeper.kill()
    sleeper.start()


@pytest.mark.parametrize("obstacle", ["RecoveryPause", "RecoveryApplyDelay", "RecoveryConflictSnapshot"])
@pytest.mark.on_request
def test_r3_standbys_that_do_not_replay_are_frozen_all_the_same(cluster, obstacle):
    old = cluster.primary
    old.sql("CREATE TABLE IF NOT EXISTS t AS SELECT 1 AS id")
    old.sql("GRANT SELECT ON t TO app")
    with contextlib.ExitStack() as readers:
        for standby in cluster.standbys:
            readers.enter_context(contextlib.closing(hold_up_replay(obstacle, standby, old)))
        old.kill()
        cluster.wait_successor(old)
    cluster.judge()


@pytest.mark.on_request
def test_r4_primary_dies_within_a_large_record(cluster):
    """At the worst moment: its standbys hold the record up to the end of a segment, and wait for the next one."""
    old, standbys = cluster.primary, cluster.standbys
    part = "SELECT pg_last_wal_receive_lsn() - pg_last_wal_replay_lsn()"
    os.kill(old.value("SELECT pid FROM pg_stat_activity WHERE backend_type = 'walwriter'"), signal.SIGSTOP)
    with large_record(old) as write_until:
        write_until(lambda: standbys[0].value(part) > SEGMENT)
        wait_for(lambda: all(standby.value(RECEIVED) % SEGMENT == 0 for standby in standbys), "they have all there is")
        old.crash()
    cluster.wait_successor(old)
    cluster.judge()


def back_up(cluster, server):
    """Returns how to put the backup back, as tools do: its recovery ends where the archive does, with a new timeline."""
    backup = server.data.with_name("backup")
    server.host.run([program("pg_basebackup"), "--host", server.address, "--username", "replicator", "--no-password",
                     "--checkpoint", "fast", "--pgdata", backup], env={"PGPASSFILE": passfile(cluster.lab)}).check_returncode()
    cluster.wait_write(server)
    written = server.value("SELECT pg_switch_wal()")  # More than it will write by itself.
    for standby in filter(lambda it: it.pids(), cluster.standbys):
        wait_for(lambda it=standby: it.value("SELECT pg_last_wal_replay_lsn() > %s", [written]), f"{standby.name} has more")

    def restore():
        wait_for(lambda: not server.pids(), f"{server.name} has ended")
        shutil.rmtree(server.data)
        backup.rename(server.data)
        (server.data / "recovery.signal").touch()
        with open(server.data / "postgresql.auto.conf", "a", encoding="utf-8") as file:
            file.write("restore_command = 'false'\n")
        give(server.data, *server.data.rglob("*"))
        server.start()
        wait_for(lambda: not server.value("SELECT pg_is_in_recovery()"), f"{server.name} is out of recovery")

    return restore


@pytest.mark.on_request
def test_r4_standbys_are_not_rewound_to_a_primary_that_is_restored_from_an_archive(cluster):
    """Nor do commits go on without them. No failover is possible until the second standby is back."""
    old, (standby, dead) = cluster.primary, cluster.standbys
    restore = back_up(cluster, old)
    cluster.group.cli("pause", CLUSTER, "--reason", "a new disk")
    old.kill()
    dead.kill()
    restore()
    while old.value("SELECT pg_switch_wal() < %s", [standby.value("SELECT pg_last_wal_replay_lsn()")]):
        old.sql("CHECKPOINT")  # Until it shows more than the standby.
    since = time.monotonic()
    cluster.group.cli("resume", CLUSTER)
    wait_for(lambda: re.search(f"{standby.name}.* to keep that WAL", cluster.group.reason()), "people are told", every=POLL)
    wait_for(lambda: cluster.since(since + 8, "info"), "a commit waits after twice degrade_after")
    assert not cluster.since(since, "ok")
    dead.start()
    cluster.wait_write()
    cluster.judge()
    assert cluster.primary is not old


@pytest.mark.on_request
def test_r6_primary_that_is_restored_from_an_archive_is_no_way_back(cluster):
    old, (standby, dead) = cluster.primary, cluster.standbys
    restore = back_up(cluster, old)
    leader = cluster.lead("applied.begin:stop")
    old.kill()
    wait_for(lambda: process_state(leader.process.pid) == "T", "the failover has begun")
    for controller in cluster.group:
        controller.host.kill()
    dead.kill()
    restore()
    for controller in cluster.group:
        controller.start()
    wait_for(lambda: cluster.node(old.name)["duty"] == "reclone", "the old primary is quarantined", every=POLL)
    dead.start()
    cluster.judge()
    assert cluster.primary is not old


@pytest.mark.on_request
def test_r15_no_move_rests_on_a_standby_that_has_followed_a_restored_primary(cluster):
    """It was far behind, so that commits go on. The other standby alone has those that the primary has lost."""
    old, (ahead, behind) = cluster.primary, cluster.standbys
    cluster.group.cli("pause", CLUSTER, "--reason", "a new disk")  # So the stopped standby stays synchronous.
    behind.stop()
    restore = back_up(cluster, old)
    segments = "pg_wal/" + "[0-9A-F]" * 24
    first = min(old.data.with_name("backup").glob(segments))
    for segment in old.data.glob(segments):  # What an archive would have for the one that is behind.
        if segment.name < first.name:
            shutil.copy(segment, first.parent)
    old.kill()
    restore()
    behind.start()
    cluster.wait_write(old)
    cluster.group.cli("resume", CLUSTER)
    wait_for(lambda: ahead.name not in old.value("SHOW synchronous_standby_names"), "no rule needs the other one")
    wait_for(lambda: "has not adopted" in cluster.group.run("status").stdout, "people are told", every=POLL)
    assert "has not adopted" in cluster.group.run("switchover", CLUSTER).stderr
    assert cluster.node(ahead.name)["duty"] == "none"
    cluster.group.cli("node", "reclone", CLUSTER, ahead.name, "--yes")
    cluster.wait_whole()
    cluster.switch_over(ahead)


@pytest.mark.on_request
def test_r15_primary_that_people_have_put_on_a_new_timeline_is_replaced_like_any(cluster):
    """As after a move to new disks, for which it has replayed all of its WAL."""
    old = cluster.primary
    cluster.group.cli("pause", CLUSTER, "--reason", "new disks")
    old.stop()
    (old.data / "standby.signal").touch()
    old.start()
    old.sql("SELECT pg_promote()")
    cluster.wait_write(old)
    cluster.group.cli("resume", CLUSTER)
    wait_for(lambda: f"{old.name} moved to timeline" in cluster.group.run("events", CLUSTER).stdout, "it is adopted", every=POLL)
    cluster.wait_whole()
    old.kill()
    cluster.wait_successor(old)
    cluster.judge()


def test_r5_most_advanced_standby_is_waited_for(cluster):
    old = cluster.primary
    ahead, behind = cluster.standbys
    leader = cluster.lead("applied.revoked:stop")
    cluster.lab.cut(old.host, behind.host)
    cluster.wait_write()
    old.kill()
    wait_for(lambda: process_state(leader.process.pid) == "T", "both are frozen")
    ahead.kill()
    leader.kill()
    leader.start()
    wait_for(lambda: f"may be only on {ahead.name}," in cluster.group.reason(),
             "it is missed", every=POLL)
    ahead.start()
    cluster.lab.heal()
    cluster.wait_successor(old)
    cluster.judge()


@pytest.mark.on_request
def test_r6_primary_that_is_back_goes_on_when_nobody_else_may(cluster):
    old, (standby, dead) = cluster.primary, cluster.standbys
    leader = cluster.lead("applied.begin:stop")
    old.kill()
    wait_for(lambda: process_state(leader.process.pid) == "T", "the failover has begun")
    dead.kill()
    leader.kill()
    leader.start()
    wait_for(lambda: "failover is blocked" in cluster.group.reason(),
             "one standby is not enough", every=POLL)
    old.start()
    cluster.wait_write(old)
    dead.start()
    cluster.judge()
    assert cluster.primary is old


@pytest.mark.on_request
def test_r6_old_primary_that_people_promote_does_not_pass_for_its_successor(cluster):
    """Their timelines get the same number. What the successor has acknowledged is on a standby that may not lead."""
    old, (successor, standby) = cluster.primary, cluster.standbys
    nodes = cluster.group.specification(*cluster.servers)["nodes"]
    nodes[cluster.servers.index(standby)]["promote"] = "never"
    cluster.group.apply(*cluster.servers, **SETTINGS, nodes=nodes)
    for controller in cluster.group:  # Nobody settles the successor.
        controller.kill()
        controller.start(failpoint="prove.done:stop")
    cluster.wait_whole()
    old.kill()
    timeline = cluster.wait_write(successor).timeline
    for controller in cluster.group:
        controller.host.kill()
    successor.kill()
    (old.data / "standby.signal").touch()
    old.start()
    old.sql("SELECT pg_promote()")
    old.sql("SELECT pg_switch_wal()")  # So that it shows more than the standby.
    assert int(old.value("SELECT left(pg_walfile_name(pg_current_wal_lsn()), 8)"), 16) == timeline
    for controller in cluster.group:
        controller.start()
    wait_for(lambda: cluster.node(old.name)["duty"] == "reclone", "the old primary is quarantined", every=POLL)
    successor.start()
    cluster.wait_write(successor)
    cluster.group.apply(*cluster.servers, **SETTINGS)
    cluster.judge()


@pytest.mark.on_request
def test_r4_candidate_that_is_restored_does_not_stand_for_what_it_wrote(cluster):
    """Its backup has all of the old timeline, as one from an archive may. What it has acknowledged since is on a standby that is down."""
    old, (successor, standby) = cluster.primary, cluster.standbys
    backup = successor.data.with_name("backup")
    nodes = cluster.group.specification(*cluster.servers)["nodes"]
    nodes[cluster.servers.index(successor)]["promote"] = "prefer"
    cluster.group.apply(*cluster.servers, **SETTINGS, nodes=nodes)
    for controller in cluster.group:
        controller.kill()
    old.stop()  # Both standbys have all that it wrote.
    successor.stop()
    shutil.copytree(successor.data, backup)
    successor.start()
    for controller in cluster.group:
        controller.start(failpoint="prove.done:stop")  # Nobody settles the successor.
    cluster.wait_write(successor)
    for controller in cluster.group:
        controller.host.kill()
    successor.kill()
    standby.kill()
    shutil.rmtree(successor.data)
    backup.rename(successor.data)
    give(successor.data, *successor.data.rglob("*"))
    successor.start()
    for controller in cluster.group:
        controller.start()
    wait_for(lambda: cluster.node(successor.name)["duty"] == "reclone" or not successor.value("SELECT pg_is_in_recovery()"),
             "it is quarantined, or promoted", every=POLL)
    standby.start()
    cluster.wait_whole()
    cluster.group.apply(*cluster.servers, **SETTINGS)
    cluster.judge()


def test_r9_diverged_old_primary_acknowledges_nothing(cluster):
    old = cluster.primary
    cluster.lab.isolate(old.host)
    new = cluster.wait_successor(old)
    other = next(standby for standby in cluster.standbys if standby is not old)
    epoch = cluster.group.status()["epoch"]
    for controller in cluster.group:
        controller.host.kill()
    old.stop(signal.SIGQUIT)
    cluster.lab.heal()
    (old.data / "standby.signal").touch()
    with open(old.data / "postgresql.auto.conf", "a", encoding="utf-8") as file:
        source = standby_source(cluster.lab, new, f"{old.name}_e{epoch}")
        file.write(f"primary_conninfo = '{source}'\n{STANDBY_SETTINGS}")
    old.start()
    wait_for(lambda: new.value("SELECT count(*) FROM pg_stat_replication") == 2, "the old primary is attached")
    other.kill()
    since = time.monotonic()
    wait_for(lambda: cluster.since(since, "info"), "a commit waits for somebody who has it")
    assert not cluster.since(since, "ok")
    other.start()
    for controller in cluster.group:
        controller.start()
    cluster.judge()


@pytest.mark.on_request
def test_r11_standby_that_lacks_wal_and_knows_no_primary_is_led_back():
    """It was detached, and started again: without that WAL it lets nobody in who could tell it where to get it."""
    with contextlib.closing(Cluster(detection={"crash_restart_grace": "200ms"})) as cluster:
        standby = cluster.standbys[0]
        cluster.primary.sql("SELECT pg_switch_wal()")
        written = cluster.primary.value("SELECT pg_current_wal_lsn()")
        wait_for(lambda: standby.value("SELECT pg_last_wal_replay_lsn() > %s", [written]), "it has some of the next segment")
        standby.stop()
        max((standby.data / "pg_wal").glob("?" * 24)).unlink()
        with open(standby.data / "postgresql.auto.conf", "a", encoding="utf-8") as settings:
            settings.write("primary_conninfo = ''\n")
        standby.start(wait=False)
        cluster.judge()


@pytest.mark.on_request
def test_r12_leader_that_cannot_reach_a_standby_hands_over(cluster):
    old, leader = cluster.primary, cluster.group.leader()
    cluster.lab.cut(leader.host, cluster.standbys[0].host)
    old.kill()
    cluster.wait_successor(old)
    assert cluster.group.leader() is not leader
    cluster.lab.heal()
    cluster.judge()


@pytest.mark.on_request
def test_r2_standby_that_no_controller_reaches_bars_no_failover(cluster):
    old, (near, far) = cluster.primary, cluster.standbys
    cluster.lab.cut([member.host for member in cluster.group], far.host)
    wait_for(lambda: cluster.group.status()["rule"]["names"] == [near.name] and cluster.explain()["failover_ready"]["ready"],
             "commits do without it", every=POLL)
    assert old.value("SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'") == 2
    old.kill()
    wait_for(lambda: not near.value("SELECT pg_is_in_recovery()"), "the other one is promoted")
    cluster.lab.heal()
    cluster.judge()


@pytest.mark.versions
def test_r14_forced_failover_states_its_price(cluster):
    """The primary and the standby that acknowledged its commits are lost at once."""
    old, (near, far) = cluster.primary, cluster.standbys
    cluster.lab.cut(old.host, far.host)
    cluster.wait_write(old)
    old.kill()
    near.kill()
    # It depends on who was missed first whether the failover has begun.
    reasons = "failover is blocked"
    wait_for(lambda: re.search(reasons, cluster.group.reason()), "it says why it does nothing", every=POLL)
    cluster.group.cli("failover", "main", expect=3)
    forced = cluster.group.run("failover", "main", "--accept-data-loss", "--yes")
    assert forced.returncode == 0 and re.search(
        r"may lose commits: (an unknown amount: anything|at least \d+ bytes).* unavailable standbys", forced.stderr), forced
    cluster.wait_write(far)
    cluster.lab.heal()
    near.start()
    cluster.wait_whole()
    assert not check(cluster.operations(), *cluster.servers).overlaps  # What is lost was stated; nobody else acknowledges.


@pytest.mark.on_request
def test_r14_price_does_not_rise_while_the_question_is_open(cluster):
    old, (near, far) = cluster.primary, cluster.standbys
    cluster.lab.cut(old.host, far.host)
    wait_for(lambda: far.value("SELECT pg_last_wal_receive_lsn() < %s", [cluster.explain()["forced_failover_keeps"]]),
             "it has fallen behind", every=POLL)
    command = cluster.group.shell_command("failover", "main", "--accept-data-loss").split()
    keyboard, terminal = os.openpty()
    with subprocess.Popen(command, stdin=terminal, stderr=subprocess.PIPE, text=True) as operator:
        assert "This may lose commits" in operator.stderr.readline()
        near.kill()
        wait_for(lambda: cluster.node(near.name)["health"] == "down", "its loss is noticed", every=POLL)
        os.write(keyboard, b"y\n")
        said = operator.communicate(timeout=60)[1]
    os.close(keyboard)
    os.close(terminal)
    assert operator.returncode == 3 and "more would be lost than you accepted" in said, said
    cluster.lab.heal()
    near.start()
    cluster.judge()
    assert cluster.primary is old


@pytest.mark.on_request
def test_r14_former_primary_goes_on_when_it_is_all_that_is_left(cluster):
    """It missed the last failover, and whoever took part in that is gone. They are copied from it by the hook."""
    old, standbys = cluster.primary, cluster.standbys
    old.kill()
    cluster.wait_successor(old)
    for standby in standbys:
        standby.kill()
    old.start()
    command = ("failover", "main", "--to", old.name, "--accept-data-loss", "--yes")
    forced = wait_for(lambda: (run := cluster.group.run(*command)).returncode == 0 and run, "its return is noticed", every=POLL)
    assert re.search(r"may lose commits: (an unknown amount|at least \d+ bytes)", forced.stderr), forced
    begin = cluster.wait_write(old).begin
    # A successor acknowledges a moment before it is settled. Killed then, its standby has no duty, and no hook starts it.
    duties = {node["name"]: node["duty"] for node in cluster.group.status()["nodes"]}
    for standby in standbys:
        if duties[standby.name] == "none" and not standby.pids():
            standby.start()
    cluster.wait_whole()
    assert cluster.primary is old
    verdict = check([operation for operation in cluster.operations() if operation.begin >= begin], old)
    assert verdict.sound, verdict


@pytest.fixture(name="quartet")
def fixture_quartet():
    cluster = Cluster(count=4, durability={"degrade_after": "60s"})  # Or a new primary is settled without any standby.
    yield cluster
    cluster.close()


@pytest.mark.on_request
def test_r7_two_new_primaries_in_a_row_die_before_they_are_settled(quartet):
    """The old one is shut down, so that every standby has all of its WAL. After a crash the first candidate may be alone with the last
    commit, and then no second one is chosen (R5): the old primary goes on."""
    hosts = [server.host for server in quartet.servers]
    quartet.group.cli("pause", CLUSTER, "--reason", "cables")
    quartet.primary.stop()
    for host in hosts:  # So that none can follow another, and settle it.
        quartet.lab.cut(host, [other for other in hosts if other is not host])
    quartet.group.cli("resume", CLUSTER)
    unsettled = []

    def next_unsettled():
        return next((recovery["new_primary"] for recovery in quartet.history()[-1:]
                     if recovery["step"] == "promoted" and recovery["new_primary"] not in unsettled), None)

    for _ in range(2):
        unsettled.append(wait_for(next_unsettled, "another is promoted", every=POLL))
        quartet[unsettled[-1]].kill()
    quartet.lab.heal()
    quartet.judge()
