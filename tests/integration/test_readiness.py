""""can fail over now: yes" is true: prerequisites are re-checked, nodes are compared, and switchovers are gated."""
import contextlib
import re
import subprocess

import psycopg2.extras
import pytest

from lab import clocks, hosts, postgres
from lab.controllers import CLUSTER, Controllers
from lab.hosts import wait_for

HBA_GRANT = "EXECUTE ON FUNCTION pg_hba_file_rules()"
POOLER = """#!/bin/sh
[ "$PGREGENT_EVENT" = check ] || exit 0
[ -e "$0.slow" ] && echo 'warning: the pool is nearly full'
[ -e "$0.down" ] || exit 0
echo the pooler is down
exit 1
"""


class Site:
    """Three servers and their controllers. Each test leaves them healthy, with any server as the primary."""

    def __init__(self, lab):
        self.servers = postgres.cluster(lab)
        self.pooler = lab.directory / "pooler"
        self.pooler.write_text(POOLER)
        self.pooler.chmod(0o755)
        hook = {"name": "pooler", "command": str(self.pooler), "events": ["check", "switch"]}
        self.group = Controllers(lab, hooks=[hook], keeps_journal=False, agents=True)
        self.group.agent_settings["restarts"] = False  # A test decides how long a server stays down.
        self.group.start()
        self.group.apply(*self.servers)

    def roles(self):
        """The primary, then the standbys."""
        primary = self.group.status()["primary"]
        return sorted(self.servers, key=lambda server: server.name != primary)

    def problems(self):
        """What `check` objects to. This also makes the leader re-check at once."""
        def ask():  # Again, if the leader changes meanwhile.
            done = self.group.run("check", CLUSTER)
            return done.returncode in (0, 3) and done.stdout
        return wait_for(ask, "check answers", every=0.2)

    def wait_not_ready(self, *words, timeout=30):
        def is_explained():
            answer = self.group.status()["failover_ready"]
            return not answer["ready"] and all(word in answer["reason"] for word in words)
        wait_for(is_explained, f"not ready because of {words}", timeout=timeout, every=0.2)

    def wait_warning(self, *words):
        wait_for(lambda: any(all(word in warning for word in words) for warning in self.group.status()["warnings"]),
                 f"a warning about {words}", every=0.2)

    def wait_ready(self):
        wait_for(self.group.is_whole, "ready again", every=0.2)

    def refusal(self, *options):
        """Why a switchover is refused; its dry run must give the same reason."""
        dry, real = (self.group.run("switchover", CLUSTER, *options, *more) for more in (["--dry-run"], []))
        assert (dry.returncode, real.returncode) == (3, 3), (dry, real)
        assert dry.stderr and real.stderr.endswith(dry.stderr)  # A warning of drift may come first.
        return real.stderr


@pytest.fixture(name="shared_site", scope="module")
def fixture_shared_site():
    with hosts.Lab() as lab:
        site = Site(lab)
        yield site
        site.group.stop()  # Fails if a controller has crashed.


@pytest.fixture(name="site")
def fixture_site(shared_site):
    shared_site.wait_ready()
    return shared_site


@contextlib.contextmanager
def edited(server, name, change, restart=False):
    """Apply @change to a configuration file of @server for the duration of the block."""
    path = server.data / name
    before = path.read_text()

    def write(text):
        path.write_text(text)
        if restart:
            server.stop()
            server.start()
        else:
            server.configure()
    write(change(before))
    try:
        yield
    finally:
        write(before)


def with_setting(server, line, restart=False):
    return edited(server, "postgresql.conf", lambda text: f"{text}\n{line}\n", restart)


def without_replication_rule(server):
    return edited(server, "pg_hba.conf", lambda text: "".join(
        line for line in text.splitlines(keepends=True) if not (line.startswith("host") and " replication " in line)))


@pytest.mark.main
@pytest.mark.since(15)
def test_a_revoked_grant_is_noticed_without_being_asked(site):
    primary, *_ = site.roles()
    primary.sql("REVOKE EXECUTE ON FUNCTION pg_promote FROM pgregent")
    try:
        site.wait_not_ready("pg_promote", "GRANT EXECUTE", timeout=20)
        assert "can fail over now: no" in site.group.run("status").stdout
        assert "check.failed" in site.group.leader().log
    finally:
        primary.sql("GRANT EXECUTE ON FUNCTION pg_promote TO pgregent")
    site.wait_ready()


