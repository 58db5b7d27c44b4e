"""Any page: a figure that is bound to the source by the comment behind it, as in "5 s<!--=GONE_GRACE_MS-->".

The comment has no spaces. It holds integer arithmetic on numbers and these names:

    GONE_GRACE_MS           an enum constant or a macro; "api/view.c:FRESH_MS" if several files have the name
    detection.down_after    the default of a key that takes a duration
    login.user.bytes        the longest value of a key
    wait_boot_ms            a function of cluster/waits.h, for the default settings

The number is rewritten in the unit that the page has. Durations are in milliseconds, unless their names end in _S.
"""
import re
from posixpath import dirname

from . import Mistake
from .facts import Facts

UNITS = {"": 1, "kB": 1 << 10, "MB": 1 << 20,
         "ms": 1, "s": 1000, "min": 60_000, "minutes": 60_000, "h": 3_600_000, "hours": 3_600_000, "days": 86_400_000}
BOUND = re.compile(rf"\d+(?:\.\d+)?( ?)({'|'.join(UNITS)})<!--=(\S+?)-->")
NAME = re.compile(r"(?:([\w/]+\.[ch]):)?\b([A-Za-z_][\w.]*)")
DEFINITION = re.compile(r"#define (\w+) +(.+)|(?<![\w.])([A-Z][A-Z0-9_]*) =\s+([^,};]+)")
FROZEN = "controller/core/format1/"  # It repeats names, with the values of an earlier release.


def calculate(text: str) -> int:
    if not re.fullmatch(r"[\d\s()*/+<-]+", text):
        raise Mistake(f'"{text}" is not integer arithmetic')
    return int(eval(text.strip().replace("/", "//")))


class Figures:
    def __init__(self, sources: dict[str, str], facts: Facts) -> None:
        self.compiled = {name: int(value) for name, value in facts["figure"]}
        self.definitions: dict[str, list[tuple[str, str]]] = {}  # Each with its file.
        for path, source in sources.items():
            for macro, body, constant, value in [] if path.startswith(FROZEN) else DEFINITION.findall(source):
                self.definitions.setdefault(macro or constant, []).append((path, body or value))

    def constant(self, name: str, file: str = "", user: str = "") -> int:
        """@file: how its path ends. @user: a file that uses it, which is searched first, and its folder next."""
        found = [each for each in self.definitions.get(name, []) if not file or f"/{each[0]}".endswith(f"/{file}")]
        beside = [each for each in found if dirname(each[0]) == dirname(user)]
        found = [each for each in beside if each[0] == user] or beside or found
        if len(found) != 1:
            raise Mistake(f"{name} needs one definition, but has {[path for path, _ in found] or 'none'}")
        path, text = found[0]
        return calculate(NAME.sub(lambda inner: str(self.constant(inner[2], user=path)), " ".join(text.split())))

    def value(self, file: str, name: str) -> int:
        if name in self.compiled:
            return self.compiled[name]
        return self.constant(name, file) * (1000 if name.endswith("_S") else 1)

    def update(self, page: str) -> str:
        def rewrite(figure: re.Match[str]) -> str:
            space, unit, expression = figure.groups()
            value = calculate(NAME.sub(lambda name: str(self.value(name[1], name[2])), expression))
            if value * 100 % UNITS[unit]:
                raise Mistake(f"{expression} is {value}, which needs a smaller unit than {unit}")
            return f"{value / UNITS[unit]:.12g}{space}{unit}<!--={expression}-->"

        if loose := re.search(r".*<!--=.*", BOUND.sub("", page)):
            raise Mistake(f"a comment with \"=\" has spaces, or does not follow a number and its unit: {loose[0]}")
        return BOUND.sub(rewrite, page)


def require_bound_tables(page: str) -> str:
    if loose := re.search(r"^\|.*\d (?:ms|s|min|h|days)\b(?!<!--=).*", page, re.MULTILINE):
        raise Mistake(f"bind each duration in this row to the source, as {__file__} explains: {loose[0]}")
    return page
