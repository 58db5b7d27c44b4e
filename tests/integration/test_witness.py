"""The guide "Two database hosts and a witness" of docs/sites.md, on real hosts in three subnets.

The tests share one installation, and each leaves it healthy.
"""
import json
from collections.abc import Iterator

import pytest

from lab import guides
from lab.hosts import Lab
from lab.installation import TOKEN, Installation
from lab.layouts import install_in_sites
from lab.machines import Machine
from lab.waits import wait_for


@pytest.fixture(scope="module", name="hosts")
def set_up_hosts() -> Iterator[Installation]:
    with Lab() as lab:
        yield install_in_sites(lab, *guides.blocks("sites.md", "Two database hosts and a witness"))


def list_controllers(machine: Machine) -> dict[str, dict]:
    answer = json.loads(machine.run("pgregent controller list --output json"))
    return {controller["name"]: controller for controller in answer["controllers"]}


def list_admitted(machine: Machine) -> set[str]:
    """The addresses in pg_hba.conf outside the first site, without the applications'."""
    return set(machine.value("SELECT coalesce(string_agg(address || '/' || netmask, ' '), '') FROM pg_hba_file_rules"
                             " WHERE address LIKE '10.%' AND address !~ '^10[.](1|[02][.]3)[.]'").split())


def alone(*machines: Machine) -> set[str]:
    return {f"{machine.address}/255.255.255.255" for machine in machines}


def read_certificate(machine: Machine) -> str:
    return machine.run("cat /etc/pgregent/tls/controller.crt")


def read_password(machine: Machine) -> str:
    return machine.run("grep -v '^#' /etc/pgregent/pgpass | head -1")


def run_as_leader(witness: Machine, command: str) -> str:
    witness.lead()
    return witness.run(command)


def wait_for_leader_beside_a_server(hosts: Installation) -> None:
    wait_for(lambda: hosts.machines[0].status()["leader"] in ("db1", "db2"), "the witness has handed on", 60, every=1)


def test_the_guide_needs_no_edits(hosts):
    (db1, db2), (witness,) = hosts.machines, hosts.witnesses
    assert not list(witness.path("/usr/lib/postgresql").glob("*/bin/postgres"))
    assert {name: (it["site"], it["witness"]) for name, it in list_controllers(witness).items()} == {
        "db1": ("east", False), "db2": ("west", False), "witness": ("north", True)}
    assert list_admitted(db1) == list_admitted(db2) == alone(db2, witness)
    assert 'PGBOUNCER_SITE: "west"' in db2.run("cat /etc/pgregent/pgregent.yaml")
    assert "@witness" not in witness.run("pgregent check && pgregent status --output json")
    assert "nothing to do" in witness.run("pgregent join --witness")
    drift = json.loads(db1.run("pgregent config diff main --json 2>/dev/null"))["drift"]
    assert (drift["compared"], drift["differences"]) == (["db2"], [])


@pytest.mark.on_request
def test_the_witness_can_lead_a_switchover_and_a_restart_and_then_hands_on(hosts):
    db2, (witness,) = hosts.machines[1], hosts.witnesses
    client = hosts.client()
    run_as_leader(witness, "pgregent switchover --to db2 --yes --wait")
    client.wait_write(db2.address)
    run_as_leader(witness, "pgregent restart --yes")
    client.wait_write(db2.address)
    assert not client.failures()
    assert hosts.wait_healthy() is db2
    wait_for_leader_beside_a_server(hosts)


@pytest.mark.on_request
def test_both_rotations_reach_the_witness(hosts):
    db1, (witness,) = hosts.machines[0], hosts.witnesses
    certificate, password = read_certificate(witness), read_password(witness)
    assert "all hosts of main have new certificates" in db1.run("pgregent rotate certificates")
    run_as_leader(witness, "pgregent rotate passwords")
    assert certificate != read_certificate(witness)
    assert password != read_password(witness) == read_password(db1)
    assert "nothing to do" in witness.run("pgregent join")
    witness.run("pgregent check")


