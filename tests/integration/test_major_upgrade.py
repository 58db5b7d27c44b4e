"""`pgregent upgrade` on real installations, under clients on both routes."""
import json

import pytest
import yaml

from lab import postgres
from lab.backups import AS_POSTGRES, REFUSED, now, read_ledger
from lab.guides import blocks, check_output, on_terminal, outputs
from lab.installation import NEWEST, TOKEN
from lab.machines import Machine, MachineWithDisk
from lab.upgrades import CONTENTS, Upgradable
from lab.waits import wait_for

pytestmark = [pytest.mark.timeout(900), pytest.mark.needs("postgres-16")]

UPGRADE = f"upgrade --to {NEWEST}"
SLOTS = "SELECT slot_name FROM pg_replication_slots WHERE slot_name !~ '^pgregent' ORDER BY 1"
NODE_FILES = "SELECT pg_relation_filepath('orders')"


def inode(machine):
    return machine.path(f"{machine.data}/{machine.value(NODE_FILES, 'app')}").stat().st_ino


def schedule(site):
    listing = site.json("backup list")
    return {key: listing[key] for key in listing if key.endswith("every_seconds") or key == "at"}


def test_upgrade_as_the_guide_has_it(lab):
    site = Upgradable(lab, "16")
    db1, db2, db3 = site.machines
    site.fill()
    site.set_up("--prove-every 0")
    db1.sql("SELECT pg_create_physical_replication_slot('barman', true)")
    site.write()
    before = site.take_moment()
    site.wait_caught_up()
    inodes = [inode(machine) for machine in site.hosts]
    pooled, reader, direct = site.client(), site.client(reads=True), site.client(direct=True)
    _install, rehearse, upgrade, finish = blocks("major-upgrade.md", "Steps")

    plan = db3.run(rehearse)
    assert "wait for about" in plan and "slot barman begins anew" in plan
    output = db2.run(upgrade)
    assert "clients waited for" in output and "newer version: amcheck" in output
    assert site.adopt_upgrade() is db1 and site.machines == [db1, db2]
    assert "db2_e" in db1.value("SHOW synchronous_standby_names")
    assert "db3" in site.problems()["major_upgrade_unfinished"]["message"]
    assert db1.sql(SLOTS) == [("barman",)] and db1.value("SELECT count(*) FROM cache", "app") == 1000
    assert "kept on the old release" in site.cli("status") and " 0 errors" in site.cli("check")
    for command in ("reclone db3 --yes", "drain db3 --undo"):
        assert "the way back" in site.cli(f"node {command}", expect=REFUSED)
    last = site.history()[-1]
    assert last["upgrade"] and not last["accept_loss"] and not last["restore"]
    site.check_data()

    assert "--yes" in db3.run(finish, expect=REFUSED)
    db3.run(on_terminal(finish), typed="y\n")
    site.use(NEWEST)
    site.check_tidy()
    assert [inode(machine) for machine in site.hosts] == inodes  # No node was cloned.
    for client in (pooled, reader, direct):
        client.wait_write()
    assert not pooled.failures() and not reader.failures()
    wait_for(lambda: not site.state()["collects_statistics"], "the statistics are complete", every=0.5)
    assert db1.value("SELECT count(*) FROM pg_stats WHERE tablename = 'visits'", "app") == 1
    wait_for(lambda: " 0 warnings" in site.cli("check"), "check has nothing to say", every=1)
    [restore] = blocks("reference/backups.md", "Backups from before a major upgrade")
    check_output(*outputs("reference/backups.md", "Backups from before a major upgrade"),
                 db1.run(restore.replace("'2027-01-31 14:05:00+01'", f"{before} --node db3")))
    assert read_ledger(db3, site.status()["restore"]["port"]) == before.ids
    site.cli("restore --cancel")

    site.kill_postmaster(db1)
    pooled.wait_write(other_than=db1.address)
    site.wait_healthy(can_fail_over=True)
    site.check_data()
    assert site.verdict().sound


@pytest.mark.on_request
@pytest.mark.parametrize("old", [pytest.param(old, marks=pytest.mark.needs(f"postgres-{old}"))
                                 for old in ("13", "16", "17.5")])
