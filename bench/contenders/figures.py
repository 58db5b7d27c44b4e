"""What the benchmarks share in reading their options and printing their results."""
import argparse
import os
import platform
import statistics
from typing import Any, Callable, Collection, Iterable, Sequence

from lab import postgres


def count_of(text: str) -> int:
    """An option's type."""
    if not text.isdecimal() or int(text) < 1:
        raise argparse.ArgumentTypeError(f'"{text}" is not a whole number from 1')
    return int(text)


def some_of(known: Collection[str]) -> Callable[[str], list[str]]:
    def parse(text: str) -> list[str]:
        if not set(text.split(",")) <= set(known):
            raise argparse.ArgumentTypeError(f"choose from: {', '.join(known)}")
        return text.split(",")
    return parse


def describe_machine() -> str:
    return f"PostgreSQL {postgres.version()}, {os.cpu_count()} cores, {platform.machine()}."


def format_spread(values: Sequence[float], digits: int = 0) -> str:
    """The median and the range."""
    return f"**{statistics.median(values):.{digits}f}** ({min(values):.{digits}f}–{max(values):.{digits}f})"


def format_ratio(values: Sequence[float], reference: Sequence[float]) -> str:
    """Of the medians."""
    return f"{statistics.median(values) / statistics.median(reference):.2f}"


def print_table(heading: Sequence[str], rows: Iterable[Sequence[Any]]) -> None:
    print()
    for row in [heading, ["---"] * len(heading), *rows]:
        print("| " + " | ".join(map(str, row)) + " |", flush=True)
