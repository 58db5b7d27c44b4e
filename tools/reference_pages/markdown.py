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


def sentences(page: str, names: Iterable[str], only: str = "") -> dict[str, str]:
    """Carries over what the source cannot say: for each name, the last cell of the row that has it in its first.

    @only: the marked table in which to look; by default, all.
    """
    found: dict[str, str] = {}
    rows = [line[1:-1].split("|") for match in MARKED.finditer(page) if only in ("", match[2])
            for line in match[3].splitlines() if line.startswith("|")]
    for row in rows:
        for name in re.findall(r"`([^`]+)`", row[0]):
            if name in found:
                raise Mistake(f"{name} has two rows")
            found[name] = row[-1].strip()
    if missing := [f"\n| `{name}` | What it means. |" for name in names if not found.get(name)]:
        where = f'the table "{only}"' if only else "any marked table"
        raise Mistake(f"add these rows to {where}, with their meanings, and run this again:{''.join(missing)}")
    return found


def shared_rows(meanings: Iterable[tuple[str, str]]) -> list[tuple[str, str]]:
    """Names that have the same sentence share a row."""
    names: dict[str, list[str]] = {}
    for name, sentence in meanings:
        names.setdefault(sentence, []).append(name)
    return [(", ".join(each), sentence) for sentence, each in names.items()]
