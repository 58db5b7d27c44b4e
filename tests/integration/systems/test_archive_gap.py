"""Without agents nothing can archive what an old primary left behind, so the gap has to be refused or reported."""
import os

from lab import postgres
from lab.cluster import SETTINGS
from lab.controllers import Controllers, node_hooks
from lab.hosts import wait_for


def fill_segment(server):
    """Returns its name."""
    server.sql("SELECT pg_logical_emit_message(true, 'filler', 'x')")
    return server.switch_wal()


def metrics(group):
    address = group.leader().config["api"]["listen"]
    command = ["curl", "--silent", "--cacert", group.tls / "ca.crt", f"https://{address}/metrics"]
    return group.operator.run(command).stdout


def test_a_gap_is_refused_then_reported_until_it_is_acknowledged(lab, servers):
    pg1, pg2, _ = servers
    archive = lab.directory / "archive"
    archive.mkdir()
    postgres.give(archive)
    for server in reversed(servers):
        with open(server.data / "postgresql.conf", "a", encoding="utf-8") as file:
            file.write(f"archive_mode = on\narchive_command = 'test ! -e ../away && cp %p {archive}/%f'\n")
        server.stop()
        server.start()
    group = Controllers(lab, hooks=node_hooks(lab))
    group.start()
    group.apply(*servers, **SETTINGS)
    said = group.run("check", "main").stdout.splitlines()
    assert sum(line.startswith("warning") and "archive_mode is on" in line for line in said) == 1, said

    def archived():
        state = group.status()["archive"]
        return state and state["inherited"] == 0 and state["waiting"] == 0 and state

    first = fill_segment(pg1)
    wait_for(lambda: archived() and (archive / first).exists(), "pg1 archives", every=0.2)
    group.cli("switchover", "main", "--to", "pg2", "--wait")
    gap = wait_for(archived, "the last segment of pg1 is accounted for", every=0.2)["gap"]
    assert gap is None or int(postgres.version()) < 15
    group.cli("archive", "acknowledge", "main", "--yes")

    wait_for(group.is_whole, "the next switchover is possible", every=0.2)
    (pg2.host.storage / "away").touch()
    late = [fill_segment(pg2) for _ in range(3)]
    wait_for(lambda: "archiving is failing on pg2" in group.run("status", "main").stdout, "status says so", every=0.2)
    refused = group.run("switchover", "main", "--to", "pg1")
    assert (refused.returncode, "--skip-hook archive" in refused.stderr) == (3, True), refused.stderr

    group.cli("switchover", "main", "--to", "pg1", "--skip-hook", "archive", "--wait")
    gap = wait_for(archived, "the gap is known", every=0.2)["gap"]
    assert gap["first"] == late[0] and gap["last"] >= late[-1] and not set(late) & set(os.listdir(archive))

    for member in group:
        member.kill()
    for member in group:
        member.start()
    wait_for(lambda: (group.status()["archive"] or {}).get("gap") == gap, "the gap outlives the controllers", every=0.2)
    assert late[0] in group.run("status", "main").stdout
    assert f'pgregent_archive_gap_files{{cluster="main"}} {gap["files"]}\n' in metrics(group)

    group.cli("archive", "acknowledge", "main", "--yes")
    assert group.status()["archive"]["gap"] is None
    assert 'pgregent_archive_gap_files{cluster="main"} 0\n' in metrics(group)
    group.stop()
