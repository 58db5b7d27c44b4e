"""Declared settings go from node to node or are rolled back, and no transaction through PgBouncer fails meanwhile."""
import contextlib
import json
import shutil

import pytest

from lab.controllers import BUILD, CLUSTER, Controllers
from lab.hosts import Lab
from lab.installation import Installation
from lab.waits import wait_for

REJECT_ALL = "host all all all reject"
UNDER_WAY = ("trying", "restarting", "rolling_back")


@pytest.mark.sanitized
@pytest.mark.on_request
def test_a_version_reaches_every_node_and_a_lockout_only_one_standby(lab, servers):
    pg1, _, pg3 = servers
    group = Controllers(lab, agents=True, keeps_journal=False)
    group.start()
    group.apply(*servers)
    group.cli("config", "set", CLUSTER, "work_mem=9MB")
    assert [server.value("SHOW work_mem") for server in servers] == 3 * ["9MB"]
    assert group.run("config", "set", CLUSTER, "--hba", REJECT_ALL).returncode == 1
    outcome = group.status()["settings"]
    assert outcome["state"] == "rolled_back" and outcome["node"] != pg1.name
    assert not any(REJECT_ALL in (server.data / "pg_hba.conf").read_text() for server in servers)
    (pg3.data / "pgregent.conf").write_text("")
    wait_for(lambda: "9MB" in (pg3.data / "pgregent.conf").read_text(), "pg3 has the good version again")
    group.stop()


class Site(Installation):
    """The tests of this file use it one after the other."""

    def config(self, words, expect=0):
        self.wait_healthy(can_fail_over=True)
        return self.machines[0].run(f"pgregent config {words}", expect=expect)

    def show(self, name):
        return [machine.value(f"SHOW {name}") for machine in self.machines]

    def started(self):
        return {machine: machine.value("SELECT pg_postmaster_start_time()") for machine in self.machines}

    def wait_outcome(self):
        def find():
            status = self.machines[0].status()
            return status["leader"] and status["settings"]["state"] not in UNDER_WAY and status["settings"]

        return wait_for(find, "the change has ended", timeout=180, every=0.5)

    @contextlib.contextmanager
    def undisturbed(self):
        """The primary stays, and no transaction fails."""
        primary, client = self.wait_healthy(), self.client()
        yield primary
        client.wait_write()
        client.stop()
        assert not client.failures()
        assert self.wait_healthy() is primary


@pytest.fixture(name="site", scope="module")
def fixture_site():
    with Lab() as lab:
        site = Site(lab)
        yield site
        verdict = site.verdict()
        assert verdict.sound, verdict


def test_a_parameter_that_needs_a_restart_takes_effect_everywhere(site):
    with site.undisturbed():
        site.config("set max_connections=110 --restart")
    assert site.show("max_connections") == 3 * [110]


@pytest.mark.on_request
def test_max_connections_goes_up_and_down(site):
    with site.undisturbed():
        site.config("set max_connections=150 --restart")
        assert site.show("max_connections") == 3 * [150]
        before = site.started()
        site.config("set max_connections=120")
        assert site.started() == before and site.wait_outcome()["state"] == "restart_pending"
        site.config("set max_connections=120 --at +2s")
        wait_for(lambda: site.wait_outcome()["state"] == "applied", "the restart", timeout=180, every=0.5)
        assert site.show("max_connections") == 3 * [120]


@pytest.mark.on_request
def test_a_declared_delay_survives_a_promotion_that_ends_a_query(site):
    name, primary = "max_standby_streaming_delay", site.wait_healthy()
    standby = next(machine for machine in site.machines if machine is not primary)
    standby.run(f"runuser -u postgres -- psql -c \"ALTER SYSTEM SET {name} = '2h'\"")
    assert "setting_would_be_reset" in primary.run("pgregent check --json")
    site.config(f"set {name}=1h")
    primary.run("runuser -u postgres -- psql -c 'CREATE TABLE report ()'")
    wait_for(lambda: standby.value("SELECT count(*) FROM pg_class WHERE relname = 'report'"), "the table is there")
    standby.run("systemd-run --uid postgres psql -c 'TABLE report; SELECT pg_sleep(600)'")
    wait_for(lambda: standby.value("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'"), "a query")
    primary.run("runuser -u postgres -- psql -c 'DROP TABLE report'")
    primary.run(f"pgregent failover --to {standby.name} --yes --wait")
    assert site.wait_healthy() is standby
    assert site.show(name) == 3 * ["1h"]
    assert "setting_would_be_reset" not in primary.run("pgregent check --json")
    with site.undisturbed():
        site.config(f"unset {name}")


def test_shared_buffers_that_cannot_be_allocated(site):
    before, started = site.show("shared_buffers"), site.started()
    with site.undisturbed() as primary:
        assert "shared memory" in site.config("set shared_buffers=4000GB --restart", expect=1)
    assert site.show("shared_buffers") == before and site.started()[primary] == started[primary]
    assert "shared_buffers" not in site.config("get")
    assert "restart_failed" not in site.machines[0].run("pgregent status --json")


