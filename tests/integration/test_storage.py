"""Data that is missing, or on a disk that hangs or fails, while the server runs and writes its WAL."""
import concurrent.futures
import contextlib
import re
import shutil
import urllib.error
import urllib.request

import pytest

from lab import agents, guard, postgres, tablespaces
from lab.controllers import Controllers
from lab.disks import Disk
from lab.hosts import Lab, process_state, wait_for

PATIENCE_S = 3
SETTINGS = {"detection": {"storage_hung_after": f"{PATIENCE_S}s"}, "failover": {"cooldown": "0s"}}


def manage(lab, servers):
    group = Controllers(lab, agents=True, keeps_journal=False)
    group.start()
    group.apply(*servers, **SETTINGS)
    return group


def findings(member, server):
    return re.findall(rf" node\.data cluster=main node={server.name} message=(.*) msg=", member.log)


def wait_finding(group, server, words):
    """@words: None for nothing."""
    def is_found(member):
        last = findings(member, server)[-1:]
        return last == ['""'] if words is None else last and words in last[0].replace('\\"', '"')
    wait_for(lambda: all(map(is_found, group)), f"of {server.name}, all controllers say: {words}", every=0.1)


def gets_readers(group, server):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    try:
        with group.operator.network(), opener.open(f"http://{server.address}:{agents.HEALTH_PORT}/replica", timeout=10):
            return True
    except urllib.error.HTTPError as refusal:
        assert refusal.code == 503
        return False


@contextlib.contextmanager
def hidden(*paths):
    for path in paths:
        path.rename(path.with_name("hidden"))
    yield
    for path in paths:
        path.with_name("hidden").rename(path)


def wait_failover(group, old, cause):
    wait_for(lambda: group.status()["primary"] != old.name, "a failover", every=0.2, timeout=90)
    assert cause in group.ask("history", "main")[0]["cause"]


@pytest.mark.versions
@pytest.mark.on_request
def test_standby_that_lacks_data_is_known(lab, servers):
    pg1, pg2, pg3 = servers
    places = [server.host.directory / "space" for server in servers]
    tablespaces.create(servers, "cold", places)
    group = manage(lab, servers)
    tablespaces.create_in_place(servers, "unused")
    cold = pg1.value("SELECT oid FROM pg_tablespace WHERE spcname = 'cold'")
    app = pg1.value("SELECT oid FROM pg_database WHERE datname = 'app'")
    namesake = pg1.connect(user="app", application_name=f"pgregent-agent/failing/{cold}/5")

    with hidden(pg2.data / f"base/{app}", pg3.data / f"base/{app}/PG_VERSION"):
        for standby in (pg2, pg3):
            wait_finding(group, standby, 'the files of database "app" are missing')
    for standby in (pg2, pg3):
        wait_finding(group, standby, None)
    places[2].chmod(0)
    wait_finding(group, pg3, 'tablespace "cold" cannot be read')
    places[2].chmod(0o700)

    pg2.stop()
    places[1].rename(places[1].with_name("unmounted"))
    places[1].mkdir()
    postgres.give(places[1])
    pg2.start()
    missing = f'tablespace "cold" is empty or missing at {places[1]}'
    wait_finding(group, pg2, missing)
    assert missing in group.run("check", "main").stdout
    wait_for(lambda: gets_readers(group, pg3) and not gets_readers(group, pg2), "only pg3 gets readers", every=0.2)

    # Replay fills the mount point with what looks like a tablespace. What it puts there, the real disk lacks.
    pg1.sql("CREATE TABLE later TABLESPACE cold AS SELECT 1")
    wait_for(lambda: "while WAL was replayed into it" in group.run("check", "main").stdout, "it is noticed", every=1)
    assert (pg2.data / f"pgregent_incomplete.{cold}").exists()
    assert not gets_readers(group, pg2)

    assert not any(findings(member, pg1) for member in group)
    assert group.ask("history", "main") == []
    namesake.close()
    group.stop()


@pytest.mark.on_request
def test_databases_that_are_being_created_lack_no_files(lab, servers):
    pg1, pg2, _ = servers
    group = manage(lab, servers)
    strategy = "STRATEGY file_copy" if int(postgres.version()) >= 15 else ""
    reports = "SELECT application_name FROM pg_stat_activity WHERE application_name LIKE 'pgregent-agent/database/%%'"
    pg1.sql("CREATE DATABASE kept")
    for number in range(80):
        pg1.sql(f"CREATE DATABASE tenant{number} {strategy}")
        assert not any(server.sql(reports) for server in servers)
    assert not any(findings(member, server) for member in group for server in servers)

    kept = pg1.value("SELECT oid FROM pg_database WHERE datname = 'kept'")
    with hidden(pg2.data / f"base/{kept}/PG_VERSION"):
        wait_finding(group, pg2, 'the files of database "kept" are missing')
        assert pg2.sql(reports)
    assert group.ask("history", "main") == []
    group.stop()


