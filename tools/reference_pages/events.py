"""logs.md: the log events, by program and by the highest level at which they are logged."""
import re
from typing import Iterable

from c_source import STRING

from . import Mistake
from .markdown import fill_tables, sentences, shared_rows, table

LEVELS = ["debug", "info", "warning", "error"]
ARGUMENT = rf'\s*((?:{STRING}|\([^()]*\)|[^,;()"])*)'
# Each function that is given an event: the arguments before the event, and its level unless one of those is that.
LOGGERS = {
    **{f"log_{level}": (0, level) for level in LEVELS}, "log_line": (1, ""), "write_line": (1, ""),
    "tell": (2, ""), "tell_notice": (1, "info"), "warn": (1, "warning"), "halt": (1, "error"),
}
# In other files, the last four names mean something else.
WRAPPING_FILES = ("base/log.c", "controller/service/daemon/story.c", "controller/service/daemon/machine.c")
IN_TEST_BUILDS = {"failpoint"}


def find_events(path: str, source: str) -> Iterable[tuple[str, str]]:
    """Each event with the level of one call."""
    for function, (n_before, fixed_level) in LOGGERS.items():
        if not function.startswith("log_") and path not in WRAPPING_FILES:
            continue
        for *before, event in (call.groups() for call in re.finditer(
                rf"(?<= ){function}\({(ARGUMENT + ',') * n_before}{ARGUMENT}", source)):
            names = re.findall(r'"([a-z_.]+)"', event)
            if event.startswith("STEP_EVENT"):
                names = [f"{kind}.{names[0]}" for kind in ("failover", "switchover")]
            if not names and path not in WRAPPING_FILES:
                raise Mistake(f"{path} logs the event {event}; add its function to LOGGERS in {__file__}")
            levels = [fixed_level] if fixed_level else re.findall(r"LOG_LEVEL_(\w+)", " ".join(before))
            yield from ((name, level.lower()) for name in names if name not in IN_TEST_BUILDS for level in levels)


def update(page: str, sources: dict[str, str]) -> str:
    highest: dict[str, str] = {}
    of_controller = set()
    for path, source in sources.items():
        for event, level in find_events(path, source) if path.endswith(".c") else ():
            highest[event] = max(level, highest.get(event, level), key=LEVELS.index)
            if not path.startswith(("agent/", "vip/")):
                of_controller.add(event)
    meanings = sentences(page, sorted(highest))
    tables: dict[str, list[tuple[str, str]]] = {}
    for event, level in sorted(highest.items()):
        name = level if level == "debug" else f"{'controller' if event in of_controller else 'agent'} {level}"
        tables.setdefault(name, []).append((f"`{event}`", meanings[event]))
    return fill_tables(page, {name: table((name.split()[-1], "meaning"), shared_rows(rows))
                              for name, rows in tables.items()})
