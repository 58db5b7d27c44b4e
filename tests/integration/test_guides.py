"""Runs docs/repair.md and docs/major-upgrade.md as they are written, on real installations, while a client writes."""
import subprocess
import time

import pytest

from lab import packages, postgres
from lab.controllers import ROOT
from lab.guides import adapt, blocks
from lab.installation import NEWEST, POOLED_DSN, TOKEN, Installation, ask
from lab.machines import Machine, wait_until_healthy
from lab.repositories import SharedPath
from lab.waits import wait_for
from lab.writer import check

pytestmark = pytest.mark.timeout(600)

# From 16, pgregent's role needs further grants. 15.20 and 17.12 dump the option pg_attver, which 18.6 refuses.
OLD = "16"
ARCHIVING = "archive_mode = on\narchive_command = 'test ! -f /backup/wal/%f && cp %p /backup/wal/%f'\n"


def repair(heading):
    return blocks("repair.md", heading)


def upgrade(heading):
    return blocks("major-upgrade.md", heading)


def shell(variables):
    """Returns a function that pastes a block into a root shell which has the guide's @variables."""
    return lambda machine, block: machine.run(variables + block)


def switch_over(site, machine):
    site.wait_healthy(can_fail_over=True)
    site.make_primary(machine)
    site.wait_healthy(can_fail_over=True)


def check_logins(site):
    """Each node still streams as `init` and `join` had arranged, and would after a switchover."""
    for machine in site.machines:
        conninfo = machine.value("SHOW primary_conninfo").replace("'", "")
        for option in ("pgregent_replicator", "verify-full", "channel_binding=require", "wal_sender_timeout=5s"):
            assert option in conninfo, machine.name


def inode(machine):
    """It changes when the node is cloned."""
    return machine.path(f"{machine.data}/PG_VERSION").stat().st_ino


def test_repair_of_a_standby(lab):
    site = Installation(lab, version=NEWEST)
    _, _, db3 = site.machines
    client = site.client()
    _, rejoin, reclone, refill = repair("Repair a node")
    paste = shell(*repair("Shell variables"))
    login, aside, copy, streams, delete = repair("Copy the primary")

    def lose_the_table():
        path = db3.value("SELECT pg_relation_filepath('ledger')", dbname="app")
        db3.run(f"systemctl stop {db3.unit}; rm {db3.data}/{path}")

    def check_repaired():
        assert db3.value("SELECT status FROM pg_stat_wal_receiver") == "streaming"
        assert db3.value("SELECT count(*) FROM ledger", dbname="app") >= rows
        site.wait_healthy(can_fail_over=True)

    rows = wait_for(lambda: db3.value("SELECT count(*) FROM ledger", dbname="app"), "db3 has rows", every=0.2)
    db3.run(f"systemctl stop {db3.unit}")
    db3.run(rejoin)
    check_repaired()
    lose_the_table()
    db3.run(reclone)
    check_repaired()
    db3.run(f"systemctl stop {db3.unit}; rm -r {db3.data}")
    db3.run(refill)
    check_repaired()

    lose_the_table()
    assert paste(db3, login).split()[-1] == "t"
    paste(db3, aside)
    db3.run(adapt(*repair("Shell variables"), {"10.0.0.11": "127.0.0.1"}) + copy, expect=1)  # No server answers there.
    assert db3.path(f"{db3.data}.old/PG_VERSION").exists() and not db3.path(db3.data).exists()
    paste(db3, copy)
    copied = inode(db3)
    wait_for(lambda: "streaming" in paste(db3, streams), "the copy streams", every=0.2)
    check_repaired()
    paste(db3, delete)
    assert not client.failures()

    switch_over(site, db3)
    client.wait_write(db3.address)
    assert inode(db3) == copied
    check_logins(site)
    assert site.verdict().sound


