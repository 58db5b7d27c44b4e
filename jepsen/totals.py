"""Adds up the ledger by campaign, and says how many of its runs tested the current code."""
import collections
import functools
import re
import subprocess
import textwrap

from jepsen import ROOT
from jepsen.campaigns import CAMPAIGNS

# Git pathspecs.
PRODUCT = ("agent", "base", "cli", "cluster", "controller", "health", "hooks", "packaging", "raftlog", "setup", "yaml",
           "vip", "meson.build", ":!*.md")
REASON_WIDTH = 160
FAMILIES = {  # By how a fault's name begins; the first that fits.
    "power cuts": "D1[a-d]?$", "disks that fail": "D[2-6]", "files damaged": "D", "processes and hosts": "P", "clocks": "K",
    "agents": r"A\d", "failpoints": ".*/", "networks": "N|.*[→↔]", "sessions and operators": "[GO]", "two at once": "F",
    "sites": r"S\d", "real installations": "[a-z-]+$",
}


def family(fault):
    return next(name for name, pattern in FAMILIES.items() if re.match(pattern, fault))


def add_up(lines):
    total = collections.Counter(runs=len(lines))
    for name in ("silence_s", "healing_s"):
        total[name] = max((line["worst"][name] or 0 for line in lines if "worst" in line), default=0)
    for line in lines:
        total[line["verdict"]] += 1
        total["seconds"] += line["seconds"]
        total["operations"] += line["operations"].get("ok", 0)
        total["failovers"] += line["recoveries"].get("failover", 0)
        total["switchovers"] += line["recoveries"].get("switchover", 0)
        total["faults"] += sum(line["faults"].values())
    return total


def table(head, rows):
    return "".join(f"| {' | '.join(map(str, row))} |\n" for row in [head, ["---"] * len(head), *rows])


@functools.cache
def is_current(commit):
    """Whether its product is that of the working tree. A commit that Git does not know is not."""
    done = subprocess.run(["git", "-C", ROOT, "diff", "--quiet", commit, "--", *PRODUCT], capture_output=True, check=False)
    return done.returncode == 0


def is_control(line):
    return CAMPAIGNS[line["campaign"]].is_control


def verdicts(lines):
    total = add_up(lines)
    return f"{total['valid']} valid, {total['invalid']} invalid, {total['unknown']} unknown"


def paragraph(text):
    return textwrap.fill(text, 110) + "\n"


def campaign_table(lines):
    groups = collections.defaultdict(list)
    for line in lines:
        groups[line["campaign"], line["postgres"] + (", production" if line.get("production") else "")].append(line)
    rows = [(f"{campaign}, PostgreSQL {postgres}", add_up(runs)) for (campaign, postgres), runs in sorted(groups.items())]
    rows.append(("**total**", add_up(lines)))
    return table(["campaign", "runs", "valid", "invalid", "unknown", "minutes", "acknowledged", "failovers", "switchovers",
                  "faults", "longest write outage", "longest recovery"], [
        [name, total["runs"], total["valid"], total["invalid"], total["unknown"], f"{total['seconds'] / 60:.0f}",
         f"{total['operations']:,}", total["failovers"], total["switchovers"], total["faults"],
         *(f"{total[name]:.0f} s" if total[name] else "" for name in ("silence_s", "healing_s"))] for name, total in rows])


def coverage(lines):
    faults = collections.Counter()
    for line in lines:
        for fault, count in line["faults"].items():
            faults[family(fault)] += count
    points = set(CAMPAIGNS["failpoints"].kinds)
    reached = points & {fault for line in lines for fault in line["faults"]}
    missing = [name for name, plan in CAMPAIGNS.items()
               if not plan.is_control and all(line["campaign"] != name for line in lines)]
    counts = "; ".join(f"{name} {count}" for name, count in faults.most_common()) or "none"
    return paragraph(f"Faults that took effect: {counts}. Failpoints reached: {len(reached)} of {len(points)}."
                     + (f" Campaigns not run: {', '.join(missing)}." if missing else ""))


def list_failures(lines):
    def item(line):
        reason = textwrap.shorten("".join(line["reasons"][:1]), REASON_WIDTH, placeholder=" …")
        return textwrap.fill(f"- A run of {line['campaign']} is {line['verdict']}: {reason}", 110,
                             subsequent_indent="  ") + "\n"

    return "".join(map(item, lines))


def describe_code(lines):
    current = sum(is_current(line["commit"]) for line in lines)
    if current == len(lines):
        return "These runs tested the current code."
    if not current:
        return "**The current code has no run in the ledger.** These runs tested earlier commits, which it names."
    return f"{current} of these {len(lines)} runs tested the current code. The ledger names the commits of the others."


def describe(ledger):
    """@ledger: its lines, oldest first."""
    if not ledger:
        return "The ledger has no runs.\n"
    real = [line for line in ledger if not is_control(line)]
    controls = [line for line in ledger if is_control(line)]
    failed = [line for line in real if line["verdict"] != "valid"]
    parts = [paragraph(describe_code(real)), campaign_table(real), coverage(real)]
    if failed:
        parts += ["Runs that did not pass:\n", list_failures(failed)]
    if controls:
        parts.append(paragraph(f"Control runs, which must be invalid: {verdicts(controls)}."))
    return "\n".join(parts)
