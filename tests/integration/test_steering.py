"""On hosts from `init` the agent holds, routes and resumes PgBouncer's clients, and the script stands in for it."""
import contextlib
import json
import socket

import psycopg2
import pytest

from lab.hosts import Lab
from lab.installation import POOLED_DSN, Installation, with_hosts
from lab.waits import wait_for

pytestmark = pytest.mark.independent

ROUTES = "/etc/pgbouncer/pgregent/databases.ini"
DONE = {"code": 0, "output": ""}
KILL, STOP, CONTINUE = (f"systemctl kill --kill-whom=main --signal={name} pgregent-agent"
                        for name in ("KILL", "STOP", "CONT"))


@pytest.fixture(name="installation", scope="module")
def fixture_installation():
    with Lab() as lab:
        site = Installation(lab)
        for machine in site.machines:  # For script_logins().
            machine.run("sed -i 's/^log_connections = 0/log_connections = 1/' /etc/pgbouncer/pgbouncer.ini"
                        " && systemctl reload pgbouncer")
        yield site


@pytest.fixture(name="site")
def fixture_site(installation):
    installation.wait_healthy(can_fail_over=True)
    for machine in installation.machines:
        wait_steering(installation, machine)
    return installation


def standby(site):
    return site.others(site.wait_healthy())[-1]


def show(machine, table):
    output = machine.run(f"cd /; runuser -u postgres -- psql -XA -p 6432 -U pgbouncer pgbouncer -c 'SHOW {table}'")
    titles, *rows = (line.split("|") for line in output.splitlines()[:-1])
    return [dict(zip(titles, row)) for row in rows]


def paused(machine):
    return {row["name"] for row in show(machine, "DATABASES") if row["paused"] != "0"}


def setting(machine, key):
    return next(row["value"] for row in show(machine, "CONFIG") if row["key"] == key)


def script_logins(site):
    return [machine.path("/var/log/postgresql/pgbouncer.log").read_text().count("user=pgregent_console")
            for machine in site.machines]


def count_renewals(site):
    return [machine.run("journalctl -q -u pgregent-agent").count("pools.renewed") for machine in site.machines]


def variables(site, event, **others):
    """As the controllers would set them now."""
    status = site.machines[0].status()
    primary = next(machine for machine in site.machines if machine.name == status["primary"])
    return {"PGREGENT_EVENT": event, "PGREGENT_CLUSTER": "main", "PGREGENT_EPOCH": str(status["epoch"]),
            "PGREGENT_DEADLINE_MS": "30000", "PGREGENT_PRIMARY_NAME": primary.name,
            "PGREGENT_PRIMARY_HOST": primary.address, "PGREGENT_PRIMARY_PORT": "5432",
            "PGREGENT_REPLICAS": " ".join(f"{each.name}={each.address}:5432" for each in site.others(primary)),
            "PGBOUNCER_INI": ROUTES, "PGBOUNCER_READONLY_SUFFIX": "_ro", **others}


@contextlib.contextmanager
def offering(machine, request):
    """Stands in for its controller. Gives the function that waits for the answer, which is None if there is none."""
    with machine.host.network():
        connection = socket.socket(socket.AF_UNIX)
    with connection, connection.makefile() as lines:
        connection.settimeout(60)
        connection.connect(f"\0pgregent:{ROUTES}")
        connection.sendall(f"{json.dumps(request)}\n".encode())
        yield lambda: next(filter(None, map(json.loads, lines)), None)


def offer(machine, request):
    with offering(machine, request) as answer:
        return answer()


def wait_steering(site, machine):
    check = variables(site, "check", PGREGENT_CHECK_PERIODIC="1")
    wait_for(lambda: offer(machine, check) == DONE, f"the agent of {machine.name} steers",
             timeout=90, every=0.5, tolerates=(ConnectionError,))


def pause_request(site, machine, event, seconds):
    """One that is not late, and that lasts for @seconds."""
    machine.path(f"{ROUTES}.main.moved.epoch").write_text("0\n")
    return variables(site, event, PGREGENT_FAILOVER="1", PGBOUNCER_HOLD_SECONDS=str(seconds),
                     PGREGENT_SWITCHOVER_DEADLINE_MS=str(seconds * 500))


@contextlib.contextmanager
def transactions(site, machine, count=1):
    with contextlib.ExitStack() as stack:
        for _ in range(count):
            with site.application.network():
                connection = psycopg2.connect(f"{with_hosts(POOLED_DSN, [machine])} connect_timeout=20")
            stack.enter_context(contextlib.closing(connection)).cursor().execute("SELECT 1")
        yield


