"""A standby with much WAL to replay keeps its stream through a short cut, and delays no failover to another."""
import time

import pytest

from lab import slowness
from lab.hosts import wait_for
from lab.installation import Installation

RECEIVER = "SELECT pid FROM pg_stat_wal_receiver WHERE status = 'streaming'"
BACKLOG = "SELECT (pg_last_wal_receive_lsn() - pg_last_wal_replay_lsn())::int8"
LIST = "SHOW synchronous_standby_names"
CUT_S = 7  # Longer than a standby without a backlog keeps its connection.


def load(primary, *standbys):
    """Writes 25 MB of WAL, and waits until the controllers know that @standbys are behind."""
    primary.sql("CREATE TABLE bulk AS SELECT generate_series(1, 400000)")
    for standby in standbys:
        wait_for(lambda standby=standby: standby.value("SHOW wal_receiver_timeout") == "59s",
                 f"{standby.name} is given time")


def test_short_cuts_cost_no_stream_and_a_failover_waits_for_one_replay(lab):
    site = Installation(lab)
    db1, db2, db3 = site.machines
    client = site.client(direct=True)
    with slowness.paced_replay(db3, 100e3):
        with slowness.paced_replay(db2, 100e3):
            load(db1, db2, db3)
            receivers = [standby.value(RECEIVER) for standby in (db2, db3)]
            with site.cut_off(db1):
                began = time.monotonic()
                wait_for(lambda: "the failover waits for" in db2.run("pgregent status", expect=None), "status says why")
                time.sleep(max(0, began + CUT_S - time.monotonic()))
            client.wait_write()
            assert [standby.value(RECEIVER) for standby in (db2, db3)] == receivers and not site.history()
            db1.power_off()
        client.wait_write(other_than=db1.address)
        assert db2.status()["primary"] == "db2" and db3.value(BACKLOG) > 1e6
        wait_for(lambda: "when it has replayed" in db2.run("pgregent status", expect=None), "status says why")
    lab.heal()
    db1.power_on()
    site.wait_healthy(can_fail_over=True)
    wait_for(lambda: db3.value("SHOW wal_receiver_timeout") == "2s", "db3 asks for a message every second again")
    assert site.verdict().sound


@pytest.mark.on_request
def test_lost_standby_is_given_up_in_time_with_or_without_a_backlog(lab):
    site = Installation(lab)
    db1, db2, db3 = site.machines
    client = site.client(direct=True)
    with site.without_power(db2):
        wait_for(lambda: not db1.value("SELECT count(*) FROM pg_stat_replication WHERE application_name ~ '^db2'"),
                 "the WAL sender of db2 is ended", timeout=30)
    site.wait_healthy(can_fail_over=True)
    with slowness.paced_replay(db3, 100e3):
        load(db1, db3)
        receiver = db3.value(RECEIVER)
        db2.run(f"systemctl stop {db2.unit}")
        with site.cut_off(db3):
            wait_for(lambda: db1.value(LIST) == "", "commits go on alone", timeout=25)
        wait_for(lambda: "db3" in db1.value(LIST), "commits wait for db3 again")
        client.wait_write()
        assert db3.value(RECEIVER) == receiver
    db2.run(f"systemctl start {db2.unit}")
    site.wait_healthy(can_fail_over=True)
    assert site.verdict().sound


@pytest.mark.on_request
def test_short_sender_timeout_of_an_earlier_release_is_lengthened(lab):
    site = Installation(lab)
    db3 = site.machines[2]
    site.client(direct=True)
    site.wait_healthy(can_fail_over=True)
    before = db3.value("SHOW primary_conninfo")
    with site.stopped(db3):
        db3.run(f"sed -i s/wal_sender_timeout=1min/wal_sender_timeout=5s/ {db3.data}/postgresql.auto.conf;"
                f"grep timeout=5s {db3.data}/postgresql.auto.conf")
    wait_for(lambda: db3.value("SHOW primary_conninfo") == before, "db3 has the long timeout")
    assert site.wait_healthy(can_fail_over=True) is site.machines[0] and not site.history()
    assert site.verdict().sound
