"""What the documentation tells people to do with controllers ends well."""
import contextlib
import http.client
import json
import os
import re
import shutil
import signal
import ssl

import psycopg2
import pytest

from lab import postgres
from lab.controllers import API_PORT, CLUSTER, ROOT, Controllers, Refused
from lab.hosts import Lab, wait_for


@pytest.fixture(name="servers", scope="module")
def fixture_servers():
    with Lab() as lab:
        yield postgres.cluster(lab)


@pytest.fixture(name="group", scope="module")
def fixture_group(servers):
    group = Controllers(servers[0].host.lab)
    group.start()
    group.apply(*servers)
    yield group
    group.stop()


def lose_disk(controller):
    if controller.process.poll() is None:
        controller.kill()
    shutil.rmtree(controller.config["data_dir"])


def remove(group, controller):
    """A leader that was just elected refuses until it has heard from those that remain."""
    wait_for(lambda: group.cli("controller", "remove", controller.name), f"{controller.name} is removed", every=0.1,
             tolerates=(Refused,))


def voters(group):
    return {member["name"] for member in group.cli("controller", "list")["controllers"] if member["voter"]}


def wait_protected(group):
    wait_for(lambda: group.status()["failover_ready"]["ready"], "ready to fail over")


def change_often(group, count):
    """So many entries, by one connection."""
    tls = ssl.create_default_context(cafile=f"{group.tls}/ca.crt")
    tls.load_cert_chain(f"{group.tls}/operator.crt", f"{group.tls}/operator.key")
    leader = group.leader().host
    with leader.network(), contextlib.closing(http.client.HTTPSConnection(leader.address, API_PORT, context=tls)) as leader:
        for number in range(count):
            leader.request("POST", f"/v1/clusters/{CLUSTER}/{('pause?reason=test', 'resume')[number % 2]}")
            answer = leader.getresponse()
            assert answer.status == 200, answer.read()
            answer.read()


def stories(controller):
    """How often a journal begins with what the core knows already, and not with an event."""
    return len(re.findall(r'^{"cluster":"main","now_ms":\d+,"record":', controller.journal.read_text(), re.MULTILINE))


def test_balancer_that_asks_a_controller_finds_the_primary(group, servers):
    """The example in docs/reference/api.md."""
    config = re.search(r"^```haproxy\n([\s\S]*?)^```$", (ROOT / "docs/reference/api.md").read_text(), re.MULTILINE)[1]
    for number, server in enumerate(servers, 1):
        config = config.replace(f"db{number} 10.0.0.{10 + number}:", f"pg{number} {server.address}:")
    host = group["c1"].host
    path = host.directory / "haproxy.cfg"
    path.write_text(config.replace("/etc/pgregent/tls/ca.crt", f"{group.tls}/ca.crt"))
    host.start(["haproxy", "-db", "-f", path], log="haproxy")

    def ask():
        with host.network(), contextlib.closing(psycopg2.connect(postgres.dsn("127.0.0.1", 5000, "app", "app"))) as session:
            with session.cursor() as cursor:
                cursor.execute("SHOW cluster_name")
                return cursor.fetchone()[0]

    wait_for(lambda: {ask() for _ in range(6)} == {"pg1"}, "all sessions are on the primary")


@pytest.mark.main
def test_arguments_in_a_body_reach_the_leader(group):
    """Every controller is asked, so that the followers forward."""
    tls = ssl.create_default_context(cafile=f"{group.tls}/ca.crt")
    tls.load_cert_chain(f"{group.tls}/operator.crt", f"{group.tls}/operator.key")
    for controller in group:
        for body, status in (({"to": "pg3", "dry_run": True}, 200), ({"to": "pg3", "dryrun": True}, 400)):
            with controller.host.network(), contextlib.closing(
                    http.client.HTTPSConnection(controller.host.address, API_PORT, context=tls)) as connection:
                connection.request("POST", f"/v1/clusters/{CLUSTER}/switchover", json.dumps(body))
                answer = connection.getresponse()
                assert answer.status == status, answer.read()
                assert status != 200 or "pg3 would become the primary" in json.load(answer)["message"]
    assert group.cli("history", CLUSTER) == []


def test_status_shows_what_is_really_so(group, servers):
    def wait_status(text):
        wait_for(lambda: text in group.run("status").stdout, f"status says: {text}", every=0.2)

    wait_status("main: accepting writes on primary pg1\nprotected: yes")
    group.cli("node", "drain", CLUSTER, "pg3", "--wait")
    assert "pg3" not in servers[0].value("SHOW synchronous_standby_names")
    group.cli("node", "drain", CLUSTER, "pg3", "--undo", "--wait")

    group.cli("pause", CLUSTER, "--reason", "\x1b[31mdisks", "--for", "1h")
    assert re.search(r"paused by operator at .* UTC: \\x1b\[31mdisks\n.* ends at .* UTC", group.run("status").stdout)
    servers[0].configure(synchronous_standby_names="")
    wait_status("synchronous_standby_names on pg1: ''")
    wait_status("protected: no, commits are asynchronous")
    group.cli("resume", CLUSTER)
    wait_status("protected: yes")

    frozen = next(member for member in group if member is not group.leader() and member is not group["c1"])
    frozen.process.send_signal(signal.SIGSTOP)
    try:
        wait_status(f"warning: controller {frozen.name} is down")
    finally:
        frozen.process.send_signal(signal.SIGCONT)
    wait_status("controllers: 3 of 3 up")
    wait_protected(group)


