"""What `status` and the plans say about one faulty host, and how pgregent's own programs come back there."""
import time

import pytest

from lab.installation import Installation
from lab.waits import wait_for


def find_problem(asked, code):
    return next((each for each in asked.status()["problems"] if each["reason_code"] == code), None)


def find_node(asked, machine):
    return next(each for each in asked.status()["nodes"] if each["name"] == machine.name)


def wait_shown(asked, words):
    wait_for(lambda: words in asked.run("pgregent status", expect=None), f"status says: {words}", every=0.5)


def main_pid(machine, unit):
    return int(machine.run(f"systemctl show --value --property MainPID {unit}"))


@pytest.mark.on_request
def test_each_fault_is_named_by_its_cause(lab):
    site = Installation(lab)
    db1, db2, db3 = site.machines
    for change, row in (("set session_preload_libraries=plpgsql", "db3 session_preload_libraries - plpgsql reload"),
                        ("unset session_preload_libraries", "db3 session_preload_libraries plpgsql - reload")):
        assert row in " ".join(db1.run(f"pgregent config {change} --yes").split())
        wait_for(lambda: "nocancel" in db3.sql("SHOW session_preload_libraries")[0][0], "the agent's library is back")

    site.restart(db2)  # A minute after its start, a postmaster looks for its lock file, and ends without it.
    site.wait_healthy()
    db3.run("sed -i 's/^listen_port.*/listen_port = 6433/' /etc/pgbouncer/pgbouncer.ini; systemctl restart pgbouncer")
    db2.run(f"rm -r {db2.data}/*")
    stalled = wait_for(lambda: find_problem(db1, "node_stalled"), "logins to db2 fail", 30, every=0.5)
    shown = db1.run("pgregent status", expect=None)
    assert "error: db2 lacks data" in shown and f"- {stalled['message']}" in shown and "pgregent join" not in shown
    wait_shown(db1, "PgBouncer on db3 is running, but does not listen at")
    db3.run("systemctl stop pgbouncer")
    wait_shown(db1, "PgBouncer on db3 is not running")


@pytest.mark.on_request
def test_a_dry_run_warns_of_a_full_disk(lab):
    site = Installation(lab)
    db1, db2, _ = site.machines
    db1.lead()
    db2.run("fallocate -l 900K /var/spare")
    with site.full_disk(db2):
        db2.run("rm /var/spare")  # With no block left, its settings cannot be changed, which refuses the switchover.
        wait_for(lambda: find_problem(db1, "disk_full"), "a full disk", every=0.2)
        assert "the disk of db2 is full" in db1.run("pgregent switchover --to db2 --dry-run")


@pytest.mark.on_request
def test_a_host_that_is_down_shows_no_progress(lab):
    site = Installation(lab)
    db1, _, db3 = site.machines
    db1.lead()
    db1.sql("CREATE TABLE bulk AS SELECT generate_series(1, 3000000)")
    db1.run("pgregent node reclone db3 --yes")
    wait_for(lambda: find_node(db1, db3).get("progress"), "the clone runs", 60, every=0.1)
    db3.power_off()
    wait_for(lambda: not find_node(db1, db3).get("progress"), "no progress is shown", 6, every=0.2)


@pytest.mark.on_request
def test_programs_that_are_stopped_or_hang_come_back_and_paused_ones_go_on(lab):
    site = Installation(lab)
    db1, db2, db3 = site.machines
    units = ["pgregentd", "pgregent-agent", "pgregent-barrier"]
    paused, hung = [main_pid(db3, unit) for unit in units], main_pid(db1, "pgregent-agent")
    (db3.cgroup / "cgroup.freeze").write_text("1")
    began = time.monotonic()
    for unit in units:
        db2.run(f"systemctl kill --kill-whom=main --signal=STOP {unit}")
    db1.run("cd /etc/pgregent; mv agent.yaml kept; mkfifo -m 644 agent.yaml;"  # The reload reads it for ever.
            "systemd-run sh -c 'exec sleep infinity >/etc/pgregent/agent.yaml'; systemctl reload pgregent-agent;"
            f"until ls -l /proc/{hung}/fd | grep -q agent.yaml; do sleep 0.1; done;"
            "mv agent.yaml fifo; mv kept agent.yaml")
    for unit in units:
        wait_for(lambda each=unit: "process.stalled" in db2.run(f"journalctl -u {each}"), f"{unit} runs", 35, every=1)
    wait_for(lambda: main_pid(db1, "pgregent-agent") not in (0, hung), "the agent is restarted", 45, every=1)
    assert "the main loop has hung" in db1.run("journalctl -u pgregent-agent")
    time.sleep(max(0, began + 65 - time.monotonic()))  # The pause outlasts the limit.
    (db3.cgroup / "cgroup.freeze").write_text("0")
    site.wait_healthy(can_fail_over=True)
    assert [main_pid(db3, unit) for unit in units] == paused


@pytest.mark.on_request
def test_a_standby_that_returns_for_a_moment_stalls_commits_only_for_degrade_after(lab):
    site = Installation(lab, hosts={"db1": "", "db2": "", "witness": "--witness"})
    db1, db2 = site.machines
    db1.lead()
    site.client(direct=True)

    def is_synchronous():
        return db1.sql("SHOW synchronous_standby_names")[0][0] != ""

    with site.cut_off(db2):
        wait_for(lambda: not is_synchronous(), "commits go on alone", 30, every=0.1)
        wait_for(lambda: db1.status()["rule"]["in_force"] == 1, "that rule is proven", every=0.1)
    wait_for(is_synchronous, "db2 is back", 60, every=0.003)
    with site.cut_off(db2):  # Before the new rule is proven.
        began = time.monotonic()
        wait_for(lambda: not is_synchronous(), "commits go on alone again", 15, every=0.1)
        print(f"{time.monotonic() - began:.1f} s")
