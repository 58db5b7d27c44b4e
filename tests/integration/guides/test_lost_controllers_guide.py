"""Runs docs/lost-controllers.md as it is written, on a real installation, while a client writes."""
import pytest

from lab.guides import adapt, blocks, check_output, fenced, outputs
from lab.installation import NEWEST, Installation
from lab.procedures import switch_over
from lab.waits import wait_for

pytestmark = [pytest.mark.timeout(600), pytest.mark.on_request]


def insist(machine, block):
    """For a change of the group, which the guide says to repeat."""
    wait_for(lambda: machine.run(block) is not None, block, every=1)


def test_controllers_that_lose_their_data(lab):
    """One of them, then the majority, then all."""
    site = Installation(lab, version=NEWEST)
    db1, db2, db3 = site.machines
    client = site.client()
    remove, empty, add = blocks("lost-controllers.md", "Replace a controller")
    recover, = blocks("lost-controllers.md", "The majority is lost for good")
    bootstrap, apply = blocks("lost-controllers.md", "All controllers are lost")

    def damage(*machines):
        for machine in machines:
            machine.run("systemctl stop pgregentd; cd /var/lib/pgregent; rm -rf record.old record/*")

    def add_again(*machines):
        for machine in machines:
            insist(db1, adapt(add, {"db3": machine.name, "10.0.0.13": machine.address}))

    def check_whole():
        site.wait_healthy(can_fail_over=True)
        assert len(db1.status()["controllers"]) == 3
        client.wait_write()

    damage(db3)
    insist(db1, remove)
    db3.run(empty)
    add_again(db3)
    check_whole()

    damage(db2, db3)
    client.wait_write()
    db1.run(recover)
    for machine in (db2, db3):
        machine.run(empty)
    add_again(db2, db3)
    check_whole()

    specification = db1.run("pgregent spec main")
    damage(*site.machines)
    for machine in site.machines:
        machine.run(empty)
    db1.run(bootstrap)
    add_again(db2, db3)
    db1.path("/root/main.yaml").write_text(*fenced("lost-controllers.md", "All controllers are lost", "yaml"))
    db1.run(apply)
    check_whole()
    assert sorted(db1.run("pgregent spec main").splitlines()) == sorted(specification.splitlines())
    check_output(*outputs("lost-controllers.md", "Check the result"),
                 db1.run(*blocks("lost-controllers.md", "Check the result")))
    assert not client.failures()

    switch_over(site, db2)
    client.wait_write(db2.address)
    assert site.verdict().sound
