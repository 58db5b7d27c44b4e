"""problems.md: the reason codes, each linked to the section that begins with "Reason codes:" and names it."""
import re
from typing import Collection

from . import Mistake
from .markdown import fill_tables, sentences, shared_rows, table

CODE = "[a-z][a-z0-9_]*"
EXPRESSION = r"(?:\([^()]*\)|[^,;()#])*"
CLAIM = re.compile(r"^(?:#+ (.*)\n+)?Reason codes?:\s+([^.]*)", re.MULTILINE)


def find_codes(source: str) -> set[str]:
    """Those that are defined, assigned to a member or variable, given first to PROBLEM(), or logged."""
    values = re.findall(rf"(?:#define REASON_\w+|\b(?:reason_)?code =|\bPROBLEM\((?!\s*\.))({EXPRESSION})", source)
    given = [name for value in values for name in re.findall(f'"({CODE})"', re.sub(r"\([^()]*\)", "", value))]
    return {*given, *re.findall(f"reason_code=({CODE})", source)}


def find_links(known: Collection[str], pages: dict[str, str]) -> dict[str, str]:
    mistakes = []
    links: dict[str, str] = {}
    for name, text in pages.items():
        for heading, codes in CLAIM.findall(text):
            link = f"{name}#" + re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-")  # As GitHub makes it.
            for code in re.findall(r"`([^`]+)`", codes):
                if not heading:
                    mistakes.append(f"{name}: the line that names {code} is not the first of its section")
                elif code not in known:
                    mistakes.append(f"{link}: {code} is not a reason code")
                elif links.setdefault(code, link) != link:
                    mistakes.append(f"{link}: {code} is already explained by {links[code]}")
    if mistakes:
        raise Mistake("\n".join(mistakes))
    return links


def update(page: str, sources: dict[str, str], pages: dict[str, str]) -> str:
    """@pages: the text of each, by its file name."""
    codes = sorted({code for source in sources.values() for code in find_codes(source)})
    meanings, links = sentences(page, codes), find_links(codes, pages)
    rows = shared_rows((f"[`{code}`]({links[code]})" if code in links else f"`{code}`", meanings[code])
                       for code in codes)
    return fill_tables(page, {"codes": table(("code", "meaning"), rows)})
