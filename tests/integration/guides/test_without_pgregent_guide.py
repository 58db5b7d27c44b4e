"""Runs docs/without-pgregent.md as it is written, on a real installation, while a client writes."""
import pytest
import yaml

from lab.guides import adapt, blocks, check_output, fenced, on_terminal, outputs
from lab.installation import Installation
from lab.waits import wait_for
from lab.writer import check

pytestmark = [pytest.mark.timeout(600), pytest.mark.on_request]

PAGE = "without-pgregent.md"
HAS_REPLAYED_ALL = """SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'RecoveryRetrieveRetryInterval'
                      AND NOT EXISTS (SELECT FROM pg_stat_wal_receiver)"""


def control(verb, *machines):
    for machine in machines:
        machine.run(f"systemctl {verb} pgregentd")


def release_and_readopt(site, client):
    db1 = site.machines[0]
    check_output(*outputs(PAGE, "Stop managing a cluster"),
                 db1.run(on_terminal(*blocks("without-pgregent.md", "Stop managing a cluster")), typed="y\n"))
    assert "db2" in db1.value("SHOW synchronous_standby_names")
    client.wait_write(db1.address)
    _, apply = blocks(PAGE, "Re-adopt a cluster")
    db1.run(apply)
    site.wait_healthy(can_fail_over=True)
    assert not client.failures()


def commit_without_standbys(site, client):
    db1, db2, db3 = site.machines
    control("stop", *site.machines)
    with site.stopped(db2), site.stopped(db3):
        wait_for(lambda: db1.value("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'"),
                 "a commit hangs", every=0.2)
        db1.sql(*fenced(PAGE, "The controllers are gone", "sql"))
        client.wait_write(db1.address)
    control("start", *site.machines)
    wait_for(lambda: db1.value("SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'quorum'") == 2,
             "both standbys are synchronous again", 60, every=0.5)
    site.wait_healthy(can_fail_over=True)


def fail_over(site):
    """Returns the new primary and its standby."""
    db1, *standbys = site.machines
    detach, position, promote, follow = fenced(PAGE, "Fail over by hand", "sql")
    route, = blocks("without-pgregent.md", "Fail over by hand")
    control("stop", *site.machines)
    db1.power_off()
    noted = {standby: standby.value(detach) for standby in standbys}

    def find_end(standby):
        wait_for(lambda: standby.value(HAS_REPLAYED_ALL), f"{standby.name} has replayed all", every=0.2)
        return [int(half, 16) for half in standby.value(position).split("/")]

    best, other = sorted(standbys, key=find_end, reverse=True)
    best.sql(promote)
    other.sql(adapt(follow, {"host=10.0.0.12 ...": adapt(noted[other], {db1.address: best.address})}))
    for machine in standbys:  # The reload fails where the agent has closed PgBouncer.
        machine.run(adapt(route, {"10.0.0.12": best.address}), expect=None)
    return best, other


def test_release_and_failover_by_hand(lab):
    site = Installation(lab)
    client = site.client()
    release_and_readopt(site, client)
    commit_without_standbys(site, client)
    primary, standby = fail_over(site)
    client.wait_write(primary.address)

    forget, apply = blocks("without-pgregent.md", "Re-adopt a cluster")
    control("start", primary, standby)
    wait_for(lambda: primary.status()["leader"], "the controllers have a leader", every=0.5)
    primary.run(on_terminal(forget), typed="y\n")
    specification = yaml.safe_load(primary.run("cat main.yaml"))
    specification["nodes"] = [node for node in specification["nodes"] if node["name"] != "db1"]
    primary.run("cat >main.yaml", yaml.safe_dump(specification))
    check_output(*outputs(PAGE, "Re-adopt a cluster"), primary.run(apply))
    assert primary.status()["primary"] == primary.name
    wait_for(lambda: primary.status()["rule"]["names"] == [standby.name], "commits wait for the standby", every=0.5)
    client.wait_write(primary.address)
    verdict = check(client.stop(), primary)
    assert verdict.sound, verdict
