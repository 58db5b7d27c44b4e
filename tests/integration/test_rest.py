"""An idle installation writes nothing and is looked at less often, and what ends its rest is still noticed."""
import re
import time

import pytest

from lab.installation import POOLED_DSN, Installation, ask, with_hosts
from lab.waits import NotYet, wait_for

pytestmark = pytest.mark.on_request

LOG = "/var/log/postgresql/pgbouncer.log"
ROUTES = "/etc/pgbouncer/pgregent/databases.ini"
WRITTEN = "SELECT pg_current_wal_insert_lsn() || ' ' || pg_snapshot_xmax(pg_current_snapshot())"


def wait_rest(site):
    """For longer than any period of a cluster that is in use, nothing is written, and no pooler gets a login: neither
    from the test of the path nor from the hook."""
    traces, since = None, None

    def has_rested():
        nonlocal traces, since
        now = [site.machines[0].value(WRITTEN),
               *(machine.path(LOG).read_text().count("login attempt") for machine in site.machines)]
        if now != traces:
            traces, since = now, time.monotonic()
        if time.monotonic() - since < 18:
            raise NotYet(now)
        return True
    wait_for(has_rested, "the installation is at rest", timeout=150, every=2)


def test_what_ends_the_rest_is_noticed_as_soon_as_in_a_busy_cluster(lab):
    site = Installation(lab)
    db1 = site.machines[0]
    for database in ("template1", "postgres", "app"):  # Or autovacuum would write.
        db1.sql("VACUUM ANALYZE", database)
    for machine in site.machines:  # For wait_rest().
        assert "login attempt" not in machine.run(f"sed -n /user=pgregent_probe/p {LOG}")
        machine.run("sed -i 's/^log_connections = 0/log_connections = 1/' /etc/pgbouncer/pgbouncer.ini"
                    " && systemctl reload pgbouncer")

    # Only the leader tests the path, and only this host's hook can correct the route.
    wait_rest(site)
    status = db1.status()
    assert status["failover_ready"]["ready"] and status["path"]["state"] == "working"
    follower = next(machine for machine in site.machines[1:] if machine.name != status["leader"])
    routes = follower.path(ROUTES)
    right = routes.read_text()
    routes.write_text(re.sub(rf"host={re.escape(db1.address)}\b", f"host={follower.address}", right))
    assert routes.read_text() != right
    follower.run("systemctl reload pgbouncer")
    wait_for(lambda: routes.read_text() == right, "the route is corrected", timeout=20, every=0.5)
    wait_for(lambda: ask(site.application, with_hosts(POOLED_DSN, [follower]), "SELECT host(inet_server_addr())")
             == db1.address, "the pooler leads to the primary", every=0.5)

    wait_rest(site)
    db1.sql("REVOKE EXECUTE ON FUNCTION pg_reload_conf FROM pgregent")
    wait_for(lambda: "pg_reload_conf" in db1.status()["failover_ready"]["reason"], "the grant is missed", timeout=15,
             every=0.5)


@pytest.mark.parametrize("fault", ["without_processes", "losing_new_connections", "losing_large_packets"])
def test_primary_at_rest_is_replaced_for_what_only_a_login_or_a_full_packet_meets(lab, fault):
    """No client is there to end the rest."""
    site = Installation(lab)
    db1, db2, db3 = site.machines
    pulses = "SELECT count(*) FROM pg_stat_activity WHERE query = 'EXECUTE probe_primary'"
    wait_for(lambda: db1.value(pulses) == 3, "all controllers ask only for the pulse", timeout=90, every=0.5)
    with getattr(site, fault)(db1):
        wait_for(lambda: not all(machine.value("SELECT pg_is_in_recovery()::int") for machine in (db2, db3)),
                 "a standby is promoted", timeout=60, every=0.5)