def test_everything_carries_over(lab, old, monkeypatch):
    # pg_upgrade needs a new release that is as recent as the old one. 17.5 also refuses max_slot_wal_keep_size.
    monkeypatch.setitem(postgres.MINORS, old[:2], old)
    old = old[:2]
    site = Upgradable(lab, old)
    db1, db2, db3 = site.machines
    has_failover_slots = int(old) >= 17
    site.fill()
    site.cli("config set wal_level=logical work_mem=7MB --restart" +
             " hot_standby_feedback=on sync_replication_slots=on" * has_failover_slots)
    site.cli("config set --hba 'hostssl app app 10.9.0.0/16 scram-sha-256'")
    for machine in site.hosts:
        machine.run(f"""cd {machine.etc}; echo 'geqo_effort = 3' >real.conf; ln -s $PWD/real.conf linked.conf
                        echo "include '$PWD/linked.conf'" >conf.d/site.conf""")
    db1.sql("CREATE DATABASE latin ENCODING LATIN1 LOCALE 'C' TEMPLATE template0")
    db1.sql('CREATE DATABASE "zoë\'s data"')
    site.set_up("--every 6h --at 03:30 --prove-every 0")
    site.make_primary(db2)
    site.make_primary(db1)
    db1.sql("SELECT pg_create_physical_replication_slot('barman', true)")
    option = ", failover => true" * has_failover_slots
    db1.sql(f"SELECT pg_create_logical_replication_slot('changes', 'test_decoding'{option})", "app")
    before, history = schedule(site), site.history()
    consumer = db1.start(f"{AS_POSTGRES} /usr/lib/postgresql/{NEWEST}/bin/pg_recvlogical -h /run/postgresql -d app "
                         "--slot changes --start --file /tmp/changes --fsync-interval 1 --status-interval 1")
    pooled = site.client()
    site.client(direct=True)

    if not has_failover_slots:
        assert "logical replication slot changes" in site.cli(UPGRADE, expect=REFUSED)
    began = now()
    site.upgrade("--accept-loss" * (not has_failover_slots))
    assert db1.sql(SLOTS) == [("barman",), *[("changes",)] * has_failover_slots]
    assert [each["id"] for each in site.history()[:-1]] == [each["id"] for each in history]
    assert schedule(site) == before
    assert db2.value("SHOW work_mem") == "7MB" and "10.9.0.0/16" in db2.run(f"cat {db2.etc}/pg_hba.conf")
    site.cli("config set work_mem=8MB")  # While db3 is kept.
    site.wait_backup_after(began)
    db1.sql("ALTER EXTENSION amcheck UPDATE", "app")
    site.check_data()
    assert "operation.failed" not in db3.run(f"journalctl -u pgregent-agent --since @{int(began.timestamp())}")
    site.finish()
    wait_for(lambda: db3.value("SHOW work_mem") == "8MB", "db3 has the declared settings", every=0.5)
    assert db3.value("SHOW geqo_effort") == 3
    site.cli("backup prove")
    pooled.wait_write()
    assert not pooled.failures()

    if has_failover_slots:
        newest = pooled.wait_write().id
        wait_for(lambda: f"id[bigint]:{newest} " in db1.run("cat /tmp/changes"), "the consumer has it", every=0.5)
        changes = db1.run("cat /tmp/changes")
        assert all(f"id[bigint]:{each.id} " in changes for each in pooled.operations() if each.id <= newest)
        wait_for(lambda: all(("changes",) in each.sql(SLOTS) for each in (db2, db3)), "the slot is copied", every=0.5)
    site.fail_over()
    consumer.communicate()
    site.check_data()
    assert site.verdict().sound


