"""Whether each site was lost, was cut off and returned, and whether the primary moved when it should have."""
import dataclasses
from collections.abc import Iterator

from jepsen.checker.verdict import Verdict

LOST, CUT_OFF = "lost", "cut off"
PARTED = "parted from the other servers"  # The witness still reaches both sides.
CRASH = "without its primary"


@dataclasses.dataclass
class Outage:
    """What happened to one site, and what a client saw meanwhile."""

    site: str
    event: str
    primary: str  # When it began.
    writer: str | None = None  # The surviving node that acknowledged commits, without an operator's help.
    astray: list[str] = dataclasses.field(default_factory=list)  # Frontends that did not lead there.
    has_ended: bool = False  # The cluster was healthy again afterwards.

    def __str__(self) -> str:
        return f"{self.site} {self.event}, with {self.primary} as the primary"


def find_anomalies(outage: Outage, site_of: dict[str, str]) -> Iterator[tuple[str, str]]:
    hits_primary = site_of[outage.primary] == outage.site
    needs_failover = hits_primary and outage.event != PARTED
    if outage.writer is None:
        yield "no-failover" if needs_failover else "no-writes", f"{outage}: commits did not resume"
    elif not hits_primary and outage.writer != outage.primary:
        yield "needless-failover", f"{outage}: {outage.writer} took over"
    elif outage.event == CRASH and site_of[outage.writer] != outage.site:
        yield "left-its-site", f"{outage}: {outage.writer} took over"
    for frontend in outage.astray:
        yield "frontend-astray", f"{outage}: {frontend} did not lead to {outage.writer}"


def check(outages: list[Outage], sites: list[str], site_of: dict[str, str]) -> Verdict:
    """@site_of: by node. A site with nodes counts as tested only if it had the primary at the time."""
    verdict = Verdict(facts={"outages": len(outages)})
    for outage in outages:
        for anomaly, words in find_anomalies(outage, site_of):
            verdict.add(anomaly, words)
    tested = {(outage.site, outage.event) for outage in outages
              if outage.has_ended and (site_of[outage.primary] == outage.site or outage.site not in site_of.values())}
    verdict.doubts += [f"{site} did not return from being {event}" + " with the primary" * (site in site_of.values())
                       for site in sites for event in (LOST, CUT_OFF) if (site, event) not in tested]
    return verdict
