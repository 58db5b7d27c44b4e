"""What can happen to a cluster. Each fault is a generator: it does its worst, proves that it took effect, says so in what it
yields, and undoes it afterwards, except for what pgregent has to mend. `world.chance` decides wherever there is a choice.

P processes, A agents, N network, D disks, K clocks, G PostgreSQL, O operators, S sites, F two at once: docs/internals/verification.md.
"""
from jepsen.faults import agents, clocks, damage, disks, doubles, failpoints, impaired, network, people, processes, returns, sites
from jepsen.faults.registry import FAULTS, Impossible

__all__ = ["FAULTS", "Impossible", "agents", "clocks", "damage", "disks", "doubles", "failpoints", "impaired", "network",
           "people", "processes", "returns", "sites"]
