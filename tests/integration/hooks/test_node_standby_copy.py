"""A clone copies the standby that the controller proposes, or else the primary."""
import concurrent.futures
import itertools
import subprocess

import pytest

from lab import postgres
from lab.hosts import wait_for
from node_ways import Connection, agent_only, compose_request, fixture_way, prepare_agent  # noqa: F401
from test_node import assert_follows, link_programs, replace

pytestmark = agent_only

EPOCH, FIRST_RULE = 2, 5


def stamp(server, rule=FIRST_RULE, epoch=EPOCH):
    return f"lab/main/{server.name}/e{epoch}/r{rule}"


class Clone:
    """Of @node, with @source as the proposal. The file `origin` shows whose files it has."""

    def __init__(self, node, source, primary):
        self.node, self.source, self.primary = node, source, primary
        self.programs, self.rules = link_programs(node.host.lab), itertools.count(FIRST_RULE + 1)
        self.gate = node.host.storage / "gate"
        for server in source, primary:
            server.configure(**{"pgregent.stamp": stamp(server)})
            (server.data / "origin").write_text(server.name)
            postgres.give(server.data / "origin")

    def wrap(self, script):
        """Instead of pg_basebackup, for the standby. $new is the directory to fill, and `backup` does that."""
        real = postgres.program("pg_basebackup")
        replace(self.programs, "pg_basebackup", f"""
            case $2 in *"'{self.source.address}'"*) ;; *) exec {real} "$@" ;; esac
            login=$2 new=$5
            backup() {{ {real} --dbname "$login" --pgdata "$new" --checkpoint fast --no-sync --progress "$@"; }}
            {script}""")

    def run(self, **variables):
        variables = {"PGREGENT_STAMP": stamp(self.node, next(self.rules)), "PGREGENT_TIMELINE_RULES": f"1={FIRST_RULE}",
                     "PGREGENT_DEADLINE_MS": 120000, **variables}
        request = compose_request(self.node, "reclone", EPOCH, self.primary, **variables)
        request["arguments"]["source"] = {"name": self.source.name, "host": self.source.address, "port": 5432,
                                          "replication_host": self.source.address, "replication_port": 5432}
        prepare_agent(self.node, PGREGENT_NODE_BIN_DIR=self.programs)
        with Connection(self.primary.host, self.node) as connection:
            connection.send(request)
            return connection.answer()

    def expect(self, origin, words, answer=None):
        answer = answer or self.run()
        assert answer["code"] == 0 and words in answer["output"], answer
        assert (self.node.data / "origin").read_text() == origin.name

    def run_while(self, event):
        """@event happens once the standby sends its files."""
        self.wrap("backup --max-rate 256k")
        with concurrent.futures.ThreadPoolExecutor() as pool:
            answer = pool.submit(self.run)
            wait_for(lambda: self.source.value("SELECT backup_streamed > 0 FROM pg_stat_progress_basebackup"),
                     "the standby sends its files")
            event()
            return answer.result()


@pytest.fixture(name="clone")
def fixture_clone(servers):
    pg1, pg2, pg3 = servers
    pg1.sql("CREATE TABLE later AS SELECT 1")
    return Clone(pg3, pg2, pg1)


@pytest.mark.versions
def test_a_standby_is_copied_before_its_first_restartpoint_on_a_new_timeline(servers):
    pg1, pg2, pg3 = servers
    pg1.configure(wal_retrieve_retry_interval="200ms")
    pg1.stop()
    pg2.configure(synchronous_standby_names="")
    pg2.sql("SELECT pg_promote()")
    pg3.configure(primary_conninfo=postgres.standby_source(pg3.host.lab, pg2, pg3.name))
    pg2.sql("CREATE TABLE later AS SELECT 1")
    clone = Clone(pg1, pg3, pg2)
    answer = clone.run(PGREGENT_STAMP=stamp(pg1, 1), PGREGENT_TIMELINE_RULES="2=1")
    clone.expect(pg3, "source is the standby pg3", answer)
    assert_follows(pg1, pg2, EPOCH)


