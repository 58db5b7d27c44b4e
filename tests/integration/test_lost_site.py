"""Real hosts in two sites and a witness, 20 ms apart: ordinary clients outlast the loss of the primary's site.

They are set up by typing docs/sites.md.
"""
import time

import pytest

from lab.guides import blocks, check_output, outputs
from lab.hosts import Lab, wait_for
from lab.layouts import install_in_sites
from lab.wires import Switch

pytestmark = pytest.mark.on_request


def wait_protected(installation):
    """Returns the primary, once commits wait only for the other site and the loss of each would be survived."""
    def find():
        primary = installation.wait_healthy(can_fail_over=True)
        distant = {each.name for each in installation.machines if each.host.site is not primary.host.site}
        status = primary.status()
        return (set(status["rule"]["names"]) == distant and status["rule"]["in_force"] == 1 and
                [site["loss_survived"] for site in status["sites"]] == [True] * 3 and primary)

    return wait_for(find, "commits wait for the other site", every=0.5)


@pytest.mark.timeout(600)
def test_primary_site_is_cut_off_and_then_the_other_is_lost():
    with Lab(wires=Switch) as lab:
        installation = install_in_sites(lab, *blocks("sites.md", "Several database hosts in each site"))
        east, west = installation.machines[0].host.site, installation.machines[-1].host.site
        check_output(*outputs("sites.md", "Check what is survived"),
                     wait_protected(installation).run(*blocks("sites.md", "Check what is survived")))
        clients = {site: installation.client(host=lab.host(f"app-{site.name}", "10.0.3.2")) for site in (east, west)}
        for lost, survivor, cause in ((east, west, east.cut_off()), (west, east, installation.without_site(west))):
            old = wait_protected(installation)
            assert old.host.site is lost
            began = time.monotonic()
            with cause:
                writer = clients[survivor].wait_write(other_than=old.address).server
                assert writer in {host.address for host in survivor.hosts}
                print(f"without {lost.name}: gap {clients[survivor].longest_gap(began):.1f} s")
        wait_protected(installation)
        for client in clients.values():
            client.wait_write()
        verdict = installation.verdict()
        assert verdict.sound, verdict
