"""Hosts that release 0.2.0 has set up are upgraded, and hosts meet what is a little wrong on an ordinary day. The tests
of the latter share one installation, and each leaves it healthy."""
import concurrent.futures
import contextlib
import re
import resource
import socket

import psycopg2
import pytest

import pools
from lab.hosts import Lab
from lab.installation import POOLED_DSN, TOKEN, Installation, ask
from lab.waits import wait_for

pytestmark = pytest.mark.independent


def pids(machine):
    return machine.run(f"systemctl show -P MainPID {machine.unit} pgbouncer").split()


def agent_of(asked, machine):
    return next(node for node in asked.status()["nodes"] if node["name"] == machine.name).get("agent", {})


def wait_problem(asked, *words):
    def find():
        return any(all(word in str(problem) for word in words) for problem in asked.status()["problems"])

    wait_for(find, f"status reports {words}", every=0.5)


def kinds_since(site, before):
    return [recovery["kind"] for recovery in site.history() if recovery["id"] not in {each["id"] for each in before}]


@pytest.fixture(name="site", scope="module")
def fixture_site():
    with Lab() as lab:
        site = Installation(lab)
        site.client().stop()
        yield site
        verdict = site.verdict()
        assert verdict.sound, verdict


@pytest.mark.on_request
@pytest.mark.needs("release-0.2.0")
def test_hosts_of_the_previous_release_work_unchanged_and_are_converted(lab):
    site = Installation(lab, release="0.2.0")
    db1, db2, db3 = site.machines
    client = site.client()
    for machine in (db3, db2, db1):
        machine.upgrade_pgregent()
        machine.run("systemctl restart pgregentd pgregent-agent")
        site.wait_healthy()
        machine.run("systemctl is-active pgregent-barrier")
        if machine is db2:  # The old primary's agent and controller are still those of 0.2.0.
            site.make_primary(db2)
    site.make_primary(db3)
    assert "pooler" not in agent_of(db1, db1)

    for machine, command in ((db1, "init"), (db3, "join"), (db2, "join")):  # The primary's host is not the last.
        assert db3.sql("SELECT 1 FROM pg_proc WHERE proname = 'get_auth'", "app")
        running = [pids(each)[0] for each in site.machines]
        assert "RESTART PgBouncer" in machine.run(f"pgregent {command} --yes")
        site.wait_healthy()
        assert [pids(each)[0] for each in site.machines] == running
        if machine is db3:  # The leader has no password of the probe role, and two poolers refuse its own.
            db2.lead()
            wait_problem(db1, "pooler db3 cannot be tested")
            site.make_primary(db1)
            site.make_primary(db3)
    for machine in site.machines:
        password = machine.path("/etc/pgregent/pgpass").read_text().strip().rpartition(":")[2]
        for database in ("postgres", "pgbouncer"):
            assert re.search("login rejected|not allowed", pools.login(site, machine, "pgregent", database, password))
        assert "channel_binding: require" in machine.path("/etc/pgregent/pgregent.yaml").read_text()
    pools.check_nothing_is_in_the_databases(db3)
    pools.wait_login(site, "no such database: template1", "app", "template1")
    pools.wait_login(site, "authentication failed", "nobody")
    db3.sql("CREATE DATABASE later TEMPLATE template0")
    pools.wait_login(site, ("app", "later", "true"), "app", "later_ro")
    db1.run(f"psql -X '{POOLED_DSN}' -c \"COPY (SELECT repeat('x', 999) FROM generate_series(1, 30000)) TO STDOUT\""
            " | (sleep 4; wc -l) | grep -x 30000")  # The old timeout is gone.
    for machine, command in zip(site.machines, ("init", "join", "join")):
        assert "nothing to do" in machine.run(f"pgregent {command}")
        wait_for(lambda it=machine: agent_of(db1, it).get("pooler") == {"state": "open", "reason": None},
                 f"the agent of {machine.name} guards its pooler", every=0.5)
        assert machine.value("SHOW wal_sender_timeout") == "1min"
    db1.run("pgregent invite --bundle db4.json --name db4 --address 10.0.0.14")
    client.wait_write()
    before = site.history()
    site.restart(db3)  # The converted unit asks for a switchover.
    client.wait_write(other_than=db3.address)
    verdict = site.verdict()
    assert verdict.sound, verdict
    assert kinds_since(site, before) == ["switchover"]


