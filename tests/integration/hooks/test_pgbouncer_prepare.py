"""The pgbouncer hook's event `prepare`: it changes nothing, and notices what has changed when the real event comes."""
import concurrent.futures
import os
import shutil
import signal

import pytest

from fronts import USER, Hook, connect, edit, fixture_front, fixture_trio, who  # noqa: F401
from lab import frontends
from lab.controllers import CLUSTER, Controllers
from lab.frontends import PgBouncer
from lab.hosts import wait_for


class Prepared:
    """A run that was started ahead of @event, and waits for it."""

    def __init__(self, hook, event, epoch, *servers, **variables):
        self.event = event
        self.process = hook.start("prepare", epoch, *servers, PGREGENT_NEXT_EVENT=event, **variables)
        assert self.process.stdout.readline() == "pgregent: ready\n"

    def proceed(self, expect=0, **changes):
        changes = {"PGREGENT_EVENT": self.event, "PGREGENT_NEXT_EVENT": "", **changes}
        output = self.process.communicate("".join(f"{name}={value}\0" for name, value in changes.items()) + "\0", 60)[0]
        assert self.process.returncode == expect, output
        return output


def start(front, trio, **settings):
    pooler = PgBouncer(front, *trio, owner=USER, query_wait_timeout=20, **settings)
    return pooler, Hook(front, "pgbouncer", {**pooler.hook(local=True)["env"], "HOME": pooler.databases.parent})


def log(pooler):
    return (pooler.host.directory / "pgbouncer.log").read_text()


def routes(pooler, directory=None):
    return {row[0]: row[1] for row in pooler.console("SHOW DATABASES", directory) if not row[0].startswith("pg")}


def list_paused(pooler, directory=None):
    return {row[0] for row in pooler.console("SHOW DATABASES", directory) if row[-2]}


def count_consoles(pooler, directory=None):
    """The sessions that have logged in, without the one that asks."""
    return sum(row[2] == "pgbouncer" for row in pooler.console("SHOW CLIENTS", directory)) - 1


def test_switchover_needs_no_login_while_clients_wait(trio, front):
    pg1, pg2, pg3 = trio
    pooler, hook = start(front, trio)
    client, before = connect(front, pooler.dsn()), pooler.databases.read_text()
    switch = Prepared(hook, "switch", 2, pg2, pg3)
    pause = Prepared(hook, "pause", 2, *trio)
    wait_for(lambda: count_consoles(pooler) == 3, "the sessions are open")
    assert (who(client), pooler.databases.read_text(), list_paused(pooler)) == (pg1.name, before, set())
    assert front.run(["flock", "--nonblock", pooler.databases.parent, "true"]).returncode == 0

    assert pause.proceed() == ""
    with concurrent.futures.ThreadPoolExecutor() as threads:
        answer = threads.submit(who, client)
        wait_for(lambda: sum(row[3] for row in pooler.console("SHOW POOLS")) == 1, "the client waits")
        seen = len(log(pooler))
        assert switch.proceed() == ""
        assert answer.result() == "pg2"
    news = log(pooler)[seen:]
    assert (news.count("RELOAD"), news.count("login attempt"), news.count("ERROR")) == (1, 0, 0), news
    assert routes(pooler) == {"app": pg2.address, "app_ro": pg3.address}
    wait_for(lambda: front.pids() == [pooler.process.pid], "the hook has left no process")


@pytest.mark.parametrize("pool_mode", ["transaction", "session"])
def test_databases_of_a_wildcard_are_held_and_moved(trio, front, pool_mode):
    pg1, pg2, _ = trio
    pooler, hook = start(front, trio, pool_mode=pool_mode)
    pooler.databases.write_text(f"* = host={pg1.address}\n")
    pooler.console("RELOAD")
    hook.env["PGBOUNCER_READONLY"] = ""
    client = connect(front, pooler.dsn())
    switch = Prepared(hook, "switch", 2, pg2)
    Prepared(hook, "pause", 2, pg1).proceed()
    with concurrent.futures.ThreadPoolExecutor() as threads:
        answer = threads.submit(who, client)
        wait_for(lambda: sum(row[3] for row in pooler.console("SHOW POOLS")) == 1, "the client waits")
        switch.proceed()
        assert answer.result() == "pg2"


