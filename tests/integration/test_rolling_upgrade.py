"""A group of release 0.1.0 is upgraded one controller at a time, while clients write."""
import pathlib
import re
import struct
import subprocess

import pytest
import yaml

from lab import postgres
from lab.cluster import SETTINGS
from lab.controllers import BUILD, CLUSTER, ROOT, Controllers, node_hooks
from lab.hosts import wait_for
from lab.writer import Writer, check

pytestmark = [pytest.mark.sanitized, pytest.mark.needs("release-0.1.0"), pytest.mark.independent]

FIRST_RELEASE = "48df57e"
NO_HISTORY = 3  # Exit status of tools/release.
CURRENT = BUILD / "controller/pgregentd"


@pytest.fixture(name="released", scope="module")
def fixture_released():
    """The daemon of release 0.1.0."""
    done = subprocess.run([ROOT / "tools/release", FIRST_RELEASE], capture_output=True, text=True, check=False)
    if done.returncode == NO_HISTORY:
        pytest.skip(f"the Git history does not have commit {FIRST_RELEASE}")
    assert done.returncode == 0, done.stderr
    return pathlib.Path(done.stdout.strip()) / "controller/pgregentd"


def launch(member, failpoint=None):
    starts = member.log.count(" daemon.started ")
    member.start(failpoint=failpoint)
    wait_for(lambda: member.log.count(" daemon.started ") > starts, f"{member.name} has started")


def restart(member, program):
    member.stop()
    member.program = program
    member.journal = member.host.directory / "journal" if program == CURRENT else None
    launch(member)


def followed_id(member):
    """The leader that its present process has heard from last."""
    ids = re.findall(r" raft\.role .* leader=(\d+)", member.log.rpartition(" daemon.started ")[2])
    return int(ids[-1]) if ids else None


def wait_settled(group):
    """The leader, once it acts and all others follow it. During an upgrade, a new release yields instead of acting."""
    def find():
        listed = next((it for it in group.cli("controller", "list")["controllers"] if it["leader"]), None)
        leader = listed and group[listed["name"]]
        return listed and leader.term and all(
            followed_id(member) == listed["id"] for member in group
            if member is not leader and member.process.poll() is None) and leader

    return wait_for(find, "all controllers follow one leader", every=0.1)


def hand_over(group, member):
    if wait_settled(group) is not member:
        group.cli("controller", "transfer", member.name)
        assert wait_settled(group) is member


def fail_over(group, servers, writer):
    """Kill the primary, and wait until it is a standby of its successor."""
    name = group.status()["primary"]
    next(server for server in servers if server.name == name).kill()
    wait_for(lambda: group.status()["primary"] != name, f"a successor of {name}", every=0.1)
    writer.wait_write()
    wait_for(group.is_whole, f"{name} has rejoined", timeout=120, every=0.1)


def apply_new_key(group, servers):
    specification = group.specification(*servers, **SETTINGS)
    specification["nodes"][0]["replication_port"] = 5432
    path = group.operator.directory / "new.yaml"
    path.write_text(yaml.safe_dump(specification))
    return group.run("apply", "-f", path)


def start_released(lab, released, hooks=()):
    """Three servers, a client that writes, and three controllers of release 0.1.0."""
    servers = postgres.cluster(lab)
    group = Controllers(lab, hooks=[*node_hooks(lab), *hooks], keeps_journal=False)
    for member in group:
        member.program = released
    group.start()
    group.apply(*servers, **SETTINGS)
    writer = Writer(lab.host("client", "10.0.3.1"), *(server.dsn("writer") for server in servers), interval=0.02)
    return servers, group, writer


def judge(group, servers, writer):
    """The cluster is whole, no commit is lost, and the journals of the upgraded controllers replay."""
    wait_for(group.is_whole, "all servers stream", timeout=120, every=0.1)
    writer.wait_write()
    primary = group.status()["primary"]
    verdict = check(writer.stop(), next(server for server in servers if server.name == primary))
    assert verdict.sound, verdict
    group.stop()
    assert not any(" record.incomplete " in member.log or " entry.withheld " in member.log for member in group)


def balancer_accepts(group, member, server):
    url = f"https://{member.config['api']['listen']}/v1/clusters/{CLUSTER}/nodes/{server}/primary"
    return group.operator.run(["curl", "--silent", "--fail", "--cacert", group.tls / "ca.crt", url]).returncode == 0


