"""What pgregent leaves in the logs of servers that log every statement."""
import re
import time

import pytest

from lab import postgres
from lab.backups import BackedUp
from lab.installation import PAGE, PASSWORD, Installation
from lab.waits import NotYet, wait_for

EVERYTHING = {"log_statement": "all", "log_min_duration_statement": 0, "log_duration": "on",
              "log_replication_commands": "on"}
PGAUDIT = {"shared_preload_libraries": "pgaudit", "pgaudit.log": "all"}
PASSPHRASE = "a-passphrase-for-the-backups"
ENTRY = re.compile(r"^.* (?:LOG|ERROR):  (?:statement: |AUDIT: |duration: |received replication).*$", re.MULTILINE)
SWITCH = "SELECT pg_catalog.set_config(name, value, false)"


def page_with(settings):
    """The quick start on a server that has these from before `init`. The standbys get them with their clones."""
    lines = [f"echo \"{name} = '{value}'\" >>$(echo /var/lib/postgresql/*/main)/postgresql.auto.conf"
             for name, value in settings.items()]
    lines += ["systemctl restart postgresql@$(ls /etc/postgresql)-main"]
    before = "".join(f"    {line}\n" for line in lines)
    return re.sub("    pgregent init.*", lambda init: f"{before}{init[0]} 2>&1 | tee /root/plan", PAGE, count=1)


def log(machine):
    return machine.path(machine._log).read_text()


def check_idle_logs(site, seconds):
    """A session may log the statement with which it becomes quiet, and nothing after that."""
    before = [len(log(machine)) for machine in site.machines]
    time.sleep(seconds)  # The time to watch.
    written = [log(machine)[start:] for machine, start in zip(site.machines, before)]
    print("MB a day:", [round(len(text) / seconds * 86400 / 1e6, 1) for text in written])
    noise = [entry[:300] for text in written for entry in ENTRY.findall(text) if SWITCH not in entry]
    if noise or max(map(len, written)) > 1000 * seconds:
        raise NotYet(f"{list(map(len, written))} bytes, with:\n" + "\n".join(noise[:60]))
    return True


def wait_idle_logs(site, seconds, timeout=40):
    wait_for(lambda: check_idle_logs(site, seconds), "nothing but idle logs", timeout)


def check_logged(machine, prefixes, *statements, start=0):
    for prefix in prefixes:
        for statement in statements:
            assert re.search(f"{prefix}.*{statement}", log(machine)[start:]), f"{machine.name}: {prefix} {statement}"


def secrets(site):
    return {line.split(":")[-1] for machine in site.machines
            for line in machine.run("cat /etc/pgregent/*pgpass").splitlines() if line.count(":") >= 4}


def check_no_secrets(site, known):
    for machine in site.machines:
        text = machine.run("journalctl --quiet; find /var/log -path '/var/log/p*' -type f | xargs cat")
        assert not re.findall(r".{0,200}SCRAM-SHA-256\$\d", text)
        assert not [secret for secret in {*known, *secrets(site), PASSWORD, PASSPHRASE} if secret in text]


def check_init(site, prefixes):
    db1 = site.machines[0]
    plan = " ".join(db1.run("cat /root/plan").split())
    assert "Exempt pgregent's probes" in plan
    assert ("pgregent.collation_version" in plan) == (int(site.version) < 15)
    check_logged(db1, prefixes, "GRANT EXECUTE", "ALTER ROLE pgregent_probe IN DATABASE postgres SET pgaudit.log",
                 "ALTER SYSTEM SET synchronous_standby_names", "pg_create_physical_replication_slot")
    check_logged(db1, ["pgregent: "], "CREATE ROLE pgregent PASSWORD <REDACTED>")


