"""The pgbouncer hook in production set-ups. It runs as an unprivileged user unless a test says otherwise."""
import concurrent.futures
import os
import shutil
import signal
import types

import psycopg2
import pytest
import yaml

from fronts import USER, Hook, connect, edit, example, fixture_front, fixture_trio, is_cut, who  # noqa: F401
from lab import postgres
from lab.frontends import PgBouncer
from lab.hosts import wait_for

WILDCARD = "* = host=10.0.1.1 port=5432\n"
READ_POOL = "app_ro = host=10.0.1.2 port=5432 dbname=app\n"


def start(front, trio, entries=None, user=USER, **settings):
    """A PgBouncer with @entries as its databases file, and its hook."""
    pooler = PgBouncer(front, trio[0], owner=USER, **{"query_wait_timeout": 15, **settings})
    hook = Hook(front, "pgbouncer", pooler.hook(local=True)["env"], user)
    if entries:
        pooler.databases.write_text(entries)
        pooler.console("RELOAD")
        if "app_ro" in entries:
            hook.env["PGBOUNCER_READONLY"] = "app_ro"
    return pooler, hook


def client(pooler, dbname="app", **options):
    return connect(pooler.host, pooler.dsn(dbname=dbname), **options)


def count_waiting(pooler, *directories):
    return sum(row[3] for directory in directories or [None] for row in pooler.console("SHOW POOLS", directory))


def assert_held_and_moved(pooler, hook, trio, clients, *directories):
    """A switchover to pg2 holds every one of @clients and then moves it."""
    pg1, pg2, pg3 = trio
    hook("pause", 2, pg1, pg2, pg3)
    with concurrent.futures.ThreadPoolExecutor(len(clients)) as threads:
        answers = [threads.submit(who, connection) for connection in clients]
        wait_for(lambda: count_waiting(pooler, *directories) == len(clients), "all clients wait", 10)
        hook("switch", 2, pg2, pg3)
        assert {answer.result() for answer in answers} == {"pg2"}
    hook("resume", 2, pg2, pg3)


def test_a_guarded_hook_shares_its_epochs_and_takes_them_only_as_numbers(trio, front):
    pooler, hook = start(front, trio)
    hook.env["PGREGENT_GUARDED"] = "1"
    assert hook("check", 1, *trio) == "" and not list(pooler.databases.parent.glob("*.epoch"))
    pooler.databases.chmod(0o660)
    assert hook("check", 1, *trio) == ""
    served, moved = sorted(pooler.databases.parent.glob("*.epoch"))
    hook("switch", 2, *trio)
    assert [(path.read_text(), path.stat().st_mode & 0o060) for path in (served, moved)] == [("2\n", 0o060)] * 2
    served.write_text("held[$(echo >&2 evaluated)]\n")
    assert "evaluated" not in hook("check", 2, *trio) + hook("switch", 3, *trio)


def test_documented_example_works(trio, front):
    pooler, hook = start(front, trio, example("pgbouncer", "[databases]"))
    documented = yaml.safe_load(example("pgbouncer", "hooks:"))["hooks"][0]["env"]
    hook.env = {**documented, **{name: hook.env[name] for name in ("PGBOUNCER_ADMIN", "PGBOUNCER_INI")}}
    assert hook("check", 1, *trio) == ""
    assert "ERROR" not in (front.directory / "pgbouncer.log").read_text()  # The check is repeated all day.
    assert_held_and_moved(pooler, hook, trio, [client(pooler)])
    assert who(client(pooler, "app_ro")) == "pg3"
    assert "pgregent" not in pooler.databases.read_text()


@pytest.mark.main
def test_reader_neither_bars_a_switchover_nor_is_cut(trio, front):
    """As root, which can cut. The list of standbys changes, so PgBouncer marks the reader's connection as stale."""
    pooler, hook = start(front, trio, READ_POOL + WILDCARD, user="root")
    reader = client(pooler, "app_ro", autocommit=False)
    assert who(reader) == "pg2"
    assert_held_and_moved(pooler, hook, trio, [client(pooler), client(pooler, "postgres")])
    assert who(reader) == "pg2"