def test_point_in_time_recovery(lab):
    backup = lab.directory / "backup"
    (backup / "wal").mkdir(parents=True)
    postgres.give(backup, backup / "wal")
    site = Installation(lab, version=NEWEST, shared={"/backup": backup})
    db1, db2, db3 = site.machines
    for machine in site.machines:
        machine.path(f"{machine.etc}/conf.d/archive.conf").write_text(ARCHIVING)
    db1.run("pgregent restart main --yes")
    before = site.client()
    db3.run("runuser -u postgres -- pg_basebackup --pgdata /backup/main --checkpoint fast")  # It is of a standby.
    for machine in (db2, db1):  # The way back leads over two more timelines.
        switch_over(site, machine)
    before.wait_write(db1.address)
    kept = time.monotonic()
    target = db1.value("SELECT clock_timestamp()")
    unwanted = before.wait_write()
    ledger = [operation for operation in before.stop() if operation.end < kept]
    ask(site.application, POOLED_DSN, "DROP TABLE ledger")

    paste = shell(*repair("Shell variables"))
    forget, aside, restore, paused, promote, copy, apply, delete = repair("Point-in-time recovery")
    paste(db1, forget)
    for machine in site.machines:
        paste(machine, aside)
    paste(db1, adapt(restore, {"2026-12-24 03:10:00+01": target}))
    wait_for(lambda: "t|" in paste(db1, paused), "recovery is at its target", every=0.2)
    assert check(ledger, db1).sound
    paste(db1, promote)
    for machine in (db2, db3):
        paste(machine, copy)
    paste(db1, apply)

    site.wait_healthy(can_fail_over=True)
    after = site.client()
    for machine in site.machines:
        paste(machine, delete)
    switch_over(site, db3)
    after.wait_write(db3.address)
    ledger_after = after.stop()
    site.wait_caught_up()
    for part in (ledger, ledger_after):
        verdict = check(part, *site.machines)
        assert verdict.sound, verdict
    assert db3.value(f"SELECT count(*) FROM ledger WHERE id = {unwanted.id}", dbname="app") == 0
    check_logins(site)


def insist(machine, block):
    """For a change of the group, which the guide says to repeat."""
    wait_for(lambda: machine.run(block) is not None, block, every=1)


@pytest.mark.on_request
def test_controllers_that_lose_their_data(lab):
    """One of them, then the majority, then all."""
    site = Installation(lab, version=NEWEST)
    db1, db2, db3 = site.machines
    client = site.client()
    remove, empty, add = repair("Replace a controller")
    recover, *_ = repair("The majority is lost for good")
    bootstrap, specification, apply = repair("All controllers are lost")

    def damage(*machines):
        for machine in machines:
            machine.run("systemctl stop pgregentd; cd /var/lib/pgregent; rm -rf record.old record/*")

    def add_again(*machines):
        for machine in machines:
            insist(db1, adapt(add, {"db3": machine.name, "10.0.0.13": machine.address}))

    def check_whole():
        site.wait_healthy(can_fail_over=True)
        assert len(db1.status()["controllers"]) == 3
        client.wait_write()

    damage(db3)
    insist(db1, remove)
    db3.run(empty)
    add_again(db3)
    check_whole()

    damage(db2, db3)
    client.wait_write()
    db1.run(recover)
    for machine in (db2, db3):
        machine.run(empty)
    add_again(db2, db3)
    check_whole()

    damage(*site.machines)
    for machine in site.machines:
        machine.run(empty)
    db1.run(bootstrap)
    add_again(db2, db3)
    db1.path("/root/main.yaml").write_text(specification)
    db1.run(apply)
    check_whole()
    assert not client.failures()

    switch_over(site, db2)
    client.wait_write(db2.address)
    assert site.verdict().sound