@pytest.mark.on_request
def test_primary_that_cannot_admit_clients_is_replaced_once_a_standby_can(lab, servers):
    pg1, pg2, pg3 = servers
    group = manage(lab, servers)
    watcher = pg1.connect()
    with hidden(pg1.data / "global/pg_filenode.map"):
        with hidden(pg2.data / "global/pg_filenode.map", pg3.data / "global/pg_filenode.map"):
            for server in servers:
                wait_finding(group, server, "pg_filenode.map")
            watcher.cursor().execute("SELECT pg_sleep(%s)", (2 * PATIENCE_S,))
            assert not any("verdict=hung" in member.log for member in group)
        wait_failover(group, pg1, "logins fail")
    watcher.close()
    group.stop()


def test_primary_that_lost_a_tablespace_lets_go_of_its_clients(lab, servers):
    """Without agents, so that no repair stops it."""
    places = [server.host.directory / "space" for server in servers]
    tablespaces.create(servers, "cold", places)
    group = Controllers(lab, keeps_journal=False)
    group.start()
    group.apply(*servers, **SETTINGS)
    client = servers[0].connect(user="app")
    places[0].rename(places[0].with_name("unmounted"))
    places[0].mkdir()
    wait_failover(group, servers[0], 'tablespace "cold"')
    wait_for(lambda: process_state(client.info.backend_pid) == "Z", "the client's session is ended")
    group.stop()


@pytest.mark.parametrize("fault", ["hangs", "is read-only"])
@pytest.mark.on_request
def test_primary_whose_tablespace_takes_no_writes_is_replaced(lab, servers, fault):
    disk = Disk(servers[0].host.directory / "cold")
    others = [standby.host.directory / "space" for standby in servers[1:]]
    tablespaces.create(servers, "cold", [disk.place / "space", *others])
    group = manage(lab, servers)
    if fault == "hangs":
        with disk.hung():
            wait_failover(group, servers[0], 'tablespace "cold" does not respond')
    else:
        disk.refuse_writes()
        wait_failover(group, servers[0], 'tablespace "cold"')
    group.stop()


def test_primary_whose_data_disk_hangs_is_replaced_unless_all_disks_hang():
    with Lab(disks=True) as lab:
        servers = pg1, pg2, pg3 = postgres.cluster(lab)
        pg1.stop()
        wal = shutil.move(pg1.data / "pg_wal", pg1.host.directory / "wal")
        postgres.give(wal, *wal.rglob("*"))
        (pg1.data / "pg_wal").symlink_to(wal)
        pg1.start()
        group = manage(lab, servers)
        with contextlib.closing(pg1.connect()) as watcher, contextlib.ExitStack() as standbys_hang:
            for standby in (pg2, pg3):  # First, because freezing a file system takes its time.
                standbys_hang.enter_context(standby.host.disk.hung())
            with pg1.host.disk.hung():
                for server in servers:
                    wait_finding(group, server, "the data directory does not respond")
                watcher.cursor().execute("SELECT pg_sleep(1)")
                assert not any("node=pg1 verdict=hung" in member.log for member in group)
                standbys_hang.close()
                wait_failover(group, pg1, "the data directory does not respond")
        group.stop()


def stall_reads(cursor):
    """Once the controllers know that the disk is busy, they need new sessions, which wait for a catalog."""
    def find(sql):
        cursor.execute(f"SELECT pg_stat_clear_snapshot(); {sql}")
        return cursor.fetchone()[0]
    probes = "FROM pg_stat_activity WHERE starts_with(query, 'EXECUTE probe')"
    reported = wait_for(lambda: find("SELECT max(clock_timestamp()) FROM pg_stat_activity "
                                     "WHERE application_name ~ 'wal-busy'"), "the agent reports a busy disk")
    wait_for(lambda: find(f"SELECT count(*) >= 3 {probes} AND state = 'idle' AND query_start > '{reported}'"),
             "all controllers have read that")
    assert find(f"BEGIN; LOCK pg_proc; SELECT count(pg_terminate_backend(pid)) {probes}") >= 2


@pytest.mark.skipif(not guard.THROTTLE.exists(), reason="this machine cannot throttle a disk")
@pytest.mark.parametrize("reads", ["are answered", "wait too"])
@pytest.mark.on_request
def test_primary_whose_wal_waits_behind_other_writes_is_not_replaced(reads):
    with Lab(disks=True) as lab, concurrent.futures.ThreadPoolExecutor() as background:
        servers = pg1, _, _ = postgres.cluster(lab)
        group = manage(lab, servers)
        pg1.host.disk.sync()
        for number in range(3 * PATIENCE_S * 8):  # In pieces: the throttle holds a large request back as a whole.
            (pg1.host.storage / f"bulk{number}").write_bytes(bytes(256 << 10))
        with contextlib.closing(pg1.connect()) as session, pg1.host.disk.slow(2 << 20):
            flush = background.submit(pg1.host.disk.sync)
            if reads == "wait too":
                stall_reads(session.cursor())
            flush.result()

        def longest_write_s():
            log = "".join(member.log for member in group)
            return max(map(int, re.findall(r"question=write took_ms=(\d+)", log)), default=0) / 1000
        wait_for(lambda: longest_write_s() > PATIENCE_S, "a write that was overdue is answered", every=0.2)
        assert group.ask("history", "main") == []
        group.stop()
