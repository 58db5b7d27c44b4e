"""Hosts and links that half work: what `status` says meanwhile, and that the application gets away from them."""
import re

import psycopg2
import pytest

from lab.installation import Installation, with_hosts
from lab.waits import wait_for


def make_site(lab):
    """Each test that takes `site` leaves it healthy, with db1 as the primary and an empty history."""
    return Installation(lab)


def wait_status(machine, pattern):
    return wait_for(lambda: re.search(pattern, machine.run("pgregent status", expect=None), re.DOTALL),
                    f"status on {machine.name} says {pattern!r}", every=0.3).string


def wait_pooler_closed(machine):
    wait_for(lambda: machine.run("systemctl is-active pgbouncer", expect=None).strip() != "active",
             f"the pooler of {machine.name} is closed", every=0.5)


@pytest.mark.on_request
def test_a_client_leaves_a_hung_pooler_whose_last_answer_was_lost(lab):
    """Only small packets arrive, so the pooler's host keeps answering the client's keepalives."""
    site = Installation(lab)
    db1, client = site.machines[0], site.client()
    with lab.wires.dropping('iifname "db1" tcp sport 6432 meta length > 72'):
        wait_for(lambda: "backoff:" in db1.run(f"ss -Htni 'sport = :6432 and dst {site.application.address}'"),
                 "the answer is sent again")
        site.hang_pooler(db1)
        client.wait_write(timeout=30)
    site.client(pooler=db1).wait_write()
    assert site.verdict().sound and site.history() == []


def test_a_primary_that_cannot_fork_is_named_and_then_replaced(lab):
    site = Installation(lab)
    db1, db2, _ = site.machines
    clients = [site.client(), site.client(direct=True)]
    db2.run("pgregent pause --reason look")
    with site.without_processes(db1):
        status = wait_status(db2, r"^main: NOT accepting writes from some clients: primary db1 is stalled: "
                                  r"[^\n]*not fork[^\n]*\(since ")
        assert re.search(r"^db1 .* (stalled|hung)\b", status, re.MULTILINE) and "process limits" in status
        db2.run("pgregent resume")
        for client in clients:
            client.wait_write(other_than=db1.address)
    assert site.verdict().sound


@pytest.mark.on_request
def test_a_leader_without_file_descriptors_starts_anew(site):
    client, name = site.client(), site.machines[0].status()["leader"]
    leader = next(machine for machine in site.machines if machine.name == name)
    show_pid = "systemctl show --value --property MainPID pgregentd"
    pid = int(leader.run(show_pid))
    limit = f"runuser -u pgregent -- prlimit --pid {pid} --nofile"
    soft, hard = map(int, leader.run(f"{limit} --output SOFT,HARD --noheadings --raw").split())
    assert soft >= min(hard, 16384)
    taken = set(map(int, leader.run(f"ls /proc/{pid}/fd").split()))
    leader.run(f"{limit}={min(set(range(soft)) - taken)}:")
    wait_for(lambda: int(leader.run(show_pid)) not in (0, pid), "the controller runs again", every=0.3)
    assert "descriptors.exhausted" in leader.run("journalctl -u pgregentd")
    site.wait_healthy(can_fail_over=True)
    wait_status(leader, "^main: accepting writes")
    assert client.failures() == [] and site.verdict().sound and site.history() == []


@pytest.mark.on_request
def test_a_primary_whose_walsenders_hang_is_replaced(lab):
    site = Installation(lab)
    db1, client = site.machines[0], site.client()
    with site.hung_walsenders(db1):
        client.wait_write(other_than=db1.address)
    print(f"the longest gap was {client.longest_gap():.1f} s")
    assert site.verdict().sound


@pytest.mark.on_request
def test_a_fault_of_all_hosts_is_reported_and_causes_no_failover(site):
    db1, db2, db3 = site.machines
    with site.without_processes(db2), site.without_processes(db3), site.without_processes(db1):
        wait_status(db2, "fails over as soon as a standby does better|cannot fail over at present")
        wait_for(lambda: all(node["stalled"] for node in db2.status()["nodes"]), "all nodes are stalled", every=0.5)
    assert site.wait_healthy(can_fail_over=True) is db1 and site.history() == []