@pytest.mark.parametrize("role, words", [("pgregent", ["login refused"]), ("replicator", ["password", "replicator"])])
def test_a_changed_password_is_noticed_while_old_sessions_still_work(site, role, words):
    primary, *_ = site.roles()
    primary.sql(f"ALTER ROLE {role} PASSWORD 'another'")
    try:
        site.problems()
        site.wait_not_ready(*words)
    finally:
        primary.sql(f"ALTER ROLE {role} PASSWORD '{postgres.password(role)}'")


@pytest.mark.versions
@pytest.mark.on_request
def test_a_candidate_that_would_refuse_standbys_is_unfit(site):
    _, unfit, other = site.roles()
    with without_replication_rule(unfit):
        assert f"{other.address}/32" in site.problems()
        site.wait_not_ready(unfit.name, "pg_hba.conf")
        assert "pg_hba.conf" in site.refusal("--to", unfit.name)
        assert other.name in site.group.cli("switchover", CLUSTER, "--dry-run")["message"]


@pytest.mark.since(15)
@pytest.mark.on_request
def test_without_the_grant_a_trial_login_reveals_a_different_pg_hba_conf(site):
    primary, unfit, _ = site.roles()
    primary.sql(f"REVOKE {HBA_GRANT} FROM pgregent")
    try:
        wait_for(lambda: "pg_hba.conf cannot be read" in site.problems(), "the grant is missed")
        assert site.group.status()["failover_ready"]["ready"]
        with without_replication_rule(unfit):
            site.problems()
            site.wait_not_ready(unfit.name, "pg_hba.conf")
        site.wait_ready()
    finally:
        primary.sql(f"GRANT {HBA_GRANT} TO pgregent")


@pytest.mark.on_request
def test_a_candidate_whose_wal_senders_are_taken_is_unfit(site):
    _, unfit, _ = site.roles()
    with contextlib.ExitStack() as sessions, unfit.host.network():
        for _ in range(int(unfit.value("SHOW max_wal_senders")) - 4):
            sessions.enter_context(contextlib.closing(psycopg2.connect(
                unfit.dsn("replicator", "postgres"), connection_factory=psycopg2.extras.PhysicalReplicationConnection)))
        wait_for(lambda: "so many of its WAL senders" in site.problems(), "the check counts them", every=0.5)


@pytest.mark.on_request
def test_a_read_only_candidate_is_unfit_until_it_is_drained(site):
    _, unfit, _ = site.roles()
    with with_setting(unfit, "default_transaction_read_only = yes"):
        assert "default_transaction_read_only" in site.refusal("--to", unfit.name)
        site.problems()
        site.wait_not_ready(unfit.name, "default_transaction_read_only")
        site.group.cli("node", "drain", CLUSTER, unfit.name)
        wait_for(lambda: site.group.status()["failover_ready"]["ready"], "ready without it", every=0.2)
    site.group.cli("node", "drain", CLUSTER, unfit.name, "--undo")


@pytest.mark.versions
def test_weakened_durability_is_reported_at_every_level(site):
    primary, *_ = site.roles()
    targets = {"DATABASE app": "database app", "ROLE writer": "role writer",
               "ROLE app IN DATABASE app": "role app in database app"}
    for target in targets:
        primary.sql(f"ALTER {target} SET synchronous_commit = 'local'")
    said = site.problems()
    for target, name in targets.items():
        assert f"ALTER {target} RESET synchronous_commit;" in said
        site.wait_warning(f"synchronous_commit is local for {name}")
        primary.sql(f"ALTER {target} RESET synchronous_commit")
    assert site.group.status()["failover_ready"]["ready"]
    with with_setting(primary, "synchronous_commit = local\nwal_keep_size = 0\nfull_page_writes = off"):
        site.problems()
        site.wait_not_ready(primary.name, "synchronous_commit")
        site.wait_warning("wal_keep_size is 0")
        site.wait_warning("full_page_writes is off")


