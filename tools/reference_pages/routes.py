"""api.md: the routes by the role that they need, each with its summary from openapi.yaml."""
import re

from . import Mistake
from .facts import Facts
from .markdown import fill_tables, table


def find_summaries(description: str) -> dict[str, str]:
    """By "METHOD path". Without a YAML parser, which the unit tests do not install."""
    operation = re.compile(r"^    (\w+):\n(?:      .*\n)*?      summary: (\w.*)", re.MULTILINE)
    return {f"{method.upper()} {path}": summary
            for path, item in re.findall(r"^  (/\S*):\n((?:    .*\n)*)", description, re.MULTILINE)
            for method, summary in operation.findall(item)}


def update(page: str, facts: Facts, description: str) -> str:
    summaries = find_summaries(description)
    tables: dict[str, list[tuple[str, ...]]] = {}
    for role, route, arguments in facts["route"]:
        if route not in summaries:
            raise Mistake(f"give {route} a summary of one line in openapi.yaml")
        tables.setdefault(f"routes for {role}", []).append((f"`{route}`", arguments, summaries[route]))
    return fill_tables(page, {name: table(("route", "arguments", "meaning"), rows) for name, rows in tables.items()})
