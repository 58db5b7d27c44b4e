"""`pgregent backup` and `pgregent restore` on a real installation with S3, from the first backup to a lost site.
The commands are those of docs/restore.md."""
import pytest

from lab.backups import REFUSED, BackedUp, now, read_ledger
from lab.guides import adapt, blocks, check_output, on_terminal, outputs
from lab.installation import TOKEN, ask
from lab.machines import Machine, wait_until_healthy
from lab.repositories import S3
from lab.waits import wait_for

pytestmark = [pytest.mark.needs("s3"), pytest.mark.timeout(600)]

TARGET = "'2027-01-31 14:05:00+01'"


def check_keys_stay_with_the_agents(site):
    for machine in site.machines:
        machine.run("journalctl >/root/journal; pgregent status --output json >/root/status")
        search = f"grep -rlF -e {S3.KEY} -e {S3.SECRET}"
        places = f"/root/journal /root/status /var/log /var/lib/pgregent /etc/pgregent {machine.etc}"
        assert machine.run(f"{search} {places}", expect=1) == ""
        assert set(machine.run(f"{search} /var/lib/pgregent-agent | xargs stat -c %a").split()) == {"600"}


def check_shown(site, shown, printed):
    """The guide has the copy on db3."""
    check_output(adapt(shown, {"db3": site.status()["restore"]["node"]}), printed)


def fetch_orders(site, target):
    """From a copy as of @target into the cluster, while a client writes."""
    start, dump, load, remove = blocks("restore.md", "Get data from the past")
    client = site.client()
    printed = site.asked.run(adapt(start, {TARGET: str(target)}))
    check_shown(site, *outputs("restore.md", "Get data from the past"), printed)
    copy = site.json("restore")
    host, primary = site[copy["node"]], site.wait_healthy()
    assert read_ledger(host, copy["port"]) == target.ids
    host.run(adapt(dump, {"15432": str(copy["port"])}))
    primary.path("/root/orders.sql").write_text(host.path("/root/orders.sql").read_text())
    primary.run(load)
    site.asked.run(remove)
    assert ask(site.application, site.pooled_dsn, "SELECT count(*) FROM orders") == 100
    client.wait_write()
    assert client.failures() == []


def read_old_data(site, machine, path):
    """The ledger from before a restore. Its server keeps running."""
    start, = blocks("restore.md", "Read the old data")
    start = adapt(start, {"/var/lib/postgresql/18/main.pgregent/before-restore-7": path, "/18/": f"/{site.version}/"})
    printed = machine.run(start, typed="SELECT 'old ' || count(*) FROM ledger")
    ids = read_ledger(machine, 15442)
    assert f"old {len(ids)}" in printed
    return ids


def reach_both_histories(site, abandoned, confirm):
    """No restore is final."""
    restored = site.take_moment()
    site.restore(abandoned)
    assert ask(site.application, site.pooled_dsn, "SELECT to_regclass('orders')") is None
    former = site.status()["restore"]["former_timeline"]
    assert f"from timeline {former} " in site.cli("history")
    undo, = blocks("restore.md", "Undo the restore")
    site.asked.run(adapt(undo, {"--timeline 3": f"--timeline {former}"}))
    assert "To undo this restore" in site.asked.run(on_terminal(confirm), typed="y\n")
    site.check_restored(restored)
    named = site.problems()["restore_data_kept"]["detail"]
    assert any(f"{node}, in {paths[-1]}." in named for node, paths in site.kept().items())
    assert ask(site.application, site.pooled_dsn, "SELECT count(*) FROM orders") == 100


