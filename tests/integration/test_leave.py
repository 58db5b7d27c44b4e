"""`pgregent leave`, the certificates of a removed host, and ordinary work before, during and after pgregent."""
import json
import shutil
import signal
import socket
import ssl

import pytest

from lab import ordinary_work
from lab.controllers import BUILD
from lab.installation import LEDGER, POOLED_DSN, TOKEN, Installation, ask, choose_version, follow
from lab.machines import Machine, wait_until_healthy
from lab.waits import wait_for
from lab.writer import Writer, check
from test_setup import DATA, PRIMARY, fingerprint

STANDBY_POINTS = ["node", "controller", "revoked", "services", "settings", "pooler.stopped", "access"]
SHORT_SHORTAGE = "pgregent spec main | sed 's/degrade_after: [0-9]*s/degrade_after: 1s/' | pgregent apply --force -f -"
REQUESTS = {  # By certificate: the port, its protocol, a request, and what only an admitted peer is told.
    "operator": (7432, "http/1.1", "GET /v1/whoami HTTP/1.1\r\nHost: db\r\n\r\n", b"200 OK"),
    "controller": (7433, "pgregent-agent/1", '{"verb": "none", "cluster": "main", "node": "other"}\n', b"another node"),
    "agent": (7433, "pgregent-peer/1", "", b"epoch"),
}


def copy_certificates(machine, client, name):
    return shutil.copytree(machine.path("/etc/pgregent/tls"), client.directory / name)


def find_accepted(client, machine, directory):
    """Which of the certificates in @directory the controller and the agent of @machine accept."""
    accepted = set()
    for name, (port, protocol, request, sign) in REQUESTS.items():
        context = ssl.create_default_context(cafile=directory / "ca.crt")
        context.check_hostname = False
        context.load_cert_chain(directory / f"{name}.crt", directory / f"{name}.key")
        context.set_alpn_protocols([protocol])
        with client.network():
            connection = socket.create_connection((machine.address, port), timeout=30)
        try:
            with context.wrap_socket(connection) as stream:
                stream.sendall(request.encode())
                accepted |= {name} if sign in stream.recv(4096) else set()
        except (ssl.SSLError, ConnectionError):
            pass
    return accepted


def wait_refused(client, machine, directory):
    wait_for(lambda: not find_accepted(client, machine, directory), f"{machine.name} refuses {directory.name}",
             every=0.2, tolerates=(ConnectionRefusedError,))


def leave_in_pieces(machine, points):
    """Each run is killed a little later than the one before."""
    shutil.copy(BUILD / "cli/pgregent", machine.path("/usr/local/sbin/pgregent"))
    for point in points:
        machine.run(f"PGREGENT_FAILPOINT=leave.{point}:crash /usr/local/sbin/pgregent leave --yes; exit",
                    expect=128 + signal.SIGKILL)
    return machine.run("pgregent leave --yes")


def check_left(machine, is_standby):
    machine.run(f"systemctl restart {machine.unit} pgbouncer")
    assert machine.value("SELECT pg_is_in_recovery()::int") == is_standby
    assert machine.sql("SELECT slot_name FROM pg_replication_slots UNION ALL SELECT status FROM pg_stat_wal_receiver "
                       "UNION ALL SELECT name FROM pg_file_settings WHERE name || setting ~ 'pgregent' "
                       "OR name ~ '^(primary_|synchronous_standby)' AND setting <> ''") == []
    assert b"pgregent" not in machine.path(f"{machine.etc}/pg_hba.conf").read_bytes()
    assert "pgregent" not in machine.run(f"systemctl cat {machine.unit} pgbouncer")
    assert set(machine.run("systemctl is-active pgregentd pgregent-agent", expect=None).split()) == {"inactive"}
    assert not machine.path("/etc/pgregent").exists() and "nothing to do" in machine.run("pgregent leave")


def join(machine, inviter):
    machine.run("pgregent join --yes", typed=TOKEN.search(inviter.run("pgregent invite"))[1])


def leave_and_return(client, machines):
    db1, db2, db3 = machines
    old = copy_certificates(db3, client, "old")
    assert find_accepted(client, db2, old) == set(REQUESTS)
    before = fingerprint(db3)
    assert "STOPS FOLLOWING" in db3.run("pgregent leave --dry-run")
    assert "not confirmed" in db3.run("pgregent leave", typed="n\n", expect=3) and fingerprint(db3) == before
    assert "db3 has left" in leave_in_pieces(db3, STANDBY_POINTS)
    check_left(db3, is_standby=True)
    assert "db3" not in db1.run("pgregent spec main; pgregent controller list")
    for machine in (db1, db2):
        wait_refused(client, machine, old)

    join(db3, db1)
    wait_until_healthy(db3, machines)
    assert find_accepted(client, db2, copy_certificates(db3, client, "new")) == set(REQUESTS)
    db2.run("systemctl restart pgregentd pgregent-agent")
    for machine in machines:
        wait_refused(client, machine, old)
    wait_until_healthy(db1, machines)


