"""`pgregent backup` on a real installation: the schedule, the proof, and a repository that is damaged."""
import datetime
import json
import socket
import ssl

import pytest

from lab.backups import REFUSED, BackedUp, now, read_ledger
from lab.machines import Machine
from lab.waits import wait_for

pytestmark = [pytest.mark.on_request, pytest.mark.independent, pytest.mark.timeout(600)]


def make_site(lab):
    site = BackedUp(lab)
    site.set_up()
    site.wait_status(lambda status: status["backups"]["proven"], "the first backup is proven")
    return site


def archive_a_segment(site):
    """Returns its name in the repository."""
    site.write()
    name = site.wait_healthy().value("SELECT 'x' || pg_walfile_name(pg_switch_wal() - 1)")[1:]
    return wait_for(lambda: [path for path in site.repository.files("archive/")
                             if f"/{name}-" in path and not path.endswith(".tmp")], f"{name} is archived")[0]


def check_failed_proof_is_made_good(site, cause):
    began = now()
    output = site.cli("backup prove", expect=1)
    assert cause in output and "HINT" in output, output
    problem = site.problems()["backup_unproven"]
    assert cause in problem["detail"] and problem["hint"]
    site.wait_backup_after(began)
    assert site.backups()[-1]["type"] == "full"
    site.wait_status(lambda status: not status["backups"]["last"]["proof"]["problem"], "the new backup is proven")
    assert not any(code.startswith("backup_") for code in site.problems())


def test_a_damaged_backup_fails_the_proof_and_is_replaced(site):
    site.cli("backup now --full")
    label = site.backups()[-1]["label"]
    site.repository.damage(max(site.repository.files(f"backup/main/{label}/"),
                               key=lambda name: len(site.repository.read(name))))
    check_failed_proof_is_made_good(site, f"could not restore the backup {label}")


def damage_a_segment(site):
    site.cli("backup now")
    path = archive_a_segment(site)
    site.repository.damage(path)
    return path.rsplit("/", 1)[1][:24]


def test_a_damaged_wal_file_fails_the_proof_and_a_restore(site):
    check_failed_proof_is_made_good(site, damage_a_segment(site))
    name = damage_a_segment(site)
    last = site.pass_moment()
    assert name in site.cli("restore --to latest --yes", expect=1)
    assert name in site.cli(f"restore --to {last} --yes", expect=REFUSED)  # The damage is known by now.
    site.cli("restore --cancel")
    assert site.take_moment().ids > last.ids
    assert name in site.problems()["backup_gap"]["detail"]
    site.cli("backup now")  # The schedule would leave ten minutes after the last one.
    site.wait_status(lambda status: status["backups"]["proven"], "the new backup is proven")


def test_a_gap_is_refused_and_followed_by_a_backup(site):
    site.cli("backup now")
    before = site.pass_moment()
    archive_a_segment(site)
    path = archive_a_segment(site)
    name = path.rsplit("/", 1)[1][:24]
    later = now() + datetime.timedelta(seconds=1)
    wait_for(lambda: now() > later, "the next second, since the repository knows no finer times")
    after, began = site.pass_moment(), now()
    site.repository.remove(path)
    for target in after, "latest":
        assert f"the archive lacks {name}" in site.cli(f"restore --to {target} --yes", expect=REFUSED)
    copy = site.json(f"restore --to {before} --beside")
    assert read_ledger(site[copy["node"]], copy["port"]) == before.ids
    site.cli("restore --cancel")
    assert name in site.cli("backup list")
    assert name in site.problems()["backup_gap"]["detail"]
    site.cli("backup now")
    assert datetime.datetime.fromisoformat(site.status()["backups"]["restorable_from"]) > began
    site.cli("backup prove")


def archive_from_a_copy(site):
    """Another host restores the backup by hand, keeps archive_command, and writes some segments of timeline 2."""
    db1, copy = site.machines[0], Machine(site.lab, "staging", "10.0.0.20", site.version)
    site.repository.attach(copy)
    config = "/var/lib/pgregent-agent/pgbackrest.conf"
    copy.run(f"install -d -o postgres /var/lib/pgregent-agent; cat >{config}", db1.run(f"cat {config}"))
    copy.run(f"cd /; systemctl stop {copy.unit}; rm -r {copy.data}/*; "
             f"runuser -u postgres -- pgbackrest --config={config} --stanza=main restore; "
             f"rm -f {copy.data}/standby.signal")
    copy.run(f"cat >>{copy.data}/postgresql.auto.conf; systemctl start {copy.unit}",
             "max_wal_senders = 30\nmax_replication_slots = 30\nsynchronous_standby_names = ''\n"
             f"archive_mode = on\narchive_command = '{db1.value('SHOW archive_command')}'\n")
    wait_for(lambda: copy.value("SELECT (NOT pg_is_in_recovery())::int"), "the copy is promoted", every=0.3)
    for _ in range(5):
        copy.sql("SET default_transaction_read_only = off; TRUNCATE ledger; SELECT pg_switch_wal()", "app")
    wait_for(lambda: copy.value("SELECT (archived_count >= 6)::int FROM pg_stat_archiver"), "it has archived")
    copy.power_off()


