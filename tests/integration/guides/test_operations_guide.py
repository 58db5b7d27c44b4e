"""Produces each situation of docs/operations.md on a real installation, and ends it as the guide says, while a client
writes. The samples of README.md come from the first failover."""
import re
import time

import pytest

from lab.guides import adapt, blocks, check_output, on_terminal, outputs
from lab.installation import NEWEST, Installation
from lab.waits import NotYet, wait_for
from lab.writer import check

pytestmark = [pytest.mark.on_request, pytest.mark.timeout(600)]

PAGE = "operations.md"


def wait_status(machine, *codes):
    """What the guide's first command prints once problems with all these @codes are listed."""
    status, _further = blocks("operations.md", "Find the cause")

    def look():
        answer = machine.run(f"{status.strip()} --json", expect=None)
        if not all(f'"{code}"' in answer for code in codes):
            raise NotYet(machine.run(status, expect=None))
        return machine.run(status, expect=None)

    return wait_for(look, f"status reports {codes}", every=0.5)


def as_if(primary, output):
    """Either standby may be promoted, and the samples show db2."""
    swapped = re.sub(r"db[23]", lambda name: "db3" if name[0] == "db2" else "db2", output)
    return swapped if primary.name == "db3" else output


def crash_for_good(site, machine):
    """PostgreSQL refuses to start until the permissions are restored."""
    machine.run(f"chmod 777 {machine.data}")
    site.kill_postmaster(machine)


def restore_and_start(machine, block):
    machine.run(f"chmod 700 {machine.data}")
    machine.run(adapt(block, {f"postgresql@{NEWEST}-main": machine.unit}))


def end_errors_of_a_pooler(site):
    db1, _, db3 = site.machines
    stop, start = blocks("operations.md", "The primary is up, but clients get errors")
    client = site.client(first=db3)
    db1.run(f"sed -i '1i host all app,pgregent_probe {db3.address}/32 reject' {db1.etc}/pg_hba.conf")
    db1.sql("SELECT pg_reload_conf()")

    def refuse():
        db1.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity"
                f" WHERE usename IN ('app', 'pgregent_probe') AND client_addr = '{db3.address}'")
        return db1.status()["path"]["state"] == "partial"

    wait_for(refuse, "the pooler of db3 fails", every=1)
    check_output(*outputs(PAGE, "The primary is up, but clients get errors"), wait_status(db1))
    db3.run(stop)
    client.wait_write(db1.address)
    db1.run(f"sed -i '/app,pgregent_probe .* reject/d' {db1.etc}/pg_hba.conf")
    db1.sql("SELECT pg_reload_conf()")
    db3.run(start)
    client.stop()
    assert site.wait_healthy(can_fail_over=True) is db1
    wait_for(lambda: wait_status(db1).startswith("main: accepting writes"), "all poolers work", every=0.5)


def lose_the_host_of_the_primary(site, client):
    db1, db2, db3 = site.machines
    _status, further = blocks("operations.md", "Find the cause")
    healthy, failover = outputs("../README.md", "pgregent")
    db2.lead()
    site.wait_healthy(can_fail_over=True)
    check_output(healthy, wait_status(db2))
    with site.without_power(db1):
        primary = db2 if client.wait_write(other_than=db1.address).server == db2.address else db3
        wait_for(lambda: db2.status()["recovery"]["step"] == "closed", "the failover ends", every=0.5)
        status = wait_status(db2, "host_down", "frontend_unreachable")
        check_output(*outputs(PAGE, "A host is down"), as_if(primary, status))
        assert "host of db1" in db2.run(further)
        check_output(failover, as_if(primary, db2.run("pgregent history")))
    wait_for(lambda: "host_down" not in db2.run("pgregent status --json"), "db1 has booted", every=0.5)
    assert f"accepting writes on primary {primary.name}" in db2.run(*blocks("operations.md", "A host is down"))
    assert site.wait_healthy(can_fail_over=True) is primary


def fill_the_disk_of_the_primary(site, client):
    db1, db2, _ = site.machines
    site.make_primary(db1)
    site.wait_healthy(can_fail_over=True)
    with site.full_disk(db1):
        client.wait_write(other_than=db1.address, timeout=90)
        check_output(*outputs(PAGE, "A disk is full"), wait_status(db2, "disk_full"))
    assert site.wait_healthy(can_fail_over=True) is not db1


