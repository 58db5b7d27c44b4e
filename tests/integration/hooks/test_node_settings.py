"""The agent's verb `configure`, and its rollbacks while no controller runs. The test stands in for one."""
import pytest

from lab import postgres
from lab.hosts import wait_for
from node_ways import Connection, act, agent_of, agent_only, fixture_way  # noqa: F401

pytestmark = [agent_only, pytest.mark.sanitized]

HUGE = "8191GB"
REJECT_ALL = "host all pgregent_probe all reject"
FILES = ("postgresql.conf", "pg_hba.conf", "pg_ident.conf", "pgregent.conf")
TRY_STEPS = ["staged", "begun", "parameters", "hba", "ident", "altered", "reloaded", "tried"]


def send(server, verb, **arguments):
    agent = agent_of(server)
    if agent.process is None:
        agent.start()
        send(server, "status", peers=[{"name": server.name, "server": f"{server.address} {server.port}"}])
        wait_for(lambda: server.address in (agent.state / "cluster.json").read_text(), "the agent knows its address",
                 tolerates=(FileNotFoundError,))

    def ask():
        with Connection(server.host, server) as connection:
            connection.send({"verb": verb, "cluster": "main", "node": server.name, "epoch": 1, "timeout_ms": 120000,
                             "stamp": f"lab/main/{server.name}/e1/r1", "arguments": arguments})
            answer = connection.answer()
        return answer.get("problem", {}).get("reason_code") != "agent_busy" and answer

    answer = wait_for(ask, "the agent is idle", every=0.1)
    print(verb, arguments, answer)  # Shown when a test fails.
    return answer


def configure(server, action, version=1, hba=(), ident=(), within_ms=600000, **parameters):
    return send(server, "configure", action=action, version=version, confirm_within_ms=within_ms,
                settings={"parameters": parameters, "hba": hba, "ident": ident})


def declare(server, version, **settings):
    assert configure(server, "try", version, **settings)["code"] == 0
    return configure(server, "confirm", version)["result"]["settings"]


def status(server):
    return send(server, "status", settled=False)["result"]["settings"]


def refusal(answer):
    assert answer["code"] == 2
    return answer["problem"]["reason_code"], answer["problem"]["message"]


def read_files(server):
    return {name: (server.data / name).read_text() for name in FILES if (server.data / name).exists()}


def append(server, name, line):
    with open(server.data / name, "a", encoding="utf-8") as file:
        file.write(line + "\n")


def wait_rolled_back(server):
    def is_done():
        return status(server)["state"] == "rolled_back" and "writing" not in (
            agent_of(server).state / "settings.json").read_text()

    wait_for(is_done, f"{server.name} has gone back", every=0.1)
    return status(server)


@pytest.fixture(name="server")
def fixture_server(lab):
    return postgres.cluster(lab, count=1, synchronous=False)[0]


def test_agent_refuses_or_undoes_a_bad_change(server):
    server.configure(work_mem="2MB")
    before = read_files(server)
    assert refusal(configure(server, "try", archive_command="true"))[0] == "setting_not_permitted"
    assert refusal(configure(server, "try", hba=["host all all all trust"]))[0] == "setting_not_permitted"
    assert refusal(configure(server, "try", ident=["staff alice postgres"]))[0] == "setting_not_permitted"
    assert refusal(configure(server, "try", fsync="off"))[0] == "setting_reserved"
    code, message = refusal(configure(server, "try", work_mem="64MB", hba=[REJECT_ALL]))
    assert code == "settings_rolled_back" and "pg_hba.conf rejects connection" in message
    assert read_files(server) == before and server.value("SHOW work_mem") == "2MB"


@pytest.mark.on_request
@pytest.mark.versions
def test_check_gives_the_servers_own_reason_also_while_it_is_down(server):
    before = read_files(server)
    result = configure(server, "check", work_mem="65536", shared_buffers="32MB", wal_buffers="-1")["result"]
    assert sorted(result["changes"], key=lambda change: change["name"]) == [
        {"name": "shared_buffers", "from": "16MB", "to": "32MB", "restart": True},
        {"name": "work_mem", "from": "4MB", "to": "64MB", "restart": False}]
    assert "invalid regular expression" in refusal(configure(server, "check", ident=["staff /( app"]))[1]
    for _ in "up", "down":
        for settings, words in [({"work_mem": "lots"}, 'invalid value for parameter "work_mem"'),
                                ({"wrok_mem": "1MB"}, 'unrecognized configuration parameter "wrok_mem"'),
                                ({"hba": ["host all all all rejetc"]}, 'invalid authentication method "rejetc"'),
                                *(({f"{kind}_preload_libraries": "auto_explian"}, "auto_explian")
                                  for kind in ("shared", "session", "local"))]:
            code, message = refusal(configure(server, "check", **settings))
            assert code == "settings_rejected" and words in message and "pgsql_tmp" not in message
        assert configure(server, "check", shared_preload_libraries="plpgsql", hba=[REJECT_ALL])["code"] == 0
        if server.pids():
            server.stop()
    assert read_files(server) == before and not list(server.data.glob("pgsql_tmp.pgregent.*"))


