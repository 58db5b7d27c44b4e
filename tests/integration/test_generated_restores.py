"""Fixed seeds of `./dev verify restores`: each restore is exact, or fails with its cause and changes nothing."""
import pytest

from lab.restores.run import RESTORES, Run, tabulate

pytestmark = [pytest.mark.needs("package"), pytest.mark.timeout(1200)]


def check(lab, seed, restores):
    report = Run(lab, seed, echo=print).play(restores)
    print(tabulate(report.outcomes))
    assert not report.failures, report.explain()
    exact = sum(count for outcome, count in report.outcomes.items() if outcome.startswith("exact"))
    assert exact >= restores / 3, "too many restores were refused to show anything"


def test_a_short_history(lab):
    check(lab, seed=308, restores=10)


@pytest.mark.on_request
@pytest.mark.parametrize("seed", [1, 2, 3])
def test_a_whole_history(lab, seed):
    check(lab, seed, RESTORES)
