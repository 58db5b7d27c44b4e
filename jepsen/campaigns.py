"""Runs with a purpose, and the ledger of all of them.

Several may run at the same time: nothing but the ledger is shared."""
import collections
import dataclasses
import json
import math
import re
import time

from jepsen import ROOT, cancels, heavy, installed, report
from jepsen.cdc import CdcWorld
from jepsen.faults import FAULTS
from jepsen.run import Plan, run
from jepsen.sites import SiteWorld
from lab import outages, postgres

LEDGER = ROOT / "jepsen/ledger.jsonl"
REASON_LENGTH = 300  # In the ledger. The report has all of it.
RUNS = ROOT / "build/jepsen"

CAMPAIGNS = {
    "mixed": Plan(90),
    "soak": Plan(600, failovers=10),
    # As Patroni's and pgconsul's published test: 50 rows a second; kills, cuts and switchovers, nothing else, every other minute.
    "parity": Plan(600, kinds=["P4", "P1", "P2", "N5", "N6", "N7", "N9", "O1"], rhythm_s=60, failovers=2,
                   cluster={"interval": 0.02}),
    "kills": Plan(kinds=["P4"] * 25, each_s=1, whole_every=5, failovers=20),
    "agents": Plan(kinds=["A1", "A2", "A3", "A4", "A5", "A6", "A5", "A6"] * 2, failovers=6),
    "impaired": Plan(kinds=["F20", "F21", "F22", "F23"] * 2, failovers=8),
    "power": Plan(kinds=["D1", "D1b", "D1c", "D1d"] * 6, failovers=6),
    "disks": Plan(300, kinds=["D2", "D2b", "D3", "D3b", "D3c", "D4", "D4b", "D5", "D5b", "D5c", "D5d", "D6"]),
    "damage": Plan(kinds=["D7", "D7b", "D7c", "D7d", "D7e", "D8", "D8b", "D8c", "D8d", "D10", "G7", "G10", "G11b",
                         "G5c", "P13b"]),
    "matrix": Plan(kinds=[kind for kind in FAULTS if "→" in kind or "↔" in kind], part=10, each_s=12),
    "failpoints": Plan(kinds=[kind for kind, fault in FAULTS.items() if fault.needs == "failpoints"], part=34,
                       is_chained=True),
    "cdc": Plan(kinds=["O1", "F1", "P1", "N9", "P4", "N6", "O1", "N5"], each_s=8, patience_s=90, failovers=3,
                world=CdcWorld, since=17),
    # S1 and S2 move the primary to the other site, so each hits both.
    "sites": Plan(kinds=["S1", "S3", "S1", "S4", "S2", "S2", "S5", "S6", "S8", "S7"], each_s=5, failovers=5, world=SiteWorld),
    "installed": Plan(kinds=list(outages.EVENTS), runner=installed.run),
    "cancels": Plan(kinds=cancels.EVENTS, cluster={"has_library": True}, runner=cancels.run),
    "heavy": Plan(kinds=list(heavy.HeavyNemesis.events), cluster={"has_backups": True}, runner=heavy.run),
    "heavy-no-backups": Plan(kinds=list(heavy.HeavyNemesis.events), cluster={"has_backups": False}, runner=heavy.run),
    # The same harness has to find the loss in a cluster that waits for nobody, on servers that do not sync, where the
    # standby beside the primary is enough for a commit, and where a commit's wait can be cancelled.
    "positive": Plan(15, kinds=["F1"], cluster={"durability": {"acks": 0}}, is_control=True),
    "unsynced": Plan(15, kinds=["D1d"], patience_s=10, cluster={"fsync": "off"}, is_control=True),
    "one-site": Plan(kinds=["S1"], cluster={"commit_site": "any"}, world=SiteWorld, is_control=True),
    "cancellable": Plan(kinds=["cut"], cluster={"has_library": False}, runner=cancels.run, is_control=True),
}


def read_ledger():
    return [json.loads(line) for line in LEDGER.read_text().splitlines()] if LEDGER.exists() else []