@pytest.mark.on_request
def test_clients_leave_the_pooler_of_a_standby_that_loses_packets(site):
    db1, db2, db3 = site.machines
    client = site.client(first=db2)
    with site.losing_packets(db2, percent=30):
        wait_status(db3, "db2 is stalled: its network loses")
        wait_pooler_closed(db2)
        wait_for(lambda: db3.status()["rule"]["names"] == ["db3"], "commits do not depend on db2", every=0.5)
        client.wait_write()
    assert site.wait_healthy(can_fail_over=True) is db1 and site.history() == []
    assert site.verdict().sound


@pytest.mark.on_request
def test_a_host_that_loses_packets_closes_its_pooler_while_its_server_is_down(lab):
    """The leader hears the agent, but has no login by which to judge the network."""
    site = Installation(lab)
    db1, db2, _ = site.machines
    db1.lead()
    with site.stopped(db2), lab.wires.dropping('iifname "db2" tcp sport 7433 numgen random mod 100 < 40'):
        wait_pooler_closed(db2)
        assert "the network of this host loses" in db2.run("journalctl -u pgregent-agent")
    assert site.wait_healthy(can_fail_over=True) is db1 and site.history() == []


@pytest.mark.on_request
def test_a_pooler_that_is_closed_resets_every_client(lab):
    """A connection that PgBouncer closes itself lingers until its last answer has crossed the lossy network."""
    site = Installation(lab)
    db1, db2, _ = site.machines
    db1.lead()

    def begin():
        with site.application.network():
            session = psycopg2.connect(with_hosts(site.pooled_dsn, [db2]))
        session.cursor().execute("SELECT 1")
        return session

    earlier = [begin() for _ in range(20)]  # So that the connections to the server have the lower descriptors.
    for session in earlier:
        session.commit()
    sessions = [begin() for _ in earlier]
    with site.stopped(db2), lab.wires.dropping('iifname "db2" tcp sport 7433 numgen random mod 100 < 40'):
        wait_pooler_closed(db2)
    assert "server conn crashed" not in db2.run("journalctl -u pgbouncer")
    for session in sessions:
        with pytest.raises(psycopg2.OperationalError):
            session.commit()


@pytest.mark.on_request
def test_clients_leave_a_former_primary_that_loses_packets_and_the_leaders_word(lab):
    site = Installation(lab)
    db1, db2, db3 = site.machines
    db3.lead()
    client = site.client()
    with site.losing_packets(db1), lab.wires.dropping('iifname "db3" oifname "db1" tcp dport 7433'):
        client.wait_write(other_than=db1.address)
        wait_pooler_closed(db1)
        assert [each.run("systemctl is-active pgbouncer").strip() for each in (db2, db3)] == ["active"] * 2
    site.wait_healthy()
    assert site.verdict().sound


@pytest.mark.on_request
def test_without_a_leader_each_host_shows_its_own_view(site):
    with site.lab.wires.dropping("tcp dport 7431"):
        for machine in site.machines:
            others = ", ".join(other.name for other in site.others(machine))
            wait_status(machine, f"controllers: 1 of 3 up, no leader; down: {others}\n")
    assert site.wait_healthy(can_fail_over=True) is site.machines[0] and site.history() == []


@pytest.mark.on_request
def test_every_host_names_a_broken_link(lab):
    site = Installation(lab, hosts={"db1": "", "db2": "", "witness": "--witness"})
    db1, db2 = site.machines
    client = site.client()
    lab.cut(db1.host, db2.host)
    for machine in *site.witnesses, db1, db2:
        status = wait_status(machine, "the network between db1 and db2 is cut")
        assert "; down:" not in status
    client.wait_write(db1.address)
    lab.heal()
    assert site.verdict().sound


@pytest.mark.on_request
def test_a_controller_with_a_wrong_password_does_not_stay_the_leader(lab):
    site = Installation(lab)
    db1, db2, _ = site.machines
    client = site.client()
    db2.run("sed -i -E '/^#/d; s/:pgregent:.*/:pgregent:wrong/' /etc/pgregent/pgpass")
    wait_status(db1, "controller db2 cannot manage")
    db2.lead()
    wait_status(db1, r"can fail over now: yes.*leader db[13]")
    db2.lead()
    with site.without_power(db1):
        client.wait_write(other_than=db1.address)
        assert db2.status()["leader"] == "db3"
    assert site.verdict().sound