def test_rolling_upgrade_under_writes(lab, released):
    switches = lab.directory / "switches"
    hook = lab.directory / "note-switch"
    hook.write_text('#!/bin/sh\n[ "$PGREGENT_EVENT" = switch ] || exit 0\n'
                    f'echo "$PGREGENT_CONTROLLER $PGREGENT_PRIMARY_NAME" >>{switches}\n')
    hook.chmod(0o755)
    servers, group, writer = start_released(
        lab, released, [{"name": "local", "command": str(hook), "events": ["switch"], "run_on": "every"}])
    c1, c2, c3 = group

    # An old leader with a new follower. Downgrading is still possible.
    for program in CURRENT, released, CURRENT:
        restart(c1, program)
    hand_over(group, c3)
    through_c1 = ("--endpoints", c1.config["api"]["listen"])
    wait_for(group.is_whole, "the new leader has heard from the servers", every=0.1)
    group.cli(*through_c1, "switchover", CLUSTER, "--dry-run")
    assert group.run(*through_c1, "switchover", CLUSTER, "--skip-hook", "server").returncode != 0
    assert group.ask("history", CLUSTER) == []
    fail_over(group, servers, writer)

    # The new follower has run its hook, logged the failover, and directs its balancer.
    primary = group.status()["primary"]
    assert f"c1 {primary}" in switches.read_text().splitlines() and " failover.started " in c1.log
    wait_for(lambda: [server.name for server in servers if balancer_accepts(group, c1, server.name)] == [primary],
             "c1 knows the primary")

    # The last old controller gets leadership back, although the majority is upgraded.
    restart(c2, CURRENT)
    hand_over(group, c3)
    yields = c1.log.count(" raft.transfer ")
    group.cli("controller", "transfer", "c1")
    wait_for(lambda: c1.log.count(" raft.transfer ") > yields and group.leader() is c3, "c3 leads again", every=0.1)
    fail_over(group, servers, writer)
    assert apply_new_key(group, servers).returncode != 0
    assert not any(" format.raised " in member.log for member in group)

    # Release 0.1.0 reads the snapshots that the new one wrote meanwhile.
    restart(c1, released)
    hand_over(group, c1)
    assert len(group.ask("history", CLUSTER)) == 2
    restart(c1, CURRENT)
    hand_over(group, c3)

    restart(c3, CURRENT)
    wait_for(lambda: all(" format.raised format=6 " in member.log for member in group), "the format is raised")

    # It stays raised under a leader that has never heard from c3.
    c3.stop()
    restart(c1, CURRENT)
    restart(c2, CURRENT)
    wait_settled(group)
    done = apply_new_key(group, servers)
    assert done.returncode == 0, done.stderr

    # Release 0.1.0 now refuses the directory, which the current one still opens.
    done = c3.host.run([released, "--config", c3.configure()], timeout=30)
    assert done.returncode != 0 and " snapshot.unreadable " in done.stderr
    restart(c3, CURRENT)
    hand_over(group, c3)

    wait_for(group.is_whole, "all servers stream", timeout=120, every=0.1)
    fail_over(group, servers, writer)
    assert len(group.ask("history", CLUSTER)) == 3
    judge(group, servers, writer)


def upgrade_followers(group, failpoint=None):
    """Leave c3 as the last old controller, and as the leader."""
    c1, c2, c3 = group
    c3.stop()
    launch(c3, failpoint)
    hand_over(group, c3)
    for member in c1, c2:
        restart(member, CURRENT)
        hand_over(group, c3)
    wait_for(group.is_whole, "the cluster can fail over", every=0.1)
    return c1, c2, c3


def wait_successor(group, old, writer):
    wait_for(lambda: group.status()["primary"] != old.name, f"a successor of {old.name}", every=0.1)
    writer.wait_write()
    wait_for(group.is_whole, f"{old.name} has rejoined", timeout=120, every=0.1)
    assert group.ask("controller", "list")["format"] == 2


@pytest.mark.on_request
def test_last_old_controller_dies_with_the_primary(lab, released):
    servers, group, writer = start_released(lab, released)
    c1, c2, c3 = upgrade_followers(group)
    c3.kill()
    servers[0].kill()
    wait_successor(group, servers[0], writer)
    assert " format.left_behind controller=c3 " in c1.log + c2.log

    # It comes back with the old release and the old primary in its state, and is kept out.
    heard = len(c3.log)
    c3.start()
    wait_for(lambda: "upgrade that controller" in c3.log[heard:], "c3 is refused")
    fail_over(group, servers, writer)
    assert " entry.applied " not in c3.log[heard:] and " leads=yes " not in c3.log[heard:]

    restart(c3, CURRENT)
    hand_over(group, c3)
    assert len(group.ask("history", CLUSTER)) == 2
    judge(group, servers, writer)