def least_tried():
    """The campaign that has run for the shortest time in all."""
    spent = collections.Counter()
    for line in read_ledger():
        spent[line["campaign"]] += line["seconds"]
    return min((name for name, plan in CAMPAIGNS.items()
                if not plan.is_control and plan.since <= int(postgres.version())), key=spent.__getitem__)


def least_covered(plan):
    """What the next run of a campaign with parts takes on: no run that broke off leaves a hole."""
    count = collections.Counter()
    for line in read_ledger():
        if line["postgres"] == postgres.version():
            count.update(line["faults"])
    return sorted(plan.kinds, key=count.__getitem__)[:plan.part]


def list_parts(plan):
    """The faults of each run that it takes to have them all, in parts of about the same size."""
    count = math.ceil(len(plan.kinds) / plan.part)
    return [plan.kinds[number * len(plan.kinds) // count:(number + 1) * len(plan.kinds) // count] for number in range(count)]


def list_runs(names):
    """The arguments of `./dev jepsen` that run each of these campaigns once, with all its parts."""
    return [[name, *part] for name in names for part in
            ([["--part", str(number + 1)] for number in range(len(list_parts(CAMPAIGNS[name])))]
             if CAMPAIGNS[name].part else [[]])]


def perform(name, seed, seconds=None, kinds=None, directory=None, counts=False, ssh_node=False, production=False):
    """One run of a campaign, with its report; @kinds: of faults, instead of its own. If it @counts it is in the ledger, whatever
    became of it. With @ssh_node, that hook takes the place of the agents. @production: on the servers of that profile."""
    plan = CAMPAIGNS[name]
    plan = dataclasses.replace(plan, cluster={**plan.cluster, "production": production})
    if ssh_node:
        plan = dataclasses.replace(plan, kinds=[kind for kind in plan.kinds if not re.match(r"A\d", kind)],
                                   cluster={**plan.cluster, "ssh_node": True})
    failovers = 0 if seconds or kinds else plan.failovers
    kinds = kinds or (least_covered(plan) if plan.part else None)
    plan = dataclasses.replace(plan, seconds=seconds or plan.seconds, kinds=kinds or plan.kinds, failovers=failovers)
    directory = directory or RUNS / f"{time.strftime('%Y%m%d-%H%M%S')}-{name}-{seed}"
    result = (plan.runner or run)(directory, seed, plan)
    result["campaign"] = name
    result["production"] = production
    result["command"] = command(name, seed, seconds, kinds, result["postgres"]) + " --ssh-node" * ssh_node + " --production" * production
    if counts:
        enter(result, directory.name)
    (directory / "report.html").write_text(report.render(result, directory))
    RUNS.mkdir(exist_ok=True)
    (RUNS / "index.html").write_text(report.render_index(read_ledger(), RUNS))
    return directory, result


def command(name, seed, seconds, kinds, version):
    """What repeats a run."""
    words = [f"PGREGENT_PG={version} ./dev jepsen {name} --seed {seed}"]
    words += [f"--seconds {seconds:g}"] if seconds else []
    words += [f"--faults {','.join(kinds)}"] if kinds else []
    return " ".join(words)


def enter(result, directory):
    """Into the ledger, with the name of the @directory that has the report."""
    def longest(spans):
        return round(max((end - begin for begin, end in spans), default=0), 1)

    line = {**{key: result[key] for key in ("campaign", "verdict", "seed", "began", "seconds", "commit", "postgres", "production",
                                          "operations")},
            "recoveries": collections.Counter(recovery["kind"] for recovery in result["recoveries"]),
            "faults": collections.Counter(fault["fault"] for fault in result["faults"] if "proof" in fault),
            "worst": {"silence_s": longest(result["silences"]), "healing_s": longest(result["healings"])},
            "reasons": [reason[:REASON_LENGTH] for reason in result["reasons"]["invalid"] + result["reasons"]["unknown"]],
            "directory": directory}
    with open(LEDGER, "a", encoding="utf-8") as file:
        file.write(json.dumps(line) + "\n")
