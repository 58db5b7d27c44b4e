"""The hooks for what stands in front, against the real programs: PgBouncer, HAProxy, and the small ones."""
import concurrent.futures
import contextlib
import itertools
import os
import pathlib
import signal

import psycopg2
import pytest

from lab import frontends, postgres
from lab.hosts import Lab, wait_for
from runner import run

WHO = "SELECT current_setting('cluster_name')"
# In the place of a program that a hook uses: ends the hook's process group instead, when its turn has come.
KILLER = """#!/bin/sh
echo >>{directory}/steps
[ $(wc -l <{directory}/steps) != $KILL_AT ] || kill -KILL 0
exec /usr/bin/{program} "$@"
"""


def replicas(*servers):
    return " ".join(f"{server.name}={server.address}:5432" for server in servers)


def connect(frontend, port=None, **options):
    with frontend.host.network():
        connection = psycopg2.connect(frontend.dsn(**options), **({"port": port} if port else {}))
    connection.autocommit = True
    return connection


def ask(connection, query=WHO):
    with connection.cursor() as cursor:
        cursor.execute(query)
        return cursor.fetchone()[0]


def switch_cut_off_everywhere(frontend, primary):
    """The epochs of runs that were cut off, each at the next program that it used, until one was not."""
    directory = frontend.host.directory
    tools = directory / "tools"
    tools.mkdir()
    for program in ("cp", "cat", "sync", "mv", "getent", "socat"):
        (tools / program).write_text(KILLER.format(directory=directory, program=program))
        (tools / program).chmod(0o755)
    for step in itertools.count(1):
        (directory / "steps").write_text("")
        code = run(frontend.host, local(frontend.hook()), "switch", 2 * step, primary,
                   PATH=f"{tools}:/usr/sbin:/usr/bin", KILL_AT=step)
        if code != -signal.SIGKILL:
            assert code == 0 and step > 5
            return
        yield 2 * step


def local(hook):
    """For the host of the pooler itself."""
    return {**hook, "env": {name: value for name, value in hook["env"].items() if not name.endswith("_SSH")}}


@pytest.fixture(name="trio", scope="module")
def fixture_trio():
    """pg1 and two standbys, for tests that only ask who answers."""
    with Lab() as lab:
        yield postgres.cluster(lab, synchronous=False)


@pytest.fixture(name="front")
def fixture_front(trio):
    lab = trio[0].host.lab
    return lab.host(f"front{len(lab.hosts)}", f"10.0.2.{len(lab.hosts)}")


# --- PgBouncer

@pytest.fixture(name="pooler")
def fixture_pooler(trio, front):
    return frontends.PgBouncer(front, trio[0])


def count_waiting(pooler):
    """Clients without a server."""
    return sum(row[3] for row in pooler.console("SHOW POOLS"))


def assert_moves_a_waiting_client(trio, pooler):
    pg1, pg2, pg3 = trio
    client = connect(pooler)
    assert ask(client) == "pg1"
    assert run(pg3.host, pooler.hook(), "check", 2, pg1) == 0
    assert run(pg3.host, pooler.hook(), "pause", 2, pg1) == 0
    assert run(pg3.host, pooler.hook(), "pause", 2, pg1) == 0
    with concurrent.futures.ThreadPoolExecutor() as threads:
        answer = threads.submit(ask, client)
        wait_for(lambda: count_waiting(pooler) == 1, "the client waits")
        assert not answer.done()
        assert run(pg3.host, pooler.hook(), "switch", 2, pg2) == 0
        assert answer.result(60) == "pg2"
    assert run(pg3.host, pooler.hook(), "resume", 2, pg2) == 0
    assert ask(client) == "pg2"


def test_pgbouncer_clients_keep_their_connections_through_a_switchover(trio, pooler):
    assert_moves_a_waiting_client(trio, pooler)


def test_pgbouncer_with_one_entry_for_all_databases(trio, pooler):
    pooler.databases.write_text("* = host=10.0.1.1 port=5432\n")
    pooler.console("RELOAD")
    assert_moves_a_waiting_client(trio, pooler)


def test_pgbouncer_pause_that_misses_its_deadline_lets_clients_go_on(trio, pooler):
    pg1, _, _ = trio
    busy, idle = connect(pooler), connect(pooler)
    busy.autocommit = False
    assert ask(busy) == "pg1"
    assert run(pooler.host, pooler.hook(), "pause", 2, pg1, PGREGENT_DEADLINE_MS=300) == 1
    assert ask(idle) == "pg1"
    busy.commit()
    assert run(pooler.host, pooler.hook(), "pause", 2, pg1) == 0