def replace_a_primary_in_the_cooldown(site, client):
    db1, db2, _ = site.machines
    site.make_primary(db1)
    site.wait_healthy(can_fail_over=True)
    db1.run(f"systemctl kill --signal=STOP {db1.unit}")
    status = wait_status(db2, "failover_pending")
    check_output(*outputs(PAGE, "The primary does not answer, but nothing fails over"), status)
    db2.run(*blocks("operations.md", "The primary does not answer, but nothing fails over"))
    last = site.history()[-1]
    assert last["kind"] == "failover" and last["cause"].startswith("requested")
    db1.run(f"systemctl kill --signal=CONT {db1.unit}", expect=None)  # Unless its agent has ended it.
    client.wait_write(other_than=db1.address)
    assert site.wait_healthy() is not db1


def test_outages_that_lose_nothing(lab):
    site = Installation(lab)
    end_errors_of_a_pooler(site)
    client = site.client()
    lose_the_host_of_the_primary(site, client)
    fill_the_disk_of_the_primary(site, client)
    replace_a_primary_in_the_cooldown(site, client)
    verdict = site.verdict()
    assert verdict.sound, verdict


def start_a_crashed_standby(site, client):
    db1, _, db3 = site.machines
    crash_for_good(site, db3)
    check_output(*outputs(PAGE, "A server does not start"), wait_status(db1, "server_does_not_start"))
    restore_and_start(db3, *blocks("operations.md", "A server does not start"))
    assert site.wait_healthy(can_fail_over=True) is db1
    assert client.failures() == []


def force_a_failover(site, client):
    """Only db3 has the last commits of db1, and both fail."""
    db1, db2, db3 = site.machines
    force, history = blocks("operations.md", "Force a failover")
    question, report = outputs(PAGE, "Force a failover")
    db3.lead()
    site.lab.cut(db1.host, db2.host)
    lost = client.wait_write(db1.address)
    crash_for_good(site, db3)
    with site.without_power(db1):
        check_output(*outputs(PAGE, "The failover is blocked"), wait_status(db2, "failover_blocked", "host_down"))
        check_output(question, db2.run(on_terminal(force), typed="y\n"))
        client.wait_write(db2.address)
        assert "commits are asynchronous" in wait_status(db2)
        # It has diverged, so its agent may stop it for a rewind before systemctl returns.
        db3.run(f"chmod 700 {db3.data}; systemctl start --no-block {db3.unit}")
    assert site.wait_healthy(can_fail_over=True) is db2
    wait_for(lambda: db2.run(history).count("public.ledger") == 2, "the reports of db1 and db3", every=0.5)
    check_output(report, db2.run(history))
    assert (db2.name, lost.id) in check(client.stop(), db2).lost

    read, release = blocks("operations.md", "Copy the lost rows")
    kept = {each["node"]: each["path"] for each in db2.status()["kept_data"]}
    assert kept["db1"] in db2.run("pgregent status")
    dumped = db1.run("cd /tmp; " + re.sub("(?m)^OLD=.*", f"OLD={kept['db1']}", read) + "\ncat ledger.csv")
    assert re.search(rf"^{lost.id}\b", dumped, re.MULTILINE)
    db2.run("pgregent restore --release --yes")
    db1.run(on_terminal(release), typed="y\n")
    wait_for(lambda: [each["node"] for each in db2.status()["kept_data"]] == ["db3"], "only db1's is gone", every=0.5)
    assert not db1.path(kept["db1"]).exists()
    db3.run("pgregent node release db3 --yes")
    wait_for(lambda: not db2.status()["kept_data"], "db3's is gone too", every=0.5)


def unblock_a_failover(site, client):
    db1, db2, db3 = site.machines
    crash_for_good(site, db3)
    with site.without_power(db2):
        wait_status(db1, "failover_blocked", "host_down")
        restore_and_start(db3, *blocks("operations.md", "The failover is blocked"))
        client.wait_write(other_than=db2.address)
    site.wait_healthy(can_fail_over=True)


def lose_two_hosts(site, client):
    db1, db2, db3 = site.machines
    site.make_primary(db1)
    with site.without_power(db2):
        with site.without_power(db3):
            began = time.monotonic()
            status = wait_status(db1, "no_quorum", "commits_waiting")
            check_output(*outputs(PAGE, "The controllers have no quorum"), status)
            assert not [each for each in client.operations() if each.kind == "ok" and each.begin > began]
        client.wait_write(timeout=120)
    site.wait_healthy()


def test_outages_that_wait_for_an_operator(lab):
    site = Installation(lab)
    client = site.client()
    start_a_crashed_standby(site, client)
    force_a_failover(site, client)
    client = site.client()
    unblock_a_failover(site, client)
    lose_two_hosts(site, client)
    site.wait_caught_up()
    verdict = check(client.stop(), *site.machines)
    assert verdict.sound, verdict
