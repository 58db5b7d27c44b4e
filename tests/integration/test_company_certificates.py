"""Declared DNS names, and the servers' move to a company's CA and back, on real installations."""
import json
import shutil
import subprocess

import pytest

from lab.backups import BackedUp
from lab.client import Visitor
from lab.company import NAME, Company, copy_own_root, served, verifies
from lab.controllers import BUILD
from lab.guides import adapt, blocks, check_output, outputs
from lab.installation import TOKEN, Installation
from lab.machines import Machine
from lab.waits import wait_for

CERT, KEY = "/etc/ssl/db.crt", "/etc/ssl/db.key"
ROOTS = "/etc/pgregent/tls/server-ca.crt"
BACK = "pgregent rotate certificates --server-ca pgregent"


def list_settings(site):
    return [machine.run(f"cat {ROOTS} ~pgregent/.postgresql/root.crt; "
                        f"grep -h '_cert_file\\|_key_file' {machine.etc}/postgresql.conf /etc/pgbouncer/pgbouncer.ini"
                        " | sort") for machine in site.machines]


def add_host(site):
    machine = Machine(site.lab, "db4", "10.0.0.14", site.version)
    machine.install()
    return machine, TOKEN.search(site.machines[0].run("pgregent invite"))[1]


def test_cluster_moves_to_a_company_and_back_under_clients(lab):
    """Types docs/certificates.md."""
    site = Installation(lab)
    db1, db2, db3 = site.machines
    company, own, before = Company(site), copy_own_root(site), list_settings(site)
    assert verifies(site, db2, own) == [False, False]
    clients = [site.client(), site.client(direct=True)]
    db1.run(*blocks("certificates.md", "Add DNS names"))
    assert [verifies(site, machine, own) for machine in site.machines] == [[True, True]] * 3
    assert verifies(site, db2, own, f"db2.{NAME}") == [True, True]

    both = site.application.directory / "both.crt"
    both.write_text(own.read_text() + company.root.read_text())
    clients += [
        Visitor(site.application, f"{dsn} sslmode=verify-ca sslrootcert={both}") for dsn in (site.dsn, site.pooled_dsn)]
    install, move = blocks("certificates.md", "Move to your company's CA")
    for machine in site.machines:
        company.install(machine, stem="issued")
        machine.run(f"mv /etc/ssl/issued.crt db.crt; mv /etc/ssl/issued.key db.key\n{install}")
    check_output(*outputs("certificates.md", "Move to your company's CA"), db1.run(move))
    assert [verifies(site, machine, company.root) for machine in site.machines] == [[True, True]] * 3

    for machine in db1, db2:
        serial = company.install(machine)
        machine.run(adapt(*blocks("certificates.md", "Renew your certificates"), {"postgresql@18-main": machine.unit}))
        wait_for(lambda: served(machine) == {serial}, f"{machine.name} presents the renewed certificate")
    assert verifies(site, db2, db1.path(ROOTS)) == [True, True]

    def find_flaws():
        return [problem["detail"] for problem in db1.status()["problems"]
                if problem["reason_code"] == "server_would_not_start"]

    db2.run(f"cat >{KEY}; systemctl reload {db2.unit}", db1.run(f"cat {KEY}"))  # The server keeps its old files.
    assert KEY in wait_for(find_flaws, "status warns of a key that does not match", timeout=60, every=0.5)[0]
    assert "would not start" in db1.run("pgregent check")
    company.install(db2)
    wait_for(lambda: not find_flaws(), "the warning is gone", every=0.5)
    for client in clients:
        client.wait_write()
        assert client.failures() == []

    site.kill_postmaster(db1)  # Every connection between the hosts is new afterwards.
    clients[0].wait_write(other_than=db1.address)
    site.wait_healthy(can_fail_over=True)
    assert "sslmode=verify-full" in db1.value("SHOW primary_conninfo").replace("'", "")

    clients = [site.client(), site.client(direct=True)]
    db1.run(*blocks("certificates.md", "Move back to pgregent's CA"))
    assert [verifies(site, machine, own) for machine in site.machines] == [[True, True]] * 3
    assert list_settings(site) == before
    for client in clients:
        client.wait_write()
        assert client.failures() == []
    assert site.verdict().sound


