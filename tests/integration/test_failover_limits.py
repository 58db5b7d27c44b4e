"""What happens after a failover: a primary without standbys, the cooldown, and a frontend that was lost as well."""
import pytest

from lab import postgres
from lab.controllers import CLUSTER, Controllers, node_hooks
from lab.hosts import wait_for
from lab.writer import Writer, check

SLOW_MACHINE = {"deadline": "60s", "pause_deadline": "30s"}


@pytest.mark.main
def test_two_servers_take_writes_without_waiting_for_the_dead_one(lab):
    pg1, pg2 = postgres.cluster(lab, 2)
    group = Controllers(lab, hooks=node_hooks(lab), keeps_journal=False)
    group.start()
    group.apply(pg1, pg2, durability={"degrade_after": "10min"}, switchover=SLOW_MACHINE)
    writer = Writer(lab.host("client", "10.0.3.1"), pg1.dsn(), pg2.dsn(), interval=0.05, patience=3)
    writer.wait_write()

    lab.isolate(pg1.host)
    pg1.crash()
    writer.wait_write(pg2.address)
    assert "commits on pg2 are now asynchronous" in group.run("events", CLUSTER).stdout
    assert not group.status()["failover_ready"]["ready"]

    lab.heal()
    wait_for(group.is_whole, "pg1 has rejoined as a synchronous standby", timeout=120, every=0.2)
    assert check(writer.stop(), pg2).sound

    back = group.run("switchover", CLUSTER)
    assert back.returncode == 0 and "pg1 failed within failover.cooldown" in back.stdout + back.stderr, back

    # No agent starts it here, and the cooldown does not leave it without a successor.
    wait_for(group.is_whole, "pg2 has rejoined as a synchronous standby", timeout=120, every=0.2)
    pg1.crash()
    wait_for(lambda: group.status()["primary"] == pg2.name, "a failover within the cooldown", timeout=25, every=0.2)


@pytest.mark.on_request
def test_switchover_skips_the_hook_that_keeps_a_failover_open(lab, servers):
    pg1, pg2, pg3 = servers
    script, lost = lab.directory / "frontend", lab.directory / "frontend-is-lost"
    script.write_text(f"#!/bin/sh\n[ ! -e {lost} ]\n")
    script.chmod(0o755)
    hook = {"name": "frontend", "command": str(script), "events": ["check", "switch"]}
    group = Controllers(lab, hooks=[hook, *node_hooks(lab)], keeps_journal=False)
    group.start()
    group.apply(*servers, switchover=SLOW_MACHINE)

    lost.touch()
    pg1.crash()
    wait_for(lambda: "waiting for the hooks" in group.reason(), "an open failover", every=0.2)
    wait_for(lambda: sum(node["streaming"] for node in group.status()["nodes"]) == 2, "pg1 rejoins", every=0.2)
    other = pg3 if group.status()["primary"] == pg2.name else pg2
    assert group.run("switchover", CLUSTER).returncode == 3

    # Without --to it does not go back to pg1, which has just failed.
    done = group.run("switchover", CLUSTER, "--skip-hook", "frontend")
    assert done.returncode == 0 and group.status()["primary"] == other.name, done
