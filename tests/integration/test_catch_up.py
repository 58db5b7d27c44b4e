"""A node that was away catches up: from the operator's archive, or from a slot that holds its WAL during a repair.

The tests share one cluster that retains a few segments. Its restore_command fails or hangs while a file says so.
"""
import contextlib
import os
import pathlib
import signal

import pytest

from lab import postgres
from lab.controllers import CLUSTER, Controllers
from lab.hosts import Lab, wait_for

pytestmark = [pytest.mark.since(14)]

SETTINGS = """
archive_mode = on
archive_command = 'cp %p {archive}/%f.$$ && mv {archive}/%f.$$ {archive}/%f'
restore_command = 'while test -e ../hangs; do sleep 0.1; done; test ! -e ../fails && cp {archive}/%f %p'
wal_keep_size = 32MB
max_slot_wal_keep_size = 64MB
min_wal_size = 32MB
"""
BEYOND_RETENTION = 7


class Site:
    def __init__(self, lab):
        self.lab, self.archive = lab, lab.directory / "archive"
        self.archive.mkdir()
        postgres.give(self.archive)
        self.servers = postgres.cluster(lab)
        if int(postgres.version()) >= 15:
            self.servers[0].sql("GRANT ALTER SYSTEM ON PARAMETER restore_command TO pgregent")
        self.servers[0].sql("CREATE TABLE filler (n int)")
        for server in reversed(self.servers):
            with open(server.data / "postgresql.conf", "a", encoding="utf-8") as file:
                file.write(SETTINGS.format(archive=self.archive))
            server.stop()
            server.start()
        self.group = Controllers(lab, keeps_journal=False, agents=True)
        self.group.agent_settings["restarts"] = False
        self.group.start()
        self.group.apply(*self.servers, failover={"cooldown": "0s"}, durability={"degrade_after": "2s"})

    def wait_whole(self):
        """Returns the primary, then the standbys."""
        wait_for(self.group.is_whole, "all servers stream", timeout=120, every=0.3)
        name = self.group.status()["primary"]
        return sorted(self.servers, key=lambda server: server.name != name)

    def wait_problem(self, server, words):
        """The first problem of @server whose code, message or detail has @words."""
        def find():
            return next((it for it in self.group.status()["problems"] if it["node"] == server.name and
                         words in f"{it['reason_code']} {it['message']} {it['detail']}"), None)

        return wait_for(find, f"status says of {server.name}: {words}", timeout=60, every=0.2)

    def events(self):
        return self.group.run("events", CLUSTER).stdout


@contextlib.contextmanager
def store(server, manner):
    """For @server, the archive "fails" or "hangs"."""
    server.data.with_name(manner).touch()
    try:
        yield
    finally:
        server.data.with_name(manner).unlink()


@pytest.fixture(name="site", scope="module")
def fixture_site():
    with Lab() as lab:
        site = Site(lab)
        yield site
        site.group.stop()


def write_wal(primary, count=BEYOND_RETENTION):
    """Archives @count segments, and removes what may go. Returns their names."""
    names = []
    for _ in range(count):
        primary.sql("SET synchronous_commit = local; INSERT INTO filler VALUES (1)")
        names.append(primary.switch_wal())
    wait_for(lambda: primary.value("SELECT last_archived_wal >= %s FROM pg_stat_archiver", [names[-1]]),
             "the WAL is archived")
    primary.sql("CHECKPOINT")
    return names


def outrun(primary, *standbys):
    """Returns the first segment, once all these servers have removed it."""
    first = write_wal(primary)[0]

    def is_removed():
        primary.sql("SET synchronous_commit = local; INSERT INTO filler VALUES (1)")  # Else no checkpoint follows.
        for server in (primary, *standbys):
            server.sql("CHECKPOINT")
        return not any((server.data / "pg_wal" / first).exists() for server in (primary, *standbys))

    wait_for(is_removed, "the WAL is removed", every=0.3)
    return first


@contextlib.contextmanager
def keeping_its_files(server):
    """A second name for one of its files shows whether they were replaced."""
    file, witness = server.data / "base/1/1259", server.data.with_name("witness")
    witness.unlink(missing_ok=True)
    os.link(file, witness)
    yield
    assert file.samefile(witness), f"{server.name} was cloned"


@contextlib.contextmanager
def paused(pid):
    os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(pid, signal.SIGCONT)


def read_name(pid):
    with contextlib.suppress(OSError):
        return pathlib.Path(f"/proc/{pid}/comm").read_text(encoding="utf-8").strip()
    return None


