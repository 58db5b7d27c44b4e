"""The cluster under test in two sites, each with two servers and a controller, and with a witness in a third.

Clients, PgBouncer and HAProxy are in no site. They still reach a site that is cut off, so a primary that wrongly
acknowledges commits there has clients to acknowledge them to.
"""
import pathlib
from typing import Any

from jepsen.checker import sites
from jepsen.checker.verdict import Verdict
from jepsen.world import World
from lab.cluster import SETTINGS
from lab.hosts import Lab

LAYOUT = {"east": ("pg1", "pg2", "c1"), "west": ("pg3", "pg4", "c2"), "north": ("c3",)}


class SiteWorld(World):
    """@commit_site: the value of `durability.site`."""

    def __init__(self, lab: Lab, directory: pathlib.Path, seed: int, commit_site: str = "other",
                 **options: Any) -> None:
        self.outages: list[sites.Outage] = []
        for name, hosts in LAYOUT.items():
            lab.add_site(name, *hosts)
        super().__init__(lab, directory, seed, count=4, durability={**SETTINGS["durability"], "site": commit_site},
                         **options)
        self.heal()

    def is_whole(self) -> bool:
        """A site has returned only once its controller has, and `status` says that the next loss would be survived."""
        status = self.group.status()
        survived = {site["name"] for site in status["sites"] if site["loss_survived"]}
        return (bool(super().is_whole()) and all(each["up"] for each in status["controllers"]) and
                (survived == set(LAYOUT) or not self.group.commits_in_other_site))

    def heal(self, patience: float = 60, wholly: bool = True) -> float:
        seconds: float = super().heal(patience, wholly)
        for outage in self.outages if wholly else ():
            outage.has_ended = True
        return seconds

    def own_verdicts(self) -> dict[str, Verdict]:
        site_of = {server.name: server.host.site.name for server in self.servers}
        return {"sites": sites.check(self.outages, list(LAYOUT), site_of)}
