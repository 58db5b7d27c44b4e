"""An installation of the previous release that has backups is upgraded as docs/upgrading.md has it."""
import re

import pytest

from lab.backups import BackedUp, now
from lab.guides import adapt, blocks, check_output, outputs
from lab.waits import wait_for

pytestmark = [pytest.mark.on_request, pytest.mark.needs("release-0.5.0"), pytest.mark.timeout(900)]

PAGE, PREVIOUS, FORMAT = "upgrading.md", "0.5.0", 6


def lose_primary(site, victim, clients):
    site.make_primary(victim)
    site.wait_healthy(can_fail_over=True)
    with site.without_power(victim):
        for client in clients:
            client.wait_write(other_than=victim.address)
    assert site.wait_healthy(can_fail_over=True) is not victim


def test_it_fails_over_while_releases_are_mixed_and_is_restored_to_before_the_upgrade(lab):
    site = BackedUp(lab, release=PREVIOUS)
    db1, db2, db3 = site.machines
    site.set_up("--prove-every 0")
    before = site.pass_moment()
    shown, = outputs(PAGE, "1. Find the leader")
    listed = db1.run(*blocks(PAGE, "1. Find the leader"))
    check_output(shown.replace("leader", "follower"), listed.replace("leader", "follower"))  # Any of them may lead.

    clients = [site.client(direct=True), *(site.client(first=machine) for machine in site.machines)]
    upgrade, list_controllers = blocks(PAGE, "2. Upgrade each host, the leader last")
    # First a primary of the old release is lost, and then one of the new.
    for machine, victim in (db2, db1), (db3, db3), (db1, None):
        machine.replace_package()
        machine.run(upgrade if victim else adapt(upgrade, {" pgregent-agent": ""}), typed="y\n")
        site.wait_healthy(can_fail_over=True)
        if victim:
            assert f" {PREVIOUS} " in machine.run(list_controllers)
            lose_primary(site, victim, clients)
            site.cli("backup now")
    wait_for(lambda: site.json("controller list")["format"] == FORMAT, "the group has the new format")
    assert f" {PREVIOUS} " not in db1.run(list_controllers)
    assert [recovery["kind"] for recovery in site.history()].count("failover") == 2

    # The steps that an operator can forget are named.
    site.wait_status(lambda status: "agent of db1 still runs" in str(status["problems"]), "the old agent is named")
    db1.run("systemctl restart pgregent-agent")
    site.wait_status(lambda status: "agent_outdated" not in str(status["problems"]), "all agents are new")

    init, join = blocks(PAGE, "3. Update the hosts' configuration")
    for machine, command in (db1, init), (db2, join), (db3, join):
        machine.run(command, typed="y\n")
    assert "earlier release" not in db1.run(*blocks(PAGE, "4. Check the cluster"))
    for client in clients:
        client.wait_write()
    after = site.take_moment()  # No acknowledged commit is lost.
    assert before.ids < after.ids

    # The catalogs go back to those of the previous release.
    began = now()
    primary = site.restore(before)
    site.wait_backup_after(began)
    site.check_routes()
    site.cli("check")
    lose_primary(site, primary, [site.client(), site.client(direct=True)])
    assert re.findall(r"acknowledged commits lost: (.*)", site.cli("history"))[-1] == "none"
    site.take_moment()
    site.restore(after)
