"""`pgregent restart` and `switchover --at`, with clients that write and read through PgBouncer."""
import contextlib
import re
import shlex
import subprocess
import threading

import pytest

from lab import agents, postgres
from lab.controllers import CLUSTER, Controllers, Refused, expect_exit_code, node_hooks
from lab.frontends import PgBouncer
from lab.hosts import Lab, process_state, wait_for
from lab.session import Session
from lab.writer import Writer, check


class Site:
    """Servers, their controllers and a pooler. The tests of this file use it one after the other."""

    def __init__(self, lab, count=3, has_agents=True):
        self.servers = postgres.cluster(lab, count)
        self.pooler = PgBouncer(lab.host("pooler", "10.0.2.1"), *self.servers)
        self.client = lab.host("client", "10.0.3.1")
        self.group = Controllers(lab, hooks=[self.pooler.hook(), *([] if has_agents else node_hooks(lab))],
                                 keeps_journal=False, **(agents.CONTROLLER_KEYS if has_agents else {}))
        self.agents = agents.start(self.servers, self.group.tls) if has_agents else {}
        self.group.start()
        self.group.apply(*self.servers, switchover={"pause_deadline": "20s", "deadline": "60s"})

    def configure(self, **settings):
        """In postgresql.conf of every server, without a reload."""
        for server in self.servers:
            with open(server.data / "postgresql.conf", "a", encoding="utf-8") as file:
                file.writelines(f"{name} = '{value}'\n" for name, value in settings.items())

    def show(self, name):
        return [server.value(f"SHOW {name}") for server in self.servers]

    def started(self):
        return [server.value("SELECT pg_postmaster_start_time()") for server in self.servers]

    def logs(self):
        """Of all servers, whoever started them."""
        return "".join(path.read_text(errors="replace") for server in self.servers
                       for path in [server.host.directory / "postgres.log", *server.host.storage.glob("*/server.log")])

    def restart(self, *options, expect=0):
        """What the command prints, without the waits, which depend on the machine."""
        wait_for(self.group.is_whole, "a healthy cluster", every=0.2)
        done = self.group.run("restart", CLUSTER, *options, timeout=240)
        expect_exit_code(done, expect)
        return "".join(line for line in done.stdout.splitlines(True) if "waiting: " not in line) + done.stderr

    def begin_restart(self, *options):
        command = self.group.shell_command("restart", CLUSTER, *options)
        return subprocess.Popen(shlex.split(command), stdin=subprocess.DEVNULL)

    def lead_with(self, failpoint):
        """A controller that leads, and will meet @failpoint."""
        leader = self.group.leader()
        follower = next(member for member in self.group if member is not leader)
        follower.stop()
        follower.start(failpoint=failpoint)
        self.group.transfer(follower)
        return follower

    @contextlib.contextmanager
    def undisturbed(self):
        """No transaction fails, the primary stays, and commits never go without a standby."""
        before = self.group.status()["primary"]
        reads, is_over = [], threading.Event()

        def read():
            session = Session(self.pooler.dsn(dbname="app_ro"), patience=120)
            with self.client.network():
                while not is_over.is_set():
                    reads.append(session.run(lambda cursor: cursor.execute("SELECT pg_sleep(0.1)"), "read committed"))

        reader = threading.Thread(target=read)
        writer = Writer(self.client, self.pooler.dsn(), interval=0.05, patience=120)
        writer.wait_write()
        reader.start()
        try:
            yield
            writer.wait_write()
        finally:
            is_over.set()
            reader.join()
            writes = writer.stop()
        assert reads and not [each for each in [*writes, *reads] if each.kind != "ok" or each.warning]
        status = self.group.status()
        assert status["primary"] == before
        lists = re.findall(r'parameter "synchronous_standby_names" changed to "(.*)"', self.logs())
        assert (lists or len(self.servers) == 2) and all("ANY 1" in names for names in lists)
        verdict = check(writes, *[server for server in self.servers if server.name == before])
        assert verdict.sound, verdict


@pytest.fixture(name="site", scope="module", params=["agents", pytest.param("ssh-node", marks=pytest.mark.on_request)])
def fixture_site(request):
    with Lab() as lab:
        site = Site(lab, has_agents=request.param == "agents")
        yield site
        site.group.stop()


