"""What a run looked like, as one page that needs nothing else; and an index of all runs. result.json has it for programs."""
import calendar
import html
import math
import re
import time

from jepsen.checker import history
from jepsen.faults import FAULTS

WIDTH, LEFT = 1180, 90  # Pixels of the drawing, and of the names before it.
BUCKET_S = 0.1
DOTS = 8000  # Enough to see where there are many.
COLOURS = {"ok": "#2a7", "info": "#e90", "fail": "#c33", "primary": "#36c", "standby": "#9cd", None: "#ddd",
           "valid": "#2a7", "unknown": "#e90", "invalid": "#c33"}
STEPS = ("revoked", "chosen", "promoting", "promoted", "committed", "closed")
SHARES = ("p50", "p95", "max")
STYLE = """body{font:14px/1.5 system-ui,sans-serif;margin:2em auto;max-width:1200px;color:#222}h1 b,td b{color:#fff;padding:.1em .4em;
border-radius:.2em}td a{white-space:nowrap}table{border-collapse:collapse;width:100%}td,th{text-align:left;vertical-align:top;padding:.2em .8em .2em 0;
border-top:1px solid #ddd}pre{white-space:pre-wrap;background:#f6f6f6;padding:.5em}svg text{font:11px system-ui,sans-serif}"""


