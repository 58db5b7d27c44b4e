"""A cluster that was set up by hand goes back to a point in time, as docs/reference/repair.md has it.
guides/test_repair_guide.py does the same on hosts from `init`."""
import functools

import psycopg2
import pytest

import debian
from debian import Server, manage
from lab import postgres
from lab.guides import adapt, blocks
from lab.hosts import wait_for

RELEASE = "15"
ARCHIVING = "archive_mode = on\narchive_command = 'test ! -f {place}/%f && cp %p {place}/%f'\n"


@pytest.mark.skipif(not (postgres.PROGRAMS / RELEASE).exists(), reason=f"needs an installed PostgreSQL {RELEASE}")
@pytest.mark.on_request
def test_a_dropped_table_comes_back(lab):
    backup = lab.directory / "backup"
    (backup / "wal").mkdir(parents=True)
    postgres.give(backup, backup / "wal")
    primary, *standbys = servers = [Server(lab.host(f"pg{number}", f"10.0.1.{number}"), RELEASE) for number in (1, 2, 3)]
    for server in servers:
        settings = server.own / f"etc/postgresql/{RELEASE}/main/conf.d/archive.conf"
        server.install(primary if server is not primary else None)
        settings.write_text(ARCHIVING.format(place=backup / "wal"))
        server.run(f"systemctl restart postgresql@{RELEASE}-main")
    group = manage(servers)
    primary.run(f"runuser -u postgres -- pg_basebackup --host {primary.address} --username replicator --no-password"
                f" --checkpoint fast --pgdata {backup}/main")
    for name in ("pg2", "pg1"):  # The way back leads over two more timelines.
        group.cli("switchover", "main", "--to", name)
        wait_for(group.is_whole, f"all follow {name}", every=0.1)

    def rows(server=primary):
        return [row[0] for row in server.sql("SELECT id FROM ledger ORDER BY id", dbname="app")]

    primary.sql("INSERT INTO ledger VALUES (1), (2)", dbname="app")
    all_was_well = primary.value("SELECT clock_timestamp()")
    primary.sql("INSERT INTO ledger VALUES (3)", dbname="app")  # Recovery ends here, and not with the table locked.
    primary.sql("DROP TABLE ledger", dbname="app")
    variables = adapt(*blocks("reference/repair.md", "Shell variables"), {"15": RELEASE, "10.0.0.11": primary.address})
    follow = functools.partial(debian.follow, group, f"{variables}LOGIN=user=replicator\n")
    forget, aside, restore, _, resume, copy, apply, delete = blocks("reference/repair.md", "Point-in-time recovery")
    follow(forget, group.operator)
    follow(aside, *servers)
    follow(adapt(restore, {"/backup/": f"{backup}/", "2026-12-24 03:10:00+01": str(all_was_well)}), primary)
    wait_for(lambda: primary.value("SELECT pg_get_wal_replay_pause_state()") == "paused", "recovery is at its target")
    assert rows() == [1, 2]
    with pytest.raises(psycopg2.errors.ReadOnlySqlTransaction):
        primary.sql("INSERT INTO ledger VALUES (3)", dbname="app")
    follow(resume, primary)
    wait_for(lambda: not primary.value("SELECT pg_is_in_recovery()"), "recovery has ended")
    follow(copy, *standbys)
    wait_for(lambda: primary.value("SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'") == 2,
             "both clones stream")
    follow(apply, group.operator)
    wait_for(group.is_whole, "two standbys stream, and may acknowledge", every=0.1)
    follow(delete, *servers)
    primary.sql("INSERT INTO ledger VALUES (3)", dbname="app")
    group.cli("switchover", "main", "--to", "pg3")
    wait_for(group.is_whole, "all follow pg3", every=0.1)
    assert rows(servers[2]) == [1, 2, 3]
    group.stop()
