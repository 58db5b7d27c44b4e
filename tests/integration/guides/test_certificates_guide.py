"""Types docs/certificates.md on a real installation, while clients write on both routes."""
import pytest

from lab.company import NAME, Company, copy_own_root, served, verifies
from lab.guides import adapt, blocks, check_output, outputs
from lab.installation import Installation
from lab.waits import wait_for


@pytest.mark.on_request
def test_certificates_guide(lab):
    site = Installation(lab)
    db1, db2, _ = site.machines
    clients, company, own = (site.client(), site.client(direct=True)), Company(site), copy_own_root(site)

    db1.run(*blocks("certificates.md", "Add DNS names"))
    assert verifies(site, db2, own, f"db2.{NAME}") == [True, True]

    install, move = blocks("certificates.md", "Move to your company's CA")
    for machine in site.machines:
        company.install(machine, stem="issued")
        machine.run(f"mv /etc/ssl/issued.crt db.crt; mv /etc/ssl/issued.key db.key\n{install}")
    check_output(*outputs("certificates.md", "Move to your company's CA"), db1.run(move))
    assert verifies(site, db2, company.root) == [True, True]

    serial = company.install(db2)
    db2.run(adapt(*blocks("certificates.md", "Renew your certificates"), {"postgresql@18-main": db2.unit}))
    wait_for(lambda: served(db2) == {serial}, "the renewed certificate is presented")

    assert verifies(site, db2, db1.path("/etc/pgregent/tls/server-ca.crt")) == [True, True]
    db1.run(*blocks("certificates.md", "Move back to pgregent's CA"))
    assert verifies(site, db2, own) == [True, True]
    for client in clients:
        client.wait_write()
        assert client.failures() == []