@pytest.mark.on_request
def test_loss_of_two_hosts_with_the_primary(lab):
    site = Installation(lab, version=NEWEST)
    db1, db2, db3 = site.machines
    switch_over(site, db2)
    client = site.client()
    _, take_over, remove, join, readopt = repair("The majority is lost for good")
    db2.run("systemctl stop pgregentd")
    db3.power_off()
    client.wait_write()  # So db1 has every commit, though no controller can know that.
    db2.power_off()

    wait_for(lambda: "no quorum" in db1.run("pgregent status", expect=None), "db1 has lost its quorum", every=0.5)
    assert "--accept-data-loss" in db1.run("pgregent site takeover --yes", expect=3)
    token = TOKEN.search(db1.run(take_over, typed="y\n"))[1]
    client.wait_write(db1.address)
    db1.run(remove)
    site.machines[1:] = [Machine(lab, f"db{number}", f"10.0.0.{10 + number}", NEWEST) for number in (4, 5)]
    for machine in site.machines[1:]:
        machine.run("dpkg --install pgregent_*.deb")
        output = machine.run(join, typed=f"{token}\ny\n")
    assert "can fail over now: yes" in output
    wait_for(lambda: "10.0.0.15" in db1.path("/etc/pgregent/cli.yaml").read_text(), "db1 knows the new controllers")
    assert "former primary" in db1.run("pgregent status")
    db1.run(readopt)

    switch_over(site, site.machines[1])
    client.wait_write(site.machines[1].address)
    assert site.verdict().sound


class Upgrade:
    """An installation of the release OLD, with a client, up to the step that upgrades the primary."""

    def __init__(self, lab):
        if not packages.is_installed(OLD):
            subprocess.run([ROOT / "tools/postgres", OLD], check=True)
        self.site = Installation(lab, version=OLD, next_version=NEWEST)
        self.client = self.site.client()
        self.paste = shell(adapt(*upgrade("Before you begin"), {"OLD=15 NEW=18": f"OLD={OLD} NEW={NEWEST}"}))
        (_install, self.release, self.pause, self.convert, self.start, self.resume, self.analyze, self.prepare,
         self.copy, self.apply, self.drop) = upgrade("Steps")  # The lab has mounted the new release instead.
        if packages.is_installed(OLD):  # Then pg_upgradecluster misses the new release's packages.
            self.convert = adapt(self.convert, {"pg_upgradecluster": "pg_upgradecluster --force-packages"})

    def everywhere(self, block):
        for machine in self.site.machines:
            self.paste(machine, block)

    def hold_clients(self):
        """Returns when that was."""
        self.paste(self.site.machines[0], self.release)
        self.everywhere(self.pause)
        return time.monotonic()


@pytest.mark.needs("postgres-16")
@pytest.mark.parametrize("moves", [pytest.param(False, id="plain"),
                                   pytest.param(True, id="among switchovers", marks=pytest.mark.on_request)])
def test_major_upgrade(lab, moves):
    guide = Upgrade(lab)
    site, client, paste = guide.site, guide.client, guide.paste
    db1, db2, db3 = site.machines
    for machine in (db2, db1) if moves else ():  # So hooks and agents have served epochs that must not come again.
        switch_over(site, machine)
    began = time.monotonic()

    paused = guide.hold_clients()
    assert "Success" in paste(db1, guide.convert)
    assert f"Manage PostgreSQL {NEWEST}" in paste(db1, guide.start)
    guide.everywhere(guide.resume)
    client.wait_write(db1.address)
    paste(db1, guide.analyze)
    for machine in (db2, db3):
        paste(machine, guide.prepare)
        paste(machine, guide.copy)
        assert "online,recovery" in machine.run(f"pg_lsclusters {NEWEST}")
    paste(db1, guide.apply)
    for machine in site.machines:
        machine.use(NEWEST)
    site.wait_healthy(can_fail_over=True)
    guide.everywhere(guide.drop)
    client.wait_write(db1.address)
    assert not client.failures(began)
    wait_for(lambda: " 0 warnings" in db1.run("pgregent check main"), "check has nothing to say", every=1)
    assert db1.value("SELECT has_parameter_privilege('pgregent', 'synchronized_standby_slots', 'ALTER SYSTEM')") == "t"
    for machine in site.machines:
        assert machine.value("SHOW server_version_num") // 10000 == int(NEWEST)
        assert "nothing to do" in machine.run(f"pgregent {'init' if machine is db1 else 'join'} --yes")
        assert not machine.run(f"grep -rE 'postgresql[@/]{OLD}' /etc/pgregent/{{agent.yaml,setup.json}} /etc/polkit-1 |"
                               "grep -v before-pgregent;"  # Where `join` once moved an empty cluster.
                               f"find /etc/systemd/system -name 'postgresql@{OLD}*'", expect=None)

    switch_over(site, db2)  # The agent may stop and start the new unit.
    client.wait_write(db2.address)
    if moves:
        site.restart(db2)  # Its drop-in asks for a switchover.
        assert site.wait_healthy(can_fail_over=True) is not db2
        switch_over(site, db1)
        check_logins(site)
        db3.run("pgregent leave --yes")
        db3.run("pgregent join", typed=f"{TOKEN.search(db1.run('pgregent invite'))[1]}\ny\n")
        assert wait_until_healthy(db1, site.machines) is db1
        client.wait_write(db1.address)

    ledger = client.stop()
    site.wait_caught_up()
    for is_old in (True, False):  # The new release counts timelines from 1 again.
        verdict = check([each for each in ledger if (each.end < paused) == is_old], *site.machines)
        assert verdict.sound, verdict


