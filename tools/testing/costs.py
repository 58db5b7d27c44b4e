"""tests/seconds.tsv: what each job took. It decides their order, how many run at once, and what CI has time for."""
import functools

from testing import ROOT
from testing.jobs import Cost

TABLE = ROOT / "tests/seconds.tsv"
HEADER = "job\tseconds\tprocessor seconds\n"
UNKNOWN = Cost(60, 48)


@functools.cache
def recorded() -> dict[str, Cost]:
    rows = (line.split("\t") for line in TABLE.read_text().splitlines()[1:])
    return {name: Cost(float(seconds), float(used)) for name, seconds, used in rows}


def expected(name: str) -> Cost:
    return recorded().get(name, UNKNOWN)


def tabulate(costs: dict[str, Cost]) -> str:
    return HEADER + "".join(f"{name}\t{cost.seconds:.0f}\t{cost.processor_seconds:.0f}\n"
                            for name, cost in sorted(costs.items()))


def update(name: str, cost: Cost) -> None:
    recorded()[name] = cost
    TABLE.write_text(tabulate(recorded()))
