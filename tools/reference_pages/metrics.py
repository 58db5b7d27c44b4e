"""metrics.md: the metrics with their lines of help, and the alert rules."""
import re
from typing import Iterable, NamedTuple

from c_source import STRING

from . import ROOT, Mistake
from .markdown import fill_tables, table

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
            raise Mistake(f"add the labels of pgregent_{name} to LABELS in {__file__}")
        parts = re.findall(STRING, macros.get(text, text))
        yield Metric(name, kind or "gauge", labels, "".join(part[1:-1] for part in parts).replace('\\"', '"'))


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

    return table(("alert", "severity", "after", "meaning"), [
        (f"`{rule.split()[0]}`", re.findall(r"severity: (\w+)", rule)[0], value(rule, "for") or "at once",
         value(rule, "summary") + ".") for rule in rules.split("- alert: ")[1:]])


def update(page: str, sources: dict[str, str]) -> str:
    tables = metric_tables(text for path, text in sources.items() if re.fullmatch(r"controller/.*\.c", path))
    return fill_tables(page, {**tables, "alerts": alert_table((ROOT / "monitoring/alerts.yaml").read_text())})