@pytest.mark.on_request
def test_obstacles_are_named_before_a_client_notices(lab):
    site = Upgradable(lab, "16")
    db1, db2, db3 = site.machines
    site.fill()
    clients = [site.client(), site.client(direct=True)]
    programs, shared = f"/usr/lib/postgresql/{NEWEST}", f"/usr/share/postgresql/{NEWEST}"

    def check_refused(*causes):
        output = site.cli(UPGRADE, expect=REFUSED)
        assert all(cause in output for cause in causes), output
        site.wait_end("failed")

    for machine, path, causes in ((db3, f"{programs}/bin/pg_upgrade", ["db3", "pg_upgrade does not exist"]),
                                  (db2, f"{programs}/lib/amcheck.so", ["db2", "library $libdir/amcheck"])):
        machine.run(f"mv {path} {path}.away")
        check_refused(*causes)
        machine.run(f"mv {path}.away {path}")
    db3.run(f"mount -t tmpfs tmpfs {shared}/extension")
    check_refused("db3", "extension amcheck (in database app)")
    db3.run(f"umount {shared}/extension")
    db2.sql("ALTER SYSTEM SET old_snapshot_threshold = -1")
    check_refused("db2", "old_snapshot_threshold")
    db2.sql("ALTER SYSTEM RESET old_snapshot_threshold")
    db2.run(f"""echo "ssl_crl_dir = '{db2.etc}/conf.d'" >/etc/site.conf
                echo "include '/etc/site.conf'" >{db2.etc}/conf.d/site.conf""")
    check_refused("db2", "ssl_crl_dir", "deleted with the old release")
    db2.run(f"rm {db2.etc}/conf.d/site.conf")
    with db2.nearly_full_disk(200):
        check_refused("db2", "MB free")
    db1.sql("CREATE TABLE obstacle (kind regproc)", "app")
    check_refused("pg_upgrade --check", "public.obstacle.kind")
    db1.sql("DROP TABLE obstacle", "app")
    db3.run(f"pg_createcluster {NEWEST} main -- --no-sync")
    check_refused("db3", f"pg_dropcluster --stop {NEWEST} main")
    db3.run(f"test -e /var/lib/postgresql/{NEWEST}/main/PG_VERSION; pg_dropcluster {NEWEST} main")
    assert "runs PostgreSQL 16" in site.cli("upgrade --to 16", expect=REFUSED)
    assert "expected a major release" in site.cli("upgrade --to latest", expect=REFUSED)
    for options in ("--dry-run", f"--to {NEWEST} --finish"):
        site.cli(f"upgrade {options}", expect=2)

    rehearsed = json.loads(site.cli(f"{UPGRADE} --dry-run --output json"))
    assert rehearsed["state"] == "rehearsed" and rehearsed["expected_pause_ms"] > 0
    site.check_tidy()
    assert [client.failures() for client in clients] == [[], []] and not site.history()


@pytest.mark.on_request
def test_return_to_the_kept_standby_costs_the_later_commits(lab):
    site = Upgradable(lab, "16")
    db1, db2, db3 = site.machines
    site.fill()
    site.set_up("--prove-every 0")
    site.client()
    moment = site.take_moment()
    site.upgrade()
    site.write()
    site.make_primary(db2)
    with site.without_power(db3):  # It must not start with stale data.
        pass
    wait_for(lambda: db3.run("ss -Hltn sport = 7433"), "the agent of db3 is back")
    assert not db3.run("pgrep -x postgres", expect=None)
    question = site.cli("upgrade --revert </dev/null", expect=REFUSED)
    assert "DISCARDS every commit since" in question and "unlogged table public.cache" in question

    began = now()
    site.cli("config set io_workers=4")  # PostgreSQL 16 does not know it.
    pooled = site.client()
    discarded = pooled.wait_write().id
    db1.run(on_terminal(*blocks("major-upgrade.md", "Go back")), typed="y\n")
    assert "main: accepting writes" in site.cli("status")
    pooled.wait_write()
    site.forget_clients()
    assert not pooled.failures()
    site.cli("config unset io_workers")
    assert site.use("16") is db3
    for machine in site.hosts:
        assert read_ledger(machine) - {each.id for each in pooled.operations() if each.id > discarded} == moment.ids
    db2.run("cd /; " + blocks("reference/major-upgrade.md", "After a return")[0])
    programs = f"{AS_POSTGRES} /usr/lib/postgresql/{NEWEST}/bin"
    assert str(discarded) in db2.run(f"{programs}/psql -XAt -h /tmp -p 5439 app -c 'SELECT id FROM ledger'").split()
    site.check_data()
    site.check_routes()
    site.wait_backup_after(began)
    site.finish("16")

    site.upgrade("--keep none")
    assert "no standby was kept" in site.cli("upgrade --revert --yes", expect=REFUSED)
    site.finish()
    site.check_data()
    assert site.verdict().sound


