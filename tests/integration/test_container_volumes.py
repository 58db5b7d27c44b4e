"""Containers with an empty volume, another's volume, or a new address. There is never a second cluster."""
import json
import re

import pytest

from lab import guides
from lab.containers import Compose
from lab.hosts import Lab
from lab.waits import wait_for

pytestmark = [pytest.mark.on_request, pytest.mark.needs("image")]

IDENTIFIER = "SELECT system_identifier FROM pg_control_system()"


@pytest.fixture(name="compose")
def fixture_compose():
    with Lab(names=True) as lab:
        yield Compose(lab)


def wait_until_waiting(container, reason):
    """It waits with an empty volume, and has started nothing."""
    wait_for(lambda: re.search(reason, container.run("cat /run/pgregent-supervisor/waiting")),
             f"{container.name} waits: {reason}", 60, every=0.3)
    assert not (container.volume / "data").exists() and not (container.volume / "record").exists()


def replace_volume(container):
    container.kill()
    container.empty_volume()
    container.start()


def founders(compose):
    return [each.name for each in compose.containers for _ in re.findall("founds cluster", each.log)]


def test_a_cluster_is_founded_once(compose):
    db1, db2, db3 = compose.containers
    db1.start()
    db2.start()
    wait_until_waiting(db1, r"missing: db3 \(could not resolve")

    usual = dict(db3.environment)
    db3.environment["PGREGENT_PEERS"] = "db3,db2,db1"
    db3.start()
    wait_until_waiting(db1, r"db3 \(it has another PGREGENT_PEERS")
    wait_until_waiting(db3, r"db1 \(it has another PGREGENT_PEERS")
    db3.stop()
    db3.environment.update(usual)

    db3.environment["PGREGENT_SECRET_FILE"] = "/etc/passwd"  # Any other long text.
    db3.start()
    wait_until_waiting(db1, r"db3 \(it has another secret")
    db3.stop()
    db3.environment.update(usual)

    compose.up()
    assert compose.wait_healthy() is db1
    identifier = db1.value(IDENTIFIER)
    compose.client()
    for command in ("init", "join", "leave", "invite", "site takeover", "rotate certificates"):
        refusal = json.loads(db2.run(f"pgregent {command} --json 2>/dev/null", expect=3))
        assert refusal["reason_code"] == "host_unsupported"

    # The first container comes back alone and empty. The others hold the data.
    compose.stop(db1)
    compose.stop(db2, db3)
    db1.empty_volume()
    db1.start()
    wait_until_waiting(db1, "missing: db2 .*, db3 ")
    compose.up()
    assert compose.wait_healthy() is not db1
    compose.client()
    assert compose.verdict().sound
    assert {each.value(IDENTIFIER) for each in compose.containers} == {identifier}
    assert founders(compose) == ["db1"]
    secret = compose.secret("cluster").read_text().strip()
    for container in compose.containers:
        assert secret not in container.log
        container.run("grep -rqFf /run/secrets/cluster /etc/pgregent/ /var/lib/pgregent/record", expect=1)


def test_each_volume_can_be_lost(compose):
    db1, db2, db3 = compose.containers
    compose.up()
    compose.wait_healthy()
    assert not any("service.ended" in each.log for each in compose.containers)
    client = compose.client()

    replace, = guides.blocks("container-volumes.md", "Replace a volume")
    for line in replace.splitlines():
        compose.enter(line)
    assert compose.wait_healthy() is db1 and db3.log.count("as a new member") == 2
    client.wait_write()
    assert client.failures() == []

    # The primary, which is also the founder. Its successor gets the new passwords.
    db2.run("pgregent rotate passwords --yes")
    replace_volume(db1)
    client.wait_write(other_than=db1.address)
    primary = compose.wait_healthy()
    assert primary is not db1

    # After this one, no first volume is left.
    if primary is db2:
        db1.run("pgregent switchover --to db3 --wait")
    db1.run("pgregent pause --reason test")
    replace_volume(db2)
    wait_until_waiting(db2, "may need the data of the former db2")
    db1.run("pgregent resume")
    compose.wait_healthy()

    db4 = compose.add("db4")
    db4.environment["PGREGENT_PEERS"] += ",db4"
    compose.up()
    compose.wait_healthy()
    db4.stop()
    compose.containers.remove(db4)
    db1.run(*guides.blocks("container-volumes.md", "Add or remove a container"))
    compose.wait_healthy()
    db1.run("pgregent switchover --to db1 --wait")
    client.wait_write()
    assert compose.verdict().sound
    assert founders(compose) == ["db1"]


