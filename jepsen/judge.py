"""The end of a run: what the servers hold, and what the checkers say about it all."""
import bisect
import re
import time

from jepsen import checker
from jepsen.checker import edn, history
from jepsen.checker.verdict import Verdict
from lab.postgres import PORT
from lab.session import Session

# Everything that clients wrote, in an order that every server has.
CONTENT = """SELECT md5(string_agg(row, ' ' ORDER BY row)) FROM (
    SELECT t::text FROM lists t UNION ALL SELECT t::text FROM registers t UNION ALL SELECT t::text FROM accounts t
    UNION ALL SELECT t::text FROM counters t UNION ALL SELECT md5(t::text) FROM batches t UNION ALL SELECT t::text FROM ledger t
) everything (row)"""
ACTIVITY = """SELECT pid, backend_type, application_name, state, wait_event_type, wait_event, backend_start::text, xact_start::text,
    left(query, 80) FROM pg_stat_activity ORDER BY backend_start"""
STATUS = """SELECT id, CASE WHEN xid::text::xid8 < pg_snapshot_xmax(pg_current_snapshot()) THEN pg_xact_status(xid::text::xid8) END
    FROM unnest(%s::bigint[], %s::bigint[]) asked (id, xid)"""
MARGIN_S = 1  # A server that stops ends its sessions first, and is seen to be gone a little later.
PROCESS = 1_000_000  # Reads at the end, so that it differs from all clients.


def event(start, at, kind, process, f, value, **facts):
    return {"time": round(1e9 * (at - start)), "process": process, "type": edn.Keyword(kind), "f": edn.Keyword(f),
            "value": value, **facts}


def append_reads(world, name, reads):
    """Add what somebody reads at the very end: (f, what was asked for, what was found, facts) for each."""
    path = world.directory / f"{name}.edn"
    index = sum(1 for _ in open(path, encoding="utf-8"))
    with open(path, "a", encoding="utf-8") as file:
        for f, asked, found, facts in reads:
            for kind, value, its_facts in (("invoke", asked, {}), ("ok", found, facts)):
                file.write(edn.write({"index": index, **event(world.start, time.monotonic(), kind, PROCESS, f, value,
                                                              **its_facts)}) + "\n")
                index += 1


def write_ledger(world, operations):
    """The history of the lab's writers, each of whom is a process until it gets no answer. Those on the servers' own hosts are
    `:inside`."""
    events, processes, outside = [], {}, world.writers[-1].number
    for operation in operations:
        writer = operation.id >> 32
        process = processes.setdefault(writer, writer)
        events.append(event(world.start, operation.begin, "invoke", process, "add", operation.id))
        facts = {"node": operation.server, "started": operation.started, "timeline": operation.timeline,
                 "xid": operation.xid, "error": operation.error and operation.error.splitlines()[0],
                 "warning": operation.warning or None, "inside": writer != outside or None}
        events.append(event(world.start, operation.end, operation.kind, process, "add", operation.id,
                            **{name: fact for name, fact in facts.items() if fact is not None}))
        if operation.kind == "info":
            processes[writer] += len(world.writers)
    events.sort(key=lambda event: event["time"])
    with open(world.directory / "ledger.edn", "w", encoding="utf-8") as file:
        file.writelines(edn.write({"index": index, **event}) + "\n" for index, event in enumerate(events))


def explain(world, primary):
    """What @primary says of the ledger's transactions that got no answer, by row. A note for people, from which nothing follows: a
    number that it had not heard of it has given to another transaction."""
    asked = {operation.id: operation.xid for writer in world.writers for operation in writer.operations()
             if operation.kind == "info" and operation.xid}
    return dict(primary.sql(STATUS, [list(asked), list(asked.values())], dbname="app"))


def read_values(world, query):
    """The last reads of the lists, registers and accounts. @query returns the rows of a statement on the primary."""
    append_reads(world, "append", [("txn", [[edn.Keyword("r"), key, None]], [[edn.Keyword("r"), key, elements]], {})
                                   for key, elements in query("TABLE lists")])
    append_reads(world, "register", [("read", [key, None], [key, value], {})
                                     for key, value in query("SELECT key, value FROM registers")])
    append_reads(world, "bank", [("read", None, dict(query("TABLE accounts")), {})])


def read_all(world, is_whole):
    """After the clients have ended. Returns what each server holds; only the primary where the cluster is not whole, and
    nothing where there is none."""
    primary = world.primary if is_whole else world.find("primary")
    if primary is None:
        return {}
    standbys = []
    if is_whole:
        standbys = world.standbys
        world.wait_replayed(standbys)
    in_app = {"user": "postgres", "dbname": "app"}
    read_values(world, lambda statement: primary.sql(statement, **in_app))
    counters = [value for _, value in primary.sql("TABLE counters ORDER BY id", **in_app)]
    append_reads(world, "order", [("read", None, counters, {})])
    prepared = {int(name) for name, in primary.sql("SELECT gid FROM pg_prepared_xacts", **in_app)}
    rows = dict(primary.sql("SELECT id, count(*) FROM batches GROUP BY id", **in_app))
    append_reads(world, "batches", [("read", None, rows, {"prepared": prepared})])
    append_reads(world, "ledger", [
        ("read", None, [number for number, in server.sql("TABLE ledger", **in_app)],
         {"node": server.name, **({"status": explain(world, primary)} if server is primary else {})})
        for server in [primary, *standbys]])
    return {server.name: server.value(CONTENT, **in_app) for server in [primary, *standbys]}