def test_a_switchover_and_a_failover_need_no_script(site):
    old = site.wait_healthy()
    logins = script_logins(site)
    clients = [site.client(pooler=machine) for machine in site.machines]
    renewals = count_renewals(site)
    site.switch_over(old)
    for client in clients:
        client.wait_write(other_than=old.address)
        assert not client.failures()

    old = site.wait_healthy(can_fail_over=True)
    assert count_renewals(site) == renewals  # One could abort a login to the new primary.
    site.kill_postmaster(old)
    for client in clients:
        client.wait_write(other_than=old.address)
    assert site.verdict().sound
    assert script_logins(site) == logins
    for machine in site.machines:
        assert "queueing clients" in machine.run("journalctl -q -u pgregentd")
        assert not paused(machine) and setting(machine, "server_login_retry") != "0"
        assert setting(machine, "log_connections") == "1"


@pytest.mark.on_request
def test_a_typo_in_the_settings_harms_no_client(site):
    machine = standby(site)
    client = site.client(pooler=machine)
    machine.run(r"sed -i 's/^\[pgbouncer\]/&\npool_mod = transaction/' /etc/pgbouncer/pgbouncer.ini")
    old = site.wait_healthy()
    site.switch_over(old)
    client.wait_write(other_than=old.address)
    assert not client.failures()
    site.client(pooler=machine).wait_write()
    assert setting(machine, "client_tls_sslmode") == "require"
    assert setting(machine, "conffile") == "/etc/pgbouncer/pgbouncer.ini"
    wait_for(lambda: "pool_mod" in machine.run("pgregent check", expect=None), "check names the typo", every=0.5)
    assert "pooler-reload" in machine.run("ls /run/pgregent-agent")
    machine.run("sed -i '/^pool_mod =/d' /etc/pgbouncer/pgbouncer.ini")
    wait_for(lambda: "pooler-reload" not in machine.run("ls /run/pgregent-agent"),
             "the reload that the typo has held up is done", every=0.2)


@pytest.mark.on_request
def test_a_late_event_changes_nothing_and_a_repeated_one_does_not_reload(site):
    site.switch_over(site.wait_healthy())
    machine = standby(site)
    wait_for(lambda: offer(machine, variables(site, "switch")) == DONE, "the routes are final")
    routes, log = machine.path(ROUTES).read_text(), machine.path("/var/log/postgresql/pgbouncer.log")
    reloads, epoch = log.read_text().count("RELOAD command"), machine.status()["epoch"]
    earlier = {"PGREGENT_EPOCH": str(epoch - 1), "PGREGENT_PRIMARY_HOST": machine.address}
    for request, words in ((variables(site, "switch", **earlier), "outdated event"),
                           (variables(site, "replicas", **earlier), "outdated event"),
                           (variables(site, "hold", PGREGENT_FAILOVER="1"), "late pause"),
                           (variables(site, "pause", PGREGENT_SWITCHOVER_DEADLINE_MS="45000"), "late pause")):
        assert offer(machine, request) == {"script": request["PGREGENT_EVENT"], "reason": "the event is late"}
        assignments = " ".join(f"{name}='{value}'" for name, value in request.items())
        assert words in machine.run(f"cd /; runuser -u pgregent -- env {assignments} PGBOUNCER_ADMIN=port=6432"
                                    " /usr/lib/pgregent/hooks/pgbouncer", expect=2)
    assert offer(machine, variables(site, "resume"))["code"] == 0
    assert offer(machine, variables(site, "hold"))["code"] == 1  # The primary answers.
    assert (machine.path(ROUTES).read_text(), paused(machine)) == (routes, set())
    assert log.read_text().count("RELOAD command") == reloads

    # A request that has waited for a stopped agent comes after whatever the script has done instead.
    machine.run(STOP)
    with offering(machine, variables(site, "replicas", PGREGENT_REPLICAS="late=10.0.0.99:5432")):
        pass
    machine.run(CONTINUE)
    wait_steering(site, machine)
    assert machine.path(ROUTES).read_text() == routes


@pytest.mark.on_request
@pytest.mark.parametrize("event, is_blocked", [("hold", False), ("pause", False), ("pause", True)])
def test_an_agent_that_dies_or_stops_leaves_no_client_paused(site, event, is_blocked):
    machine = standby(site)
    for fault, seconds in ((KILL, 600), ("systemctl kill --signal=KILL pgregent-agent", 600), (STOP, 8)):
        request = pause_request(site, machine, event, seconds)
        with transactions(site, machine, is_blocked), offering(machine, request) as answer:
            assert is_blocked or answer()["code"] == 0
            wait_for(lambda: paused(machine) == {"app", "postgres"}, "the write pools are paused", every=0.1)
            machine.run(fault)
            wait_for(lambda: not paused(machine), f"the clients go on after {fault}", timeout=20, every=0.2)
        machine.run(CONTINUE, expect=None)
        wait_steering(site, machine)
        wait_for(lambda: not paused(machine), "nothing stays paused", timeout=5, every=0.2)


