"""What the executor does around a failover: preflight and adoption, fence, planned stop, hooks, and letting go."""
import contextlib

import psycopg2
import pytest

from lab import postgres
from lab.controllers import BUILD
from lab.hosts import Lab, wait_for
from leader import PG1, PG2, PG3, Leader, rule

PLAIN_LIST = "ANY 1 (pg2, pg3)"
PAST_THE_FENCE = {"options": "-c session_preload_libraries=plpgsql"}  # A superuser's way in.
HOOK = """#!/bin/bash
on_pg1() {{ {enter} runuser -u postgres -- "$@"; }}
env > {directory}/environment.$PGREGENT_EVENT
echo $PGREGENT_EVENT >> {directory}/runs
case $PGREGENT_EVENT in
    demote) on_pg1 {pg_ctl} -D {data} -m fast -w stop ;;
    start) on_pg1 {pg_ctl} -D {data} -w -l {directory}/restarted.log start >/dev/null ;;
esac
"""


@pytest.fixture(name="servers", scope="module")
def fixture_servers():
    """Each test leaves them as it found them."""
    with Lab() as lab:
        servers = postgres.cluster(lab)
        for server in servers:
            server.preload(BUILD / "agent/pgregent_nocancel.so")
        yield servers


@pytest.fixture(name="leader")
def fixture_leader(servers):
    with Leader(servers) as leader:
        yield leader
    for server in servers:  # The next test's controllers begin with epoch 1 again.
        server.configure(**{"pgregent.stamp": None})


@pytest.fixture(name="hooked")
def fixture_hooked(servers):
    """A leader with a hook for every event, which can stop and start pg1. `directory` is where it leaves its traces."""
    pg1 = servers[PG1]
    directory = pg1.host.directory
    script = directory / "hook"
    script.write_text(HOOK.format(enter=" ".join(pg1.host.enter), directory=directory, data=pg1.data,
                                  pg_ctl=postgres.program("pg_ctl")))
    script.chmod(0o755)
    (directory / "runs").write_text("")
    with Leader(servers, hooks=[script]) as leader:
        leader.directory = directory
        yield leader
    for server in servers:
        server.configure(**{"pgregent.stamp": None})


def environment(leader, event):
    return dict(line.split("=", 1) for line in (leader.directory / f"environment.{event}").read_text().splitlines())


# --- `pgregent check`: says everything at once, changes nothing, and its statements help.

@pytest.mark.versions
def test_check_is_content_with_a_registered_cluster(leader):
    assert leader.check() == []


@pytest.mark.since(15)
def test_check_names_missing_rights_with_the_statements_that_grant_them(servers, leader):
    pg1 = servers[PG1]
    pg1.sql("REVOKE pg_monitor FROM pgregent")
    pg1.sql("REVOKE ALTER SYSTEM ON PARAMETER primary_conninfo, pgregent.stamp FROM pgregent")
    pg1.sql("REVOKE EXECUTE ON FUNCTION pg_promote FROM pgregent")
    findings = wait_for(lambda: len(found := leader.check()) == 9 and found, "three errors on each node")
    assert {(finding["node"], finding["level"]) for finding in findings} == {
        (name, "error") for name in ("pg1", "pg2", "pg3")}
    for statement in {finding["mend"] for finding in findings}:
        pg1.sql(statement)
    wait_for(lambda: leader.check() == [], "nothing is left to complain about")


def test_check_wants_a_limit_for_slots_where_two_have_to_acknowledge(servers, leader):
    leader.record["settings"]["acks"] = 2
    assert leader.check() == []
    servers[PG3].configure(max_slot_wal_keep_size=-1)
    finding, = leader.check()
    assert finding["node"] == "pg3" and "max_slot_wal_keep_size" in finding["what"]
    servers[PG3].configure(max_slot_wal_keep_size=None)


