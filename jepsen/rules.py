"""What makes a run invalid, and what makes it prove nothing."""
import os

from jepsen.faults import FAULTS

LEAST = 2000  # Below so many acknowledged transactions nothing is proven,
MOST_OPEN = 0.2  # nor where more than this share got no answer.
HEALING_S = 30
FAILOVER_S = 3  # Without an acknowledged write, when a primary dies that nothing else has happened to.
SITE_OUTAGE_S = 15  # The same, whatever happens to a site. The client spends a second on each silent server.
AFTERMATH_S = 30  # Servers and hosts that come back may cause a failover, too.
WANTED, WAITED = 4, 0.4  # With more processes for each core, or longer waits for disks, nothing can be on time.


def find_wrong(result):
    for name, verdict in result["verdicts"].items():
        for anomaly, cases in verdict["anomalies"].items():
            yield f"{name}: {anomaly}, {len(cases)} times"
    for words, busy in find_late(result):
        if not busy:
            yield words


def find_late(result):
    """What took longer than it may, or failed without a reason; and why that proves nothing, if it does not."""
    for begin, end in result["healings"]:
        if end - begin > HEALING_S:
            yield judge_time(result, f"well again after {end - begin:.0f} s only, not {HEALING_S}", begin, end)
    for kill in filter(lambda fault: is_clean_kill(fault, result), result["faults"]):
        silences = [silence for silence in result["silences"] if silence[0] < kill["took"] + 1 and silence[1] > kill["begin"]]
        begin, end = max(silences, key=lambda silence: silence[1] - silence[0], default=(0, 0))
        if end - begin > FAILOVER_S:
            yield judge_time(result, f"no write for {end - begin:.1f} s, not {FAILOVER_S}, after {kill['proof']}", begin, end)
    for fault in filter(lambda fault: fault["fault"].startswith("S") and "proof" in fault, result["faults"]):
        for begin, end in result["silences"]:
            if end - begin > SITE_OUTAGE_S and begin < fault["took"] and end > fault["begin"]:
                yield judge_time(result, f"no write for {end - begin:.1f} s, not {SITE_OUTAGE_S}: {fault['words']}", begin, end)
    for recovery in result["recoveries"]:
        if recovery["kind"] == "failover" and not is_explained(recovery, result["faults"]):
            yield judge_time(result, f"failover {recovery['id']} was needless: {recovery['cause']}",
                             recovery["begun_s"] - FAILOVER_S, recovery["begun_s"])


def judge_time(result, words, begin, end):
    """@words, with what this machine was too busy with meanwhile."""
    samples = result["pressure"]
    if len(samples) < 2:
        return words, False
    before = next((sample for sample in reversed(samples[:-1]) if sample[0] <= begin), samples[0])
    after = next((sample for sample in samples if sample[0] >= max(end, before[0] + 1)), samples[-1])
    _, disk, wanted = ((late - early) / (after[0] - before[0]) for early, late in zip(before[1:], after[1:]))
    busy = [f"{wanted:.0f} processes at a time wanted one of {os.cpu_count()} cores"] if wanted > WANTED * os.cpu_count() else []
    busy += [f"somebody waited for a disk {disk:.0%} of the time"] if disk > WAITED else []
    return "; ".join([words, *busy]), bool(busy)


def is_clean_kill(kill, result):
    """The cluster was whole again before it, and nothing else happened until a successor should have been there. Leaders that are
    armed with failpoints may come to them later."""
    if kill["fault"] != "P4" or "proof" not in kill or kill.get("leaders_fail"):
        return False
    whole_since = max((end for _, end in result["healings"] if end <= kill["begin"]), default=0)
    return not any(other is not kill and "skipped" not in other and whole_since <= other.get("end", kill["begin"]) and
                   other["begin"] < kill["took"] + FAILOVER_S for other in result["faults"])


def is_explained(recovery, faults):
    """By one that may move the primary, at that time or shortly before. What others hindered may have begun."""
    return any(FAULTS[fault["fault"]].moves and ("skipped" not in fault or fault.get("hindered")) and
               fault["begin"] - 1 < recovery["begun_s"] < fault.get("end", recovery["begun_s"]) + AFTERMATH_S for fault in faults)


def find_doubts(result):
    for kind, why in result["left_out"].items():
        yield f"{kind}, {FAULTS[kind].words}: not possible on this machine: {why}"
    for name, verdict in result["verdicts"].items():
        for doubt in verdict["doubts"]:
            yield f"{name}: {doubt}"
    for fault in result["faults"]:
        if "unproven" in fault:
            yield f"no proof that {fault['words']}: {fault['unproven']}"
    if not any("proof" in fault for fault in result["faults"]):
        yield "no fault took effect"
    for words, busy in find_late(result):
        if busy:
            yield words
    failovers = sum(recovery["kind"] == "failover" for recovery in result["recoveries"])
    if failovers < result["failovers_due"]:
        yield f"{failovers} failovers, not {result['failovers_due']}"
    acknowledged, unanswered = (result["operations"].get(kind, 0) for kind in ("ok", "info"))
    if acknowledged < LEAST:
        yield f"only {acknowledged} transactions were acknowledged"
    if unanswered > MOST_OPEN * sum(result["operations"].values()):
        yield f"{unanswered} transactions got no answer"
