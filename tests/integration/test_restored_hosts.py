"""Hosts that return from backups of their disks (R18, docs/vm-backups.md)."""
import contextlib
import re
import time

import pytest
import yaml

from lab.backups import Moment, now, read_ledger
from lab.client import Client
from lab.guides import blocks, check_output, outputs
from lab.installation import Installation, ask
from lab.returns import Returning
from lab.waits import wait_for
from lab.writer import check

ROWS = "SELECT count(*) || ' ' || md5(string_agg(id::text, ',' ORDER BY id)) FROM ledger"
SLOTS = "SELECT string_agg(slot_name, ' ' ORDER BY slot_name) FROM pg_replication_slots"


def back_up(site, order):
    """One host after the other, while a client writes."""
    directory = site.lab.directory / "backups"
    directory.mkdir()
    site.machines[0].sql("CREATE EXTENSION amcheck", "app")
    n_recoveries = len(site.history())
    client = Client(site.application, site.dsn)
    for machine in order:
        client.wait_write()
        site.wait_caught_up()
        site.back_up_disk(machine, directory)
        for _ in range(20):
            client.wait_write()
    client.stop()
    assert len(site.history()) == n_recoveries
    return directory


def start_clients(site):
    return [Client(site.application, dsn) for dsn in (site.dsn, site.pooled_dsn)]


def check_data(site, clients):
    """All nodes have the same rows, with each acknowledged one, and indexes that fit them. Returns the primary."""
    primary = site.wait_healthy(can_fail_over=True)
    for client in clients:
        client.wait_write(primary.address)
    ledger = [operation for client in clients for operation in client.stop()]
    site.wait_caught_up()
    assert not check(ledger, *site.machines).lost
    assert len({machine.sql(ROWS, "app")[0] for machine in site.machines}) == 1
    for machine in site.machines:
        machine.sql("SELECT bt_index_check('ledger_pkey', true)", "app")
    return primary


def kept_commits(machine):
    found = re.search(r'discarded.found commits=(\d+) wal="(.+?)"', machine.run("journalctl -u pgregent-agent"))
    assert found and any(machine.path(found[2]).iterdir())
    return int(found[1])


@pytest.mark.timeout(900)
def test_a_primary_that_was_backed_up_first_acknowledges_nothing_and_is_replaced(lab):
    """The backup repository also has the WAL from after the backups."""
    site = Returning(lab)
    site.set_up("--prove-every 0")
    db1, _, db3 = site.machines
    directory = back_up(site, site.machines)
    abandoned = Moment(now(), read_ledger(db1))
    db1.sql("TRUNCATE ledger", "app")
    site.archive()
    for machine in site.machines:
        machine.lead()
    last_term = db1.status()["term"]
    site.restore_disks(directory)
    files = site.list_first_repository()
    clients = start_clients(site)
    site.boot(*site.machines)
    wait_for(lambda: db3.status()["primary"] == "db3", "a failover", 60, every=0.5)
    assert check_data(site, clients) is db3
    assert all(each.server != db1.address for client in clients for each in client.operations() if each.kind == "ok")
    assert db3.status()["term"] > last_term  # No backup can have other entries of the same term.
    shown = db3.run(*blocks("vm-backups.md", "Check the result"))
    assert "db1 lacks WAL that db" in shown and "acknowledged commits lost: none" in shown

    site.wait_branch()
    check_output(*outputs("vm-backups.md", "Backups and the WAL archive"),
                 db3.run(*blocks("vm-backups.md", "Backups and the WAL archive")))
    returned = Moment(now(), read_ledger(db3))
    for moment in (abandoned, returned):
        site.check_copy(moment)
    assert site.list_first_repository() == files


@pytest.mark.on_request
def test_a_standby_that_comes_late_with_more_wal_is_cloned(lab):
    site = Installation(lab)
    db1, db2, db3 = site.machines
    directory = back_up(site, [db2, db1, db3])
    for machine in site.machines:
        machine.restore(directory)
    clients = start_clients(site)
    site.boot(db1, db2)
    clients[0].wait_write(db1.address)
    db1.run(f"pgregent pause --reason test; systemctl restart {db1.unit}; pgregent resume")
    clients[0].wait_write(db1.address)
    assert db1.sql(SLOTS) == [("pgregent__late_db3 pgregent_db2",)]
    site.boot(db3)
    assert check_data(site, clients) is db1
    assert kept_commits(db3) >= 20
    assert db1.sql(SLOTS) == [("pgregent_db2 pgregent_db3",)]