def test_check_warns_of_what_would_hold_up_a_candidate_and_of_a_wrong_name(servers, leader):
    pg3 = servers[PG3]

    def warnings(**settings):
        pg3.configure(**settings)
        pg3.stop()
        pg3.start()
        return {finding["what"] for finding in leader.check() if finding["node"] == "pg3"}

    hold_up = "max_standby_streaming_delay is -1 on a candidate, so a query can block replay indefinitely"
    name = "cluster_name differs from the name of the node"
    assert warnings(max_standby_streaming_delay=-1, cluster_name="pg1") >= {hold_up, name}
    leader.record["nodes"][PG3]["spec"]["promote"] = "never"
    assert not warnings(cluster_name="pg3") & {hold_up, name}
    assert warnings(max_standby_streaming_delay=None) == set()


def test_check_wants_no_archive_that_a_failover_could_not_cut(servers, leader):
    """The role may not, or PostgreSQL 13 reads it only when it starts."""
    pg3 = servers[PG3]
    for command, complaints in (("false", 1), (None, 0)):
        pg3.configure(restore_command=command)
        pg3.stop()
        pg3.start()
        assert sum("restore_command must be empty" in finding["what"] for finding in leader.check()) == complaints


@pytest.mark.since(15)
def test_check_gives_the_whole_script_for_a_role_that_is_missing(servers, leader):
    pg1 = servers[PG1]
    leader.record["settings"]["login_user"] = "new-comer"
    findings = leader.check()
    assert len(findings) == 3 and "login refused" in findings[0]["what"]
    assert f"/pgpass has no line for {pg1.address}:5432:postgres:new-comer. " in findings[0]["mend"]
    pg1.sql(findings[0]["mend"])
    assert pg1.value("SELECT has_parameter_privilege('new-comer', 'synchronous_standby_names', 'ALTER SYSTEM')")
    pg1.sql('DROP OWNED BY "new-comer"')
    pg1.sql('DROP ROLE "new-comer"')


def test_check_says_what_an_adoption_changes(servers, leader):
    pg2 = servers[PG2]
    before = pg2.value("SHOW primary_conninfo")
    pg2.configure(primary_conninfo=f"{before} password=secret")
    warning, = leader.check()
    assert (warning["node"], warning["level"], warning["what"]) == (
        "pg2", "warning", "primary_conninfo contains a password, which PostgreSQL logs at each change")
    changes = {finding["node"]: finding["mend"] for finding in leader.findings() if "adopting" in finding["what"]}
    assert f"synchronous_standby_names from '{PLAIN_LIST}' to a list that" in changes["pg1"]
    assert "application_name='pg2'\" to \"" in changes["pg2"] and "application_name='pg2_e1'" in changes["pg2"]
    assert "secret" not in str(changes)
    pg2.configure(primary_conninfo=before, **{"pgregent.stamp": "group/main/pg2/e1/r1"})
    assert not [finding for finding in leader.findings() if "adopting" in finding["what"]]


def test_check_says_where_a_wrong_password_came_from(servers, leader):
    leader.record["settings"]["login_user"] = "app"
    servers[PG1].sql("ALTER ROLE app PASSWORD 'another'")
    findings = wait_for(lambda: len(found := leader.check()) == 3 and found, "nobody can log in")
    servers[PG1].sql(f"ALTER ROLE app PASSWORD '{postgres.password('app')}'")
    assert f"/pgpass that fits {servers[PG1].address}:5432:postgres:app. " in findings[0]["mend"]


def test_check_asks_the_hooks(hooked):
    script = hooked.directory / "hook"
    assert hooked.check() == []
    script.write_text("#!/bin/sh\necho the pooler does not answer\nexit 1\n")
    assert hooked.check() == [{"level": "error", "what": "hook hook: the pooler does not answer",
                               "code": "hook_check_failed", "subject": "hook",
                               "mend": "Fix what the hook reports. The controller's log has its full output."}]


# --- Adoption (R15)

def test_r15_survey_finds_the_primary_and_the_highest_epoch(servers, leader):
    servers[PG3].configure(**{"pgregent.stamp": "group/main/pg3/e7/r12"})
    assert "restored backup" in leader.run("survey")["result"]["text"]  # The primary has no stamp to compare it with.
    servers[PG1].configure(**{"pgregent.stamp": "group/main/pg1/e6/r11"})
    survey = leader.do("survey")["survey"]
    assert survey == {"system_identifier": int(leader.record["system_identifier"]), "epoch": 7, "rule_number": 12,
                      "first_rule_number": 11}


