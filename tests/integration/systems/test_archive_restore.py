"""With agents and archive_mode = on, the archive stays complete: pgBackRest restores exactly, across two promotions."""
import json
import os
import subprocess

import pytest

from lab import postgres
from lab.cluster import SETTINGS
from lab.controllers import ROOT, Controllers
from lab.hosts import wait_for
from lab.production import make_certificate

BATCH = 100
CONFIG = """[global]
{repository}
repo1-retention-full=9
repo1-bundle=y
compress-type=lz4
start-fast=y
log-level-file=off
lock-path={home}/lock
spool-path={home}/spool
[main]
pg1-path={home}/data
pg1-socket-path={home}
"""


def start_directory(lab):
    place = lab.directory / "repository"
    place.mkdir()
    postgres.give(place)
    return f"repo1-path={place}"


def start_s3(lab):
    subprocess.run([ROOT / "tools/seaweedfs"], check=True)
    weed, host = postgres.CACHE / "seaweedfs/bin/weed", lab.host("store", "10.0.5.1")
    key, certificate, users = (host.directory / name for name in ("s3.key", "s3.crt", "s3.json"))
    make_certificate(key, certificate, host.address)
    users.write_text(json.dumps({"identities": [{"name": "backup", "actions": ["Admin", "Read", "Write", "List"],
                                                 "credentials": [{"accessKey": "backup", "secretKey": "secret"}]}]}))
    host.start([weed, "server", f"-ip={host.address}", f"-dir={host.directory}", "-master.volumeSizeLimitMB=64",
                "-volume.max=20", "-s3", "-s3.port=8333", f"-s3.key.file={key}", f"-s3.cert.file={certificate}",
                f"-s3.config={users}"], log="weed")
    request = ["curl", "--silent", "--insecure", "--fail", "--aws-sigv4", "aws:amz:us-east-1:s3", "--user",
               "backup:secret", "--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD", "--request", "PUT",
               f"https://{host.address}:8333/backups"]
    wait_for(lambda: host.run(request).returncode == 0, "SeaweedFS has a bucket", timeout=120, every=0.5)
    return (f"repo1-type=s3\nrepo1-path=/main\nrepo1-s3-endpoint={host.address}\nrepo1-storage-port=8333\n"
            "repo1-storage-verify-tls=n\nrepo1-s3-uri-style=path\nrepo1-s3-bucket=backups\nrepo1-s3-region=us-east-1\n"
            "repo1-s3-key=backup\nrepo1-s3-key-secret=secret")


def backrest_command(server, repository):
    config = server.host.storage / "pgbackrest.conf"
    config.write_text(CONFIG.format(repository=repository, home=server.host.storage))
    return [str(postgres.pgbackrest()), f"--config={config}", "--stanza=main"]


def run(server, *words):
    done = server.host.run(words, user=postgres.USER, group=postgres.USER, extra_groups=[], cwd="/", env={},
                           timeout=180)
    assert done.returncode == 0, done.stdout + done.stderr


def start_archiving(lab, servers, command):
    """A file `away` beside a data directory keeps that server from the archive."""
    for server in reversed(servers):
        with open(server.data / "postgresql.conf", "a", encoding="utf-8") as file:
            file.write(f"archive_mode = on\narchive_command = 'test ! -e ../away && {command(server)}'\n")
        server.stop()
        server.start()
    group = Controllers(lab, agents=True)
    group.start()
    group.apply(*servers, **SETTINGS)
    return group


def write(server):
    """A batch of rows. Returns the name of the segment that they complete."""
    server.sql("INSERT INTO ledger SELECT n + generate_series(1, %s) FROM (SELECT count(*) AS n FROM ledger) c",
               [BATCH], dbname="app")
    return server.switch_wal()


def wait_archived(group, server):
    """Everything that @server has written and inherited. Returns the gap."""
    write(server)
    lsn = server.value("SELECT pg_switch_wal()")  # The write probe may have begun another segment.

    def state():
        archive = group.status()["archive"]
        is_current = archive and server.value("SELECT %s::pg_lsn >= %s", [archive["archived_before"], lsn])
        return is_current and archive["inherited"] == 0 and archive

    return wait_for(state, f"{server.name} has archived everything", timeout=120, every=0.3)["gap"]


