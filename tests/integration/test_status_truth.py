"""`status` agrees with real clients and servers, and says only what was measured."""
import datetime
import json
import time

import psycopg2
import pytest
import yaml

from lab.heavy import HEAVY_EVENTS, HeavyInstallation
from lab.installation import Installation, ask
from lab.oracle import LIMIT_S, Oracle, commands_in
from lab.outages import EVENTS, endure
from lab.waits import NotYet, wait_for

LASTS_S = LIMIT_S + 3  # So that a verdict which stays wrong for as long as the cause does is found.
PARTS = 6
# By the last test here. test_progress.py cancels a switchover that waits for its checkpoint.
FOLLOWED_HINTS = ("pgregent failover ", "pgregent controller remove ", "pgregent node remove ",
                  "pgregent apply -f FILE", "pgregent switchover main --cancel")


def part_of(events, part):
    return list(events.values())[part::PARTS]


def read_status(machine):
    """Also without a leader."""
    return json.loads(machine.run("pgregent status main --output json", expect=None))


def states(status):
    return [status["verdicts"][name]["state"] for name in ("writes", "protection", "failover")]


def wait_clean(machine):
    def look():
        status = machine.status()
        if status["problems"] or states(status) != ["yes"] * 3:
            raise NotYet(status["problems"], status["verdicts"])
        return status

    return wait_for(look, "three times yes, and no problem", every=0.5)


def test_verdicts_agree_with_clients_when_one_host_and_then_two_lose_power(lab):
    site = Installation(lab)
    with Oracle(site) as oracle:
        endure(site, oracle.timed(EVENTS["power"]), site.machines[0])
        assert oracle.faults() == []
    survivor = site.wait_healthy()
    for machine in site.others(survivor):
        machine.power_off()
    wait_for(lambda: states(read_status(survivor)) == ["unknown", "no", "no"], "no verdict is yes", LIMIT_S, every=0.5)


@pytest.mark.on_request
@pytest.mark.alone  # With 0.6 of a core, heartbeats and logins time out, and "unknown" is the right answer.
@pytest.mark.timeout(900)
@pytest.mark.parametrize("part", range(PARTS))
def test_verdicts_agree_with_clients_through_each_event(lab, part):
    site = Installation(lab)
    faults = []
    with Oracle(site) as oracle:
        for event in part_of(EVENTS, part):
            endure(site, oracle.timed(event), site.wait_healthy(), LASTS_S)
            faults += [f"{event.name}: {fault}" for fault in oracle.faults()]
            print(event.name, faults, flush=True)
    assert faults == []
    assert [hint for hint in oracle.changing_hints if not hint[1].startswith(FOLLOWED_HINTS)] == []


@pytest.mark.on_request
@pytest.mark.alone
@pytest.mark.needs("package")
@pytest.mark.timeout(2400)
@pytest.mark.parametrize("part", range(PARTS))
def test_verdicts_agree_with_clients_of_a_heavy_cluster(lab, part):
    faults = []
    with HeavyInstallation(lab) as site, Oracle(site, site.observer, ("replay_lags", "standby_impaired")) as oracle:
        for event in part_of(HEAVY_EVENTS, part):
            site.suffer(oracle.timed(event), site.wait_healthy(), LASTS_S)
            faults += [f"{event.name}: {fault}" for fault in oracle.faults()]
            print(event.name, faults, flush=True)
    assert faults == []
    assert [hint for hint in oracle.changing_hints if not hint[1].startswith(FOLLOWED_HINTS)] == []


@pytest.mark.on_request
def test_status_of_an_idle_cluster_measures_again_what_no_probe_can_see(lab):
    site = Installation(lab)
    db1, db2, _ = site.machines
    for database in ("template1", "postgres", "app"):  # Or autovacuum would end the rest.
        db1.sql("VACUUM ANALYZE", database)
    unasked = ("curl --silent --cacert /etc/pgregent/tls/ca.crt --cert /etc/pgregent/tls/operator.crt"
               f" --key /etc/pgregent/tls/operator.key https://{db1.address}:7432/v1/clusters/main")

    def age_s(status):
        taken = next(it["time"] for it in status["measurements"] if it["source"] == "check")
        return time.time() - datetime.datetime.fromisoformat(taken).timestamp()

    wait_for(lambda: age_s(json.loads(db1.run(unasked))) > 20, "the check rests", timeout=150, every=2)
    db2.run(f"echo 'host all nonsense' >>/etc/postgresql/{site.version}/main/pg_hba.conf")
    assert json.loads(db1.run(unasked))["problems"] == []
    status = db1.status()
    assert age_s(status) < LIMIT_S
    assert ("hba_invalid", "db2") in [(it["reason_code"], it["node"]) for it in status["problems"]]
    assert {it["state"] for it in status["measurements"]} == {"current"}


@pytest.mark.on_request
def test_rule_that_rejects_the_application_but_not_the_probe_is_an_outage(lab):
    site = Installation(lab)
    db1 = site.machines[0]
    rules = f"/etc/postgresql/{site.version}/main/pg_hba.conf"
    db1.sql("CREATE ROLE report LOGIN")
    db1.run(f"sed -i '1i host all app all reject' {rules}; systemctl reload {db1.unit}; pgregent check")
    assert states(db1.status())[0] == "yes"
    db1.sql("DROP ROLE report")
    with pytest.raises(psycopg2.OperationalError):
        ask(site.application, site.dsn, "SELECT 1")
    wait_for(lambda: states(db1.status())[0] == "no", "writes are refused", LIMIT_S, every=0.5)
    db1.run(f"sed -i 1d {rules}; systemctl reload {db1.unit}")
    wait_for(lambda: states(db1.status())[0] == "yes", "writes are accepted", LIMIT_S, every=0.5)


