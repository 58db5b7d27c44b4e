"""The pgbouncer hook's pauses: each one ends, whatever happens to the controller."""
import concurrent.futures
import re
import subprocess

import pytest

from fronts import USER, Hook, connect, fixture_front, fixture_trio, who  # noqa: F401
from lab import frontends, postgres
from lab.frontends import PgBouncer
from lab.hosts import wait_for

UNIT = next(frontends.SCRIPTS.parents[1].glob("packaging/**/pgregentd.service*"))


class Primary:
    """A relay to pg1 that can be stopped, in the place of a primary that fails."""

    name, address, port = "pg1", "127.0.0.1", postgres.PORT

    def __init__(self, host, server):
        self.host, self.server = host, server
        self.start()

    def start(self):
        self.process = self.host.start(["socat", f"TCP4-LISTEN:{self.port},bind={self.address},fork,reuseaddr",
                                        f"TCP4:{self.server.address}:{self.server.port}"], log="relay")
        wait_for(lambda: who(connect(self.host, postgres.dsn(self.address, self.port, "app", "app"))), "it listens")

    def stop(self):
        self.process.kill()
        self.process.wait()


def start(front, primary, **settings):
    pooler = PgBouncer(front, primary, owner=USER, query_wait_timeout=20, **settings)
    return pooler, Hook(front, "pgbouncer", {**pooler.hook(local=True)["env"], "HOME": pooler.databases.parent})


def is_paused(pooler):
    return any(row[0] == "app" and row[-2] for row in pooler.console("SHOW DATABASES"))


def leases(pooler):
    return list(pooler.databases.parent.glob("pgbouncer-leases/*"))


def ask_while_paused(threads, pooler, client):
    wait_for(lambda: is_paused(pooler), "PgBouncer is paused")
    answer = threads.submit(who, client)
    wait_for(lambda: sum(row[3] for row in pooler.console("SHOW POOLS")) == 1, "the client waits")
    return answer


def test_pause_ends_when_no_controller_comes_back(trio, front):
    pooler, hook = start(front, trio[0])
    client = connect(front, pooler.dsn())
    hook("pause", 2, trio[0], PGREGENT_SWITCHOVER_DEADLINE_MS=500)
    assert who(client) == "pg1"
    assert "PAUSE 'app'" in (front.directory / "pgbouncer.log").read_text()
    wait_for(lambda: not leases(pooler), "the watchdog has ended")


def test_watchdog_of_an_earlier_pause_leaves_a_later_one_alone(trio, front):
    pooler, hook = start(front, trio[0])
    hook("pause", 2, trio[0], PGREGENT_SWITCHOVER_DEADLINE_MS=1000)
    hook("pause", 3, trio[0])
    wait_for(lambda: len(leases(pooler)) == 1, "the first watchdog has ended")
    assert is_paused(pooler)


def test_unit_resumes_clients_after_systemd_has_killed_the_watchdog(trio, front):
    pooler, hook = start(front, trio[0])
    client = connect(front, pooler.dsn())
    before = set(front.pids())
    hook("pause", 2, trio[0])
    while left := set(front.pids()) - before:
        subprocess.run(["kill", "-KILL", *map(str, left)], capture_output=True, check=False)
    with concurrent.futures.ThreadPoolExecutor() as threads:
        answer = ask_while_paused(threads, pooler, client)
        program, option = re.search(r"^ExecStopPost=-\S*/(\S+) (\S+)$", UNIT.read_text(), re.MULTILINE).groups()
        done = front.run([front.lab.directory / "scripts" / program, option], user=USER, cwd="/",
                         env={"HOME": str(pooler.databases.parent), "PATH": "/usr/sbin:/usr/bin"})
        assert (done.returncode, done.stderr) == (0, "")
        assert answer.result() == "pg1"
    assert not leases(pooler)


@pytest.mark.parametrize("entries", ["app = host=127.0.0.1\n", "* = host=127.0.0.1\n"], ids=["named", "wildcard"])
def test_hold_lasts_until_a_restart_a_switch_or_its_limit(trio, front, entries):
    primary = Primary(front, trio[0])
    pooler, hook = start(front, primary)
    pooler.databases.write_text(entries)
    pooler.console("RELOAD")
    client = connect(front, pooler.dsn())
    assert "does not refuse connections" in hook("hold", 1, primary, expect=1)
    assert "cannot resolve" in hook("hold", 1, primary, expect=1, PGREGENT_PRIMARY_HOST="no..name")
    primary.stop()
    assert hook("hold", 1, primary, PGBOUNCER_HOLD_SECONDS="off") == ""
    assert not leases(pooler)

    with concurrent.futures.ThreadPoolExecutor() as threads:
        hook("hold", 1, primary)
        answer = ask_while_paused(threads, pooler, client)
        primary.start()
        assert answer.result() == "pg1"

        wait_for(lambda: not leases(pooler), "the watchdog has ended")
        hook("hold", 2, primary, PGREGENT_FAILOVER=1, PGBOUNCER_HOLD_SECONDS=1)
        wait_for(lambda: not leases(pooler), "the limit has passed")
        assert not is_paused(pooler)

        hook("hold", 2, primary, PGREGENT_FAILOVER=1)
        answer = ask_while_paused(threads, pooler, client)
        hook("switch", 2, trio[1])
        assert answer.result() == "pg2"

    primary.stop()
    assert "outdated" in hook("hold", 1, primary, expect=2)
    assert "late pause" in hook("hold", 2, primary, expect=2, PGREGENT_FAILOVER=1)
    assert who(client) == "pg2"


def test_switch_does_not_wait_for_a_hold_that_a_transaction_blocks(trio, front):
    pooler, hook = start(front, trio[0])
    stuck, client = connect(front, pooler.dsn(), autocommit=False), connect(front, pooler.dsn())
    who(stuck)
    hook("hold", 2, trio[0], PGREGENT_FAILOVER=1)
    with concurrent.futures.ThreadPoolExecutor() as threads:
        answer = ask_while_paused(threads, pooler, client)
        assert front.run(["flock", "--nonblock", pooler.databases.parent, "true"]).returncode == 0
        hook("switch", 2, trio[1])
        assert answer.result() == "pg2"


def test_pause_lets_a_server_login_finish(trio, front):
    """PgBouncer would count it as failed, and disconnect the clients that send a query just after the RESUME."""
    pooler, hook = start(front, trio[0])
    client = connect(front, pooler.dsn())
    pooler.databases.write_text(f"app = host={trio[0].address} connect_query='SELECT pg_sleep(1.5)'\n")
    pooler.console("RELOAD")
    with concurrent.futures.ThreadPoolExecutor() as threads:
        answer = threads.submit(who, client)
        wait_for(lambda: trio[0].value("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'"), "a login")
        hook("pause", 2, trio[0])
        assert answer.result(10) == "pg1"
    assert is_paused(pooler)


def test_check_names_a_wrong_number_of_seconds(trio, front):
    _, hook = start(front, trio[0])
    for name in ("PGBOUNCER_HOLD_SECONDS", "PGBOUNCER_DRAIN_SECONDS"):
        assert f'{name} is "1m"' in hook("check", 1, trio[0], expect=2, **{name: "1m"})
        hook("switch", 1, trio[0], **{name: "1m"})
