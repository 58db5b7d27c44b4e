"""Agents that are killed or stopped. No promise depends on them, and a repair has to go on when they are back."""
import concurrent.futures
import contextlib
import pathlib
import signal
import time
from collections.abc import Iterator
from typing import Any

from jepsen.faults.doubles import SUCCESSION_S
from jepsen.faults.processes import stop_process
from jepsen.faults.registry import awake, fault, give_up, primary_of, put_off, standby_of, wait_or_put_off
from jepsen.faults.returns import bring_back
from lab.agents import PORT, Agent
from lab.controllers import CLUSTER
from lab.postgres import Postgres

Proof = Iterator[str]
WORK = "pgsql_tmp.pgregent"  # In the data directory, during a rewind or a clone.
REPAIR_S = 30  # For a repair to begin.
stopped = contextlib.contextmanager(stop_process)


def agent_of(world: Any, server: Postgres) -> Agent:
    agent = world.group.agents.get(awake(server).name) or give_up("this run uses no agents")
    return agent if agent.process.poll() is None else give_up(f"the agent of {server.name} does not run")


@contextlib.contextmanager
def killed(*agents: Agent, workers: bool = True) -> Iterator[None]:
    for agent in agents:
        agent.kill(workers)
        if agent.process.returncode != -signal.SIGKILL:
            put_off(f"the agent on {agent.host.name} had ended by itself")
    yield
    for agent in agents:
        if agent.process.poll() is not None:  # Its host may have booted meanwhile.
            agent.start(wait=False)


def unread_requests(agent: Agent) -> int:
    """Connections to the agent's host whose data nobody has read, on the port of the controllers' requests."""
    rows = [line.split() for line in pathlib.Path(f"/proc/{agent.process.pid}/net/tcp").read_text().splitlines()[1:]]
    return sum(int(local[-4:], 16) == PORT and state == "01" and int(queues[-8:], 16) > 0
               for _, local, _, state, queues, *_ in rows)


@fault("A1", "an agent is killed")
def _(world: Any) -> Proof:
    server = world.chance.choice(world.servers)
    agent = agent_of(world, server)
    with killed(agent):
        yield f"{server.name}: agent {agent.process.pid} gone"


@fault("A2", "an agent is stopped")
def _(world: Any) -> Proof:
    server = world.chance.choice(world.servers)
    yield from stop_process(agent_of(world, server).process.pid, f"{server.name}: agent")


@fault("A3", "all agents are killed, and then the primary", moves=True)
def _(world: Any) -> Proof:
    server = primary_of(world)
    with killed(*[agent_of(world, each) for each in world.servers]):
        server.kill()
        successor = wait_or_put_off(lambda: world.find("primary", after=server), "a successor", SUCCESSION_S)
        yield f"{successor.name} has succeeded {server.name} without any agent"


@fault("A4", "the primary's agent is stopped while a switchover waits for it", moves=True)
def _(world: Any) -> Proof:
    server, target = primary_of(world), standby_of(world)
    agent = agent_of(world, server)
    with concurrent.futures.ThreadPoolExecutor() as operators, stopped(agent.process.pid, "the agent"):
        operators.submit(world.group.run, "switchover", CLUSTER, "--to", target.name, "--deadline", "3s")
        count = wait_or_put_off(lambda: unread_requests(agent), "a controller waits for the agent", 10)
        yield f"{server.name}: {count} requests wait for its stopped agent"


def kill_at_work(world: Any, agent: Agent, server: Postgres) -> Proof:
    """Its workers are stopped first, to prove that their work was unfinished. Half of the time they outlive it."""
    work, with_workers = server.data / WORK, world.chance.random() < 0.5
    wait_or_put_off(work.exists, f"the agent of {server.name} begins a repair", REPAIR_S, every=0.002)
    time.sleep(world.chance.choice([0, world.chance.uniform(0, 0.1)]))
    with contextlib.ExitStack() as dead:
        with contextlib.ExitStack() as held:
            pids = [held.enter_context(stopped(pid, "a worker")) for pid in agent.workers()]
            names = sorted(path.name for path in work.iterdir()) if pids and work.exists() else put_off("it was over")
            dead.enter_context(killed(agent, workers=with_workers))
        yield f"{server.name}: agent gone {'with' if with_workers else 'without'} its workers, leaving {names}"


@fault("A5", "an agent is killed while it rewinds the old primary", moves=True)
def _(world: Any) -> Proof:
    server = primary_of(world)
    agent = agent_of(world, server)
    next(bring_back(world, lambda *_: "as a primary"))  # It has diverged: otherwise there is nothing to rewind.
    yield from kill_at_work(world, agent, server)


@fault("A6", "an agent is killed while it clones a standby", mixes=False)
def _(world: Any) -> Proof:
    server = standby_of(world)
    agent = agent_of(world, server)
    world.group.cli("node", "reclone", CLUSTER, server.name, "--yes")
    yield from kill_at_work(world, agent, server)
