"""The renewal of certificates on real installations, with and without `pgregent rotate certificates`."""
import contextlib
import json
import shutil
import subprocess

import psycopg2
import pytest

from lab.controllers import BUILD
from lab.guides import blocks, check_output, outputs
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


def wait_renewed(machine, before, timeout=90):
    def is_renewed():
        keys = stored_keys(machine)
        return (not set(keys.values()) & set(before.values())
                and served_keys(machine) == [keys[pair] for pair in ("controller", "agent", "server", "server")])

    wait_for(is_renewed, f"{machine.name} uses new keys", timeout=timeout, every=1)


def wait_finished(machine):
    wait_for(lambda: not machine.path(f"{CA}/rotation.json").exists(), "the rotation is over", timeout=90, every=1)


def list_owners(machine):
    return machine.run(f"stat -c '%n %U %G %a' {TLS} {TLS}/*.crt {TLS}/*.key")


def find_expiring(machine):
    return {problem["subject"]: problem["message"].rpartition(": ")[2] for problem in machine.status()["problems"]
            if problem["reason_code"] == "certificate_expiring"}


def shorten_certificates(db1, db2):
    """The servers' CA, and root's certificate on the CA's host."""
    db1.run("systemctl stop pgregent-rotation")  # It would renew them.
    authority = db1.run(f"cd {CA}/server; openssl x509 -in ca.crt -signkey ca.key -days 20 -out short; "
                        "mv short ca.crt; cat ca.crt")
    db2.run(f"tee {TLS}/server-ca.crt ~pgregent/.postgresql/root.crt; systemctl reload pgregent-agent", authority)
    db1.run(f"cd {TLS}; openssl x509 -in operator.crt -x509toreq -signkey operator.key -copy_extensions copy |"
            f"openssl x509 -req -CA {CA}/ca.crt -CAkey {CA}/ca.key -copy_extensions copy -set_serial 1 -days 20 "
            "-out short; mv short operator.crt; systemctl reload pgregent-agent")


def end_in(days, authority, machine, pairs=PAIRS):
    """Signs its certificates again, on the disk only. With 0 they have expired."""
    for pair in pairs:
        path, ca = machine.path(f"{TLS}/{pair}.crt"), authority.path(CA + "/server" * (pair == "server"))
        if path.exists():
            path.write_bytes(subprocess.check_output(
                f"openssl x509 -in {path} -x509toreq -key {path.with_suffix('.key')} -copy_extensions copy | "
                f"openssl x509 -req -CA {ca}/ca.crt -CAkey {ca}/ca.key -copy_extensions copy -set_serial 1 "
                f"-days {days}", shell=True))


@contextlib.contextmanager
def without_renewal(authority):
    """A restart of its agent does not start the unit, which would do the command's work."""
    authority.run(f"systemctl stop pgregent-rotation; mv {CA}/ca.key /root")
    yield
    authority.run(f"mv /root/ca.key {CA}")


def find_problem(machine, code):
    return next((problem for problem in machine.status()["problems"] if problem["reason_code"] == code), None)


def test_every_program_gets_a_new_key_and_no_transaction_fails(lab):
    """Types what docs/rotation.md has about certificates."""
    site = Installation(lab)
    db1, db2, db3 = site.machines
    before = {machine: stored_keys(machine) for machine in site.machines}
    client, direct = site.client(), site.client(direct=True)
    rotate, dates = blocks("rotation.md", "Certificates")
    check_output(*outputs("rotation.md", "Certificates"), db1.run(rotate))
    for machine in site.machines:
        assert not set(stored_keys(machine).values()) & set(before[machine].values())
    for machine in site.machines:
        wait_renewed(machine, before[machine])
    began, ends = (int(line.split()[-2]) for line in db2.run(dates).splitlines())
    assert ends - began in (9, 10)  # Leap days can move the end across New Year.
    on_the_ca, on_the_host = blocks("rotation.md", "If a renewal fails")
    assert "pgregent-rotation" in db1.run(on_the_ca)
    assert "pgregent-certificates@" in db2.run(on_the_host)
    site.wait_healthy(can_fail_over=True)
    for each in client, direct:
        each.wait_write()
        assert each.failures() == []
    direct.stop()

    # Without a command, only the hosts that are due.
    before = {machine: stored_keys(machine) for machine in site.machines}
    end_in(1800, db1, db1, ["operator"])
    end_in(1800, db1, db3, ["server"])
    db1.run("systemctl restart pgregent-rotation")
    for machine in (db1, db3):
        wait_renewed(machine, before[machine])
    wait_finished(db1)
    assert stored_keys(db2) == before[db2]
    assert client.failures() == []

    # All have expired, and no connection between the programs is left.
    before = {machine: stored_keys(machine) for machine in site.machines}
    db1.run("systemctl stop pgregent-rotation")
    for machine in site.machines:
        end_in(0, db1, machine)
    with without_renewal(db1):
        for command in ("stop", "start"):
            for machine in site.machines:
                machine.run(f"systemctl {command} pgregentd pgregent-agent; systemctl reload {machine.unit} pgbouncer")
    wait_for(lambda: "pgregent rotate certificates" in db2.run("pgregent status", expect=4), "status names the remedy")
    assert "all hosts of main have new certificates" in db1.run("pgregent rotate certificates")
    for machine in site.machines:
        wait_renewed(machine, before[machine])
    site.wait_healthy(can_fail_over=True)
    client.wait_write()
    assert site.history() == []
    assert site.verdict().sound