@pytest.mark.on_request
def test_nothing_waits_for_a_witness_that_is_down(hosts):
    db1, (witness,) = hosts.machines[0], hosts.witnesses
    hosts.wait_healthy()
    wait_for_leader_beside_a_server(hosts)
    certificate = read_certificate(witness)
    with hosts.without_power(witness):
        assert "controller witness does not answer" in db1.run("pgregent check")
        db1.run("pgregent rotate passwords")
        db1.run("pgregent switchover --yes --wait")
        db1.run("pgregent restart --yes")
        assert "still waiting for witness" in db1.run("pgregent rotate certificates")
    wait_for(lambda: read_certificate(witness) != certificate and read_password(witness) == read_password(db1),
             "the witness has caught up", 60, every=1)


@pytest.mark.on_request
def test_no_commit_waits_for_a_standby_that_its_host_stops(hosts):
    primary = hosts.wait_healthy(can_fail_over=True)
    standby, = hosts.others(primary)
    standby.run(f"systemctl stop {standby.unit}")
    assert primary.value("SELECT length(current_setting('synchronous_standby_names'))") == 0
    standby.run(f"systemctl start {standby.unit}")


def test_the_loss_of_the_primarys_site_is_survived(hosts):
    primary = hosts.wait_healthy(can_fail_over=True)
    client = hosts.client()
    with hosts.without_site(primary.host.site):
        client.wait_write(other_than=primary.address)
    assert hosts.verdict().sound


@pytest.mark.on_request
def test_a_host_gets_another_site(hosts):
    db2, (witness,) = hosts.machines[1], hosts.witnesses
    db2.run("pgregent join --site south --yes")
    witness.run("pgregent join --site cloud --yes")
    wait_for(lambda: {name: it["site"] for name, it in list_controllers(db2).items()}
             == {"db1": "east", "db2": "south", "witness": "cloud"}, "the new sites", every=0.5)
    assert 'PGBOUNCER_SITE: "south"' in db2.run("cat /etc/pgregent/pgregent.yaml")


@pytest.mark.on_request
def test_a_witness_leaves_joins_again_and_is_removed(hosts):
    (db1, db2), (witness,) = hosts.machines, hosts.witnesses

    def wait_for_rules(*admitted):
        wait_for(lambda: list_admitted(db1) == list_admitted(db2) == alone(*admitted), "pg_hba.conf", every=0.5)

    assert "no quorum if either fails" in run_as_leader(witness, "pgregent leave --yes")
    assert set(list_controllers(db1)) == {"db1", "db2"}
    assert not witness.path("/run/pgregent-certificates.socket").exists()
    wait_for_rules(db2)

    standby, = hosts.others(hosts.wait_healthy())
    standby.run("systemctl stop pgregent-agent")  # It catches up afterwards.
    witness.run("pgregent join --witness --site north --yes", TOKEN.search(db1.run("pgregent invite"))[1] + "\n")
    standby.run("systemctl start pgregent-agent")
    wait_for_rules(db2, witness)
    db1.run("pgregent node remove witness --yes")
    wait_for_rules(db2)
    witness.run("pgregent leave --yes")


@pytest.mark.on_request
def test_a_lost_witness_is_replaced(lab):
    site = install_in_sites(lab, *guides.blocks("sites.md", "Two database hosts and a witness"))
    db1, (witness,) = site.machines[0], site.witnesses
    remove, invite, join = guides.blocks("hosts.md", "Replace a witness")
    wait_for_leader_beside_a_server(site)
    witness.power_off()
    assert "removing the controller witness needs a confirmation" in db1.run(remove, expect=3)
    guides.check_output(*guides.outputs("hosts.md", "Replace a witness"), db1.run(f"{remove.strip()} --yes"))
    witness.wipe()
    site.boot(witness)
    witness.run(join, TOKEN.search(db1.run(invite))[1] + "\ny\n")
    site.wait_healthy(can_fail_over=True)
    assert list_controllers(db1)["witness"]["witness"]