@pytest.mark.on_request
@pytest.mark.sanitized
def test_refuses_what_would_not_end_well(site):
    pg2 = site.servers[1]
    before = site.started()
    assert site.restart("--pending") == "main has no node to restart\n"
    for name, line, refusal in [
            ("postgresql.conf", "shared_buffers = plenty", "shared_buffers"),
            ("postgresql.conf", "hot_standby = off", "hot_standby would be off"),
            ("postgresql.conf", "max_connections = 300", "max_connections would be 300 there, below 400"),
            ("pg_hba.conf", "host all all nowhere", "pg_hba.conf"),
            *([("postgresql.conf", "shared_preload_libraries = absent", "would not start")] if site.agents else [])]:
        text = (pg2.data / name).read_text()
        (pg2.data / name).write_text(f"{text}{line}\n")
        assert refusal in site.restart("--pending", expect=3)
        (pg2.data / name).write_text(text)
    assert "not a node of this cluster" in site.restart("--node", "pg9", expect=3)
    site.group.cli("pause", CLUSTER, "--reason", "test")
    assert "the cluster is paused" in site.group.cli("restart", CLUSTER, expect=3)["message"]
    site.group.cli("resume", CLUSTER)
    assert site.started() == before


@pytest.mark.main
def test_raising_a_limit_restarts_the_standbys_first(site):
    for server in site.servers:
        server.configure(max_connections=450)
    wait_for(lambda: all(node.get("pending_restart") == ["max_connections"] for node in site.group.status()["nodes"]),
             "status shows the pending restarts", every=0.2)
    assert "Restart the standbys first" in site.restart("--node", "pg1", expect=3)
    with site.undisturbed():
        assert site.restart("--pending") == """\
rolling restart of main:
  1. standby pg2: applies max_connections
  2. standby pg3: applies max_connections
  3. primary pg1, in place: applies max_connections
restarting pg2 (step 1 of 3)
restarting pg3 (step 2 of 3)
restarting pg1 (step 3 of 3)
the rolling restart of main is complete
"""
    assert site.show("max_connections") == 3 * ["450"]
    wait_for(lambda: all(node.get("pending_restart") == [] for node in site.group.status()["nodes"]),
             "status shows no pending restart", every=0.2)


@pytest.mark.versions
@pytest.mark.on_request
@pytest.mark.sanitized
def test_limits_go_up_and_down_although_the_leader_and_the_command_die(site):
    pg1 = site.servers[0]
    for server in site.servers:
        server.configure(max_connections=200)
    site.configure(max_prepared_transactions=50, max_worker_processes=12)
    if int(postgres.version()) >= 15:
        refusal = site.restart(expect=3)
        pg1.sql(refusal[refusal.index("GRANT"):])
        wait_for(lambda: site.restart("--dry-run"), "the standbys have the grant", tolerates=(Refused,))
    assert site.restart("--dry-run") == """\
rolling restart of main:
  1. standby pg2: applies max_worker_processes; keeps the old max_connections, max_prepared_transactions
  2. standby pg3: applies max_worker_processes; keeps the old max_connections, max_prepared_transactions
  3. primary pg1, in place: applies max_connections, max_prepared_transactions, max_worker_processes
  4. standby pg2: applies max_connections, max_prepared_transactions
  5. standby pg3: applies max_connections, max_prepared_transactions
"""
    leader = site.lead_with("restart.stopped:crash")
    earlier = site.group.status()["restart"] or {"id": 0}
    wait_for(site.group.is_whole, "a healthy cluster", every=0.2)
    with site.undisturbed():
        with site.begin_restart() as command:
            try:
                wait_for(lambda: leader.process.poll() is not None, "the leader dies after it has stopped pg2")
            finally:
                command.kill()
        leader.start()
        again = wait_for(lambda: site.group.leader() and site.group.cli("restart", CLUSTER), "the rest", timeout=240,
                         tolerates=(Refused,))
    assert (again["id"], again["state"], again["done"]) == (earlier["id"] + 1, "done", 5)
    assert [site.show(name) for name in ("max_connections", "max_prepared_transactions", "max_worker_processes")] == [
        3 * ["200"], 3 * ["50"], 3 * ["12"]]
    for server in site.servers:
        written = (server.data / "postgresql.auto.conf").read_text()
        assert "max_connections = '200'" in written and "max_prepared_transactions" not in written
    assert "is a lower setting" not in site.logs()


@pytest.mark.on_request
@pytest.mark.sanitized
def test_clients_go_on_if_the_leader_dies_while_the_primary_is_down(site):
    leader = site.lead_with("lift:crash")
    for server in site.servers:
        server.configure(max_connections=150)
    plan = wait_for(lambda: site.group.cli("restart", CLUSTER, "--dry-run"), "a plan", tolerates=(Refused,))
    assert [step["node"] for step in plan["steps"]] == ["pg1", "pg2", "pg3"]
    with site.undisturbed():
        site.restart("--node", "pg1")
    assert leader.process.poll() is not None
    leader.start()
    assert site.show("max_connections") == ["150", "200", "200"]


