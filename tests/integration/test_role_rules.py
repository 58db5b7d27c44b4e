"""Access rules for the primary and for the standbys follow those roles (docs/access.md)."""
import contextlib
import json
import threading
import time

import psycopg2
import pytest

from lab.guides import blocks, check_output, outputs
from lab.installation import PASSWORD, Installation, ask, with_hosts
from lab.waits import wait_for

pytestmark = pytest.mark.on_request

REJECT_REPORT = "pgregent config set --on primary --hba 'host all report all reject'"
REJECT_LOADER = "pgregent config set --on standbys --hba 'host all loader all reject'"


def log_in(site, machine, role, dsn=None):
    """Whether the session is on the "primary" or a "standby", or "refused" by a rule."""
    try:
        return ask(site.application, with_hosts(dsn or site.dsn, [machine]) + f" user={role} target_session_attrs=any",
                   "SELECT CASE WHEN pg_is_in_recovery() THEN 'standby' ELSE 'primary' END")
    except psycopg2.OperationalError as error:
        if "reject" not in str(error):
            raise
        return "refused"


def check_server(site, machine, is_primary):
    assert [log_in(site, machine, role) for role in ("report", "loader")] == (
        ["refused", "primary"] if is_primary else ["standby", "refused"]), machine.name


def check_both_routes(site):
    primary = site.wait_healthy(can_fail_over=True)
    for machine in site.machines:
        check_server(site, machine, machine is primary)
        wait_for(lambda pooler=machine: [
            log_in(site, pooler, role, f"{site.pooled_dsn} dbname={pool}")
            for role in ("report", "loader") for pool in ("app", "app_ro")
        ] == ["refused", "standby", "primary", "refused"], f"the pools of {machine.name} have their servers' rules")
    assert json.loads(primary.run("pgregent config diff --json"))["drift"]["differences"] == []
    wait_for(lambda: primary.status()["problems"] == [], "status has no warning", every=0.5)
    return primary


def create_roles(site):
    for role in "report", "loader":
        site.machines[0].sql(f"CREATE ROLE {role} LOGIN PASSWORD '{PASSWORD}'")


def declare_rules(site):
    create_roles(site)
    site.machines[0].run(f"{REJECT_REPORT} && {REJECT_LOADER}")


@contextlib.contextmanager
def watching_promotion(site, machines):
    """Logs in without a pause. One that begins on the new primary must get its rules; an earlier one may end there."""
    logins, is_over = [], threading.Event()

    def repeat(machine, role):
        while not is_over.is_set():
            began = time.monotonic()
            with contextlib.suppress(psycopg2.OperationalError):
                logins.append((machine, role, began, log_in(site, machine, role), time.monotonic()))

    threads = [threading.Thread(target=repeat, args=(machine, role))
               for machine in machines for role in ("report", "loader")]
    for thread in threads:
        thread.start()
    try:
        yield
        promoted, *_, seen = wait_for(lambda: next((it for it in logins if it[3] == "primary"), None), "a promotion",
                                      site.patience_s)
        wait_for(lambda: len({it[1] for it in logins if it[0] is promoted and it[2] > seen}) == 2, "both roles try")
    finally:
        is_over.set()
        for thread in threads:
            thread.join()
    outcomes = {(role, outcome) for machine, role, began, outcome, _ in logins if machine is promoted and began > seen}
    assert outcomes == {("report", "refused"), ("loader", "primary")}


def test_rules_follow_a_switchover_and_a_failover(lab):
    site = Installation(lab)
    db1, db2, db3 = site.machines
    create_roles(site)
    db1.run("pgregent config set --node db1 --hba 'host all report all reject'")
    warning = db1.run("pgregent switchover --to db2 --dry-run")
    assert '"host all report all reject" on db1' in warning and "--on primary" in warning
    db1.run("pgregent config unset --node db1 --hba 'host all report all reject'")

    declare, = blocks("access.md", "Keep a role off the primary")
    check_output(*outputs("access.md", "Keep a role off the primary"), db1.run(declare))
    db1.run(REJECT_LOADER)
    check_both_routes(site)
    assert "warning" not in db1.run("pgregent switchover --to db2 --dry-run")

    with watching_promotion(site, [db2]):
        site.make_primary(db2)
    check_both_routes(site)
    with watching_promotion(site, [db1, db3]), site.without_power(db2):
        wait_for(lambda: db1.status()["primary"] != "db2", "a failover", site.patience_s, every=0.5)
    assert check_both_routes(site) is not db2


