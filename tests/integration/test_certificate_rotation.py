"""`pgregent rotate certificates` on real installations, while a client writes through PgBouncer."""
import json
import shutil

import psycopg2
import pytest

from lab.controllers import BUILD
from lab.installation import POOLED_DSN, Installation, ask
from lab.waits import wait_for

TLS, CA = "/etc/pgregent/tls", "/etc/pgregent/ca"
PAIRS = ("controller", "agent", "server", "operator")


def stored_keys(machine):
    """The public keys of its certificates, each of which must fit its private key."""
    keys = machine.run(f"""cd {TLS}; for pair in {' '.join(PAIRS)}; do
                               key=$(openssl x509 -in $pair.crt -noout -pubkey)
                               [ "$key" = "$(openssl pkey -in $pair.key -pubout)" ]
                               echo $key
                           done""")
    return dict(zip(PAIRS, keys.splitlines()))


def served_keys(machine):
    """Of the API, the agent, PostgreSQL and PgBouncer."""
    return [machine.run(f"echo $(openssl s_client -connect {machine.address}:{port} {options} </dev/null 2>/dev/null"
                        " | openssl x509 -noout -pubkey)").strip()
            for port, options in ((7432, ""), (7433, "-alpn pgregent-agent/1"), (5432, "-starttls postgres"),
                                  (6432, "-starttls postgres"))]


def wait_renewed(machine, before):
    def is_renewed():
        keys = stored_keys(machine)
        return (not set(keys.values()) & set(before.values())
                and served_keys(machine) == [keys[pair] for pair in ("controller", "agent", "server", "server")])

    wait_for(is_renewed, f"{machine.name} uses new keys", timeout=90, every=1)


def wait_finished(machine):
    wait_for(lambda: machine.run("systemctl is-active pgregent-rotation", expect=None).strip() == "inactive",
             "the rotation is over", timeout=90, every=1)
    assert not machine.path(f"{CA}/rotation.json").exists()


def list_owners(machine):
    return machine.run(f"stat -c '%n %U %G %a' {TLS} {TLS}/*.crt {TLS}/*.key")


def find_expiring(machine):
    return {problem["subject"]: problem["message"].rpartition(": ")[2] for problem in machine.status()["problems"]
            if problem["reason_code"] == "certificate_expiring"}


def shorten_certificates(db1, db2):
    """The servers' CA, and root's certificate on the CA's host."""
    authority = db1.run(f"cd {CA}/server; openssl x509 -in ca.crt -signkey ca.key -days 20 -out short; "
                        "mv short ca.crt; cat ca.crt")
    db2.run(f"tee {TLS}/server-ca.crt ~pgregent/.postgresql/root.crt; systemctl reload pgregent-agent", authority)
    db1.run(f"cd {TLS}; openssl x509 -in operator.crt -x509toreq -signkey operator.key -copy_extensions copy |"
            f"openssl x509 -req -CA {CA}/ca.crt -CAkey {CA}/ca.key -copy_extensions copy -set_serial 1 -days 20 "
            "-out short; mv short operator.crt; systemctl reload pgregent-agent")


def test_every_program_gets_a_new_key_and_no_transaction_fails(lab):
    site = Installation(lab)
    before, client = {machine: stored_keys(machine) for machine in site.machines}, site.client()
    assert "all hosts of main have new certificates" in site.machines[0].run("pgregent rotate certificates")
    for machine in site.machines:
        wait_renewed(machine, before[machine])
    site.wait_healthy(can_fail_over=True)
    client.wait_write()
    assert client.failures() == []