def test_clusters_share_an_entry_and_each_has_its_own_file(trio, front):
    pooler, hook = start(front, trio)
    files = {name: pooler.databases.with_name(f"{name}.ini") for name in ("main", "other")}
    for name, path in files.items():
        path.write_text(f"{name} = host={trio[0].address} port=5432 dbname=app\n")
        shutil.chown(path, USER, USER)
    pooler.databases.write_text("".join(f"%include {path}\n" for path in files.values()))
    pooler.console("RELOAD")
    hook.env["PGBOUNCER_INI"] = str(pooler.databases.with_name("{cluster}.ini"))
    assert_held_and_moved(pooler, hook, trio, [client(pooler, "main")])
    assert who(client(pooler, "other")) == "pg1"


def test_wildcard_before_a_named_entry_with_a_quoted_name(trio, front):
    pooler, hook = start(front, trio, WILDCARD + "named = host=10.0.1.1 dbname=app\n")
    names = ["app", "named"]
    if "1.18" not in pooler.console("SHOW VERSION")[0][0]:  # It cannot parse such a name.
        pooler.databases.write_text(pooler.databases.read_text() + "'my app' = host=10.0.1.1 dbname=app\n")
        pooler.console("RELOAD")
        names.append("'my app'")
    assert hook("check", 1, *trio) == ""
    assert_held_and_moved(pooler, hook, trio, [client(pooler, name) for name in names])


def test_database_name_chosen_by_a_client_stays_a_name(trio, front):
    pooler, hook = start(front, trio, READ_POOL + WILDCARD)
    name = 'a"; SHUTDOWN; $(b)|'
    trio[0].sql('CREATE DATABASE "a""; SHUTDOWN; $(b)|"')
    wait_for(lambda: trio[1].sql("SELECT 1 FROM pg_database WHERE datname = %s", [name]), "pg2 has the database")
    assert_held_and_moved(pooler, hook, trio, [client(pooler, f"'{name}'")])


def test_odd_names_of_databases_and_refused_logins_bar_nothing(trio, front):
    """`*` lists the name of a refused login too."""
    pg2 = trio[1]
    names = ["ERROR:  admin access needed", "x\npsql:<stdin>:1: ERROR:  admin access needed\n", '\n@CONFIG\n","\n\n',
             "--wait 1\n\\q\n\\x41%s", "a\x1fb\x1ec\r", "n" * 63]
    pooler, hook = start(front, trio, READ_POOL + "* = host=10.0.1.1 dbname=app\n")
    for name in ("ERROR:  RELOAD failed", '"' * 40, "-" * 63, b"\xff\xfe", "@SERVERS", "]$(exit)"):
        assert front.run([postgres.program("psql"), "-Xw", "-h", front.address, "-p", str(pooler.port), "-U", "nobody",
                          "-d", name], errors="replace").returncode == 2
    with front.network():
        clients = [psycopg2.connect(pooler.dsn(), dbname=name) for name in names]
    for connection in clients:
        connection.autocommit = True
    assert hook("check", 1, *trio) == ""
    assert_held_and_moved(pooler, hook, trio, clients)
    hook("pause", 3, pg2)
    pooler.console("RESUME \"x\npsql:<stdin>:1: ERROR:  admin access needed\n\"")  # So the hook's own RESUME fails.
    assert hook("resume", 3, pg2) == ""
    assert {who(connection) for connection in clients} == {"pg2"}


