"""Runs docs/ansible.md as it is written, over ssh, against machines that have never seen pgregent."""
import json
import re
import shutil
import subprocess

import pytest
import yaml

from lab import packages, postgres
from lab.client import Client
from lab.control_node import ControlNode, changes
from lab.controllers import ROOT
from lab.guides import adapt, blocks, fenced
from lab.installation import LEDGER, PASSWORD, POOLED_DSN, ask
from lab.machines import Machine, wait_until_healthy
from lab.repositories import S3
from lab.rpm_machines import RpmMachine
from lab.waits import wait_for
from lab.writer import check

pytestmark = [pytest.mark.timeout(900), pytest.mark.own_version]

COPY, PLAY, CREATE_APPLICATION, SAVE_CA = blocks("ansible.md", "Set up a cluster")
INVENTORY, = fenced("ansible.md", "Set up a cluster", "ini")
HOSTS, VARIABLES = re.split(r"(?<=\n)\n", INVENTORY)
PLAYBOOK, = fenced("ansible.md", "Set up a cluster", "yaml")
NEW_LINE, = fenced("ansible.md", "Add a host", "ini")
ADD, = blocks("ansible.md", "Add a host")
REMOVE, = blocks("ansible.md", "Remove or replace a host")
CHECK, = blocks("ansible.md", "Preview a run")
SITES, = fenced("reference/ansible.md", "Sites and a witness", "ini")
BACKUPS, = fenced("ansible.md", "Backups", "yaml")
PLAY = PLAY.strip()
TOKEN = re.compile(r":7434/\d+/[0-9a-f]{32}")
VIP = "10.0.0.100"
FAILED = 2  # The exit code of ansible-playbook.


def prepare(lab, machines, package):
    control = ControlNode(lab, package)
    for machine in machines:
        control.admit(machine)
    control.run(adapt(COPY, {"pgregent_*+deb12_*.deb pgregent.deb": f"{package.name} pgregent{package.suffix}"}))
    control.write("cluster.yml", PLAYBOOK)
    return control


def write_inventory(control, hosts, variables=VARIABLES):
    control.write("hosts.ini", hosts + adapt(variables, {"version=15": f"version={postgres.version()}"}))


def has_begun(machine):
    return machine.path("/etc/pgregent/setup.json").exists()


def start_client(lab, primary, dsn=POOLED_DSN):
    primary.run(CREATE_APPLICATION, typed=f"{PASSWORD}\n" * 2)
    host = lab.host("client", "10.0.3.1")
    wait_for(lambda: ask(host, dsn, "SELECT 1"), "the application can log in", every=0.2)
    ask(host, dsn, LEDGER)
    client = Client(host, dsn)
    client.wait_write()
    return client


def assert_nothing_lost(client, asked, machines):
    ledger = client.stop()
    written = wait_until_healthy(asked, machines).value("SELECT pg_current_wal_lsn()")
    caught_up = f"SELECT (NOT pg_is_in_recovery() OR pg_last_wal_replay_lsn() >= '{written}')::int"
    wait_for(lambda: all(machine.value(caught_up) for machine in machines), "all have caught up", every=0.2)
    verdict = check(ledger, *machines)
    assert verdict.sound, verdict


def assert_no_secrets(output, control, machines):
    """@output: of a run with -vvvv, which names each module that travels in a file."""
    assert "AnsiballZ_pgregent_info" in output and "AnsiballZ_pgregent_setup" not in output
    bundle = json.loads(machines[0].path("/etc/pgregent/setup.json").read_text())["bundle"]
    texts = [output, *(machine.run("journalctl --all") for machine in machines)]
    homes = [control.home / ".ansible", *(machine.path("/root/.ansible") for machine in machines)]
    texts += [path.read_text(errors="replace") for home in homes for path in home.rglob("*") if path.is_file()]
    for text in texts:
        assert not TOKEN.search(text)
        assert bundle["controller_password"] not in text and bundle["replication_password"] not in text
    for machine in machines:
        assert not machine.path("/etc/pgregent/ca/invitation.json").exists()


def prepare_sites(lab):
    for site, name in (("east", "db1"), ("west", "db2"), ("north", "witness")):
        lab.add_site(site, name)
    machines = [Machine(lab, name, f"10.0.0.{number}", has_database=name != "witness")
                for number, name in enumerate(("db1", "db2", "witness"), 11)]
    control = prepare(lab, machines, packages.built())
    write_inventory(control, SITES)
    return control, machines


