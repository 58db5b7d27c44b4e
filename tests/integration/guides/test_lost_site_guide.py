"""Replaces the hosts after a takeover, as docs/lost-site.md and docs/reference/sites.md have it, while a client writes.

test_site_takeover.py types the rest of the guide, in which the hosts return.
"""
import pytest

from lab.guides import blocks, on_terminal
from lab.installation import NEWEST, TOKEN, Installation
from lab.machines import Machine
from lab.procedures import switch_over
from lab.waits import wait_for

pytestmark = [pytest.mark.timeout(600), pytest.mark.on_request]


def test_loss_of_two_hosts_with_the_primary(lab):
    site = Installation(lab, version=NEWEST)
    db1, db2, db3 = site.machines
    switch_over(site, db2)
    client = site.client()
    _, take_over = blocks("lost-site.md", "2. Take over")
    remove, join, readopt = blocks("reference/sites.md", "Replace the hosts after a takeover")
    db2.run("systemctl stop pgregentd")
    db3.power_off()
    client.wait_write()  # So db1 has every commit, though no controller can know that.
    db2.power_off()

    wait_for(lambda: "no quorum" in db1.run("pgregent status", expect=None), "db1 has lost its quorum", every=0.5)
    assert "--accept-data-loss" in db1.run("pgregent site takeover --yes", expect=3)
    assert "--yes" in db1.run(take_over, typed="y\n", expect=3)
    token = TOKEN.search(db1.run(on_terminal(take_over), typed="y\n"))[1]
    client.wait_write(db1.address)
    db1.run(remove)
    site.machines[1:] = [Machine(lab, f"db{number}", f"10.0.0.{10 + number}", NEWEST) for number in (4, 5)]
    for machine in site.machines[1:]:
        machine.run("dpkg --install pgregent_*.deb")
        output = machine.run(join, typed=f"{token}\ny\n")
    assert "can fail over now: yes" in output
    wait_for(lambda: "10.0.0.15" in db1.path("/etc/pgregent/cli.yaml").read_text(), "db1 knows the new controllers")
    assert "former primary" in db1.run("pgregent status")
    db1.run(readopt)

    switch_over(site, site.machines[1])
    client.wait_write(site.machines[1].address)
    assert site.verdict().sound
