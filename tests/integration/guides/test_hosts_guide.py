"""Types docs/hosts.md while a client writes: db4 joins and leaves, and then replaces db1, which dies with the CA."""
import shutil

import pytest

from lab.guides import blocks, check_output, outputs
from lab.installation import POOLED_DSN, TOKEN, Installation, ask, with_hosts
from lab.machines import Machine, wait_until_healthy
from lab.waits import wait_for

pytestmark = [pytest.mark.on_request, pytest.mark.timeout(450)]


def add(inviter, machine):
    invite, join = blocks("hosts.md", "Add a host")
    install, join = join.splitlines()
    token = TOKEN.search(inviter.run(invite))[1]
    machine.run(install, typed="y\n")
    return machine.run(join, typed=f"{token}\ny\n")


def controllers(machine):
    return sorted(controller["name"] for controller in machine.status()["controllers"])


def test_a_host_is_added_and_removed_and_a_dead_one_is_replaced(lab):
    site = Installation(lab)
    db1, db2, db3 = site.machines
    db4 = Machine(lab, "db4", "10.0.0.14", site.version)
    client = site.client(first=db2)
    save, restore = blocks("hosts.md", "Move the CA")
    db1.run(save)
    assert db1.path("/root/ca.tar").stat().st_mode & 0o077 == 0
    saved = shutil.copy(db1.path("/root/ca.tar"), lab.directory)

    check_output(*outputs("hosts.md", "Add a host"), add(db1, db4))
    assert wait_until_healthy(db1, [db1, db2, db3, db4]) is db1
    assert controllers(db1) == ["db1", "db2", "db3"]
    wait_for(lambda: "db4" in db1.value("SHOW synchronous_standby_names"), "db4 may acknowledge commits", every=0.2)

    leave, = blocks("hosts.md", "Remove a host that is up")
    check_output(*outputs("hosts.md", "Remove a host that is up"), db4.run(leave, typed="y\n"))
    assert site.wait_healthy(can_fail_over=True) is db1
    assert db4.value("SELECT pg_is_in_recovery()::int") and db4.value("SELECT count(*) FROM ledger", dbname="app")
    assert db4.sql("SELECT status FROM pg_stat_wal_receiver") == []
    client.wait_write()
    assert client.failures() == []

    db1.power_off()
    resumed = client.wait_write(other_than=db1.address).end
    wait_for(lambda: not db2.status()["busy"], "the failover is over", every=0.5)
    remove, = blocks("hosts.md", "Replace a dead host")
    check_output(*outputs("hosts.md", "Replace a dead host"), db2.run(remove, typed="y\n"))
    assert controllers(db2) == ["db2", "db3"]
    shutil.copy(saved, db2.path("/root"))
    db2.run(restore)
    add(db2, db4)
    site.machines = [db2, db3, db4]
    site.wait_healthy(can_fail_over=True)
    assert controllers(db4) == ["db2", "db3", "db4"]
    assert ask(site.application, with_hosts(POOLED_DSN, [db4]), "SELECT NOT pg_is_in_recovery()")

    status, = blocks("hosts.md", "Check the result")
    check_output(*outputs("hosts.md", "Check the result"), db4.run(status))
    client.wait_write()
    assert client.failures(resumed) == []
    verdict = site.verdict()
    assert verdict.sound, verdict


@pytest.mark.parametrize("joins_twice", [False, True])
def test_a_host_that_is_up_is_replaced_with_its_controller(lab, joins_twice):
    site = Installation(lab)
    db1, db2, db3 = site.machines
    client = site.client()
    assert "--with-controller" in db3.run("pgregent leave --dry-run")

    db4 = Machine(lab, "db4", "10.0.0.14", site.version)
    db4.install()
    if joins_twice:
        db4.run("pgregent join --yes", typed=TOKEN.search(db1.run("pgregent invite"))[1])
        db1.run("pgregent rotate passwords --yes")
    db4.run("pgregent join --with-controller --yes", typed=TOKEN.search(db1.run("pgregent invite"))[1])
    assert "no quorum" not in db3.run("pgregent leave --yes")
    site.machines = [db1, db2, db4]
    site.wait_healthy(can_fail_over=True)
    assert controllers(db1) == ["db1", "db2", "db4"]
    assert [pooler["name"] for pooler in db1.status()["path"]["frontends"]] == ["db1", "db2", "db4"]
    site.make_primary(db2)
    assert ask(site.application, with_hosts(POOLED_DSN, [db4]), "SELECT NOT pg_is_in_recovery()")
    assert client.failures() == [] and site.verdict().sound
