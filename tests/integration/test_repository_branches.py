"""A backup repository that holds a future which the cluster did not have (docs/vm-backups.md).

The scenario that always runs is in test_restored_hosts.py."""
import contextlib
import re
import shutil

import pytest

from lab import packages
from lab.backups import AS_POSTGRES, REFUSED, Moment, now, read_ledger
from lab.hosts import Lab
from lab.machines import Machine
from lab.repositories import S3
from lab.returns import WAITING, Returning
from lab.waits import wait_for

pytestmark = [pytest.mark.timeout(900), pytest.mark.on_request]

NO_PROOFS = "--prove-every 0"


def make_site(lab, *arguments, **options):
    site = Returning(lab, *arguments, **options)
    site.set_up(NO_PROOFS)
    return site


def wait_admitted(site):
    """No node's archive_command would be refused."""
    stops = "find /run/postgresql -name all.stop"
    for machine in site.machines:
        wait_for(lambda each=machine: not each.run(stops), f"{machine.name} may archive", every=0.2)


def insert(machine, number):
    """A row of the ledger in a segment of its own, which ends at the same offset whatever the row."""
    machine.sql(f"INSERT INTO ledger (id) VALUES ({number}); SELECT pg_switch_wal()", "app")


def test_a_future_with_timelines_and_backups_is_left_alone_while_the_repository_is_away_at_the_boot(lab):
    site = make_site(lab)
    before = site.pass_moment()
    disks = site.back_up_disks()
    first = site.pass_archived_moment()
    site.cli("backup now --full")
    site.fail_over()
    second = site.pass_archived_moment()
    site.cli("backup now")
    abandoned = {backup["label"] for backup in site.backups()[1:]}
    site.restore_disks(disks)
    dead = now()
    files = site.list_first_repository()

    with site.repository.down():
        site.boot(*site.machines)
        site.wait_healthy(can_fail_over=True)
        unarchived = site.pass_moment()
        site.primary().sql("SELECT pg_switch_wal()")
        problem = wait_for(lambda: site.problems().get("archive_waits"), "status says why", every=0.5)
        assert "Permission denied" in problem["detail"]
    site.wait_branch()
    site.fail_over()  # Its timeline has the number of the abandoned one.
    late = site.pass_archived_moment()
    for moment in (before, first, second, unarchived, late):
        assert site.offers(moment.time)
        site.check_copy(moment)
    assert not site.offers(dead)
    assert "began another history" in site.cli(f"restore --to '{dead}' --beside", expect=None)
    site.cli("restore --cancel")

    site.cli(f"backup setup {site.repo(repo1_retention_full=1, repo1_retention_full_type='count')} --yes")
    site.cli("backup now --full")
    site.cli("backup prove")
    site.cli(f"node reclone main {site.others(site.primary())[0].name} --yes --wait")
    site.wait_healthy(can_fail_over=True)
    site.wait_caught_up()
    assert len({frozenset(read_ledger(machine)) for machine in site.machines}) == 1
    assert site.list_first_repository() == files
    [usable] = [backup["label"] for backup in site.backups() if backup["usable"]]
    assert usable not in abandoned and not site.offers(unarchived.time)
    assert not site.status()["backups"]["gap"] and not site.problems()


@pytest.mark.needs("s3")
def test_a_later_timeline_is_enough_and_the_cluster_can_be_restored_to_either_history(lab):
    site = make_site(lab, S3)
    disks = site.back_up_disks()
    site.make_primary(site["db2"])
    abandoned = site.pass_archived_moment()
    for name in site.repository.files("archive/"):  # As if the primary had died within the segment of the backups.
        if re.search(r"/00000001[0-9A-F]{16}[-.]", name) and name.split("/")[-1][8:24] >= min(
                each.split("/")[-1][8:24] for each in site.repository.files("archive/") if "/0000000200" in each):
            site.repository.remove(name)
    site.restore_disks(disks)
    files = site.list_first_repository()
    site.boot(*site.machines)
    branch = site.wait_branch()
    site.wait_healthy(can_fail_over=True)
    returned = site.pass_archived_moment()
    site.client()
    last = site.take_moment()

    output = site.cli(f"restore --to {abandoned} --yes")
    site.check_restored(abandoned)
    began = now()
    restored = site.pass_archived_moment()
    site.wait_backup_after(began)
    for moment in (restored, returned):
        site.check_copy(moment)
    # Of the backups before its own, the new timeline has only the first repository's.
    own = [backup for backup in site.backups() if not backup["is_earlier"]]
    assert [backup["usable"] for backup in own] == [False, True]
    site.check_copy(restored, f"--backup {site.backups()[0]['label']}")
    site.cli(re.search(r'To undo this restore, run "pgregent (.+?)"', output)[1] + " --yes")
    site.check_restored(last)
    assert site.status()["backups"]["branch"] == branch and site.list_first_repository() == files