def test_each_container_renews_its_expired_certificates(compose):
    compose.up()
    compose.wait_healthy()
    for container in compose.containers:
        container.run("""cd /etc/pgregent; for pair in agent controller operator server; do
                             ca=ca; [ $pair != server ] || ca=ca/server
                             openssl x509 -in tls/$pair.crt -x509toreq -key tls/$pair.key -copy_extensions copy |
                                 openssl x509 -req -CA $ca/ca.crt -CAkey $ca/ca.key -copy_extensions copy \\
                                     -set_serial 1 -days 0 -out old
                             mv old tls/$pair.crt
                         done""")
    compose.stop(*compose.containers)
    compose.up()
    compose.wait_healthy()
    compose.client()
    assert all(f"{each.name} has new certificates" in each.log for each in compose.containers)
    assert compose.verdict().sound


def test_an_empty_standby_does_not_vouch_for_lost_commits(compose):
    """Only db1 and db2 have the last commits. db1 is off, and db2 has lost them."""
    db1, db2, db3 = compose.containers
    compose.up()
    compose.wait_healthy()
    client = compose.client()
    db3.kill()
    client.wait_write()
    db2.kill()
    db1.kill()
    db2.empty_volume()
    db2.start()
    db3.start()
    wait_until_waiting(db2, "db3 cannot invite this container: the controllers have no leader")
    assert wait_for(lambda: db3.value("SELECT pg_is_in_recovery()"), "db3 runs") == "t"

    db1.start()
    compose.wait_healthy()
    client.wait_write()
    assert compose.verdict().sound


def test_a_volume_returns_at_any_address_but_under_no_other_name(compose):
    db1, db2, db3 = compose.containers
    compose.up()
    compose.wait_healthy()
    client = compose.client()

    db1.kill()
    client.wait_write(other_than=db1.address)
    db1.start(address="10.0.0.21")
    compose.wait_healthy()
    db1.run("pgregent switchover --to db1 --wait")
    client.wait_write()

    # Each gets the address of another, as after `docker compose down` and `up`.
    addresses = [each.address for each in (db2, db3, db1)]
    compose.stop()
    for container, address in zip(compose.containers, addresses):
        container.start(address=address)
    compose.wait_healthy()
    client.wait_write()

    db3.stop()
    for variable, value in (("PGREGENT_NAME", "db2"), ("PGREGENT_CLUSTER", "other")):
        before = dict(db3.environment)
        db3.environment[variable] = value
        db3.start()
        assert db3.wait() == 2
        db3.service["environment"] = before
    assert db3.log.count("this volume belongs to db3 of cluster main") == 2

    state = db3.volume / "etc/setup.json"
    state.rename(state.with_suffix(".away"))
    db3.start()
    assert db3.wait() == 2 and "this volume is not empty" in db3.log
    identifier = str(db1.value(IDENTIFIER))
    state.write_text(state.with_suffix(".away").read_text().replace(identifier, identifier[::-1]))
    db3.start()
    assert db3.wait() == 2 and "belongs to another cluster than most peers" in db3.log
    state.with_suffix(".away").replace(state)

    db3.start()
    assert compose.verdict().sound
    assert all(each.log.count("as a new member") == (each is not db1) for each in compose.containers)


def test_a_set_up_that_is_killed_continues(compose):
    db1, db2, _ = compose.containers
    for container in compose.containers:
        container.start()
    for container, moments in ((db1, ("founds cluster", "Create the roles", "Start the controller")),
                               (db2, ("Copy the primary", "Start PostgreSQL", "Add the node"))):
        for moment in moments:
            wait_for(lambda: moment in container.log, f"{container.name}: {moment}", 90)
            container.kill()
            container.start()
    compose.wait_healthy()
    compose.client()
    assert compose.verdict().sound


@pytest.mark.parametrize("survivor", ["primary", "standby"])
def test_two_lost_volumes_as_on_the_page(compose, survivor):
    db1, db2, db3 = compose.containers
    regroup, promote, readopt = guides.blocks("container-volumes.md", "Two volumes are lost")
    compose.up()
    compose.wait_healthy()
    if survivor == "primary":
        db1.run("pgregent switchover --to db3 --wait")
    compose.client()
    assert compose.verdict().sound  # So db3 has every commit.
    for container in (db1, db2):
        container.kill()
    for container in (db1, db2):
        container.empty_volume()

    db3.run(regroup)
    wait_for(db3.status, "db3 leads")
    if survivor == "standby":
        wait_for(lambda: "failover.blocked" in db3.log, "the failover is blocked", 30, every=0.3)
        db3.run(guides.adapt(promote, {"--accept-data-loss": "--accept-data-loss --yes"}))
        db3.run(readopt)
    compose.up()
    assert compose.wait_healthy() is db3
    compose.client()
    assert compose.verdict().sound
    assert founders(compose) == ["db1"]