def test_rules_need_no_controller_and_a_start_needs_no_agent(lab):
    site = Installation(lab)
    db1, db2, db3 = site.machines
    declare_rules(site)
    for machine in site.machines:
        machine.run("systemctl stop pgregentd")

    # As after a copy of the primary's file.
    path = db1.value("SHOW hba_file")
    primarys = db1.path(path).read_text()
    with db2.full_disk(), db2.path(path).open("r+") as file:
        file.write(primarys)
        file.flush()
        wait_for(lambda: db2.path(path).read_text() != primarys, "the agent switches the rules back")
    db3.run("systemctl stop pgregent-agent")
    db3.path(path).write_text(primarys)
    db3.run("systemctl restart 'postgresql@*'")
    wait_for(lambda: log_in(site, db3, "report"), "db3 has started")
    for machine in site.machines:
        check_server(site, machine, machine is db1)

    db1.run(f"touch {db1.data}/standby.signal")
    with watching_promotion(site, [db2]):
        db2.sql("SELECT pg_promote()")
    check_server(site, db1, True)


def test_rules_keep_their_order_and_outlast_a_clone(lab):
    site = Installation(lab)
    db1, db2, db3 = site.machines
    declare_rules(site)
    db1.run("pgregent node reclone main db3 --yes --wait")
    check_both_routes(site)

    db1.run("pgregent config set --hba 'host all report,loader all scram-sha-256'")
    db1.run("pgregent config set --node db3 --hba 'host all loader all scram-sha-256'")
    assert [log_in(site, machine, "loader") for machine in site.machines] == ["primary", "refused", "standby"]
    assert log_in(site, db1, "report") == "refused"
    db1.run("pgregent spec >/root/spec.yaml")
    db1.run(REJECT_LOADER.replace(" set ", " unset "))
    for machine in site.machines:
        assert log_in(site, machine, "loader", f"{site.pooled_dsn} dbname=app_ro") == "standby"
    assert "postgresql.standbys.hba" in db1.run("pgregent apply -f /root/spec.yaml --yes")
    assert log_in(site, db2, "loader") == "refused"


def test_harmful_rules_are_refused(lab):
    site = Installation(lab)
    db1, db2, _ = site.machines
    declare_rules(site)
    for role in "primary", "standbys":
        declare = f"pgregent config set --force --on {role} --hba"
        assert "settings.allow" in db1.run(f"{declare} 'host all all all trust'", expect=3)
        assert "nonsense" in db1.run(f"{declare} 'host all all all nonsense'", expect=3)
        for rule in "host all all all reject", "local all all reject":
            assert "rolled back" in db1.run(f"{declare} '{rule}'", expect=1)
    assert "--on primary" in db1.run("pgregent config set --node primary --hba 'host all a all reject'", expect=3)
    for pooler, role, pool, harmless, harmful in ((db1, "report", "app_ro", "primary", "standbys"),
                                                  (db2, "loader", "app", "standbys", "primary")):
        with site.application.network():
            session = psycopg2.connect(with_hosts(site.pooled_dsn, [pooler]), user=role, dbname=pool)
        with contextlib.closing(session):
            rule = "--dry-run --hba 'host app all 10.0.3.0/24 reject'"
            db1.run(f"pgregent config set --on {harmless} {rule}")
            assert f"{role} from" in db1.run(f"pgregent config set --on {harmful} {rule}", expect=3)
    db1.run("pgregent config set --on primary work_mem=8MB", expect=2)
    db1.run("pgregent config set --on db1 --hba 'host all a all reject'", expect=2)
    db1.run("pgregent config set --on primary --hba 'host all pgregent,pgregent_replicator all reject'")
    site.make_primary(db2)
    check_both_routes(site)

    db1.run(f"sed -i '/pgregent roles/d' {db1.value('SHOW hba_file')}")
    assert "no block of rules" in db1.run(REJECT_REPORT.replace("report", "other"), expect=3)


@pytest.mark.needs("release-0.4.0")
def test_rules_for_a_role_wait_for_the_upgrade(lab):
    site = Installation(lab, release="0.4.0")
    db1, db2, db3 = site.machines
    create_roles(site)
    for machine in site.machines:
        machine.upgrade_pgregent()
    db1.run("systemctl restart pgregent-agent")
    assert "the leader is too old" in db1.run(REJECT_REPORT, expect=3)
    db1.run("systemctl restart pgregentd")
    db2.run("systemctl restart pgregentd pgregent-agent")
    site.wait_healthy()
    db1.lead()
    assert "not every controller" in db1.run(REJECT_REPORT, expect=3)
    db3.run("systemctl restart pgregentd")
    wait_for(lambda: json.loads(db1.run("pgregent controller list --json"))["format"] == 6, "the group has format 6")
    assert "the agent of db3 is too old" in db1.run(REJECT_REPORT, expect=3)
    db3.run("systemctl restart pgregent-agent")
    site.wait_healthy(can_fail_over=True)
    db1.run(f"{REJECT_REPORT} && {REJECT_LOADER}")
    site.make_primary(db2)
    for machine in site.machines:
        check_server(site, machine, machine is db2)