@pytest.mark.on_request
def test_flawed_files_are_named_and_change_nothing(lab):
    site = Installation(lab)
    db1, db2, db3 = site.machines
    company, before = Company(site), list_settings(site)

    def check_refused(*causes, command=company.move()):
        output = db1.run(command, expect=3)
        assert all(cause in output for cause in causes), output
        assert list_settings(site) == before

    company.install(db1, names=f"DNS:{NAME}")
    company.install(db2, has_chain=False)
    check_refused(f"db1: {CERT} lacks the name", f"db2: {CERT} does not verify", "db3: postgres cannot read")
    company.install(db1, usage="clientAuth")
    company.install(db2)
    db2.run(f"chmod g+r {KEY}")
    Company(site, "other").install(db3)
    check_refused("db1: /etc/ssl/db.crt does not verify with the CA: unsu", f"db2: {KEY} is open", f"db3: {CERT} does")
    edwards = Company(site, "edwards", key="ed25519")
    edwards.install(db1)
    check_refused("channel binding", command=edwards.move())

    for machine in site.machines:
        company.install(machine)
    db2.sql("ALTER SYSTEM SET ssl_cert_file = '/etc/pgregent/tls/./server.crt'")
    check_refused("db2: ssl_cert_file is not set in")
    db2.sql("ALTER SYSTEM RESET ssl_cert_file")
    with site.without_power(db3):
        wait_for(lambda: db1.status()["leader"] in ("db1", "db2"), "there is a leader", every=0.5)
        assert "db3" in db1.run(company.move(), expect=1)
    site.wait_healthy()
    for options in ("--server-ca /root/company.crt", f"--server-cert {CERT} --server-key {KEY}", "--server-names a..b",
                    f"--server-ca /etc/hostname --server-cert {CERT} --server-key {KEY}", "--dry-run",
                    f"--server-ca /root/company.crt --server-cert '/etc/a b' --server-key {KEY}"):
        db1.run(f"pgregent rotate certificates {options}", expect=2)
    db1.run("openssl x509 -in /root/company.crt -outform der -out /root/der.crt")
    assert "in PEM format" in db1.run(company.move().replace("company.crt", "der.crt"), expect=2)
    assert "can use certificates from your CA" in db1.run(f"{company.move()} --dry-run")
    assert list_settings(site) == before


@pytest.mark.on_request
def test_postgres_cannot_forge_or_repeat_an_order(lab):
    site = Installation(lab)
    db1, db2, _ = site.machines
    company = Company(site)
    for machine in site.machines:
        company.install(machine)

    def send(message):
        return json.loads(db2.run("pgregent rotate certificates --answer 2>/dev/null", json.dumps(message)))

    def sign(key, host="db2"):
        order = json.dumps({"host": host, "challenge": send({"inquiry": True})["challenge"], "step": "trust",
                            "authorities": company.root.read_text(), "cert": CERT, "key": KEY})
        signature = subprocess.check_output(["openssl", "dgst", "-sha256", "-sign", key],
                                            input=f"pgregent-renewal-1 {order}".encode())
        return {"order": order, "signature": signature.hex()}

    ca_key, before = db1.path("/etc/pgregent/ca/ca.key"), db2.run(f"cat {ROOTS}")
    for forged in sign(db2.path("/etc/pgregent/tls/agent.key")), sign(ca_key, host="db3"):
        assert send(forged)["problem"]["reason_code"] == "renewal_refused"
    genuine = sign(ca_key)
    assert "problem" not in send(genuine) and db2.run(f"cat {ROOTS}") != before
    db1.run(BACK)
    assert send(genuine)["problem"]["reason_code"] == "renewal_refused"
    assert db2.run(f"cat {ROOTS}") == before