@pytest.mark.on_request
def test_check_finds_what_only_another_controller_sees(group):
    """Its pooler is another one, and servers may not let it in."""
    directory = group.operator.directory / "silent"
    directory.mkdir()
    script = directory / "hook"
    script.write_text(f"#!/bin/sh\n[ -e {directory}/$PGREGENT_CONTROLLER ] || exit 0\necho it does not answer\nexit 1\n")
    script.chmod(0o755)
    for controller in group:
        controller.config["hooks"] = [{"name": "pooler", "command": str(script), "events": ["check"], "run_on": "every"}]
        controller.kill()
        controller.start()

    def problems(exit_code):
        of_the_lab = ("this minor release", "max_prepared_transactions is above 0", "pgregent_nocancel is off")
        findings = group.cli("check", CLUSTER, expect=exit_code)["findings"]
        return {finding["what"] for finding in findings
                if finding["level"] != "ok" and not any(words in finding["what"] for words in of_the_lab)}

    wait_for(lambda: problems(0) == set(), "nobody complains", tolerates=(Refused,))
    follower = next(member for member in group if member is not group.leader())
    (directory / follower.name).touch()
    assert problems(3) == {f"from controller {follower.name}: hook pooler@{follower.name}: it does not answer"}
    (directory / follower.name).unlink()
    follower.kill()
    assert problems(0) == {f"controller {follower.name} does not answer"}
    follower.start()
    wait_for(lambda: problems(0) == set(), "it is back", tolerates=(Refused,))


def test_lost_disk_of_a_controller(group):
    c3 = group["c3"]
    lose_disk(c3)
    c3.start()
    remove(group, c3)
    group.add(c3)
    assert voters(group) == {"c1", "c2", "c3"}


@pytest.mark.on_request
def test_controller_that_was_removed_while_it_was_cut_off(group):
    """It has no leader, and goes by what it knew. Who asks it first hears what the others say."""
    first, *others = group
    group.lab.cut(first.host, [other.host for other in others])
    remove(group, first)
    group.lab.heal()
    assert voters(group) == {other.name for other in others}
    lose_disk(first)
    first.start()
    group.add(first)
    assert len(voters(group)) == 3


@pytest.mark.on_request
def test_controller_that_was_away_for_long(group, servers):
    """Its log ends before those of the others begin: it gets a snapshot, and what it decides from then on can be replayed."""
    away = next(member for member in group if member is not group.leader())
    away.stop()
    os.truncate(away.journal, away.journal.stat().st_size - 10)  # As if it had been killed while it wrote.
    change_often(group, 1100)
    group.apply(*servers, failover={"cooldown": "1min"})  # After that all take a snapshot.
    before = stories(away)
    away.start()
    wait_for(lambda: stories(away) == before + 2, "one of its disk's, and one of the leader's snapshot")
    group.cli("controller", "transfer", away.name)
    group.apply(*servers)
    away.replay()


def test_lost_majority(group):
    lost, survivor = (group["c1"], group["c2"]), group["c3"]
    for controller in lost:
        lose_disk(controller)
    lost[0].start("--recover")
    assert "no record to recover" in lost[0].wait_refusal() and lost[0].process.returncode == 1
    survivor.stop()
    survivor.start("--recover")
    assert survivor.process.wait(60) == 0
    survivor.start()
    assert group.leader() is survivor and voters(group) == {"c3"}
    for controller in lost:
        controller.start()
        group.add(controller)
    assert voters(group) == {"c1", "c2", "c3"}
    wait_protected(group)


@pytest.mark.on_request
def test_record_that_lacks_the_last_decisions(group, servers):
    """As after --recover on a controller that lagged: the servers obey more than it knows of."""
    for server in servers:
        server.configure(**{"pgregent.stamp": re.sub("/e.*", "/e90/r900", server.value("SHOW pgregent.stamp"))})
    wait_for(lambda: sum("decisions that the controllers have lost" in warning for warning in group.status()["warnings"]) ==
             len(servers), "it warns of each", every=0.1)
    servers[0].kill()
    wait_for(lambda: "obeys epoch 90" in group.reason(), "it says why nothing happens", every=0.1)
    servers[0].start()
    group.cli("forget", CLUSTER, "--yes")
    group.apply(*servers)
    assert group.status()["epoch"] > 90


