"""An installation with a virtual address, set up by typing docs/reference/vip.md, and clients that know only it."""
import concurrent.futures
import contextlib
import functools
import json
import re
import threading
import time

import psycopg2

from lab import guides
from lab.client import Client
from lab.installation import PASSWORD, Installation, ask
from lab.waits import NotYet, wait_for

DSN = re.search(r"^```\n(.*)$", guides.section("vip.md", "Connect"), re.MULTILINE)[1] + f" password={PASSWORD}"
ADDRESS = re.search(r"host=(\S+)", DSN)[1]


class VipInstallation(Installation):
    def __init__(self, lab, without_poolers=False):
        page = guides.section("reference/vip.md", "Without PgBouncer" if without_poolers else "A new cluster")
        super().__init__(lab, page=page, without_poolers=without_poolers)
        wait_holder(self, self.machines[0])

    def vip_client(self, options=""):
        """As client(), with the connection string of the page and further @options."""
        client = Client(self.application, f"{DSN} {options}")
        self._writers.append(client)
        client.wait_write()
        return client


def find_holders(site, address=ADDRESS):
    """By their kernels, which outlive a machine's power."""
    return [machine for machine in site.machines
            if json.dumps(address) in machine.host.run(["ip", "-json", "address"]).stdout]


def wait_holder(site, *candidates, address=ADDRESS):
    """Until one of @candidates alone has the address, and returns it. Without any, until no machine has it."""
    def find():
        holders = find_holders(site, address)
        if holders not in ([[each] for each in candidates] or [[]]):
            raise NotYet(f"it is on {[each.name for each in holders]}")
        return holders[0] if holders else True

    return wait_for(find, f"{address} is on one of {[each.name for each in candidates]}", every=0.1)


@contextlib.contextmanager
def dialing(host, *dsns):
    """For each, a client opens connections in a tight loop, with one query each. Any failure is raised at the end."""
    ending, counts, failures = threading.Event(), dict.fromkeys(dsns, 0), []

    def dial(dsn):
        while not ending.is_set():
            try:
                ask(host, dsn, "SELECT 1")
                counts[dsn] += 1
            except psycopg2.Error as failure:
                failures.append(f"{time.strftime('%T')} {failure}")
                ending.wait(0.1)

    def has_passed(earlier):
        return all(counts[dsn] > earlier[dsn] + 1 for dsn in dsns)

    with concurrent.futures.ThreadPoolExecutor(len(dsns)) as pool:
        loops = [pool.submit(dial, dsn) for dsn in dsns]
        try:
            wait_for(functools.partial(has_passed, dict(counts)), "each client has connected")
            yield
            wait_for(functools.partial(has_passed, dict(counts)), "each client has connected again")
        finally:
            ending.set()
    for loop in loops:
        loop.result()
    assert not failures, failures