@pytest.mark.on_request
def test_a_primary_that_is_restored_alone_gets_no_standby_however_much_it_writes(lab):
    site = Installation(lab)
    db1, db2, _ = site.machines
    directory = back_up(site, [db1])
    rows = ask(site.application, site.dsn, "SELECT count(*) FROM ledger")
    with contextlib.ExitStack() as stack:
        for machine in site.others(db1):
            stack.enter_context(site.without_controller(machine))
        db1.restore(directory)
        with site.cut_off(db1):
            lab.heal(db1.host, [site.application])
            db1.power_on()
            wait_for(lambda: db1.sql(SLOTS), "db1 has started", every=0.2)
            db1.sql("SET synchronous_commit = local; CREATE TABLE bulk AS SELECT generate_series(1, 200000)")
        wait_for(lambda: db1.sql(SLOTS) == [("pgregent__ahead_db2 pgregent__ahead_db3",)], "the verdict", every=0.2)
        assert db1.value("SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'") == 0
        clients = start_clients(site)
    wait_for(lambda: db2.status()["primary"] != "db1", "a failover", 60, every=0.5)
    assert check_data(site, clients).value("SELECT count(*) FROM ledger", "app") > rows
    assert kept_commits(db1) >= 1


@pytest.mark.on_request
@pytest.mark.parametrize("is_primary_first", [True, False])
def test_after_an_ordinary_boot_without_controllers_the_standbys_stream_at_once(lab, is_primary_first):
    site = Installation(lab)
    db1, db2, db3 = site.machines
    site.make_primary(db2)  # Its login for the standbys is then from the controllers.
    site.make_primary(db1)
    site.wait_healthy(can_fail_over=True)
    for machine in site.machines:
        machine.run("systemctl disable --now pgregentd")
    db1.sql("SELECT pg_switch_wal()")  # The standbys' WAL ends with padding.
    for machine in site.machines:
        machine.power_off()
    for machine in [db1, db2] if is_primary_first else [db2, db1]:
        site.boot(machine)
        wait_for(lambda each=machine: each.sql("SELECT 1"), f"{machine.name} has started", every=0.05)
    began = time.monotonic()
    wait_for(lambda: db1.value("SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'"), "db2 streams",
             every=0.05)
    print(f"db2 streams after {time.monotonic() - began:.2f} s")
    Client(site.application, site.dsn).wait_write(db1.address)
    assert db1.sql(SLOTS) == [("pgregent__held_db3 pgregent_db2",)]
    site.boot(db3)
    wait_for(lambda: db1.sql(SLOTS) == [("pgregent_db2 pgregent_db3",)], "db3 is admitted", every=0.2)
    assert "slots.uncompared" not in db1.run("journalctl -u pgregent-agent")


@pytest.mark.on_request
def test_the_leader_admits_the_standbys_if_the_primarys_agent_hangs(lab):
    site = Installation(lab)
    db1 = site.machines[0]
    spec = {**yaml.safe_load(db1.run("pgregent spec")), "failover": {"mode": "manual"}}
    db1.run("cat >/root/main.yaml; pgregent apply -f /root/main.yaml", typed=yaml.safe_dump(spec))
    db1.run(f"pgregent pause --reason test; systemctl stop {db1.unit};"
            f"systemctl kill --kill-whom=main --signal=STOP pgregent-agent; systemctl start {db1.unit};"
            "pgregent resume")
    assert "_held_" in db1.sql(SLOTS)[0][0]
    wait_for(lambda: db1.sql(SLOTS) == [("pgregent_db2 pgregent_db3",)], "the leader opens the slots", 90, every=0.5)
    db1.run("systemctl kill --kill-whom=main --signal=CONT pgregent-agent")
    assert site.wait_healthy() is db1
