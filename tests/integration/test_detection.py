"""Primaries that are neither healthy nor dead: one that is shutting down is replaced, and one that is slow is not."""
import concurrent.futures
import contextlib
import os
import signal

import pytest

from lab import guard, postgres
from lab.controllers import Controllers
from lab.hosts import Lab, wait_for


@pytest.mark.versions
def test_primary_whose_smart_shutdown_waits_for_a_client_is_replaced(cluster):
    old = cluster.primary
    with contextlib.closing(old.connect(user="app", dbname="app")):
        os.kill(old.postmaster, signal.SIGTERM)
        wait_for(lambda: cluster.primary is not old, "a failover", every=0.1)
    assert any("shutting down" in recovery["cause"] for recovery in cluster.history())
    cluster.judge()


@pytest.mark.skipif(not guard.THROTTLE.exists(), reason="this machine cannot throttle a disk")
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
