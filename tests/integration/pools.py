"""Checks of the users and databases that the agents keep for PgBouncer. They share the labs of other tests."""
import re
import select

import psycopg2
import pytest

from lab.installation import PASSWORD, POOLED_DSN, ask
from lab.waits import NotYet, wait_for

LONG = "x" * 63
ODD = 'café "1"; a=b'


def login(site, machine, user="app", database="app", password=PASSWORD):
    """(user, database, whether it is a standby), or the error."""
    dsn = psycopg2.extensions.make_dsn(POOLED_DSN, host=machine.address, user=user, dbname=database, password=password)
    try:
        return tuple(ask(site.application, dsn,
                         "SELECT ARRAY[current_user::text, current_database(), pg_is_in_recovery()::text]"))
    except psycopg2.OperationalError as error:
        return str(error)


def wait_login(site, wanted, *arguments):
    """Through every pooler. @wanted is the result of login(), or a part of its error."""
    def look():
        for machine in site.machines:
            found = login(site, machine, *arguments)
            if found != wanted and not (isinstance(wanted, str) and wanted in found):
                raise NotYet(f"{machine.name}: {found}")
        return True
    wait_for(look, f"a login with {arguments} gives {wanted}", every=0.2)


def run_each(primary, *statements):
    primary.sql("SET password_encryption = 'scram-sha-256'; " + "; ".join(statements))


def check_changes_reach_every_pooler(site, primary):
    """Also that of a standby whose replay stands still."""
    lagging = site.others(primary)[0]
    lagging.run("""echo '"own" "secret"' >>/etc/pgbouncer/userlist.txt""")
    leaving = ["dropped", "expired", "renamed", "locked", "member", "runner"]
    odd_role = ODD.replace('"', '""')
    run_each(primary, *(f"CREATE ROLE \"{name}\" LOGIN PASSWORD '{PASSWORD}'"
                        for name in (*leaving, odd_role, "line\nbreak", "changed")),
             *(f'CREATE DATABASE "{name}"'
               for name in ("it's", "a\nb", "pgbouncer", "*", odd_role, LONG, "shop", "shop_ro")))
    wait_login(site, ("changed", "shop_ro", "false"), "changed", "shop_ro")
    wait_login(site, ("changed", "shop_ro", "true"), "changed", "shop_ro_ro")
    wait_login(site, (ODD, "app", "true"), ODD, "app_ro")
    wait_login(site, ("member", LONG, "false"), "member", LONG)
    for name in (ODD, "it's"):
        wait_login(site, ("app", name, "false"), "app", name)

    lagging.sql("SELECT pg_wal_replay_pause()")
    run_each(primary, "DROP ROLE dropped", "ALTER ROLE expired VALID UNTIL '2000-01-01'",
             "ALTER ROLE renamed RENAME TO new_name", "ALTER ROLE locked NOLOGIN",
             "CREATE ROLE admins IN ROLE postgres", "GRANT admins TO member", "ALTER ROLE changed PASSWORD 'other'",
             "GRANT pg_execute_server_program TO runner")
    wait_login(site, ("changed", "app", "false"), "changed", "app", "other")
    for name in (*leaving, "changed"):
        wait_login(site, "authentication failed", name)
    lagging.sql("SELECT pg_wal_replay_resume()")
    users = lagging.path("/etc/pgbouncer/userlist.txt").read_text()
    assert '"own" "secret"' in users
    assert re.search(r'^"expired" "[^"]*AAA="$', users, re.MULTILINE), "it stays barred while `trust` would admit it"

    # PgBouncer remembers a name that `*` has served, so that entry has to be gone first.
    run_each(primary, *(f'DROP DATABASE "{name}"' for name in ("it's", "a\nb", "pgbouncer", "*", odd_role, LONG)),
             "ALTER ROLE locked LOGIN")
    wait_login(site, ("locked", "shop", "false"), "locked", "shop")  # Each pooler now has an idle connection to it.
    primary.sql("DROP DATABASE shop")
    for name in ("shop", "template1", "mistyped"):
        wait_login(site, f"no such database: {name}", "app", name)


def check_a_password_that_is_set_again_strands_no_client(site, primary):
    """The new verifier has another salt, so PgBouncer can no longer log in for a client that it has admitted."""
    run_each(primary, f"CREATE ROLE steady LOGIN PASSWORD '{PASSWORD}'", "CREATE TABLE marks (id int)",
             "GRANT ALL ON marks TO steady")
    wait_login(site, ("steady", "postgres", "false"), "steady", "postgres")
    dsn = f"{POOLED_DSN} host={primary.address} user=steady dbname=postgres"
    with site.application.network():
        connection = psycopg2.connect(dsn)
    connection.autocommit = True
    run_each(primary, f"ALTER ROLE steady PASSWORD '{PASSWORD}'", f"CREATE ROLE witness LOGIN PASSWORD '{PASSWORD}'")
    wait_login(site, ("witness", "app", "false"), "witness")
    wait_for(lambda: select.select([connection], [], [], 0)[0], "the client is disconnected", every=0.3)
    with pytest.raises(psycopg2.OperationalError):
        connection.cursor().execute("INSERT INTO marks VALUES (1)")
    assert "pools.evicted" in primary.run("journalctl -u pgregent-agent")
    count = "SELECT ARRAY[count(*)] FROM marks"
    assert wait_for(lambda: ask(site.application, dsn, count), "a new login heals the pool", every=0.2) == [0]


def check_a_misspelt_setting_is_not_loaded(site, primary):
    """A reload would reset all settings behind it, TLS among them."""
    primary.run("sed -i '/^# BEGIN pgregent settings/a max_client_con = 500' /etc/pgbouncer/pgbouncer.ini")
    run_each(primary, f"CREATE ROLE patient LOGIN PASSWORD '{PASSWORD}'")
    wait_for(lambda: "max_client_con" in primary.run("journalctl -u pgregent-agent"), "the agent names it", every=0.3)
    assert ask(site.application, f"{POOLED_DSN} host={primary.address} sslmode=require", "SELECT 1") == 1
    primary.run("sed -i '/^max_client_con =/d' /etc/pgbouncer/pgbouncer.ini")
    wait_login(site, ("patient", "app", "false"), "patient")


def check_nothing_is_in_the_databases(primary):
    def look():
        return not any(primary.sql("SELECT 1 FROM pg_namespace WHERE nspname ~ 'pgregent'", database)
                       for database in ("app", "postgres", "template1"))
    wait_for(look, "no schema of pgregent's", every=0.5)
    primary.run("cd /; runuser -u postgres -- pg_dump --create app >/tmp/dump; ! grep -i pgregent /tmp/dump")
