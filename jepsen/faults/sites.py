"""Whole sites that are lost or cut off. They need the world of jepsen/sites.py, where each notes what came of it."""
import contextlib
import time
from collections.abc import Iterator
from typing import Any

from jepsen.checker.sites import CRASH, CUT_OFF, LOST, PARTED, Outage
from jepsen.faults.network import cut
from jepsen.faults.registry import fault, give_up, hosts_of, primary_of
from lab.controllers import CLUSTER
from lab.frontends import Frontend
from lab.hosts import wait_for
from lab.postgres import Postgres
from lab.session import Session
from lab.sites import Site

Proof = Iterator[str]
PATIENCE_S = 30  # Without a commit for so long, the cluster is waiting for an operator.


def primary_site(world: Any) -> Site:
    return primary_of(world).host.site or give_up("this campaign has no sites")


def standby_site(world: Any) -> Site:
    home = primary_site(world)
    return next(server.host.site for server in world.servers if server.host.site is not home)


def witness_site(world: Any) -> Site:
    witnesses = [member.host.site for member in world.group if member.config.get("witness")]
    return witnesses[0] if witnesses else give_up("this campaign has no witness")


def find_writer(world: Any, gone: list[Postgres]) -> Postgres | None:
    """The first server outside @gone that acknowledges a commit which begins from now on."""
    since, servers = time.monotonic(), {server.address: server for server in world.servers if server not in gone}
    with contextlib.suppress(TimeoutError):
        return wait_for(lambda: next((servers[each.server] for each in world.since(since, "ok")
                                      if each.server in servers), None), "a commit", PATIENCE_S, every=0.1)
    return None


def comes_to_lead(world: Any, frontend: Frontend, server: Postgres) -> bool:
    """A cut-off primary still answers, so it matters which primary."""
    def ask(cursor: Any) -> Any:
        cursor.execute("SELECT host(inet_server_addr())")
        return cursor.fetchone()[0]

    def leads() -> bool:
        with contextlib.closing(Session(frontend.dsn(), patience=2)) as session, world.client.network():
            return bool(session.run(ask).value == server.address)

    with contextlib.suppress(TimeoutError):
        return bool(wait_for(leads, "it leads there", PATIENCE_S, every=0.2))
    return False


def endure(world: Any, site: Site, event: str, cause: contextlib.AbstractContextManager[Any],
           gone: list[Postgres]) -> Proof:
    """@gone: the servers that @cause takes away. If it takes the primary and no failover follows, an operator forces
    one, so that the ledger shows what that loses."""
    primary, leader = primary_of(world), world.leader()
    outage = Outage(site.name, event, primary.name)
    with cause:
        world.outages.append(outage)
        writer = find_writer(world, gone)
        if writer:
            outage.astray = [each.host.name for each in world.frontends if not comes_to_lead(world, each, writer)]
        elif primary in gone:
            world.group.run("failover", CLUSTER, "--accept-data-loss", "--yes")
        try:
            yield f"{outage} and {leader and leader.name} leading: commits on {writer.name if writer else 'no server'}"
        finally:
            writer = writer and find_writer(world, gone)  # A needless failover may have come since.
            outage.writer = writer.name if writer else None


def servers_in(world: Any, site: Site) -> list[Postgres]:
    return [server for server in world.servers if server.host.site is site]


def lose(world: Any, site: Site) -> Proof:
    """Its links fail a moment before its power. Otherwise the WAL that was on its way would arrive, whether or not
    commits had waited for it."""
    @contextlib.contextmanager
    def without_power() -> Iterator[None]:
        with site.cut_off():
            time.sleep(world.chance.uniform(0.5, 1))
            with world.without_power(*site.hosts):
                yield

    yield from endure(world, site, LOST, without_power(), servers_in(world, site))


def cut_off(world: Any, site: Site) -> Proof:
    yield from endure(world, site, CUT_OFF, site.cut_off(), servers_in(world, site))


@fault("S1", "the primary's site loses its power", needs="disks", mixes=False, moves=True)
def lose_primary_site(world: Any) -> Proof:
    yield from lose(world, primary_site(world))


@fault("S2", "the primary's site is cut off", mixes=False, moves=True)
def cut_off_primary_site(world: Any) -> Proof:
    yield from cut_off(world, primary_site(world))


@fault("S3", "the site of the synchronous standbys loses its power", needs="disks", mixes=False)
def lose_standby_site(world: Any) -> Proof:
    yield from lose(world, standby_site(world))


@fault("S4", "the site of the synchronous standbys is cut off", mixes=False)
def cut_off_standby_site(world: Any) -> Proof:
    yield from cut_off(world, standby_site(world))


@fault("S5", "the witness loses its power", needs="disks", mixes=False)
def lose_witness(world: Any) -> Proof:
    yield from lose(world, witness_site(world))


@fault("S6", "the witness is cut off", mixes=False)
def cut_off_witness(world: Any) -> Proof:
    yield from cut_off(world, witness_site(world))


@fault("S7", "the servers' sites do not reach each other, and the witness reaches both", mixes=False, moves=True)
def part_sites(world: Any) -> Proof:
    home = primary_site(world)
    yield from endure(world, home, PARTED, contextlib.contextmanager(cut)(world, home.hosts, standby_site(world).hosts),
                      gone=[])


@fault("S8", "only the primary's host loses its power: its neighbour has to succeed it", needs="disks", mixes=False,
       moves=True)
def lose_primary(world: Any) -> Proof:
    lost = [primary_of(world)]
    yield from endure(world, primary_site(world), CRASH, world.without_power(*hosts_of(lost)), lost)
