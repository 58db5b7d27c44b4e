"""Three sites 20 ms apart, with the leader beside the primary: the other controllers run the steps of a recovery."""
import contextlib
import functools
import os
import pathlib
import re
import signal

import pytest

from lab import guard, impairments
from lab.cluster import Cluster
from lab.controllers import CLUSTER
from lab.hosts import Lab, wait_for
from lab.wires import Switch

pytestmark = pytest.mark.sanitized

ACTING = "SELECT pid FROM pg_stat_activity WHERE application_name LIKE 'pgregent/%%' AND client_addr = %s"
NICE = -10  # About ten times the usual weight, like CPUWeight=1000 in pgregentd.service.


@pytest.fixture(name="sites")
def make_sites():
    lab = Lab(wires=Switch)
    for number, name in enumerate(("east", "west", "north"), 1):
        lab.add_site(name, f"pg{number}", f"c{number}")
    with contextlib.closing(Cluster(3, lab)) as cluster:
        yield cluster


def prioritize(sites):
    """A delegate that waits 200 ms for a processor rightly loses its step. On a real host its unit guards against that,
    and the network is not a process that has to wait too."""
    for pid in (*(member.process.pid for member in sites.group), *guard.pids(sites.lab.wires.namespace)):
        os.setpriority(os.PRIO_PROCESS, pid, NICE)
        session = pathlib.Path(f"/proc/{pid}/autogroup")  # Where the kernel shares by session, only this counts.
        if session.exists():
            session.write_text(str(NICE), encoding="ascii")


def appoint(sites, failpoint=None):
    """c1 leads, and c2 and c3 have offered their sessions. Both will meet @failpoint."""
    leader, *delegates = sites.group
    sites.group.transfer(leader)
    for member in delegates if failpoint else ():
        member.kill()
        member.start(failpoint=failpoint)
        wait_for(lambda: all(each["up"] for each in sites.group.status()["controllers"]), f"{member.name} is back")
        sites.group.transfer(leader)
    prioritize(sites)
    sites.wait_whole()
    for member, server in zip(delegates, sites.servers[1:]):
        # It tests the session only when the leader asks again, so its first offer has long arrived.
        wait_for(functools.partial(server.sql, ACTING + " AND query = 'SELECT'", [member.host.address]),
                 f"{member.name} is ready to act on {server.name}", every=0.1)
    return leader


def steps(leader, event):
    return set(re.findall(rf" command\.{event} .*?kind=(\w+)", leader.log))


def claims(sites, leader):
    """The leader's session on each standby, once it has one everywhere."""
    def find():
        sessions = [server.sql(ACTING + " AND pid IN (SELECT pid FROM pg_locks WHERE locktype = 'advisory')",
                               [leader.host.address]) for server in sites.servers]
        return all(sessions) and sessions

    return wait_for(find, "the leader has claimed every server")


@pytest.mark.on_request
def test_delegates_run_every_step_of_a_failover(sites):
    leader = appoint(sites)
    sites["pg1"].kill()
    sites.wait_successor(sites["pg1"])
    sites.judge()
    assert steps(leader, "delegated") >= {"freeze", "install", "promote", "follow", "prove"}, leader.log


@pytest.mark.on_request
def test_delegates_run_a_switchover(sites):
    leader = appoint(sites)
    sites.group.cli("switchover", CLUSTER, "--to", "pg3")
    assert "promote" in steps(leader, "delegated")
    sites.judge()
    assert sites.history()[-1]["attempts"] == 1


@pytest.mark.on_request
def test_a_leader_that_is_elected_after_the_loss_of_a_site_finds_its_delegate(sites):
    appoint(sites)
    with sites.without_site(sites["pg1"].host.site):
        sites.wait_successor(sites["pg1"])
        assert steps(sites.group.leader(), "delegated")
    sites.judge()


@pytest.mark.on_request
def test_the_leader_does_without_a_delegate_that_is_cut_off_from_its_server(sites):
    leader = appoint(sites)
    sites.lab.cut(sites.group["c3"].host, [sites["pg3"].host])
    sites["pg1"].kill()
    sites.wait_successor(sites["pg1"])
    assert not re.search(r" command\.delegated .*node=pg3", leader.log)
    sites.lab.heal()
    sites.judge()
    assert sites.history()[-1]["attempts"] == 1


@pytest.mark.on_request
def test_a_delegate_has_blocked_replay_released(sites):
    appoint(sites)
    with impairments.superuser_in_the_way(sites["pg2"], sites["pg1"]):
        sites["pg1"].kill()
        sites.wait_successor(sites["pg1"])
    sites.judge()


def on_request(*values):
    return [pytest.param(value, marks=pytest.mark.on_request) for value in values]


# Only one controller runs each of these steps, so the other two keep their majority.
@pytest.mark.parametrize("failpoint", [
    "follow.claimed:stop",
    *on_request("install:stop", "install.claimed:stop", "install.done:crash", "promote:crash", "promote.claimed:stop",
                "promote.done:stop", "follow:stop", "follow.claimed:crash", "follow.done:error", "prove:stop",
                "prove.done:crash")])
def test_r8_the_leader_takes_a_step_back_and_its_late_delegate_changes_nothing(sites, failpoint):
    leader = appoint(sites, f"delegate.{failpoint}")
    fail_over_without_delegate(sites, leader, re.split("[.:]", failpoint)[0])


@pytest.mark.on_request
@pytest.mark.parametrize("failpoint", ["freeze:stop", "freeze.claimed:stop", "freeze.done:crash"])
def test_r8_a_late_freeze_detaches_nothing(sites, failpoint):
    sites.group.transfer(sites.group["c1"])
    sites.group["c3"].kill()
    sites.group["c3"].start(failpoint=f"delegate.{failpoint}")
    fail_over_without_delegate(sites, appoint(sites), "freeze")


def fail_over_without_delegate(sites, leader, step):
    sites["pg1"].kill()
    sites.wait_successor(sites["pg1"])
    wait_for(lambda: step in steps(leader, "taken_back"), f"the leader has taken {step} back")
    late = next(member for member in sites.group if " failpoint name=delegate." in member.log)
    wait_for(lambda: sites.history()[-1]["step"] == "closed", "the end of the recovery", every=0.1)
    sites.wait_whole()
    before = claims(sites, leader), sites.receivers(), leader.term

    if late.process.poll() is None:
        os.kill(late.process.pid, signal.SIGCONT)
    else:
        late.start()
    wait_for(lambda: all(each["up"] for each in sites.group.status()["controllers"]), f"{late.name} is back")
    sites.judge()
    assert sites.receivers() == before[1]
    assert leader.term != before[2] or claims(sites, leader) == before[0]


@pytest.mark.on_request
def test_probes_log_in_although_the_round_trips_outlast_their_timeout(sites):
    """A login without TLS takes at least four of them."""
    far, pg2 = sites.group["c3"], sites["pg2"]
    far.kill()
    sites.lab.wires.spoil([(far.host.name, pg2.host.name), (pg2.host.name, far.host.name)], delay_ms=130)
    pg2_time = pg2.value("SELECT now()")
    far.start()
    wait_for(lambda: pg2.sql("SELECT pid FROM pg_stat_activity WHERE application_name = 'pgregent-probe/c3'"
                             " AND query LIKE 'EXECUTE probe%%' AND backend_start > %s", [pg2_time]),
             "c3 probes pg2", every=0.2)
