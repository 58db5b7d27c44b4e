"""Hosts and container volumes of release 0.3.0 keep their clients and get the access policy (docs/upgrading.md)."""
import json

import psycopg2
import pytest

from lab.containers import Compose
from lab.guides import blocks, check_output, outputs
from lab.hosts import Lab
from lab.installation import PASSWORD, Installation, ask
from lab.waits import wait_for

pytestmark = [pytest.mark.on_request, pytest.mark.needs("release-0.3.0")]

CREATE_FORMER = f"CREATE ROLE former LOGIN PASSWORD '{PASSWORD}'"
REJECT_FORMER = "pgregent config set --hba 'host all former 10.0.3.0/24 reject'"


def count_admitting(poolers, host, dsn):
    """How many of the @poolers admit a client on @host. The others must refuse it by a rule."""
    def admits(pooler):
        try:
            return ask(host, f"{dsn} host={pooler.address}", "SELECT 1")
        except psycopg2.OperationalError as error:
            if "login rejected" not in str(error):
                raise
            return 0

    return sum(map(admits, poolers))


def test_the_primary_is_lost_while_releases_are_mixed(lab):
    site = Installation(lab, release="0.3.0")
    upgrade, _ = blocks("upgrading.md", "2. Upgrade each host, the leader last")
    clients = [site.client(first=machine) for machine in site.machines]
    db1, db2, db3 = site.machines
    # First a primary of the old release is lost, and then one of the new.
    for machine, victim in (db2, db1), (db3, db3), (db1, None):
        machine.replace_package()
        machine.run(upgrade, typed="y\n")
        site.wait_healthy(can_fail_over=True)
        if victim:
            assert " 0.3.0 " in machine.run("pgregent controller list")
            site.make_primary(victim)
            site.wait_healthy(can_fail_over=True)
            with site.without_power(victim):
                for client in clients:
                    client.wait_write(other_than=victim.address)
            assert site.wait_healthy(can_fail_over=True) is not victim
    wait_for(lambda: json.loads(db1.run("pgregent controller list --json"))["format"] == 6, "the group has format 6")
    assert [recovery["kind"] for recovery in site.history()].count("failover") == 2
    verdict = site.verdict()
    assert verdict.sound, verdict


def test_hosts_are_upgraded_under_writes_on_both_routes(lab):
    lab.add_site("east", "db1", "db2", "db3")  # Or the hosts' subnet, which `init` admits, would include every client.
    site = Installation(lab, release="0.3.0")
    db1, db2, db3 = machines = site.machines
    former = machines, site.application, f"{site.pooled_dsn} user=former"
    unlisted = machines, lab.host("unlisted", "10.0.4.1"), site.pooled_dsn
    db1.sql(CREATE_FORMER)
    db1.run("pgregent config set --hba 'hostssl app app 10.0.3.0/24 scram-sha-256'")
    db1.run(REJECT_FORMER)
    wait_for(lambda: count_admitting(*former) == 3, "the old poolers ignore the rule", every=0.2)
    clients = [site.client(direct=True), *(site.client(first=machine) for machine in machines)]

    def check_clients():
        assert site.wait_healthy(can_fail_over=True) is db1
        assert count_admitting(*unlisted) == 3 and ask(site.application, site.dsn, "SELECT 1")
        for client in clients:
            client.wait_write()
            assert client.failures() == []

    look, = blocks("upgrading.md", "1. Find the leader")
    upgrade, list_controllers = blocks("upgrading.md", "2. Upgrade each host, the leader last")
    init, join = blocks("upgrading.md", "3. Update the hosts' configuration")
    check, = blocks("upgrading.md", "4. Check the cluster")
    shown, = outputs("upgrading.md", "1. Find the leader")
    check_output(*(text.replace("leader", "follower") for text in (shown, db1.run(look))))  # Any of them may lead.
    leader = db1.status()["leader"]
    for machine in sorted(machines, key=lambda each: each.name == leader):
        machine.replace_package()
        machine.run(upgrade, typed="y\n")
        check_clients()
        machine.run("systemctl is-active pgregent-barrier")
    wait_for(lambda: json.loads(db1.run("pgregent controller list --json"))["format"] == 6, "the group has format 6")
    listed = db1.run(list_controllers)
    assert listed.count(" yes ") == 3 and " 0.3.0 " not in listed
    for machine, command in (db1, init), (db2, join), (db3, join):
        machine.run(command, typed="y\n")
        assert "nothing to do" in machine.run(command)
        check_clients()
    wait_for(lambda: count_admitting(*former) == 0, "the poolers apply the rule", every=0.2)
    check_clients()
    db1.run(check)
    db1.run("pgregent config set pgbouncer.access=rules")
    assert count_admitting(*unlisted) == 0
    db1.run("pgregent check")

    with site.cut_off(db1):  # Only the barrier makes the direct client leave.
        for client in clients:
            client.wait_write(other_than=db1.address)
    assert site.wait_healthy() is not db1
    assert count_admitting(*former) == count_admitting(*unlisted) == 0
    verdict = site.verdict()
    assert verdict.sound, verdict


@pytest.mark.needs("image")
def test_volumes_are_converted_when_their_containers_start():
    with Lab(names=True) as lab:
        compose = Compose(lab)
        compose.use_release("0.3.0")
        compose.up()
        primary, client = compose.wait_healthy(), compose.client()
        former = compose.containers, compose.application, f"{compose.dsn} user=former"
        primary.sql(CREATE_FORMER)
        primary.run(REJECT_FORMER)
        wait_for(lambda: count_admitting(*former) == 3, "the old poolers ignore the rule", every=0.2)

        compose.use_release(None)
        for container in sorted(compose.containers, key=lambda each: each is primary):
            container.stop()
            container.start()
            compose.wait_healthy()
            client.wait_write()
        wait_for(lambda: count_admitting(*former) == 0, "the poolers apply the rule", every=0.2)
        assert count_admitting(compose.containers, compose.application, compose.dsn) == 3
        for container in compose.containers:
            assert ask(compose.application, f"{compose.dsn} host={container.address} port=5432", "SELECT 1")
        assert "server_unguarded" not in str(primary.status()["problems"])  # Containers have no barrier.
        verdict = compose.verdict()
        assert verdict.sound, verdict