@pytest.mark.on_request
@pytest.mark.versions
def test_revert_and_timeout_bring_alter_system_back(server):
    server.sql("ALTER SYSTEM SET search_path = '$user', 'a, b'")
    server.configure(work_mem="2MB")
    assert declare(server, 1, work_mem="64MB", search_path="app") == {
        "version": 1, "good": 1, "state": "good", "pending": [], "knows_roles": True}
    assert server.value("SHOW work_mem") == "64MB"
    assert configure(server, "revert", 1)["result"]["settings"]["version"] == 0
    assert (server.value("SHOW work_mem"), server.value("SHOW search_path")) == ("2MB", '"$user", "a, b"')

    assert configure(server, "try", 2, within_ms=1, work_mem="32MB")["code"] == 0
    assert wait_rolled_back(server)["cause"] == "timeout" and server.value("SHOW work_mem") == "2MB"
    assert refusal(configure(server, "confirm", 2))[0] == "settings_rolled_back"


@pytest.mark.on_request
@pytest.mark.versions
def test_value_stays_on_trial_until_a_start_has_succeeded(server):
    declare(server, 1, shared_buffers="20MB")
    server.stop()
    server.start()
    wait_for(lambda: status(server)["state"] == "good", "the agent has seen the start", every=0.1)
    found = declare(server, 2, shared_buffers=HUGE)
    assert (found["state"], found["good"], found["pending"]) == ("pending_restart", 1, ["shared_buffers"])
    server.stop()
    answer = send(server, "start")
    assert answer["code"] == 0 and answer["problem"]["reason_code"] == "settings_rolled_back"
    found = status(server)
    assert (found["version"], found["failed"], found["cause"], found["pending"]) == (1, 2, "start", [])
    assert "shared memory" in found["reason"] and server.value("SHOW shared_buffers") == "20MB"

    declare(server, 3, shared_buffers=HUGE, hba=["host all former all reject"])
    server.configure(**{"pgregent.stamp": "lab/main/pg1/e1/r1"})
    server.crash()
    wait_for(lambda: send(server, "status", **{"settled": True, "start": True, "epoch": 1, "primary": "pg1"})
             and server.value("SHOW shared_buffers") == "20MB", "the restarter has gone back", every=0.3)
    assert status(server)["failed"] == 3 and "former" in read_files(server)["pg_hba.conf"]


@pytest.mark.on_request
@pytest.mark.versions
def test_standby_keeps_the_limit_of_its_primary(servers):
    pg1, pg2, _ = servers
    assert configure(pg2, "try", max_connections="450")["code"] == 0
    assert send(pg2, "demote")["code"] == send(pg2, "start")["code"] == 0
    declare(pg1, 1, max_connections="450")
    pg1.stop()
    pg1.start()
    assert configure(pg2, "revert")["result"]["settings"]["held"] == {"max_connections": "450"}
    assert "max_connections = '450'" in read_files(pg2)["pgregent.conf"]

    pg1.sql("CHECKPOINT")
    written = pg1.value("SELECT pg_current_wal_lsn()")
    wait_for(lambda: pg2.value("SELECT pg_last_wal_replay_lsn() >= %s", [written]), "pg2 has replayed the limit")
    declare(pg2, 2, max_connections="100")
    assert send(pg2, "demote")["code"] == send(pg2, "start")["code"] == 0
    assert pg2.value("SHOW max_connections") == "450"
    assert status(pg2) == {"version": 2, "good": 0, "state": "pending_restart", "pending": ["max_connections"],
                           "knows_roles": True}


@pytest.mark.on_request
def test_only_a_standby_is_restarted_after_a_lockout(servers):
    for server in servers[1::-1]:
        declare(server, 1, listen_addresses="")
        server.stop()
        server.start()
        postmaster = server.postmaster
        assert wait_rolled_back(server)["cause"] == "login"
        if server is servers[0]:
            wait_for(lambda s=server: not agent_of(s).workers(), "the agent has finished")
            assert server.postmaster == postmaster and status(server)["pending"] == ["listen_addresses"]
        else:
            wait_for(lambda s=server: s.value("SHOW listen_addresses") == "*", "the standby is back", every=0.1)