@pytest.mark.parametrize("event", ["pause", "switch"])
def test_run_ends_with_its_controller_and_leaves_nothing(trio, front, event):
    pooler, hook = start(front, trio)
    before = pooler.databases.read_text()
    process = Prepared(hook, event, 2, trio[1]).process
    process.communicate("PGREGENT_EVENT=" + event + "\0", 60)  # The controller died while it wrote.
    assert process.returncode == 1
    wait_for(lambda: front.pids() == [pooler.process.pid], "the hook has left no process")
    assert (pooler.databases.read_text(), list_paused(pooler)) == (before, set())
    assert not list(pooler.databases.parent.glob("*.staged.*"))


def test_switch_notices_what_has_changed_during_its_wait(trio, front):
    pg1, pg2, pg3 = trio
    pooler, hook = start(front, trio)
    switch = Prepared(hook, "switch", 2, pg2, pg3)
    switch.proceed(PGREGENT_PRIMARY_HOST=pg3.address, PGREGENT_REPLICAS=f"pg1={pg1.address}:5432")
    assert routes(pooler) == {"app": pg3.address, "app_ro": pg1.address}

    switch = Prepared(hook, "switch", 3, pg2, pg3)
    edit(pooler.databases, "app =", "new = host=10.0.1.3\napp =")
    switch.proceed()
    assert routes(pooler) == {"new": pg2.address, "app": pg2.address, "app_ro": pg3.address}

    switch, pause = Prepared(hook, "switch", 4, pg1), Prepared(hook, "pause", 4, pg2)
    pooler.stop()
    pooler.start()
    pause.proceed()
    assert list_paused(pooler) == {"app", "new"}
    switch.proceed()
    assert (set(routes(pooler).values()), list_paused(pooler)) == ({pg1.address}, set())


def test_a_late_pause_of_the_hold_ends_before_the_switch_does(trio, front):
    """On a busy host, a session of the hold sends its PAUSE after the RESUME."""
    pooler, hook = start(front, trio)
    hook("hold", 2, trio[0], PGREGENT_FAILOVER=1)
    wait_for(lambda: list_paused(pooler) == {"app"} and len(front.pids()) == 2, "only the hold's watchdog is left")
    watchdog, = set(front.pids()) - {pooler.process.pid}
    held = pooler.databases.with_name("held")
    stand_in = held.with_name("ss")  # The switch calls it near its end.
    stand_in.write_text(f"#!/bin/sh\n: >{held}; flock -u 9; while [ -e {held} ]; do sleep 0.01; done\n")
    stand_in.chmod(0o755)
    switch = Prepared(hook, "switch", 2, trio[1], PATH=f"{stand_in.parent}:/usr/bin")
    os.kill(watchdog, signal.SIGSTOP)
    with concurrent.futures.ThreadPoolExecutor() as threads:
        done = threads.submit(switch.proceed)
        wait_for(held.exists, "the switch has resumed the clients")
        try:
            pooler.console("PAUSE app")
            os.kill(watchdog, signal.SIGCONT)
            wait_for(lambda: list_paused(pooler) == set(), "the watchdog resumes the clients", timeout=10)
        finally:
            stand_in.unlink()
            held.unlink()
        done.result()


def test_outdated_run_changes_nothing(trio, front):
    pg1, pg2, _ = trio
    pooler, hook = start(front, trio)
    switch, pause = Prepared(hook, "switch", 2, pg2), Prepared(hook, "pause", 2, pg1)
    hook("resume", 2, pg1)
    assert "late pause" in pause.proceed(expect=2)
    hook("pause", 3, pg1)
    assert "outdated" in switch.proceed(expect=2)
    assert (routes(pooler)["app"], list_paused(pooler)) == (pg1.address, {"app"})


