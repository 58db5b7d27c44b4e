"""The checkers of single values, rows, accounts and so on, and the notation of histories."""
import itertools
import math
import random
import subprocess

import pytest

from jepsen.checker import CHECKS, edn, history, recognize, register, toy

ONE, TWO = {"node": "pg1", "timeline": 1}, {"node": "pg2", "timeline": 2}
# What clients did one after the other: f, value, and what else there is to say. `!` before f: refused; `?`: no answer.
RIGHT = {
    "ledger": [("add", 1, ONE), ("!add", 2), ("?add", 3), ("add", 4, TWO), ("add", 5, {**TWO, "started": "noon"}),
               ("add", 6, {**TWO, "started": "noon", "node": "pg1"}), ("read", [1, 3, 4, 5, 6], ONE)],  # It has two addresses.
    "register": [("write", ["x", 1]), ("cas", ["x", [1, 2]]), ("?write", ["x", 3]), ("read", ["x", 2]),
                 ("read", ["x", 3])],
    "bank": [("transfer", {"from": 0, "to": 1, "amount": 5}), ("read", {0: 5, 1: 15}), ("read", {0: 10, 1: 10})],
    "order": [("advance", [0, 1]), ("read", [1, 0]), ("advance", [1, 1]), ("read", [1, 1])],
    "snapshots": [("look", 7, {"snapshot": 1}), ("look", 7, {"snapshot": 1}), ("look", 8, {"snapshot": 2})],
    "batches": [("load", [1, 9]), ("?load", [2, 9]), ("!load", [3, 9]), ("prepare", [4, 9]), ("prepare", [5, 9]),
                ("commit", [5, 9]), ("prepare", [6, 9]), ("?commit", [6, 9]),
                ("read", {1: 9, 5: 9, 6: 9}, {"prepared": {4}})],
    "sessions": [("txn", []), ("txn", [])],
}
WRONG = [
    ("ledger", "lost", [("add", 1), ("read", [])]),
    ("ledger", "refused-but-there", [("add", 1), ("!add", 2), ("read", [1, 2])]),
    ("ledger", "unexpected", [("add", 1), ("read", [1, 2])]),
    ("ledger", "two-primaries", [("add", 1, TWO), ("add", 2, ONE), ("read", [1, 2])]),
    ("ledger", "two-primaries", [("add", 1, ONE), ("add", 2, {**TWO, "timeline": 1}), ("read", [1, 2])]),
    ("ledger", "two-primaries", [("add", 1, {**ONE, "started": "noon"}), ("add", 2, {**TWO, "started": "one", "timeline": 1}),
                                 ("read", [1, 2])]),
    ("ledger", "two-primaries", [("add", 1, {**ONE, "started": "noon"}), ("add", 2, {**ONE, "started": "one"}),
                                 ("add", 3, {**ONE, "started": "noon"}), ("read", [1, 2, 3])]),  # At one address.
    ("ledger", "not-replicated", [("add", 1), ("?add", 2, {"warning": True}), ("read", [1, 2])]),
    ("register", "not-linearizable", [("write", ["x", 1]), ("write", ["x", 2]), ("read", ["x", 1])]),
    ("register", "not-linearizable", [("write", ["x", 1]), ("cas", ["x", [2, 3]]), ("read", ["x", 3])]),
    ("bank", "wrong-total", [*RIGHT["bank"], ("read", {0: 10, 1: 9})]),
    ("bank", "debt", [*RIGHT["bank"], ("read", {0: -1, 1: 21})]),
    ("order", "effect-before-cause", [("advance", [0, 1]), ("read", [0, 1])]),
    ("order", "time-went-back", [("advance", [0, 1]), ("read", [1, 0], {"session": 1}),
                                 ("read", [0, 0], {"session": 1})]),
    ("snapshots", "snapshot-changed", [("look", 7, {"snapshot": 1}), ("look", 8, {"snapshot": 1})]),
    ("batches", "torn", [("?load", [1, 9]), ("load", [2, 9]), ("read", {1: 4, 2: 9})]),
    ("batches", "lost", [("load", [1, 9]), ("read", {})]),
    ("batches", "lost", [("prepare", [1, 9]), ("commit", [1, 9]), ("read", {}, {"prepared": {1}})]),
    ("batches", "refused-but-there", [("load", [1, 9]), ("!load", [2, 9]), ("read", {1: 9, 2: 9})]),
    ("batches", "prepared-and-lost", [("prepare", [1, 9]), ("?commit", [1, 9]), ("read", {})]),
    ("sessions", "foreign-session", [("txn", [], {"foreign": "a temporary table"})]),
]


def events(steps):
    """One process; who gets no answer is another one from then on."""
    process = 0
    for f, value, *facts in steps:
        kind = {"!": "fail", "?": "info"}.get(f[0], "ok")
        f = f.lstrip("!?")
        yield toy.event("invoke", process, value, f)
        yield toy.event(kind, process, value, f, **(facts[0] if facts else {}))
        process += kind == "info"