def test_thousand_databases_are_all_held_in_few_sessions(trio, front):
    pg1, pg2, pg3 = trio
    pooler, hook = start(front, trio, "".join(
        f"t{number} = host=10.0.1.1 dbname=app\nt{number}_ro = host=10.0.1.2 dbname=app\n" for number in range(1000)))
    hook.env["PGBOUNCER_READONLY_SUFFIX"] = "_ro"
    clients = [client(pooler, name) for name in ("t0", "t500", "t999")]

    def count_logins():
        return (front.directory / "pgbouncer.log").read_text().count("login attempt: db=pgbouncer")

    def list_paused():
        return {row[0] for row in pooler.console("SHOW DATABASES") if row[-2]}

    assert hook("check", 1, *trio) == ""
    assert_held_and_moved(pooler, hook, trio, clients)
    assert "ERROR" not in (front.directory / "pgbouncer.log").read_text()
    before = count_logins()
    hook("hold", 3, pg2, PGREGENT_FAILOVER=1, PGBOUNCER_HOLD_SECONDS=300)
    wait_for(lambda: (front.directory / "pgbouncer.log").read_text().count("PAUSE 't") == 2000, "all are paused again")
    assert count_logins() - before <= 8
    assert list_paused() == {f"t{number}" for number in range(1000)}
    hook("switch", 3, pg3, pg1)
    assert not list_paused()
    wait_for(lambda: front.pids() == [pooler.process.pid], "the watchdog has ended")
    assert (who(client(pooler, "t7")), who(client(pooler, "t7_ro"))) == ("pg3", "pg1")


def test_check_overlooks_an_entry_that_the_agent_is_just_adding(trio, front):
    pooler, hook = start(front, trio)
    with pooler.databases.open("a") as file:
        file.write("# BEGIN pgregent databases\nnew = host=10.0.1.1\n# END pgregent databases\n")
    assert hook("check", 1, *trio) == ""


def test_paused_database_is_resumed_after_pgbouncer_has_hidden_it(trio, front):
    pg1, pg2, _ = trio
    pooler, hook = start(front, trio, READ_POOL + WILDCARD)
    leaving = client(pooler)
    hook("pause", 2, pg1, pg2)
    leaving.close()
    wait_for(lambda: "app" not in [row[0] for row in pooler.console("SHOW DATABASES")], "the idle database is hidden")
    hook("resume", 2, pg1, pg2)
    assert who(client(pooler)) == "pg1"


@pytest.mark.parametrize("entries", [None, WILDCARD], ids=["named", "wildcard"])
def test_session_pooling_holds_new_clients_and_does_not_wait_for_open_sessions(trio, front, entries):
    pg1, pg2, _ = trio
    pooler, hook = start(front, trio, entries, pool_mode="session")
    idle, late = client(pooler), client(pooler)
    assert who(idle) == "pg1"
    assert hook("check", 1, pg1).startswith("warning: PgBouncer uses session pooling")
    assert "session pooling" in hook("pause", 2, pg1)
    hook("resume", 2, pg1)
    assert who(idle) == "pg1"  # A rollback costs it nothing.
    hook("pause", 3, pg1)
    with concurrent.futures.ThreadPoolExecutor() as threads:
        answer = threads.submit(who, late)
        wait_for(lambda: count_waiting(pooler) == 1, "the new client waits")
        hook("switch", 3, pg2)
        assert answer.result() == "pg2"


def test_every_process_on_a_shared_port_is_moved(trio, front):
    pg1, _, pg3 = trio
    pooler, hook = start(front, trio, so_reuseport=1)
    assert hook("check", 1, pg1) == ""  # One process is fine.
    directories = [front.directory, pooler.add_process("second"), pooler.add_process("third")]
    for event in ("check", "pause", "switch"):
        assert "so_reuseport" in hook(event, 1, pg1, expect=2)
    some = f"{directories[0]} {directories[1]} {directories[1]}/"
    assert "the hook reaches 2" in hook("check", 1, pg1, expect=2, PGBOUNCER_SOCKETS=some)
    hook.env["PGBOUNCER_SOCKETS"] = f"{directories[0]} {directories[1]} {directories[2]}/.s.PGSQL.{pooler.port}"
    assert hook("check", 1, pg1) == ""
    clients = [connect(front, postgres.dsn(directory, pooler.port, "app", "app")) for directory in directories]
    assert_held_and_moved(pooler, hook, trio, clients, *directories)

    clients[1].autocommit = False
    who(clients[1])
    assert "transaction" in hook("pause", 3, trio[1], expect=1, PGREGENT_DEADLINE_MS=3000)
    assert (who(clients[0]), who(clients[2])) == ("pg2", "pg2")  # They had paused, and were released.

    pooler.stop()
    assert str(directories[0]) in hook("switch", 4, pg3, expect=1)
    assert who(clients[2]) == "pg3"


