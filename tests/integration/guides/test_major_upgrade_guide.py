"""Runs docs/major-upgrade.md as it is written, on real installations, while a client writes."""
import subprocess
import time

import pytest

from lab import packages
from lab.controllers import ROOT
from lab.guides import adapt, blocks
from lab.installation import NEWEST, TOKEN, Installation
from lab.machines import wait_until_healthy
from lab.procedures import check_logins, shell, switch_over
from lab.repositories import SharedPath
from lab.waits import wait_for
from lab.writer import check

pytestmark = pytest.mark.timeout(600)

# From 16, pgregent's role needs further grants. 15.20 and 17.12 dump the option pg_attver, which 18.6 refuses.
OLD = "16"


def repair(heading):
    return blocks("reference/repair.md", heading)


class Upgrade:
    """An installation of the release OLD, with a client, up to the step that upgrades the primary."""

    def __init__(self, lab):
        if not packages.is_installed(OLD):
            subprocess.run([ROOT / "tools/postgres", OLD], check=True)
        self.site = Installation(lab, version=OLD, next_version=NEWEST)
        self.client = self.site.client()
        variables, = blocks("major-upgrade.md", "Before you begin")
        self.paste = shell(adapt(variables, {"OLD=15 NEW=18": f"OLD={OLD} NEW={NEWEST}"}))
        (_install, self.release, self.pause, self.convert, self.start, self.resume, self.analyze, self.prepare,
         self.copy, self.apply, self.drop) = blocks("major-upgrade.md", "Steps")  # The lab has mounted the new release.
        if packages.is_installed(OLD):  # Then pg_upgradecluster misses the new release's packages.
            self.convert = adapt(self.convert, {"pg_upgradecluster": "pg_upgradecluster --force-packages"})

    def everywhere(self, block):
        for machine in self.site.machines:
            self.paste(machine, block)

    def queue_clients(self):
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

    paused = guide.queue_clients()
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
    guide.queue_clients()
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
    readopt, retire, return_agent = blocks("major-upgrade.md", "Going back")

    db1.sql("CREATE TABLE obstacle (kind regproc)")  # pg_upgrade refuses that type.
    guide.queue_clients()
    assert "Starting old cluster again" in db1.run(f"OLD={OLD} NEW={NEWEST}\n{guide.convert}", expect=1)
    guide.everywhere(guide.resume)
    paste(db1, readopt)
    site.wait_healthy(can_fail_over=True)
    client.wait_write(db1.address)
    assert not client.failures()

    db1.sql("DROP TABLE obstacle")
    paused = guide.queue_clients()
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
    paste_old = shell(adapt(*repair("Shell variables"), {"10.0.0.11": db2.address, "15": OLD}))
    _, aside, copy, *_ = repair("Copy the primary")
    paste_old(db1, aside + copy)
    assert f"Manage PostgreSQL {OLD}" in paste(db1, return_agent)

    assert site.wait_healthy(can_fail_over=True) is db2
    switch_over(site, db1)
    site.client().wait_write(db1.address)
    verdict = check(ledger, *site.machines)
    assert verdict.sound, verdict