def test_open_transaction_ends_a_prepared_pause_at_the_deadline_of_the_event(trio, front):
    pooler, hook = start(front, trio)
    busy = connect(front, pooler.dsn(), autocommit=False)
    who(busy)
    pause = Prepared(hook, "pause", 2, *trio)
    assert "did not pause within 1500 ms" in pause.proceed(expect=1, PGREGENT_DEADLINE_MS=1500)
    assert not list_paused(pooler)


@pytest.mark.on_request
def test_several_processes_with_a_thousand_databases(trio, front):
    pg1, pg2, _ = trio
    pooler, hook = start(front, trio, so_reuseport=1)
    names = {f"t{number}" for number in range(1000)}
    pooler.databases.write_text("".join(f"{name} = host={pg1.address} dbname=app\n" for name in names))
    directories = [front.directory, pooler.add_process("second")]
    hook.env.update(PGBOUNCER_SOCKETS=" ".join(map(str, directories)), PGBOUNCER_READONLY="")
    switch = Prepared(hook, "switch", 2, pg2)
    Prepared(hook, "pause", 2, pg1).proceed()
    assert [list_paused(pooler, directory) for directory in directories] == [names, names]
    switch.proceed()
    for directory in directories:
        assert (set(routes(pooler, directory).values()), list_paused(pooler, directory)) == ({pg2.address}, set())


@pytest.mark.on_request
def test_no_host_pauses_before_all_are_ready_and_only_a_declared_hook_prepares(lab, servers):
    """c3's hook is slow to prepare, and its prepared `switch` fails. The hook of the others goes over ssh."""
    pooler = PgBouncer(lab.host("pooler", "10.0.2.1"), servers[0])
    events = lab.directory / "events"
    scripts = shutil.copytree(frontends.SCRIPTS, lab.directory / "scripts")
    note = f'echo "$PGREGENT_CONTROLLER $PGREGENT_EVENT" >>{events}'
    (scripts / "own").write_text(f"#!/bin/bash\n{note}.own\n")
    (scripts / "slow").write_text(f"""#!/bin/bash
# pgregent-hook: prepare
. {scripts}/common.sh
if [[ $PGREGENT_EVENT == prepare ]]; then
    if [[ $PGREGENT_NEXT_EVENT == pause ]]; then
        sleep 0.7
        ! grep -q PAUSE {pooler.host.directory}/pgbouncer.log || echo "too late" >>{events}
    fi
    await_event
    [[ $PGREGENT_EVENT != switch ]] || {{ echo lost >>{events} && exit 1; }}
fi
{note}
""")
    hooks = {name: {"name": name, "command": str(scripts / name), "events": ["pause", "switch"], "run_on": "every"}
             for name in ("own", "slow")}
    for name in hooks:
        (scripts / name).chmod(0o755)
    group = Controllers(lab, keeps_journal=False, agents=True, raft={"election_timeout": "3s"},
                        hooks=[{**pooler.hook(), "run_on": "every"}, hooks["own"]])
    group["c3"].config["hooks"] = [hooks["slow"], hooks["own"]]
    group.start()
    group.apply(*servers, switchover={"deadline": "60s", "pause_deadline": "30s"})
    wait_for(group.is_whole, "all standbys stream", every=0.2)
    if group.leader() is not group["c1"]:
        group.transfer(group["c1"])
        wait_for(group.is_whole, "c1 has seen all standbys", every=0.2)
    client = connect(pooler.host, pooler.dsn())

    group.cli("switchover", CLUSTER, "--to", "pg2")
    assert who(client) == "pg2"
    assert "hook.output" not in group["c3"].log and "command.failed" not in group["c3"].log
    assert events.read_text().splitlines() == ["c3 pause", "lost", "c3 switch"]
    assert {line.split()[1] for line in events.with_suffix(".own").read_text().splitlines()} == {"pause", "switch"}
    for event in ("pause", "switch"):
        assert f"hook.prepared cluster=main hook=pgbouncer event={event}" in group["c2"].log
    assert ["hook.repeated" in member.log for member in group] == [False, False, True]
    group.stop()
