"""Fixed histories of `./dev verify operations`: no operation damages or deletes data, unless it has named the loss."""
import pytest

from lab.operations.run import Plan, Run, is_mostly_refused
from lab.operations.table import tabulate

pytestmark = [pytest.mark.needs("package"), pytest.mark.timeout(1200)]


def play(lab, plan):
    report = Run(lab, plan, echo=print).play()
    print(tabulate(report.results))
    assert not report.failures, report.explain()
    assert not is_mostly_refused(report.results), "too many operations were refused to show anything"
    return [result.operation for result in report.results]


@pytest.mark.needs("postgres-15", "postgres-17")
def test_upgrade_return_and_upgrade_for_good(lab):
    traits = ["subscription", "partman_worker", "partitioned_table", "unlogged_table", "physical_slot_on_standby",
              "tablespace_on_other_disk"]
    operations = ["upgrade", "revert", "finish", "upgrade", "finish"]
    assert play(lab, Plan(1, releases=["15", "17"], steps=traits + operations)) == operations


def test_repairs_and_restores(lab):
    traits = ["archive_mode_on", "db_exclude", "wal_on_other_disk", "tablespace_on_other_disk", "multixacts"]
    operations = ["rewind", "set_up_backups", "reclone_from_backups", "restore_in_place", "restore_staging"]
    assert play(lab, Plan(2, releases=["18"], steps=traits + operations)) == operations
