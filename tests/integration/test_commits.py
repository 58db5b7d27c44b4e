"""No commit is lost that an application saw succeed: with a query timeout, or through a subscription."""
import functools
import json
import re

import psycopg2
import pytest

from lab.impatient import ImpatientClient
from lab.installation import Installation, ask, with_hosts
from lab.machines import Machine
from lab.waits import wait_for

COPY = "/var/lib/pgregent-agent/pgregent_nocancel.so"
PACKAGED = "/usr/lib/pgregent/pgregent_nocancel.so"


def wait_libraries(machines, *names):
    def has_them(machine):
        value = machine.value("SELECT '=' || current_setting('session_preload_libraries')")
        return tuple(re.findall(r'(\w+)(?:\.so")?(?:,|$)', value)) == names

    for machine in machines:
        wait_for(functools.partial(has_them, machine), f"{machine.name} preloads {names}", every=0.2)


def lost_in_last_failover(machine):
    return re.findall(r"acknowledged commits lost: (.*)", machine.run("pgregent history"))[-1]


def test_clients_with_a_query_timeout_and_a_subscription_lose_nothing_on_a_cut_off_primary(lab):
    site = Installation(lab)
    db1, db2, _ = site.machines
    source = Machine(lab, "source", "10.0.3.5", site.version)
    source.run(f"echo 'host all postgres 10.0.0.0/24 trust' >>{source.etc}/pg_hba.conf;"
               f"cat >>{source.etc}/postgresql.conf; systemctl restart {source.unit}",
               "wal_level = logical\nlisten_addresses = '*'\n")
    source.sql("CREATE TABLE orders (id int); CREATE PUBLICATION orders FOR TABLE orders;"
               " CREATE PUBLICATION nothing")
    subscribe = f"CONNECTION 'host={source.address} dbname=postgres' PUBLICATION"
    db1.sql(f"""CREATE TABLE orders (id int); CREATE SUBSCRIPTION "Orders'" {subscribe} orders
        WITH (copy_data = false, slot_name = orders);
        CREATE SUBSCRIPTION quick {subscribe} nothing WITH (synchronous_commit = local)""", "app")
    wait_for(lambda: db1.sql("SELECT subsynccommit FROM pg_subscription ORDER BY subname") == [("on",), ("local",)],
             "the subscription is synchronous", every=0.2)
    clients = [site.client(direct=is_direct, kind=ImpatientClient) for is_direct in (False, True)]

    def replicate(*numbers):
        source.sql(";".join(f"INSERT INTO orders VALUES ({number})" for number in numbers))
        wait_for(lambda: db2.value("SELECT count(*) FROM orders", "app") == numbers[-1], "db2 has every row", 30,
                 every=0.5)

    replicate(1)
    with site.cut_off(db1):
        replicate(2, 3)  # Unless its barrier ends the connection, db1 keeps the publisher's slot.
        for client in clients:
            client.wait_write(other_than=db1.address)
        assert lost_in_last_failover(db2) == "none"
    assert site.wait_healthy() is not db1
    assert ask(site.application, with_hosts(site.dsn, [db1]) + " target_session_attrs=any", "SELECT true")
    verdict = site.verdict()
    assert verdict.sound and not verdict.warnings, verdict


@pytest.mark.on_request
def test_without_the_library_check_and_history_tell_the_risk_and_one_command_ends_it(lab):
    site = Installation(lab)
    db1, db2, _ = site.machines
    assert "nocancel" not in db1.run("pgregent check")
    assert "on or off" in db1.run("pgregent config set pgregent_nocancel.enabled=maybe 2>&1", expect=None)
    db1.run("pgregent config set pgregent_nocancel.enabled=off session_preload_libraries=auto_explain")
    wait_libraries(site.machines, "auto_explain")
    assert "pgregent_nocancel is off" in db1.run("pgregent check", expect=None)
    client = site.client(direct=True, kind=ImpatientClient)
    with site.cut_off(db1):
        client.wait_write(other_than=db1.address)
        assert lost_in_last_failover(db2).startswith("possibly some (sessions without pgregent_nocancel")
    assert site.verdict().lost
    report, = wait_for(lambda: site.history()[-1]["discarded"], "db1 reports its commits", every=0.5)
    assert db1.path(report["wal_directory"]).is_dir() and "cancelled its wait" in report["summary"]

    with site.application.network():
        older = psycopg2.connect(site.dsn)
    db1.run("pgregent config set pgregent_nocancel.enabled=on")
    wait_libraries(site.machines, "pgregent_nocancel", "auto_explain")
    wait_for(lambda: " 1 session began before" in db1.run("pgregent check", expect=None),
             "PgBouncer has renewed its connections", every=0.5)
    older.close()
    shown = db1.run("pgregent check; pgregent status; pgregent config diff", expect=None)
    assert not re.search("nocancel|session_preload", shown)


@pytest.mark.on_request
def test_a_missing_or_unfitting_library_keeps_no_client_out_and_weakens_no_fence(lab):
    site = Installation(lab)
    db1, db2, db3 = site.machines
    db1.run(f"rm {COPY}")
    wait_for(db1.path(COPY).exists, "the agent copies it again")
    db1.run(f"echo junk >{PACKAGED}; systemctl restart pgregent-agent")
    db2.run(f"mv {PACKAGED} /root; echo junk >{PACKAGED}; rm {COPY}")
    db3.run(f"systemctl stop pgregent-agent; rm {COPY.removesuffix('so')}*; systemctl restart {db3.unit}")
    wait_libraries([db1], "pgregent_nocancel")
    wait_libraries([db2, db3])
    for machine in site.machines:
        assert ask(site.application, with_hosts(site.dsn, [machine]) + " target_session_attrs=any", "SELECT true")
    assert "db2: pgregent_nocancel cannot be loaded" in db1.run("pgregent check", expect=None)
    db2.run(f"mv /root/pgregent_nocancel.so {PACKAGED}")
    db3.run("systemctl start pgregent-agent")
    wait_libraries(site.machines, "pgregent_nocancel")

    db1.run("pgregent node fence main db3 --yes")
    wait_for(lambda: "pgregent_fenced" in db3.run(f"cat {db3.data}/postgresql.auto.conf"), "db3 is fenced")
    db3.run("systemctl restart pgregent-agent")
    wait_for(lambda: "pgregent_fenced" in db3.run("runuser -u postgres -- psql -c SELECT 2>&1", expect=None),
             "db3 refuses new sessions")
    assert json.loads(db1.run("pgregent history --output json")) == []