@pytest.mark.parametrize("entry", ["chosen", "promoted"])
@pytest.mark.on_request
def test_conversion_in_the_middle_of_a_failover(lab, released, entry):
    servers, group, writer = start_released(lab, released)
    c1, c2, c3 = upgrade_followers(group, failpoint=f"applied.{entry}:crash")
    servers[0].kill()
    wait_for(lambda: c3.process.poll() is not None, f"c3 dies after the {entry} entry")
    wait_successor(group, servers[0], writer)
    for member in c1, c2:
        before, after = member.log.split(" format.raised ")
        assert re.search(f" entry.applied .* kind={entry} ", before) and " kind=closed " in after
    assert [recovery["epoch"] for recovery in group.ask("history", CLUSTER)] == [2]
    judge(group, servers, writer)


@pytest.mark.on_request
def test_old_leader_that_cannot_reach_the_standbys_is_left_behind(lab, released):
    servers, group, writer = start_released(lab, released)
    c1, c2, c3 = upgrade_followers(group)
    for standby in servers[1:]:
        lab.cut(c3.host, standby.host)
    servers[0].kill()
    wait_successor(group, servers[0], writer)

    # It was connected when the format was raised, and has stopped at that entry.
    assert c3.process.wait(30) != 0 and " entry.unreadable " in c3.log
    c3.process, c3.program = None, CURRENT
    c3.start()
    wait_for(lambda: " format.raised " in c3.log, "c3 has caught up")
    judge(group, servers, writer)


@pytest.mark.on_request
def test_new_group_starts_with_a_majority(lab):
    group = Controllers(lab)
    c1, c2, c3 = group
    for member in c1, c2:
        member.bootstrap()
        member.start()
    wait_for(lambda: c1.term or c2.term, "one of the two leads")
    assert group.ask("controller", "list")["format"] == 2
    c3.bootstrap()
    c3.start()
    wait_for(lambda: " format.raised " in c3.log, "c3 has caught up")
    group.stop()


@pytest.mark.on_request
def test_old_release_cannot_join_a_group_that_has_moved_on(lab, released):
    group = Controllers(lab, count=2, keeps_journal=False)
    c1, c2 = group
    c1.config["controllers"], members = c1.config["controllers"][:1], c1.config["controllers"]
    c1.bootstrap()
    c1.start()
    wait_for(lambda: " format.raised " in c1.log, "the format is raised")
    c2.program = released
    c2.start()
    wait_for(lambda: " daemon.started " in c2.log, "c2 has started")
    done = group.run("--endpoints", members[0]["api"], "controller", "add", "c2",
                     "--peer", members[1]["peer"], "--api", members[1]["api"])
    assert done.returncode != 0 and "c2 runs pgregent 0.1.0" in done.stderr and "upgrade" in done.stderr
    restart(c2, CURRENT)
    group.add(c2)
    listed = group.ask("controller", "list")
    version = c1.host.run([CURRENT, "--version"]).stdout.split()[1]
    releases = [(member["version"], member["format"]) for member in listed["controllers"]]
    assert releases == 2 * [(version, listed["format"])]
    group.stop()


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82F63B78 * (crc & 1)
    return crc ^ 0xFFFFFFFF


def rewrite_log(member, old, new):
    """Replace text of the same length in a stopped controller's Raft log (raftlog/logfile.h), and return the file."""
    path = pathlib.Path(member.config["data_dir"]) / "log"
    assert old in path.read_bytes()
    data, start = bytearray(path.read_bytes().replace(old, new)), 0
    while any(data[start:start + 32]):
        end = start + 32 + (struct.unpack_from("<I", data, start + 4)[0] + 7) // 8 * 8
        struct.pack_into("<I", data, start, crc32c(data[start + 4:end]))
        start = end
    path.write_bytes(data)
    return path


@pytest.mark.on_request
def test_controller_stops_cleanly_at_what_a_later_release_wrote(lab):
    group = Controllers(lab, keeps_journal=False)
    group.start()
    group.apply(*postgres.cluster(lab))
    leader = group.leader()
    member = next(member for member in group if member is not leader)
    wait_for(lambda: " format.raised format=6 " in member.log, "the format is raised")
    group.cli("pause", CLUSTER, "--reason", "kept")
    wait_for(lambda: " cluster.paused " in member.log, "the pause is applied")
    member.stop()

    for known, unknown, event in [(b'"kind":"pause"', b'"kind":"later"', "entry.unreadable"),
                                  (b'"$format":6', b'"$format":9', "snapshot.unreadable")]:
        log = rewrite_log(member, known, unknown)
        done = member.host.run([CURRENT, "--config", member.configure()], timeout=30)
        assert done.returncode == 2 and f" {event} " in done.stderr and "upgrade this controller" in done.stderr
        assert unknown in log.read_bytes()
        rewrite_log(member, unknown, known)

    launch(member)
    hand_over(group, member)
    assert group.status()["phase"] == "paused"
    group.stop()