def test_error_in_pgbouncer_ini_leaves_no_client_paused(trio, front):
    pg1, pg2, _ = trio
    pooler, hook = start(front, trio, WILDCARD)
    waiting, good = client(pooler), pooler.config.read_text()
    pooler.config.write_text("[databases]\noops\n" + good)  # The databases file is not reached.
    assert "cannot reload" in hook("pause", 2, pg1, expect=1)
    assert (who(waiting), pooler.databases.read_text()) == ("pg1", WILDCARD)

    pooler.config.write_text(good)
    hook("pause", 3, pg1)
    pooler.config.write_text("[databases]\noops\n" + good)
    assert 'does not send "*" to 10.0.1.2' in hook("switch", 3, pg2, expect=1)
    assert who(waiting) == "pg1"

    pooler.config.write_text(good)
    hook("pause", 4, pg2)
    pooler.config.write_text(good + "no_such_setting = 1\n")  # The routes load all the same.
    hook("switch", 4, pg2)
    assert who(waiting) == "pg2"


def test_failures_before_the_reload_release_clients_but_a_late_event_does_not(trio, front):
    pg1, pg2, _ = trio
    pooler, hook = start(front, trio)
    waiting = client(pooler)
    hook("pause", 2, pg1)
    hook("resume", 1, pg1, expect=2)
    with concurrent.futures.ThreadPoolExecutor() as threads:
        answer = threads.submit(who, waiting)
        wait_for(lambda: count_waiting(pooler) == 1, "the client still waits")
        pooler.databases.unlink()
        assert "cannot read" in hook("switch", 2, pg2, expect=1)
        assert answer.result() == "pg1"


def test_terminated_pause_releases_clients(trio, front):
    pooler, hook = start(front, trio)
    busy, waiting = client(pooler, autocommit=False), client(pooler)
    who(busy)
    process = hook.start("pause", 2, trio[0])
    wait_for(lambda: any(row[0] == "app" and row[-2] for row in pooler.console("SHOW DATABASES")), "PAUSE has arrived")
    os.killpg(process.pid, signal.SIGTERM)
    process.communicate()
    assert who(waiting) == "pg1"


def test_file_keeps_a_group_that_the_hook_is_not_in(trio, front):
    pg1, pg2, _ = trio
    pooler, hook = start(front, trio, "* = host=10.0.1.1     port=5432\n")
    shutil.chown(pooler.databases, USER, postgres.USER)
    pooler.databases.chmod(0o640)
    assert "overwritten in place" in hook("check", 1, pg1)
    assert_held_and_moved(pooler, hook, trio, [client(pooler)])
    assert (pooler.databases.group(), pooler.databases.read_text()) == (postgres.USER, "* = host=10.0.1.2 port=5432\n")
    shutil.chown(pooler.databases, postgres.USER, USER)
    assert "cannot rewrite" in hook("check", 2, pg2, expect=2)


