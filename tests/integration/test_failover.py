"""What can happen to a cluster, and what the controllers make of it.

Each test is named for the rule of docs/internals/protocol.md that it shows, and ends before the judge of lab/cluster.py: nothing that
was acknowledged is lost, and never did two servers acknowledge.
"""
import concurrent.futures
import contextlib

import psycopg2
import pytest

from lab import postgres
from lab.cluster import POLL, SETTINGS, Cluster
from lab.controllers import CLUSTER, Controllers, node_hooks
from lab.hosts import Lab, wait_for
from lab.writer import Writer

pytestmark = [pytest.mark.main, pytest.mark.independent]


# --- Servers and hosts

def ask_who_writes(client):
    """In a transaction of its own, which only a primary takes."""
    with client, client.cursor() as cursor:
        cursor.execute("SELECT host(inet_server_addr()), txid_current()")
        return cursor.fetchone()[0]


@pytest.mark.parametrize("fault", [pytest.param("postmaster killed", marks=pytest.mark.every_version),
                                   pytest.param("host silent", marks=pytest.mark.versions),
                                   pytest.param("host paused", marks=pytest.mark.versions)])
@pytest.mark.loopback
def test_r11_lost_primary_is_replaced_and_comes_back_as_a_standby(cluster, fault):
    """The pooler's clients keep their connections."""
    old = cluster.primary
    with cluster.client.network():
        client = psycopg2.connect(cluster.pooler.dsn())
    assert ask_who_writes(client) == old.address
    if fault == "postmaster killed":
        old.kill()
    elif fault == "host silent":
        cluster.lab.isolate(old.host)
    else:
        old.host.pause()
    new = cluster.wait_successor(old)
    cluster.lab.heal()
    old.host.resume()
    cluster.wait_whole()
    with contextlib.closing(client):
        assert ask_who_writes(client) == new.address
    cluster.judge()


@pytest.mark.parametrize("role", ["pgregent", "replicator"])
@pytest.mark.on_request
def test_r11_server_is_found_again_whose_name_led_to_another(role):
    """Connections to that one, of controllers or of standbys, would last for ever."""
    with contextlib.closing(Cluster(lab=Lab(names=True))) as cluster:
        primary, other = cluster.primary, cluster.standbys[0]
        misled, sessions = cluster.lab.hosts.values(), f"FROM pg_stat_activity WHERE usename = '{role}'"
        before = other.value(f"SELECT count(*) {sessions}")
        cluster.lab.names.mislead(misled, primary.name, other.address)
        primary.sql(f"SELECT pg_terminate_backend(pid) {sessions}")
        wait_for(lambda: other.value(f"SELECT count(*) {sessions}") > before, "they get to another one")
        if role == "pgregent":  # They take the primary for a standby. Until they do, the cluster only seems whole.
            wait_for(lambda: cluster.group.status()["recovery"], "a failover begins", every=POLL)
        cluster.lab.names.mislead(misled, primary.name)
        cluster.judge()


@pytest.mark.loopback
def test_r13_degrading_is_a_decision_and_taken_back(cluster):
    primary, standbys = cluster.primary, cluster.standbys
    for standby in standbys:
        standby.kill()
    cluster.wait_write(primary)
    status = cluster.group.status()
    assert status["phase"] == "degraded" and status["rule"]["acks"] == 0 and not status["failover_ready"]["ready"]
    for standby in standbys:
        standby.start()
    cluster.judge()
    assert cluster.primary is primary


@pytest.mark.loopback
@pytest.mark.on_request
def test_r13_lost_site_of_the_primary_takes_no_commit_along(cluster):
    """The standby beside the primary is not synchronous, so the one in the other site is enough for a failover."""
    old, (near, far) = cluster.primary, cluster.standbys
    nodes = [{**cluster.group.node(server), "site": "west" if server is far else "east"} for server in cluster.servers]
    cluster.group.apply(*cluster.servers, **{**SETTINGS, "nodes": nodes, "durability": {"site": "other"}})
    cluster.wait_whole()
    assert cluster.group.status()["rule"]["names"] == [far.name]
    cluster.wait_write(old)
    near.crash()
    old.crash()
    cluster.wait_write(far)
    near.start()
    cluster.group.apply(*cluster.servers, **SETTINGS)
    cluster.judge()


def add_hook(cluster, name, command, *events, **keys):
    """One that every controller runs."""
    for controller in cluster.group:
        controller.config["hooks"].append({"name": name, "command": str(command), "events": events, "run_on": "every",
                                           **keys})
        controller.kill()
        controller.start()