@pytest.mark.on_request
def test_hosts_that_boot_with_expired_cas_recover_by_themselves(lab):
    site = Installation(lab)
    db1, db2, db3 = site.machines
    site.make_primary(db3)
    before = {machine: stored_keys(machine) for machine in site.machines}
    db1.run("systemctl stop pgregent-rotation")
    for machine in site.machines:
        end_in(0, db1, machine)
    for name, directory in (("ca.crt", CA), ("server-ca.crt", f"{CA}/server")):
        expired = db1.run(f"cd {directory}; openssl x509 -in ca.crt -key ca.key -days 0 -out old; "
                          "mv old ca.crt; cat ca.crt")
        for machine in site.machines:
            machine.run(f"tee {TLS}/{name}" + " ~pgregent/.postgresql/root.crt" * (name != "ca.crt"), expired)
    for machine in site.machines:
        machine.run("systemctl stop pgregentd")  # Or they would move the primary.
    with site.without_power(db2):
        with site.without_power(db1), site.without_power(db3):
            pass
        for machine in (db1, db3):
            wait_renewed(machine, before[machine])
        site.client(pooler=db3)
    wait_renewed(db2, before[db2], timeout=180)  # The check of a host that was down is repeated ever more slowly.
    assert site.wait_healthy(can_fail_over=True) is db3
    assert site.verdict().sound

    # A renewal that fails is shown with its cause, until it succeeds.
    before = stored_keys(db2)
    end_in(300, db1, db1, ["operator"])
    end_in(300, db1, db2, ["operator"])
    db2.run(f"systemctl reload pgregent-agent; mv {TLS}/operator.key /root")
    db1.run("systemctl restart pgregent-rotation")
    problem = wait_for(lambda: find_problem(db1, "renewal_failing"), "status warns", 60, every=0.5)
    assert "db2: could not sign the request" in problem["detail"], problem
    wait_for(lambda: find_expiring(db1) == {"db2": "operator"}, "status names the certificate", every=0.5)
    db2.run(f"mv /root/operator.key {TLS}")
    wait_renewed(db2, before)
    wait_for(lambda: not find_problem(db1, "renewal_failing") and not find_expiring(db1), "the warnings are gone",
             every=0.5)


@pytest.mark.on_request
def test_expired_witness_is_needed_for_the_leader(lab):
    site = Installation(lab, hosts={"db1": "", "db2": "", "witness": "--witness"})
    (db1, db2), (witness,) = site.machines, site.witnesses
    db1.run("systemctl stop pgregent-rotation")
    for machine in (db1, db2, witness):
        end_in(0, db1, machine)
    for machine in (db1, db2, witness):
        machine.run("systemctl stop pgregentd")
    for machine in (db1, witness):
        machine.run("systemctl start pgregentd")
    wait_for(lambda: "rotate certificates" in witness.run("pgregent status", expect=4), "status names the remedy")
    assert "all hosts of main have new certificates" in db1.run("pgregent rotate certificates")
    db2.run("systemctl start pgregentd")
    assert site.wait_healthy(can_fail_over=True) is db1
    witness.run("pgregent check")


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


@pytest.mark.on_request
def test_commands_reach_the_leader_while_the_controllers_replace_their_connections(lab):
    db1, db2, db3 = Installation(lab).machines
    follower = db3 if db1.status()["leader"] == "db2" else db2
    follower.run(f"cp -a {TLS} /root/tls; touch /root/asking")
    loop = follower.start("cd /root/tls; while [ -e /root/asking ]; do for verb in pause?reason=test resume; do"
                          " curl -fsS -m 10 -o /dev/null --noproxy '*' --cacert ca.crt --cert operator.crt"
                          f" --key operator.key -d '' https://{follower.address}:7432/v1/clusters/main/$verb;"
                          " done; done")
    for _ in range(2):
        db1.run("pgregent rotate certificates")
    follower.run("rm /root/asking")
    output = loop.communicate(timeout=30)[0]
    assert (loop.returncode, output) == (0, "")
