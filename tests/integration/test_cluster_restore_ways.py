"""The standbys' own copies, a restore in place, and a staging cluster."""
import contextlib
import datetime
import re

import pytest

from lab.backups import REFUSED, BackedUp, now, read_ledger
from lab.guides import adapt, blocks
from lab.waits import wait_for

pytestmark = [pytest.mark.on_request, pytest.mark.timeout(600)]

TARGET = "'2027-01-31 14:05:00+01'"
DEGRADE_AFTER_S = 10


def test_the_standbys_restore_too_and_a_copy_that_would_not_start_is_cloned(lab):
    site = BackedUp(lab)
    site.cli("config set max_connections=150 --restart --yes")
    site.set_up("--prove-every 0")
    first = site.pass_moment()
    output = site.cli(f"restore --to {first} --yes")
    primary = site.check_restored(first)
    assert "copying" not in output
    for machine in site.others(primary):
        assert "using the copy that was restored" in machine.run("journalctl -u pgregent-agent")
    site.fail_over()
    site.forget_clients()

    site.cli("config set max_connections=100 --restart --yes")
    for machine in site.others(site.restore(first)):
        assert "it needs a higher limit" in machine.run("journalctl -u pgregent-agent")


def test_with_a_host_off_and_a_prepared_transaction(lab):
    site = BackedUp(lab)
    site.cli("config set max_prepared_transactions=5 --restart --yes")
    site.set_up("--prove-every 0")
    primary = site.wait_healthy(can_fail_over=True)
    primary.sql("BEGIN; CREATE TABLE pending (); PREPARE TRANSACTION 'pending'")
    target = site.pass_moment()
    primary.sql("COMMIT PREPARED 'pending'")
    site.others(primary)[-1].power_off()
    wait_for(lambda: "host_down" in site.problems(), "the host is known to be down")
    output = site.cli(f"restore --to {target} --yes")
    assert "prepared transactions are open in the restored data: 1" in output
    assert "commits are asynchronous" not in output
    opened = site.asked.run("journalctl -u pgregentd | grep failover.committed")
    assert "with synchronous replication" in opened or float(re.search(r"writes (\S+) s", opened)[1]) >= DEGRADE_AFTER_S
    assert site[site.status()["primary"]].value("SELECT gid FROM pg_prepared_xacts") == "pending"
    kept = site.problems()["restore_data_kept"]["detail"]
    assert f"on {primary.name}," in kept
    site.cli(f"restore --to {target} --in-place --yes")
    wait_for(lambda: site.problems()["restore_data_kept"]["detail"] == kept, "status names the same data again")


def test_in_place_on_disks_without_room_for_a_copy(lab):
    site = BackedUp(lab)
    site.machines[0].sql("CREATE TABLE ballast AS SELECT repeat('x', 1000) FROM generate_series(1, 300000)")
    site.set_up("--prove-every 0")
    target = site.pass_moment()
    last = site.take_moment()
    [block] = blocks("restore.md", "Restore in place")
    command = adapt(block, {TARGET: str(target)}).strip()
    with contextlib.ExitStack() as stack:
        for machine in site.machines:
            stack.enter_context(machine.nearly_full_disk(free_mb=600))
        assert "--in-place" in site.cli(f"restore --to {target} --yes", expect=REFUSED)
        assert "--yes" in site.asked.run(command, expect=REFUSED)

        # It fails after the standbys have given up their data, and the old primary returns.
        assert "no restore point" in site.cli("restore --to name:nosuch --in-place --yes", expect=1)
        site.wait_healthy(can_fail_over=True)
        assert all(read_ledger(machine) == last.ids for machine in site.machines)

        site.asked.run(f"{command} --yes")
        site.check_restored(target)
        site.check_released()
    site.cli(f"restore --to latest --timeline {site.status()['restore']['former_timeline']} --in-place --yes")
    site.check_restored(last)
    site.fail_over()


