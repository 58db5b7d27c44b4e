"""Installs a bundle's certificates and replaces the group's CA on real hosts, as docs/reference/security.md says."""
import pytest

from lab.guides import blocks
from lab.installation import TOKEN, Installation, ask
from lab.machines import Machine
from lab.waits import wait_for


def renew(site, machines):
    """Each step on all @machines before the next."""
    def here(script, machine):
        script = script.replace("db2", machine.name).replace("10.0.0.12", machine.address)
        return script.replace("15-main", f"{site.version}-main")

    first = site.machines[0]
    write, install, reload, verify = blocks("reference/security.md", "Install certificates from a bundle")
    for machine in machines:
        first.run(here(write, machine))
        bundle = f"/root/{machine.name}.json"
        if machine is not first:
            machine.run(f"umask 077; cat >{bundle}", first.run(f"cat {bundle}; rm {bundle}"))
    for script in (install, reload):
        for machine in machines:
            machine.run(here(script, machine))
    for machine in machines:
        wait_for(lambda it=machine: it.run(here(verify, it)), f"the check passes on {machine.name}", every=1)


def served_certificates(machine):
    """Those that the API, the agent, PostgreSQL and PgBouncer present."""
    return [machine.run(f"openssl s_client -connect {machine.address}:{port} {options} </dev/null 2>/dev/null"
                        " | openssl x509")
            for port, options in ((7432, ""), (7433, "-alpn pgregent-agent/1"), (5432, "-starttls postgres"),
                                  (6432, "-starttls postgres"))]


def stored_certificates(machine):
    return [machine.run(f"openssl x509 -in /etc/pgregent/tls/{name}.crt")
            for name in ("controller", "agent", "server", "server")]


@pytest.mark.on_request
def test_certificates_are_renewed_and_the_ca_is_replaced_while_a_client_writes(lab):
    site = Installation(lab)
    db1, db2, db3 = site.machines
    client = site.client(pooler=db2)

    before = stored_certificates(db2)
    renew(site, [db2])
    assert not set(before) & set(stored_certificates(db2))
    assert served_certificates(db2) == stored_certificates(db2)

    db3.run("cp -a /etc/pgregent/tls /root/stolen")
    [replace] = blocks("reference/security.md", "Replace a stolen key")
    db1.run(replace)
    renew(site, site.machines)
    site.wait_healthy(can_fail_over=True)
    db3.run("pgregent status --cert /root/stolen/operator.crt --key /root/stolen/operator.key", expect=4)
    assert not client.failures()

    site.make_primary(db3)
    assert site.verdict().sound


@pytest.mark.on_request
def test_a_host_joins_after_the_only_copy_of_the_ca_was_lost(lab):
    site = Installation(lab)
    db1, db2, db3 = site.machines
    client = site.client(pooler=db2)
    db1.power_off()
    resumed = client.wait_write(other_than=db1.address).end
    wait_for(lambda: not db2.status()["busy"], "the failover is over", every=0.5)
    db2.run("pgregent node remove db1 --yes")
    site.machines = [db2, db3]
    assert "replace-a-lost-ca" in db2.run("pgregent invite", expect=3)

    create, rotate = blocks("reference/security.md", "Replace a lost CA")
    db2.run(create)
    roots = lab.directory / "roots.crt"
    roots.write_text(db2.run("cat /etc/pgregent/ca/server/ca.crt"))
    renew(site, site.machines)
    db2.run(rotate)
    db2.run("systemctl is-active pgregent-rotation")

    db4 = Machine(lab, "db4", "10.0.0.14", site.version)
    db4.run("apt install ./pgregent_*.deb postgresql pgbouncer", typed="y\n")
    db4.run("pgregent join", typed=f"{TOKEN.search(db2.run('pgregent invite'))[1]}\ny\n")
    site.machines.append(db4)
    site.wait_healthy(can_fail_over=True)
    for machine in site.machines:
        dsn = f"{site.pooled_dsn} host={machine.address} sslmode=verify-full sslrootcert={roots}"
        assert ask(site.application, dsn, "SELECT NOT pg_is_in_recovery()")
    assert client.failures(resumed) == [] and site.verdict().sound
