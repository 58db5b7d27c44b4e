"""A major upgrade damages no node, loses only what its plan has named, and deletes only the old release."""
import pytest

from lab.backups import AS_POSTGRES, REFUSED
from lab.installation import NEWEST
from lab.upgrades import Upgradable
from lab.waits import wait_for

pytestmark = [pytest.mark.on_request, pytest.mark.timeout(900), pytest.mark.needs("postgres-16")]

UPGRADE = f"upgrade --to {NEWEST}"
PG_UPGRADE = f"/usr/lib/postgresql/{NEWEST}/bin/pg_upgrade"
# {before} and {after} run only around the real upgrade, and not for the check or the rehearsal.
WRAPPER = """#!/bin/bash
[[ " $* " == *" --old-datadir {data} "* && " $* " != *" --check "* ]] || exec {program}.real "$@"
{before}
{program}.real "$@" || exit
{after}
"""


def make_site(lab):
    site = Upgradable(lab, "16")
    site.fill()
    site.wait_caught_up()
    return site


def check_refused(site, *causes):
    output = site.cli(UPGRADE, expect=REFUSED)
    assert all(cause in output for cause in causes), output
    site.wait_end("failed")


def set_checksums(site, machine, option):
    with site.stopped(machine):
        machine.run(f"{AS_POSTGRES} {machine.bin}/pg_checksums {option} --no-sync --pgdata {machine.data}")
    site.wait_healthy(can_fail_over=True)


def test_what_would_damage_a_standby_or_lose_something_is_named_first(lab):
    site = make_site(lab)
    db1, db2, db3 = site.machines
    for machine in site.hosts:
        machine.run(f"install -d -o postgres -g postgres -m 700 {machine.data}/inside")
    db1.sql(f"CREATE TABLESPACE inside LOCATION '{db1.data}/inside'")
    check_refused(site, f"tablespace {db1.data}/inside is inside")
    db1.sql("DROP TABLESPACE inside")

    set_checksums(site, db2, "--enable")
    db3.sql("SELECT pg_create_physical_replication_slot('local_copy', true)")
    db1.sql("SELECT pg_replication_origin_create('importer')")
    check_refused(site, "data checksums of db2", "slot local_copy on db3", "origin importer")
    assert "data_checksums is on, but off on db1" in site.cli("check")
    db3.sql("SELECT pg_drop_replication_slot('local_copy')")
    db1.sql("SELECT pg_replication_origin_drop('importer')")
    site.make_primary(db2)
    check_refused(site, "no data checksums", "pg_checksums")
    site.make_primary(db1)
    set_checksums(site, db2, "--disable")

    db1.sql("CHECKPOINT")
    orders = db3.value("SELECT pg_relation_filepath('orders')", "app")
    db3.run(f"truncate --size 8192 {db3.data}/{orders}")
    check_refused(site, "db3", '"orders"', "node reclone db3")


def test_a_write_while_pg_upgrade_runs_undoes_the_upgrade(lab):
    site = make_site(lab)
    db1 = site.machines[0]
    client = site.client()
    touch = f"touch {db1.data}/" + db1.value("SELECT pg_relation_filepath('orders')", "app")
    db1.run(f"mv {PG_UPGRADE} {PG_UPGRADE}.real")
    # After a write of the old server, that one goes on. After one of the new server, a standby has to.
    for before, after, is_replaced in (touch, "", False), ("", f"sleep 0.1; {touch}", True):
        db1.run(f"cat >{PG_UPGRADE}; chmod 755 {PG_UPGRADE}",
                WRAPPER.format(data=db1.data, program=PG_UPGRADE, before=before, after=after))
        assert "was written while pg_upgrade ran" in site.cli(UPGRADE, expect=1)
        site.wait_end("failed")
        assert (site.use("16") is not db1) == is_replaced
        site.check_data()
        client.wait_write()
    assert site.verdict().sound


def test_a_loss_after_the_plan_stops_the_upgrade_and_finish_deletes_only_the_old_release(lab):
    site = make_site(lab)
    db1, db2, _ = site.machines
    old = db1.data
    db1.run("cd /etc/pgregent/tls; curl -sSf -X POST --noproxy '*' --cacert ca.crt --cert operator.crt"
            f" --key operator.key https://{db1.address}:7432/v1/clusters/main/upgrade?to={NEWEST}")
    site.wait_end("ready")
    db2.sql("SELECT pg_create_physical_replication_slot('newcomer')")
    assert "would also lose the physical replication slot newcomer on db2" in site.cli("upgrade --yes", expect=REFUSED)
    site.wait_end("failed")

    assert "Lost: the physical replication slot newcomer on db2" in site.upgrade("--accept-loss --keep none")
    for machine in site.hosts:
        machine.run(f"install -d -o postgres -g postgres -m 700 {old}/late; echo mine >{old}/notes.txt")
    db1.sql(f"CREATE TABLESPACE late LOCATION '{old}/late'")
    db1.sql("CREATE TABLE kept TABLESPACE late AS SELECT generate_series(1, 1000) AS n", "app")
    site.wait_caught_up()
    site.cli("upgrade --finish --yes")
    site.wait_end("finished")
    for machine in site.hosts:
        assert machine.run(f"ls {old}").split() == ["late", "notes.txt"]
        assert machine.value("SELECT count(*) FROM kept", "app") == 1000
    site.check_data()


def test_a_table_that_cannot_be_analyzed_is_named_until_it_is(lab):
    site = make_site(lab)
    db1 = site.machines[0]
    db1.sql("CREATE TABLE shares (n int) WITH (autovacuum_enabled = off); INSERT INTO shares VALUES (0);"
            " CREATE STATISTICS inverse ON (1 / n) FROM shares", "app")
    site.upgrade("--keep none")
    wait_for(lambda: "public.shares" in site.problems()["statistics_missing"]["detail"], "the table is named",
             every=0.5, tolerates=(KeyError,))
    assert db1.value("SELECT count(*) FROM pg_stats WHERE tablename = 'visits'", "app") == 1
    db1.sql("UPDATE shares SET n = 1", "app")
    site.cli("upgrade --finish --yes")
    site.fail_over()
    wait_for(lambda: not site.state()["collects_statistics"], "the next primary has them", 120, every=0.5)
    assert "statistics_missing" not in site.problems()
