"""The outcomes of runs, by operation and by trait."""
import collections

from lab.operations.run import OPERATIONS, Result
from lab.operations.traits import TRAITS

OUTCOMES = ("held", "held after a refusal", "FAILED")


def _format_row(name: str, results: list[Result]) -> str:
    counts = collections.Counter(result.outcome for result in results)
    return f"{name:30}" + "".join(f"{counts[outcome] or '-':>9}" for outcome in OUTCOMES)


def tabulate(results: list[Result]) -> str:
    """A trait counts for each operation during which the cluster had it."""
    heading = f"{'HELD':>9}{'REFUSED':>9}{'FAILED':>9}"
    lines = [f"{'OPERATION':30}{heading}  SECONDS  REMARKS"]
    for name in OPERATIONS:
        if own := [result for result in results if result.operation == name]:
            remarks = collections.Counter(remark for result in own for remark in result.remarks)
            lines.append(f"{_format_row(name, own)}{sum(result.seconds for result in own) / len(own):9.0f}  "
                         + ", ".join(f"{remark} ({count})" for remark, count in sorted(remarks.items())))
    lines += ["", f"{'TRAIT':30}{heading}"]
    for name in TRAITS:
        if own := [result for result in results if name in result.traits]:
            lines.append(_format_row(name, own))
    return "\n".join(line.rstrip() for line in lines)
