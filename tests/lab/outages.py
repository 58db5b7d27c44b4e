"""The events that an Installation must get over without an operator, and how long its clients may have to wait.

    outcome = endure(site, EVENTS["power"], db1)
    print(outcome.gaps_s["direct"], "of", outcome.event.target_on("direct"))

The integration test, `./dev bench outages` and `./dev jepsen installed` all use EVENTS. Only the benchmark has
SPECIAL_EVENTS, which need an installation of their own.
"""
import contextlib
import dataclasses
import functools
import time

from lab.installation import Installation
from lab.machines import MachineWithDisk

ROUTES = ("direct", "pooled")
DEGRADE_AFTER_S = 10  # Of a new installation.


@dataclasses.dataclass(frozen=True)
class Event:
    """@happen is a method of Installation. @target_s: the longest gap on a quiet machine, outside the cooldown."""

    name: str
    words: str
    target_s: float
    happen: object
    moves: bool = False  # The server cannot take writes while it lasts.
    is_failure: bool = False  # Of a primary, it counts for the cooldown.
    is_planned: bool = False  # Transactions through the other hosts' poolers should wait, and not fail.
    direct_target_s: float | None = None  # If that route has another one.
    is_doubted: bool = False  # The failover waits longer after any recent failover or switchover.
    install: object = Installation  # Makes, of a lab, the installation that it needs. db1 is the primary.

    def target_on(self, route):
        return self.direct_target_s if route == "direct" and self.direct_target_s else self.target_s


EVENTS = {event.name: event for event in (
    Event("pooler", "PgBouncer is killed", 5, Installation.kill_pooler),
    Event("pooler-hung", "PgBouncer hangs", 15, Installation.hang_pooler),
    Event("controller", "The controller is killed", 5, Installation.kill_controller),
    Event("agent", "The agent is killed", 5, Installation.kill_agent),
    Event("switchover", "An operator switches over", 3, Installation.switch_over, is_planned=True),
    Event("reboot", "The host is rebooted", 3, Installation.rebooting, moves=True, is_planned=True),
    Event("upgrade", "PostgreSQL's package is upgraded", 3, Installation.upgrade_postgres, is_planned=True),
    Event("stop", "PostgreSQL's unit is stopped", 3, Installation.stopped, moves=True, is_planned=True),
    Event("restart", "PostgreSQL's unit is restarted", 3, Installation.restart, is_planned=True),
    Event("leader", "The leader dies in a switchover", 4, Installation.kill_leader_in_switchover),
    Event("last", "The last standby loses power", DEGRADE_AFTER_S + 3, Installation.without_last_standby),
    Event("last-cut", "The last standby is cut off", DEGRADE_AFTER_S + 3,
          functools.partial(Installation.without_last_standby, how=Installation.cut_off)),
    Event("power", "The host loses power", 6, Installation.without_power, moves=True, is_failure=True),
    Event("cut", "The host is cut off from the other two", 10, Installation.cut_off, moves=True, is_failure=True),
    Event("disk", "The host's disk is full", 5, Installation.full_disk, moves=True, is_failure=True),
    Event("postmaster", "The postmaster is killed", 5, Installation.kill_postmaster, is_failure=True,
          direct_target_s=3),
    Event("both", "The postmaster is killed after its controller", 5, Installation.without_controller_and_postmaster,
          is_failure=True),
    Event("fork", "The postmaster cannot fork", 15, Installation.without_processes, moves=True, is_failure=True),
    Event("lossy", "Half of the packets from the host are lost", 15, Installation.losing_packets, moves=True,
          is_failure=True),
    Event("lossy-in", "30 % of the packets to the host are lost", 15,
          functools.partial(Installation.losing_packets, percent=30, direction="oifname"), moves=True, is_failure=True),
    Event("mtu", "Large packets from the host are lost", 15, Installation.losing_large_packets, moves=True,
          is_failure=True),
    Event("firewall", "New connections to the host are dropped", 15, Installation.losing_new_connections, moves=True,
          is_failure=True, is_doubted=True),
)}


def install_in_cooldown(lab):
    site = Installation(lab)
    db1, client = site.machines[0], site.client(direct=True)
    site.kill_postmaster(db1)
    client.wait_write(other_than=db1.address)
    client.stop()
    site.make_primary(db1)
    return site


def install_in_two_sites(lab):
    lab.add_site("east", "db1", "db2")
    lab.add_site("west", "db3")
    return Installation(lab, hosts={"db1": "--durability-site other", "db2": "", "db3": ""})


SPECIAL_EVENTS = {event.name: event for event in (
    Event("hung", "The disk hangs under write load", 25, Installation.hung_disk_under_load, moves=True,
          is_failure=True, is_doubted=True, install=functools.partial(Installation, machine_type=MachineWithDisk)),
    Event("power-cooldown", "The host loses power during the cooldown", 8, Installation.without_power, moves=True,
          is_failure=True, install=install_in_cooldown),
    Event("cut-cooldown", "The host is cut off during the cooldown", 12, Installation.cut_off, moves=True,
          is_failure=True, install=install_in_cooldown),
    Event("site", "The standbys' site is lost, and a local standby remains", 10, Installation.without_other_site,
          install=install_in_two_sites),
)}


@dataclasses.dataclass
class Outcome:
    """From an event until the installation was healthy again, in seconds of the monotonic clock."""

    event: Event
    began: float
    ended: float
    documented_gaps_s: dict  # By route: of the client with the documented connection string.
    gaps_s: dict  # The longer of that and of a client whose list begins with the host concerned.
    failures: list  # Of a planned event: the transactions that failed at another host's pooler.
    recoveries: list  # The failovers and switchovers that it led to, as in `pgregent history`.

    @property
    def gap_s(self):
        return max(self.gaps_s.values())

    def describe_gaps(self):
        return ", ".join(f"{route} {gap_s:.1f} s" for route, gap_s in self.gaps_s.items())


def endure(site, event, machine, lasts_s=1):
    """Let @event happen to @machine of a healthy installation. Its cause ends @lasts_s after writes have resumed.
    Raises TimeoutError if they do not, or if the installation does not become healthy again.

    The clients are new, because one that has moved to another pooler would be spared what happens at the first.
    """
    firsts = [None] if machine is site.machines[0] else [None, machine]
    by_route = {route: [site.client(first=first, direct=route == "direct") for first in firsts] for route in ROUTES}
    clients = [client for some in by_route.values() for client in some]
    pinned = [site.client(pooler=site.others(machine)[-1])] if event.is_planned else []
    known = {recovery["id"] for recovery in site.history()}
    began = time.monotonic()
    cause = event.happen(site, machine)
    with cause if isinstance(cause, contextlib.AbstractContextManager) else contextlib.nullcontext():
        for client in clients + pinned:
            client.wait_write(other_than=machine.address if event.moves else None, timeout=site.patience_s)
        time.sleep(lasts_s)
    site.wait_healthy()
    for client in clients + pinned:
        client.wait_write(timeout=site.patience_s)
    ended = time.monotonic()
    for client in clients + pinned:
        client.stop()
    gaps = {route: [client.longest_gap(began, ended) for client in some] for route, some in by_route.items()}
    return Outcome(event, began, ended, {route: some[0] for route, some in gaps.items()},
                   {route: max(some) for route, some in gaps.items()},
                   [failure for client in pinned for failure in client.failures(began, ended)],
                   [recovery for recovery in site.history() if recovery["id"] not in known])
