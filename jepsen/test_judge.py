"""What judges a run besides the checkers."""
import threading
import time
import types

import pytest

from jepsen import __main__ as program
from jepsen import checker, judge, workloads
from jepsen.checker.history import History, Operation
from jepsen.clients import Recorder
from jepsen.judge import check_hooks, check_readers
from jepsen.measures import first_writes, staleness
from jepsen.rules import find_doubts, find_wrong, is_explained
from lab.session import Answer

ADMINISTRATOR = "FATAL:  terminating connection due to administrator command"
STANDBY, PRIMARY, GONE = ("standby", 1, "monday", False), ("primary", 2, "monday", False), (None, None, None, None)


@pytest.mark.parametrize("error, roles, is_wrong", [
    (ADMINISTRATOR, [(0, *STANDBY)], True),
    (ADMINISTRATOR, [(0, *STANDBY), (10.1, "standby", 2, "monday", False)], True),  # It follows another primary.
    (ADMINISTRATOR, [(0, *STANDBY), (10.5, *GONE)], False),
    (ADMINISTRATOR, [(0, *STANDBY), (10.5, "standby", 1, "tuesday", False)], False),
    (ADMINISTRATOR, [(0, *STANDBY), (9, "standby", 1, "monday", True), (10.1, *STANDBY)], False),
    (ADMINISTRATOR, [(0, "standby", 1, "monday", True), (9.7, *STANDBY)], False),  # It was ended before it asked again.
    (ADMINISTRATOR, [(0, "standby", 1, "monday", True), (9.45, *STANDBY)], False),  # Its last answer was on its way.
    (ADMINISTRATOR, [(0, "standby", 1, "monday", True), (9.4, *STANDBY)], True),
    (ADMINISTRATOR, [(0, *PRIMARY), (10.5, *STANDBY)], False),
    ("no answer in time", [(0, *STANDBY)], False),
])
def test_reader_is_cut_only_where_the_server_was_well(error, roles, is_wrong):
    looks = [Operation("ok", 1, "look", None, 0, 1, begin_s=9.4, end_s=9.5, facts={"node": "pg1"}),
             Operation("fail", 1, "look", None, 2, 3, begin_s=9.9, end_s=10, facts={"node": "pg1", "error": error})]
    assert ("reader-cut" in check_readers(History(looks, []), {"pg1": roles}).anomalies) == is_wrong


LEADS = "… info raft.role leads={} term={} leader=1"
COMMAND = "… info command cluster=main kind=hooks node=- hook={} epoch={} row=380"


@pytest.mark.parametrize("first, second, is_wrong", [
    ([(3, "switch", 7)], [(4, "switch", 8)], False),
    ([(3, "switch", 8)], [(4, "switch", 7)], True),
    ([(5, "switch", 8)], [(4, "switch", 7)], False),  # Led before, whichever log comes first.
    ([(3, "switch", 8), (3, "switch", 7)], [], True),
    ([(3, "switch", 8), (3, "notify", 7)], [], False),
    ([(3, "none", 8), (3, "none", 7)], [(3, "fence", 1)], False),
])
def test_hooks_go_from_epoch_to_epoch(first, second, is_wrong):
    logs = {name: "\n".join(line for term, event, epoch in runs for line in (
                LEADS.format("yes", term), COMMAND.format(event, epoch), LEADS.format("no", term + 9)))
            for name, runs in (("c1", first), ("c2", second))}
    verdict = check_hooks(logs)
    assert verdict.word == ("invalid" if is_wrong else "valid"), verdict


def test_hooks_that_nobody_ran_prove_nothing():
    assert check_hooks({"c1": LEADS.format("yes", 1)}).word == "unknown"


@pytest.mark.parametrize("fault, begin, end, is_right", [
    ("P4", 9, 12, True),
    ("P10", 0, 5, True),  # The host came back.
    ("P4", 0, 1, False),
    ("P4", 12, 15, False),
    ("P2", 9, 12, False),
    ("N1", 9, 12, False),
    ("G1", 9, 12, False),
    ("K1", 9, 12, False),
])
def test_failover_has_a_fault_that_explains_it(fault, begin, end, is_right):
    faults = [{"fault": fault, "begin": begin, "end": end, "proof": "it bit"}]
    assert is_explained({"begun_s": 33 if begin == 0 else 10}, faults) == is_right