def test_a_timeline_of_another_server_is_reported_and_left_behind_after_a_failover(lab):
    site = make_site(lab)
    assert "archive_timeline_foreign" not in site.problems()
    archive_from_a_copy(site)
    site.cli("backup list")
    assert "has timeline 2, but the cluster is on timeline 1" in site.problems()["archive_timeline_foreign"]["message"]
    primary = site.fail_over()
    moment = site.pass_moment()
    primary.sql("SELECT pg_switch_wal()")
    site.wait_status(lambda status: status["backups"]["branch"] and not status["archive"]["waiting"],
                     "archiving continues in a branch")
    site.cli("backup list")
    assert "archive_timeline_foreign" not in site.problems()
    copy = site.json(f"restore --to {moment} --beside")
    assert read_ledger(site[copy["node"]], copy["port"]) == moment.ids


def test_the_mark_of_a_removed_segment_does_not_stop_the_archiver_of_a_promoted_node(site):
    node = site.others(site.wait_healthy(can_fail_over=True))[0]
    mark = f"{node.data}/pg_wal/archive_status/{'0' * 7}1{'0' * 15}1.ready"
    node.run(f"install -o postgres /dev/null {mark}")
    site.cli(f"switchover --to {node.name} --yes --wait")
    site.write()
    site.cli("backup now")
    assert not node.path(mark).exists()


def test_a_restore_does_not_wait_for_a_test_restore(site):
    target, proof = site.pass_moment(), site.asked.start("pgregent backup prove")
    running = site.wait_status(lambda status: (status["backups"]["running"] or {}).get("task") == "proof",
                               "a test restore runs")["backups"]["running"]
    copy = site.json(f"restore --to {target} --beside --node {running['node']}")
    assert read_ledger(site[copy["node"]], copy["port"]) == target.ids
    output = proof.communicate()[0]
    assert proof.returncode == 0, output
    site.cli("restore --cancel")


def test_the_primary_takes_the_backup_if_its_port_is_blocked(site):
    primary = site.wait_healthy()
    with site.lab.wires.dropping("tcp dport 7435"):
        output = site.cli("backup now")
    assert f"{primary.name} has taken a backup" in output and "7435" in output
    assert f"{primary.name} has taken a backup" not in site.cli("backup now")


def test_scheduled_backups_follow_a_failover_that_interrupts_one(site):
    primary, client = site.wait_healthy(can_fail_over=True), site.client()
    site.cli("backup setup --every 10s --yes")
    site.wait_status(lambda status: (status["backups"]["running"] or {}).get("phase") == "starting", "a backup runs")
    with site.without_power(primary):
        client.wait_write(other_than=primary.address)
        for _ in range(2):
            site.wait_backup_after(now())
        assert "backup_failed" not in site.problems()
    site.wait_healthy(can_fail_over=True)
    site.cli("backup setup --every 1d --yes")
    site.cli("backup prove")
    site.take_moment()


def test_a_test_restore_is_repeated_if_the_primary_is_lost_before_its_commit_is_archived(site):
    primary, client = site.wait_healthy(can_fail_over=True), site.client()
    archiver = primary.value("SELECT pid FROM pg_stat_activity WHERE backend_type = 'archiver'")
    primary.run(f"kill -STOP {archiver}")
    command = site.others(primary)[0].start("pgregent backup prove")
    wait_for(lambda: primary.value("SELECT count(*) FROM pg_stat_activity "
                                   "WHERE query LIKE 'SELECT pg_walfile_name(pg_switch_wal())%'"), "the commit is made")
    with site.without_power(primary):
        client.wait_write(other_than=primary.address)
        output = command.communicate(timeout=180)[0]
        assert command.returncode == 0, output
        assert "backup_unproven" not in site.problems()
    site.wait_healthy(can_fail_over=True)
    site.take_moment()