@pytest.mark.sanitized
@pytest.mark.on_request
@pytest.mark.timeout(600)
def test_cluster_survives_a_crash_wherever_a_move_dies(lab):
    site = Installation(lab, hosts={"db1": "", "db2": "", "witness": "--witness"})
    db1, db2 = site.machines
    first, second = Company(site), Company(site, "second")
    for machine in site.machines:
        first.install(machine)
        second.install(machine, stem="second")
    shutil.copy(BUILD / "cli/pgregent", db1.path("/root/pgregent"))  # It has failpoints.
    client = site.client()
    for command, point in ((first.move(), "trust.db2"), (first.move(), "present.db2"),
                           (second.move("second"), "present.db1"), (second.move("second"), "distrust.db2"),
                           (BACK, "present.db2")):
        assert "all hosts" not in db1.run(f"PGREGENT_FAILPOINT=company.{point}:crash ./{command} || true")
        site.kill_postmaster(site.wait_healthy(can_fail_over=True))
        client.wait_write()  # After a failover, or in the cooldown a restart.
        site.wait_healthy(can_fail_over=True)
    db1.run(second.move("second"))
    for machine in (db1, db2, *site.witnesses):
        roots = machine.run("cat ~pgregent/.postgresql/root.crt")
        assert second.root.read_text() in roots and first.root.read_text() not in roots
    site.witnesses[0].run("pgregent check")
    assert site.verdict().sound


@pytest.mark.on_request
def test_certificate_from_an_unknown_ca_is_noticed_and_can_be_adopted(lab):
    site = Installation(lab)
    db1, db2, db3 = site.machines
    company, client = Company(site), site.client()
    for machine in site.machines:
        company.install(machine)

    def find_refused():
        return {problem["subject"]: problem for problem in db2.status()["problems"]
                if problem["reason_code"] == "login_refused"}

    for machine in (db2, db1, db3):
        machine.run(f"cat >>{machine.etc}/postgresql.conf; systemctl reload {machine.unit}",
                    f"ssl_cert_file = '{CERT}'\nssl_key_file = '{KEY}'\n")
        problem = wait_for(lambda: find_refused().get(machine.name), "status names it", timeout=60, every=1)
        assert "certificate verify failed" in problem["message"] and "--server-ca" in problem["hint"], problem
    assert not db2.status()["failover_ready"]["ready"]
    client.wait_write()
    db1.run(company.move())
    site.wait_healthy(can_fail_over=True)
    assert not find_refused() and not site.history()


@pytest.mark.on_request
@pytest.mark.timeout(600)
def test_backups_rotation_join_and_leave_keep_to_the_company(lab):
    site = BackedUp(lab)
    db1, db2, db3 = site.machines
    company = Company(site)
    db1.run(f"pgregent rotate certificates --server-names {NAME},old.example.com")
    serials = [company.install(machine) for machine in site.machines]
    assert "does not name old.example.com" in db1.run(company.move())
    db1.run("pgregent rotate certificates")
    assert [served(machine) for machine in site.machines] == [{serial} for serial in serials]

    site.set_up()
    site.cli("backup now")
    assert site.status()["backups"]["last"]["backup"]["node"] != "db1"  # So the primary's host has served pgBackRest.
    assert db1.run("cat /var/lib/pgregent-agent/backup/server-ca.crt") == copy_own_root(site).read_text()

    db4, token = add_host(site)
    site.repository.attach(db4)
    assert f"cannot read a certificate in PEM format from {CERT}" in db4.run(f"pgregent join {token} --yes", expect=3)
    company.install(db4)
    db4.run(f"pgregent join {token} --with-controller --yes")
    assert verifies(site, db4, company.root) == [True, True]
    db3.run("pgregent leave --yes")
    assert served(db3, ports=[5432]) == {serials[2]}
    db1.run(BACK)
    assert verifies(site, db4, copy_own_root(site)) == [True, True]
    db4.run("pgregent check")


@pytest.mark.on_request
def test_pooler_that_was_not_reloaded_is_named_before_its_certificate_ends(lab):
    site = Installation(lab)
    db1, db2, _ = site.machines
    company = Company(site)
    for machine in site.machines:
        company.install(machine, is_old=machine is db2)
    db1.run(company.move())

    def find_expiring():
        return sorted(problem["message"].split(" at ")[0] for problem in db1.status()["problems"]
                      if problem["reason_code"] == "server_certificate_expiring")

    wait_for(lambda: len(find_expiring()) == 2, "status warns of both programs", timeout=60, every=1)
    company.install(db2)
    db2.run(f"systemctl reload {db2.unit}")
    wait_for(lambda: find_expiring() == ["the certificate of pooler db2, or a CA in its chain, ends"],
             "only the pooler is left", timeout=60, every=1)
    db2.run("systemctl reload pgbouncer")
    wait_for(lambda: not find_expiring(), "the warning is gone", timeout=60, every=1)
