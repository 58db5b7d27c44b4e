"""Change data capture: each consumer receives every acknowledged row, and no row that the cluster has discarded."""
from jepsen.checker.history import History
from jepsen.checker.verdict import Verdict


def check(history: History) -> Verdict:
    """`publish` has a row's number. `consume` has all numbers that `:consumer` has received, in any order and any
    number of times. `read` has those on the primary afterwards.

    A row has to arrive if it was acknowledged before the `consume` began."""
    verdict = Verdict(doubts=list(history.doubts))
    done = [operation for operation in history.operations if operation.type == "ok"]
    acknowledged = [operation for operation in done if operation.f == "publish"]
    consumed = [operation for operation in done if operation.f == "consume"]
    reads = [operation for operation in done if operation.f == "read"]
    if not acknowledged or not consumed:
        verdict.doubts.append("nothing was acknowledged and consumed")
    for consume in consumed:
        name, received = (consume.facts or {}).get("consumer", "the consumer"), set(consume.value)
        for operation in acknowledged:
            if operation.end < consume.begin and operation.value not in received:
                verdict.add("missed", f"{operation.value} was acknowledged, and {name} has not received it")
        read = next((read for read in reversed(reads) if read.begin > consume.end), None)
        if read is None:
            verdict.doubts.append(f"the primary was not read after {name}")
            continue
        for number in sorted(received - set(read.value)):
            verdict.add("discarded", f"{name} has received {number}, and the primary does not have it")
    verdict.facts = {"acknowledged": len(acknowledged), "consumers": len(consumed)}
    return verdict
