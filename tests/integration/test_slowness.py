"""The lab's slowness bites, lets the work go on, outlasts a restart, and ends with its block."""
import time

import pytest

from lab import postgres, slowness
from lab.waits import wait_for

pytestmark = [pytest.mark.on_request, pytest.mark.loopback]

PAGES = 1500
# A page for each row.
FILL = f"""CREATE TABLE pages (filler text); ALTER TABLE pages ALTER filler SET STORAGE plain;
    INSERT INTO pages SELECT repeat('x', 8000) FROM generate_series(1, {PAGES})"""


def seconds_of(work):
    began = time.monotonic()
    work()
    return time.monotonic() - began


@pytest.mark.parametrize("slow, rate", [(slowness.slow_checkpoints, 0.005), (slowness.paced_checkpoints, PAGES / 3)])
def test_checkpoints_stay_slow_after_a_restart(lab, slow, rate):
    [server] = postgres.cluster(lab, 1, synchronous=False)
    server.configure(shared_buffers="64MB")

    def time_checkpoint():
        server.sql(f"DROP TABLE IF EXISTS pages; {FILL}")
        return seconds_of(lambda: server.sql("CHECKPOINT"))

    with slow(server, rate):
        server.stop()
        server.start()
        slow_s = time_checkpoint()
    assert slow_s > max(0.7, time_checkpoint())


@pytest.mark.parametrize("slow, rate", [(slowness.slow_replay, 0.01), (slowness.paced_replay, PAGES * 8000 / 3)])
def test_replay_lags_and_catches_up(lab, slow, rate):
    primary, standby = postgres.cluster(lab, 2)
    with slow(standby, rate):
        primary.sql(FILL)
        assert seconds_of(lambda: wait_for(lambda: standby.value("SELECT to_regclass('pages')"), "its replay")) > 0.7


def test_only_the_start_is_slow(lab):
    [server] = postgres.cluster(lab, 1, synchronous=False)
    server.sql("CREATE TABLE numbers (n int); INSERT INTO numbers SELECT generate_series(1, 600000)")
    server.crash()
    with slowness.slow_starts(server, 0.1):
        assert seconds_of(server.start) > 2
    assert server.value("SELECT count(*) FROM numbers") == 600000
