"""Types docs/settings.md on a real installation, while a client writes through PgBouncer."""
import pytest

from lab.guides import blocks, check_output, outputs
from lab.installation import Installation
from lab.machines import wait_without_drift


def values(site, parameter):
    return [machine.value(f"SHOW {parameter}") for machine in site.machines]


def change_parameters(site):
    db1 = site.machines[0]
    for_all, for_one, unset = blocks("settings.md", "Change a parameter")
    shown_for_all, shown_for_one = outputs("settings.md", "Change a parameter")
    check_output(shown_for_all, db1.run(for_all))
    assert values(site, "log_min_duration_statement") == ["500ms"] * 3
    check_output(shown_for_one, db1.run(for_one))
    assert values(site, "work_mem") == ["64MB", "64MB", "8MB"]
    db1.run(unset)
    assert values(site, "log_min_duration_statement") == ["-1"] * 3


def change_with_a_restart(site):
    db1 = site.machines[0]
    dry_run, restart = blocks("settings.md", "Change a parameter that needs a restart")
    shown_dry_run, shown_restart = outputs("settings.md", "Change a parameter that needs a restart")
    check_output(shown_dry_run, db1.run(dry_run))
    assert "256MB" not in values(site, "shared_buffers")
    check_output(shown_restart, db1.run(restart))
    assert values(site, "shared_buffers") == ["256MB"] * 3
    assert site.wait_healthy(can_fail_over=True) is db1


def add_and_remove_a_rule(site):
    add, = blocks("access.md", "Admit an application")
    remove, = blocks("access.md", "Remove a rule")
    for command, count in (add, 1), (remove, 0):
        site.machines[0].run(command)
        for machine in site.machines:
            assert machine.value("SELECT count(*) FROM pg_hba_file_rules WHERE address = '10.1.0.0'") == count


def fix_drift(site):
    db1 = site.machines[0]
    db1.sql("ALTER SYSTEM SET random_page_cost = 1.5;\nSELECT pg_reload_conf()")
    diff, adopt = blocks("settings.md", "Find and fix differences between nodes")
    shown_diff, shown_adopt = outputs("settings.md", "Find and fix differences between nodes")
    check_output(shown_diff, db1.run(diff))
    check_output(shown_adopt, db1.run(adopt))
    assert values(site, "random_page_cost") == ["1.5"] * 3
    wait_without_drift(db1)


@pytest.mark.on_request
@pytest.mark.timeout(600)
def test_settings_guide(lab):
    site = Installation(lab)
    client = site.client()
    change_parameters(site)
    change_with_a_restart(site)
    add_and_remove_a_rule(site)
    fix_drift(site)
    for refused in "fsync=off", "synchronous_standby_names=db2", "archive_command=true":
        site.machines[0].run(f"pgregent config set {refused}", expect=3)
    client.wait_write()
    assert client.failures() == []
    assert site.verdict().sound
