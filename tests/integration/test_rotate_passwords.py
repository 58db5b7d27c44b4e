"""`pgregent rotate passwords` on a real installation, under writes through PgBouncer."""
import functools
import json

import pytest

from lab.guides import blocks, check_output, outputs
from lab.installation import TOKEN, Installation
from lab.machines import Machine
from lab.waits import wait_for

FILES = {"pgpass": "pgregent", "replication.pgpass": "pgregent_replicator", "probe-main.pgpass": "pgregent_probe",
         "console.pgpass": "pgregent_console"}


def passwords(machine):
    """Those in force, by user."""
    lines = [line for name in FILES for line in machine.path(f"/etc/pgregent/{name}").read_text().splitlines()]
    return dict(line.split(":")[3:] for line in lines if line.startswith("*:"))


def list_verifiers(machine):
    return {row for row, in machine.sql("SELECT rolname || ' ' || rolpassword FROM pg_authid WHERE rolpassword <> ''")}


def admits(machine, user, password):
    where = "port=6432 dbname=pgbouncer" if user == "pgregent_console" else "dbname=postgres"
    login = f"psql -Xwc '\\echo admitted' 'host={machine.address} {where} user={user}'"
    return "admitted" in machine.run(f"read -r PGPASSWORD; export PGPASSWORD; {login}", f"{password}\n", expect=None)


def has_only_new_passwords(machine, old):
    new = passwords(machine)
    return all(admits(machine, user, new[user]) and not admits(machine, user, old[user]) for user in FILES.values())


def codes(machine):
    return {problem["reason_code"] for problem in machine.status()["problems"]}


def check_secrets_stay_in_their_files(machine, secrets):
    def search(places, wanted):
        return machine.run(f"grep -rlF -f - {places}", "\n".join(wanted) + "\n", expect=None).split()

    machine.run("journalctl >/root/journal")
    verifiers = [row[0] for row in machine.sql("SELECT rolpassword FROM pg_authid WHERE rolname ~ '^pgregent'")]
    assert search("/root/journal /var/log/postgresql /var/lib/pgregent", [*secrets.values(), *verifiers]) == []
    assert search("/etc/pgregent /etc/pgbouncer /var/lib/pgregent-agent", [secrets["pgregent"]]) == [
        "/etc/pgregent/pgpass"]


def test_every_host_gets_new_passwords_and_no_transaction_fails(lab):
    """Types the first part of docs/rotation.md. test_certificate_rotation.py types the rest."""
    site = Installation(lab)
    db1, db2, _ = site.machines
    old, before = {machine: passwords(machine) for machine in site.machines}, list_verifiers(db1)
    clients = site.client(), site.client(direct=True)
    check_output(*outputs("rotation.md", "Passwords"), db2.run(*blocks("rotation.md", "Passwords")))
    assert {row.split()[0] for row in list_verifiers(db1) - before} == set(FILES.values()) - {"pgregent_console"}
    assert all(has_only_new_passwords(machine, old[machine]) for machine in site.machines)
    site.wait_healthy(can_fail_over=True)
    for client in clients:
        client.wait_write()
        assert client.failures() == []


@pytest.mark.on_request
def test_secrets_that_were_opened_to_the_group_become_private_again(lab):
    site = Installation(lab)
    db1, client = site.machines[0], site.client()
    for machine in site.machines:
        machine.run("chmod -R g+rX /etc/pgregent")
    wait_for(lambda: not any(machine.path(f"/etc/pgregent/{name}").stat().st_mode & 0o077
                             for machine in site.machines for name in (*FILES, "tls/server.key")),
             "the files are private", every=0.3)
    assert "file.protected" in db1.run("journalctl -u pgregent-agent")
    site.wait_healthy(can_fail_over=True)
    with site.without_power(db1):
        client.wait_write(other_than=db1.address)
    site.wait_healthy(can_fail_over=True)
    assert site.verdict().sound