def check_sites(db1, db2):
    wait_until_healthy(db1, [db1, db2])
    controllers = {each["name"]: (each["site"], each["witness"]) for each in db1.status()["controllers"]}
    assert controllers == {"db1": ("east", False), "db2": ("west", False), "witness": ("north", True)}
    assert "site: other" in db1.run("pgregent spec main")


def test_the_playbook_sets_up_two_sites_and_a_witness(lab):
    control, (db1, db2, _) = prepare_sites(lab)
    assert_no_secrets(control.run(f"{PLAY} -vvvv"), control, [db1, db2])
    check_sites(db1, db2)
    assert_nothing_lost(start_client(lab, db1, f"{POOLED_DSN} host={db2.address}"), db1, [db1, db2])


@pytest.mark.on_request
def test_set_up_and_replacement_of_the_first_host(lab):
    db1, db2, db3, db4 = machines = [Machine(lab, f"db{n}", f"10.0.0.{10 + n}") for n in range(1, 5)]
    control = prepare(lab, machines, packages.built())
    write_inventory(control, HOSTS)
    assert all(changes(control.run(CHECK))[name] for name in ("db1", "db2", "db3"))
    assert not any(machine.path("/usr/bin/pgregent").exists() or has_begun(machine) for machine in machines)

    assert_no_secrets(control.run(f"{PLAY} -vvvv"), control, [db1, db2, db3])
    assert wait_until_healthy(db2, [db1, db2, db3]) is db1
    client = start_client(lab, db1)
    control.run(SAVE_CA)
    assert changes(control.run(PLAY)) == {"db1": 0, "db2": 0, "db3": 0}

    db1.power_off()
    client.wait_write(other_than=db1.address)
    # An empty host takes the first place, and is the only one in the run.
    write_inventory(control, re.sub("db1 .*\n", NEW_LINE, HOSTS))
    assert "a cluster exists" in control.run(ADD, expect=FAILED)
    write_inventory(control, re.sub("(db1 .*\n)db2 .*\ndb3 .*\n", rf"{NEW_LINE}\1", HOSTS))
    assert "No cluster is founded" in control.run(ADD, expect=FAILED)
    assert not has_begun(db4)

    write_inventory(control, re.sub("db1 .*\n", NEW_LINE, HOSTS))
    control.run(REMOVE)
    assert list(changes(control.run(ADD))) == ["db4"]
    wait_until_healthy(db4, [db2, db3, db4])
    assert {controller["name"] for controller in db4.status()["controllers"]} == {"db2", "db3", "db4"}
    client.wait_write()
    assert_nothing_lost(client, db4, [db2, db3, db4])


@pytest.mark.on_request
def test_sites_a_failed_join_and_an_upgrade(lab):
    control, (db1, db2, witness) = prepare_sites(lab)

    db2.run("systemctl mask pgregent-agent")
    output = control.run(f"{PLAY} -vvvv", expect=FAILED)
    assert "again to continue" in output
    assert has_begun(db1) and has_begun(db2) and not has_begun(witness)
    assert_no_secrets(output, control, [db1, db2])

    db2.run("systemctl unmask pgregent-agent")
    control.run(PLAY)
    check_sites(db1, db2)

    # The first failure ends the run, and the witness keeps its site.
    write_inventory(control, adapt(SITES, {"=north": "=south", "=east": "=east pgregent_name=other"}))
    assert "with other options" in control.run(PLAY, expect=FAILED)

    # A dry run finds a new site, except on a host whose programs have been replaced.
    db2.run("dpkg --install /var/cache/pgregent-ansible/pgregent.deb")
    write_inventory(control, adapt(SITES, {"=north": "=south", "=west": "=south"}))
    output = control.run(CHECK)
    assert changes(output) == {"db1": 0, "db2": 0, "witness": 1}
    assert "db2 still runs the programs" in output and "Put this host into site south" in output
    assert "south" not in witness.path("/etc/pgregent/pgregent.yaml").read_text()


