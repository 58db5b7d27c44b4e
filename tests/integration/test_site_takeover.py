"""Real hosts in only two sites. The east has the majority of the controllers, and is cut off while it keeps running."""
import json
import shutil
import signal

import pytest
import yaml

from lab.controllers import BUILD
from lab.guides import adapt, blocks, check_output, on_terminal, outputs
from lab.hosts import Lab, wait_for
from lab.installation import PAGE, TOKEN, Installation
from lab.writer import check

HOSTS = {"db1": "", "db2": "", "db3": "", "db4": "--no-controller"}
TAKEOVER = "pgregent site takeover --yes"
REFUSED = 3
GUIDE = "lost-site.md"


def refusal(machine, command=TAKEOVER):
    output = machine.run(f"{command} --json 2>/dev/null", expect=REFUSED)
    return json.loads(output)["reason_code"]


def protect(installation, machine):
    """Returns the primary, once its commits wait for the other site at any price."""
    specification = yaml.safe_load(machine.run("pgregent spec"))
    specification.setdefault("durability", {}).update(site="other", on_shortage="block")
    machine.run("cat >main.yaml; pgregent apply -f main.yaml", yaml.safe_dump(specification))

    def find():
        primary = installation.wait_healthy(can_fail_over=True)
        distant = {each.name for each in installation.machines if each.host.site is not primary.host.site}
        rule = machine.status()["rule"]
        return set(rule["names"]) == distant and rule["in_force"] == 1 and primary

    return wait_for(find, "commits wait for the other site", 60, every=0.5)


def wait_without_majority(machine):
    def has_noticed():
        status = json.loads(machine.run("pgregent status main --json 2>/dev/null", expect=None))
        return {"site_down", "no_quorum"} <= {problem["reason_code"] for problem in status["problems"]}

    wait_for(has_noticed, f"{machine.name} has lost the other site", every=0.5)


def wait_told_to_join(new, old):
    """@new is in the group that has taken over, and @old is not yet."""
    def first_problems(machine):
        status = json.loads(machine.run("pgregent status main --json 2>/dev/null", expect=None))
        return {(problem["reason_code"], problem["subject"]) for problem in status["problems"] if not problem["cause"]}

    wait_for(lambda: ("join_needed", old.name) in first_problems(new), f"{new.name} misses {old.name}", every=0.5)
    wait_for(lambda: {code for code, _ in first_problems(old)} == {"taken_over"}, f"{old.name} knows", every=0.5)


def bring_back(installation, machines, output):
    """Their poolers close before anybody logs in there. Returns the repairs that their agents have done."""
    for machine in set(machines) & set(installation.poolers):
        wait_for(lambda at=machine: at.run("systemctl is-active pgbouncer", expect=None).strip() != "active",
                 f"the pooler of {machine.name} is closed", 60, every=0.5)
    for machine in machines:
        joined = machine.run(*blocks("lost-site.md", "3. Join the other hosts"), f"{TOKEN.search(output)[1]}\ny\n")
        print(joined)
        check_output(adapt(*outputs(GUIDE, "3. Join the other hosts"), {"db1": machine.name}), joined)
    installation.wait_healthy(can_fail_over=True)
    return {hook["event"] for hook in installation.history()[-1]["hooks"] if hook["event"] in ("rejoin", "reclone")}


def check_a_restart_forgets_nothing(site, db1, db2):
    """Their own servers have no new stamp, and they cannot see the one in the other site any more."""
    for machine in db1, db2:
        wait_for(lambda at=machine: "taken_over" in at.run("cat /var/lib/pgregent-agent/cluster.json"),
                 f"the agent of {machine.name} was told", every=0.5)
    with site.cut_off():
        db2.power_off()
        db1.run("systemctl restart pgregentd pgregent-agent")
        db2.host.lab.heal(db2.host, db1.host)
        db2.power_on()
        wait_for(lambda: db1.status()["leader"] and all(
            node["agent"] for node in db1.status()["nodes"] if node["name"] != "db3"), "the east has a leader again",
                 60, every=0.5)
        for machine in db1, db2:
            wait_for(lambda at=machine: {problem["reason_code"] for problem in at.status()["problems"]}
                     == {"taken_over"}, f"the controller of {machine.name} remembers", every=0.5)
            assert "has taken over" in machine.run("cat /run/pgregent-agent/pooler")
            assert machine.run("systemctl is-active pgbouncer", expect=None).strip() != "active"
    db2.host.lab.heal()