@pytest.mark.parametrize("is_hindered", [True, False])
def test_skipped_fault_explains_a_failover_only_if_it_may_have_begun(is_hindered):
    faults = [{"fault": "F1b", "begin": 9, "end": 12, "skipped": "no such process", "hindered": is_hindered}]
    assert is_explained({"begun_s": 10}, faults) == is_hindered


def result(**changes):
    """Of a run in which a primary was killed at second 10, as it should be."""
    return {"verdicts": {}, "healings": [(0, 5), (12, 20)], "silences": [(9.9, 11)], "left_out": {}, "failovers_due": 1,
            "faults": [{"fault": "P4", "words": "", "begin": 10, "took": 10.1, "end": 11, "proof": "it is gone"}],
            "recoveries": [{"id": 1, "kind": "failover", "begun_s": 10.2, "cause": "it is down"}],
            "operations": {"ok": 3000}, "pressure": [(second, 0, 0, second) for second in range(60)], **changes}


LATE = {
    "a long silence after a clean kill": ({"silences": [(9.9, 13.5)]}, "no write for 3.6 s"),
    "a long silence without a site": ({"faults": [{"fault": "S1", "words": "", "begin": 10, "took": 26, "proof": "it is off"}],
                                       "silences": [(9.9, 25.9)]}, "no write for 16.0 s"),
    "slow healing": ({"healings": [(12, 50)]}, "well again after 38 s"),
    "a needless failover": ({"recoveries": [{"id": 1, "kind": "failover", "begun_s": 55, "cause": ""}]}, "was needless"),
}


@pytest.mark.parametrize("changes, words", LATE.values(), ids=LATE)
def test_what_is_late_is_wrong_unless_the_machine_was_busy(changes, words):
    assert not [*find_wrong(result()), *find_doubts(result())]
    assert words in "".join(find_wrong(result(**changes)))
    busy = result(**changes, pressure=[(second, second, 0, 99 * second) for second in range(60)])
    assert not list(find_wrong(busy))
    assert words in "".join(find_doubts(busy)) and "99 processes at a time wanted one of" in "".join(find_doubts(busy))


def test_silence_is_judged_only_where_nothing_else_had_happened():
    faults = result()["faults"] + [{"fault": "P1", "words": "", "begin": 8, "took": 8.1, "end": 9, "proof": "it is gone"}]
    assert not list(find_wrong(result(faults=faults, silences=[(9.9, 19)])))
    armed = [{**result()["faults"][0], "leaders_fail": True}]
    assert not list(find_wrong(result(faults=armed, silences=[(9.9, 19)])))


@pytest.mark.parametrize("changes", [{"operations": {"ok": 1999}}, {"operations": {"ok": 3000, "info": 1000}}, {"failovers_due": 2},
                                     {"left_out": {"D1": "no disks"}}, {"faults": []}])
def test_run_that_proves_too_little_is_unknown(changes):
    assert list(find_doubts(result(**changes))) and not list(find_wrong(result(**changes, recoveries=[])))


class Server:
    """Of lists, in the place of a client's session. A standby never hears of anything."""

    def __init__(self, is_standby):
        self.is_standby, self.lists, self.answer = is_standby, {}, None

    def run(self, work, _isolation):
        return Answer("ok", work(self))

    def execute(self, query, parameters=()):
        if "INSERT" in query:
            key, element = parameters
            self.lists[key] = self.lists.get(key, []) + [element]
        else:
            self.answer = (self.lists.get(parameters[0]),) if parameters else ("10.0.1.1", self.is_standby)

    def fetchone(self):
        return self.answer if self.answer[0] else None


