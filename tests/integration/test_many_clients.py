"""Hundreds of clients on few server connections, through a switchover and a slow failover."""
import concurrent.futures
import os
import signal
import socket

import psycopg2

import pytest

from lab.controllers import CLUSTER, Controllers
from lab.crowd import Crowd
from lab.frontends import PgBouncer, RelayedPgBouncer
from lab.hosts import wait_for

CLIENTS, POOL, RATE = 400, 10, 40


def count_waiting(pooler):
    return sum(row[3] for row in pooler.console("SHOW POOLS"))


@pytest.mark.on_request
def test_clients_without_a_transaction_stay_connected(lab, servers):
    """The failover stands still until 100 clients wait in each pooler. Without the hold, PgBouncer drops them."""
    settings = {"auth_type": "trust", "max_client_conn": CLIENTS + 10, "default_pool_size": POOL, "log_connections": 0}
    poolers = [PgBouncer(lab.host("pooler", "10.0.2.1"), servers[0], **settings),
               RelayedPgBouncer(lab.host("relayed", "10.0.2.2"), servers[0], **settings)]
    fence, fenced = lab.directory / "fence", lab.directory / "fenced"
    fence.write_text(f"#!/bin/sh\nuntil [ -e {fenced} ]; do sleep 0.1; done\n")
    fence.chmod(0o755)
    slow = {"name": "fence", "command": str(fence), "events": ["fence"], "required": True, "timeout": "60s"}
    hooks = [slow, *(pooler.hook() for pooler in poolers)]
    group = Controllers(lab, hooks=hooks, keeps_journal=False, agents=True)
    group.agent_settings["restarts"] = False  # The failover is held up for longer than an agent waits.
    group.start()
    group.apply(*servers, failover={"cooldown": "0s"}, switchover={"deadline": "60s", "pause_deadline": "30s"})
    client = lab.host("client", "10.0.3.1")
    crowds = [Crowd(client, pooler, CLIENTS) for pooler in poolers]

    def write_during(action):
        with concurrent.futures.ThreadPoolExecutor(1) as thread:
            ended = concurrent.futures.Future()
            relayed = thread.submit(crowds[1].write_during, ended.result, RATE)
            try:
                direct = crowds[0].write_during(action, RATE)
            finally:
                ended.set_result(None)
            return direct, relayed.result()

    def fail_over():
        servers[1].kill()
        for pooler in poolers:
            wait_for(lambda it=pooler: count_waiting(it) >= 100, f"clients wait in {pooler.host.name}", 30, every=0.2)
        fenced.touch()
        wait_for(lambda: group.status()["primary"] != "pg2", "a failover", every=0.2)

    direct, relayed = write_during(lambda: group.cli("switchover", CLUSTER, "--to", "pg2"))
    assert not direct.errors and not relayed.errors

    fenced.unlink(missing_ok=True)
    wait_for(group.is_whole, "all servers stream", 90, every=0.2)
    direct, relayed = write_during(fail_over)
    print(direct, relayed)
    assert direct.on_server <= POOL and relayed.on_server <= POOL
    assert relayed.bystanders == 0
    assert direct.bystanders < 100  # Their query came before the PAUSE, or between the RESUME and the first login.

    primary = next(server for server in servers if server.name == group.status()["primary"])
    present = {row[0] for row in primary.sql("SELECT id FROM ledger", dbname="app")}
    for crowd in crowds:
        assert crowd.acknowledged.keys() <= present
        crowd.close()
    group.stop()


def test_relay_keeps_a_login_that_reaches_a_dying_postmaster(lab, servers):
    """Its port outlives its backends. That lasts a moment; here it lasts until the login is there."""
    old, new, _ = servers
    relay = RelayedPgBouncer(lab.host("relayed", "10.0.2.2"), old).host

    def log_in():
        with relay.network():
            return psycopg2.connect(old.dsn(), host="127.0.0.1", port=5000)

    def count_unaccepted():
        return int(old.host.run(["ss", "-Hltn4", f"sport = :{old.port}"]).stdout.split()[1])

    os.kill(old.postmaster, signal.SIGSTOP)
    with concurrent.futures.ThreadPoolExecutor(1) as thread, socket.socket(socket.AF_UNIX) as admin:
        login = thread.submit(log_in)
        wait_for(count_unaccepted, "the login has reached the postmaster's port")
        old.kill()
        admin.connect(str(relay.directory / "admin.sock"))
        admin.sendall(f"set server pg_relay/primary addr {new.address}\n".encode())
        with login.result().cursor() as cursor:
            cursor.execute("SELECT host(inet_server_addr())")
            assert cursor.fetchone() == (new.address,)