def look(server):
    """What everybody there does: for who wants to know why a cluster does not get well."""
    session = Session(f"host={server.host.storage} port={PORT} user=postgres dbname=postgres", patience=10)
    answer = session.run(lambda cursor: cursor.execute(ACTIVITY) or cursor.fetchall())
    session.close()
    return answer.value or answer.error


def check_readers(history, roles):
    """Whoever reads on a standby that is well, and does not hold up its replay, is left alone, whatever happens to the others
    (W7). @roles: by server, as its Watch has noted them."""
    verdict = Verdict(doubts=list(history.doubts))
    ended, heard_s = [], {}
    for look in history.operations:
        if look.type == "fail" and "node" in look.facts:
            ended.append((look, heard_s.get(look.process, look.begin_s)))
        heard_s[look.process] = look.begin_s  # An answer may arrive after its session has ended.
    for look, since_s in ended:  # Its session ended at any time since then.
        begins = [change[0] for change in roles[look.facts["node"]]]
        first = max(bisect.bisect(begins, since_s) - 1, 0)
        around = roles[look.facts["node"]][first:bisect.bisect(begins, look.end_s + MARGIN_S)]
        was_well = {role for _, role, *_ in around} == {"standby"} and len({started for *_, started, _ in around}) == 1
        if was_well and not any(is_held_up for *_, is_held_up in around) and "administrator command" in look.facts["error"]:
            verdict.add("reader-cut", f"event {look.begin} on {look.facts['node']}: {look.facts['error']}")
    verdict.facts = {"ended by the server": len(ended),
                     "of these for replay": sum("conflict with recovery" in look.facts["error"] for look, _ in ended)}
    return verdict


def check_hooks(logs):
    """What hooks are run for never goes back to an earlier epoch, each event by itself. @logs: of the controllers, by name. Their clocks
    may be wrong, and who was cut off may run something late: the terms in which they led tell the order."""
    runs = []
    for name, text in logs.items():
        term = 0
        for led, event, epoch in re.findall(r" raft\.role leads=yes term=(\d+)| command .* hook=(?!none)(\w+) epoch=(\d+)", text):
            term = int(led or term)
            runs += [(term, event, int(epoch), name)] if event else []
    verdict = Verdict(facts={"runs": len(runs)}, doubts=[] if runs else ["no hook was run"])
    latest = {}
    for term, event, epoch, name in sorted(runs, key=lambda run: run[0]):
        if epoch < latest.get(event, 0):
            verdict.add("out-of-order", f"{event} was run for epoch {latest[event]}, and then for {epoch} by {name} in term {term}")
        latest[event] = max(epoch, latest.get(event, 0))
    return verdict


def load_lists(directory):
    """With the reads on each server."""
    return history.load(directory / "append.edn", directory / "reads.edn")


def forget_lost(lists):
    """A standby shows a commit before the primary has acknowledged it. So does a primary where the wait for a standby was cancelled, or
    ended with its session or in a crash. If it is never acknowledged, the next primary may not have it, and nobody was promised
    anything: such rows are taken out of what clients saw who only read. Who acknowledges too early shows in what was acknowledged."""
    final = {(key, value) for operation in lists.operations if operation.process == PROCESS
             for _, key, values in operation.value for value in values or ()}
    lost = {(key, value) for operation in lists.operations if operation.type == "info"
            for f, key, value in operation.value if f == "append"} - final
    for operation in lists.operations:
        if "standby" in (operation.facts or {}):
            operation.value = [[f, key, [value for value in values or () if (key, value) not in lost]]
                               for f, key, values in operation.value]
    return lists


def check_sessions(appends):
    """Of the transactions that went through a pooler."""
    return checker.promises.check_sessions(history.History(
        [operation for operation in appends.operations if (operation.facts or {}).get("node")], []))


def compare_servers(contents):
    """@contents: what each server answers to CONTENT."""
    same = Verdict(facts={"servers": len(contents)})
    if len(set(contents.values())) > 1:
        same.add("servers-differ", str(contents))
    return same


def judge(directory, contents, roles):
    """Verdicts by name."""
    histories = {path.stem: history.load(path) for path in sorted(directory.glob("*.edn")) if path.stem != "reads"}
    verdicts = {name: checker.CHECKS[name](whole) for name, whole in histories.items()}
    verdicts["append on each server"] = checker.append.check(forget_lost(load_lists(directory)), "consistent-view")
    verdicts["sessions"] = check_sessions(histories["append"])
    verdicts["readers"] = check_readers(histories["snapshots"], roles)
    verdicts["hooks"] = check_hooks({log.name.split("-")[0]: log.read_text(encoding="utf-8", errors="replace")
                                     for log in directory.glob("*-pgregentd.log")})
    verdicts["servers hold the same"] = compare_servers(contents)
    return verdicts
