"""Adds a virtual address to a running installation as docs/vip.md says. test_vip.py has the faults."""
import pytest

from lab.client import Client
from lab.guides import blocks, check_output, outputs
from lab.installation import Installation, ask
from lab.procedures import switch_over
from lab.vip import ADDRESS, DSN, wait_holder
from lab.waits import wait_for
from lab.writer import check

pytestmark = [pytest.mark.on_request, pytest.mark.timeout(600)]


def test_address_is_added_unnoticed_and_follows_a_switchover(lab):
    site = Installation(lab)
    db1, db2, db3 = site.machines
    earlier = [site.client(), site.client(direct=True)]
    install, init, join, certify = blocks("vip.md", "Add the address")
    status, = blocks("vip.md", "See that it works")

    def wait_status(machine):
        wait_holder(site, machine)
        return wait_for(lambda: f"{ADDRESS} is on {machine.name}" in (output := db3.run(status)) and output,
                        f"status names {machine.name}", every=0.5)

    for machine in site.machines:
        machine.run(install, "y\n")
    db1.run(init, "y\n")
    for machine in (db2, db3):
        machine.run(join, "y\n")
    db1.run(certify, "y\n")
    check_output(*outputs("vip.md", "See that it works"), wait_status(db1))
    for client in earlier:
        client.wait_write()
        assert not client.failures()

    authority = site.application.directory / "server-ca.crt"
    authority.write_text(db1.path("/etc/pgregent/tls/server-ca.crt").read_text())
    routes = [f"{DSN} port={port} sslmode=verify-full sslrootcert={authority}" for port in (6432, 5432)]
    assert all(ask(site.application, dsn, "SELECT NOT pg_is_in_recovery()") for dsn in routes)
    clients = [Client(site.application, dsn) for dsn in routes]
    for client in clients:
        client.wait_write()
    switch_over(site, db2)
    wait_status(db2)
    for client in clients:
        client.wait_write()
        assert client.failures()  # The move has reset its connection.
    assert {ask(site.application, dsn, "SHOW pgregent.stamp").split("/")[2] for dsn in routes} == {"db2"}
    ledger = [operation for client in clients for operation in client.stop()]
    assert site.verdict().sound and check(ledger, *site.machines).sound
