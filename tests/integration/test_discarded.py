"""What an old primary has committed beyond the fork is reported, and is set aside or held if it may count."""
import contextlib
import datetime
import pathlib
import re
import subprocess

import psycopg2
import pytest

from lab import postgres
from lab.controllers import CLUSTER, Controllers
from lab.hosts import Lab, NotYet, wait_for
from lab.writer import Writer

pytestmark = pytest.mark.sanitized

PAST_THE_FENCE = {"dbname": "app", "options": "-c session_preload_libraries="}


class Site:
    def __init__(self, lab):
        self.lab = lab
        self.servers = postgres.cluster(lab)
        self.group = Controllers(lab, agents=True)
        self.group.agent_settings["restarts"] = False
        self.group.start()

    def specify(self, acks, on_loss):
        """Returns the primary, once it enforces that."""
        self.group.apply(*self.servers, durability={"acks": acks, "on_shortage": "block"}, rejoin={"on_loss": on_loss},
                         failover={"cooldown": "0s", "max_lag": "1GB"},
                         detection={"timeout": "10s", "down_after": "10s", "storage_hung_after": "60s"})
        wait_for(lambda: self.group.status()["writes"]["acks"] == acks and self.group.is_whole(), "the policy holds")
        return self.primary

    @property
    def primary(self):
        name = self.group.status()["primary"]
        return next(server for server in self.servers if server.name == name)

    def node(self, server):
        return next(node for node in self.group.status()["nodes"] if node["name"] == server.name)

    @contextlib.contextmanager
    def losing(self, old):
        """What @old commits in the block reaches no standby. Then it dies, and is replaced."""
        standbys = [server for server in self.servers if server is not old]
        written = old.value("SELECT pg_current_wal_flush_lsn()")
        for standby in standbys:
            wait_for(lambda it=standby: it.value("SELECT pg_last_wal_replay_lsn() >= %s", [written]), "all is replayed")
        self.lab.cut(old.host, [standby.host for standby in standbys])
        yield
        old.kill()
        wait_for(lambda: self.primary is not old and self.group.status()["phase"] != "failover", "a failover",
                 every=0.1)
        self.lab.heal()

    def wait_whole(self):
        wait_for(self.group.is_whole, "all servers stream", timeout=120, every=0.1)

    def report(self, server, condition=bool):
        def find():
            reports = self.group.ask("history", CLUSTER)[-1]["discarded"]
            for report in reports:
                if report["node"] == server.name and condition(report):
                    return report
            raise NotYet(reports)

        return wait_for(find, f"the report on {server.name}", every=0.1)

    def text(self, *words):
        return self.group.run("--output", "text", *words).stdout


@pytest.fixture(name="site", scope="module")
def fixture_site():
    with Lab() as lab:
        site = Site(lab)
        yield site
        site.group.stop()


def commit_alone(server, sql):
    server.sql(f"SET synchronous_commit = local; {sql}", dbname="app")


def names(report):
    return {relation["name"]: relation["commits"] for relation in report["relations"]}


def ledger(server):
    return {row[0] for row in server.sql("SELECT id FROM ledger", **PAST_THE_FENCE)}


@pytest.mark.versions
def test_commits_that_a_synchronous_failover_leaves_behind_are_reported_and_not_held(site):
    old = site.specify(acks=1, on_loss="hold")
    old.sql('CREATE TABLE "bücher <b>" (n int); CREATE TABLE untouched (n int)', dbname="app")
    agent = site.group.agents[old.name]
    agent.kill()
    agent.start(failpoint="discard.copied:crash")
    began = datetime.datetime.now(datetime.timezone.utc).replace(microsecond=0)
    with site.losing(old):
        for _ in range(3):
            commit_alone(old, 'INSERT INTO "bücher <b>" VALUES (1)')
        old.sql("SELECT pg_switch_wal()")
        commit_alone(old, """DO $$ BEGIN FOR n IN 1..400 LOOP
            BEGIN INSERT INTO "bücher <b>" VALUES (n); EXCEPTION WHEN OTHERS THEN END; END LOOP;
            BEGIN INSERT INTO ledger (id) VALUES (-1); EXCEPTION WHEN OTHERS THEN END; END $$""")
        old.sql("BEGIN; INSERT INTO untouched VALUES (1); ROLLBACK", dbname="app")
        commit_alone(old, "ANALYZE ledger")
        xid = old.value("SELECT pg_snapshot_xmax(pg_current_snapshot())::text")
        wait_for(lambda: old.value("SELECT pg_snapshot_xmax(pg_current_snapshot())::text") != xid, "a probe writes")
    site.wait_whole()

    report = site.report(old, lambda it: None not in names(it))
    assert " operation.killed " in agent.log
    assert (report["commits"], report["incomplete"], report["wal_error"]) == (4, None, None)
    assert names(report) == {'public."bücher <b>"': 4, "public.ledger": 1}
    assert not report["may_be_acknowledged"] and not report["held"]
    assert report["fork_lsn"] == site.group.ask("history", CLUSTER)[-1]["switch_lsn"]
    first, last = (datetime.datetime.fromisoformat(report[key]) for key in ("first_commit", "last_commit"))
    assert began <= first <= last <= datetime.datetime.now(datetime.timezone.utc)
    dumped = subprocess.run([postgres.program("pg_waldump"), "--path", report["wal_directory"], "--timeline",
                             str(report["timeline"]), "--start", report["fork_lsn"], "--rmgr", "Transaction"],
                            capture_output=True, text=True, check=False).stdout
    assert len(re.findall("desc: COMMIT", dumped)) >= 6  # With ANALYZE and the probe.
    text = site.text("history", CLUSTER)
    assert "had 4 commits beyond the fork. They were never acknowledged" in text and "bücher" in text