def damage_stamp(servers, _record):
    servers[PG3].configure(**{"pgregent.stamp": "theirs/main/pg3/e7/r12"})


def damage_cluster(servers, _record):
    servers[PG3].configure(**{"pgregent.stamp": "group/other/pg3/e7/r12"})


def damage_address(_servers, record):
    record["nodes"][PG3]["spec"]["port"] = 1


def damage_identity(_servers, record):
    record["nodes"][PG3]["spec"]["host"] = record["nodes"][PG2]["spec"]["host"]


@pytest.mark.parametrize("damage, words", [
    (damage_stamp, "another controller group"), (damage_cluster, "belongs to cluster other"),
    (damage_address, "no answer"), (damage_identity, "same server")])
def test_r15_survey_refuses_and_names_the_node(servers, leader, damage, words):
    damage(servers, leader.record)
    answer = leader.run("survey")
    assert answer["code"] == "REFUSED"
    assert answer["result"]["text"].startswith("pg3: ") and words in answer["result"]["text"]


def test_r15_survey_does_not_wait_for_one_silent_node_after_the_other(servers, leader):
    silent = [servers[PG2].host, servers[PG3].host]
    for host in silent:
        host.pause()
    answer = leader.run("survey", deadline_ms=9000)  # Each is given 5 s.
    for host in silent:
        host.resume()
    assert answer["code"] == "REFUSED" and answer["result"]["text"].startswith("pg2: no answer")


# --- Fence and planned stop (R11)

@pytest.mark.versions
def test_r11_fence_keeps_clients_out_across_restarts_until_it_is_lifted(servers, leader):
    pg1 = servers[PG1]
    with contextlib.closing(pg1.connect(user="app", dbname="app")) as client:
        leader.do("fence", PG1)
        with pytest.raises(psycopg2.Error):
            client.cursor().execute("SELECT 1")
    pg1.stop()
    pg1.start(wait=False)
    wait_for(lambda: pg1.value("SELECT 1", **PAST_THE_FENCE), "pg1 is up")
    with pytest.raises(psycopg2.OperationalError, match="pgregent_fenced"):
        pg1.connect(user="app", dbname="app")
    assert pg1.value("SHOW synchronous_standby_names", **PAST_THE_FENCE) == "ANY 1 (pgregent_fenced)"
    leader.do("lift", PG1)
    pg1.configure(synchronous_standby_names=PLAIN_LIST)
    pg1.sql("CREATE TABLE writable_again (); DROP TABLE writable_again", user="app", dbname="app")


@pytest.mark.versions
@pytest.mark.since(15)
def test_r15_who_is_cut_short_while_it_adopts_a_fenced_primary_leaves_the_rest_to_the_next(servers, leader):
    """The list of the fence is what tells of the other settings."""
    pg1, right = servers[PG1], "ALTER SYSTEM ON PARAMETER default_transaction_read_only"
    writer = {"options": PAST_THE_FENCE["options"] + " -c default_transaction_read_only=off -c synchronous_commit=local"}
    leader.do("fence", PG1)
    pg1.sql(f"REVOKE {right} FROM pgregent", **writer)
    assert "default_transaction_read_only" in leader.run("install", PG1, rule=rule(PG1, [PG2]))["result"]["text"]
    pg1.sql(f"GRANT {right} TO pgregent", **writer)
    leader.do("install", PG1, rule=rule(PG1, [PG2]))
    assert pg1.value("SHOW default_transaction_read_only", user="app", dbname="app") == "off"
    pg1.configure(synchronous_standby_names=PLAIN_LIST)


def test_r11_who_became_a_standby_keeps_its_readers_unless_an_operator_fences_it(servers, leader):
    with contextlib.closing(servers[PG2].connect(user="app", dbname="app")) as client:
        assert leader.run("fence", PG2)["result"]["text"] == "it is a standby by now"
        client.cursor().execute("SELECT 1")
        leader.record["nodes"][PG2]["fenced"] = True
        leader.do("fence", PG2)
        with pytest.raises(psycopg2.Error):
            client.cursor().execute("SELECT 1")
        leader.do("lift", PG2)


