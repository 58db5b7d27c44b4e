"""Hosts whose OpenSSL refuses MD5 (docs/reference/security.md), and what is said when PgBouncer's lists are stale."""
import re

import psycopg2
import pytest

from lab.fips import FipsMachine
from lab.installation import Installation, ask, with_hosts
from lab.waits import CommandFailed, wait_for

pytestmark = pytest.mark.on_request


def find_admitting(site, login):
    """The names of the hosts whose PgBouncer accepts @login."""
    def admits(machine):
        try:
            return ask(site.application, f"{with_hosts(site.pooled_dsn, [machine])} {login}", "SELECT true")
        except psycopg2.OperationalError:
            return False

    return [machine.name for machine in site.machines if admits(machine)]


def wait_admitted(site, login, names=("db1", "db2", "db3")):
    wait_for(lambda: find_admitting(site, login) == list(names), f"{login} works on {names}", every=0.5)


def find_stale(site):
    """The nodes that `status` names, by reason code, and those that the leader's metric names."""
    problems = {(problem["reason_code"], problem["subject"]) for problem in site.machines[0].status()["problems"]
                if problem["reason_code"] in ("pool_lists_stale", "agent_unreachable")}
    metrics = site.machines[0].run("curl --silent --fail --cacert /etc/pgregent/tls/ca.crt " + " ".join(
        f"https://{machine.address}:7432/metrics" for machine in site.machines))
    return problems, set(re.findall(r'^pgregent_pooler_lists_stale\{.*node="(\w+)".* 1$', metrics, re.MULTILINE))


def wait_stale(site, *names, code="pool_lists_stale"):
    wait_for(lambda: find_stale(site) == ({(code, name) for name in names}, set(names)), f"{names} are stale", 60,
             every=1)


def test_roles_and_rules_reach_pgbouncer_without_md5(lab):
    site = Installation(lab, machine_type=FipsMachine)
    db1, db2, _ = site.machines
    for machine in site.machines:
        assert "unsupported" in machine.run("openssl md5 /dev/null", expect=1)
        sign = "python3 -c 'import hmac; hmac.digest(bytes({}), bytes(), \"sha256\")'"
        machine.run(sign.format(14))
        machine.run(sign.format(13), expect=1)
        if int(site.version) >= 14:  # Earlier releases have an MD5 of their own.
            with pytest.raises(CommandFailed, match="MD5"):
                machine.sql("SELECT md5('')")

    db1.sql("CREATE ROLE reports LOGIN PASSWORD 'first'; ALTER ROLE app PASSWORD 'second'")
    wait_admitted(site, "user=reports password=first")
    wait_admitted(site, "password=second")
    assert find_admitting(site, "") == []

    db1.run("pgregent config set --hba 'host all reports all reject'")
    wait_admitted(site, "user=reports password=first", ())

    db1.run("pgregent switchover main --to db2 --yes --wait")
    db2.sql("ALTER ROLE app PASSWORD 'correct-horse'")
    wait_admitted(site, "")
    assert site.wait_healthy(can_fail_over=True) is db2
    assert find_stale(site) == (set(), set())


def test_keys_and_passwords_are_rotated_without_md5(lab):
    site = Installation(lab, machine_type=FipsMachine)
    client = site.client()
    site.machines[0].run("pgregent rotate certificates; pgregent rotate passwords --yes")
    with site.without_power(site.machines[0]):
        client.wait_write(other_than=site.machines[0].address)
    site.wait_healthy(can_fail_over=True)
    assert site.verdict().sound


def test_status_and_metric_name_each_pgbouncer_with_stale_lists(lab):
    site = Installation(lab)
    db1, db2, db3 = site.machines
    users = db2.run("sed -n 's/^auth_file *= *//p' /etc/pgbouncer/pgbouncer.ini | tail -1").strip()

    # A file that cannot be written, and a reload that cannot be made.
    db2.run(f"chattr +i {users}")
    db3.run("cp /etc/pgbouncer/pgbouncer.ini /root; echo 'no_such_setting = 1' >>/etc/pgbouncer/pgbouncer.ini")
    db1.sql("CREATE ROLE reports LOGIN PASSWORD 'first'")
    wait_stale(site, "db2", "db3")
    assert find_admitting(site, "user=reports password=first") == ["db1"]
    print(output := db1.run("pgregent status"))
    assert users in output and "until you correct" in output
    db2.run(f"chattr -i {users}")
    db3.run("cat /root/pgbouncer.ini >/etc/pgbouncer/pgbouncer.ini")
    wait_stale(site)
    assert find_admitting(site, "user=reports password=first") == ["db1", "db2", "db3"]

    # A query that fails.
    db1.sql("ALTER FUNCTION pg_hba_file_rules() RENAME TO gone")
    wait_stale(site, "db1", "db2", "db3")
    db1.sql("ALTER FUNCTION gone() RENAME TO pg_hba_file_rules")
    wait_stale(site)

    # No error at all: the agent waits for the hook's lock.
    holder = db2.start("exec flock /etc/pgbouncer/pgregent sh -c 'echo locked; read line'")
    assert holder.stdout.readline() == "locked\n"
    db1.sql("DROP ROLE reports")
    wait_stale(site, "db2")
    holder.communicate("\n")
    wait_stale(site)

    # An agent that has forgotten the loaded rules, as after a reboot, while the file does not show them.
    db1.run(f"echo nonsense >>{db1.etc}/pg_hba.conf")
    db2.run("rm /run/pgregent-agent/loaded-rules; systemctl restart pgregent-agent")
    wait_stale(site, "db2")
    db1.run(f"sed -i /^nonsense/d {db1.etc}/pg_hba.conf; systemctl reload {db1.unit}")
    wait_stale(site)

    db3.run("systemctl stop pgregent-agent")
    wait_stale(site, "db3", code="agent_unreachable")
