"""Real hosts with 16 frontends, whose copies stay within their site."""
import pytest
import yaml

from lab.hosts import Lab, wait_for
from lab.installation import TOKEN, Installation

pytestmark = pytest.mark.on_request

FRONTENDS = 16


def add_frontends(machine, count, expect=0):
    specification = yaml.safe_load(machine.run("pgregent spec"))
    frontends = specification["frontends"]
    frontends += [{"name": f"door{number}", "dsn": frontends[number % 2]["dsn"]}
                  for number in range(len(frontends), count)]
    return machine.run("cat >main.yaml; pgregent apply -f main.yaml", yaml.safe_dump(specification), expect)


def wait_path(machine):
    wait_for(lambda: [it["state"] for it in machine.status().get("path", {}).get("frontends", [])]
             == ["working"] * FRONTENDS, "every frontend leads to the primary", every=0.5)


def take_origin(machine):
    """Whose files it has."""
    return machine.run(f"cd {machine.value('SHOW data_directory')}; cat origin; echo {machine.name} >origin").strip()


@pytest.mark.timeout(480)
def test_join_and_clone_copy_the_standby_of_their_site():
    with Lab() as lab:
        lab.add_site("east", "db1")
        lab.add_site("west", "db2", "db3")
        installation = Installation(lab)
        db1, db2, db3 = installation.machines
        for machine in db1, db2:
            machine.run(f"echo {machine.name} >{machine.value('SHOW data_directory')}/origin")
        client = installation.client()
        assert "to 16 elements" in add_frontends(db1, FRONTENDS + 1, expect=3)
        add_frontends(db1, FRONTENDS)
        wait_path(db1)

        db3.run("pgregent leave --yes")
        token = TOKEN.search(db1.run("pgregent invite"))[1]
        assert "Copy the standby db2" in db3.run("pgregent join --site west", f"{token}\ny\n")
        assert take_origin(db3) == "db2"
        installation.wait_healthy(can_fail_over=True)
        wait_path(db1)

        db1.run("pgregent node reclone main db3 --yes --wait")
        assert take_origin(db3) == "db2"
        assert "/db3/" in db3.value("SHOW pgregent.stamp")
        installation.wait_healthy(can_fail_over=True)

        db1.run("pgregent node drain main db2 --yes")
        db1.run("pgregent node reclone main db3 --yes --wait")
        assert take_origin(db3) == "db1"
        db1.run("pgregent node drain main db2 --undo")

        installation.make_primary(db3)
        wait_path(db1)
        poolers = db1.status()["poolers"]
        assert [it["state"] for it in poolers] == ["done"] * (FRONTENDS + 3), poolers
        client.wait_write(db3.address)
        verdict = installation.verdict()
        assert verdict.sound, verdict


@pytest.mark.timeout(300)
@pytest.mark.needs("release-0.2.0")
def test_a_fifth_frontend_waits_for_the_last_controller(lab):
    installation = Installation(lab, release="0.2.0")
    db1, db2, db3 = installation.machines

    def upgrade(machine):
        machine.upgrade_pgregent()
        machine.run("systemctl restart pgregentd pgregent-agent")
        installation.wait_healthy()

    def apply(count, expect=0):
        specification = yaml.safe_load(db1.run("pgregent spec"))
        specification["frontends"] = [{"name": f"door{number}", "dsn": f"host={db1.address} port=6432 user=app"}
                                      for number in range(count)]
        return db1.run("cat >main.yaml; pgregent apply -f main.yaml", yaml.safe_dump(specification), expect)

    upgrade(db1)
    upgrade(db2)
    if db1.status()["leader"] == db3.name:
        db1.run("pgregent controller transfer db1")
    apply(4)
    refusal = apply(5, expect=3)
    assert "more than 4 frontends cannot be used until" in refusal and "db3 runs 0.2.0" in refusal
    upgrade(db3)
    wait_for(lambda: apply(5), "the group uses format 3", every=0.5)