@pytest.mark.parametrize("is_undone", [False, pytest.param(True, marks=pytest.mark.on_request)])
def test_a_dropped_table_is_fetched_and_the_cluster_goes_back_to_the_moment_before(lab, is_undone):
    site = BackedUp(lab, S3)
    ask(site.application, site.dsn, "CREATE TABLE orders AS SELECT 'order ' || generate_series(1, 100) AS name")
    site.client()
    site.set_up()
    site.fail_over()
    site.fail_over()

    # The first commit after the target is the DROP's, so recovery has taken its lock by then.
    target = site.take_moment()
    ask(site.application, site.dsn, "DROP TABLE orders")
    fetch_orders(site, target)
    ask(site.application, site.dsn, "DROP TABLE orders")
    abandoned = site.take_moment()
    assert abandoned.ids > target.ids

    make_copy, confirm = blocks("restore.md", "Restore the cluster")
    shown_copy, shown_end = outputs("restore.md", "Restore the cluster")
    site.client()
    check_shown(site, shown_copy, site.asked.run(adapt(make_copy, {TARGET: str(target)})))
    old_primary, last, confirmed = site.wait_healthy(), site.take_moment(), now()
    check_shown(site, shown_end, site.asked.run(on_terminal(confirm), typed="y\n"))
    site.check_restored(target)
    assert ask(site.application, site.pooled_dsn, "SELECT count(*) FROM orders") == 100
    site.check_routes()
    site.wait_backup_after(confirmed)
    kept = site.kept()
    assert set(kept) == {"db1", "db2", "db3"}
    assert read_old_data(site, old_primary, *kept[old_primary.name]) == last.ids
    site.fail_over()
    if is_undone:
        reach_both_histories(site, abandoned, confirm)
    release, = blocks("restore.md", "Delete the old data")
    assert "--yes" in site.asked.run(release, typed="y\n", expect=REFUSED)
    site.asked.run(on_terminal(release), typed="y\n")
    site.check_released()
    check_keys_stay_with_the_agents(site)


@pytest.mark.on_request
def test_three_new_hosts_need_only_the_repository_and_its_keys(lab):
    site = BackedUp(lab, S3)
    site.set_up()
    site.client()
    site.cli("switchover main --yes --wait")
    last = site.take_moment()
    site.cli("restore --to latest --dry-run")  # It archives the last commits, as archive_timeout would.
    site.replace_hosts()
    site.attach()

    command, = blocks("restore.md", "Restore on new hosts")
    command = adapt(command, {"--repo s3://acme-backups/main --repo-config /root/repository.conf": site.repo()})
    began = now()
    output = site.asked.run(adapt(command, {" --force": ""}), expect=REFUSED)
    assert "another cluster" in output and "--force" in output
    assert site.status()["restore"] is None
    assert "in place of any archive_command" in site.asked.run(command)
    site.cli("restore --confirm --yes")
    site.check_restored(last)
    assert site.status()["backups"]["retention"] == "36500 days"
    site.check_routes()
    site.wait_backup_after(began)
    for machine in site.machines:
        assert machine.value("SHOW archive_mode") == "on" and "archive-push" in machine.value("SHOW archive_command")
    site.fail_over()
    site.cli("backup prove")
    site.cli("rotate passwords")
    site.take_moment()

    db4 = Machine(lab, "db4", "10.0.0.14", site.version)
    site.repository.attach(db4)
    db4.install()
    db4.run("pgregent join --yes", typed=TOKEN.search(site.cli("invite"))[1])
    wait_until_healthy(db4, [*site.machines, db4])
    wait_for(db4.path("/var/lib/pgregent-agent/pgbackrest.conf").exists, "db4 has the repository", every=0.2)
    site.machines.append(db4)
    site.cli("switchover main --to db4 --yes --wait")
    site.cli("backup now")
    check_keys_stay_with_the_agents(site)

    # Nothing that the restore has set overrides the cluster's settings.
    site.cli("backup off --yes")
    assert {machine.value("SHOW archive_mode") for machine in site.machines} == {"off"}


@pytest.mark.on_request
def test_the_backup_after_a_restore_deletes_none_that_another_target_needs(lab):
    site = BackedUp(lab)
    site.asked.run("echo repo1-retention-full=1 >/root/one.conf")
    site.cli("backup setup --repo /srv/backups --repo-config /root/one.conf --yes")
    site.cli("backup now --full")
    assert len(site.backups()) == 1
    earlier, target, began = site.pass_moment(), site.pass_moment(), now()
    site.restore(target)
    site.wait_backup_after(began)
    assert len(site.backups()) == 2
    copy = site.json(f"restore --to {earlier} --beside")
    assert read_ledger(site[copy["node"]], copy["port"]) == earlier.ids
