"""The tables between the lines "<!-- tools/reference.py: NAME -->" and "<!-- end -->"."""
import re
from typing import Iterable, Sequence

from . import Mistake

MARKED = re.compile(r"(<!-- tools/reference\.py: ([\w ]+) -->\n)(.*?)(?=<!-- end -->\n)", re.DOTALL)


def table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    lines = [f"| {' | '.join(row)} |\n" for row in [head, *rows]]
    lines.insert(1, "|---" * len(head) + "|\n")
    return re.sub(r'"(pgregent [^"]*)"', r"`\1`", "".join(lines))


def fill_tables(page: str, tables: dict[str, str]) -> str:
    marked = [match[2] for match in MARKED.finditer(page)]
    if sorted(marked) != sorted(tables):
        raise Mistake(f"the marked tables are {sorted(marked)}, but must be {sorted(tables)}")
    return MARKED.sub(lambda match: f"{match[1]}\n{tables[match[2]]}\n", page)
