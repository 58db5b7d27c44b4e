"""On a real installation, an ordinary client writes again after each event, and loses nothing. No operator helps.

The limits here leave room for a shared machine. `./dev bench outages` measures the waits.
"""
import psycopg2
import pytest

from lab.installation import Installation
from lab.machines import find_primary
from lab.outages import EVENTS, endure
from lab.waits import wait_for

CLIENTS_PER_POOLER = 2
SHARED_MACHINE_S = 7  # Beyond an event's target, which is for a quiet one.
COOLDOWN_S = 30  # The longest that the cooldown delays a failover.
# The cooldown needs two failovers. After one, the other failures may still get the time of a primary that hangs.
CLEAR_FAILURES = "power", "cut", "disk"


def check_events(site, events):
    """@events: pairs of an event and the machine that is the primary's when it happens."""
    for event, machine in events:
        site.make_primary(machine)
        n_failovers = sum(recovery["kind"] == "failover" for recovery in site.history())
        is_in_cooldown = n_failovers >= (2 if event.name in CLEAR_FAILURES else 1)
        is_doubted = event.is_doubted and site.history() != []
        outcome = endure(site, event, machine, lasts_s=0)
        kinds = [recovery["kind"] for recovery in outcome.recoveries]
        print(f"{event.name} on {machine.name}: {outcome.describe_gaps()}, {kinds}")
        may_wait = is_in_cooldown and event.is_failure and event.moves
        assert outcome.gap_s <= event.target_s + SHARED_MACHINE_S + COOLDOWN_S * (may_wait or is_doubted), outcome
        if event.is_planned:
            assert outcome.failures == [], event.words
            assert kinds == ["switchover"], (event.words, outcome.recoveries)
        if event.name == "leader":
            assert [recovery["rolled_back"] for recovery in outcome.recoveries] == [False], outcome.recoveries
    verdict = site.verdict()
    assert verdict.sound, verdict


def check_switchovers_in_a_row(site):
    """Each begins as soon as all nodes stream. All but the first go back to the node that has only just rejoined."""
    db1, db2, db3 = site.machines
    clients = [site.client(pooler=machine) for machine in site.machines for _ in range(CLIENTS_PER_POOLER)]
    with site.application.network():
        idle = psycopg2.connect(site.dsn)
    for target in db2, db1, db2:
        db3.run(f"pgregent switchover main --to {target.name} --yes")
        wait_for(lambda it=target: find_primary(db3.status(), site.machines) is it, f"all follow {target.name}")
    with pytest.raises(psycopg2.OperationalError):  # It is not left on a server that is read-only now.
        idle.cursor().execute("SELECT 1")
    for client in clients:
        client.wait_write(db2.address)
        assert client.failures() == []
        client.stop()


@pytest.mark.timeout(600)
def test_planned_work_fails_no_transaction_and_crashes_are_short(lab):
    """The quick start's test cuts the power."""
    site = Installation(lab)
    check_switchovers_in_a_row(site)
    names = "pooler", "reboot", "upgrade", "cut", "postmaster"
    check_events(site, ((EVENTS[name], site.wait_healthy()) for name in names))


@pytest.mark.on_request
@pytest.mark.timeout(600)
@pytest.mark.parametrize("name", EVENTS)
def test_writes_resume_whichever_host_has_the_primary(lab, name):
    """A failure of the last host falls into the cooldown of the first two."""
    site = Installation(lab)
    check_events(site, [(EVENTS[name], machine) for machine in site.machines])