@pytest.mark.on_request
def test_a_hold_ends_with_its_controller_or_when_the_primary_answers(site):
    machine = standby(site)
    request = json.dumps(pause_request(site, machine, "hold", 600))
    controller = machine.start(f"""exec python3 -c 'import socket, sys
connection = socket.socket(socket.AF_UNIX)
connection.connect("\\0pgregent:{ROUTES}")
connection.sendall(sys.argv[1].encode() + b"\\n")
sys.stdin.read()' '{request}'""")
    wait_for(lambda: paused(machine), "the clients are held", every=0.1)
    controller.communicate()
    wait_for(lambda: not paused(machine), "they go on without the controller", timeout=10, every=0.1)

    log = machine.path("/var/log/postgresql/pgbouncer.log")
    resumes = log.read_text().count("RESUME 'app'")
    assert offer(machine, variables(site, "hold", PGREGENT_REFUSING="1", PGBOUNCER_HOLD_SECONDS="600"))["code"] == 0
    wait_for(lambda: log.read_text().count("RESUME 'app'") > resumes and not paused(machine),
             "they go on with the old primary", timeout=10, every=0.1)


@pytest.mark.on_request
def test_an_open_transaction_fails_the_pause(site):
    machine = standby(site)
    with transactions(site, machine):
        request = {**pause_request(site, machine, "pause", 600), "PGREGENT_DEADLINE_MS": "3000"}
        assert "did not pause within 3000 ms" in offer(machine, request)["output"]
        wait_for(lambda: not paused(machine), "the clients go on", timeout=10, every=0.1)
        assert offer(machine, {**request, "PGREGENT_PRIMARY_STOPPING": "1"})["code"] == 0
        assert "app" in paused(machine)
        assert offer(machine, variables(site, "resume"))["code"] == 0
        assert not paused(machine)


@pytest.mark.on_request
def test_the_script_stands_in_for_a_stopped_agent(site):
    old = site.wait_healthy()
    new, machine = site.others(old)
    client = site.client(pooler=machine)
    machine.run(STOP)
    try:
        site.switch_over(new)
        client.wait_write(new.address)
    finally:
        machine.run(CONTINUE)
    assert not client.failures()
    wait_steering(site, machine)
    site.wait_healthy(can_fail_over=True)
    site.switch_over(old)
    client.wait_write(old.address)
    assert not client.failures() and site.verdict().sound


@pytest.mark.on_request
def test_routes_grow_on_a_full_disk(site):
    machine = standby(site)
    hosts = [f"{'x' * 55}.{'y' * 59}.{number}.invalid" for number in range(10, 26)]
    longer = " ".join(f"n{number}={host}:5432" for number, host in enumerate(hosts))
    hold, switch = pause_request(site, machine, "hold", 600), variables(site, "switch", PGREGENT_REPLICAS=longer)
    right = variables(site, "replicas")
    machine.run("systemctl stop pgregentd")  # It would correct the routes.
    with site.full_disk(machine):
        assert offer(machine, hold)["code"] == 0
        wait_for(lambda: paused(machine), "the clients are held", every=0.1)
        assert offer(machine, switch) == DONE
        assert machine.path(ROUTES).stat().st_size > 4096 and not paused(machine)
        assert {row["host"] for row in show(machine, "DATABASES") if row["name"] == "app_ro"} == {",".join(hosts)}
        assert offer(machine, right) == DONE
    machine.run("systemctl start pgregentd")


@pytest.mark.on_request
def test_a_dead_agent_leaves_no_timeout_lowered(site):
    machine = standby(site)
    with transactions(site, machine, 45):
        wait_for(lambda: setting(machine, "server_idle_timeout") == "2", "crowded pools close idle connections")
        machine.run("systemctl stop pgregent-agent")
        wait_for(lambda: setting(machine, "server_idle_timeout") == "600", "the timeout is restored", timeout=5)
    machine.run("systemctl start pgregent-agent")


@pytest.mark.on_request
def test_a_dead_agent_leaves_no_pool_small(site):
    machine, primary = standby(site), site.wait_healthy()
    usual = machine.run("grep -rh ^default_pool_size /etc/pgbouncer/pgregent").split()[-1]
    with contextlib.ExitStack() as stack:
        stack.enter_context(transactions(site, machine))
        for _ in range(75):
            with site.application.network():
                stack.enter_context(contextlib.closing(psycopg2.connect(with_hosts(site.dsn, [primary]))))
        wait_for(lambda: int(setting(machine, "default_pool_size")) < int(usual), "direct clients leave less room")
        machine.run("systemctl stop pgregent-agent")
        wait_for(lambda: setting(machine, "default_pool_size") == usual, "the size is restored", timeout=5)
    machine.run("systemctl start pgregent-agent")
