"""problems.md: the reason codes, each linked to the section that begins with "Reason codes:" and names it."""
import re

from . import Mistake

CODE_CELL = re.compile(r"^\| \[?`(\w+)`(?:\]\(\S+\))? \|", re.MULTILINE)
CLAIM = re.compile(r"^(?:#+ (.*)\n+)?Reason codes?:\s+([^.]*)", re.MULTILINE)


def link_codes(problems: str, pages: dict[str, str]) -> str:
    """@pages: the text of each, by its file name."""
    known, mistakes = set(CODE_CELL.findall(problems)), []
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
    cells = {code: f"[`{code}`]({links[code]})" if code in links else f"`{code}`" for code in known}
    return CODE_CELL.sub(lambda cell: f"| {cells[cell[1]]} |", problems)
