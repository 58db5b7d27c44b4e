"""Types docs/rotation.md on a real installation, while clients write on both routes."""
import pytest

from lab.guides import blocks, check_output, outputs
from lab.installation import Installation

OWN_ROLES = {"pgregent", "pgregent_replicator", "pgregent_probe"}


def verifiers(machine):
    return {row for row, in machine.sql("SELECT rolname || ' ' || rolpassword FROM pg_authid WHERE rolpassword <> ''")}


def certificates(site):
    return {machine.path(f"/etc/pgregent/tls/{name}.crt").read_text() for machine in site.machines
            for name in ("controller", "agent", "operator", "server")}


@pytest.mark.on_request
def test_rotation_guide(lab):
    site = Installation(lab)
    db1, db2, _ = site.machines
    clients = site.client(), site.client(direct=True)

    before = verifiers(db1)
    [passwords] = blocks("rotation.md", "Passwords")
    check_output(*outputs("rotation.md", "Passwords"), db2.run(passwords))
    assert {row.split()[0] for row in verifiers(db1) - before} == OWN_ROLES

    before = certificates(site)
    rotate, dates = blocks("rotation.md", "Certificates")
    check_output(*outputs("rotation.md", "Certificates"), db1.run(rotate))
    assert not certificates(site) & before
    began, ends = (int(line.split()[-2]) for line in db2.run(dates).splitlines())
    assert ends - began in (9, 10)  # Leap days can move the end across New Year.

    on_the_ca, on_the_host = blocks("rotation.md", "If a renewal fails")
    assert "pgregent-rotation" in db1.run(on_the_ca)
    assert "pgregent-certificates@" in db2.run(on_the_host)

    site.wait_healthy(can_fail_over=True)
    for client in clients:
        client.wait_write()
        assert client.failures() == []
    site.make_primary(db2)
    assert site.verdict().sound
