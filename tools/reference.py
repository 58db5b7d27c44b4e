#!/usr/bin/python3
"""Brings the generated parts of docs/reference/ up to date.

    tools/reference.py [--check]

In metrics.md it writes the marked tables, from the C source and the alert rules. In problems.md it links each reason
code to the section that begins with "Reason codes:" and names it. --check writes nothing, and fails if a page is out
of date.
"""
import argparse
import difflib
import pathlib
import re
import sys
from typing import Iterable, NamedTuple

ROOT = pathlib.Path(__file__).resolve().parent.parent
FOLDER = ROOT / "docs/reference"
STRING = r'"(?:[^"\\\n]|\\.)*"'
# A name, perhaps a type, the help or a macro for it, and the remaining arguments.
METRIC = re.compile(rf'"pgregent_(\w+)",\s*(?:"(counter|histogram)",\s*)?((?:{STRING}\s*)+|\w+_HELP)(?=([^;]*))')
# report_gauge() is given its labels. The others are printed, so they are listed here, by the metric or else by the
# function that defines it. tests/integration/monitoring/test_monitoring.py compares them with a real answer.
LABELS = {
    "write_controller": "", "write_clusters": "cluster", "write_statuses": "cluster", "write_nodes": "cluster node",
    "build_info": "format version", "problems": "cluster level", "recoveries_total": "cluster kind outcome",
    "recovery_duration_seconds": "cluster kind", "recovery_phase_duration_seconds": "cluster kind phase",
    "hook_duration_seconds": "cluster hook event", "hook_failures_total": "cluster hook event",
    "verdict": "cluster verdict state",
}
MARKED = re.compile(r"(<!-- tools/reference\.py: ([\w ]+) -->\n).*?(?=<!-- end -->\n)", re.DOTALL)
CODE_CELL = re.compile(r"^\| \[?`(\w+)`(?:\]\(\S+\))? \|", re.MULTILINE)
CLAIM = re.compile(r"^(?:#+ (.*)\n+)?Reason codes?:\s+([^.]*)", re.MULTILINE)


class Mistake(Exception):
    pass


class Metric(NamedTuple):
    name: str
    type: str
    labels: list[str]
    help: str


def find_metrics(source: str) -> Iterable[Metric]:
    macros = dict(re.findall(rf"#define (\w+_HELP) +({STRING})", source))
    for match in METRIC.finditer(source):
        name, kind, text, rest = match.groups()
        before = source[:match.start()]
        function = re.findall(r"^\w.*?(\w+)\(", before, re.MULTILINE)[-1]
        if re.search(r"report_gauge\(\s*\w+,\s*$", before):
            labels = ["cluster", *sorted(re.findall(r'"(\w+)",', rest) if "json_pack" in rest else [])]
        elif name in LABELS or function in LABELS:
            labels = LABELS[name if name in LABELS else function].split()
        else:
            raise Mistake(f"add the labels of pgregent_{name} to LABELS in tools/reference.py")
        parts = re.findall(STRING, macros.get(text, text))
        yield Metric(name, kind or "gauge", labels, "".join(part[1:-1] for part in parts).replace('\\"', '"'))


def table(head: tuple[str, ...], rows: Iterable[tuple[str, ...]]) -> str:
    lines = [f"| {' | '.join(row)} |\n" for row in [head, *rows]]
    lines.insert(1, "|---" * len(head) + "|\n")
    return re.sub(r'"(pgregent [^"]*)"', r"`\1`", "".join(lines))


def metric_tables(sources: Iterable[str]) -> dict[str, str]:
    metrics = {metric.name: metric for source in sources for metric in find_metrics(source)}
    rows: dict[str, list[tuple[str, ...]]] = {}
    for metric in sorted(metrics.values()):
        owner = next((label for label in ("node", "cluster") if label in metric.labels), "controller")
        rows.setdefault(f"{owner} gauges" if metric.type == "gauge" else "counters", []).append(
            (f"`pgregent_{metric.name}`", metric.type, ", ".join(metric.labels), metric.help))
    return {name: table(("metric", "type", "labels", "meaning"), each) for name, each in rows.items()}


def alert_table(rules: str) -> str:
    """Without a YAML parser, which the unit tests do not install."""
    def value(rule: str, key: str) -> str:
        match = re.search(rf"^( +){key}: (?:>-)?(.*(?:\n\1 .*)*)", rule, re.MULTILINE)
        text = " ".join(match[2].split()) if match else ""
        return re.sub(r"\{\{ \$labels\.(\w+) \}\}", lambda label: label[1].upper(), text)

    return table(("alert", "severity", "after", "meaning", "what to do"), [
        (f"`{rule.split()[0]}`", re.findall(r"severity: (\w+)", rule)[0], value(rule, "for") or "at once",
         value(rule, "summary") + ".", value(rule, "description")) for rule in rules.split("- alert: ")[1:]])


def fill_tables(page: str, tables: dict[str, str]) -> str:
    marked = [match[2] for match in MARKED.finditer(page)]
    if sorted(marked) != sorted(tables):
        raise Mistake(f"the marked tables are {sorted(marked)}, but must be {sorted(tables)}")
    return MARKED.sub(lambda match: f"{match[1]}\n{tables[match[2]]}\n", page)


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


def wanted_pages() -> dict[pathlib.Path, str]:
    pages = {path.name: path.read_text() for path in sorted(FOLDER.glob("*.md"))}
    tables = metric_tables(path.read_text() for path in sorted((ROOT / "controller").rglob("*.c")))
    tables["alerts"] = alert_table((ROOT / "monitoring/alerts.yaml").read_text())
    return {FOLDER / "metrics.md": fill_tables(pages["metrics.md"], tables),
            FOLDER / "problems.md": link_codes(pages["problems.md"], pages)}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--check", action="store_true")
    is_check, status = parser.parse_args().check, 0
    for path, wanted in wanted_pages().items():
        changes = list(difflib.unified_diff(path.read_text().splitlines(), wanted.splitlines(), n=0, lineterm=""))
        if not is_check:
            path.write_text(wanted)
        elif changes:
            print(*changes, f"{path} is out of date. Run: tools/reference.py", sep="\n")
            status = 1
    return status


if __name__ == "__main__":
    try:
        sys.exit(main())
    except Mistake as mistake:
        sys.exit(str(mistake))