def test_a_standby_catches_up_across_a_fork_that_the_archive_has_both_sides_of(site):
    old, standby, absent = site.wait_whole()
    with keeping_its_files(absent):
        absent.stop()
        outrun(old)
        wait_for(lambda: absent.name not in old.value("SHOW synchronous_standby_names"), "commits do without it")
        wait_for(lambda: site.group.status()["rule"]["in_force"] == 1, "the new rule is proven", every=0.2)
        old.sql("INSERT INTO filler VALUES (1)")  # The fork is within a segment.
        site.lab.isolate(old.host)
        wait_for(lambda: not standby.value("SELECT pg_is_in_recovery()"), "the standby is promoted", every=0.1)
        old.sql("SET synchronous_commit = local; CREATE TABLE only_the_old_primary_had ()")
        write_wal(old, 2)
        old.crash()
        outrun(standby)
        timeline = int(standby.switch_wal()[:8], 16)
        foreign = site.archive / f"{timeline + 1:08X}.history"
        with store(absent, "fails"):
            foreign.write_text(f"{timeline - 1}\t0/1000000\tpromoted by hand\n")
            absent.start()
            assert site.wait_problem(absent, "cannot read the WAL archive")["reason_code"] == "standby_not_streaming"
        wait_for(lambda: standby.value("SELECT state FROM pg_stat_replication WHERE application_name ~ %s",
                                       [f"^{absent.name}_e"]) == "streaming", "it streams", timeout=60)
        foreign.unlink()
        wait_for(lambda: absent.value("SHOW restore_command").startswith("while"), "it has its own command again")
    assert absent.value("SELECT to_regclass('only_the_old_primary_had')") is None
    site.lab.heal()
    site.wait_whole()


