"""pg_partman and pg_cron keep rotating partitions on a new primary, and do not keep the old one from rejoining."""
import pytest

from lab.cluster import SETTINGS
from lab.controllers import Controllers
from lab.hosts import wait_for

EXTENSIONS = """
shared_preload_libraries = 'pg_partman_bgw, pg_cron'
pg_partman_bgw.role = 'postgres'
pg_partman_bgw.interval = 1
cron.database_name = 'app'
cron.use_background_workers = on
"""

SCHEMA = """
CREATE SCHEMA partman;
CREATE EXTENSION pg_partman SCHEMA partman;
CREATE EXTENSION pg_cron;
CREATE TABLE events (id bigint NOT NULL) PARTITION BY RANGE (id);
SELECT partman.create_parent(p_parent_table => 'public.events', p_control => 'id', p_interval => '10', p_premake => 2);
UPDATE partman.part_config SET retention = '20', retention_keep_table = false;
CREATE TABLE runs (server text);
SELECT cron.schedule('1 second', $$INSERT INTO runs VALUES (current_setting('cluster_name'))$$);
"""


def rotate(server, number):
    """Store @number, and wait until the background worker has added a partition and dropped one."""
    server.sql("INSERT INTO events VALUES (%s)", [number], dbname="app")
    query = "SELECT to_regclass(%s) IS NOT NULL AND to_regclass(%s) IS NULL"
    wait_for(lambda: server.value(query, [f"events_p{number + 20}", f"events_p{number - 40}"], dbname="app"),
             f"{server.name} rotates partitions", every=0.2)
    wait_for(lambda: server.value("SELECT count(*) FROM runs WHERE server = %s", [server.name], dbname="app"),
             f"{server.name} runs the job", every=0.2)


@pytest.mark.since(17)
@pytest.mark.extras
@pytest.mark.on_request
def test_partitions_rotate_across_a_failover_and_the_old_primary_rejoins(lab, servers):
    old = servers[0]
    for server in reversed(servers):
        with open(server.data / "postgresql.conf", "a", encoding="utf-8") as file:
            file.write(EXTENSIONS)
        server.stop()
        server.start()
    old.sql(SCHEMA, dbname="app")
    # Without the extension, a worker may exit before pg_partman sees it start. pg_partman then stops for ten minutes.
    for server in servers:
        with open(server.data / "postgresql.conf", "a", encoding="utf-8") as file:
            file.write("pg_partman_bgw.dbname = 'app'\n")
        server.sql("SELECT pg_reload_conf()")
    group = Controllers(lab, agents=True)
    group.start()
    group.apply(*servers, **SETTINGS)
    rotate(old, 20)
    rotate(old, 40)

    lab.isolate(old.host)
    # The workers of an isolated primary wait for standbys, and pg_partman's ignores a fast shutdown meanwhile.
    old.sql("INSERT INTO events VALUES (50)", dbname="app", options="-c synchronous_commit=local")
    wait_for(lambda: old.value("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'"
                               " AND backend_type LIKE 'pg_partman%'"), "pg_partman's worker is stuck", every=0.2)
    name = wait_for(lambda: {group.status()["primary"]} - {old.name}, "a failover", every=0.2).pop()
    new = next(server for server in servers if server.name == name)
    wait_for(lambda: not new.value("SELECT pg_is_in_recovery()"), "the promotion")
    rotate(new, 60)

    lab.heal()
    wait_for(group.is_whole, "the old primary is a standby", timeout=120, every=0.2)
    rotate(new, 80)
    wait_for(lambda: old.sql("SELECT id FROM events ORDER BY id", dbname="app")[-2:] == [(60,), (80,)],
             "the old primary has the new rows")
    assert old.value("SELECT count(*) FROM events WHERE id = 50", dbname="app") == 0
    group.stop()
