"""pgregent with its defaults, as this checkout or the first release has it. Clients go through PgBouncer."""
import datetime
import pathlib
import subprocess
import time
from typing import Any

from contenders.contender import CASES, Contender
from contenders.site import PROFILES, Site
from lab.controllers import CLUSTER, ROOT, Controllers, node_hooks
from lab.frontends import PgBouncer
from lab.hosts import wait_for

FIRST_RELEASE = "48df57e"
# Each phase ends with a step of the recovery. The last one, "route", ends with the client's commit.
PHASES = {"detect": "begun", "freeze": "revoked", "prepare": "promoting", "promote": "promoted", "settle": "committed"}
ALERT_S = 3  # With the next run's warm-up, until the controllers probe at their usual pace again.
NO_COOLDOWN = {"failover": {"cooldown": "0s"}}  # The default would refuse all failovers but the first.


class Regent(Contender):
    cases = tuple(CASES)
    profiles = tuple(PROFILES)
    holds_clients = True

    def __init__(self, site: Site) -> None:
        super().__init__(site)
        self.recoveries = 0
        if site.production:
            for pooler in site.production.poolers:
                pooler.use_secrets_of(site.servers[0])
            site.production.adopt(**NO_COOLDOWN)
            self.group, self.poolers = site.production.group, site.production.poolers
            wait_for(lambda: all(list(pooler.databases.parent.glob("*.moved.epoch")) for pooler in self.poolers),
                     "the agents can steer PgBouncer", every=0.2)
            return
        pooler = PgBouncer(site.lab.host("pooler", "10.0.2.1"), site.servers[0])
        pooler.use_secrets_of(site.servers[0])
        self.group, self.poolers = self.make_group(pooler.hook(local=True)), [pooler]
        self.group.start()
        self.group.apply(*site.servers, **NO_COOLDOWN)
        site.spread(self.group.hosts)

    def make_group(self, pooler_hook: dict[str, Any]) -> Any:
        return Controllers(self.site.lab, hooks=[pooler_hook], keeps_journal=False, agents=True, log={"level": "info"})

    def wait_healthy(self) -> None:
        wait_for(self.group.is_whole, "a healthy cluster", timeout=300, every=0.2)

    def routes(self, old: Any) -> list[str]:
        return [next(pooler for pooler in self.poolers if pooler.host is not old.host).dsn()]

    def prepare(self, old: Any) -> None:
        """Between sites, the worst place for the leader is beside the old primary."""
        if self.site.profile == "distant":
            member = self.group.members[self.site.servers.index(old)]
            self.group.transfer(member)
            self.wait_healthy()
        self.leader = self.group.leader()

    def both(self, old: Any) -> None:
        lost = {old.host, self.leader.host}
        self.site.lab.cut(lost, set(self.site.lab.hosts.values()) - lost)

    def switchover(self, old: Any) -> None:
        self.group.cli("switchover", CLUSTER)

    def finish(self, old: Any, began: float, resumed: float) -> dict[str, float]:
        self.site.lab.heal()
        self.recoveries += 1
        recovery = wait_for(lambda: next((recovery for recovery in self.group.cli("history", CLUSTER)
                                          if recovery["id"] == self.recoveries and recovery["step"] == "closed"), None),
                            "the end of the recovery", every=0.2)
        self.wait_healthy()
        time.sleep(ALERT_S)
        times = {step["step"]: datetime.datetime.fromisoformat(step["time"].replace("Z", "+00:00")).timestamp()
                 for step in recovery["steps"]}
        ends = [began, *(min(max(began, times[step]), resumed) for step in PHASES.values()), resumed]
        return {phase: end - start for phase, start, end in zip([*PHASES, "route"], ends, ends[1:])}


class FirstRelease(Regent):
    """It has no agents, and cannot manage the production profile."""

    profiles = ("local", "distant", "dirty")

    def make_group(self, pooler_hook: dict[str, Any]) -> Any:
        build = pathlib.Path(subprocess.run([ROOT / "tools/release", FIRST_RELEASE, "optimized"], check=True, text=True,
                                            stdout=subprocess.PIPE).stdout.strip())
        scripts = build.parent / "source/hooks/scripts"
        hooks = [{**hook, "command": str(scripts / pathlib.Path(hook["command"]).name)}
                 for hook in (pooler_hook, *node_hooks(self.site.lab))]
        group = Controllers(self.site.lab, hooks=hooks, keeps_journal=False, log={"level": "info"})
        for member in group:
            member.program = build / "controller/pgregentd"
        return group
