"""Declared settings on hosts from init, when systemd starts the servers, and through `leave` and `join`."""
import pytest

from lab.installation import TOKEN, Installation
from lab.machines import Machine, wait_until_healthy
from lab.waits import wait_for

pytestmark = pytest.mark.on_request

RULE = "host all former all reject"


def test_agent_rolls_back_after_systemctl_and_a_boot_without_controllers(lab):
    site = Installation(lab)
    db1, db2, db3 = site.machines
    assert "cipher" in db1.run("pgregent config set ssl_ciphers=nonsense", expect=3)
    db1.run("pgregent config set shared_buffers=8191GB")
    for machine in site.machines:
        machine.run("systemctl disable --now pgregentd")
    db2.run(f"systemctl restart {db2.unit}", expect=None)
    with site.without_power(db3):
        pass
    for machine in db2, db3:
        wait_for(lambda m=machine: m.value("SHOW shared_buffers") == "128MB", f"{machine.name} runs again", every=0.5)
        assert "shared memory" in machine.run("journalctl -u pgregent-agent | grep settings.rolled_back")
        wait_for(lambda m=machine: m.run(f"systemctl is-active {m.unit}"), "its unit is active", every=0.5)

    for machine in site.machines:
        machine.run("systemctl enable --now pgregentd")
    wait_for(lambda: not db1.path(f"{db1.etc}/pgregent.conf").exists(), "the primary has gone back too", every=0.5)
    assert site.wait_healthy() is db1


def test_join_starts_with_the_declared_values_and_leave_keeps_them(lab):
    site = Installation(lab)
    db1 = site.machines[0]
    db1.run(f"pgregent config set max_connections=150 work_mem=9MB --hba '{RULE}' --ident 'staff alice app' --restart")
    site.wait_healthy()
    db1.run("pgregent config set max_connections=120")
    db4 = Machine(lab, "db4", "10.0.0.14", site.version)
    db4.install()
    db4.run("pgregent join --yes", typed=TOKEN.search(db1.run("pgregent invite"))[1])
    wait_until_healthy(db1, [*site.machines, db4])
    assert (db4.value("SHOW max_connections"), db4.value("SHOW work_mem")) == (150, "9MB")
    db1.run("pgregent config unset work_mem")
    wait_for(lambda: db4.value("SHOW work_mem") == "4MB", "the new host has no value of its own", every=0.5)

    db1.run("pgregent config set max_connections=150 work_mem=7MB")
    db4.run("pgregent leave --yes")
    assert not db4.run(f"cd {db4.etc}; ls pgregent.conf 2>/dev/null; grep pgregent *.conf", expect=None).strip()
    db4.run(f"systemctl restart {db4.unit}")
    assert (db4.value("SHOW max_connections"), db4.value("SHOW work_mem")) == (150, "7MB")
    assert RULE in db4.run(f"cat {db4.etc}/pg_hba.conf") and "alice" in db4.run(f"cat {db4.etc}/pg_ident.conf")