@pytest.mark.on_request
def test_writes_follow_the_applications_database_and_a_failover_the_standbys_rules(lab):
    site = Installation(lab)
    db1 = site.machines[0]
    db1.sql("ALTER DATABASE postgres SET default_transaction_read_only = on", "app")
    db1.run("pgregent check", expect=None)
    assert states(db1.status())[0] == "yes"
    db1.sql("ALTER DATABASE postgres RESET ALL", "app")
    for change, undo in (("ALTER DATABASE app SET default_transaction_read_only = on", "ALTER DATABASE app RESET ALL"),
                         ("ALTER DATABASE app ALLOW_CONNECTIONS false", "ALTER DATABASE app ALLOW_CONNECTIONS true"),
                         ("REVOKE CONNECT ON DATABASE app FROM PUBLIC, app", "GRANT CONNECT ON DATABASE app TO app")):
        db1.sql(change)
        with pytest.raises(psycopg2.Error):
            ask(site.application, site.dsn, "INSERT INTO ledger VALUES (0)")
        wait_for(lambda: states(db1.status())[0] == "no", change, LIMIT_S, every=0.5)
        db1.sql(undo)
        wait_for(lambda: states(db1.status())[0] == "yes", undo, LIMIT_S, every=0.5)

    for where, verdict in (("--on standbys", "yes"), ("--node db2", "partly")):
        db1.run(f"pgregent config set {where} --hba 'host all app all reject'; pgregent check")
        assert states(db1.status()) == ["yes", "yes", verdict]
        db1.run(f"pgregent config unset {where} --hba 'host all app all reject'")
    wait_clean(db1)
    assert "warning" not in db1.run("pgregent switchover --skip-hook host --yes")


SHAPES = {
    "pair": {"db1": "", "db2": "", "witness": "--witness"},
    "four": {"db1": "", "db2": "", "db3": "", "db4": ""},
    "sites": {"db1": "--durability-site other", "db2": "", "witness": "--witness"},
}


@pytest.mark.on_request
@pytest.mark.parametrize("shape", SHAPES)
def test_healthy_cluster_has_no_warning_whoever_leads(lab, shape):
    if shape == "sites":
        for name, host in zip(("east", "west", "north"), SHAPES[shape]):
            lab.add_site(name, host)
    site = Installation(lab, hosts=SHAPES[shape])
    db1 = site.machines[0]
    for controller in db1.status()["controllers"]:
        next(each for each in site.machines + site.witnesses if each.name == controller["name"]).lead()
        assert wait_clean(db1)["warnings"] == []
        assert " 0 warnings" in db1.run("pgregent check")


def follow_hint(machine, code, verb):
    """Runs the command with @verb that the problem's hint names, as an operator would."""
    def find():
        status = read_status(machine)
        for problem in filter(None, (*status["problems"], status["failover_ready"]["problem"])):
            for command in commands_in(problem["hint"]):
                if problem["reason_code"] == code and verb in command and status["leader"]:
                    return command
        raise NotYet(status["problems"])

    command = wait_for(find, f"{code} advises {verb}", every=0.5)
    machine.run(f"{command} --yes" if "--yes" in machine.run(f"pgregent {verb} --help") else command)


@pytest.mark.on_request
@pytest.mark.timeout(600)
def test_commands_that_hints_name_are_accepted(lab):
    site = Installation(lab)
    db1, db2, db3 = site.machines
    for cause, code, verb in (("pause main --reason test", "cluster_paused", "resume"),
                              ("node drain main db2", "node_drained", "node drain"),
                              ("node fence main db2", "node_fenced", "node unfence")):
        db1.run(f"pgregent {cause}")
        follow_hint(db1, code, verb)
        wait_clean(db1)

    usual = yaml.safe_load(db1.run("pgregent spec | tee usual"))
    db1.run("cat >FILE; pgregent apply -f FILE", yaml.safe_dump(usual | {"durability": {"on_shortage": "block"}}))
    with site.stopped(db2), site.stopped(db3):
        db1.run("cat >FILE", yaml.safe_dump(usual | {"durability": {"on_shortage": "block", "acks": 0}}))
        follow_hint(db1, "commits_waiting", "apply")
        ask(site.application, site.dsn, "INSERT INTO ledger VALUES (0)")
    site.wait_healthy()
    db1.run("pgregent apply -f usual")
    wait_clean(db1)

    with site.without_processes(db1):
        follow_hint(db2, "node_stalled", "failover")
        wait_for(lambda: db2.status()["primary"] != "db1", "another primary", every=0.5)
    site.make_primary(db1)

    db3.run("systemctl stop pgregentd")
    follow_hint(db1, "controller_down", "controller remove")
    db3.power_off()
    follow_hint(db1, "host_down", "node remove")
    assert [node["name"] for node in db1.status()["nodes"]] == ["db1", "db2"]