def test_pgbouncer_changes_only_what_it_was_told_to(trio, pooler):
    pg1, pg2, pg3 = trio
    foreign = "foreign = host=10.0.1.3 port=5432\n"
    pooler.databases.write_text(f"; ours\napp = host=10.0.1.1 port=5432 connect_query='SELECT host = ''a b'''\n"
                                f"readers = dbname=app\n{foreign}")
    names = {"PGBOUNCER_DATABASES": "app", "PGBOUNCER_READONLY": "readers"}
    assert run(pooler.host, pooler.hook(), "replicas", 2, pg2, PGREGENT_REPLICAS=replicas(pg1, pg3), **names) == 0
    assert pooler.databases.read_text() == (
        f"; ours\napp = host=10.0.1.2 port=5432 connect_query='SELECT host = ''a b'''\n"
        f"readers = host=10.0.1.1,10.0.1.3 port=5432 dbname=app\n{foreign}")
    assert run(pooler.host, pooler.hook(), "replicas", 2, pg2, **names) == 0
    assert "\nreaders = host=10.0.1.2 port=5432 dbname=app\n" in pooler.databases.read_text()


def test_pgbouncer_refuses_a_lower_epoch(trio, pooler):
    pg1, pg2, _ = trio
    assert run(pooler.host, pooler.hook(), "switch", 7, pg1) == 0
    assert run(pooler.host, pooler.hook(), "switch", 8, pg2) == 0
    before = pooler.databases.read_text()
    for event in ("pause", "switch", "resume", "replicas"):
        assert run(pooler.host, pooler.hook(), event, 7, pg1) == 2
    assert pooler.databases.read_text() == before
    assert ask(connect(pooler)) == "pg2"


@pytest.mark.parametrize("event", ["switch", "resume"])
def test_pgbouncer_is_not_paused_for_a_move_that_is_over(trio, pooler, event):
    """The leader stood still before its hook, and another one has finished the switchover. Nobody would let clients go on."""
    pg1, pg2, _ = trio
    assert run(pooler.host, pooler.hook(), event, 2, pg2) == 0
    assert run(pooler.host, pooler.hook(), "pause", 2, pg1) == 2
    assert ask(connect(pooler)) == "pg2"
    assert run(pooler.host, pooler.hook(), "pause", 3, pg2) == 0


def test_pgbouncer_down_during_the_switch_comes_back_right(trio, pooler):
    _, pg2, _ = trio
    pooler.stop()
    assert run(pooler.host, pooler.hook(), "switch", 2, pg2) == 1
    pooler.start()
    assert ask(connect(pooler)) == "pg2"
    assert run(pooler.host, pooler.hook(), "switch", 2, pg2) == 0


def test_a_host_that_ssh_does_not_reach_is_tried_again(trio, pooler):
    _, pg2, _ = trio
    assert run(pooler.host, pooler.hook(), "switch", 2, pg2, HOOK_SSH="sh -c", PGBOUNCER_SSH="exit 255") == 1


def test_pgbouncer_frees_clients_of_a_host_that_fell_silent(trio, pooler):
    """Neither a query that waits for the dead host, nor one that came later and waits for a login there."""
    pg1, pg2, _ = trio
    settings = pooler.host.directory / "pgbouncer.ini"
    settings.write_text(settings.read_text().replace("server_login_retry", ";"))
    pooler.stop()
    pooler.start()
    caught, idle = connect(pooler), connect(pooler)
    assert ask(idle) == "pg1"
    with concurrent.futures.ThreadPoolExecutor() as threads:
        lost = threads.submit(ask, caught, "SELECT pg_sleep(1000)")
        wait_for(lambda: pg1.value("SELECT count(*) FROM pg_stat_activity WHERE query LIKE '%%sleep(1000)'"), "it runs")
        pooler.host.lab.cut(pooler.host, pg1.host)
        try:
            late = threads.submit(ask, idle)
            wait_for(lambda: count_waiting(pooler) == 1 or late.done(), "it waits")
            assert run(pooler.host, pooler.hook(), "switch", 2, pg2) == 0
            with pytest.raises(psycopg2.OperationalError):
                lost.result(10)  # Less than any of PgBouncer's own limits.
            assert late.result(10) == "pg2"
        finally:
            pooler.host.lab.heal()
            pooler.stop()  # Or the threads would wait on.


def test_pgbouncer_hook_killed_at_any_step_is_completed_by_the_next(trio, pooler):
    pg1, pg2, _ = trio
    client = connect(pooler)
    for epoch in switch_cut_off_everywhere(pooler, pg2):
        assert run(pooler.host, local(pooler.hook()), "switch", epoch, pg2) == 0
        assert ask(client) == "pg2"
        assert run(pooler.host, local(pooler.hook()), "switch", epoch + 1, pg1) == 0
        assert ask(client) == "pg1"


# --- HAProxy

@pytest.fixture(name="balancer")
def fixture_balancer(trio, front):
    return frontends.HAProxy(front, *trio[:2])