@pytest.mark.on_request
def test_r11_a_standby_of_unknown_history_is_not_copied(clone):
    for text in stamp(clone.source, rule=FIRST_RULE - 1), stamp(clone.source, epoch=EPOCH - 1), stamp(clone.primary):
        clone.source.configure(**{"pgregent.stamp": text})
        clone.expect(clone.primary, "is not that of a standby of epoch 2")
    clone.source.configure(**{"pgregent.stamp": stamp(clone.source)})
    clone.wrap('backup && sed -i s,/e2/,/e3/, "$new/postgresql.auto.conf"')  # A failover has frozen it meanwhile.
    clone.expect(clone.primary, "is not that of a standby of epoch 2")
    clone.wrap('backup && touch "$new/pg_wal/000000020000000000000009"')
    clone.expect(clone.primary, "the copy is not from the history of pg1")


@pytest.mark.on_request
def test_r11_a_copy_must_hold_what_the_primary_had(clone):
    old = clone.node.host.storage / "old"
    subprocess.run([postgres.program("pg_basebackup"), "--host", clone.source.host.storage, "--pgdata", old,
                    "--checkpoint=fast", "--no-sync"], user="postgres", cwd="/", check=True)
    clone.primary.sql("INSERT INTO later VALUES (2)")
    clone.wrap(f'cp -a {old}/. "$new"')
    clone.expect(clone.primary, "the copy lacks WAL that pg1 had before it")

    path = clone.primary.value("SELECT pg_relation_filepath('later')")
    clone.wrap(f'backup && rm "$new/{path}"')
    clone.expect(clone.primary, 'the copy lacks relation "later"')


@pytest.mark.on_request
def test_a_copy_is_whole_although_its_last_records_change_no_page(clone):
    clone.primary.sql("CHECKPOINT")
    clone.primary.sql("SELECT pg_logical_emit_message(false, 'test', 'one'), pg_switch_wal()")
    clone.primary.sql("SELECT pg_create_restore_point('two'), pg_switch_wal()")
    clone.expect(clone.source, "source is the standby pg2")


@pytest.mark.on_request
def test_a_copy_that_could_not_catch_up_is_not_installed(clone):
    clone.wrap(f"backup && touch {clone.gate} && while [ -e {clone.gate} ]; do sleep 0.05; done")
    clone.primary.configure(wal_keep_size=0, synchronous_standby_names="")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        answer = pool.submit(clone.run)
        wait_for(clone.gate.exists, "the copy is complete")
        for _ in range(3):
            clone.primary.sql("INSERT INTO later VALUES (2); SELECT pg_switch_wal()")
            clone.primary.sql("CHECKPOINT")
        clone.gate.unlink()
        clone.expect(clone.primary, "pg1 has removed the WAL that follows the copy", answer.result())


@pytest.mark.on_request
def test_a_standby_can_be_stopped_or_promoted_while_it_is_copied(clone):
    clone.expect(clone.primary, "pg_basebackup failed", clone.run_while(clone.source.stop))
    clone.source.start()

    def promote():
        clone.primary.configure(**{"pgregent.stamp": stamp(clone.primary, epoch=EPOCH + 1)})
        assert clone.source.value("SELECT pg_promote()")

    before = clone.node.postmaster
    answer = clone.run_while(promote)
    assert (answer["code"], answer["problem"]["reason_code"]) == (1, "request_outdated"), answer
    assert clone.node.postmaster == before


@pytest.mark.on_request
@pytest.mark.timeout(300)
def test_a_standby_that_hangs_is_given_up(clone):
    answer = clone.run_while(clone.source.host.pause)
    clone.source.host.resume()
    clone.expect(clone.primary, "instead of pg2", answer)
