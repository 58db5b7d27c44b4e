"""No repair damages a node, or takes the last copy of a commit, on hosts with an unusual layout."""
import pytest

from lab.backups import AS_POSTGRES, BackedUp
from lab.waits import wait_for

pytestmark = [pytest.mark.on_request, pytest.mark.needs("package"), pytest.mark.timeout(600)]

ORDERS = "CREATE TABLE orders {} AS SELECT generate_series(1, 20000) AS n; CHECKPOINT"
PAST_THE_FENCE = f"cd /; {AS_POSTGRES} env PGOPTIONS='-c session_preload_libraries=' psql -XAt app"


def node(site, machine):
    return next(each for each in site.status()["nodes"] if each["name"] == machine.name)


def diverge(site, old):
    """@old gets a commit that no standby has, and is replaced."""
    site.wait_caught_up()
    with site.cut_off(old):
        old.sql("SET synchronous_commit = local; INSERT INTO ledger VALUES (-1)", "app")
        wait_for(lambda: site.others(old)[0].status()["primary"] != old.name, "a failover", every=0.5)
    site.wait_healthy(can_fail_over=True)


def test_a_node_without_room_for_a_second_copy_is_held(lab):
    site = BackedUp(lab)
    db1, db2, db3 = site.machines
    for standby in db2, db3:
        standby.run(f"systemctl stop {standby.unit}")
    db1.sql("INSERT INTO ledger SELECT generate_series(1, 100)", "app")  # It returns once db1 commits alone.
    db1.run("systemctl mask --now pgregent-agent")
    with site.without_power(db1):
        for standby in db2, db3:
            standby.run(f"systemctl start {standby.unit}")
        wait_for(lambda: db2.run("pgregent failover --accept-data-loss --yes"), "a forced failover", every=1)
    wait_for(lambda: db1.run("systemctl is-active pgregentd"), "db1 has booted", every=0.5)
    with db1.nearly_full_disk(60):
        db1.run("systemctl unmask pgregent-agent; systemctl start pgregent-agent")
        wait_for(lambda: node(site, db1)["held"], "db1 is held", 60, every=0.5)
        assert "cannot be set aside" in db2.run("pgregent status")
        assert db1.run(PAST_THE_FENCE, "SELECT count(*) FROM ledger").strip() == "100"
    db2.run("pgregent node rejoin db1 --yes")
    site.wait_healthy(can_fail_over=True)
    wait_for(lambda: [each["node"] for each in site.status()["kept_data"]] == ["db1"], "now it had room", every=0.5)


def test_a_node_without_checksums_is_not_rewound_from_a_primary_with_them(lab):
    site = BackedUp(lab)
    db1 = site.machines[0]
    site.make_primary(site.machines[1])
    db1.sql("ALTER SYSTEM SET wal_log_hints = on")
    with site.stopped(db1):
        db1.run(f"{AS_POSTGRES} {db1.bin}/pg_checksums --disable --pgdata {db1.data}")
    site.make_primary(db1)
    db1.sql(ORDERS.format(""), "app")
    diverge(site, db1)
    assert "lacks the data checksums" in db1.run("journalctl -u pgregent-agent")
    assert db1.value("SELECT count(*) FROM orders", "app") == 20000


def test_a_rewind_leaves_a_tablespace_inside_the_data_directory_where_it_is(lab):
    site = BackedUp(lab)
    db1 = site.machines[0]
    for machine in site.machines:
        machine.run(f"install -d -o postgres -g postgres -m 700 {machine.data}/inside")
    db1.sql(f"CREATE TABLESPACE inside LOCATION '{db1.data}/inside'")
    db1.sql(ORDERS.format("TABLESPACE inside"), "app")
    diverge(site, db1)
    assert "rewound" in db1.run("journalctl -u pgregent-agent")
    assert db1.value("SELECT count(*) FROM orders", "app") == 20000
