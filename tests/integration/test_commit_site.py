"""`durability.site: other` with two servers in each of two sites: the local standby, a restart, and both policies."""
import contextlib
import time

import pytest

from lab import postgres
from lab.cluster import SETTINGS, Cluster
from lab.controllers import CLUSTER
from lab.hosts import Lab, wait_for

DURABILITY = {"site": "other", "degrade_after": "10s"}


@pytest.fixture(name="sites")
def make_sites():
    lab = Lab()
    lab.add_site("east", "pg1", "pg2")
    lab.add_site("west", "pg3", "pg4")
    with contextlib.closing(Cluster(4, lab, durability=DURABILITY)) as cluster:
        cluster.wait_whole()
        yield cluster


def wait_for_set(cluster, *names):
    def is_in_force():
        rule = cluster.group.status()["rule"]
        return set(rule["names"]) == set(names) and rule["in_force"] == 1

    wait_for(is_in_force, f"commits wait for {names}", every=0.2)


def test_local_standby_fetches_what_it_lacks_and_a_restart_does_not_wait_for_it(sites):
    pg1, pg2, pg3, _ = sites.servers
    sites.lab.cut(pg1.host, [pg2.host])
    pg1.sql("CREATE TABLE unseen AS SELECT generate_series(1, 10000)")
    assert not pg2.value("SELECT count(*) FROM pg_class WHERE relname = 'unseen'")
    pg1.kill()
    assert sites.wait_successor(pg1) is pg2
    assert pg2.value("SELECT count(*) FROM unseen") == 10000
    sites.lab.heal()
    sites.wait_whole()
    wait_for_set(sites, "pg3", "pg4")

    started = pg3.value("SELECT pg_postmaster_start_time()")
    sites.group.cli("restart", CLUSTER)
    assert pg3.value("SELECT pg_postmaster_start_time()") > started
    sites.judge()
    assert not any("replication.degraded" in member.log for member in sites.group)


@pytest.mark.on_request
def test_a_query_on_the_local_standby_does_not_move_the_primary_to_another_site(sites):
    pg1, pg2, _, _ = sites.servers
    pg1.sql("CREATE TABLE t AS SELECT 1 AS id; GRANT SELECT ON t TO app")
    wait_for(lambda: pg2.value("SELECT to_regclass('t')"), "the table is there")
    with contextlib.closing(postgres.hold_up_replay("relation", pg2, pg1)):
        time.sleep(6)  # The length of the fault: a synchronous standby would be impaired by now.
        pg1.kill()
        assert sites.wait_successor(pg1) is pg2
    assert any("freeze.sessions_ended" in member.log for member in sites.group)
    sites.wait_whole()
    sites.judge()


@pytest.mark.on_request
def test_fallback_is_reported_and_block_waits(sites):
    pg1, _, pg3, _ = sites.servers
    with pg3.host.site.isolated():
        wait_for_set(sites, "pg2")
        sites.wait_write(pg1)
        status = sites.group.status()
        assert (status["phase"], status["rule"]["site"]) == ("degraded", "any")
        text = sites.group.run("status", CLUSTER).stdout
        assert "rely on a standby in its own site" in text and "protected: not fully" in text
    sites.wait_whole()

    sites.group.apply(*sites.servers, **{**SETTINGS, "durability": {**DURABILITY, "on_shortage": "block"}})
    with pg3.host.site.isolated():
        wait_for(lambda: "in another site" in sites.group.reason(), "commits wait for the other site", every=0.2)
        assert sites.group.status()["rule"]["site"] == "other"
    sites.judge()


@pytest.mark.on_request
def test_fallback_reaches_the_primary_although_the_leader_does_not():
    lab = Lab()
    east, west = lab.add_site("east", "pg1", "pg2", "c1"), lab.add_site("west", "pg3", "pg4", "c2")
    lab.add_site("north", "c3")
    with contextlib.closing(Cluster(4, lab, durability={**DURABILITY, "degrade_after": "2s"})) as cluster:
        cluster.wait_whole()
        cluster.group.transfer(cluster.group["c2"])
        lab.cut(east.hosts, west.hosts)
        wait_for_set(cluster, "pg2")
        cluster.wait_write(cluster["pg1"])
        lab.heal()
        cluster.judge()
