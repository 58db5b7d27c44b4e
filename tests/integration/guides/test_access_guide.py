"""Runs docs/access.md as it is written, and tries each rule on both ports, while clients write."""
import contextlib

import psycopg2
import pytest

from lab.guides import blocks, check_output, fenced, outputs
from lab.installation import DSN, PASSWORD, POOLED_DSN, Installation, ask
from lab.waits import wait_for

pytestmark = [pytest.mark.on_request, pytest.mark.timeout(600)]


def refusal(host, dsn):
    with pytest.raises(psycopg2.OperationalError, match="reject|no pg_hba") as caught:
        ask(host, dsn, "SELECT 1")
    return str(caught.value)


def is_ended(connection):
    try:
        connection.cursor().execute("SELECT 1")
    except psycopg2.Error:
        return True
    return False


def test_rules_apply_to_both_ports(lab):
    site = Installation(lab)
    db1, db2, _ = site.machines
    clients = [site.client(direct=True), site.client()]
    routes = (DSN, POOLED_DSN, f"{POOLED_DSN} dbname=app_ro")
    admit, = blocks("access.md", "Admit an application")
    shut_out, = blocks("access.md", "Shut a role out")
    edit, = blocks("access.md", "Write an allow-list")
    show, = blocks("access.md", "See what is in force")

    db1.sql(f"CREATE ROLE former LOGIN PASSWORD '{PASSWORD}'")
    with contextlib.ExitStack() as stack:
        sessions = []
        for dsn in (DSN, POOLED_DSN):
            wait_for(lambda route=dsn: ask(site.application, f"{route} user=former", "SELECT 1"), "former is admitted")
            with site.application.network():
                sessions.append(stack.enter_context(contextlib.closing(psycopg2.connect(dsn, user="former"))))
            sessions[-1].autocommit = True
        db2.run(shut_out)
        for dsn in routes:
            refusal(site.application, f"{dsn} user=former")
        assert not is_ended(sessions[0])
        db1.sql(*fenced("access.md", "Shut a role out", "sql"))
        for session in sessions:
            wait_for(lambda it=session: is_ended(it), "the session of former has ended", every=0.2)

    # The lab's hosts share a subnet with every client, so only the allow-list keeps this one out.
    newcomer = lab.host("newcomer", "10.1.0.5")
    db2.path("/root/edited.yaml").write_text(*fenced("access.md", "Write an allow-list", "yaml"))
    db2.run(f"export EDITOR='cp /root/edited.yaml'\n{edit}")
    check_output(*outputs("access.md", "See what is in force"), db2.run(show))
    for dsn in routes:
        refusal(newcomer, dsn)
        assert ask(site.application, dsn, "SELECT 1")
    check_output(*outputs("access.md", "Admit an application"), db2.run(admit))
    for dsn in routes:
        assert ask(newcomer, dsn, "SELECT 1")
    db2.run(admit.replace("config set", "config unset"))
    for dsn in routes:
        refusal(newcomer, dsn)

    site.wait_healthy(can_fail_over=True)
    for client in clients:
        client.wait_write()
        assert not client.failures()
    assert site.verdict().sound