@pytest.mark.versions
def test_every_command_reads_a_value_as_postgresql_does(site):
    _, standby, _ = site.roles()
    limit = int(standby.value("SHOW max_connections"))

    def opinions():
        restart = site.group.run("restart", CLUSTER, "--dry-run")
        return [site.problems(), restart.stdout + restart.stderr, site.group.run("config", "diff", CLUSTER).stdout]

    for spelling in (f"{limit / 10}e1", hex(limit), f"{limit - 1}.6"):
        with with_setting(standby, f"max_connections = '{spelling}'"):
            assert [said for said in opinions() if "max_connections" in said] == []
    with with_setting(standby, f"max_connections = '{(limit - 1) / 10}e1'"):
        for said in opinions():
            assert re.search(rf"max_connections.*\b{limit - 1}\b", said), said


@pytest.mark.on_request
def test_a_failing_pooler_hook_decides_readiness_and_the_dry_run(site):
    slow, down = site.pooler.with_suffix(".slow"), site.pooler.with_suffix(".down")
    slow.touch()
    findings = site.group.ask("check", CLUSTER)["findings"]
    assert ("warning", "hook pooler: the pool is nearly full") in [(it["level"], it["what"]) for it in findings]
    slow.rename(down)
    try:
        assert "the pooler is down" in site.refusal()
        site.problems()
        site.wait_not_ready("the pooler is down")
    finally:
        down.unlink()


@pytest.mark.versions
@pytest.mark.on_request
def test_a_limit_is_raised_by_restarting_the_standbys_and_switching_over(site):
    _, first, second = site.roles()
    for server in site.servers:
        with open(server.data / "postgresql.conf", "a", encoding="utf-8") as file:
            file.write("max_locks_per_transaction = 80\n")
    first.stop()
    first.start()
    if int(postgres.version()) >= 14:
        site.wait_warning(f"{first.name}: max_locks_per_transaction is 80 here but 64 on {second.name}")
    else:
        site.wait_not_ready(first.name, "max_locks_per_transaction", second.name)
    assert "max_locks_per_transaction" in site.refusal("--to", first.name)
    second.stop()
    second.start()
    site.wait_ready()
    site.group.cli("switchover", CLUSTER, "--to", first.name)
    site.wait_ready()
    assert site.roles()[0] is first


@pytest.mark.on_request
def test_a_failover_that_would_leave_no_synchronous_standby_is_announced(site):
    *_, standby = site.roles()
    standby.stop()
    try:
        site.wait_warning("too few synchronous standbys (0 of 1)")
    finally:
        standby.start()


def test_without_a_quorum_the_answer_is_no(site):
    leader = site.group.leader()
    others = [member for member in site.group if member is not leader]
    for member in others:
        member.kill()
    try:
        wait_for(lambda: site.group.run("status").returncode == 4, "no controller leads", every=0.2)
        answer = site.group.cli("status", "main", expect=4)["failover_ready"]
        assert not answer["ready"] and "no quorum" in answer["reason"]
    finally:
        for member in others:
            member.start()
    site.wait_ready()


def test_an_issuer_that_expires_before_the_certificate_of_a_server_is_named(site):
    standby = site.roles()[1]

    def issue(ca_days):
        """The CA was made a year ago. The server's own certificate is new, and lasts only two days."""
        request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
        subprocess.run(f"""LD_PRELOAD={clocks.LIBRARY} FAKETIME=-365d FAKETIME_DISABLE_SHM=1 \\
                               {request} -subj /CN=own -keyout own-ca.key -out own-ca.crt -days {365 + ca_days}
                           {request} -subj /CN=db -CA own-ca.crt -CAkey own-ca.key -keyout own.key -out own.crt -days 2
                           cat own-ca.crt >>own.crt; chown --reference . own*""",
                       shell=True, check=True, cwd=standby.data)

    issue(ca_days=1)
    with with_setting(standby, "ssl = on\nssl_cert_file = 'own.crt'\nssl_key_file = 'own.key'"):
        assert site.problems().count("certificate expires") == 1
        site.wait_warning(standby.name, "a CA in the chain of its certificate expires")
        assert site.group.status()["failover_ready"]["ready"]
        issue(ca_days=40)
        standby.configure()
        assert "certificate expires" not in site.problems()