class Drawing:
    """Lanes below each other, with one axis of time."""

    def __init__(self, seconds):
        self.seconds, self.height, self.parts, self.shadows = seconds, 6, [], []

    def x(self, second):
        return round(LEFT + (WIDTH - LEFT) * min(max(second, 0), self.seconds) / self.seconds, 1)

    def box(self, begin, end, top, height, colour, title="", opacity=1):
        self.parts.append(f'<rect x="{self.x(begin)}" y="{top}" width="{max(self.x(end) - self.x(begin), 0.5):.1f}" height="{height}" '
                          f'fill="{colour}" opacity="{opacity}"><title>{html.escape(title)}</title></rect>')

    def text(self, x, y, words, colour="#222"):
        self.parts.append(f'<text x="{x}" y="{y}" fill="{colour}">{html.escape(str(words))}</text>')

    def lane(self, name, spans, height=16):
        """@spans: (begin, end, colour, title, text)."""
        self.text(0, self.height + 12, name)
        for begin, end, colour, title, words in spans:
            self.box(begin, end, self.height, height, colour, title)
            if words and self.x(end) - self.x(begin) > 8 * len(str(words)):
                self.text(self.x(begin) + 3, self.height + 12, words, "#fff")
        self.height += height + 6

    def latencies(self, operations):
        """Logarithmic, from a millisecond to 100 seconds."""
        height = 170
        for power in range(6):
            y = self.height + height - power * height / 5
            self.text(0, y + 4, f"{10 ** power / 1000:g} s")
            self.parts.append(f'<path d="M{LEFT} {y}H{WIDTH}" stroke="#eee"/>')
        for operation in operations[::len(operations) // DOTS + 1]:
            took_ms = 1000 * (operation.end_s - operation.begin_s)
            y = self.height + height - height / 5 * min(5, math.log10(max(1, took_ms)))
            self.parts.append(f'<circle cx="{self.x(operation.begin_s)}" cy="{y:.0f}" r="1.2" fill="{COLOURS[operation.type]}"/>')
        self.height += height + 14

    def faults(self, faults):
        """In as many rows as overlap, each with its shadow over all that is drawn besides."""
        rows = []  # When the last one in it ends.
        for fault in faults:
            begin, end = fault["begin"], fault.get("end", self.seconds)
            words = f"{fault['fault']}: {fault['words']}"
            row = next((row for row, free in enumerate(rows) if free <= self.x(begin)), len(rows))
            rows[row:row + 1] = [max(self.x(end), self.x(begin) + 7 * len(fault["fault"]))]
            self.shadows.append((begin, end, words))
            self.box(begin, end, self.height + 15 * row, 13, "#d66", words)
            self.text(self.x(begin) + 2, self.height + 15 * row + 10, fault["fault"])
        if rows:
            self.text(0, self.height + 12, "faults")
            self.height += 15 * len(rows) + 6

    def render(self):
        bands, self.parts = self.parts, []
        for begin, end, words in self.shadows:
            self.box(begin, end, 0, self.height, "#f6c8c8", words, 0.4)
        for second in range(0, int(self.seconds) + 1, max(1, round(self.seconds / 120) * 10)):
            bands.append(f'<text x="{self.x(second)}" y="{self.height + 14}" fill="#777">{second} s</text>')
        return f'<svg viewBox="0 0 {WIDTH} {self.height + 20}" width="100%">{"".join(self.parts + bands)}</svg>'


def availability(operations, seconds):
    """Where somebody's write was acknowledged, tenth by tenth."""
    good = {int(operation.end_s / BUCKET_S) for operation in operations if operation.type == "ok" and operation.f != "read"}
    buckets = range(int(seconds / BUCKET_S))
    share = sum(bucket in good for bucket in buckets) / max(1, len(buckets))
    return share, [(bucket * BUCKET_S, (bucket + 1) * BUCKET_S, COLOURS["ok" if bucket in good else "fail"], "", "")
                   for bucket in buckets]


def roles(changes, seconds):
    ends = [begin for begin, *_ in changes[1:]] + [seconds]
    return [(begin, end, COLOURS[role], f"{role or 'silent'}, timeline {timeline}", role == "primary" and f"timeline {timeline}")
            for (begin, role, timeline, *_), end in zip(changes, ends)]


def routed(directory, result):
    """Which server answered who came through PgBouncer."""
    if not (directory / "append.edn").exists():
        return []
    names = {name[2:]: name for name in result["roles"]}  # By the end of the address.
    return [(operation.begin_s, names.get(operation.facts["node"].rpartition(".")[2], operation.facts["node"]))
            for operation in history.load(directory / "append.edn").operations
            if operation.type == "ok" and "node" in operation.facts]


def log_events(directory, began_wall, pattern):
    """(second, controller, what @pattern found), by the controllers' logs and so by their clocks."""
    events = []
    for path in directory.glob("*-pgregentd.log"):
        for stamp, fraction, *found in re.findall(rf"^(\S+)\.(\d+)Z \S+ {pattern}", path.read_text(errors="replace"), re.M):
            second = calendar.timegm(time.strptime(stamp, "%Y-%m-%dT%H:%M:%S")) + int(fraction) / 1000 - began_wall
            events.append((second, path.name.split("-")[0], *found))
    return sorted(events)


def changes(events, seconds, colour):
    """A span for each new value in @events, (second, value)."""
    firsts = [event for before, event in zip([(None, None), *events], events) if event[1] != before[1]]
    return [(begin, end, colour, value, value)
            for (begin, value), (end, _) in zip(firsts, [*firsts[1:], (seconds, None)]) if end > 0]


def hooks(directory, began_wall):
    """Those that move clients, from the command to the record of what became of it."""
    ends = [second for second, *_ in log_events(directory, began_wall, "entry.applied .*kind=(hooks)")]
    for second, _, event in log_events(directory, began_wall, "command .*hook=(fence|pause|switch|resume)"):
        if second > 0:
            yield second, next((end for end in ends if end > second), second), "#b80", event, event


def table(head, rows):
    cells = "".join("<tr>" + "".join(f"<td>{cell}</td>" for cell in row) + "</tr>" for row in rows)
    return f"<table><tr>{''.join(f'<th>{name}</th>' for name in head)}</tr>{cells}</table>"


def page(title, body):
    return f'<!doctype html><meta charset="utf-8"><title>{title}</title><style>{STYLE}</style>{body}'


def badge(word):
    return f'<b style="background:{COLOURS[word]}">{word}</b>'


def outside(directory):
    """Rows of the ledger that came over the network: what a client notices, not what a server tells itself."""
    if not (directory / "ledger.edn").exists():
        return []
    return [operation for operation in history.load(directory / "ledger.edn").operations
            if operation.end_s is not None and not operation.facts.get("inside")]


def render(result, directory):
    ledger = outside(directory)
    seconds = max([fault.get("end", 0) for fault in result["faults"]] +
                  [operation.end_s for operation in ledger if operation.f == "add"] + [1])
    share, strip = availability(ledger, seconds)
    drawing = Drawing(seconds)
    drawing.faults([fault for fault in result["faults"] if "proof" in fault])
    drawing.lane("writes", strip)
    drawing.latencies(ledger)
    for name, seen in result["roles"].items():
        drawing.lane(name, roles(seen, seconds))
    began = result["began_s"]
    drawing.lane("PgBouncer to", changes(routed(directory, result), seconds, "#498"))
    drawing.lane("hooks", hooks(directory, began))
    drawing.lane("epoch", changes([(second, epoch) for second, _, epoch in
                                   log_events(directory, began, r"entry\.applied .*epoch=(\d+)")], seconds, "#789"))
    drawing.lane("leader", changes([event[:2] for event in log_events(directory, began, r"raft\.role leads=(yes)")],
                                   seconds, "#86a"))
    text = lambda words: html.escape(str(words))
    facts = ", ".join(f"{count} {kind}" for kind, count in result["operations"].items())
    reasons = "".join(f"<li>{text(reason)}" for some in result["reasons"].values() for reason in some)
    steps = lambda recovery: {step["step"]: step["after_ms"] for step in recovery["steps"]}
    return page(f"{result['campaign']} {result['seed']}: {result['verdict']}", f"""
<h1>{badge(result['verdict'])} {result['campaign']}, seed {result['seed']}</h1>
<p>{result['began']}, commit {result['commit']}, PostgreSQL {result['postgres']}. Operations: {facts}.
Writes were acknowledged in {share:.1%} of all tenths of a second.<br>
Again: <code>{result['command']}</code></p><ul>{reasons}</ul>
{drawing.render()}
<p>Green, orange, red: acknowledged, no answer, refused. Dark and light blue: primary, standby. Behind them, the faults.</p>
<h2>Recoveries</h2>{table(["", "from", "to", "because", *(f"{step} ms" for step in STEPS)], (
    [recovery["kind"], recovery["old_primary"], recovery["new_primary"], text(recovery["cause"]),
     *(steps(recovery).get(step, "") for step in STEPS)] for recovery in result["recoveries"]))}
<h2>Faults</h2>{table(["", "what", "from", "to", "proof"], (
    [fault["fault"], fault["words"], fault["begin"], fault.get("end", ""),
     text(fault.get("proof") or fault.get("unproven") or "not possible: " + fault.get("skipped", ""))] for fault in result["faults"]))}
<h2>Until a write was acknowledged again</h2>{table(["", "fault", "times", *SHARES], (
    [kind, FAULTS[kind].words, seconds["count"], *(f"{seconds[share]:.1f} s" for share in SHARES)]
    for kind, seconds in result["first_writes"].items()))}
<h2>How old reads were</h2>{table(["on a", "reads", "old ones", *SHARES], (
    [role, seconds["count"], seconds["old"], *(f"{seconds[share]:.3f} s" for share in SHARES)]
    for role, seconds in result["staleness"].items()))}
<h2>Checkers</h2>{table(["history", "verdict", "what they saw"], (
    [name, verdict["word"], "".join(f"<p>{anomaly}, {len(cases)} times</p><pre>{text(cases[0])}</pre>"
                                    for anomaly, cases in verdict["anomalies"].items())
     + text(", ".join(f"{name} {value}" for name, value in verdict["facts"].items() if isinstance(value, int)))]
    for name, verdict in result["verdicts"].items()))}""")


def render_index(ledger, runs):
    """@ledger: its lines. Those whose directory is still among @runs lead to their report."""
    def link(line):
        name = line.get("directory", "")
        words = f"{line['campaign']} {line['seed']}"
        return f'<a href="{name}/report.html">{words}</a>' if name and (runs / name).exists() else words

    rows = [[line["began"], link(line), line["postgres"], badge(line["verdict"]), round(line["seconds"]), line["operations"].get("ok", 0),
             sum(line["recoveries"].values()), sum(line["faults"].values()),
             *(line.get("worst", {}).get(name) or "" for name in ("silence_s", "healing_s")),
             html.escape("; ".join(line["reasons"])[:200])] for line in reversed(ledger)]
    total = ["in all", "", "", "", *(sum(row[column] for row in rows) for column in range(4, 8)), "", "", ""]
    return page("Fault tests", "<h1>Fault tests</h1>" + table(
        ["began", "run", "PostgreSQL", "verdict", "seconds", "acknowledged", "recoveries", "faults", "longest without a write, s",
         "well again after, at most, s", "because"], [total, *rows]))