@pytest.mark.on_request
def test_a_wal_limit_that_the_disk_cannot_hold_is_named_and_lowered(site):
    machine = site.machines[1]
    machine.run("sed -i -E '/max_slot_wal_keep_size/s/[0-9]+[MG]B/900TB/'"
                f" {machine.etc}/postgresql.conf /etc/pgregent/setup.json")
    machine.sql("SELECT pg_reload_conf()")
    wait_for(lambda: "max_slot_wal_keep_size is 943718400 MB" in machine.run("pgregent check main", expect=None),
             "check names the limit", every=1)
    assert "Set max_slot_wal_keep_size" in machine.run("pgregent join --yes")
    assert "900TB" not in machine.run(f"cat {machine.etc}/postgresql.conf")
    assert "nothing to do" in machine.run("pgregent join")


@pytest.mark.on_request
def test_a_stopped_primary_is_switched_over_and_stays_down_as_a_standby(site):
    old = site.wait_healthy(can_fail_over=True)
    other, third = site.others(old)
    before, client = site.history(), site.client(pooler=other)
    third.run("systemctl stop pgbouncer")  # Bars no switchover.
    with site.application.network():
        idle = psycopg2.connect(f"{POOLED_DSN} host={other.address}")
    idle.cursor().execute("SELECT 1")  # Nor does a transaction that stays open.
    with site.stopped(old), contextlib.closing(idle):
        client.wait_write(other_than=old.address)
        assert old.path(f"{old.data}/standby.signal").exists()
        wait_problem(other, f"PostgreSQL on {old.name} was stopped on purpose")
        wait_problem(other, f"PgBouncer on {third.name} is not running")
        assert old.run(f"systemctl is-active {old.unit}", expect=None).strip() == "inactive"
    third.run("systemctl start pgbouncer")
    assert site.wait_healthy() is not old
    assert kinds_since(site, before) == ["switchover"]
    assert client.failures() == []
    client.stop()


@pytest.mark.on_request
def test_a_stop_stays_a_switchover_when_a_pause_hook_runs_out_of_time(site):
    old, before = site.wait_healthy(can_fail_over=True), site.history()
    other = site.others(old)[0]
    hook = "/usr/lib/pgregent/hooks/pgbouncer"
    other.run(f"sed -i.kept '/^pause_sessions()/a sleep 5' {hook}")  # As on a busy host.
    with site.application.network():
        idle = psycopg2.connect(f"{POOLED_DSN} host={other.address}")
    idle.cursor().execute("SELECT pg_current_xact_id()")
    client = site.client(pooler=other)
    with site.stopped(old), contextlib.closing(idle):
        other.run(f"mv {hook}.kept {hook}")
        assert old.path(f"{old.data}/standby.signal").exists()
        client.wait_write(other_than=old.address)
    assert site.wait_healthy() is not old
    assert kinds_since(site, before) == ["switchover"]
    client.stop()


@pytest.mark.on_request
def test_a_restart_needs_neither_dbus_nor_a_controller_that_hangs(site):
    old, before = site.wait_healthy(can_fail_over=True), site.history()
    hung = next(machine for machine in site.others(old) if machine.name != old.status()["leader"])
    hung.run("systemctl kill --kill-whom=main --signal=STOP pgregentd")
    old.run(f"systemctl stop polkit dbus.service; systemctl restart {old.unit}")
    hung.run("systemctl kill --kill-whom=main --signal=CONT pgregentd")
    assert site.wait_healthy() is not old
    assert kinds_since(site, before) == ["switchover"]