def test_hosts_return_twice_and_are_then_lost(lab):
    site = make_site(lab)
    disks = site.back_up_disks()
    moments, branches = [site.pass_archived_moment()], []
    for _ in range(2):
        site.go_back(disks)
        moments.append(site.pass_moment())
        branches.append(site.wait_branch())
        site.archive()
    assert branches == sorted(set(branches))
    for moment in moments:
        assert site.offers(moment.time)
        site.check_copy(moment)
    site.cli("restore --cancel")
    last = site.take_moment()
    site.archive()

    site.replace_hosts()
    site.attach()
    site.check_copy(moments[1], site.repo())
    site.cli(f"restore --to latest {site.repo()} --force --yes")
    site.check_restored(last)
    assert site.wait_branch() == branches[-1]
    site.fail_over()
    site.check_copy(site.pass_archived_moment())


def test_a_standby_that_comes_late_catches_up_from_the_archive_of_its_own_history(lab):
    site = make_site(lab)
    db1, db2, db3 = site.machines
    site.cli("config set max_slot_wal_keep_size=32MB wal_keep_size=0 min_wal_size=32MB")
    early = lab.directory / "early"
    early.mkdir()
    site.back_up_disk(db3, early)
    for number in range(1, 4):
        insert(db1, -number)
    disks = site.back_up_disks()
    shutil.copy(early / "db3.tar", disks)
    for number in range(10, 20):
        insert(db1, -number)
    site.archive()
    site.restore_disks(disks)
    site.boot(db1, db2)
    site.wait_branch()
    for number in range(20, 30):
        insert(db1, -number)
        db1.sql("CHECKPOINT")
    site.archive()
    db1.sql("CHECKPOINT")
    site.boot(db3)
    site.wait_healthy(can_fail_over=True)
    site.wait_caught_up()
    assert read_ledger(db3) == read_ledger(db1) and not read_ledger(db3) & set(range(-19, -9))
    assert "restored log file" in db3.run("cat /var/log/postgresql/*.log")
    assert "verb=reclone" not in db3.run("journalctl -u pgregent-agent")
    site.make_primary(db3)
    site.check_copy(site.pass_archived_moment())


def test_ordinary_events_begin_no_branch(lab):
    site = make_site(lab)
    moments = []

    def check(event):
        primary = site.wait_healthy(can_fail_over=True)
        moments.append(site.pass_archived_moment())
        wait_admitted(site)
        assert not site.repository.files("branch/"), event
        return primary

    site.kill_postmaster(site.primary())
    primary = check("a crash")

    for machine in site.machines:
        machine.run("systemctl disable pgregentd")
    for machine in site.machines:
        machine.power_off()
    site.boot(*site.machines)
    wait_for(lambda: primary.sql("SELECT pg_logical_emit_message(false, 'test', ''), pg_switch_wal()"), "a start")
    wait_for(lambda: not primary.value(WAITING), "it archives without a controller", every=0.1)
    for machine in site.machines:
        machine.run("systemctl enable --now pgregentd")
    primary = check("a boot of all hosts")

    with site.cut_off(primary):
        other = site.others(primary)[0]
        wait_for(lambda: other.status()["primary"] not in (primary.name, None), "a failover", every=0.5)
        for _ in range(2):
            primary.sql("SELECT pg_logical_emit_message(false, 'test', ''), pg_switch_wal()")
        wait_for(lambda: not primary.value(WAITING), "the old primary has archived", every=0.2)
    primary = check("a failover with a late archiver")

    def restore_alone(machine):
        """A leader that remembers the longer log of that controller would have it replaced."""
        with contextlib.ExitStack() as stack:
            for each in site.others(machine):
                stack.enter_context(site.without_controller(each))
            machine.restore(disks)
            site.boot(machine)

    disks = site.back_up_disks()
    moments.append(site.pass_archived_moment())
    site.archive()
    restore_alone(primary)
    wait_for(lambda: site.others(primary)[0].status()["primary"] not in (primary.name, None), "a failover", every=0.5)
    primary = check("the primary from a backup")
    restore_alone(site.others(primary)[0])
    check("a standby from a backup")
    for moment in moments[-3:]:
        site.check_copy(moment)