@pytest.mark.sanitized
@pytest.mark.on_request
def test_rotation_outlasts_an_interruption_and_a_host_that_is_down(lab):
    site = Installation(lab)
    db1, db2, db3 = site.machines
    client = site.client(pooler=db2)
    with site.application.network():
        idle = psycopg2.connect(f"{POOLED_DSN} host={db1.address}")
    before = {machine: stored_keys(machine) for machine in site.machines}
    owners = list_owners(db2)
    db2.run(f"chmod g+r {TLS}/server.key")  # PostgreSQL would not load a new key like that.
    shorten_certificates(db1, db2)
    wait_for(lambda: find_expiring(db1) == {"db1": "operator", "db2": "server-ca"}, "status warns", every=0.5)
    assert "does not have the CA" in db2.run("pgregent rotate certificates", expect=3)
    db1.run("pgregent rotate certificates other", expect=3)

    shutil.copy(BUILD / "cli/pgregent", db1.path("/root/pgregent"))  # It has failpoints.
    with site.without_power(db3):
        wait_for(lambda: db1.status()["leader"] in ("db1", "db2"), "there is a leader", every=0.5)
        output = db1.run("PGREGENT_FAILPOINT=rotation.signed.db2:crash ./pgregent rotate certificates || true")
        assert "db1 has new certificates" in output and "db2 has new" not in output, output
        assert "server/ca.crt has been extended" in output, output
        for machine in (db1, db2):
            wait_renewed(machine, before[machine])
        wait_for(lambda: not find_expiring(db1), "the warnings are gone", every=0.5)
        db2.run(f"cmp {TLS}/server-ca.crt ~pgregent/.postgresql/root.crt")

        answer = json.loads(db1.run("pgregent rotate certificates main --json"))
        assert [(it["subject"], it["reason_code"]) for it in answer["waiting"]] == [("db3", "agent_unreachable")]
        db1.run("systemctl stop pgregent-rotation; systemctl restart pgregent-agent")  # As after a boot.
    wait_renewed(db3, before[db3])
    wait_finished(db1)
    site.wait_healthy(can_fail_over=True)
    assert list_owners(db2) == owners
    assert db2.run("ls -d /etc/pgregent/tls*").split() == [TLS]
    db3.run("pgregent check")

    # A controller that refuses to reload is named.
    db2.run("echo 'misspelt: 1' >>/etc/pgregent/pgregent.yaml")
    assert "db2: pgregentd still uses its old certificate" in db1.run("pgregent rotate certificates", expect=1)
    db2.run("sed -i /misspelt/d /etc/pgregent/pgregent.yaml; systemctl reload pgregentd")
    wait_finished(db1)
    idle.cursor().execute("SELECT 1")
    idle.close()
    assert not client.failures()
    assert not site.history()

    with site.without_power(db1):
        client.wait_write(other_than=db1.address)
    assert site.verdict().sound

    site.make_primary(db1)
    before = stored_keys(db3)
    db3.run("pgregent node remove db3 --yes --force")
    assert json.loads(db1.run("pgregent rotate certificates --json"))["renewed"] == ["db1", "db2"]
    assert stored_keys(db3) == before
    db3.run("pgregent leave --yes --force; ! systemctl is-active pgregent-certificates.socket")


@pytest.mark.needs("release-0.2.0")
@pytest.mark.on_request
def test_host_of_the_previous_release_is_renewed_once_it_is_upgraded(lab):
    site = Installation(lab, release="0.2.0")
    db1, db2, db3 = site.machines
    client = site.client(pooler=db2)
    before = {machine: stored_keys(machine) for machine in site.machines}
    for machine in (db1, db2):
        machine.upgrade_pgregent()
        machine.run("systemctl restart pgregent-agent")

    answer = json.loads(db1.run("pgregent rotate certificates --json", expect=1))
    assert [(it["subject"], it["reason_code"]) for it in answer["waiting"]] == [("db3", "agent_outdated")]
    db3.upgrade_pgregent()
    db3.run("systemctl restart pgregent-agent")
    for machine in site.machines:
        wait_renewed(machine, before[machine])
    wait_finished(db1)
    site.wait_healthy(can_fail_over=True)
    assert ask(site.application, POOLED_DSN, "SELECT 1") == 1
    assert not client.failures()
    assert site.verdict().sound
