"""Fixed seeds of `./dev verify restores`: each restore is exact, or fails with its cause and changes nothing."""
import pytest

from lab.restores.run import RESTORES, Run, tabulate

pytestmark = [pytest.mark.on_request, pytest.mark.needs("package"), pytest.mark.timeout(1200)]


@pytest.mark.parametrize("seed", [1, 2, 3])
def test_a_whole_history(lab, seed):
    report = Run(lab, seed, echo=print).play(RESTORES)
    print(tabulate(report.outcomes))
    assert not report.failures, report.explain()
    exact = sum(count for outcome, count in report.outcomes.items() if outcome.startswith("exact"))
    assert exact >= RESTORES / 3, "too many restores were refused to show anything"
