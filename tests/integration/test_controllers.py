"""How controllers stop, and what becomes of those who wait for them."""
import datetime
import json
import re
import socket

import pytest
import yaml

from lab import postgres
from lab.controllers import BUILD, Controllers
from lab.hosts import wait_for

# Runs until it is ended, and notes when that was.
ENDLESS = """#!/bin/sh
trap 'date +%s.%N >"$OUTPUT.ended"; exit' TERM
touch "$OUTPUT"
while :; do sleep 0.1; done
"""


def log_of(controller):
    return (controller.host.directory / "pgregentd.log").read_text()


def test_leader_that_stops_hands_over_before_it_ends_its_hooks(lab):
    """Ending them may take two seconds, in which nobody would decide anything."""
    script, output = lab.directory / "endless", lab.directory / "output"
    script.write_text(ENDLESS)
    script.chmod(0o755)
    hook = {"name": "endless", "command": str(script), "events": ["check"], "timeout": "1min", "env": {"OUTPUT": str(output)}}
    group = Controllers(lab, hooks=[hook])
    group.start()
    leader = group.leader()
    specification = lab.directory / "main.yaml"
    specification.write_text(yaml.safe_dump(group.specification(*postgres.cluster(lab, 1, synchronous=False))))
    group.operator.start(group.shell_command("check", "-f", str(specification)).split(), log="check")
    wait_for(output.exists, "the hook runs")
    leader.stop()
    ended = float((lab.directory / "output.ended").read_text())
    farewell = log_of(leader).partition("daemon.stopping")[2]
    time = re.search(r"(\S+)Z info raft.role leads=no", farewell)[1]
    assert datetime.datetime.fromisoformat(f"{time}+00:00").timestamp() <= ended
    group.stop()


def test_request_to_a_leader_that_fell_silent_ends_when_another_leads(lab):
    """A follower has passed it on, and nobody else knows of it: its operator has to look, and to ask again."""
    group = Controllers(lab, raft={"election_timeout": "5s"})
    group.start()
    leader = group.leader()
    follower = next(member for member in group if member is not leader)
    leader.host.pause()
    done = group.run("--endpoints", follower.config["api"]["listen"], "controller", "transfer", timeout=60)
    assert done.returncode == 4 and "it may have done what you asked for" in done.stderr


def test_leader_that_was_asked_to_hand_over_may_say_that_it_did(lab):
    """Although there is another leader by then. Its heir has only just started, and is not connected yet."""
    group = Controllers(lab)
    group.start()
    for _ in range(6):
        leader = group.leader()
        follower, heir = [member for member in group if member is not leader]
        heir.kill()
        starts = heir.log.count(" daemon.started ")
        heir.start()
        wait_for(lambda it=heir, known=starts: it.log.count(" daemon.started ") > known, f"{heir.name} has started")
        group.cli("--endpoints", follower.config["api"]["listen"], "controller", "transfer", heir.name)
        assert "this controller was elected" in heir.log.rpartition(" daemon.started ")[2]
        wait_for(lambda it=heir: it.term, f"{heir.name} has caught up")
    group.stop()


def test_controller_answers_the_request_that_removes_it(lab):
    group = Controllers(lab)
    group.start()
    leader = group.leader()
    follower = next(member for member in group if member is not leader)
    wait_for(lambda: all(listed["up"] for listed in group.cli("controller", "list")["controllers"]), "all are up")
    wait_for(lambda: " format.raised " in follower.log, f"{follower.name} follows")
    group.cli("--endpoints", follower.config["api"]["listen"], "controller", "remove", follower.name)
    listed = group.cli("--endpoints", leader.config["api"]["listen"], "controller", "list")["controllers"]
    assert {member["name"] for member in listed} == set(group.names) - {follower.name}
    group.stop()


def test_silent_name_server_holds_up_no_end(lab):
    """Nothing can end a look-up, which may take half a minute."""
    resolver = lab.directory / "resolv.conf"
    resolver.write_text("nameserver 127.0.0.1\noptions timeout:30\n")
    controller = Controllers(lab, count=1)["c1"]
    controller.config["controllers"].append({"name": "c2", "peer": "c2.test:7431", "api": "c2.test:7432"})
    command = f'mount --bind {resolver} /etc/resolv.conf && {BUILD}/controller/pgregentd --config {controller.configure()}'
    with controller.host.network(), socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as silent:
        silent.bind(("127.0.0.1", 53))
        done = controller.host.run(["unshare", "--mount", "sh", "-c", f"{command} --bootstrap"], timeout=20)
    assert done.returncode == 0, done.stderr


@pytest.mark.main
@pytest.mark.loopback
def test_json_log_tells_a_failover_and_keeps_user_text_whole(lab):
    servers = postgres.cluster(lab)
    group = Controllers(lab, log={"level": "info", "format": "json"})
    group.start()
    group.apply(*servers)
    reason = 'say "hi" level=error \\ "event":"forged'
    group.cli("pause", "main", "--reason", reason)
    group.cli("resume", "main")
    leader = group.leader()
    servers[0].kill()
    wait_for(lambda: '"failover.completed"' in leader.log, "the failover is logged")
    for member in group:
        if member is not leader:
            member.stop()
    wait_for(lambda: '"raft.no_quorum"' in leader.log, "the lost quorum is logged")
    group.stop()

    lines = [json.loads(line) for line in leader.log.splitlines()]
    assert [line for line in lines if not line.get("msg")] == []
    paused = next(line for line in lines if line["event"] == "cluster.paused")
    assert paused["level"] == "warning" and paused["msg"].endswith(reason)
    events = [line["event"] for line in lines]
    story = lines[events.index("failover.started"):events.index("failover.completed") + 1]
    assert [line["event"] for line in story if line["event"].startswith("failover.") and line["level"] == "info"] == [
        "failover.detached", "failover.chosen", "failover.promoted", "failover.committed", "failover.completed"]
    assert len(story) <= 12
    assert "pg1" in story[0]["msg"] and "a commit whose wait a client cancelled" in story[-1]["msg"]