@pytest.mark.loopback
def test_r11_every_controller_cuts_off_the_same_server(cluster):
    """A follower may learn later than its leader's request what that is about. It still knows of the last recovery."""
    traces = cluster.lab.directory / "traces"
    traces.mkdir()
    script = traces / "hook"
    script.write_text(f"#!/bin/sh\necho $PGREGENT_CONTROLLER $PGREGENT_NODE_NAME >>{traces}/$PGREGENT_EPOCH\n")
    script.chmod(0o755)
    add_hook(cluster, "trace", script, "fence")

    def cut_off():
        return sorted((traces / str(cluster.group.status()["epoch"])).read_text().splitlines())

    for _ in range(2):
        cluster.wait_whole()
        old = cluster.primary
        old.kill()
        cluster.wait_successor(old)
        wanted = [f"{controller.name} {old.name}" for controller in cluster.group]
        wait_for(lambda all_of_them=wanted: cut_off() == all_of_them, "each has run it, once", every=POLL,
                 tolerates=(FileNotFoundError,))
    cluster.judge()


@pytest.mark.loopback
def test_r1_explain_names_the_controllers_whose_hooks_are_missing(cluster):
    """One that is gone has no say in whether a failover begins, but its pooler has to lead to the new primary."""
    add_hook(cluster, "own", "/bin/true", "veto", "switch")
    cluster.wait_whole()
    leader, old = cluster.group.leader(), cluster.primary
    absent = next(controller for controller in cluster.group if controller is not leader)
    absent.kill()
    old.kill()
    cluster.wait_successor(old)
    wait_for(lambda: f"not run their hooks: {absent.name}" in cluster.group.reason(), "it is named", every=POLL)
    absent.start()
    cluster.judge()


@pytest.mark.loopback
@pytest.mark.on_request
def test_r1_a_switchover_does_not_wait_for_the_pause_hook_of_a_restarted_controller(cluster):
    flags = cluster.lab.directory / "flags"
    flags.mkdir()
    script = flags / "hook"
    script.write_text(f"#!/bin/sh\nrm {flags}/$PGREGENT_CONTROLLER || exit 0\nwhile kill -0 $PPID; do sleep 0.1; done\n")
    script.chmod(0o755)
    add_hook(cluster, "hanging", script, "pause", "resume", timeout="2min")
    cluster.wait_whole()
    leader, old = cluster.group.leader(), cluster.primary
    restarted = next(controller for controller in cluster.group if controller is not leader)
    (flags / restarted.name).touch()
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        switchover = pool.submit(cluster.group.cli, "switchover", CLUSTER)
        wait_for(lambda: not (flags / restarted.name).exists(), "its hook hangs")
        restarted.kill()
        restarted.start()
        switchover.result(timeout=20)  # Waiting for that hook would end in a switchover too, much later.
    cluster.wait_successor(old)
    cluster.judge()


# --- The network

def test_r12_primary_cut_off_from_controllers_only_is_left_alone(cluster):
    primary, epoch = cluster.primary, cluster.group.status()["epoch"]
    receivers = cluster.receivers()
    cluster.lab.cut(primary.host, [controller.host for controller in cluster.group])
    wait_for(lambda: cluster.verdicts(primary) == ["down"] * 3, "all controllers miss it", every=POLL)
    cluster.wait_write(primary)
    cluster.lab.heal()
    cluster.judge()
    assert cluster.group.status()["epoch"] == epoch and cluster.receivers() == receivers


def test_r13_primary_cut_off_from_standbys_only_is_moved(cluster):
    old = cluster.primary
    cluster.lab.cut(old.host, [standby.host for standby in cluster.standbys])
    cluster.wait_successor(old)
    assert "cannot reach it" in cluster.history()[-1]["cause"]
    cluster.lab.heal()
    cluster.judge()


# --- What looks like a failure, and is none

@pytest.mark.on_request
def test_r12_exhausted_connections_are_no_failure(cluster):
    primary, epoch = cluster.primary, cluster.group.status()["epoch"]
    with contextlib.ExitStack() as sessions:
        def take_all():
            with pytest.raises(psycopg2.OperationalError, match="connection slots|too many clients"):
                while True:
                    sessions.callback(primary.connect(user="app").close)

        def all_controllers_are_refused():
            take_all()  # What others have left since.
            return all("connection slots" in (message or "") for message in cluster.verdicts(primary, "message"))

        take_all()  # Hundreds: a busy machine needs longer for them than anything else may take.
        wait_for(all_controllers_are_refused, "all controllers are refused", every=POLL)
        cluster.wait_write(primary)
    cluster.judge()
    assert cluster.group.status()["epoch"] == epoch


@pytest.mark.loopback
def test_r2_list_changed_by_hand_is_put_right(cluster):
    primary = cluster.primary
    number, names = cluster.group.status()["rule"]["number"], primary.value("SHOW synchronous_standby_names")
    primary.configure(synchronous_standby_names="")
    wait_for(lambda: primary.value("SHOW synchronous_standby_names") == names, "the list is as it was")
    cluster.judge()
    assert cluster.group.status()["rule"]["number"] >= number + 2  # What was found, and what replaced it.


