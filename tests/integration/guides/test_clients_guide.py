"""Runs the commands of docs/clients.md and docs/pooled-route.md. test_drivers.py has their examples of code."""
import pytest

from lab.guides import blocks, check_output, fenced, outputs
from lab.installation import PASSWORD, Installation
from lab.procedures import switch_over

pytestmark = [pytest.mark.on_request, pytest.mark.timeout(600)]


def test_both_routes_lead_to_the_primary_before_and_after_a_switchover(lab):
    site = Installation(lab)
    db1, db2, db3 = site.machines
    direct, pooled = site.client(direct=True), site.client()
    dsn, = fenced("clients.md", "libpq", "")
    variables = f"export PGPASSWORD={PASSWORD} PRIMARY='{dsn.strip()}'\n"
    ask_directly, = blocks("clients.md", "See that it works")
    ask_pooler, = blocks("pooled-route.md", "4. See that it works")
    reconnect, = blocks("pooled-route.md", "After a migration")

    check_output(*outputs("clients.md", "See that it works"), db3.run(variables + ask_directly))
    check_output(*outputs("pooled-route.md", "4. See that it works"), db3.run(variables + ask_pooler))
    for command in (ask_directly, ask_pooler):
        assert db1.address in db3.run(variables + command)
    for machine in site.machines:
        assert "RECONNECT" in machine.run(reconnect)

    switch_over(site, db2)
    for command in (ask_directly, ask_pooler):
        assert db2.address in db3.run(variables + command)
    for client in (direct, pooled):
        client.wait_write(db2.address)
    assert direct.failures() and not pooled.failures()
    assert site.verdict().sound