@pytest.mark.parametrize("name", RIGHT)
def test_right_is_valid_and_nothing_is_unknown(name):
    whole = history.pair(events(RIGHT[name]))
    assert str(CHECKS[name](whole)).startswith("valid")
    assert name == "sessions" or recognize(whole) == name
    assert CHECKS[name](history.pair([])).word == "unknown"
    f, value, *_ = RIGHT[name][0]
    cut_off = history.pair([*events(RIGHT[name]), toy.event("invoke", 99, value, f)])
    assert CHECKS[name](cut_off).word == "unknown"


def test_server_that_first_answers_at_the_address_of_another_is_the_same_after_a_restart():
    steps = [("add", 1, {**TWO, "started": "noon", "node": "pg1"}), ("add", 2, {**TWO, "started": "noon"}),
             ("add", 3, {**TWO, "started": "one"}), ("read", [1, 2, 3])]
    assert CHECKS["ledger"](history.pair(events(steps))).word == "valid"


def test_rows_without_an_answer_are_explained_and_not_judged():
    status = {2: "committed", 3: "aborted", 4: "committed"}
    steps = [("add", 1), ("?add", 2), ("?add", 3), ("?add", 4), ("read", [1, 2], {"status": status})]
    verdict = CHECKS["ledger"](history.pair(events(steps)))
    assert verdict.word == "valid"
    assert (verdict.facts["without an answer"], verdict.facts["of these there"], verdict.facts["of these aborted"]) == (3, 1, 1)


@pytest.mark.parametrize(("name", "anomaly", "steps"), WRONG, ids=[f"{name}-{anomaly}" for name, anomaly, _ in WRONG])
def test_wrong_is_found(name, anomaly, steps):
    assert anomaly in CHECKS[name](history.pair(events(steps))).anomalies


def test_linearizable_is_what_some_order_explains():
    """Compared with a trial of every order, on histories that are small enough for it."""
    verdicts = set()
    for seed in range(200):
        operations = random_operations(random.Random(seed))
        expected = any(explains(order) for order in orders(operations))
        assert (register._find_contradiction(operations) is None) == expected, operations
        verdicts.add(expected)
    assert verdicts == {True, False}


def random_operations(chance):
    places = [number for number in range(5) for _ in range(2)]
    chance.shuffle(places)
    operations = []
    for number in range(5):
        begin = places.index(number)
        f = chance.choice(["read", "write", "cas"])
        value = [chance.randrange(1, 4), chance.randrange(1, 4)] if f == "cas" else chance.randrange(1, 4)
        kind = chance.choice(["ok", "ok", "ok", "info"])
        end = places.index(number, begin + 1) if kind == "ok" else math.inf
        operations.append(history.Operation(kind, number, f, ["x", value], begin, end))
    return operations


def orders(operations):
    """All that are true to real time, with any of those that got no answer."""
    certain = [operation for operation in operations if operation.type == "ok"]
    open_ = [operation for operation in operations if operation.type != "ok"]
    for count in range(len(open_) + 1):
        for some in itertools.combinations(open_, count):
            for order in itertools.permutations([*certain, *some]):
                if all(earlier.begin < later.end for earlier, later in itertools.combinations(order, 2)):
                    yield order


def explains(order):
    value = None
    for operation in order:
        what = operation.value[1]
        if operation.f == "write":
            value = what
        elif operation.f == "cas" and value == what[0]:
            value = what[1]
        elif operation.f != "read" or value != what:
            return False
    return True


def test_notation_is_read_as_written():
    text = '; a comment\n#jepsen.Op{:type :ok, :note "a\\"b\\\\", :value [1 -2 3.5 nil true], :set #{1 2}} [:r 1 nil]'
    forms, whole = edn.read(text)
    assert whole and forms == [{"type": "ok", "note": 'a"b\\', "value": [1, -2, 3.5, None, True], "set": {1, 2}},
                               ["r", 1, None]]
    assert edn.read("\n".join(map(edn.write, forms))) == (forms, True)
    assert not any(edn.read(part)[1] for part in ('{:type :ok', '[1 "two', "[1]]"))


def test_clojure_reads_our_histories(tmp_path):
    path = tmp_path / "history.edn"
    whole = toy.play(1)
    path.write_text("\n".join(map(edn.write, whole)))
    program = f"""(with-open [file (java.io.PushbackReader. (clojure.java.io/reader "{path}"))]
        (let [forms (doall (take-while some? (repeatedly #(clojure.edn/read {{:eof nil}} file))))]
          (println (count forms) (count (filter #(= :ok (:type %)) forms)))))"""
    done = subprocess.run(["clojure", "-e", "(require 'clojure.edn 'clojure.java.io)", "-e", program],
                          capture_output=True, text=True, timeout=120, check=True)
    assert done.stdout.split() == [str(len(whole)), str(sum(event["type"] == "ok" for event in whole))]
