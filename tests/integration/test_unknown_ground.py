"""A PostgreSQL release, a disk and a file system that pgregent cannot take for granted."""
import json
import os
import pathlib
import struct
import time

import pytest

from lab.installation import Installation, choose_version
from lab.machines import Machine, MachineWithDisk
from lab.waits import wait_for

pytestmark = pytest.mark.on_request


def find_subjects(machine, code):
    findings = json.loads(machine.run("pgregent check main --output json", expect=None))["findings"]
    return {finding["subject"] for finding in findings if finding["level"] != "ok" and finding["reason_code"] == code}


def claim_next_release(machine):
    """From its next start on, server_version_num is 190000. That setting's default, minimum and maximum are equal."""
    number = machine.value("SHOW server_version_num")
    program = machine.path(f"{machine.bin}/postgres")
    real, claimed = (struct.pack("3i", *[each] * 3) for each in (number, 190000))
    assert program.read_bytes().count(real) == 1
    machine.path("/root/postgres").write_bytes(program.read_bytes().replace(real, claimed))
    machine.run(f"install /root/postgres {machine.bin}/postgres")


def test_init_warns_of_an_untested_release(lab):
    db1 = Machine(lab, "db1", "10.0.0.11", choose_version())
    db1.install()
    assert "not been tested" not in db1.run("pgregent init --dry-run")
    claim_next_release(db1)
    db1.run(f"systemctl restart {db1.unit}")
    assert "not been tested with a PostgreSQL release after 18" in db1.run("pgregent init --dry-run")


def test_check_warns_of_an_untested_release(lab):
    site = Installation(lab)
    db1, _, db3 = site.machines
    assert find_subjects(db1, "release_untested") == set()
    claim_next_release(db3)
    db3.run(f"systemctl restart {db3.unit}")
    wait_for(lambda: find_subjects(db1, "release_untested") == {"db3"}, "check warns of db3", every=1)


def test_hang_of_a_disk_without_counters_gets_the_longer_time(lab):
    site = Installation(lab, machine_type=MachineWithDisk)
    db1, db2, _ = site.machines
    client = site.client()
    device = os.stat(db1.disk.place).st_dev
    iostats = pathlib.Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/queue/iostats")
    assert find_subjects(db2, "disk_load_unknown") == set()
    iostats.write_text("0")
    try:
        wait_for(lambda: find_subjects(db2, "disk_load_unknown") == {"db1"}, "check names the disk", every=1)
        with db1.disk.hung():
            start = time.monotonic()
            wait_for(lambda: db2.status()["primary"] != "db1", "a failover", 120, every=1)
            print(waited := time.monotonic() - start)
    finally:
        iostats.write_text("1")  # The setting outlasts the loop device's file.
    assert 55 < waited < 80
    client.wait_write(other_than=db1.address)
    site.wait_healthy()
    wait_for(lambda: find_subjects(db2, "disk_load_unknown") == set(), "the disk is counted again", every=1)


def test_certificates_are_renewed_where_names_cannot_be_exchanged(lab):
    site = Installation(lab)
    client = site.client()
    keys = "cat /etc/pgregent/tls/*.key | sha256sum"
    before = [machine.run(keys + "; stat -c %i /etc/pgregent/tls").split() for machine in site.machines]
    for machine in site.machines:
        drop_in = "/etc/systemd/system/pgregent-certificates@.service.d"
        machine.run(f"mkdir -p {drop_in}; cat >{drop_in}/lab.conf; systemctl daemon-reload",
                    typed="[Service]\nSystemCallFilter=~renameat2:EINVAL\n")
    assert "all hosts of main have new certificates" in site.machines[0].run("pgregent rotate certificates")
    for machine, (old_keys, _, inode) in zip(site.machines, before):
        assert old_keys not in machine.run(keys)
        assert machine.run("stat -c %i /etc/pgregent/tls").strip() == inode  # So it was not exchanged.
        assert machine.run("find /etc/pgregent/tls* -type l -o -name '*.pgregent-new'") == ""
    site.wait_healthy(can_fail_over=True)
    client.wait_write()
    assert client.failures() == []
