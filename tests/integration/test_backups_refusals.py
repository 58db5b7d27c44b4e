"""Bad input to `pgregent backup setup` and `pgregent restore` is refused with its cause, and changes nothing."""
import contextlib
import datetime
import shlex
import zoneinfo

import pytest

from lab.backups import REFUSED, BackedUp, now
from lab.repositories import S3, SharedPath

pytestmark = [pytest.mark.on_request, pytest.mark.independent, pytest.mark.needs("s3"), pytest.mark.timeout(600)]


def make_site(lab):
    site = BackedUp(lab, S3)
    site.set_up("--prove-every 0")
    return site


def describe(site):
    status = site.status()
    files = "cd /var/lib/pgregent-agent; cat pgbackrest.conf backup/repository; ls backup/*.json backup/*.conf"
    return [(status["backups"] or {}).get("location"), status["restore"], status["primary"],
            *(machine.run(f"({files}) 2>/dev/null", expect=None) for machine in site.machines),
            *(machine.sql("SHOW archive_command; SELECT pg_postmaster_start_time()") for machine in site.machines)]


@contextlib.contextmanager
def unchanged(site):
    before = describe(site)
    yield
    assert describe(site) == before


def refuse(site, command, *causes):
    output = site.cli(f"{command} --yes", expect=REFUSED)
    assert all(cause in output for cause in (*causes, "HINT")), output
    assert S3.SECRET not in output and "wrong-secret" not in output


@pytest.mark.parametrize("command", ["backup setup", "restore --to latest"])
def test_wrong_keys(site, command):
    with unchanged(site):
        refuse(site, f"{command} {site.repo(repo1_s3_key_secret='wrong-secret')}", "403", "signature")
        refuse(site, f"{command} {site.repo(repo1_s3_key='wrong-key')}", "403", "Access Key")
        refuse(site, f"{command} {site.repo(repo1_cipher_pass='wrong-secret')}", "cannot read the backup repository",
               "Check repo1-cipher-pass")
        refuse(site, f"{command} {site.repo(repo1_storage_ca_file=None)}", "certificate", "repo1-storage-ca-file")
        assert "repo1-s3-key=" in site.cli(f"{command} {site.repo(repo1_s3_key=None)}", expect=2)


def test_an_endpoint_that_is_down_or_silent(site):
    with unchanged(site):
        with site.repository.down():
            for command in "backup setup", "restore --to latest":
                refuse(site, command, "cannot read the backup repository", "refused")
        site.lab.isolate(site.repository.host)
        for command in "backup setup", "restore --to latest":
            refuse(site, command, "cannot read the backup repository", "time")
        site.lab.heal()
    site.cli("backup now")


def test_a_path_that_only_looks_shared(site):
    with unchanged(site):
        refuse(site, "backup setup --repo /srv/local", "/srv/local is not a directory")
        for machine in site.machines:
            machine.run("install -d -o postgres /srv/local")
        refuse(site, "backup setup --repo /srv/local", "not the same directory")


def test_times_that_cannot_be_restored(site):
    day = datetime.timedelta(days=1)
    with unchanged(site):
        for time, cause in {f"{now():%F %T}": "has no time zone", "yesterday": "has no time zone",
                            f"{now():%F %T} UTC+1": "is ambiguous", f"{now():%a %b %d %Y %T} GMT+0100": "is ambiguous",
                            f"{now():%F %T} IST": "is ambiguous", f"{now():%a %b %d %T IST %Y}": "is ambiguous",
                            "2026-03-29 02:30 Europe/Berlin": "does not exist",
                            "25 Oct 2026 02:30 Europe/Berlin": "occurs twice",
                            "01/02/2027 10:00 UTC": "DateStyle", "noon or so": "is not a time",
                            "2027-02-30 10:00+00": "is not a time", "infinity": "is not a time",
                            "'; SELECT 1; --": "is not a time", "$t$": "is not a time",
                            str(now() - day): "The earliest time is", "0/1": "The earliest time is",
                            str(now() + day): "after the end of the archive",
                            "FF/0": "after the end of the archive"}.items():
            refuse(site, f"restore --to {shlex.quote(time)}", cause)
        refuse(site, "restore --to latest --backup 20200101-000000F", "has no backup 20200101-000000F")
        refuse(site, "restore --to latest --timeline 99", "timeline 99")


def test_times_are_read_as_postgresql_reads_them(site):
    site.write()
    time = now()
    tokyo = time.astimezone(zoneinfo.ZoneInfo("Asia/Tokyo"))
    for text in (time.isoformat(), f"{time:%FT%T.%fZ}", f"{tokyo:%F %T.%f} Asia/Tokyo", f"{tokyo:%F %T.%f} JST",
                 f"{tokyo:%F %T.%f}+09", f"{time:%a %b %d %T.%f %Y} UTC", f"{time:%Y%m%d %H%M%S.%f} +0000",
                 f"{tokyo:%a %b %d %T.%f JST %Y}", f"{tokyo:%d-%b-%Y %I:%M:%S.%f %p} +09", f" {time} "):
        assert site.json(f"restore --to '{text}' --dry-run")["target"] == f"{time:%F %T.%f}+00", text
    assert site.json("restore --to LATEST --dry-run")["target"] == "latest"


def test_a_full_disk(site):
    target = site.pass_moment()
    node, other = site.others(site.wait_healthy())
    with unchanged(site):
        with node.nearly_full_disk(free_mb=200):
            refuse(site, f"restore --to {target} --node {node.name} --beside", node.name, "not enough disk space")
            refuse(site, f"restore --to {target} --node {other.name}", node.name, "not enough disk space")


def test_an_archive_command_of_the_user_and_the_repository_of_another_cluster(lab):
    site = BackedUp(lab, SharedPath)
    db3 = site.machines[2]
    db3.run(f"printf 'archive_mode = on\\narchive_command = true\\n' >>{db3.etc}/postgresql.conf")
    site.restart(db3)
    site.wait_healthy(can_fail_over=True)
    with unchanged(site):
        refuse(site, f"backup setup {site.repo()}", "db3 has an archive_command", "--force")
    assert site.repository.files() == []
    site.set_up("--force")
    assert "archive-push" in db3.value("SHOW archive_command")

    site.replace_hosts()
    site.attach()
    files = site.repository.files()
    with unchanged(site):
        for option in "", "--force":
            refuse(site, f"backup setup {site.repo()} {option}", "belongs to another cluster")
        refuse(site, f"restore --to latest {site.repo()}", "another cluster")
    assert site.repository.files() == files
    site.set_up("--stanza second")
