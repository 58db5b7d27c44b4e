"""`restore --beside` of the backups from before a major upgrade. The scenario that always runs is in
test_major_upgrade.py."""
import re

import pytest

from lab.backups import AS_POSTGRES, REFUSED
from lab.installation import NEWEST
from lab.machines import Machine
from lab.upgrades import CONTENTS, Upgradable
from lab.waits import wait_for

pytestmark = [pytest.mark.timeout(900), pytest.mark.on_request, pytest.mark.needs("postgres-16")]


class WithRelease17(Machine):
    def _mount_releases(self, versions):
        return super()._mount_releases([*versions, "17"])


def make_site(lab, **options):
    site = Upgradable(lab, "16", **options)
    site.fill()
    site.set_up("--prove-every 0")
    return site


def versions(site):
    return [span["version"] for span in site.json("backup list")["earlier"]]


def hide(machine, path):
    machine.run(f"mv {path} {path}.away")


def test_the_old_release_ends_with_its_last_commit_although_the_repository_was_away(lab):
    site = make_site(lab)
    site.client()
    last = site.take_moment()  # No commit follows.
    with site.repository.down():
        site.upgrade()
        gap = site.pass_moment()
    site.wait_backup_after(gap.time)
    assert versions(site) == [16] and site.offers(last.time) and not site.offers(gap.time)
    assert f"changed to PostgreSQL {NEWEST}, whose first backup" in site.cli(f"restore --to {gap} --beside", expect=1)
    site.cli("config set io_workers=4")  # PostgreSQL 16 does not know it.
    site.check_copy(last, "--node db3")  # The kept standby
    site.check_copy(site.pass_moment(), "--node db3")


def test_the_copy_runs_on_a_host_that_has_the_old_programs_and_extensions(lab):
    site = make_site(lab)
    db1, db2, db3 = site.machines
    site.fail_over()
    for machine in site.hosts:
        machine.run("install -d -o postgres -g postgres -m 700 /srv/later")
    site.primary().sql("CREATE TABLESPACE later LOCATION '/srv/later'")
    site.primary().sql("CREATE TABLE recent TABLESPACE later AS SELECT 7 AS n", "app")
    last = site.take_moment()
    site.upgrade("--keep none")
    site.finish()
    site.wait_backup_after(last.time)
    db1.sql("ALTER SYSTEM SET shared_preload_libraries = pg_stat_statements, pg_overexplain")  # 16 lacks the last.
    for options in ("", "--in-place --yes"):
        assert "--beside" in site.cli(f"restore --to {last} {options}", expect=REFUSED)

    old = "/usr/lib/postgresql/16"
    hide(db2, f"{old}/bin/postgres")
    hide(db3, f"{old}/lib/amcheck.so")
    psql = re.search(r"run on db1:\s+runuser -u postgres -- (.+)", site.cli(f"restore --to {last} --beside"))[1]
    assert psql.startswith(f"{old}/bin/psql ")
    query = f"{AS_POSTGRES} {psql} -XAt app"
    assert db1.run(query, f"{CONTENTS}; TABLE recent").split() == [site.contents, "7"]
    assert set(map(int, db1.run(query, "SELECT id FROM ledger").split())) == last.ids
    site.cli("restore --cancel")
    for machine in site.hosts:
        wait_for(lambda each=machine: not each.run("find /srv/slow /srv/later -name 'PG_16_*'"), "the copy is gone")
    site.check_data()

    assert "$libdir/amcheck" in site.cli(f"restore --to {last} --beside --node db3", expect=REFUSED)
    for machine in (db1, db3):
        hide(machine, f"{old}/bin/postgres")
    assert "Install the package postgresql-16." in site.cli(f"restore --to {last} --beside", expect=REFUSED)
    assert versions(site) == [16] and not site.status()["restore"]


def test_a_return_leaves_three_histories_and_new_hosts_read_them_all(lab):
    site = make_site(lab)
    old = site.pass_moment()
    site.upgrade()
    site.wait_backup_after(old.time)
    site.client()
    discarded = site.take_moment()
    site.cli("upgrade --revert --yes")
    site.use("16")
    site.wait_backup_after(discarded.time)
    again = site.pass_archived_moment()
    assert versions(site) == [16, int(NEWEST)] and not site.repository.files("branch/")
    site.cli("upgrade --finish --yes")
    site.wait_end("finished")
    for moment, programs in ((old, None), (discarded, f"/usr/lib/postgresql/{NEWEST}/bin"), (again, None)):
        assert site.offers(moment.time)
        assert site.check_copy(moment)["bin_dir"] == programs
    label = site.backups()[1]["label"]
    assert site.read_copy(f"--to latest --backup {label}") == discarded.ids
    site.restore(old)  # That is the cluster's release again.
    site.check_copy(again)

    site.replace_hosts()
    site.attach()
    for moment in (old, discarded):
        site.check_copy(moment, site.repo())
    assert "--beside" in site.cli(f"restore --to {discarded} {site.repo()} --force", expect=REFUSED)


@pytest.mark.needs("postgres-17")
def test_two_upgrades_in_a_row(lab):
    site = make_site(lab, machine_type=WithRelease17)
    moments = []
    for version in ("17", NEWEST):
        moments.append(site.pass_moment())
        site.cli(f"upgrade --to {version} --keep none --yes")
        site.wait_end("upgraded")
        site.cli("upgrade --finish --yes")
        site.use(version)
        site.wait_end("finished")
        site.wait_backup_after(moments[-1].time)
    assert versions(site) == [16, 17]
    for moment, version in zip(moments, (16, 17)):
        assert site.check_copy(moment)["bin_dir"] == f"/usr/lib/postgresql/{version}/bin"


def test_hosts_return_from_backups_of_before_the_upgrade(lab):
    site = make_site(lab)
    disks = site.back_up_disks()
    abandoned = site.pass_moment()
    site.upgrade("--keep none")
    site.wait_backup_after(abandoned.time)
    upgraded = site.pass_archived_moment()
    site.restore_disks(disks)
    for machine in site.hosts:
        machine.use("16")
    site.boot(*site.hosts)
    site.use("16")
    returned = site.pass_moment()
    site.wait_branch()
    assert versions(site) == [16, int(NEWEST)]
    for moment in (abandoned, upgraded, returned):
        site.check_copy(moment)