@pytest.mark.on_request
def test_rewind_and_clone_keep_the_nodes_own_settings(servers):
    pg1, pg2, _ = servers
    declare(pg2, 1, work_mem="2MB")
    declare(pg1, 1, work_mem="64MB", hba=["host all former all reject"])
    declare(pg1, 2, work_mem="64MB", hba=["host all former all reject"], shared_buffers=HUGE)
    pg2.sql("SELECT pg_promote()")
    pg2.configure(synchronous_standby_names="")
    pg1.sql("SET synchronous_commit = local; CREATE TABLE lost ()")
    pg1.crash()
    for event, epoch in ("rejoin", 2), ("reclone", 3):
        assert act(pg1, event, epoch, pg2) == 0
        assert pg1.value("SHOW work_mem") == "64MB" and "former" in read_files(pg1)["pg_hba.conf"]
        assert status(pg1)["version"] == 1


@pytest.mark.on_request
@pytest.mark.versions
def test_edits_by_hand_are_undone_and_kept(server):
    status(server)
    wait_for((agent_of(server).state / "last-good-files.json").exists, "the agent has seen the server run")
    before = read_files(server)
    append(server, "postgresql.conf", "session_preload_libraries = 'auto_explian'")
    assert send(server, "check")["problem"]["reason_code"] == "server_would_not_start"
    for edit in lambda: None, lambda: server.sql(f"ALTER SYSTEM SET shared_buffers = '{HUGE}'"):
        edit()
        assert configure(server, "guard")["code"] == send(server, "demote")["code"] == 0
        answer = send(server, "start")
        assert answer["code"] == 0 and ".conf.rejected" in answer["problem"]["detail"]
        assert read_files(server) == before and server.value("SHOW shared_buffers") == "16MB"
    assert "auto_explian" in (server.data / "postgresql.conf.rejected").read_text()
    assert status(server)["edits"]["kept"] == [f"{server.data}/postgresql.auto.conf.rejected"]


@pytest.mark.on_request
def test_undoing_edits_by_hand_admits_nobody_who_was_shut_out(server):
    status(server)
    good = agent_of(server).state / "last-good-files.json"
    wait_for(good.exists, "the agent has seen the server run")

    def restart():
        assert configure(server, "guard")["code"] == send(server, "demote")["code"] == 0
        assert send(server, "start")["problem"]["reason_code"] == "settings_rolled_back"
        assert server.value("SHOW shared_buffers") == "16MB"
        assert server.value("SHOW ssl_min_protocol_version") == "TLSv1.3"
        return read_files(server)["pg_hba.conf"]

    append(server, "pg_hba.conf", "host all first all reject")
    append(server, "postgresql.conf", f"ssl_min_protocol_version = 'TLSv1.3'\nshared_buffers = {HUGE}")
    assert "first" in restart()

    append(server, "pg_hba.conf", "host all second all reject")
    server.sql("SELECT pg_reload_conf()")
    wait_for(lambda: "second" in good.read_text(), "the agent has seen the rule in force", 70)
    append(server, "pg_hba.conf", "host all third all rejetc")
    append(server, "postgresql.conf", f"shared_buffers = {HUGE}")
    rules = restart()
    assert "first" in rules and "second" in rules and "third" not in rules


def die_at(server, step, request):
    """Kills the agent and its worker once @request has reached @step."""
    agent = agent_of(server)
    agent.stop()
    agent.start(failpoint=f"settings.{step}:crash")
    assert request()["problem"]["reason_code"] == "worker_failed"
    agent.kill()


@pytest.mark.on_request
@pytest.mark.parametrize("reboots", [False, True])
def test_agent_dies_at_each_step_of_a_change(server, reboots):
    declare(server, 1, log_min_duration_statement="1s", hba=["host all former all reject"])
    server.configure(work_mem="2MB")
    before = read_files(server)
    for version, step in enumerate([*TRY_STEPS, "going_back"], 2):
        die_at(server, step, lambda v=version: configure(server, "try", v, work_mem="64MB", hba=[REJECT_ALL] * (
            step == "going_back"), ident=["staff alice app"]))
        if reboots:
            server.crash()
            server.start()
        agent_of(server).boot()
        if step != "staged":
            assert wait_rolled_back(server)["failed"] == version
        assert status(server)["version"] == 1 and read_files(server) == before, step
        assert server.value("SHOW work_mem") == "2MB", step

    assert configure(server, "try", 20, work_mem="64MB")["code"] == 0
    die_at(server, "confirming", lambda: configure(server, "confirm", 20))
    agent_of(server).start()
    assert configure(server, "confirm", 20)["result"]["settings"]["state"] == "good"


@pytest.mark.on_request
@pytest.mark.parametrize("step", ["going_back", "parameters", "altered", "reloaded"])
def test_agent_dies_at_each_step_of_a_rollback(server, step):
    server.configure(shared_buffers="20MB")
    declare(server, 1, shared_buffers=HUGE)
    server.stop()
    die_at(server, step, lambda: send(server, "start"))
    agent_of(server).start()
    assert wait_rolled_back(server)["cause"] == "start"
    assert send(server, "start")["code"] == 0 and server.value("SHOW shared_buffers") == "20MB"
