"""A standby's own login outlives a freeze and the leader that made it (R3)."""
import contextlib

import pytest

from lab import postgres
from lab.hosts import wait_for
from leader import PG2, PG3, Leader


@pytest.mark.versions
def test_r3_standby_with_a_service_file_is_frozen_and_follows_under_the_next_leader(lab, servers, monkeypatch):
    """The service names the old primary by hostaddr, which takes precedence over any host."""
    pg1, pg2, pg3 = servers
    services = lab.directory / "pg_service.conf"
    services.write_text(f"[wal]\nhostaddr={pg1.address}\nuser=replicator\npassword={postgres.password('replicator')}\n")
    services.chmod(0o644)
    monkeypatch.setenv("PGSERVICEFILE", str(services))
    pg3.configure(primary_conninfo="service=wal")
    pg3.stop()
    pg3.start()
    wait_for(lambda: pg3.value("SELECT status = 'streaming' FROM pg_stat_wal_receiver"), "pg3 streams")
    pg1.sql("CREATE TABLE t AS SELECT 1 AS one; GRANT SELECT ON t TO app")
    with contextlib.closing(postgres.hold_up_replay("RecoveryPause", pg3, pg1)), Leader(servers) as leader:
        leader.freeze(PG2, PG3)
    wait_for(lambda: not pg1.sql("SELECT 1 FROM pg_stat_replication"), "pg1 has no standby")
    with Leader(servers, term=2) as leader:
        leader.record["settings"].update(replication_passfile="/var/lib/postgresql/.pgpass")
        leader.fail_over(PG2, PG3)
    assert "service='wal'" in pg3.value("SHOW primary_conninfo")
    assert pg2.sql("SELECT application_name FROM pg_stat_replication WHERE state = 'streaming'") == [("pg3_e1",)]