@pytest.mark.on_request
@pytest.mark.parametrize("command", ["before-stop", "pg_ctlcluster"])
def test_a_server_that_its_unit_stops_after_pg_ctl_restart_is_started_again(site, command):
    """The new postmaster is up just before that stop command."""
    standby = site.others(site.wait_healthy())[0]
    drop_in = f"/etc/systemd/system/{standby.unit}.service.d/pgregent.conf"
    gate = 'ExecStop=/bin/sh -c "touch /run/reached; until rm /run/started; do sleep 0.1; done; rm /run/reached"'
    pg_ctl = f"cd /; runuser -u postgres -- {standby.bin}/pg_ctl -D {standby.data} -l /var/log/postgresql/by-hand.log"
    standby.run(f"sed -i.kept '/{command}/i {gate}' {drop_in}; systemctl daemon-reload; {pg_ctl} stop")
    wait_for(lambda: standby.run("ls /run/reached"), "the unit is at that command")
    standby.run(f"{pg_ctl} restart; touch /run/started")
    wait_for(lambda: standby.run(f"systemctl is-active {standby.unit}"), "the unit runs again", timeout=25, every=0.5)
    standby.run(f"mv {drop_in}.kept {drop_in}; systemctl daemon-reload")
    site.wait_healthy()

    standby.run(f"{pg_ctl} stop")  # This one is meant.
    other = site.others(standby)[0]
    wait_for(lambda: standby.name not in str(other.status()["rule"]), "it has left the synchronous set", every=0.5)
    assert standby.run(f"systemctl is-active {standby.unit}", expect=None).strip() == "inactive"
    standby.run(f"systemctl start {standby.unit}")
    site.wait_healthy()


@pytest.mark.on_request
def test_a_rewind_does_not_cancel_the_start_of_an_old_primary(site):
    old, client = site.wait_healthy(can_fail_over=True), site.client()
    old.run(f"systemctl stop pgregent-agent; systemctl stop {old.unit}")
    client.wait_write(other_than=old.address)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        start = pool.submit(old.run, f"systemctl start {old.unit}")
        wait_for(old.path(f"{old.data}/postmaster.pid").exists, "the server is starting")
        old.run("systemctl start pgregent-agent")
        start.result()
    assert site.wait_healthy() is not old
    client.stop()


@pytest.mark.on_request
def test_poolers_follow_despite_a_misspelt_setting(site):
    old, client = site.wait_healthy(can_fail_over=True), site.client()
    poolers = [pids(machine)[1] for machine in site.machines]
    for machine in site.machines:
        machine.run("sed -i '/^# END pgregent settings/a max_client_con = 500' /etc/pgbouncer/pgbouncer.ini")
    old.run(f"systemctl restart {old.unit}")
    client.wait_write(other_than=old.address)
    site.wait_healthy()
    assert [pids(machine)[1] for machine in site.machines] == poolers
    for machine in site.machines:
        machine.run("sed -i '/^max_client_con =/d' /etc/pgbouncer/pgbouncer.ini; systemctl reload pgbouncer")
    client.stop()


@pytest.mark.on_request
def test_a_primary_with_a_syntax_error_in_its_settings_is_still_replaced(site):
    old, client = site.wait_healthy(can_fail_over=True), site.client()
    other = site.others(old)[0]
    old.run(f"echo 'work_mem = 64 MB' >{old.etc}/conf.d/typo.conf; kill -HUP $(head -1 {old.data}/postmaster.pid)")
    wait_problem(other, "there is an error in PostgreSQL's configuration files")
    site.kill_postmaster(old)
    client.wait_write(other_than=old.address, timeout=15)
    old.run(f"rm {old.etc}/conf.d/typo.conf")
    site.wait_healthy()
    client.stop()


@pytest.mark.on_request
def test_an_oom_kill_is_no_planned_stop(site):
    """The lab's systemd has no memory controller, so the test runs the stop command as systemd would."""
    primary = site.wait_healthy(can_fail_over=True)
    assert primary.run(f"systemctl show -P OOMPolicy {primary.unit}").strip() == "continue"
    said = primary.run(f"MAINPID=$(systemctl show -P MainPID {primary.unit}) SERVICE_RESULT=oom-kill"
                       " runuser -u postgres -- pgregent-agent --before-stop")
    assert "no planned stop" in said
    assert site.wait_healthy(can_fail_over=True) is primary