def test_check_names_what_is_wrong(trio, front):
    pg1, pg2, _ = trio
    pooler, hook = start(front, trio)
    entries = pooler.databases.read_text()
    assert 'warning: PgBouncer sends "app" to 10.0.1.1:5432, not to pg2' in hook("check", 1, pg2)
    assert "PGBOUNCER_INI is not set" in hook("check", 1, pg1, expect=2, PGBOUNCER_INI="")
    assert 'no entry "ap"' in hook("check", 1, pg1, expect=2, PGBOUNCER_DATABASES="app ap")
    assert 'names "ro"' in hook("check", 1, pg1, PGBOUNCER_READONLY="ro")
    for line, complaint in [("%include more.ini", "line 2"), ("b = host=x junk", "line 2"), ("b = host=x", "%include")]:
        pooler.databases.write_text(f"{entries}{line}\n")
        assert complaint in hook("check", 1, pg1, expect=1 if complaint == "%include" else 2)
    pooler.databases.write_text(entries)
    hook("replicas", 5, pg1)
    assert "holds epoch 5" in hook("check", 1, pg1, expect=2)
    pooler.console("SET tcp_user_timeout = 2000")
    assert "tcp_user_timeout" in hook("check", 5, pg1)
    edit(pooler.config, "admin_users", "stats_users")
    pooler.console("RELOAD")
    assert "admin_users" in hook("check", 5, pg1, expect=1)
    pooler.stop()
    assert "Start PgBouncer" in hook("check", 5, pg1, expect=1)


def test_transaction_on_the_current_primary_is_never_cut(trio, front):
    """Before 1.24, every RELOAD marks all connections as stale unless TLS is disabled."""
    pooler, hook = start(front, trio, user="root", server_tls_sslmode="prefer")
    busy = client(pooler, autocommit=False)
    assert who(busy) == "pg1"
    assert hook("resume", 2, trio[0]) == ""
    assert who(busy) == "pg1"


def test_connection_to_an_old_primary_at_an_ipv6_address_is_cut(trio, front):
    relay = "TCP6-LISTEN:5432,bind=[::1],fork,reuseaddr"
    front.start(["socat", relay, f"TCP4:{trio[0].address}:5432"], log="relay")
    wait_for(lambda: who(connect(front, postgres.dsn("::1", 5432, "app", "app"))), "the relay listens")
    pooler, hook = start(front, trio, "app = host=::1\n", user="root")
    busy = client(pooler, autocommit=False)
    assert who(busy) == "pg1"
    assert hook("resume", 1, types.SimpleNamespace(name="pg1", address="::1")) == ""
    assert "closed a connection to the old primary at ::1" in hook("switch", 2, trio[1])
    with pytest.raises(psycopg2.OperationalError):
        who(busy)


def test_unprivileged_hook_frees_the_clients_of_a_silent_host_only(trio, front):
    """Each query is sent after the cut, so no keepalive would end its connection. pg2 leaves too, but is alive."""
    pg1, pg2, pg3 = trio
    pooler, hook = start(front, trio, "app = host=10.0.1.1\n" + READ_POOL + "lost_ro = host=10.0.1.1 dbname=app\n")
    hook.env["PGBOUNCER_READONLY"] += " lost_ro"
    reader, *caught = (client(pooler, name, autocommit=False) for name in ("app_ro", "app", "lost_ro"))
    assert [who(connection) for connection in (reader, *caught)] == ["pg2", "pg1", "pg1"]
    with concurrent.futures.ThreadPoolExecutor() as threads:
        front.lab.cut(front, pg1.host)
        try:
            lost = [threads.submit(who, connection) for connection in caught]
            assert "stays open" in hook("switch", 2, pg3)
            assert all(isinstance(query.exception(30), psycopg2.OperationalError) for query in lost)
            assert (who(reader), who(client(pooler)), who(client(pooler, "lost_ro"))) == ("pg2", "pg3", "pg3")
        finally:
            front.lab.heal()
            pooler.stop()


def test_console_is_reached_with_a_spare_password(trio, front):
    _, hook = start(front, trio)
    passfile = front.directory / "console.pgpass"
    passfile.write_text("*:*:*:pgregent:old\n# pgregent spare 20 - other\n"
                        f"# pgregent spare 10 - {postgres.password('pgregent')}\n")
    passfile.chmod(0o600)
    shutil.chown(passfile, USER)
    hook.env["PGBOUNCER_ADMIN"] = hook.env["PGBOUNCER_ADMIN"].partition("password=")[0] + f"passfile={passfile}"
    assert hook("check", 1, *trio) == ""