def test_lost_prepared_transaction_is_a_loss_whatever_postgresql_logged(tmp_path):
    for name in ("append", "reads", "snapshots", "batches"):
        (tmp_path / f"{name}.edn").touch()
    judge.append_reads(types.SimpleNamespace(directory=tmp_path, start=0), "batches",
                       [("prepare", [1, 9], [1, 9], {}), ("read", None, {}, {"prepared": set()})])
    (tmp_path / "pg1-postgres.log").write_text('WARNING:  could not remove file "pg_twophase/FFFFFFFF000002F1"')
    assert "prepared-and-lost" in judge.judge(tmp_path, {}, {})["batches"].anomalies


def test_history_for_others_is_judged_by_itself_as_in_the_run(tmp_path, monkeypatch, capsys):
    recorders = {name: Recorder(tmp_path / f"{name}.edn", time.monotonic_ns(), threading.Event())
                 for name in ("append", "reads", "snapshots")}
    writer, reader = workloads.Append(Server(False), 1), workloads.ServerRead(Server(True), 2)
    for _ in range(100):
        writer.turn(recorders[writer.history], 1)
        reader.turn(recorders[reader.history], 2)
    for recorder in recorders.values():
        recorder.close()

    def check(*words):
        monkeypatch.setattr("sys.argv", ["jepsen", "check", *map(str, words)])
        return program.main(), capsys.readouterr().out

    verdicts = judge.judge(tmp_path, {}, {})
    both = tmp_path / "append.edn", tmp_path / "reads.edn"
    assert check(both[0]) == (0, f"{both[0]}: append: {verdicts['append']}\n")
    assert check(*both, "--level", "consistent-view") == (0, f"{both[0]} {both[1]}: append: {verdicts['append on each server']}\n")
    assert check(*both)[0] == 1  # What a standby shows is old.


@pytest.mark.parametrize("is_standby", [True, False])
def test_commit_that_was_shown_may_be_lost_unless_it_was_acknowledged(is_standby):
    def find(kind):
        steps = [(1, kind, [["append", 1, 7]], {}), (2, "ok", [["r", 1, [7]]], {"standby": is_standby}),
                 (1, "ok", [["append", 1, 8]], {}), (2, "ok", [["r", 1, [8]]], {"standby": is_standby}),
                 (judge.PROCESS, "ok", [["r", 1, [8]]], {})]
        operations = [Operation(kind, process, "txn", value, 2 * at, 2 * at + 1, at, at + 0.5, facts)
                      for at, (process, kind, value, facts) in enumerate(steps)]
        return checker.append.check(judge.forget_lost(History(operations, [])), "consistent-view").anomalies

    assert find("ok") and not find("info")


def test_wait_for_a_write_is_measured_for_each_kind_of_fault():
    faults = [{"fault": "P4", "begin": 10, "took": 10.1, "proof": ""}, {"fault": "P4", "begin": 20, "took": 20.1, "proof": ""},
              {"fault": "N1", "begin": 30, "took": 30.1, "skipped": ""}, {"fault": "N3", "begin": 39.9, "took": 40, "proof": ""}]
    writes = [9.9, 12, 19.9, 20.5, 24.5, 30, 39.8]  # The second one showed a little later; after the last one there was none.
    assert first_writes(writes, faults, end_s=50) == {
        "N3": {"count": 1, "p50": 10.1, "p95": 10.1, "max": 10.1}, "P4": {"count": 2, "p50": 2, "p95": 4, "max": 4}}


def test_read_is_as_old_as_the_first_acknowledged_element_that_it_lacks():
    def transaction(kind, value, begin_s, end_s, **facts):
        return Operation(kind, 1, "txn", value, 0, 0, begin_s, end_s, facts)

    appends = [transaction(kind, [["append", 1, element]], element, element + 0.5)
               for element, kind in enumerate(["ok", "info", "ok", "ok"])]
    reads = [transaction("ok", [["r", 1, seen]], begin_s, 9, standby=is_standby) for seen, begin_s, is_standby in (
        ([0, 2, 3], 5, True), ([0], 5, True), ([0], 3.2, True), ([0, 2], 3.2, False))]
    assert staleness(appends + reads) == {"primary": {"count": 1, "p50": 0, "p95": 0, "max": 0, "old": 0},
                                              "standby": {"count": 3, "p50": 0.7, "p95": 2.5, "max": 2.5, "old": 2}}