@pytest.mark.on_request
def test_a_lock_that_is_left_in_a_pool_is_named(site):
    primary = site.wait_healthy()
    ask(site.application, POOLED_DSN, "SELECT pg_advisory_lock(77)")
    with concurrent.futures.ThreadPoolExecutor() as threads:
        waiter = threads.submit(ask, site.application, site.dsn, "SELECT pg_advisory_lock(77)")
        try:
            fix = wait_for(lambda: re.search(r"SELECT pg_terminate_backend\(\d+\)", primary.run("pgregent check")),
                           "check names the holder", every=1)
            primary.sql(fix[0])
            waiter.result(10)
        finally:
            primary.sql("SELECT pg_terminate_backend(pid) FROM pg_locks WHERE locktype = 'advisory' AND objid = 77")
    assert "advisory" not in primary.run("pgregent check")


@pytest.mark.on_request
def test_the_agent_follows_a_moved_data_directory(lab):
    site = Installation(lab)
    db1, db2, _ = site.machines
    client = site.client()
    db2.run(f"systemctl stop {db2.unit}; install -d -o postgres /data; mv {db2.data} /data/main;"
            f" pg_conftool {db2.version} main set data_directory /data/main; systemctl start {db2.unit}")
    wait_problem(db1, f"PostgreSQL on db2 does not run in {db2.data}")
    db2.data = "/data/main"
    db2.run("pgregent join --yes")
    site.make_primary(db2)
    with site.without_power(db2):
        client.wait_write(other_than=db2.address)
    site.wait_healthy(can_fail_over=True)
    db1.run("pgregent check")
    assert "data_directory_moved" not in str(db1.status()["problems"])
    assert site.verdict().sound


@pytest.mark.on_request
@pytest.mark.parametrize("setting, hint", [("port = 5433", "It uses port 5433"),
                                           ("listen_addresses = localhost", "Check listen_addresses")],
                         ids=["port", "address"])
def test_a_server_that_listens_elsewhere_is_not_to_be_started(site, setting, hint):
    primary = site.wait_healthy(can_fail_over=True)
    standby = site.others(primary)[0]
    standby.run(f"echo '{setting}' >>{standby.etc}/postgresql.conf; systemctl restart {standby.unit}")
    try:
        wait_problem(primary, f"PostgreSQL on {standby.name} is running", hint)
        assert "Start PostgreSQL" not in primary.run("pgregent status")
    finally:
        standby.run(f"sed -i '$d' {standby.etc}/postgresql.conf; systemctl restart {standby.unit}")
    site.wait_healthy(can_fail_over=True)
    assert "server_unreachable" not in str(primary.status()["problems"])


@pytest.mark.on_request
def test_check_says_why_the_poolers_refuse_the_owner_of_a_database(site):
    primary = site.wait_healthy()
    primary.sql("CREATE ROLE shop LOGIN SUPERUSER; CREATE DATABASE shop OWNER shop")
    assert "role shop has SUPERUSER" in primary.run("pgregent check")
    primary.sql("ALTER ROLE shop NOSUPERUSER")
    assert "has SUPERUSER" not in primary.run("pgregent check")
    primary.sql("DROP DATABASE shop; DROP ROLE shop")


@pytest.mark.on_request
def test_status_says_why_the_poolers_have_disconnected_an_application(site):
    primary = site.wait_healthy()
    with site.application.network():
        connection = psycopg2.connect(site.pooled_dsn)
    with contextlib.closing(connection):
        primary.sql("ALTER ROLE app SUPERUSER")
        wait_problem(primary, "role_not_pooled", "role app")
    primary.sql("ALTER ROLE app NOSUPERUSER")
    wait_for(lambda: "role_not_pooled" not in str(primary.status()), "the warning ends", every=0.5)
    site.client().stop()


@pytest.mark.on_request
def test_the_first_pooler_has_room_for_a_fleet_of_clients(site):
    site.wait_healthy()
    resource.setrlimit(resource.RLIMIT_NOFILE, 2 * (resource.getrlimit(resource.RLIMIT_NOFILE)[1],))
    first = site.machines[0]
    with contextlib.ExitStack() as stack:
        with site.application.network():
            for _ in range(2000):
                stack.enter_context(socket.create_connection((first.address, 6432)))
        assert ask(site.application, f"{site.pooled_dsn} host={first.address}", "SELECT true")


