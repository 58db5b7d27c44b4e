"""Containers with an empty volume, another's volume, or a new address. There is never a second cluster."""
import json
import os
import re
import stat
import subprocess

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
    wait_for(lambda: db1.status()["leader"] in ("db1", "db3"), "a leader, if db2 was the last one", every=0.2)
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


def expire_certificates(container):
    container.run("""cd /etc/pgregent; for pair in agent controller operator server; do
                         ca=ca; [ $pair != server ] || ca=ca/server
                         openssl x509 -in tls/$pair.crt -x509toreq -key tls/$pair.key -copy_extensions copy |
                             openssl x509 -req -CA $ca/ca.crt -CAkey $ca/ca.key -copy_extensions copy \\
                                 -set_serial 1 -days 0 -out old
                         mv old tls/$pair.crt
                     done""")


def make_directory(path, mode, owner=0):
    path.mkdir(exist_ok=True)
    os.chown(path, owner, owner)
    path.chmod(mode)
    return path


def mode_of(path):
    return stat.S_IMODE(path.stat().st_mode)


@pytest.mark.timeout(1200)
def test_a_platform_opens_the_volumes_to_a_group_at_each_start(compose):
    db1, db2, db3 = compose.containers
    repository = make_directory(compose.lab.directory / "repository", 0o755)
    for name in ("cluster", "app"):
        os.chown(compose.secret(name), 0, 2000)
        compose.secret(name).chmod(0o440)
    for each in compose.containers:
        make_directory(each.volume, 0o755)
        make_directory(each.volume / "lost+found", 0o700)
        each.mounts = [(repository, "/srv/backups", "rw"),
                       (make_directory(each.host.directory / "space", 0o755), "/srv/space", "rw")]
        make_directory(each.host.directory / "space/one", 0o700, 999)
        each.open_to_group(2000)
    compose.up()
    assert compose.wait_healthy() is db1
    db1.run("""psql -c "CREATE TABLESPACE one LOCATION '/srv/space/one'" -c "CREATE TABLE kept (n int) TABLESPACE one"
               psql -c "INSERT INTO kept VALUES (1)"
               pgregent backup setup --repo /srv/backups --yes""")
    compose.wait_healthy()
    for each in compose.containers:
        expire_certificates(each)
        each.run("echo 'log: {level: debug}' >>/etc/pgregent/agent.yaml")

    compose.stop()
    shared = make_directory(db3.host.directory / "shared", 0o770, 999)
    db3.mounts += [(shared, "/var/lib/pgregent/shared", "rw"), (shared, "/var/lib/pgregent/fixed", "ro")]
    (db3.volume / "link").symlink_to("/srv/space/one")
    os.lchown(db3.volume / "link", 999, 999)
    for each in compose.containers:
        (each.volume / "data/pg_wal").rename(each.host.directory / "space/wal")
        (each.volume / "data/pg_wal").symlink_to("/srv/space/wal")
        each.open_to_group(2000)
    compose.up()
    primary = compose.wait_healthy()
    assert all(f"{each.name} has new certificates" in each.log for each in compose.containers)
    assert [mode_of(db3.volume / name) for name in (".", "lost+found", "data", "data/base/1/PG_VERSION")] == [
        0o2775, 0o2770, 0o700, 0o660]
    assert mode_of(shared) == mode_of(db3.host.directory / "space/one") == 0o2770

    client = compose.client()
    compose.lab.isolate(primary.host)
    primary.run("psql -c 'SET synchronous_commit = local' -c 'INSERT INTO kept VALUES (2)'")
    primary.kill()
    client.wait_write(other_than=primary.address)
    compose.lab.heal()
    primary.open_to_group(2000)
    primary.start()
    successor = compose.wait_healthy()
    assert any("rewind.completed" in each.log for each in compose.containers)
    assert "pooler.steered event=switch" in successor.log  # The controller still hands the routes to the agent.
    standby = db3 if successor is db2 else db2
    successor.run(f"pgregent node reclone {standby.name} --yes --wait")
    compose.wait_healthy()
    successor.run("pgregent backup now; pgregent backup prove")

    standby.stop()
    subprocess.run(["chmod", "-R", "a+rX", standby.volume], check=True)
    standby.mounts.append((standby.volume / "data", "/var/lib/pgregent/data", "rw"))
    standby.start()
    assert compose.verdict().sound
    standby.stop()
    standby.mounts.pop()
    mark = len(standby.log)
    compose.up()
    assert "container.modes_reset" not in standby.log[mark:]
    compose.wait_healthy().run("pgregent restore --to latest --force --yes")
    compose.wait_healthy()
    for each in compose.containers:
        assert each.value("SELECT sum(n) FROM kept") == 1 and "container.modes_failed" not in each.log


def test_certificates_have_the_declared_names(compose):
    db1, db2, _ = compose.containers

    def list_names(container):
        return {name for port in (5432, 6432) for name in re.findall(r"DNS:([\w.]+)", container.run(
            f"openssl s_client -connect 127.0.0.1:{port} -starttls postgres </dev/null 2>/dev/null"
            " | openssl x509 -noout -ext subjectAltName"))}

    for container in compose.containers:
        container.environment["PGREGENT_SERVER_NAMES"] = "db.example.com,localhost"
    compose.up()
    compose.wait_healthy()
    for container in compose.containers:
        assert list_names(container) == {container.name, "db.example.com", "localhost"}
    db2.stop()
    db2.environment["PGREGENT_SERVER_NAMES"] = "other.example.com"
    compose.up()
    assert compose.wait_healthy() is db1
    assert list_names(db2) == {"db2", "other.example.com"}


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