@pytest.mark.on_request
def test_a_rotation_survives_a_lost_host_a_killed_leader_and_failovers(lab):
    site = Installation(lab)
    db1, db2, db3 = site.machines
    token = TOKEN.search(db1.run("pgregent invite"))[1]
    old = {machine: passwords(machine) for machine in site.machines}
    db1.sql("ALTER SYSTEM SET log_statement = 'all'")
    db1.sql("SELECT pg_reload_conf()")
    db1.sql("DO $$ BEGIN EXECUTE format('ALTER ROLE pgregent VALID UNTIL %L', now() + '2 days'); END $$")
    wait_for(lambda: "password_expiring" in codes(db1), "a warning", every=0.5)
    client = site.client(first=db1)

    # A host is down.
    with site.rebooting(db3):
        wait_for(lambda: db1.status().get("passwords", {}).get("absent") == ["db3"], "db3 is missed", every=0.5)
        output = db2.run("pgregent rotate passwords")
        assert "db3 does not answer" in output
        assert has_only_new_passwords(db1, old[db1]) and has_only_new_passwords(db2, old[db2])
        assert "password_expiring" not in codes(db1)
    site.wait_healthy(can_fail_over=True)
    wait_for(lambda: has_only_new_passwords(db3, old[db3]), "db3 has caught up", every=1)
    assert len({passwords(machine)["pgregent_console"] for machine in site.machines}) == 3
    check_secrets_stay_in_their_files(db1, passwords(db1))
    db1.sql("ALTER SYSTEM RESET log_statement")
    db1.sql("SELECT pg_reload_conf()")

    # The leader dies as soon as the passwords are out, and db3 does not replay the change.
    old = {machine: passwords(machine) for machine in site.machines}
    before = db1.status()["passwords"]["generation"]
    leader = next(machine for machine in site.machines if machine.name == db1.status()["leader"])
    db3.sql("SELECT pg_wal_replay_pause()")
    command = db2.start("pgregent rotate passwords --json")
    wait_for(lambda: db1.status().get("passwords", {}).get("generation", 0) > before, "a rotation")
    with site.without_controller(leader):
        assert json.loads(command.communicate(timeout=120)[0])["step"] == "done"
    lagging = f"{db3.address}:5432:*:pgregent_replicator:{old[db3]['pgregent_replicator']}:"
    wait_for(lambda: lagging in db2.path("/etc/pgregent/replication.pgpass").read_text(), "a line for db3", every=0.5)
    db3.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'pgregent'")
    wait_for(lambda: db3.value("SELECT (count(DISTINCT client_addr) = 3)::int FROM pg_stat_activity"
                               " WHERE usename = 'pgregent'"), "all controllers log in to db3", every=0.5)
    db3.sql("SELECT pg_wal_replay_resume()")
    for machine in site.machines:
        wait_for(functools.partial(has_only_new_passwords, machine, old[machine]), "new passwords", every=1)
    assert client.failures() == []

    # Neither init nor a token from before brings the old ones back.
    current = passwords(db1)
    assert "nothing to do" in db1.run("pgregent init --yes")
    assert passwords(db1) == current
    db4 = Machine(lab, "db4", "10.0.0.14", site.version)
    db4.install()
    db4.run("pgregent join --yes", typed=token)
    db4.run("pgregent leave --yes")

    # The primary fails in the middle of the next one.
    site.wait_healthy(can_fail_over=True)
    old = {machine: passwords(machine) for machine in site.machines}
    command = db2.start("pgregent rotate passwords")
    wait_for(lambda: passwords(db2)["pgregent"] != old[db2]["pgregent"], "they are in force", every=0.01)
    with site.without_power(db1):
        client.wait_write(other_than=db1.address)
        assert "are changed" in command.communicate(timeout=120)[0]
    site.wait_healthy(can_fail_over=True)
    for machine in site.machines:
        wait_for(functools.partial(has_only_new_passwords, machine, old[machine]), "new passwords", every=1)

    # A password that is changed by hand stays, is reported, and ends with the next rotation. A PgBouncer is stopped.
    primary = site.wait_healthy()
    primary.sql("SET password_encryption = 'scram-sha-256'; ALTER ROLE pgregent PASSWORD 'by hand'")
    wait_for(lambda: "passfile_outdated" in codes(db2), "a warning", every=1)
    db3.run("systemctl stop pgbouncer")
    db1.run("pgregent rotate certificates && pgregent rotate passwords")
    db3.run("systemctl start pgbouncer")
    site.make_primary(db1)
    wait_for(lambda: "passfile_outdated" not in codes(db2), "no warning", every=1)
    assert site.verdict().sound
