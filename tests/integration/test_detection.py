"""Primaries that are neither healthy nor dead: one that is shutting down is replaced, and one that is slow is not."""
import concurrent.futures
import contextlib
import os
import signal

import pytest

from lab import guard, postgres
from lab.controllers import Controllers
from lab.hosts import Lab, wait_for
from lab.writer import Writer


@pytest.mark.versions
@pytest.mark.on_request
def test_primary_whose_smart_shutdown_waits_for_a_client_is_replaced(cluster):
    old = cluster.primary
    with contextlib.closing(old.connect(user="app", dbname="app")):
        os.kill(old.postmaster, signal.SIGTERM)
        wait_for(lambda: cluster.primary is not old, "a failover", every=0.1)
    assert any("shutting down" in recovery["cause"] for recovery in cluster.history())
    cluster.judge()


@pytest.mark.skipif(not guard.THROTTLE.exists(), reason="this machine cannot throttle a disk")
@pytest.mark.on_request
def test_primary_whose_disk_is_saturated_by_a_checkpoint_is_not_replaced():
    with Lab(disks=True) as lab, concurrent.futures.ThreadPoolExecutor() as background:
        servers = postgres.cluster(lab)
        primary = servers[0]
        group = Controllers(lab, keeps_journal=False)
        group.start()
        group.apply(*servers, detection={"storage_hung_after": "2s"})
        primary.host.disk.sync()
        primary.sql("CREATE UNLOGGED TABLE t AS SELECT repeat('x', 1000) FROM generate_series(1, 10000)")
        primary.sql("CREATE TABLE u AS TABLE t")
        with primary.host.disk.slow(2 << 20):
            checkpoint = background.submit(primary.sql, "CHECKPOINT")
            wait_for(lambda: "storage is slow" in group.run("explain", "main").stdout, "a write is overdue", every=0.2)
            checkpoint.result()
        wait_for(group.is_whole, "the cluster is healthy", every=0.1)
        assert group.ask("history", "main") == []
        group.stop()


def test_write_probe_on_demand_leaves_an_idle_primary_alone_and_finds_hung_storage():
    with Lab(disks=True) as lab:
        servers = postgres.cluster(lab)
        primary = servers[0]
        primary.configure(autovacuum="off")  # Its ANALYZE takes transaction IDs.
        primary.sql("VACUUM FREEZE")  # A read that sets hint bits leaves unflushed WAL, which calls for the probe.
        group = Controllers(lab, keeps_journal=False)
        group.start()
        group.apply(*servers, detection={"write_probe": "on_demand", "storage_hung_after": "2s"})
        # Each change of the synchronous set commits a marker.
        wait_for(lambda: group.is_whole() and not group.status()["busy"], "the synchronous set is final")
        primary.sql("SELECT pg_switch_wal()")
        next_xid = "SELECT pg_snapshot_xmax(pg_current_snapshot())"
        before = primary.value(next_xid)
        primary.sql("SELECT pg_sleep(5)")  # Two of the default probe's intervals.
        assert primary.value(next_xid) == before

        writer = Writer(lab.host("client", "10.0.3.1"), primary.dsn("writer"), interval=0.1, patience=60)
        writer.wait_write()
        with primary.host.disk.hung():
            wait_for(lambda: group.status()["primary"] != primary.name, "a failover", every=0.2)
        assert "storage hangs" in group.ask("history", "main")[0]["cause"]
        group.stop()