def test_a_repository_that_the_previous_release_has_mixed_gives_no_mixed_restore(lab):
    site = make_site(lab, release="0.5.0")
    db1 = site.machines[0]
    insert(db1, -1)
    disks = site.back_up_disks()
    insert(db1, -2)
    abandoned = site.take_moment()
    insert(db1, -3)
    site.archive()
    assert site.go_back(disks) is db1
    for number in range(4, 9):
        insert(db1, -number)
        if number == 7:
            returned = site.take_moment()
    last = db1.value("SELECT pg_walfile_name(pg_current_wal_lsn() - 1)")
    wait_for(lambda: any(last in name for name in site.repository.files("archive/")), "the histories are mixed", 90)
    label = site.backups()[0]["label"]

    for machine in site.machines:
        machine.upgrade_pgregent()
        machine.run("systemctl restart pgregentd pgregent-agent")
    site.wait_branch()
    site.archive()
    for moment in (abandoned, returned):
        site.check_copy(moment)
    assert site.read_copy(f"--to latest --backup {label}") == abandoned.ids | {-3}


class OneHost(Returning):
    def wait_healthy(self, can_fail_over=False, timeout=None):
        return super().wait_healthy(False, timeout)


@pytest.mark.parametrize("is_original_first", [True, False])
def test_a_clone_of_the_hosts_and_the_original_keep_their_histories_apart(lab, is_original_first):
    site = OneHost(lab, hosts={"db1": ""})
    site.set_up(NO_PROOFS)
    [original] = site.machines
    disks = site.back_up_disks()
    if is_original_first:
        insert(original, -1)
        site.archive()
    with Lab() as other:
        clone = Machine(other, "db1", original.address, site.version, packages.built(), copy_of=disks,
                        shared={site.repository.url: site.repository.directory})
        wait_for(lambda: clone.sql("SELECT 1"), "the clone has started", every=0.2)
        moments = {}
        for machine, base in ((clone, 100), (original, 200)) * 2:
            insert(machine, -base - len(read_ledger(machine)))
            moments[machine] = Moment(now(), read_ledger(machine))
            insert(machine, -base - len(read_ledger(machine)))
            wait_for(lambda each=machine: not each.value(WAITING), "the WAL is archived", every=0.2)
        stays, leaves = (original, clone) if is_original_first else (clone, original)
        for machine in (leaves, stays):
            wait_for(lambda each=machine: each.status()["backups"]["newest_backup"], "a backup", every=0.5)
            machine.run("pgregent backup now")
        assert leaves.status()["backups"]["branch"] and not stays.status()["backups"]["branch"]
        for machine, moment in moments.items():
            port = re.search(r"-p (\d+)", machine.run(f"pgregent restore --to {moment} --beside"))[1]
            assert read_ledger(machine, port) == moment.ids
        label = re.findall(r"\d{8}-\d{6}F", original.run("pgregent backup list"))[-1]
        config = "--config=/var/lib/pgregent-agent/pgbackrest.conf --stanza=main"
        assert label in original.run(f"{AS_POSTGRES} pgbackrest {config} info")

    site.replace_hosts()
    site.attach()
    assert "side by side" in site.cli(f"restore --to latest --beside {site.repo()}", expect=REFUSED)
    site.check_copy(moments[original], f"{site.repo()} --backup {label}")