@pytest.mark.on_request
def test_a_promotion_during_a_pause_is_named_and_can_be_undone(site):
    primary, client = site.wait_healthy(can_fail_over=True), site.client()
    promoted = site.others(primary)[0]
    primary.run("pgregent pause --reason work")
    promoted.sql("SELECT pg_promote()")
    client.wait_write()
    client.stop()
    with site.stopped(primary):
        wait_problem(promoted, "primary_down")
        assert f"To keep {primary.name}, have it running" in promoted.run("pgregent status")
    primary.run("pgregent resume")
    assert site.wait_healthy(can_fail_over=True) is primary
    site.make_primary(promoted)  # It has kept nothing of its own timeline.


@pytest.mark.on_request
def test_a_token_is_replaced_although_its_service_ends_just_before_it_is_stopped(site):
    db1 = site.machines[0]
    db1.run("pgregent invite")
    db1.run("cat >/root/late; chmod 755 /root/late; cp /usr/bin/systemctl /usr/lib/systemctl;"
            " mount --bind /root/late /usr/bin/systemctl",
            '#!/bin/sh\ncase "$*" in\n"is-active pgregent-invite") exit 0 ;;\n'
            '"stop pgregent-invite") touch /root/ended; /usr/lib/systemctl "$@" ;;\n'
            'esac\nexec /usr/lib/systemctl "$@"\n')
    try:
        assert TOKEN.search(db1.run("pgregent invite")) and db1.path("/root/ended").exists()
    finally:
        db1.run("umount --lazy /usr/bin/systemctl; pgregent invite --revoke")


@pytest.mark.on_request
def test_the_locks_of_a_dead_client_are_released(site):
    """On each route one client dies while idle, one before its answer is sent, and one after it has stopped reading.
    A live one pauses in reading."""
    primary, host = site.wait_healthy(), site.lab.host("doomed", "10.0.3.2")
    routes = (site.dsn, POOLED_DSN)
    locks = "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND objid = 78"
    copy = "COPY (SELECT repeat(chr(120), 999) FROM generate_series(1, 30000)) TO STDOUT"
    readers = [primary.start(f"psql -X '{dsn}' -c '{copy}' | (sleep 40; wc -l)") for dsn in routes]
    with contextlib.ExitStack() as stack, concurrent.futures.ThreadPoolExecutor() as threads:
        with host.network():
            cursors = [stack.enter_context(contextlib.closing(psycopg2.connect(dsn))).cursor() for dsn in 2 * routes]
        for dsn in routes:
            host.start(["sh", "-c", f"psql -X '{dsn}' -c BEGIN -c 'SELECT pg_advisory_xact_lock_shared(78)'"
                        f" -c '{copy}' | sleep infinity"], log="reader")
        wait_for(lambda: len(re.findall(r"backoff:[2-9]", "".join(
            machine.run(f"ss -ti dst {host.address}") for machine in site.machines))) == 2, "both windows are closed")
        for cursor, seconds in zip(cursors, (0, 0, 3, 3)):
            threads.submit(cursor.execute, f"SELECT pg_advisory_xact_lock_shared(78), pg_sleep({seconds})")
        wait_for(lambda: primary.value(locks) == 6, "all have the lock")
        site.lab.isolate(host)
        wait_for(lambda: primary.value(locks) == 0, "their sessions have ended", timeout=40, every=0.5)
    host.kill()
    assert [reader.communicate()[0].strip() for reader in readers] == ["30000"] * 2


@pytest.mark.on_request
def test_a_dropped_database_postgres_comes_back(lab):
    site = Installation(lab)
    db1, db2, _ = site.machines
    client = site.client()
    db1.sql("DROP DATABASE postgres WITH (FORCE)", dbname="template1")
    wait_for(lambda: "their privileges" in db1.run("journalctl -u pgregent-agent"), "the agent's repair", every=0.5)
    site.wait_healthy(can_fail_over=True)
    site.make_primary(db2)
    client.wait_write(db2.address)
    assert site.verdict().sound