@pytest.mark.timeout(600)
@pytest.mark.sanitized
@pytest.mark.on_request
def test_ordinary_work_is_the_same_before_init_after_it_and_after_leave(lab):
    machines = db1, db2, db3 = [Machine(lab, f"db{n}", f"10.0.0.{10 + n}", choose_version()) for n in (1, 2, 3)]
    client = lab.host("client", "10.0.3.1")
    ordinary_work.prepare(db1)
    before = ordinary_work.do(db1, port=5432)
    rules = db1.path(f"{db1.etc}/pg_hba.conf").read_text()

    follow({machine.name: machine for machine in machines})
    assert wait_until_healthy(db1, machines) is db1
    assert ordinary_work.do(db1, port=6432) == before

    db1.run(f"sed -i \"/^# END pgregent settings/i work_mem = '9MB'\" {db1.etc}/postgresql.conf; {SHORT_SHORTAGE}")
    assert "pgregent switchover main" in db1.run("pgregent leave --yes", expect=3)
    ask(client, POOLED_DSN, LEDGER)
    writer = Writer(client, POOLED_DSN, interval=0.05)
    writer.wait_write()
    leave_and_return(client, machines)
    db3.run("pgregent leave --yes")
    db2.lead()  # The leader of two has to hand over before it can go.
    db2.run("pgregent leave --yes")
    assert "db1 has left" in leave_in_pieces(db1, ["pooler", "objects"])
    verdict = check(writer.stop(), db1)
    assert verdict.sound, verdict

    check_left(db1, is_standby=False)
    rules += "hostssl all all 10.0.3.0/24 scram-sha-256\n"  # The applications of --clients stay admitted.
    assert db1.path(f"{db1.etc}/pg_hba.conf").read_text() == rules and db1.value("SHOW work_mem") == "9MB"
    assert db1.sql("SELECT rolname FROM pg_roles WHERE rolname ~ 'pgregent'") == []
    ask(client, POOLED_DSN, "INSERT INTO ledger VALUES (-1)")
    assert ordinary_work.do(db1, port=6432) == before
    assert "serves no database yet" in db1.run("pgregent init --yes")


@pytest.mark.on_request
@pytest.mark.timeout(600)
@pytest.mark.sanitized
@pytest.mark.needs("release-0.2.0")
def test_hosts_of_the_last_release_leave_after_a_failover_and_a_purge(lab):
    site = Installation(lab, release="0.2.0")
    db1, db2, db3 = site.machines
    for machine in site.machines:
        machine.upgrade_pgregent()
        machine.run("systemctl restart pgregentd pgregent-agent")
    site.wait_healthy(can_fail_over=True)
    old = copy_certificates(db1, site.application, "old")
    db1.run(SHORT_SHORTAGE)

    # The first host, which has the CA, is removed while it is down. It returns as a primary.
    with site.without_power(db1):
        wait_for(lambda: db2.status()["committed_epoch"] > 1, "a failover", every=0.5)
        assert "Its certificates are revoked" in db2.run("pgregent node remove main db1 --wait")
        wait_refused(site.application, db3, old)
    output = db1.run("pgregent leave --yes")
    assert "as a read-only standby" in output and "This host has the CA" in output, output
    check_left(db1, is_standby=True)
    shutil.copytree(db1.path("/etc/pgregent.left/ca"), db2.path("/etc/pgregent/ca"))
    db1.run("ip address add 10.0.0.21/24 dev eth0")
    db1.run("ip address add 192.168.7.1/24 dev eth0")
    token = TOKEN.search(db2.run("pgregent invite"))[1]
    hint = "Use --address 10.0.0.21 instead"
    assert hint in db1.run("pgregent join --dry-run --address 192.168.7.1", typed=token)
    assert hint not in db1.run("pgregent join --yes --address 10.0.0.21", typed=token)
    primary = wait_until_healthy(db2, site.machines)
    standby = db3 if primary is db2 else db2

    # Adding the node again must not bring the first certificates back, whichever way it was removed.
    for option in ("--keep-controller", ""):
        db2.run(f"pgregent node remove main db1 --wait {option}; pgregent node add main db1 --address 10.0.0.21 --wait")
        assert db1.status() and not find_accepted(site.application, primary, old)
    db1.run("pgregent leave --yes")

    # A standby whose package was purged, and whose files were removed.
    primary.run(f"pgregent node remove main {standby.name} --force --wait")
    standby.run("dpkg --purge pgregent; rm -r /etc/pgregent /var/lib/pgregent*; dpkg --install pgregent_*.deb")
    assert "pass --force" in standby.run("pgregent leave --yes", expect=3)
    standby.run("pgregent leave --yes --force")
    check_left(standby, is_standby=True)

    # The last host, without its controller.
    wait_for(lambda: not primary.sql("SELECT 1 FROM pg_replication_slots"), "no slot is left", 60, every=0.5)
    primary.run("dpkg --purge pgregent; dpkg --install pgregent_*.deb; pgregent leave --yes")
    check_left(primary, is_standby=False)
    assert primary.sql("SELECT nspname FROM pg_namespace WHERE nspname ~ 'pgregent'", "app") == []
    ask(site.application, f"{POOLED_DSN} host={primary.address}", "INSERT INTO ledger VALUES (-1)")
    primary.run("pgregent init --yes")


def test_leave_gives_an_operator_the_files_from_before_init(lab):
    db1 = Machine(lab, "db1", "10.0.0.11")
    db1.run(PRIMARY.format(**vars(db1)))
    db1.sql(DATA)
    db1.install()
    files = f"cat {db1.etc}/pg_hba.conf /etc/pgbouncer/pgbouncer.ini /etc/pgbouncer/userlist.txt"
    before = db1.run(f"{files} | md5sum")
    db1.run("pgregent init --yes")
    assert json.loads(db1.run("pgregent leave --yes --output json 2>/dev/null"))["applied"]
    assert db1.run(f"{files} | md5sum") == before
    check_left(db1, is_standby=False)
    ask(lab.host("client", "10.0.3.1"), "host=10.0.0.11 port=6543 user=app password=secret dbname=app",
        "INSERT INTO ledger VALUES (1)")
