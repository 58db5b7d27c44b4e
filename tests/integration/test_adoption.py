"""What `check` says before a running cluster is handed over, and what `apply` refuses, before and after that."""
import re

import pytest
import yaml

from lab import postgres
from lab.controllers import CLUSTER, Controllers
from lab.hosts import Lab, wait_for

# Name, and value where it is known in advance.
ANNOUNCED = re.compile(r"""^([\w.]+)(?: from .*)? to (?:['"](.*)['"]|.*)$""", re.MULTILINE)


@pytest.fixture(name="servers", scope="module")
def fixture_servers():
    with Lab() as lab:
        yield postgres.cluster(lab)


@pytest.fixture(name="group", scope="module")
def fixture_group(servers):
    group = Controllers(servers[0].host.lab)
    group.start()
    yield group
    group.stop()


@pytest.fixture(name="stranger", scope="module")
def fixture_stranger(servers):
    """A standby of another cluster."""
    stranger = postgres.Postgres(servers[0].host.lab.host("pg4", "10.0.1.4"), postgres.template("another").data)
    (stranger.data / "standby.signal").touch()
    stranger.start()
    return stranger


@pytest.fixture(name="adopted")
def fixture_adopted(group, servers):
    """For a test that is run by itself, too."""
    group.apply(*servers, durability={"acks": 2})


def settings_of(server):
    return dict(server.sql("SELECT name, setting FROM pg_file_settings WHERE applied"))


def write(group, *servers, **settings):
    path = group.operator.directory / "tried.yaml"
    path.write_text(yaml.safe_dump(group.specification(*servers, **settings), sort_keys=False))
    return path


def answer(group, *words):
    """Of the leader, as soon as there is one."""
    return wait_for(lambda: (done := group.run(*words)).returncode != 4 and done, f"pgregent {' '.join(map(str, words))} answers")


def expect_refusal(group, words, *servers, **settings):
    """By all that look at a specification; and nothing has changed."""
    def state():
        return group.ask("spec", CLUSTER) if group.ask("status") else [settings_of(server) for server in servers]

    path, before = write(group, *servers, **settings), state()
    checked, tried = answer(group, "check", "-f", path), answer(group, "apply", "--dry-run", "-f", path)
    assert checked.returncode == tried.returncode == 3 and f"error: {words}" in checked.stdout, checked
    refused = answer(group, "apply", "-f", path)
    assert refused.returncode == 3 and words in refused.stderr, refused
    assert state() == before


def test_node_of_another_cluster_is_refused(group, servers, stranger):
    expect_refusal(group, "pg4: it is not a copy", stranger, *servers)


def test_r15_adoption_changes_what_check_announced_and_nothing_else(group, servers):
    pg1, _, pg3 = servers
    pg3.configure(wal_receiver_timeout="30s", wal_retrieve_retry_interval="3s")
    findings = group.cli("check", "-f", write(group, *servers, durability={"acks": 2}))["findings"]
    announced = {finding["node"]: finding["mend"] for finding in findings if "adopting" in finding["what"]}
    before = [settings_of(server) for server in servers]
    group.apply(*servers, durability={"acks": 2})
    for server, old in zip(servers, before):
        new, changes = settings_of(server), dict(ANNOUNCED.findall(announced[server.name]))
        assert {name for name in old | new if old.get(name) != new.get(name)} == set(changes)
        assert {name: new[name] for name, value in changes.items() if value} == {
            name: value for name, value in changes.items() if value}
    assert "wal_receiver_timeout from '30s' to '2s'" in announced["pg3"]
    assert "a replication slot for each standby: pgregent_NAME" in announced["pg1"]
    assert pg1.sql("SELECT slot_name FROM pg_replication_slots ORDER BY 1") == [("pgregent_pg2",), ("pgregent_pg3",)]


@pytest.mark.usefixtures("adopted")
@pytest.mark.on_request
def test_apply_refuses_errors_of_its_own_making(group, servers, stranger):
    expect_refusal(group, "pg1: login refused", *servers, login={"user": "pgergent"})
    expect_refusal(group, "pg1: login refused", *servers, login={"dbname": "postgers"})
    expect_refusal(group, "pg1: the standbys' replication role is missing", *servers, replication={"user": "replicater"})
    expect_refusal(group, "pg4: it is not a copy", stranger, *servers)


@pytest.mark.usefixtures("adopted")
@pytest.mark.on_request
def test_apply_goes_on_while_a_node_is_down(group, servers):
    servers[2].stop()
    path = write(group, *servers, durability={"acks": 1})
    assert answer(group, "apply", "--dry-run", "-f", path).returncode == 3
    assert answer(group, "apply", "-f", path).returncode == 0
    assert "acks: 1" in group.run("spec", CLUSTER).stdout
    servers[2].start()


@pytest.mark.usefixtures("adopted")
@pytest.mark.on_request
def test_r15_standby_with_an_older_stamp_than_the_primary_is_refused(group, servers):
    """It may be a restored backup of an abandoned timeline."""
    pg1, pg2, pg3 = servers
    name = pg1.value("SHOW pgregent.stamp").split("/")[0]
    group.cli("forget", CLUSTER, "--yes")
    for server in pg1, pg2:
        server.configure(**{"pgregent.stamp": f"{name}/{CLUSTER}/{server.name}/e3/r9"})
    pg3.configure(**{"pgregent.stamp": f"{name}/{CLUSTER}/pg3/e1/r2"})
    expect_refusal(group, "pg3: its pgregent.stamp is older than the primary's", *servers)
    pg3.configure(**{"pgregent.stamp": None})
    assert answer(group, "check", "-f", write(group, *servers)).returncode == 0