@pytest.mark.on_request
def test_a_failed_value_that_no_file_had_before_does_not_restart_the_primary(site):
    started = site.started()
    with site.undisturbed() as primary:
        assert "shared memory" in site.config("set min_dynamic_shared_memory=4000GB --restart", expect=1)
    assert site.started()[primary] == started[primary]
    assert not any(node["pending_restart"] for node in primary.status()["nodes"])


@pytest.mark.on_request
def test_a_version_is_still_on_trial_at_a_later_restart(site):
    with site.undisturbed():
        site.config("set shared_buffers=4000GB")
        assert "shared memory" in site.machines[0].run("pgregent restart main --pending --yes", expect=1)
        wait_for(lambda: site.wait_outcome()["state"] == "rolled_back", "the rollback", every=0.5)
    assert not any("4000GB" in machine.path(f"{machine.etc}/pgregent.conf").read_text() for machine in site.machines)


@pytest.mark.on_request
def test_a_failed_boot_keeps_what_was_in_effect_and_restarts_no_other_server(site):
    rule = "host all former all reject"
    for machine in site.machines:
        machine.sql("ALTER SYSTEM SET shared_buffers = '24MB'")
    with site.undisturbed() as primary:
        standby = site.others(primary)[-1]  # The client uses the PgBouncer of the first machine.
        site.config("set shared_buffers=4000GB")
        site.config(f"set work_mem=11MB --hba '{rule}'")
        started = site.started()
        with site.rebooting(standby):
            pass
        wait_for(lambda: site.wait_outcome()["state"] == "rolled_back", "the rollback", every=0.5)
    assert {machine for machine, time in site.started().items() if time != started[machine]} == {standby}
    declared = site.config("get")
    assert rule in declared and "shared_buffers" not in declared and site.show("work_mem") == 3 * ["11MB"]
    for machine in site.machines:
        assert rule in machine.path(f"{machine.etc}/pg_hba.conf").read_text()
        assert machine.value("SELECT setting FROM pg_file_settings WHERE name = 'shared_buffers'"
                             " ORDER BY seqno DESC LIMIT 1") == "24MB"
    site.machines[0].run("pgregent restart --pending --yes")


@pytest.mark.on_request
def test_a_failed_restart_keeps_the_rules(site):
    rule = "host all all 192.0.2.0/24 reject"
    with site.undisturbed():
        assert "Its rules" in site.config(f"set shared_buffers=4000GB --hba '{rule}' --restart", expect=1)
    for machine in site.machines:
        assert rule in machine.path(f"{machine.etc}/pg_hba.conf").read_text()
    assert "4000GB" not in site.config("get")
    site.config(f"unset --hba '{rule}'")


def test_a_rule_that_rejects_everyone(site):
    with site.undisturbed():
        assert "rejects connection" in site.config(f"set --hba '{REJECT_ALL}'", expect=1)
    assert not any(REJECT_ALL in machine.path(f"{machine.etc}/pg_hba.conf").read_text() for machine in site.machines)


@pytest.mark.parametrize("name", ["shared_preload_libraries", "session_preload_libraries"])
def test_a_missing_library(site, name):
    before = site.started()
    with site.undisturbed():
        assert "auto_explian" in site.config(f"set {name}=auto_explian --restart", expect=3)
    assert site.started() == before


@pytest.mark.on_request
def test_a_rule_by_hand_that_rejects_everyone_stops_a_restart(site):
    files = {machine: machine.path(f"{machine.etc}/pg_hba.conf") for machine in site.machines}
    texts = {machine: path.read_text() for machine, path in files.items()}
    with site.undisturbed():
        for machine, path in files.items():
            path.write_text(f"{REJECT_ALL}\n{texts[machine]}")
        try:
            wait_for(lambda: "hba_refuses_controller" in site.machines[0].run("pgregent status --json"), "a warning",
                     timeout=120, every=1)
            assert "rejects connection" in site.machines[0].run("pgregent restart main --yes", expect=1)
            assert sum(REJECT_ALL not in path.read_text() for path in files.values()) == 1
        finally:
            for machine, path in files.items():
                path.write_text(texts[machine])


@pytest.mark.on_request
def test_a_standby_that_cannot_replay_after_a_failover_is_restarted(site):
    primary = site.wait_healthy()
    raised, other = site.others(primary)
    limit = site.show("max_connections")[0] + 30
    site.config(f"set max_connections={limit}")
    with site.rebooting(raised):
        pass
    site.wait_healthy(can_fail_over=True)
    client = site.client()
    other.run(f"pgregent node drain {other.name} --wait")
    with site.without_power(primary):
        client.wait_write(raised.address)
        other.run(f"pgregent node drain {other.name} --undo")
        wait_for(lambda: other.value("SELECT pg_is_wal_replay_paused()::int"), "replay has stopped", every=0.5)
    wait_for(lambda: other.value("SHOW max_connections") == limit, "it has restarted", timeout=120, every=1)
    client.stop()
    wait_for(lambda: site.wait_outcome()["state"] == "applied", "nothing is pending", every=0.5)