def test_a_staging_cluster_is_filled_twice_and_writes_nothing_to_the_repository(lab):
    site = BackedUp(lab)
    site.machines[0].sql("CREATE SUBSCRIPTION feed CONNECTION 'host=/nowhere' PUBLICATION feed WITH (connect = off);"
                         "ALTER SUBSCRIPTION feed ENABLE", "app")
    site.set_up("--prove-every 0")
    first = site.pass_moment()
    site.cli("switchover --yes --wait")
    site.write()
    last = site.take_moment()
    assert "this cluster itself" in site.cli("restore --to latest --staging --yes", expect=REFUSED)
    site.replace_hosts()
    site.attach()
    files = {name: site.repository.read(name) for name in site.repository.files() if "/main/" in name}
    identifier = site.machines[0].value("SELECT system_identifier FROM pg_control_system()")

    [block] = blocks("restore.md", "Fill a staging cluster")
    command = adapt(block, {"--repo s3://acme-backups/main --repo-config /root/repository.conf": site.repo()})
    site.asked.run(command)
    primary = site.check_restored(last)
    assert primary.value("SELECT system_identifier FROM pg_control_system()") == identifier
    assert primary.value("SELECT count(*) FROM pg_subscription WHERE NOT subenabled AND subslotname IS NULL") == 1
    assert site.status()["backups"] is None and primary.value("SHOW archive_mode") == "off"
    assert "belongs to another cluster" in site.cli(f"backup setup {site.repo()} --yes", expect=REFUSED)
    site.check_routes()
    site.fail_over()
    site.forget_clients()

    # With backups of its own, it goes on in its own stanza.
    site.set_up("--stanza staging --prove-every 0")
    own, began = site.pass_moment(), now()
    site.asked.run(adapt(command, {"--to latest": f"--to {first}"}))
    site.check_restored(first)
    site.wait_backup_after(began)
    site.cli("backup prove")
    copy = site.json(f"restore --to {own} --beside")
    assert read_ledger(site[copy["node"]], copy["port"]) == own.ids
    assert {name: site.repository.read(name) for name in site.repository.files() if "/main/" in name} == files


def test_an_idle_cluster_keeps_others_from_taking_its_repository_over(lab):
    site = BackedUp(lab)
    site.set_up("--prove-every 0")
    alive, = (site.repository.directory / name for name in site.repository.files() if name.endswith("pgregent-alive"))
    later = now() + datetime.timedelta(seconds=1)
    wait_for(lambda: alive.stat().st_mtime > later.timestamp(), "it writes again", 90, every=1)
    site.replace_hosts()
    site.attach()
    alive.touch()
    assert "still archives" in site.cli(f"restore --to latest {site.repo()} --force", expect=REFUSED)


@pytest.mark.needs("release-0.4.0")
def test_a_repository_of_release_0_4_0_restores_after_the_upgrade_and_on_new_hosts(lab):
    site = BackedUp(lab, release="0.4.0")
    site.set_up("--prove-every 0")
    moments = [site.pass_moment()]
    site.cli("switchover --yes --wait")
    moments += [site.pass_moment(), site.pass_moment()]
    site.restore(moments[1])
    moments.append(site.pass_moment())
    site.cli(f"restore --to latest --timeline {site.status()['restore']['former_timeline']} --yes")
    moments.append(site.pass_moment())
    for machine in site.machines:
        machine.upgrade_pgregent()
        machine.run("systemctl restart pgregent-agent pgregentd")
        site.wait_healthy(can_fail_over=True)
        copy = wait_for(lambda: site.json(f"restore --to {moments[0]} --beside"), "the agents answer", every=1)
        assert read_ledger(site[copy["node"]], copy["port"]) == moments[0].ids
    site.cli("backup prove")

    site.replace_hosts()
    site.attach()
    for machine in site.machines:
        machine.upgrade_pgregent()
        machine.run("systemctl restart pgregent-agent pgregentd")
        site.wait_healthy(can_fail_over=True)
    for has_record in True, False:
        for name in site.repository.files("archive/"):
            if "/pgregent-" in name and not has_record:
                site.repository.remove(name)
        for moment in moments:
            copy = site.json(f"restore --to {moment} --beside {site.repo()}")
            assert read_ledger(site[copy["node"]], copy["port"]) == moment.ids