def lose(lab, group, servers, old):
    """Returns the next primary."""
    lab.isolate(old.host)
    old.host.kill()
    name = wait_for(lambda: {group.status()["primary"]} - {old.name}, "a failover", every=0.2).pop()
    new = next(server for server in servers if server.name == name)
    wait_for(lambda: not new.value("SELECT pg_is_in_recovery()"), "the promotion")
    return new


@pytest.mark.extras
@pytest.mark.parametrize("start_store", [start_directory, pytest.param(start_s3, marks=pytest.mark.on_request)])
def test_restore_to_a_time_after_two_promotions_is_exact(lab, servers, start_store):
    pg1, pg2, _ = servers
    repository = start_store(lab)
    commands = {server: backrest_command(server, repository) for server in servers}
    run(pg1, *commands[pg1], "stanza-create")
    group = start_archiving(lab, servers, lambda server: " ".join([*commands[server], "archive-push %p"]))
    run(pg1, *commands[pg1], "backup", "--type=full")

    # Neither of the first two primaries archives anything more, not even the second one's history file.
    for server in (pg1, pg2):
        (server.host.storage / "away").touch()
    write(pg1)
    group.cli("switchover", "main", "--to", "pg2", "--wait")
    wait_for(group.is_whole, "the next failover is possible", every=0.2)
    for _ in range(3):
        write(pg2)
    (pg1.host.storage / "away").unlink()
    new = lose(lab, group, servers, pg2)
    write(new)
    target = new.value("SELECT clock_timestamp()::text")
    assert wait_archived(group, new) is None
    group.stop()

    restored = postgres.Postgres(lab.host("restored", "10.0.4.1"))
    run(restored, *backrest_command(restored, repository), "restore", "--archive-mode=off", "--type=time",
        f"--target={target}", "--target-action=promote")
    restored.start(wait=False)
    wait_for(lambda: not restored.value("SELECT pg_is_in_recovery()"), "recovery ends", timeout=120, every=0.2)
    assert restored.sql("SELECT count(*), max(id) FROM ledger", dbname="app") == [(5 * BATCH, 5 * BATCH)]


@pytest.mark.on_request
def test_a_command_that_refuses_duplicates_does_not_stop_archiving(lab, servers):
    pg1 = servers[0]
    archive = lab.directory / "archive"
    archive.mkdir()
    postgres.give(archive)
    group = start_archiving(lab, servers, lambda _: f"test ! -f {archive}/%f && cp %p {archive}/%f")
    assert wait_archived(group, pg1) is None

    (pg1.host.storage / "away").touch()
    duplicate, late = write(pg1), write(pg1)
    run(pg1, "cp", pg1.data / "pg_wal" / duplicate, archive)  # As if pg1 had archived it in its last second.
    new = lose(lab, group, servers, pg1)
    gap = wait_archived(group, new)
    assert (gap["first"], gap["last"], gap["files"]) == (duplicate, duplicate, 1)
    assert late in os.listdir(archive)
    group.stop()


@pytest.mark.on_request
def test_a_backlog_beyond_wal_keep_size_survives_a_failover(lab, servers):
    pg1, pg2, pg3 = servers
    archive = lab.directory / "archive"
    archive.mkdir()
    postgres.give(archive)
    for server in servers:
        server.configure(wal_keep_size=0)
    group = start_archiving(lab, servers, lambda _: f"cp %p {archive}/%f")
    assert wait_archived(group, pg1) is None

    def find_copy(standby, name):
        return standby.value("SELECT restart_lsn FROM pg_replication_slots WHERE slot_name = %s", [name])

    for standby in (pg2, pg3):
        wait_for(lambda standby=standby: find_copy(standby, "pgregent_pg1"), "the standby retains WAL", every=0.2)
    (pg1.host.storage / "away").touch()
    late = [write(pg1) for _ in range(6)]
    pg1.sql("CHECKPOINT")
    write(pg1)
    written = pg1.value("SELECT pg_current_wal_lsn()")
    for standby, peer in ((pg2, pg3), (pg3, pg2)):  # Without the archive's claim, a restartpoint now removes the WAL.
        wait_for(lambda standby=standby, peer=peer: standby.value(
            "SELECT %s::pg_lsn - %s < 32 * 2 ^ 20", [written, find_copy(standby, f"pgregent_{peer.name}")]),
            "the copies have advanced", every=0.2)
        standby.sql("CHECKPOINT")
    assert wait_archived(group, lose(lab, group, servers, pg1)) is None
    assert set(late) <= set(os.listdir(archive))
    group.stop()