def run_on_alone(site, old, standbys):
    """@old loses its office, and then writes and removes WAL of its own. Returns the first segment of that."""
    site.lab.isolate(old.host)
    wait_for(lambda: not all(each.value("SELECT pg_is_in_recovery()") for each in standbys), "a promotion")
    # A checkpoint would wait for them once their sockets are full.
    wait_for(lambda: not old.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_replication"), "no WAL senders")
    old.sql("SET synchronous_commit = local; CREATE TABLE written_alone ()")
    return outrun(old)


@pytest.mark.independent
def test_an_old_primary_is_rewound_although_its_checkpoints_have_removed_the_fork(site):
    old, *standbys = site.wait_whole()
    with keeping_its_files(old):
        run_on_alone(site, old, standbys)
        site.lab.heal()
        site.wait_whole()
    assert old.value("SELECT to_regclass('written_alone')") is None


@contextlib.contextmanager
def partly_delivered(segment):
    """A reader of this archived file gets its first page, and then waits."""
    first_page = segment.read_bytes()[:8192]
    whole = segment.rename(segment.with_name("whole"))
    os.mkfifo(segment)
    postgres.give(segment)
    with open(segment, "r+b", buffering=0) as pipe:
        pipe.write(first_page)
        try:
            yield
        finally:
            whole.replace(segment)


@pytest.mark.on_request
@pytest.mark.independent
def test_a_rewind_survives_the_death_of_its_agent_within_a_fetched_segment(site):
    old, *standbys = site.wait_whole()
    agent = site.group.agents[old.name]
    with keeping_its_files(old):
        name = run_on_alone(site, old, standbys)
        with partly_delivered(site.archive / name):
            site.lab.heal()
            wait_for(lambda: any(file.stat().st_size > 0 for file in (old.data / "pg_wal").glob(f"{name}*")),
                     "a part of the segment has arrived", timeout=60)
            agent.kill()
        agent.start()
        site.wait_whole()
    assert old.value("SELECT to_regclass('written_alone')") is None
    assert not list((old.data / "pg_wal").glob(f"{name}.[0-9]*"))


@contextlib.contextmanager
def with_backups(site, server, primary, names):
    """The agent of @server uses a repository of pgBackRest with the segments @names. Yields the repository."""
    state, repository = site.group.agents[server.name].state, site.lab.directory / "repository"
    files = {"pgbackrest.conf": f"[global]\nrepo1-path={repository}\nlog-level-file=off\nlock-path={repository}\n"
                                f"[main]\npg1-path={primary.data}\npg1-socket-path={primary.host.storage}\n",
             "backup/repository": "0" * 32, f"backup/{'0' * 32}.json": '{"stanza": "main"}'}
    for directory in repository, state / "backup":
        directory.mkdir(exist_ok=True)
        postgres.give(directory)
    for name, text in files.items():
        (state / name).write_text(text)
    for command in ["stanza-create"], *(["archive-push", site.archive / name] for name in names):
        done = primary.host.run([postgres.pgbackrest(), f"--config={state}/pgbackrest.conf", "--stanza=main", *command],
                                user="postgres", group="postgres", extra_groups=[], cwd="/",
                                env={**os.environ, "HOME": str(repository)})
        assert done.returncode == 0, done.stdout + done.stderr
    try:
        yield repository
    finally:
        for name in files:
            (state / name).unlink()


@pytest.mark.on_request
@pytest.mark.independent
@pytest.mark.extras
def test_a_standby_waits_for_pgbackrest_and_catches_up(site, monkeypatch):
    primary, _, absent = site.wait_whole()
    monkeypatch.setenv("PATH", f"{postgres.pgbackrest().parent}:{os.environ['PATH']}")
    absent.stop()
    first = outrun(primary)
    names = sorted(file.name for file in site.archive.glob("?" * 24) if file.name >= first)
    with keeping_its_files(absent), with_backups(site, absent, primary, names) as repository, store(absent, "fails"):
        (repository / "archive").rename(repository / "away")
        absent.start()
        assert "repo" in site.wait_problem(absent, "cannot read the WAL archive")["detail"]
        (repository / "away").rename(repository / "archive")
        site.wait_whole()
    assert not (absent.data / "pg_wal/pgregent_archive").exists()


@pytest.mark.on_request
@pytest.mark.independent
def test_a_store_that_hangs_holds_up_no_switchover(site):
    primary, standby, absent = site.wait_whole()
    with keeping_its_files(absent):
        absent.stop()
        outrun(primary, standby)
        with store(absent, "fails"):
            absent.start()
            site.wait_problem(absent, "cannot read the WAL archive")
            with store(absent, "hangs"):
                wait_for(lambda: any(read_name(pid) == "sleep" for pid in absent.pids()), "the command hangs")
                site.group.cli("switchover", CLUSTER, "--to", standby.name)
                command = f"--read-archive {int(standby.switch_wal()[:8], 16)} "
                wait_for(lambda: command in absent.value("SHOW restore_command"), "it was frozen and verified again")
                assert "left to replay" in site.wait_problem(absent, "catching_up")["detail"]
        site.wait_whole()


@pytest.mark.on_request
@pytest.mark.independent
def test_an_archive_that_lacks_the_wal_means_a_clone(site):
    primary, _, absent = site.wait_whole()
    absent.stop()
    (site.archive / outrun(primary)).unlink()
    absent.start()
    wait_for(lambda: "the archive lacks it" in site.events(), "a clone is ordered", timeout=60, every=0.3)
    site.wait_whole()
    wait_for(lambda: f"{absent.name} is repaired" in site.events().partition("the archive lacks it")[2],
             "the repair is done", every=0.3)


@pytest.mark.on_request
@pytest.mark.independent
def test_the_slot_follows_a_copy_that_outlasts_the_retention(site):
    primary, _, cloned = site.wait_whole()
    position = "SELECT restart_lsn FROM pg_replication_slots WHERE slot_name = %s AND restart_lsn >= %s"
    cloned.stop()
    outrun(primary)
    site.group.cli("node", "reclone", CLUSTER, cloned.name, "--yes")
    copier = wait_for(lambda: primary.value("SELECT pid FROM pg_stat_progress_basebackup WHERE backup_streamed > 0"),
                      "the copy begins", every=0.001)
    with paused(copier):
        assert primary.value(position, [f"pgregent_{cloned.name}", "0/1"])
        for _ in range(3):
            begin = primary.value("SELECT pg_current_wal_lsn()")
            write_wal(primary, 2)
            wait_for(lambda lsn=begin: primary.value(position, [f"pgregent_{cloned.name}", lsn]), "the slot follows",
                     every=0.2)
    site.wait_whole()


@pytest.mark.on_request
@pytest.mark.independent
def test_check_says_how_long_the_retention_lasts(site):
    primary = site.wait_whole()[0]
    write_wal(primary, 3)

    def finding():
        return next(it for it in site.group.ask("check", CLUSTER)["findings"] if "for an absent standby" in it["what"])

    primary.configure(restore_command="")  # As after its promotion.
    assert finding()["level"] == "ok" and "minutes" in finding()["what"]
    file = primary.data / "postgresql.conf"
    settings = file.read_text()
    file.write_text(settings.replace("restore_command =", "# restore_command ="))
    assert (finding()["level"], finding()["reason_code"]) == ("warning", "wal_retention_short")
    file.write_text(settings)
    primary.configure(restore_command=None)