def test_a_node_with_acknowledged_commits_is_held_until_an_operator_releases_it(site):
    old = site.specify(acks=0, on_loss="hold")
    writer = Writer(old.host, old.dsn("writer"), interval=0.02)
    writer.wait_write()
    with site.losing(old):
        for _ in range(5):
            writer.wait_write()
        acknowledged = {operation.id for operation in writer.stop() if operation.kind == "ok"}
        old.sql("CREATE TABLE only_here AS SELECT 1 AS n", dbname="app")
    wait_for(lambda: site.node(old)["held"], f"{old.name} is held", timeout=120, every=0.1)

    lost = ledger(old) - ledger(site.primary)
    assert len(lost) >= 5 and acknowledged <= ledger(old)
    report = site.report(old, lambda it: "public.only_here" in names(it))
    assert (report["commits"], names(report)["public.ledger"]) == (len(lost) + 1, len(lost))
    assert report["may_be_acknowledged"] and report["held"]
    for command in "status", "explain":
        assert f"pgregent node rejoin {CLUSTER} {old.name}" in site.text(command, CLUSTER)

    def is_refused():
        try:
            old.sql("INSERT INTO ledger (id) VALUES (-2)", user="writer", dbname="app")
        except psycopg2.errors.ReadOnlySqlTransaction:
            return int(postgres.version()) < 15
        except psycopg2.OperationalError:
            return True
        pytest.fail("the held node takes writes")
        return False

    wait_for(is_refused, "applications are refused")
    site.group.cli("apply", "-f", site.group.operator.directory / "main.yaml")  # It is no second primary.

    # Neither another leader nor another epoch disturbs an operator's session.
    with contextlib.closing(old.connect(**PAST_THE_FENCE)) as session:
        agent = site.group.agents[old.name]
        agent.kill()
        site.group.transfer(next(member for member in site.group if member is not site.group.leader()))
        assert site.report(old)["commits"] == report["commits"] and site.node(old)["held"]
        agent.start()
        wait_for(lambda: site.group.status()["failover_ready"]["ready"], "the leader knows the nodes", every=0.1)
        demoted = site.primary
        site.group.cli("switchover", CLUSTER, "--deadline", "60s")
        wait_for(lambda: site.node(old)["held"], f"{old.name} is held again", every=0.1)
        session.cursor().execute("SELECT n FROM only_here")

    assert site.group.cli("node", "rejoin", CLUSTER, old.name, expect=3)["reason_code"] == "not_confirmed"
    site.group.cli("node", "rejoin", CLUSTER, old.name, "--yes")
    site.wait_whole()
    assert not ledger(old) & lost
    site.report(demoted)  # The leader asks the agents once a second, and both rewinds can take less.
    after_failover, after_switchover = (it["discarded"] for it in site.group.ask("history", CLUSTER)[-2:])
    assert [(it["commits"], it["held"]) for it in after_failover if it["node"] == old.name] == [(len(lost) + 1, False)]
    assert [it["commits"] for it in after_switchover] == [0]
    assert list(pathlib.Path(report["wal_directory"]).iterdir())


def test_the_only_copy_of_commits_is_set_aside_although_the_worker_dies_meanwhile(site):
    old = site.specify(acks=1, on_loss="repair")
    agent = site.group.agents[old.name]
    agent.kill()
    with site.losing(old):
        old.sql("SET synchronous_commit = local; CREATE TABLE last_rows AS SELECT 7 AS n", dbname="app")
        site.group.cli("failover", CLUSTER, "--accept-data-loss", "--yes")
    agent.start(failpoint="aside.moved_out:crash")
    site.wait_whole()
    assert "failpoint name=aside.moved_out" in agent.log

    [kept] = wait_for(lambda: site.group.status()["kept_data"], "the data is listed", every=0.1)
    assert kept["node"] == old.name and kept["path"] in site.text("status", CLUSTER)
    rows = subprocess.run([postgres.program("postgres"), "--single", "-D", kept["path"], "app"], text=True, check=True,
                          input="TABLE last_rows", capture_output=True, user=pathlib.Path(kept["path"]).owner()).stdout
    assert 'n = "7"' in rows
    site.group.cli("node", "release", CLUSTER, old.name, "--yes")
    wait_for(lambda: not site.group.status()["kept_data"], "it is deleted", every=0.1)
    assert not pathlib.Path(kept["path"]).exists()


@pytest.mark.on_request
def test_a_clone_goes_on_although_the_wal_is_damaged_and_cannot_be_kept(site):
    old = site.specify(acks=0, on_loss="repair")
    old.sql("SELECT pg_switch_wal()")  # The WAL before the fork ends in zeroes.
    old.sql("CREATE TABLE many (n int)", dbname="app")
    agent = site.group.agents[old.name]
    agent.kill()
    agent.config["discarded"] = {"max_size": "1MB"}
    with site.losing(old):
        old.sql("INSERT INTO ledger (id) VALUES (-3)", dbname="app")
        old.sql("INSERT INTO many SELECT generate_series(1, 20000)", dbname="app")
        segment, end = old.sql("SELECT * FROM pg_walfile_name_offset(pg_current_wal_flush_lsn())")[0]
    with open(old.data / "pg_wal" / segment, "r+b") as file:
        file.seek(end - 500_000)
        file.write(b"x" * 100)
    site.group.cli("node", "reclone", CLUSTER, old.name, "--yes")
    agent.start()
    site.wait_whole()
    report = site.report(old, lambda it: names(it) == {"public.ledger": 1})
    assert (report["commits"], report["may_be_acknowledged"], report["wal_directory"]) == (1, True, None)
    assert "discarded.max_size" in report["wal_error"] and "pg_waldump stopped" in report["incomplete"]
