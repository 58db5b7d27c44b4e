"""The agent closes PgBouncer's connections to a silent host. No hook runs here, and PgBouncer has no TCP timeouts."""
import concurrent.futures

import psycopg2

from fronts import connect, who
from lab.controllers import Controllers
from lab.frontends import PgBouncer
from lab.hosts import wait_for


def test_agent_closes_only_the_connections_to_a_silent_host(lab, servers):
    pg1, pg2, pg3 = servers
    pooler = PgBouncer(pg3.host, pg1, pg2)
    group = Controllers(lab, agents=True, keeps_journal=False)
    group.start()
    group.start_agents(pg3, pooler=pooler.guard())
    group.apply(*servers)
    wait_for(group.is_whole, "both standbys are synchronous", every=0.2)
    writer, reader, idle = (connect(pg3.host, pooler.dsn(dbname=name), autocommit=False)
                            for name in ("app", "app_ro", "app_ro"))
    assert (who(writer), who(reader)) == ("pg1", "pg2")

    with concurrent.futures.ThreadPoolExecutor() as threads:
        lab.cut(pg3.host, pg2.host)
        try:
            assert isinstance(threads.submit(who, reader).exception(30), psycopg2.OperationalError)
        finally:
            lab.heal()
    wait_for(lambda: "pooler.host_lost" in group.agents["pg3"].log, "the agent says so")
    assert who(writer) == "pg1"
    wait_for(lambda: who(connect(pg3.host, pooler.dsn(dbname="app_ro"))), "the read pool works again")
    assert who(idle) == "pg2"
    group.stop()