def test_halt_without_hooks_lets_open_transactions_finish(servers, leader):
    pg1 = servers[PG1]
    with contextlib.closing(pg1.connect(user="app", dbname="app")) as client, client.cursor() as cursor:
        cursor.execute("BEGIN; CREATE TABLE begun_before ()")
        assert leader.run("halt", PG1, deadline_ms=500)["code"] == "TIMEOUT"
        cursor.execute("COMMIT")
        leader.do("halt", PG1)
        with pytest.raises(psycopg2.errors.ReadOnlySqlTransaction):
            cursor.execute("DROP TABLE begun_before")
        leader.do("lift", PG1)
        cursor.execute("DROP TABLE begun_before")


@pytest.mark.versions
def test_halt_without_hooks_needs_subscriptions_that_wait_for_standbys(servers, leader):
    """They go on in a server that is read-only, and their publishers forget what only that one has got."""
    pg1 = servers[PG1]
    pg1.sql("CREATE SUBSCRIPTION foreign_rows CONNECTION 'host=127.0.0.9 connect_timeout=1' PUBLICATION rows WITH (connect = false)")
    pg1.sql("ALTER SUBSCRIPTION foreign_rows ENABLE")
    answer = leader.run("halt", PG1)
    assert answer["code"] == "REFUSED" and "ALTER SUBSCRIPTION" in answer["result"]["text"], answer
    pg1.sql("ALTER SUBSCRIPTION foreign_rows SET (synchronous_commit = on)")
    leader.do("halt", PG1)


def test_halt_stops_the_server_where_hooks_can_start_it_again(servers, hooked):
    pg1 = servers[PG1]
    hooked.do("halt", PG1)
    assert pg1.pids() == []
    hooked.do("lift", PG1)
    assert pg1.value("SELECT NOT pg_is_in_recovery()")
    assert environment(hooked, "demote")["PGREGENT_NODE_NAME"] == "pg1"


# --- Hooks

def test_hooks_run_once_an_epoch_but_again_while_a_front_door_leads_elsewhere(servers, hooked):
    runs = hooked.directory / "runs"
    hooked.do("install", PG1, rule=rule(PG1, [PG2]))  # Leaves the stamp by which the primary is known.
    servers[PG1].configure(synchronous_standby_names=PLAIN_LIST)
    door = {"name": "door", "dsn": f"host={servers[PG2].address} user=app dbname=app"}
    hooked.record["settings"]["frontends"] = [door]
    answer = hooked.run("hooks", hook="switch")
    hook, frontend = answer["result"]["hooks"]
    assert (answer["code"], hook["done"], frontend["name"]) == ("REJECTED", True, "frontend:door")
    assert "not to the primary" in frontend["output"]

    door["dsn"] = door["dsn"].replace(servers[PG2].address, servers[PG1].address)
    hooked.record["ledger"] = [hook, frontend]
    hook, frontend = hooked.do("hooks", hook="switch")["hooks"]
    assert frontend["done"] and runs.read_text() == "switch\nswitch\n"
    hooked.record["ledger"] = [hook, frontend]
    hooked.do("hooks", hook="switch")
    assert runs.read_text() == "switch\nswitch\n"


def test_required_fence_that_refused_stays_a_failure_until_it_is_to_run_again(hooked):
    script, runs = hooked.directory / "hook", hooked.directory / "runs"
    script.write_text(f"#!/bin/sh\necho run >>{runs}\necho no options\nexit 2\n")
    hook, = hooked.run("hooks", hook="fence")["result"]["hooks"]
    assert hook["output"] == "no options"  # Without the end of the line, after which people would look for the last one.
    hooked.record["ledger"] = [hook]
    answer = hooked.run("hooks", hook="fence")
    assert (answer["code"], answer["result"]["text"]) == ("REJECTED", "hook: no options")
    assert runs.read_text() == "run\n"
    hook["final"] = False  # As `pgregent hooks main retry hook` leaves it.
    assert hooked.run("hooks", hook="fence")["code"] == "REJECTED" and runs.read_text() == "run\nrun\n"