@pytest.mark.on_request
def test_a_replaced_pg_hba_conf_is_no_outage_and_gets_its_lines_back(lab):
    site = Installation(lab)
    db1, db2, db3 = site.machines
    client = site.client()
    for machine in site.machines:
        machine.run(f"cat >{machine.etc}/pg_hba.conf; systemctl reload {machine.unit}",
                    "local all postgres peer\nhost app app 10.0.0.0/16 scram-sha-256\n")
    wait_for(lambda: {each["state"] for each in db1.status()["path"]["frontends"]} == {"untestable"},
             "the poolers refuse the probe", every=0.5)
    assert "NOT accepting" not in db1.run("pgregent status", expect=None)
    for machine, command in (db1, "init"), (db2, "join"), (db3, "join"):
        assert "Put back" in machine.run(f"pgregent {command} --yes")
    assert not client.failures()
    site.make_primary(db2)
    assert site.verdict().sound


@pytest.mark.on_request
def test_a_node_that_lacks_a_locale_is_named_and_not_promoted(lab):
    site = Installation(lab)
    db1, db2, db3 = site.machines
    for machine in db1, db3:
        machine.run("cp -r /usr/lib/locale/C.utf8 /usr/lib/locale/xx_XX.utf8")
    db1.sql("CREATE DATABASE shop TEMPLATE template0 LOCALE 'xx_XX.utf8'")
    site.wait_caught_up()
    lines = [line for line in db1.run("pgregent check").splitlines() if "xx_XX.utf8" in line]
    assert [name for name in ("db1", "db2", "db3") if name in " ".join(lines)] == ["db2"], lines
    assert "xx_XX.utf8" in db1.run("pgregent status") and db1.status()["failover_ready"]["ready"]
    assert "xx_XX.utf8" in db1.run("pgregent switchover --to db2", expect=3)
    with site.without_power(db1):
        assert wait_for(lambda: {db3.status()["primary"]} - {"db1", None}, "a failover", every=0.5) == {"db3"}
        assert db3.value("SELECT 1", dbname="shop") == 1

    site.wait_healthy()
    db3.sql("UPDATE pg_database SET datcollate = 'nowhere', datctype = 'nowhere' WHERE datname = 'shop'")
    site.wait_caught_up()
    db3.run("pgregent check")
    site.make_primary(db2)  # It is no worse than the primary now.


@pytest.mark.on_request
def test_a_copy_under_a_standbys_name_stops_counting(site):
    old, client = site.wait_healthy(can_fail_over=True), site.client()
    standby, copy = site.others(old)
    name = old.value(f"SELECT application_name FROM pg_stat_replication WHERE client_addr = '{standby.address}'"
                     " AND sync_priority > 0")
    source = (f"host={old.address} application_name={name} user=pgregent_replicator"
              " passfile=/etc/pgregent/replication.pgpass")
    copy.run("install -d -o postgres /tmp/copy; systemd-run --unit copy --uid postgres -p Restart=always"
             f" -p StartLimitIntervalSec=0 {copy.bin}/pg_receivewal --no-loop --synchronous -D /tmp/copy -d '{source}'")
    try:
        wait_problem(old, f"a server at {copy.address} acknowledges commits under the name of standby {standby.name}")
        client.wait_write(other_than=old.address)
        new = site.wait_healthy(can_fail_over=True)
        assert name not in new.value("SHOW synchronous_standby_names")
        assert "standby_impersonated" not in str(new.status()["problems"]) and not client.failures()
    finally:
        copy.run("systemctl stop copy; rm -r /tmp/copy")
    client.stop()


@pytest.mark.on_request
def test_config_names_a_stale_pooler_although_the_version_needs_a_restart(site):
    primary = site.wait_healthy(can_fail_over=True)
    stale = site.others(primary)[0]
    stale.run("sed -i '/^# END pgregent settings/a max_client_con = 500' /etc/pgbouncer/pgbouncer.ini")
    for number, option in (900, ""), (901, "--restart"):
        output = primary.run(f"pgregent config set {option} pgbouncer.max_client_conn={number}"
                             f" max_files_per_process={number}", expect=1)
        assert f"PgBouncer on {stale.name} does not" in output
        assert ("also waits for a restart" in output) == (not option)
    stale.run("sed -i '/^max_client_con =/d' /etc/pgbouncer/pgbouncer.ini")
    site.wait_healthy()


