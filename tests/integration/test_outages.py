"""On a real installation, an ordinary client writes again after each event, and loses nothing. No operator helps.

How long it waits is for `./dev bench outages` to say.
"""
import itertools

import pytest

from lab.installation import Installation
from lab.outages import EVENTS, endure


def check_events(site, events):
    """@events: pairs of an event and the machine that is the primary's when it happens."""
    for event, machine in events:
        site.make_primary(machine)
        outcome = endure(site, event, machine, lasts_s=0)
        kinds = [recovery["kind"] for recovery in outcome.recoveries]
        print(f"{event.name} on {machine.name}: gap {outcome.gap_s:.1f} s, {kinds}")
        if event.is_planned:
            assert kinds == ["switchover"], (event.words, outcome.recoveries)
    verdict = site.verdict()
    assert verdict.sound, verdict


@pytest.mark.timeout(600)
def test_writes_resume_after_each_event(lab):
    """The last failures fall into the cooldown of the first two."""
    site = Installation(lab)
    check_events(site, zip(EVENTS.values(), itertools.cycle(site.machines)))


@pytest.mark.on_request
@pytest.mark.timeout(600)
@pytest.mark.parametrize("name", EVENTS)
def test_writes_resume_whichever_host_has_the_primary(lab, name):
    site = Installation(lab)
    check_events(site, [(EVENTS[name], machine) for machine in site.machines])