@pytest.mark.on_request
def test_two_nodes_whose_data_and_wal_have_disks_of_their_own(lab):
    site = Upgradable(lab, "16", hosts={"db1": "", "db2": "", "witness": "--witness"}, machine_type=MachineWithDisk)
    db1, db2 = site.machines
    site.fill()
    site.cli("stop --yes")
    for machine in site.hosts:
        machine.run(f"mv {machine.data}/pg_wal /srv/wal; ln -s /srv/wal {machine.data}/pg_wal; "
                    f"mount --bind {machine.data} {machine.data}")
    site.cli("start")
    client = site.client()
    assert "only a backup leads back" in site.cli(UPGRADE)
    site.wait_end("upgraded")
    site.cli("upgrade --finish --yes")
    for machine in site.hosts:
        machine.use(NEWEST)
        machine.data = f"/var/lib/postgresql/16/main/postgresql-{NEWEST}"
        assert machine.value("SHOW data_directory") == machine.data
        assert machine.run(f"ls {machine.data}/..; ls /srv/wal | cut -d. -f1").split() == [
            f"postgresql-{NEWEST}", "pgregent-clone"]
    assert not client.failures()
    site.make_primary(db2)
    site.cli("node reclone main db1 --yes --wait")
    site.check_data()
    assert site.verdict().sound


@pytest.mark.on_request
@pytest.mark.needs("postgres-17.5")
def test_cascading_standby_and_subscription_go_on(lab, monkeypatch):
    monkeypatch.setitem(postgres.MINORS, "17", "17.5")
    site = Upgradable(lab, "17", hosts={"db1": "", "db2": "", "db3": "", "db4": ""})
    db1, _, db3, db4 = site.machines
    site.fill()
    site.cli("config set wal_level=logical --restart")
    site.make_primary(db1)
    spec = yaml.safe_load(site.cli("spec main"))
    spec["nodes"][3].update(sync=False, promote="never", replicate_from="db3")
    db1.run("cat >/tmp/main.yaml; pgregent apply -f /tmp/main.yaml --wait", typed=yaml.safe_dump(spec))
    db1.sql("CREATE DATABASE copy")
    for database in ("app", "copy"):
        db1.sql("CREATE TABLE events (id int PRIMARY KEY)", database)
    db1.sql("CREATE PUBLICATION events FOR TABLE events", "app")
    db1.sql("SELECT pg_create_logical_replication_slot('events', 'pgoutput')", "app")
    db1.sql("CREATE SUBSCRIPTION events CONNECTION 'host=/run/postgresql dbname=app' PUBLICATION events "
            "WITH (create_slot = false)", "copy")

    def check_streams(number):
        db1.sql(f"INSERT INTO events VALUES ({number})", "app")
        wait_for(lambda: db4.value("SELECT count(*) FROM events", "copy") == number, "db4 has the copy", every=0.2)
        wait_for(lambda: db4.sql("SELECT sender_host FROM pg_stat_wal_receiver") == [(db3.address,)],
                 "db4 streams from db3", every=0.2)

    check_streams(1)
    before, pooled = inode(db4), site.client()
    site.cli(UPGRADE)
    assert site.wait_end("upgraded")["roles"]["db2"] == "kept"
    site.finish()
    check_streams(2)
    site.check_data()
    assert inode(db4) == before and not pooled.failures() and site.verdict().sound


@pytest.mark.on_request
def test_host_joins_while_a_standby_is_kept(lab):
    site = Upgradable(lab, "16")
    site.fill()
    site.client()
    site.upgrade()
    db4 = Machine(lab, "db4", "10.0.0.14", NEWEST)
    db4.install()
    db4.run("install -d -o postgres -g postgres -m 700 /srv/slow")
    db4.run("pgregent join --yes", typed=TOKEN.search(site.cli("invite"))[1])
    site.cli("upgrade --finish --yes")
    site.wait_end("finished")
    site.cli("switchover main --to db4 --yes --wait")
    site.cli("status --wait")
    assert [node["name"] for node in site.status()["nodes"] if node["streaming"]] == ["db1", "db2", "db3"]
    assert db4.value(CONTENTS, "app") == site.contents
