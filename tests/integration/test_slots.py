"""Physical slots: those of standbys, those of outside consumers such as pg_receivewal, and their limits.

The tests share one cluster, in which only slots retain WAL, and nothing in PostgreSQL limits them.
"""
import pytest

from lab import postgres
from lab.controllers import CLUSTER, Controllers
from lab.hosts import Lab, wait_for

SETTINGS = {"failover": {"cooldown": "0s"}, "switchover": {"deadline": "60s"}}
SEGMENT = 16 << 20


def slots(server):
    """By name: is it in use, and how far does it retain WAL?"""
    return {name: (is_active, lsn) for name, is_active, lsn in server.sql(
        "SELECT slot_name, active, (restart_lsn - '0/0')::int8 FROM pg_replication_slots WHERE NOT temporary")}


def retained_from(server, name):
    """Where the WAL of that slot begins; 0 while it is missing or retains none."""
    return slots(server).get(name, (False, None))[1] or 0


def in_use(server):
    return {name for name, (is_active, _) in slots(server).items() if is_active}


def fill_segments(primary, count):
    """Returns the end of the WAL."""
    for _ in range(count):
        primary.sql("SELECT pg_logical_emit_message(true, 'filler', 'x')")
        primary.sql("SELECT pg_switch_wal()")
    return primary.value("SELECT (pg_logical_emit_message(true, 'filler', 'x') - '0/0')::int8")


class Site:
    """Before the adoption, pg3 streams through a slot of its own."""

    def __init__(self, lab):
        self.lab = lab
        self.servers = pg1, _, pg3 = postgres.cluster(lab)
        pg1.sql("SELECT pg_create_physical_replication_slot('third', true)")
        for server in reversed(self.servers):
            with open(server.data / "postgresql.conf", "a", encoding="utf-8") as file:
                file.write("max_slot_wal_keep_size = -1\nwal_keep_size = 0\nmin_wal_size = 32MB\nmax_wal_senders = 16\n"
                           "hot_standby_feedback = on\nwal_level = logical\n" +
                           ("primary_slot_name = third\n" if server is pg3 else ""))
            server.stop()
            server.start()
        wait_for(lambda: in_use(pg1) == {"third"}, "pg3 streams")
        self.backup = lab.host("backup", "10.0.3.2")
        self.group = Controllers(lab, keeps_journal=False, agents=True)
        self.group.agent_settings["restarts"] = False  # A test decides how long a server stays down.
        self.group.start()
        self.apply()

    def apply(self, **limits):
        self.group.apply(*self.servers, **SETTINGS, slots=limits)

    def wait_whole(self):
        """Returns the primary, then the standbys."""
        wait_for(self.group.is_whole, "all servers stream", timeout=120, every=0.3)
        name = self.group.status()["primary"]
        return sorted(self.servers, key=lambda server: server.name != name)

    def said(self, *words):
        return " ".join(self.group.run(*words, CLUSTER).stdout.split())

    def receive_wal(self, primary):
        """Until the backup host has every finished segment."""
        end = primary.byte_before("pg_current_wal_flush_lsn()")
        done = self.backup.run([postgres.program("pg_receivewal"), "-D", self.backup.directory, "--slot=barman",
                                "--no-loop", "--endpos", end, "--dbname", primary.dsn("replicator", "replication")])
        assert done.returncode == 0, done.stderr


@pytest.fixture(name="site", scope="module")
def fixture_site():
    with Lab() as lab:
        site = Site(lab)
        yield site
        site.group.stop()


def test_a_standbys_own_slot_is_adopted_and_the_others_get_one(site):
    pg1, pg2, pg3 = site.wait_whole()
    wait_for(lambda: in_use(pg1) == set(slots(pg1)) == {"pgregent_pg2", "pgregent_pg3"}, "both use a slot", every=0.1)
    fill_segments(pg1, 1)
    for standby, names in (pg2, {"pgregent_pg1", "pgregent_pg3"}), (pg3, {"pgregent_pg1", "pgregent_pg2"}):
        wait_for(lambda it=standby, wanted=names: set(slots(it)) == wanted, f"{standby.name} has copies", every=0.1)
    assert "max_slot_wal_keep_size is unlimited" in site.said("check")


@pytest.mark.on_request
def test_standbys_that_stream_give_up_their_slots_and_get_them_back(site):
    """The second half is what happens after an upgrade from a release that gave them none."""
    primary, *standbys = site.wait_whole()
    for server in site.servers:
        server.configure(max_slot_wal_keep_size="1GB")
    site.apply(mode="off")
    wait_for(lambda: not any(map(slots, site.servers)), "no slot is left", every=0.2)
    site.apply()
    wait_for(lambda: in_use(primary) == {f"pgregent_{it.name}" for it in standbys}, "both use a slot", every=0.2)
    for server in site.servers:
        server.configure(max_slot_wal_keep_size=None)