def test_haproxy_ends_sessions_of_the_old_primary_and_keeps_readers(trio, balancer):
    pg1, pg2, pg3 = trio
    writer, reader = connect(balancer), connect(balancer, balancer.read_port)
    assert (ask(writer), ask(reader)) == ("pg1", "pg2")
    assert run(pg3.host, balancer.hook(), "check", 1, pg1) == 0
    assert run(pg3.host, balancer.hook(), "switch", 2, pg2, PGREGENT_REPLICAS=replicas(pg3, pg1)) == 0
    with pytest.raises(psycopg2.OperationalError):
        ask(writer)
    writer = connect(balancer)
    assert (ask(writer), ask(reader), ask(connect(balancer, balancer.read_port))) == ("pg2", "pg2", "pg3")
    assert run(pg3.host, balancer.hook(), "resume", 2, pg2, PGREGENT_REPLICAS=replicas(pg3)) == 0
    assert ask(writer) == "pg2"


def test_haproxy_refuses_a_lower_epoch(trio, balancer):
    pg1, pg2, _ = trio
    assert run(balancer.host, balancer.hook(), "switch", 8, pg2) == 0
    for event in ("switch", "resume", "replicas"):
        assert run(balancer.host, balancer.hook(), event, 7, pg1) == 2
    assert ask(connect(balancer)) == "pg2"


def test_haproxy_down_during_the_switch_comes_back_right(trio, balancer):
    _, pg2, _ = trio
    balancer.stop()
    assert run(balancer.host, balancer.hook(), "switch", 2, pg2) == 1
    balancer.start()
    assert ask(connect(balancer)) == "pg2"
    assert run(balancer.host, balancer.hook(), "switch", 2, pg2) == 0


def test_haproxy_that_does_not_answer_is_asked_again(trio, balancer):
    """It takes the connection, and then is late: a busy machine, or one that was paused."""
    pg1, pg2, pg3 = trio
    hook = local(balancer.hook())
    os.kill(balancer.process.pid, signal.SIGSTOP)
    try:
        assert run(balancer.host, hook, "check", 1, pg1) == 1
        assert run(balancer.host, hook, "switch", 2, pg2) == 1
    finally:
        os.kill(balancer.process.pid, signal.SIGCONT)
    assert run(balancer.host, hook, "switch", 2, pg2) == 0
    assert ask(connect(balancer)) == "pg2"


def test_haproxy_hook_killed_at_any_step_is_completed_by_the_next(trio, balancer):
    pg1, pg2, _ = trio
    for epoch in switch_cut_off_everywhere(balancer, pg2):
        assert run(balancer.host, local(balancer.hook()), "switch", epoch, pg2) == 0
        assert ask(connect(balancer)) == "pg2"
        assert run(balancer.host, local(balancer.hook()), "switch", epoch + 1, pg1) == 0
        assert ask(connect(balancer)) == "pg1"


# --- The small ones

@pytest.fixture(name="address")
def fixture_address():
    yield "10.0.3.1"
    pathlib.Path("/run/pgregent/vip-10.0.3.1").unlink(missing_ok=True)


def test_vip_moves_with_the_primary(trio, front, address):
    pg1, pg2, pg3 = trio
    hook = {"command": frontends.SCRIPTS / "vip",
            "env": {"HOOK_SSH": front.lab.ssh, "VIP_ADDRESS": f"{address}/8", "VIP_DEVICE": "eth0"}}
    old = {"PGREGENT_OLD_PRIMARY_NAME": pg1.name, "PGREGENT_OLD_PRIMARY_HOST": pg1.address}

    def who():
        with front.network():
            client = psycopg2.connect(postgres.dsn(address, 5432, "app", "app", connect_timeout=2))
        with contextlib.closing(client):
            return ask(client)

    assert run(pg3.host, hook, "switch", 1, pg1) == 0
    assert who() == "pg1"
    assert run(pg3.host, hook, "switch", 2, pg2, **old) == 0
    assert who() == "pg2"
    assert run(pg3.host, hook, "switch", 1, pg1) == 2
    assert run(pg3.host, hook, "fence", 3, pg1, PGREGENT_NODE_HOST=pg2.address) == 0
    with pytest.raises(psycopg2.OperationalError):
        who()


def test_fence_agents_get_their_options(trio, front):
    """As man fence_dummy has it: name=value on standard input, of which the last counts."""
    pg1, _, _ = trio
    agent, options = front.directory / "agent", front.directory / "fence/pg1"
    options.parent.mkdir()
    agent.write_text(f"#!/bin/sh\nexec cat >{front.directory}/told\n")
    agent.chmod(0o755)
    options.write_text(f"agent={agent}\nip=10.9.0.1\naction=reboot\n")
    hook = {"command": frontends.SCRIPTS / "fence-agents", "env": {"FENCE_DIRECTORY": options.parent, "HOME": front.directory}}
    assert run(front, hook, "fence", 7, pg1, PGREGENT_NODE_NAME="pg1") == 0
    assert (front.directory / "told").read_text() == "action=off\nip=10.9.0.1\naction=reboot\n"
    assert run(front, hook, "fence", 6, pg1, PGREGENT_NODE_NAME="pg1") == 2
    assert run(front, hook, "fence", 7, pg1, PGREGENT_NODE_NAME="pg2") == 2
    assert list(options.parent.iterdir()) == [options]  # Where pgregentd may only read.