def test_only_an_agent_gets_the_keys_from_an_agent(site):
    _, db2, db3 = site.machines
    arguments = {"repository": db3.path("/var/lib/pgregent-agent/backup/repository").read_text()}

    def answer_to(pair):
        context = ssl.create_default_context(cafile=db2.path("/etc/pgregent/tls/ca.crt"))
        context.load_cert_chain(*(db2.path(f"/etc/pgregent/tls/{pair}.{kind}") for kind in ("crt", "key")))
        context.set_alpn_protocols(["pgregent-agent/1"])
        with site.application.network():
            connection = socket.create_connection((db3.address, 7433), timeout=20)
        with context.wrap_socket(connection, server_hostname="db3.main.pgregent-agent") as client:
            request = {"verb": "repository", "cluster": "main", "node": "db3", "arguments": arguments}
            client.sendall(json.dumps(request).encode() + b"\n")
            return json.loads(client.makefile().readline())

    assert answer_to("agent")["result"]["location"] == site.repository.url
    for pair in "controller", "operator":
        answer = answer_to(pair)
        assert answer["code"] != 0 and not answer.get("result")


def test_a_retention_without_a_unit_counts_backups(site):
    command = "backup setup --dry-run --repo-config /root/count.conf"
    site.asked.run("echo repo1-retention-full=2 >/root/count.conf")
    assert site.json(command)["retention"] == "2 full backups"
    site.asked.run("echo process-max=2 >/root/count.conf")
    assert site.json(command)["retention"] == "14 days"


def test_a_node_without_pgbackrest_is_no_candidate_for_a_switchover(site):
    node = site.others(site.wait_healthy(can_fail_over=True))[-1]
    node.run("mount --bind /bin/false /usr/bin/pgbackrest; rm /var/lib/pgregent-agent/backup/repository")
    wait_for(lambda: "repository_missing" in site.problems(), "status warns", every=0.3)
    assert "pgBackRest is not installed" in site.cli(f"switchover --to {node.name} --yes", expect=REFUSED)
    node.run("umount /usr/bin/pgbackrest")
    site.wait_status(lambda status: not status["backups"]["pending_nodes"], "the node has the repository again")


def test_a_cluster_that_is_adopted_anew_asks_for_its_schedule(site):
    """Its archiving fails then, as after a major upgrade."""
    primary = site.wait_healthy()
    site.cli("spec main >/root/main.yaml; pgregent forget main --yes")
    primary.run("chmod 0 /var/lib/pgregent-agent/pgbackrest.conf")
    site.write()
    primary.sql("SELECT pg_switch_wal()")
    wait_for(lambda: primary.value("SELECT (last_failed_time > last_archived_time)::int FROM pg_stat_archiver"),
             "archiving fails")
    site.cli("apply -f /root/main.yaml --wait")
    site.wait_status(lambda status: (status["archive"] or {}).get("failing"), "the leader sees that")
    primary.run("chmod 600 /var/lib/pgregent-agent/pgbackrest.conf")
    wait_for(lambda: "backups_not_set_up" in site.problems(), "status warns", every=0.3)
    site.cli("backup setup --yes")
    assert "backups_not_set_up" not in site.problems() and site.status()["backups"]["restorable_from"]


def test_no_change_of_settings_ends_the_archiving(site):
    site.asked.run("pgregent spec | sed '/^postgresql:/,$d' >old.yaml")
    site.asked.run("echo 'parameters: {work_mem: 9MB}' >settings.yaml")
    site.asked.run("cp old.yaml off.yaml; echo 'postgresql: {parameters: {archive_mode: off}}' >>off.yaml")
    site.asked.run("echo 'postgresql: {parameters: {work_mem: 8MB}}' >>old.yaml")
    for command in ("apply -f off.yaml --force", "config unset archive_command", "config set archive_mode=off",
                    "config set archive_command=true --node db2 --force"):
        assert "while backups are set up" in site.cli(command, expect=REFUSED)
    for command in ("apply -f old.yaml --wait", "config edit -f settings.yaml"):
        output = site.cli(command)
        assert "work_mem" in output and "archive_" not in output, output
    assert "unchanged" in site.cli("config edit -f settings.yaml")
    assert site.cli("config get archive_timeout").strip() == "60s"
    assert archive_a_segment(site)


def test_a_no_stops_the_commands_that_work_on_the_host(site):
    """tests/unit/test_cli_consent.c has the others."""
    standby = site.others(site.wait_healthy())[-1]
    for machine, command in [(site["db1"], "invite"), (site["db1"], "rotate certificates"), (standby, "leave")]:
        assert "not confirmed" in machine.run(f"echo n | pgregent {command}", expect=REFUSED)
    assert standby.run("bash", typed="pgregent leave\necho the rest runs\n").endswith("the rest runs\n")
    site.wait_healthy(can_fail_over=True)


def test_backups_are_turned_off_and_on_again(site):
    client, count = site.client(), len(site.backups())
    site.cli("backup off --yes")
    assert site.status()["backups"] is None
    assert {machine.value("SHOW archive_mode") for machine in site.machines} == {"off"}
    assert "no backup repository" in site.cli("backup now", expect=REFUSED)
    client.wait_write()
    site.set_up()
    assert len(site.backups()) == count + 1
    site.cli("backup prove")
    site.take_moment()