@pytest.mark.own_version
def test_changes_are_audited_but_neither_probes_nor_secrets(lab):
    site = Installation(lab, page=page_with(EVERYTHING | PGAUDIT), version=postgres.version())
    db1, db2, _ = site.machines
    known, prefixes = secrets(site), ["statement: ", "AUDIT: "]
    check_init(site, prefixes)
    db1.run("pgregent rotate passwords")
    check_logged(db1, ["pgregent: "], "ALTER ROLE pgregent_replicator PASSWORD <REDACTED>")
    wait_idle_logs(site, 6)
    start = len(log(db2))
    site.switch_over(db2)  # In sessions that have just been quiet.
    check_logged(db2, prefixes, r"pg_promote\(false", "ALTER SYSTEM SET synchronous_standby_names", start=start)
    check_no_secrets(site, known)


@pytest.mark.on_request
@pytest.mark.versions
def test_the_same_without_pgaudit_through_backups_a_failed_rotation_and_a_failover(lab):
    site = BackedUp(lab, page=page_with(EVERYTHING))
    db1, db2, db3 = site.machines
    known = secrets(site)
    check_init(site, ["statement: "])
    site.cli(f"backup setup {site.repo(repo1_cipher_pass=PASSPHRASE)} --yes")
    site.cli("config set work_mem=5MB")
    check_logged(db3, ["LOG: "], 'parameter "work_mem" changed to "5MB"')

    holder = db1.start(f"{db1._psql()} -c 'BEGIN; ALTER ROLE pgregent_probe LOGIN; SELECT pg_sleep(600)'")
    sleepers = "FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
    wait_for(lambda: db1.value(f"SELECT pid {sleepers}"), "the role is locked")
    rotation = db1.start("pgregent rotate passwords")
    wait_for(lambda: "due to lock timeout" in log(db1), "the statement with the verifiers fails", 60, every=0.3)
    db1.sql(f"SELECT pg_terminate_backend(pid) {sleepers}")
    holder.communicate()
    output = rotation.communicate()[0]
    assert rotation.returncode == 0, output
    wait_idle_logs(site, 32, timeout=100)  # Long enough for the slowest periodic checks.

    starts = {machine: len(log(machine)) for machine in (db2, db3)}
    with site.without_power(db1):
        primary = wait_for(lambda: next((each for each in starts if each.value("SELECT pg_is_in_recovery()") == "f"),
                                        None), "a failover", 60, every=0.3)
    check_logged(primary, ["statement: "], r"pg_promote\(false", start=starts[primary])
    for machine, start in starts.items():
        check_logged(machine, ["statement: "], "ALTER SYSTEM SET primary_conninfo", start=start)
    check_no_secrets(site, known)


@pytest.mark.on_request
@pytest.mark.own_version
@pytest.mark.needs("release-0.4.0")
def test_an_upgraded_cluster_becomes_quiet_and_an_operator_can_take_that_back(lab):
    site = Installation(lab, release="0.4.0", page=page_with({"log_statement": "all"} | PGAUDIT),
                        version=postgres.version())
    db1 = site.machines[0]
    for machine in site.machines:
        machine.upgrade_pgregent()
        machine.run("systemctl restart pgregentd")
    for machine in reversed(site.machines):  # The privileges come last, when all other sessions are open.
        machine.run("systemctl restart pgregent-agent")
    assert site.wait_healthy(can_fail_over=True) is db1
    wait_idle_logs(site, 12, timeout=90)
    check_logged(db1, ["statement: ", "AUDIT: "], "GRANT SET ON PARAMETER log_statement TO pgregent;")

    db1.sql("REVOKE SET ON PARAMETER log_statement FROM pgregent")
    start = len(log(db1))
    for machine in site.machines:
        machine.run("systemctl restart pgregentd pgregent-agent")
    site.wait_healthy(can_fail_over=True)
    wait_for(lambda: "pgregent.exempted" in log(db1)[start:], "the agent has looked at the privileges")
    assert re.search("pgregent@postgres LOG:  statement: EXECUTE", log(db1)[start:])
    assert db1.value("SELECT has_parameter_privilege('pgregent', 'log_statement', 'SET')") == "f"
    assert "permission denied" not in log(db1)
