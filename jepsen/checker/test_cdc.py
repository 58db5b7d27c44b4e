"""The checker of change data capture finds what it is there for."""
import pytest

from jepsen.checker import cdc, history
from jepsen.checker.test_others import events

WRITES = [("publish", 1), ("?publish", 2), ("!publish", 3), ("publish", 4)]


def check(*steps):
    return cdc.check(history.pair(events(steps)))


@pytest.mark.parametrize("received, held", [([1, 4], [1, 4]), ([1, 2, 4], [1, 2, 4]), ([1, 4], [1, 2, 4]),
                                            ([1, 4, 1, 4], [1, 4])])
def test_duplicates_and_rows_without_an_answer_are_allowed(received, held):
    assert check(*WRITES, ("consume", received), ("read", held)).word == "valid"


def test_a_missed_row_is_found_with_its_consumer():
    verdict = check(*WRITES, ("consume", [1, 4], {"consumer": "a"}), ("consume", [4], {"consumer": "b"}),
                    ("read", [1, 4]))
    assert verdict.anomalies == {"missed": ["1 was acknowledged, and b has not received it"]}


@pytest.mark.parametrize("number", [2, 3, 99])
def test_a_discarded_row_is_found(number):
    verdict = check(*WRITES, ("consume", [1, number, 4]), ("read", [1, 4]))
    assert verdict.anomalies == {"discarded": [f"the consumer has received {number}, and the primary does not have it"]}


def test_a_row_that_was_acknowledged_later_need_not_have_arrived():
    assert check(*WRITES, ("consume", [1, 4]), ("publish", 5), ("read", [1, 4, 5])).word == "valid"


@pytest.mark.parametrize("steps", [[], [*WRITES, ("read", [1, 4])], [*WRITES, ("read", [1, 4]), ("consume", [1, 2, 4])],
                                   [("?publish", 1), ("consume", []), ("read", [])]])
def test_a_history_that_could_show_nothing_is_unknown(steps):
    assert check(*steps).word == "unknown"