@pytest.mark.on_request
@pytest.mark.sanitized
def test_stops_at_a_standby_that_does_not_start(site):
    pg1, pg2, pg3 = site.servers
    before = [server.postmaster for server in (pg1, pg3)]
    text = (pg2.data / "postgresql.conf").read_text()
    (pg2.data / "postgresql.conf").write_text(f"{text}unix_socket_directories = '/absent'\n")
    with site.undisturbed():
        said = site.restart("--pending", expect=1)
    assert "stopped after 0 of 2 steps" in said and "/absent" in said
    assert [server.postmaster for server in (pg1, pg3)] == before
    assert "the rolling restart stopped" in site.group.run("status").stdout
    if site.agents:
        assert ".rejected" in said
        assert "pg2 has its last good files back" in said and "/absent" not in pg2.value("SHOW unix_socket_directories")
    else:
        assert "pg2 is down and did not start" in said
        assert "pg2 does not answer" in site.group.cli("restart", CLUSTER, expect=3)["message"]
        (pg2.data / "postgresql.conf").write_text(text)
        pg2.start()
    site.group.cli("restart", CLUSTER, "--cancel")
    assert "the rolling restart stopped" not in site.group.run("status").stdout
    if site.agents:  # The lower limit went with the rejected files.
        pg2.configure(max_connections=150)
        site.restart("--node", "pg2")


@pytest.mark.on_request
@pytest.mark.sanitized
def test_cancelling_leaves_a_standby_with_a_long_reader_running(site):
    pg3 = site.servers[2]
    before = site.started()
    wait_for(site.group.is_whole, "a healthy cluster", every=0.2)
    with contextlib.closing(pg3.connect(user="app")) as reader:
        reader.cursor().execute("BEGIN; SELECT 1")
        with site.begin_restart("--pending") as command:
            wait_for(lambda: "readers finish" in site.group.run("status").stdout, "it waits for the reader", every=0.2)
            assert "rolling restart" in site.group.cli("switchover", CLUSTER, expect=3)["message"]
            site.group.cli("restart", CLUSTER, "--cancel")
            assert command.wait(30) == 1
        reader.cursor().execute("COMMIT")
    assert site.group.status()["restart"]["state"] == "cancelled" and site.started() == before
    site.restart("--pending")
    assert site.show("max_connections") == 3 * ["150"]


@pytest.mark.on_request
@pytest.mark.sanitized
def test_a_standby_comes_back_although_its_agent_dies_after_stopping_it(site):
    if not site.agents:
        pytest.skip("ssh-node has no process that could die")
    pg3, agent = site.servers[2], site.agents["pg3"]
    before = pg3.postmaster
    agent.stop()
    agent.start(failpoint="server.stopped:stop")
    wait_for(site.group.is_whole, "a healthy cluster", every=0.2)
    with site.undisturbed(), site.begin_restart("--node", "pg3") as command:
        wait_for(lambda: "T" in map(process_state, agent.workers()) and not pg3.pids(), "pg3 has stopped", every=0.1)
        agent.kill()
        agent.start()
        assert command.wait(120) == 0
    assert pg3.postmaster != before


def test_a_scheduled_switchover_survives_its_leader_and_can_be_cancelled(site):
    group = site.group
    group.cli("switchover", CLUSTER, "--to", "pg3", "--at", "2999-01-31 02:30+01")
    assert "has scheduled a switchover to pg3 for 2999-01-31 01:30:00 UTC" in group.run("status").stdout
    group.cli("switchover", CLUSTER, "--at", "+1h", expect=3)
    group.cli("switchover", CLUSTER, "--cancel")
    group.cli("switchover", CLUSTER, "--cancel", expect=3)
    leader = group.leader()
    group.cli("switchover", CLUSTER, "--to", "pg2", "--at", "+3s")
    leader.kill()
    wait_for(lambda: group.status()["primary"] == "pg2" and group.is_whole(), "the switchover", every=0.2)
    leader.start()
    assert group.status()["scheduled_switchover"] is None


@pytest.mark.on_request
@pytest.mark.sanitized
def test_a_primary_that_does_not_start_is_replaced_and_its_schedule_dropped(site):
    group = site.group
    primary = next(server for server in site.servers if server.name == group.status()["primary"])
    group.cli("switchover", CLUSTER, "--at", "+1h")
    (primary.data / "recovery.conf").touch()  # No earlier configuration helps against that.
    writer = Writer(site.client, site.pooler.dsn(), interval=0.05, patience=120)
    writer.wait_write()
    assert f"{primary.name} did not come back" in site.restart("--node", primary.name, expect=1)
    writer.wait_write()
    status = group.status()
    writes = writer.stop()
    assert check(writes, next(server for server in site.servers if server.name == status["primary"])).sound
    assert {operation.kind for operation in writes} == {"ok"}
    assert "became the primary" in status["scheduled_switchover"]["failure"]


@pytest.mark.on_request
def test_commits_wait_for_the_only_standby_and_the_plan_says_so(lab):
    pair = Site(lab, count=2, has_agents=False)
    pair.configure(max_connections=300)
    with pair.undisturbed():
        assert "warning: commits wait while pg2 is down" in pair.restart()
    assert pair.show("max_connections") == 2 * ["300"]
    pair.group.stop()