@pytest.mark.timeout(900)
@pytest.mark.sanitized
@pytest.mark.on_request
def test_the_west_takes_over_twice_and_loses_nothing():
    with Lab() as lab:
        east = lab.add_site("east", "db1", "db2", "app-east")
        lab.add_site("west", "db3", "db4", "app-west")
        page = PAGE.replace("init --clients ", "init --clients 10.1.3.0/24,10.2.3.0/24,")
        installation = Installation(lab, hosts=HOSTS, page=page)
        db1, db2, db3, db4 = installation.machines
        shutil.copy(BUILD / "cli/pgregent", db3.path("/usr/bin/pgregent"))  # It has failpoints.
        assert protect(installation, db1) is db1
        in_east = installation.client(host=lab.host("app-east", "10.0.3.2"))
        in_west = installation.client(host=lab.host("app-west", "10.0.3.2"), first=db3)
        assert refusal(db3) == "takeover_needless"

        with east.cut_off():  # The primary is there, and so is the CA.
            wait_without_majority(db3)
            assert refusal(db4) == "takeover_impossible"
            assert not json.loads(db3.run("pgregent site takeover --dry-run --json"))["may_lose_commits"]
            print(db3.run(f"PGREGENT_FAILPOINT=setup.takeover.stamps:crash {TAKEOVER}; exit",
                          expect=128 + signal.SIGKILL))
            for step in ("identity", "group"):
                db3.run(f"PGREGENT_FAILPOINT=setup.takeover.{step}:crash {TAKEOVER}; exit", expect=128 + signal.SIGKILL)
            output = db3.run(TAKEOVER)
            assert "no acknowledged commit was lost" in output
            assert in_west.wait_write(other_than=db1.address).server in (db3.address, db4.address)
            assert refusal(db3) == "takeover_needless"
            print(output, db3.run("pgregent status", expect=None))
        wait_for(lambda: refusal(db2) == "taken_over", "the east sees the new stamps", every=0.5)
        wait_told_to_join(db3, db1)
        in_east.wait_write(other_than=db1.address)
        assert bring_back(installation, [db4, db1, db2], output) == {"rejoin"}

        primary = protect(installation, db3)
        with east.cut_off():  # The primary is in the west now, and the east promotes one of its own.
            wait_without_majority(db3)
            wait_for(lambda: db1.status()["recovery"]["step"] == "promoted", "the east has promoted", 60, every=0.5)
            output = db3.run(TAKEOVER)
            print(output)
            assert f"{primary.name} is the primary of main; no acknowledged commit was lost" in output
            in_west.wait_write(primary.address)
        bring_back(installation, [db4, db1, db2], output)

        installation.make_primary(db1)
        for client in (in_east, in_west):
            client.wait_write(db1.address)
        db3.run("pgregent rotate certificates; pgregent check")
        verdict = installation.verdict()
        assert verdict.sound, verdict


@pytest.mark.timeout(600)
def test_the_old_site_closes_although_the_new_group_cannot_log_in_there():
    """Types docs/lost-site.md."""
    dry_run, take_over = blocks("lost-site.md", "2. Take over")
    plan, result = outputs(GUIDE, "2. Take over")
    with Lab() as lab:
        east = lab.add_site("east", "db1", "db2")
        lab.add_site("west", "db3")
        installation = Installation(lab)
        db1, db2, db3 = installation.machines
        in_west = installation.client(pooler=db3)
        with east.cut_off():
            wait_without_majority(db3)
            check_output(*outputs(GUIDE, "1. See what is left"),
                         db3.run(*blocks("lost-site.md", "1. See what is left"), expect=None))
            wait_for(lambda: db1.status()["rule"]["names"] == ["db2"], "the east goes on", every=0.5)
            db1.run("pgregent rotate passwords")
            check_output(plan, db3.run(dry_run))
            output = db3.run(on_terminal(take_over), "y\n")
            check_output(result, output)
            assert "server-ca.crt" in output
            first = in_west.wait_write(db3.address)
        wait_told_to_join(db3, db1)
        check_a_restart_forgets_nothing(east, db1, db2)
        bring_back(installation, [db1, db2], output)
        anywhere = installation.client()
        anywhere.wait_write(db3.address)
        check_output(*outputs(GUIDE, "4. Move the primary back"),
                     db3.run(*blocks("lost-site.md", "4. Move the primary back")))
        for client in (in_west, anywhere):
            client.wait_write(db1.address)
        assert not anywhere.failures()
        ledger = [each for each in in_west.stop() + anywhere.stop() if each.begin >= first.begin]
        installation.wait_caught_up()
        verdict = check(ledger, db1, db2, db3)
        assert verdict.sound, verdict