@pytest.mark.on_request
def test_new_authority_after_a_theft(group, servers):
    """New certificates for the same group take effect without a restart; another group's are refused."""
    id = servers[0].value("SHOW pgregent.stamp").partition("/")[0]
    log = group["c1"].host.directory / "pgregentd.log"

    def exchange(*options):
        shutil.rmtree(group.tls)
        group.make_certificates(*options)

    exchange()
    group["c1"].process.send_signal(signal.SIGHUP)
    wait_for(lambda: f"is for another group; `pgregent tls init --group {id}`" in log.read_text(), "it is refused")
    exchange("--group", id)
    for controller in group:
        controller.process.send_signal(signal.SIGHUP)
    group.leader()
    for controller in group:
        controller.stop()
        controller.start()
    group.leader()
    group.cli("node", "drain", CLUSTER, "pg3")  # Takes a word with the primary, which knows the group by its id.
    wait_for(lambda: "pg3" not in servers[0].value("SHOW synchronous_standby_names"), "the servers obey")
    group.cli("node", "drain", CLUSTER, "pg3", "--undo")
    wait_protected(group)


@pytest.mark.on_request
def test_copy_made_by_hand(group, servers):
    """What "A node that needs repair" says, where no hook does it."""
    pg1, _, pg3 = servers
    group.ask("node", "reclone", CLUSTER, "pg3", "--yes")
    wait_for(lambda: "Run pg_basebackup on pg3 by hand" in group.reason(), "it says so")
    assert " standby.streaming " not in group.leader().log.rpartition(" clone.needed ")[2]
    pg3.stop()
    shutil.rmtree(pg3.data)
    copied = pg3.host.run([postgres.program("pg_basebackup"), "--host", pg1.address, "--username", "replicator",
                           "--no-password", "--pgdata", pg3.data, "--checkpoint", "fast", "--write-recovery-conf"],
                          env={**os.environ, "PGPASSFILE": str(postgres.passfile(group.lab))}, cwd="/",
                          user=postgres.USER, group=postgres.USER, extra_groups=[])
    assert copied.returncode == 0, copied.stderr
    pg3.start()
    wait_for(lambda: "pg3" in group.status()["rule"]["names"], "commits may wait for pg3 again")
    wait_protected(group)


@pytest.mark.on_request
def test_all_disks_lost_but_not_the_certificates(group, servers):
    epoch = group.status()["epoch"]
    for controller in group:
        lose_disk(controller)
    group.start()
    group.apply(*servers)
    assert group.status()["epoch"] > epoch


@pytest.mark.on_request
def test_all_disks_and_certificates_lost(group, servers):
    """Then it is another group, which touches nothing that has the old one's stamp until somebody says so."""
    lost = servers[0].value("SHOW pgregent.stamp").partition("/")[0]
    for controller in group:
        lose_disk(controller)
    shutil.rmtree(group.tls)
    group.make_certificates()
    group.start()
    apply = ("apply", "-f", group.operator.directory / "main.yaml")
    refused = wait_for(lambda: (done := group.run(*apply)).returncode == 3 and done, "it is refused", every=0.5)
    assert f"pgregent.stamp is {lost}/" in refused.stderr
    group.cli(*apply, "--take-over", lost)
    wait_protected(group)
    assert lost not in servers[0].value("SHOW pgregent.stamp")


@pytest.mark.on_request
def test_asynchronous_cluster_is_adopted_again(lab):
    servers = postgres.cluster(lab, 2, synchronous=False)
    group = Controllers(lab)
    group.start()
    for epoch in 1, 2:
        group.apply(*servers, durability={"acks": 0})
        wait_for(lambda e=epoch: all(f"/e{e}/" in server.value("SHOW pgregent.stamp") for server in servers), "stamps")
        wait_for(lambda: group.cli("forget", CLUSTER, "--yes"), "it is forgotten", every=0.2, tolerates=(Refused,))
    group.stop()


def test_let_go_and_taken_back(group, servers):
    epoch = group.status()["epoch"]
    group.cli("forget", CLUSTER, "--release", "--yes")
    assert group.cli("status") == []
    assert "there is no cluster" in group.run("pause", CLUSTER, "--reason", "test").stderr
    assert servers[0].value("SHOW synchronous_standby_names") == 'ANY 1 ("pg2", "pg3")'
    servers[0].sql("CREATE TABLE acknowledged (); DROP TABLE acknowledged")
    group.apply(*servers)
    assert group.status()["epoch"] > epoch  # Hooks refuse one that is over.


@pytest.mark.on_request
def test_r8_not_let_go_while_a_former_leader_stands_still(group, servers):
    former = group.leader()
    former.host.pause()
    try:
        wait_for(lambda: group.leader() is not former and group.is_whole(), "another controller leads")
        refused = group.run("forget", CLUSTER, "--release", "--yes")
    finally:
        former.host.resume()
    assert refused.returncode == 3 and "a controller has not reported" in refused.stderr
    assert all(server.value("SHOW pgregent.stamp") != "none" for server in servers)
