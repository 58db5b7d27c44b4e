"""Logical failover slots with real consumers: pg_recvlogical with pgoutput and wal2json, and a subscriber.

The tests share one cluster, and each begins when it is whole again.
"""
import time

import pytest

from lab import consumers, postgres
from lab.controllers import CLUSTER, Controllers, node_hooks
from lab.hosts import Lab, wait_for
from lab.writer import Writer

pytestmark = [pytest.mark.since(17), pytest.mark.extras, pytest.mark.sanitized]
SETTINGS = {"failover": {"cooldown": "0s"}, "switchover": {"deadline": "60s"}}


class Site:
    """A cluster with a writer and three consumers."""

    def __init__(self, lab, has_agents):
        self.lab = lab
        self.servers = postgres.cluster(lab)
        consumers.enable(self.servers)
        self.client = lab.host("client", "10.0.3.1")
        host_ops = {"agents": True} if has_agents else {"hooks": node_hooks(lab)}
        self.group = Controllers(lab, keeps_journal=False, **host_ops)
        self.group.agent_settings["restarts"] = False  # Or a failover that has to wait ends with the old primary.
        self.group.start()
        self.group.apply(*self.servers, **SETTINGS)
        self.consumers = [consumers.Stream(self.client, self.servers, "pgoutput"),
                          consumers.Stream(self.client, self.servers, "wal2json"),
                          consumers.Subscriber(lab.host("subscriber", "10.0.3.2"), self.servers)]
        self.slots = {consumer.slot for consumer in self.consumers}
        self.writer = Writer(self.client, *(server.dsn("writer") for server in self.servers), interval=0.05)

    def roles(self):
        """The primary, then the standbys."""
        name = self.group.status()["primary"]
        return sorted(self.servers, key=lambda server: server.name != name)

    def wait_ready(self):
        wait_for(self.group.is_whole, "all servers stream", timeout=120, every=0.5)
        primary, *standbys = self.roles()
        for standby in standbys:
            wait_for(lambda server=standby: self.slots <= consumers.ready_slots(server),
                     f"{standby.name} has usable copies", timeout=90, every=0.5)
        self.wait_listed(primary, *standbys)
        return primary, *standbys

    @staticmethod
    def wait_listed(primary, *standbys):
        wanted = ",".join(f"pgregent_{server.name}" for server in standbys)
        wait_for(lambda: primary.value("SHOW synchronized_standby_slots") == wanted, f"consumers wait for {wanted}",
                 every=0.1)

    def wait_delivery(self, primary):
        """Of a new row, and all that were acknowledged before. No consumer has a row that @primary lacks."""
        self.writer.wait_write(primary.address)
        acknowledged = {operation.id for operation in self.writer.operations() if operation.kind == "ok"}
        for consumer in self.consumers:
            wait_for(lambda it=consumer: acknowledged <= it.rows(), f"{consumer.slot} has every row", every=0.2)
        received = set().union(*(consumer.rows() for consumer in self.consumers))
        wait_for(lambda: received <= {row[0] for row in primary.sql("TABLE ledger", dbname="app")},
                 "the primary has what was delivered", timeout=10, every=0.2)

    def wait_successor(self, old):
        return wait_for(lambda: (new := self.roles()[0]) is not old and new, "a new primary", every=0.3)


@pytest.fixture(name="site", scope="module", params=["agent", pytest.param("ssh-node", marks=pytest.mark.on_request)])
def fixture_site(request):
    with Lab() as lab:
        site = Site(lab, has_agents=request.param == "agent")
        yield site
        site.group.stop()


def test_consumers_follow_a_switchover(site):
    old, new, _ = site.wait_ready()
    status = site.group.status()
    assert {slot["name"] for slot in status["slots"]} == site.slots
    assert not [finding for finding in site.group.cli("check", CLUSTER)["findings"]
                if finding["level"] != "ok" and "slot" in finding["what"]]
    site.group.cli("switchover", CLUSTER, "--to", new.name)
    site.wait_delivery(new)
    site.wait_ready()  # The old primary was not rewound, so its own slots were in the way of the copies.
    assert old.value("SHOW synchronized_standby_slots") == ""


@pytest.mark.on_request
def test_a_dead_standby_stalls_consumers_briefly_and_may_be_promoted_later(site):
    """It is promoted although it has left synchronized_standby_slots, and lacks rows that the consumers have."""
    primary, ahead, behind = site.wait_ready()
    nodes = site.group.specification(*site.servers)["nodes"]
    nodes[site.servers.index(ahead)]["promote"] = "never"
    site.group.apply(*site.servers, **SETTINGS, nodes=nodes)
    primary.configure(wal_sender_timeout="1min")  # PostgreSQL's default: the primary itself notices nothing.
    site.lab.cut(behind.host, [primary.host])
    begin = time.monotonic()
    site.wait_delivery(primary)
    assert time.monotonic() - begin < 10
    assert primary.value("SHOW synchronized_standby_slots") == f"pgregent_{ahead.name}"
    primary.configure(wal_sender_timeout=None)
    primary.crash()
    assert site.wait_successor(primary) is behind
    site.lab.heal()
    site.wait_delivery(behind)
    site.group.apply(*site.servers, **SETTINGS)


def test_consumers_see_no_row_that_a_failover_discards(site):
    """Only the clients reach the old primary. The leader dies between the new list and the promotion."""
    old, *standbys = site.wait_ready()
    leader = site.group.leader()
    doomed = next(member for member in site.group if member is not leader)
    doomed.kill()
    doomed.start(failpoint="promote:crash")
    site.group.transfer(doomed)
    site.lab.cut(old.host, [*(server.host for server in standbys), *site.group.hosts])
    old.sql("SET synchronous_commit = local; INSERT INTO ledger VALUES (999999999)", dbname="app")
    wait_for(lambda: doomed.process.poll() is not None, "the leader dies before the promotion", every=0.1)
    lists = {server.value("SHOW synchronized_standby_slots") for server in standbys}
    assert lists & {f"pgregent_{server.name}" for server in standbys}
    new = site.wait_successor(old)
    doomed.start()
    site.lab.heal()
    site.wait_delivery(new)
    assert not any(999999999 in consumer.rows() for consumer in site.consumers)
    site.wait_ready()


@pytest.mark.on_request
def test_a_slot_that_is_not_ready_bars_a_switchover_but_no_failover(site):
    old, unready, ready = site.wait_ready()
    unready.configure(sync_replication_slots="off")
    late = consumers.Stream(site.client, site.servers, "test_decoding")
    refused = site.group.run("switchover", CLUSTER, "--to", unready.name)
    assert refused.returncode == 3 and f'"{late.slot}" would be left behind: {unready.name}' in refused.stderr
    assert f'"{late.slot}" would be left behind by a promotion of {unready.name}' in \
        " ".join(site.group.run("status", CLUSTER).stdout.split())
    site.group.cli("switchover", CLUSTER, "--to", unready.name, "--dry-run", "--skip-hook", "slots")
    assert "sync_replication_slots = on" in site.group.run("check", CLUSTER).stdout

    nodes = site.group.specification(*site.servers)["nodes"]
    nodes[site.servers.index(unready)]["promote"] = "prefer"
    site.group.apply(*site.servers, **SETTINGS, nodes=nodes, slots={"ignore": ["test_*"]})
    site.group.cli("switchover", CLUSTER, "--to", unready.name, "--dry-run")

    wait_for(lambda: late.slot in consumers.ready_slots(ready), "one standby has the slot", every=0.2)
    site.wait_delivery(old)
    old.crash()
    assert site.wait_successor(old) is ready
    site.wait_delivery(ready)