def test_fence_tells_the_hook_by_which_rule_it_was_decided(hooked):
    hooked.record["recovery"] = {"id": 1, "old_primary": PG1}
    hooked.do("hooks", hook="fence", epoch=4, rule_number=7)
    assert environment(hooked, "fence")["PGREGENT_STAMP"] == "group/main/pg1/e4/r7"


def test_rejoin_tells_the_hook_where_the_node_belongs(hooked):
    hooked.record["timelines"] = [{"number": 2, "rule_number": 3}, {"number": 3, "rule_number": 4}]
    hooked.record["rules"] = [rule(PG1, [PG2])]
    hooked.do("rejoin", PG3, epoch=4, upstream=PG1, hook="rejoin")
    told = environment(hooked, "rejoin")
    assert told["PGREGENT_STAMP"] == "group/main/pg3/e4/r4"
    assert told["PGREGENT_TIMELINE_RULES"] == "1=3 3=4"
    assert "host='10.0.1.1'" in told["PGREGENT_PRIMARY_CONNINFO"]
    assert "application_name='pg3_rejoining'" in told["PGREGENT_PRIMARY_CONNINFO"]


def test_r6_clone_gives_way_to_the_promotion_of_its_node(hooked):
    """It was ordered in an earlier epoch, and would take away the files of the new primary."""
    (hooked.directory / "hook").write_text(f"#!/bin/sh\necho run >>{hooked.directory}/runs\nsleep 60\n")
    hooked.record["rules"] = [rule(PG1, [PG2])]
    clone = hooked.start("rejoin", PG3, upstream=PG1, hook="reclone")
    wait_for((hooked.directory / "runs").read_text, "it has begun", tolerates=(FileNotFoundError,))
    hooked.do("freeze", PG3, epoch=2)
    assert clone not in hooked.answers
    hooked.do("install", PG3, epoch=2, rule=rule(PG3, [PG2], epoch=2))
    assert hooked.answers[clone]["code"] == "CANCELED"
    hooked.do("follow", PG3, epoch=2, upstream=PG1)


# --- `forget --release`

def test_release_leaves_a_cluster_that_works_by_itself(servers, leader):
    pg1 = servers[PG1]
    ours = rule(PG1, [PG2, PG3], acks=2)
    leader.record["rules"] = [ours]
    leader.do("install", PG1, rule=ours)
    for node in (PG2, PG3):
        leader.do("follow", node, upstream=PG1)
    assert pg1.value("SELECT count(*) FROM pg_replication_slots") == 2
    for is_recorded in False, True, True:  # A second leader goes on with it, and does not know how far the first one got.
        leader.record["released"] = is_recorded
        for number in [leader.start("release", node, upstream=PG1, rule=ours) for node in (PG1, PG2, PG3)]:
            assert leader.result(number)["code"] == "OK"
        assert [server.value("SHOW pgregent.stamp") == "none" for server in servers] == [is_recorded] * 3
    pg1.sql("CREATE TABLE acknowledged (); DROP TABLE acknowledged")
    assert pg1.value("SHOW synchronous_standby_names") == 'ANY 2 ("pg2", "pg3")'
    assert [server.value("SHOW primary_slot_name") for server in servers] == [""] * 3
    assert pg1.value("SELECT count(*) FROM pg_replication_slots") == 0
    # Whoever promotes a standby by hand later finds on it what the operator wants, and no list that nobody satisfies.
    written = "SELECT array_agg(name ORDER BY name) FROM pg_file_settings WHERE sourcefile LIKE '%postgresql.auto.conf'"
    assert [server.value(written) for server in servers] == [
        ["cluster_name", "synchronous_standby_names"], ["cluster_name", "primary_conninfo"], ["cluster_name", "primary_conninfo"]]
    pg1.configure(synchronous_standby_names=PLAIN_LIST)