@pytest.mark.needs("postgres-16")
@pytest.mark.on_request
def test_backups_go_on_after_a_major_upgrade(lab):
    guide, repository = Upgrade(lab), SharedPath(lab)
    site, paste = guide.site, guide.paste
    db1, db2, db3 = site.machines
    for machine in site.machines:
        repository.attach(machine)
    db1.run(f"pgregent backup setup --repo {repository.url} --prove-every 0 --yes")
    guide.hold_clients()
    paste(db1, guide.convert)
    paste(db1, "cp -a /etc/postgresql/$OLD/main/pgregent.conf /etc/postgresql/$NEW/main/")
    paste(db1, guide.start)
    guide.everywhere(guide.resume)
    for machine in (db2, db3):
        paste(machine, guide.prepare)
        paste(machine, guide.copy)
    paste(db1, guide.apply)
    for machine in site.machines:
        machine.use(NEWEST)
    site.wait_healthy(can_fail_over=True)
    assert "--force" in db1.run("pgregent backup setup --yes", expect=3)
    db1.run("pgregent backup setup --force --yes")
    switch_over(site, db2)
    db1.run("pgregent backup prove")


@pytest.mark.needs("postgres-16")
@pytest.mark.on_request
def test_going_back_from_a_major_upgrade(lab):
    guide = Upgrade(lab)
    site, client, paste = guide.site, guide.client, guide.paste
    db1, db2, db3 = site.machines
    readopt, retire, return_agent = upgrade("Going back")

    db1.sql("CREATE TABLE obstacle (kind regproc)")  # pg_upgrade refuses that type.
    guide.hold_clients()
    assert "Starting old cluster again" in db1.run(f"OLD={OLD} NEW={NEWEST}\n{guide.convert}", expect=1)
    guide.everywhere(guide.resume)
    paste(db1, readopt)
    site.wait_healthy(can_fail_over=True)
    client.wait_write(db1.address)
    assert not client.failures()

    db1.sql("DROP TABLE obstacle")
    paused = guide.hold_clients()
    paste(db1, guide.convert)
    paste(db1, guide.start)
    guide.everywhere(guide.resume)
    client.wait_write(db1.address)
    ledger = [operation for operation in client.stop() if operation.end < paused]

    paste(db1, retire)
    db2.sql("ALTER SYSTEM SET synchronous_standby_names = ''; SELECT pg_reload_conf(); SELECT pg_promote()")
    conninfo = db3.value("SHOW primary_conninfo").replace(db1.address, db2.address)
    db3.sql(f"ALTER SYSTEM SET primary_conninfo = $${conninfo}$$; SELECT pg_reload_conf()")
    for machine in site.machines:  # The reload fails where the agent has closed PgBouncer.
        machine.run(blocks("without-pgregent.md", "Fail over by hand")[-1], expect=None)
    paste_old = shell(adapt(*repair("Shell variables"), {"10.0.0.11": db2.address, NEWEST: OLD}))
    _, aside, copy, *_ = repair("Copy the primary")
    paste_old(db1, aside + copy)
    assert f"Manage PostgreSQL {OLD}" in paste(db1, return_agent)

    assert site.wait_healthy(can_fail_over=True) is db2
    switch_over(site, db1)
    site.client().wait_write(db1.address)
    verdict = check(ledger, *site.machines)
    assert verdict.sound, verdict