def test_every_read_pool_leaves_the_standbys_that_are_stopped(site):
    """Only the leader hears of a planned stop, and each host's controller runs the hook for its own pooler."""
    primary = site.wait_healthy(can_fail_over=True)

    def list_servers(machine):
        return re.search(r"^app_ro = host=(\S+)", machine.path("/etc/pgbouncer/pgregent/databases.ini").read_text(),
                         re.MULTILINE)[1]

    first, last = site.others(primary)
    with site.stopped(first):
        assert not any(first.address in list_servers(machine) for machine in site.machines)
        with site.stopped(last):
            assert {list_servers(machine) for machine in site.machines} == {primary.address}
            assert ask(site.application, f"{POOLED_DSN} dbname=app_ro", "SELECT host(inet_server_addr())") == (
                primary.address)
    site.wait_healthy(can_fail_over=True)


def test_a_pooler_closes_while_its_controller_misses_a_switchover(site):
    old = site.wait_healthy(can_fail_over=True)
    new, deaf = site.others(old)
    client = site.client(first=deaf)
    with site.without_controller(deaf):
        wait_for(lambda: new.status()["leader"] in (old.name, new.name), "a live controller leads", every=0.5)
        wait_for(lambda: not all(each["up"] for each in new.status()["controllers"]), "it is missed", every=0.5)
        new.run(f"pgregent switchover main --to {new.name} --yes --wait")
        client.wait_write(new.address)
        wait_problem(new, f"PgBouncer on {deaf.name} is closed", f"it leads to {old.name}")
        with pytest.raises(psycopg2.OperationalError, match="Connection refused"):
            ask(site.application, f"{POOLED_DSN} host={deaf.address}", "SELECT 1")
    assert site.wait_healthy() is new
    client.stop()


@pytest.mark.on_request
def test_programs_that_cannot_start_again_show_their_own_errors(site):
    primary = site.wait_healthy()
    standby, other = site.others(primary)
    site.kill_postmaster(other)
    other.run(f": >{other.data}/postmaster.pid; chown postgres {other.data}/postmaster.pid")
    site.wait_healthy()

    standby.run(f"echo \"shared_preload_libraries = 'misspelt'\" >{standby.etc}/conf.d/typo.conf;"
                "echo 'no_such_setting' >>/etc/pgbouncer/pgbouncer.ini")
    site.kill_postmaster(standby)
    site.kill_pooler(standby)
    wait_problem(primary, f"PostgreSQL on {standby.name} has crashed and does not start", '"misspelt"')
    wait_problem(primary, f"PgBouncer on {standby.name} does not start", "syntax error in configuration")
    wait_for(lambda: standby.run("systemctl is-failed pgbouncer"), "systemd gives up", every=0.5)
    standby.run(f"rm {standby.etc}/conf.d/typo.conf; sed -i '$d' /etc/pgbouncer/pgbouncer.ini;"
                "systemctl reset-failed pgbouncer; systemctl start pgbouncer")
    assert site.wait_healthy() is primary  # The agent's next attempt.


@pytest.mark.on_request
def test_a_crashed_primary_is_started_again_when_no_controller_runs(site):
    primary = site.wait_healthy()
    client = site.client()
    for machine in site.machines:
        machine.run("systemctl stop pgregentd")
    site.kill_postmaster(primary)
    client.wait_write(primary.address)
    for machine in site.machines:
        machine.run("systemctl start pgregentd")
    assert site.wait_healthy() is primary
    client.stop()


def test_hosts_that_shut_down_together_keep_their_roles(site):
    """The primary's host boots only when the others could have replaced it."""
    primary, before = site.wait_healthy(can_fail_over=True), site.history()
    others = site.others(primary)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        list(pool.map(lambda machine: machine.run("systemctl start --job-mode=replace-irreversibly lab-down.target"),
                      site.machines))
    for machine in site.machines:
        machine.power_off()
    site.lab.heal()
    for machine in others:
        machine.power_on()
    wait_problem(others[0], "its host may still be booting")
    primary.power_on()
    assert site.wait_healthy() is primary
    assert kinds_since(site, before) == []