@pytest.mark.on_request
def test_a_limit_is_raised_while_a_drained_host_is_off(site):
    primary = site.wait_healthy(can_fail_over=True)
    away = site.others(primary)[0]
    limit = primary.value("SHOW max_connections") + 10
    with site.without_power(away):
        primary.run(f"pgregent node drain {away.name}")
        wait_for(lambda: "host_down" in primary.run("pgregent status --json"), "the host is missed", every=0.5)
        primary.run(f"pgregent config set max_connections={limit} --restart")
    primary.run(f"pgregent node drain {away.name} --undo")
    wait_for(lambda: away.value("SHOW max_connections") == limit, "it has the limit", timeout=120, every=1)
    site.wait_caught_up()


@pytest.mark.on_request
def test_a_change_meets_a_failover(site):
    """Transactions fail with the primary, as in any failover. None that was acknowledged is lost."""
    old = site.wait_healthy(can_fail_over=True)
    asked, client = site.others(old)[0], site.client()
    with asked.start("pgregent config set max_connections=170 --restart") as command:
        def has_restarted_standbys():
            assert command.poll() is None, command.stdout.read()
            restart = asked.status()["restart"]
            return restart and restart["state"] == "running" and restart["done"] == 2

        wait_for(has_restarted_standbys, "the standbys have restarted", timeout=180, every=0.1)
        with site.without_power(old):
            client.wait_write(other_than=old.address, timeout=120)
        output = command.communicate(timeout=240)[0]
        assert command.returncode == 0, output
    client.stop()
    site.wait_healthy()
    assert site.show("max_connections") == 3 * [170]


def find_leader(machine):
    return json.loads(machine.run("pgregent controller list --output json"))["leader"]


def lead_with(site, failpoint):
    """Returns the machine of a leader that will crash at @failpoint, once."""
    site.allow_sanitized_leader()
    leader = find_leader(site.machines[0])
    machine = next(machine for machine in site.machines if machine.name != leader)
    machine.path("/usr/sbin/pgregentd").unlink()
    shutil.copy(BUILD / "controller/pgregentd", machine.path("/usr/sbin/pgregentd"))  # The package's has no failpoints.
    machine.run(f"systemctl reset-failed pgregentd; systemctl set-environment PGREGENT_FAILPOINT={failpoint}:crash; "
                "systemctl restart pgregentd; systemctl unset-environment PGREGENT_FAILPOINT")
    machine.lead()
    return machine


# The change, and how it ends. A leader that dies before it has stored the change leaves nothing behind.
RELOAD, RESTART, BAD = "work_mem={n}MB", "max_files_per_process=10{n} --restart", f"--hba '{REJECT_ALL}'"
STEPS = [("settings.checked", RELOAD, None), ("settings.trying", RELOAD, "applied"),
         ("settings.tried", RELOAD, "applied"), ("settings.proven", RELOAD, "applied"),
         ("settings.confirmed", RELOAD, "applied"), ("settings.applied", RELOAD, "applied"),
         ("settings.rolling_back", BAD, "rolled_back"), ("settings.rolled_back", BAD, "rolled_back"),
         ("settings.reverted", BAD + " --node {last}", "rolled_back"),
         ("settings.restarting", RESTART, "applied"),
         ("settings.requested", RESTART, "applied"), ("restart.reloaded", RESTART, "applied"),
         ("restart.stopped", RESTART, "applied")]


@pytest.mark.on_request
@pytest.mark.parametrize("number", range(len(STEPS)), ids=[step[0] for step in STEPS])
@pytest.mark.sanitized
@pytest.mark.independent
def test_the_leader_dies_at_each_step(site, number):
    failpoint, change, outcome = STEPS[number]
    with site.undisturbed() as primary:
        change = change.format(n=10 + number, last=site.others(primary)[-1].name)
        leader = lead_with(site, failpoint)
        pid = "systemctl show --property MainPID pgregentd"
        before = leader.run(pid)
        site.config(f"set {change}", expect=None)
        wait_for(lambda: leader.run(pid) != before, "the leader has died", every=0.2)
        site.wait_healthy()
        if outcome is None:
            site.config(f"set {change}")
        assert site.wait_outcome()["state"] == (outcome or "applied")
    if outcome == "rolled_back":
        assert not any(REJECT_ALL in each.path(f"{each.etc}/pg_hba.conf").read_text() for each in site.machines)
    else:
        name, value = change.split()[0].split("=")
        assert list(map(str, site.show(name))) == 3 * [value]