@pytest.mark.needs("s3")
@pytest.mark.on_request
def test_backups(lab):
    db1, db2, _ = machines = [Machine(lab, f"db{n}", f"10.0.0.{10 + n}") for n in range(1, 4)]
    control, repository = prepare(lab, machines, packages.built()), S3(lab)
    for machine in machines:
        repository.attach(machine)
    write_inventory(control, HOSTS)
    (control.directory / "group_vars").mkdir()
    options = {name: value for name, value in S3.settings.items() if "-key" not in name}

    def wish(**more):
        control.write("group_vars/pgregent.yml", yaml.safe_dump(yaml.safe_load(BACKUPS) | {
            "vault_s3_key": S3.KEY, "vault_s3_secret": S3.SECRET, "pgregent_backup_options": options, **more}))

    wish(pgregent_backup_options=S3.settings)
    assert "belong in pgregent_backup_keys" in control.run(PLAY, expect=FAILED)
    wish()
    output = control.run(f"{PLAY} -vvvv")
    backups = db2.status()["backups"]
    assert backups["restorable_from"] and backups["retention"] == "30 days" and "T03:30" in backups["at"]
    assert repository.files("backup/")
    assert changes(control.run(PLAY)) == {"db1": 0, "db2": 0, "db3": 0}

    wish(pgregent_backup_prove_every=0, pgregent_backup_options=options | {"process-max": 2})
    checked = control.run(CHECK)
    assert changes(checked) == {"db1": 1, "db2": 0, "db3": 0} and '["repository", "prove_every"]' in checked
    assert db2.status()["backups"]["prove_every_seconds"] > 0
    assert changes(control.run(f"{PLAY} --limit db2")) == {"db2": 1}
    assert db2.status()["backups"]["prove_every_seconds"] == 0
    assert "process-max=2" in db1.path("/var/lib/pgregent-agent/pgbackrest.conf").read_text()
    assert changes(control.run(f"{CHECK.strip()} --limit db3")) == {"db3": 0}

    assert "AnsiballZ_pgregent_backup" not in output
    assert not any(S3.SECRET in text for text in (output, checked, *(it.run("journalctl --all") for it in machines)))
    assert not db1.run(f"grep -rls {S3.SECRET} /root /tmp /etc/pgregent /var/lib/pgregent", expect=None)


@pytest.mark.needs("portable")
@pytest.mark.on_request
def test_rpm_hosts_with_a_virtual_address(lab):
    package, = packages.portable("rpm")
    db1, db2, db3 = machines = [RpmMachine(lab, f"db{n}", f"10.0.0.{10 + n}", package=package) for n in range(1, 4)]
    control = prepare(lab, machines, package)
    write_inventory(control, HOSTS, adapt(VARIABLES, {".deb": ".rpm"}) + f"pgregent_vip={VIP}\n")
    db1.run(f"""{db1.bin}/{db1.unit}-setup initdb; mv {db1.data} /var/lib/pgsql/moved
            mkdir /etc/systemd/system/{db1.unit}.service.d
            printf '[Service]\\nEnvironment=PGDATA=/var/lib/pgsql/moved\\n' \\
                >/etc/systemd/system/{db1.unit}.service.d/override.conf
            systemctl daemon-reload""")
    db1.host.run(["ip", "address", "add", "192.168.77.15/24", "dev", "eth0"]).check_returncode()
    control.run(PLAY)
    assert wait_until_healthy(db2, machines) is db1
    assert not db1.path(db1.data).exists()
    client = start_client(lab, db1, f"{POOLED_DSN} host={VIP}")
    db3.run("systemctl stop pgregent-agent")
    output = control.run(PLAY)
    assert changes(output) == {"db1": 0, "db2": 0, "db3": 0}
    assert re.findall(r"(\S+): (\S+) does not run", output) == [("db3", "pgregent-agent")]
    db3.run("systemctl start pgregent-agent")
    wait_until_healthy(db2, machines)

    db1.power_off()
    client.wait_write(other_than=db1.address)
    lab.heal()
    db1.power_on()
    assert_nothing_lost(client, db2, machines)


@pytest.mark.on_request
def test_role_passes_ansible_lint(tmp_path):
    shutil.copytree(ROOT / "packaging/ansible/roles", tmp_path / "roles")
    (tmp_path / "cluster.yml").write_text(PLAYBOOK)
    done = subprocess.run(["ansible-lint", "--offline", "--nocolor", "cluster.yml"], cwd=tmp_path, check=False,
                          env={"PATH": "/usr/bin", "HOME": str(tmp_path), "LC_ALL": "C.UTF-8"},
                          stdin=subprocess.DEVNULL, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
