"""The agent closes PgBouncer's connections to a lost host. No hook runs here, and PgBouncer has no TCP timeouts."""
import concurrent.futures
import time

import psycopg2
import pytest

from fronts import connect, who
from lab.controllers import Controllers
from lab.frontends import PgBouncer
from lab.hosts import wait_for

VERDICT_S = 8  # The agent needs about 5 s to give up on a server that hangs.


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


@pytest.mark.on_request
def test_agent_closes_a_connection_that_a_firewall_drops(lab, servers):
    pg1, pg2, pg3 = servers
    pooler = PgBouncer(pg3.host, pg1, pg2)
    group = Controllers(lab, agents=True, keeps_journal=False)
    group.start()
    group.start_agents(pg3, pooler=pooler.guard())
    group.apply(*servers)
    dropped, other = (connect(pg3.host, pooler.dsn(), autocommit=False) for _ in range(2))
    assert who(other) == "pg1"
    with dropped.cursor() as cursor:
        cursor.execute("SELECT inet_client_port()")
        [port] = cursor.fetchone()

    with concurrent.futures.ThreadPoolExecutor() as threads:
        with lab.wires.dropping(f"tcp sport {port}", f"tcp dport {port}"):
            answer = threads.submit(who, dropped)
            concurrent.futures.wait([answer], timeout=30)
            is_closed = answer.done() and isinstance(answer.exception(), psycopg2.OperationalError)
    assert is_closed
    assert who(other) == "pg1"
    group.stop()


@pytest.mark.on_request
def test_agent_closes_connections_to_a_server_that_hangs_and_has_left_the_routes(lab, servers):
    pg1, pg2, pg3 = servers
    pooler = PgBouncer(pg3.host, pg1, pg2)
    group = Controllers(lab, agents=True, keeps_journal=False)
    group.start()
    group.start_agents(pg3, pooler=pooler.guard())
    group.apply(*servers)
    wait_for(group.is_whole, "both standbys are synchronous", every=0.2)
    writer, reader = (connect(pg3.host, pooler.dsn(dbname=name), autocommit=False) for name in ("app", "app_ro"))
    assert (who(writer), who(reader)) == ("pg1", "pg2")

    pg2.host.pause()
    time.sleep(VERDICT_S)
    pg2.host.resume()
    assert who(reader) == "pg2", "it was still in the routes"
    wait_for(group.is_whole, "pg2 is seen to answer again", every=0.2)

    pooler.databases.write_text(pooler.databases.read_text().replace(pg2.address, pg1.address))
    time.sleep(VERDICT_S)
    assert who(reader) == "pg2", "it has no agent, but it answers"

    with concurrent.futures.ThreadPoolExecutor() as threads:
        pg2.host.pause()
        try:
            assert isinstance(threads.submit(who, reader).exception(30), psycopg2.OperationalError)
        finally:
            pg2.host.resume()
    assert who(writer) == "pg1"
    group.stop()