def test_read_pools_are_found_by_suffix_and_prefer_their_site(trio, front):
    pg1, pg2, pg3 = trio
    pooler, hook = start(front, trio, "app = host=10.0.1.1\nlogs_ro = dbname=logs_ro\nx_ro = dbname=app\n")
    hook.env.update(PGBOUNCER_READONLY_SUFFIX="_ro", PGBOUNCER_SITE="west", PGREGENT_REPLICA_SITES="pg2=east pg3=west")
    for standbys, hosts in [((pg2, pg3), pg3.address), ((pg2,), pg2.address), ((), pg1.address)]:
        hook("replicas", 1, pg1, *standbys)
        routes = {row[0]: row[1] for row in pooler.console("SHOW DATABASES")}
        assert (routes["x_ro"], routes["logs_ro"]) == (hosts, pg1.address)


def test_reader_on_a_standby_that_left_has_a_grace_period(trio, front):
    pg1, pg2, pg3 = trio
    pooler, hook = start(front, trio, READ_POOL + WILDCARD)
    hook.env.update(PGBOUNCER_DRAIN_SECONDS=3,
                    PGBOUNCER_SERVER_LOGIN=f"user=pgregent dbname=postgres password={postgres.password('pgregent')}")
    brief, endless, staying = (client(pooler, "app_ro", autocommit=False) for _ in range(3))
    hook("replicas", 1, pg1, pg3)
    assert who(staying) == "pg3"
    hook("replicas", 1, pg1, pg2)  # pg3 leaves, and is back in time.
    assert (who(brief), who(endless)) == ("pg2", "pg2")
    hook("replicas", 1, pg1, PGREGENT_REPLICAS=f"pg2=no..name:5432 pg3={pg3.address}:5432")
    assert not list(pooler.databases.parent.glob("*.leaving"))  # Nobody can tell who has left.
    hook("replicas", 1, pg1, pg3)
    assert who(brief) == "pg2"
    brief.commit()
    wait_for(lambda: is_cut(endless), "the grace period ends", every=0.1)
    assert (who(brief), who(staying)) == ("pg3", "pg3")


def test_a_guarded_pgbouncer_that_is_down_bars_nothing_and_starts_with_the_new_route(trio, front):
    pg1, pg2, pg3 = trio
    pooler, hook = start(front, trio)
    pooler.stop()
    assert "cannot use the console" in hook("check", 1, *trio, expect=1)
    hook.env["PGREGENT_GUARDED"] = "1"
    assert hook("check", 1, *trio).startswith("warning: PgBouncer on ")
    hook("pause", 2, pg1, pg2, pg3)
    hook("switch", 2, pg2, pg3)
    hook("resume", 2, pg2, pg3)
    pooler.start()
    assert who(client(pooler)) == "pg2"
    assert_held_and_moved(pooler, lambda event, _, *servers: hook(event, 3, *servers), trio, [client(pooler)])


def test_a_periodic_check_corrects_a_route_unless_its_controller_is_behind(trio, front):
    pg1, pg2, pg3 = trio
    pooler, hook = start(front, trio)
    assert "not to pg2" in hook("check", 2, pg2, pg3)
    assert who(client(pooler)) == "pg1"
    hook.env.update(PGREGENT_MAY_REROUTE="1", PGREGENT_GUARDED="1")
    assert "was corrected" in hook("check", 2, pg2, pg3)
    hook("check", 1, pg1, pg2, pg3, expect=2)
    assert who(client(pooler)) == "pg2"
    pooler.stop()
    hook("check", 3, pg3)
    pooler.start()
    assert who(client(pooler)) == "pg3"