def test_r9_copy_under_a_standbys_name_is_ended(cluster):
    primary, standby = cluster.primary, cluster.standbys[0]
    name = primary.value("SELECT application_name FROM pg_stat_replication WHERE sync_priority > 0 AND client_addr = %s",
                         [standby.address])
    stranger = cluster.lab.host("stranger", "10.0.1.9")
    stranger.start([postgres.program("pg_receivewal"), "--synchronous", "--directory", stranger.directory,
                    "--dbname", postgres.standby_source(cluster.lab, primary, name)], log="copy")
    receivers = cluster.receivers()
    wait_for(lambda: "due to administrator command" in (stranger.directory / "copy.log").read_text(), "it is ended")
    assert f"node={standby.name} address=10.0.1.9" in cluster.last_event(cluster.group.leader(), "node.impostor")
    stranger.kill()
    cluster.judge()
    assert cluster.receivers() == receivers


@pytest.mark.on_request
def test_r1_cluster_without_controllers_goes_on(cluster):
    """For a minute. The first controller that is back knows of no leader, and still leads balancers to the primary."""
    primary, epoch = cluster.primary, cluster.group.status()["epoch"]
    for controller in cluster.group:
        controller.kill()
    begin = cluster.wait_write(primary)
    wait_for(lambda: cluster.wait_write(primary).begin > begin.end + 60, "a minute of writes", timeout=120)
    first, *others = cluster.group
    first.start()

    def find_primaries():
        url = f"https://{first.config['api']['listen']}/v1/clusters/main/nodes"
        return [server for server in cluster.servers
                if cluster.client.run(["curl", "-skf", f"{url}/{server.name}/primary"]).returncode == 0]

    wait_for(lambda: find_primaries() == [primary], "the balancers find it")
    assert cluster.group.run("status").returncode == 4
    for controller in others:
        controller.start()
    cluster.judge()
    assert {operation.kind for operation in cluster.writers[-1].operations() if operation.begin >= begin.begin} == {"ok"}
    assert cluster.group.status()["epoch"] == epoch


# --- Planned moves, and frontends

@pytest.mark.loopback
def test_r1_failover_is_complete_when_the_pooler_is_back(cluster):
    old = cluster.primary
    cluster.pooler.stop()
    old.kill()
    new = cluster.wait_successor(old)
    cluster.pooler.start()
    client = Writer(cluster.client, cluster.pooler.dsn())
    client.wait_write(new.address)
    cluster.writers.insert(0, client)
    cluster.judge()


@pytest.mark.versions
@pytest.mark.loopback
def test_r11_switchover_and_back_fails_no_transaction(cluster):
    old = cluster.primary
    new = cluster.standbys[0]
    clients = [Writer(cluster.client, cluster.pooler.dsn(), patience=60) for _ in range(4)]
    for server in (new, old):
        cluster.switch_over(server)
        for client in clients:
            client.wait_write(server.address)
        cluster.wait_whole()
    operations = [operation for client in clients for operation in client.stop()]
    assert {(operation.kind, operation.session) for operation in operations} == {("ok", 1)}
    cluster.writers[:0] = clients
    cluster.judge()


@pytest.mark.on_request
@pytest.mark.parametrize("ssh_node", [True, False])
def test_r11_a_hung_archive_command_leaves_a_switchover_its_default_deadline(lab, servers, ssh_node):
    pg1, begun = servers[0], servers[0].data / "begun"
    with open(pg1.data / "postgresql.conf", "a", encoding="utf-8") as file:  # So little WAL that no agent waits ahead.
        file.write(f"archive_mode = on\narchive_command = 'touch {begun}; sleep 600'\nwal_keep_size = 48MB\n")
    pg1.stop()
    pg1.start()
    group = Controllers(lab, hooks=node_hooks(lab) if ssh_node else [], agents=not ssh_node)
    group.start()
    group.apply(*servers)
    pg1.switch_wal()
    wait_for(begun.exists, "archive_command hangs")
    group.cli("switchover", CLUSTER, "--to", "pg2")
    assert group.status()["primary"] == "pg2"
    group.stop()


@pytest.mark.on_request
def test_r10_stale_stamps_are_renewed_without_a_clone(cluster):
    cluster.switch_over(cluster.standbys[0])
    cluster.wait_whole()
    primary, standbys = cluster.primary, cluster.standbys
    cluster.group.cli("pause", CLUSTER, "--reason", "stamps")
    conninfo = standbys[0].value("SHOW primary_conninfo").replace("'", "''")
    standbys[0].configure(primary_conninfo=f"{conninfo} keepalives=1")
    wait_for(lambda: "keepalives=1" in standbys[0].value("SELECT conninfo FROM pg_stat_wal_receiver"
                                                         " WHERE status = 'streaming'"), "it has reconnected")
    for standby in standbys:
        standby.configure(**{"pgregent.stamp": standby.value("SHOW pgregent.stamp").rpartition("/")[0] + "/r1"})
    postmasters = [standby.postmaster for standby in standbys]
    cluster.group.cli("resume", CLUSTER)
    wait_for(lambda: not any(each.value("SHOW pgregent.stamp").endswith("/r1") for each in standbys), "new stamps")
    cluster.wait_whole()
    assert [standby.postmaster for standby in standbys] == postmasters
    primary.kill()
    cluster.wait_successor(primary)
    cluster.judge()
