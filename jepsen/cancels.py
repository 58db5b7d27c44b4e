"""As installed.py, with clients that cancel each commit that takes longer than their query timeout."""
import contextlib
import functools
from typing import Any

from jepsen import installed
from jepsen.run import Plan
from lab.client import Client
from lab.hosts import Lab
from lab.impatient import ImpatientClient
from lab.installation import Installation
from lab.machines import Machine
from lab.outages import Event
from lab.waits import wait_for

CLIENTS = 3  # On each route.
LACKS_LIBRARY = "SELECT (current_setting('session_preload_libraries') = '')::int"
EVENTS = ["cut", "cut", "lossy", "last-cut", "power", "postmaster", "switchover"]


class CancellingNemesis(installed.Nemesis):
    def __init__(self, site: Installation, clients: dict[str, Client], result: dict[str, Any]) -> None:
        super().__init__(site, clients, result)
        for is_direct in [False, True] * CLIENTS:
            site.client(direct=is_direct, kind=ImpatientClient)

    @staticmethod
    def install(lab: Lab, plan: Plan) -> contextlib.AbstractContextManager[Installation]:
        site = Installation(lab)
        if not plan.cluster["has_library"]:
            site.machines[0].run("pgregent config set pgregent_nocancel.enabled=off")
            for machine in site.machines:
                wait_for(functools.partial(machine.value, LACKS_LIBRARY), f"{machine.name} has no library")
        return contextlib.nullcontext(site)

    def aim(self, _event: Event, primary: Machine) -> Machine:
        return primary


run = functools.partial(installed.run, kind=CancellingNemesis)
