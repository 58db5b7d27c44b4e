"""Runs docs/backups.md as it is written, on a real installation, while a client writes."""
import pytest

from lab.backups import BackedUp
from lab.guides import adapt, blocks, check_output, fenced, outputs
from lab.repositories import S3, SharedPath

pytestmark = [pytest.mark.on_request, pytest.mark.needs("s3"), pytest.mark.timeout(600)]


def write_options(machine):
    """The guide's file, with what it says to add for a store other than Amazon's."""
    written, = fenced("backups.md", "2. Describe the bucket", "ini")
    text = adapt(written, {"eu-west-1": S3.REGION, "KEY_ID": S3.KEY, "SECRET": S3.SECRET})
    text += "".join(f"{name}={value}\n" for name, value in S3.settings.items() if f"{name}=" not in written)
    machine.path("/root/repository.conf").write_text(f"{text}repo1-cipher-pass=correct-horse\n")


def test_backups_go_to_a_bucket_and_then_to_a_directory(lab):
    install, = blocks("backups.md", "1. Install pgBackRest")
    turn_on, = blocks("backups.md", "3. Turn backups on")
    back_up, status = blocks("backups.md", "4. Check the backups")
    schedule, = blocks("backups.md", "Change the schedule")
    use_directory, = blocks("backups.md", "Use a shared directory")
    site = BackedUp(lab, S3)
    db1, db2, _ = site.machines
    client = site.client()

    for machine in site.machines:
        machine.run(install, typed="y\n")
    write_options(db1)
    printed = db1.run(adapt(turn_on, {"s3://acme-backups/main": S3.url}), typed="y\n")
    check_output(*outputs("backups.md", "3. Turn backups on"), printed)
    site.wait_status(lambda each: each["backups"]["proven"], "the first backup is proven")

    for shown, block in zip(outputs("backups.md", "4. Check the backups"), (back_up, status), strict=True):
        check_output(shown, db2.run(block))
    assert [backup["type"] for backup in site.backups()] == ["full", "diff"]
    assert site.status()["backups"]["last"]["backup"]["node"] != site.status()["primary"]

    assert "03:30" in db2.run(schedule, typed="y\n")
    assert "repo1-retention-full=30" in db2.path("/var/lib/pgregent-agent/pgbackrest.conf").read_text()

    directory = SharedPath(lab)
    for machine in site.machines:
        machine.mount(directory.directory, "/mnt/backups/main")
    db1.run(use_directory, typed="y\n")
    assert directory.files("backup/main/") and directory.files("archive/main/")

    site.wait_healthy(can_fail_over=True)
    client.wait_write()
    assert client.failures() == []
    assert site.verdict().sound
