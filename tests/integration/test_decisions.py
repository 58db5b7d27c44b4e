"""What an operator has decided on one host from `init` stays, whatever the agent repairs."""
import time

import pytest

from lab.installation import choose_version
from lab.machines import Machine
from lab.waits import wait_for

pytestmark = pytest.mark.on_request

ROLES = ("SELECT string_agg(format('ALTER ROLE %I PASSWORD %L', rolname, rolpassword), ';' ORDER BY rolname)"
         " FROM pg_authid WHERE rolname ~ '^pgregent'")
GENERATION = "SELECT shobj_description('pgregent_replicator'::regrole, 'pg_authid')"


@pytest.fixture(name="db1")
def fixture_db1(lab):
    machine = Machine(lab, "db1", "10.0.0.11", choose_version())
    machine.install()
    machine.run("pgregent init --yes")
    return machine


def foreign_verifier(letter):
    """As scram_iterations = 1 makes them."""
    return f"SCRAM-SHA-256$1:{22 * letter}==${43 * letter}=:{43 * letter}="


def set_passwords(machine, letter):
    machine.sql("".join(f"ALTER ROLE {role} PASSWORD '{foreign_verifier(letter)}';"
                        for role in ("pgregent", "pgregent_replicator")))


def restore_another_cluster(machine, letter):
    machine.run("cd /; runuser -u postgres -- pg_dumpall --roles-only"
                f" | sed -E '/^ALTER ROLE pgregent/s/SCRAM[^ ]*=/{foreign_verifier(letter)}/'"
                " | runuser -u postgres -- psql -Xq")


def wait_locked_out(machine, is_so=True):
    """The agent says so once it has seen the same roles twice."""
    wait_for(lambda: ("replication_login_fails" in machine.run("pgregent status --json", expect=None)) == is_so,
             "the agent has judged the roles", every=0.3)


def test_replaced_passwords_stay_replaced(db1):
    db1.run("pgregent rotate passwords")
    rotated, comment = db1.value(ROLES), db1.value(GENERATION)
    set_passwords(db1, "A")
    chosen = db1.value(ROLES)
    wait_locked_out(db1)
    db1.sql("COMMENT ON ROLE pgregent_replicator IS 'replaced after a leak'")
    wait_for(lambda: db1.value(GENERATION) == comment, "the agent has its comment back", every=0.3)
    assert db1.value(ROLES) == chosen

    db1.sql(rotated)
    wait_locked_out(db1, False)
    db1.sql("COMMENT ON ROLE pgregent_replicator IS NULL")
    wait_for(lambda: db1.value(GENERATION) == comment, "the agent has its comment back", every=0.3)
    time.sleep(4)  # It looks once a second, and goes back only to a state that it has seen twice. Nothing shows that.
    restore_another_cluster(db1, "Q")
    wait_for(lambda: db1.value(ROLES) == rotated, "the agent has undone the restore", every=0.3)


def test_a_wrong_password_is_reported_while_the_roles_keep_changing(db1):
    """The report bars a switchover, so it must not lapse."""
    set_passwords(db1, "A")
    wait_locked_out(db1)
    until = time.monotonic() + 4  # The agent and the leader each look once a second.
    while time.monotonic() < until:
        db1.sql("ALTER ROLE pgregent_probe PASSWORD 'with a new salt each time'")
        assert "replication_login_fails" in db1.run("pgregent status --json", expect=None)


def test_a_crash_that_is_unclear_at_first_is_repaired_within_seconds(db1):
    data = db1.value("SHOW data_directory")
    # For 4 s, it looks as if an operator ran `postgres --single`.
    db1.run(f"cp /usr/bin/sleep /tmp/postgres; cd {data}; runuser -u postgres -- /tmp/postgres 4 & "
            "kill -KILL $(head -1 postmaster.pid); wait")
    wait_for(lambda: "server.restarted" in db1.run("journalctl -u pgregent-agent"), "the agent's start", 20, every=0.5)