@pytest.mark.versions
def test_pg_receivewal_continues_without_a_gap(site):
    """It is away during a switchover and a failover, while checkpoints remove all WAL that no slot retains."""
    first, second, third = site.wait_whole()
    first.sql("SELECT pg_create_physical_replication_slot('barman', true)")
    site.receive_wal(first)
    site.group.cli("switchover", CLUSTER, "--to", second.name, "--dry-run")
    position = slots(first)["barman"][1]
    fill_segments(first, 2)
    site.group.cli("switchover", CLUSTER, "--to", second.name)
    assert slots(second)["barman"][1] // SEGMENT <= position // SEGMENT
    site.wait_whole()
    fill_segments(second, 2)
    second.sql("CHECKPOINT")
    wait_for(lambda: [slot["ready_on"] for slot in site.group.status()["slots"]] == [[first.name, third.name]],
             "the slot is ready", every=0.3)
    second.crash()
    wait_for(lambda: site.group.status()["primary"] != second.name, "a new primary", every=0.3)
    primary, *standbys = site.wait_whole()
    end = fill_segments(primary, 1)
    primary.sql("CHECKPOINT")
    site.receive_wal(primary)
    numbers = {int(path.name[16:24], 16) for path in site.backup.directory.glob("0" * 7 + "?" * 17)}
    assert numbers == set(range(min(numbers), end // SEGMENT)) and min(numbers) <= position // SEGMENT
    for standby in standbys:
        wait_for(lambda it=standby: retained_from(it, "barman") >= end - 2 * SEGMENT, "the copy follows", every=0.2)


def test_slots_of_absent_standbys_and_consumers_are_bounded(site):
    primary, standby, absent = site.wait_whole()
    name = f"pgregent_{absent.name}"
    has_xmin = "SELECT xmin IS NOT NULL FROM pg_replication_slots WHERE slot_name = %s"
    primary.sql("SELECT pg_create_physical_replication_slot('gone', true)")
    wait_for(lambda: primary.value(has_xmin, [name]), "feedback arrives", every=0.1)
    site.apply(max_wal="32MB", idle_timeout="1s")
    absent.stop()
    wait_for(lambda: not primary.value(has_xmin, [name]), "VACUUM is set free", every=0.2)
    assert retained_from(primary, name)
    absent.start()
    wait_for(lambda: name in in_use(primary), "it uses its slot again", every=0.1)

    absent.configure(hot_standby_feedback="off")
    wait_for(lambda: not primary.value(has_xmin, [name]), "feedback ends", every=0.1)
    site.apply(max_wal="32MB")
    original = slots(primary)["gone"]
    absent.stop()
    end = fill_segments(primary, 4)
    wait_for(lambda: slots(primary).get(name) == (False, None), "its WAL is set free", every=0.2)
    absent.start()
    wait_for(lambda: retained_from(standby, "gone") >= end - 3 * SEGMENT, "the copy is bounded", every=0.2)
    assert slots(primary)["gone"] == original
    wait_for(lambda: '"gone" would be left behind' in site.said("status"), "status names the slot", every=0.3)
    assert f'"gone" on {primary.name} is not in use and retains' in site.said("status")
    site.apply()


@pytest.mark.on_request
def test_a_new_leader_drops_copies_and_spares_an_operators_slot(site):
    primary, standby, _ = site.wait_whole()
    standby.sql("SELECT pg_create_physical_replication_slot('local', true)")
    primary.sql("SELECT pg_create_physical_replication_slot('brief')")
    site.group.cli("switchover", CLUSTER, "--to", standby.name, "--dry-run")
    wait_for(lambda: "brief" in slots(standby), "a copy", every=0.1)
    leader = site.group.leader()
    leader.kill()
    primary.sql("SELECT pg_drop_replication_slot('brief')")
    leader.start()
    wait_for(lambda: "brief" not in slots(standby), "the copy is dropped", every=0.1)
    standby.sql("SELECT pg_drop_replication_slot('local')")


def test_a_plain_logical_slot_is_named_before_and_after_it_is_left_behind(site):
    old, new, _ = site.wait_whole()
    old.sql("SELECT pg_create_logical_replication_slot('changes', 'test_decoding')", dbname="app")
    assert "behind: changes" in site.said("check")
    wait_for(lambda: '"changes" would be left behind' in site.said("status"), "status names the slot", every=0.3)
    done = site.group.run("switchover", CLUSTER, "--to", new.name)
    assert done.returncode == 0 and '"changes" will be left behind' in done.stderr
    wait_for(lambda: f'"changes" was left behind when {new.name}' in site.said("status"), "status says so", every=0.3)
    site.apply(ignore=["changes"])
    wait_for(lambda: "changes" not in site.said("status"), "it is ignored", every=0.3)


@pytest.mark.on_request
def test_a_slot_that_is_created_again_is_another_one(site):
    """The next leader still reports the loss, and applies the limits to the old slot."""
    old, new, _ = site.wait_whole()
    create = "SELECT pg_create_logical_replication_slot('connector', 'test_decoding')"
    old.sql(create, dbname="app")
    site.group.cli("switchover", CLUSTER, "--to", new.name)
    new.sql(create, dbname="app")
    site.wait_whole()
    site.group.transfer(next(member for member in site.group if member is not site.group.leader()))
    wait_for(lambda: '"connector" was left behind by a promotion, and created again' in site.said("status"),
             "status says so", every=0.3)
    site.apply(ignore=["changes"], idle_timeout="1s")
    wait_for(lambda: "connector" not in slots(old), "the old slot is dropped", every=0.2)
    site.apply(ignore=["changes"])
    new.sql("SELECT pg_drop_replication_slot('connector')")


def test_a_release_leaves_no_slot_of_pgregents(site):
    primary, *standbys = site.wait_whole()
    primary.sql("SELECT pg_create_physical_replication_slot('stays', true)")
    site.group.cli("switchover", CLUSTER, "--to", standbys[0].name, "--dry-run")
    wait_for(lambda: all("stays" in slots(standby) for standby in standbys), "copies", every=0.1)
    site.group.cli("forget", CLUSTER, "--release", "--yes")
    assert "stays" in slots(primary) and not any(name.startswith("pgregent") for name in slots(primary))
    assert [set(slots(standby)) - {"changes"} for standby in standbys] == [set(), set()]
    wait_for(lambda: primary.value("SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'") == 2,
             "the standbys stream without slots")
