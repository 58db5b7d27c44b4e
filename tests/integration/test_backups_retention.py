"""Backups expire only under a retention that the operator has chosen for their repository."""
import hashlib
import json
import re

import pytest

from lab import postgres
from lab.backups import AS_POSTGRES, REFUSED, BackedUp
from lab.waits import wait_for

pytestmark = [pytest.mark.on_request, pytest.mark.timeout(600)]

DAY_S = 86400
CONFIG = "/var/lib/pgregent-agent/pgbackrest.conf"


def list_full(site, stanza):
    return sorted({label for name in site.repository.files(f"backup/{stanza}/2")
                   if (label := name.split("/")[2]).endswith("F")})


def date_back(site, stanza, days):
    """The oldest backups, in pgBackRest's list. Its checksum is that of the other sections as one JSON object."""
    sections, ages = {}, iter(days)
    for line in filter(None, site.repository.read(f"backup/{stanza}/backup.info").decode().splitlines()):
        if line.startswith("["):
            section = sections.setdefault(line[1:-1], {})
        elif not line.startswith("backrest-checksum="):
            key, _, value = line.partition("=")
            age = next(ages, 0) if "backup-timestamp-start" in value else 0
            section[key] = re.sub(r'(?<=-start":)\d{10}|(?<=-stop":)\d{10}',
                                  lambda time, age=age: str(int(time[0]) - age * DAY_S), value)
    whole = ",".join(f'"{name}":{{' + ",".join(f'"{key}":{value}' for key, value in keys.items()) + "}"
                     for name, keys in sections.items())
    text = "".join(f"[{name}]\n" + "".join(f"{key}={value}\n" for key, value in keys.items()) + "\n"
                   for name, keys in sections.items())
    text += f"[backrest]\nbackrest-checksum={json.dumps(hashlib.sha1(f'{{{whole}}}'.encode()).hexdigest())}\n"
    for name in ("backup.info", "backup.info.copy"):
        site.repository.write(f"backup/{stanza}/{name}", text.encode())


def back_up(site):
    site.cli("backup now --full")
    return site.status()["backups"]["retention"]


@pytest.mark.parametrize("is_oldest", [False, True])
def test_old_backups_stay_until_the_operator_lets_them_go(lab, is_oldest):
    site = BackedUp(lab, **({"version": postgres.installed_version()} if is_oldest else {}))
    site.set_up("--stanza shop --prove-every 0")
    assert back_up(site) == back_up(site) == "14 days"
    site.cli("backup setup --stanza other --keep 3")  # It has no backups, so a script needs no --yes.
    date_back(site, "shop", (700, 400, 20))
    old = list_full(site, "shop")

    # Neither the default nor the other stanza's retention comes along.
    assert "Keep every full backup" in site.cli("backup setup --stanza shop")
    assert back_up(site) == "36500 days" and list_full(site, "shop")[:3] == old
    site.cli("spec >main.yaml; pgregent forget --yes; pgregent apply -f main.yaml --wait")
    site.wait_healthy()
    site.set_up()
    assert back_up(site) == "36500 days" and list_full(site, "shop")[:3] == old

    site.cli("backup setup --keep 500")
    output = site.cli("backup setup --keep 30", expect=REFUSED)
    assert "deletes 1 of the backups" in output and "--yes" in output, output
    assert back_up(site) == "500 days" and list_full(site, "shop")[:3] == old
    site.cli("backup setup --keep 30 --yes")
    wait_for(lambda: list_full(site, "shop")[:2] == old[1:], "the oldest backup has expired", every=0.5)

    site.asked.run(r"printf '[global]\nrepo1-retention-full=1\n' >one.conf")
    site.cli("backup setup --repo-config one.conf", expect=REFUSED)
    site.asked.run(r"printf '[global:backup]\nexpire-auto=n\n' >manual.conf")
    site.cli("backup setup --repo-config manual.conf")
    date_back(site, "shop", (0, 100))
    assert back_up(site) == "30 days" and list_full(site, "shop")[:2] == old[1:]


@pytest.mark.needs("release-0.5.0")
def test_an_option_that_the_last_release_has_stored_thins_no_clone(lab):
    site = BackedUp(lab, release="0.5.0")
    db1, _, db3 = site.machines
    db1.sql("CREATE DATABASE reports")
    db1.sql("CREATE TABLE totals AS SELECT generate_series(1, 1000) AS n", "reports")
    site.cli(f"backup setup {site.repo(db_exclude='reports')} --prove-every 0 --at 03:30+01 --yes")
    before = site.status()["backups"]
    assert "db-exclude" in db3.path(CONFIG).read_text()

    for machine in site.machines:
        machine.upgrade_pgregent()
    assert "stays at that time all year" in site.cli("backup setup --at '03:30 Europe/Berlin' --dry-run")
    for machine in site.machines:
        machine.run("systemctl restart pgregent-agent pgregentd")
        site.wait_healthy(can_fail_over=True)
    wait_for(lambda: "db-exclude" not in db3.path(CONFIG).read_text(), "the configuration is rewritten", every=0.3)
    assert "Leave out db-exclude" in site.cli("backup setup --dry-run")
    assert all(site.status()["backups"][key] == before[key] for key in ("repository_id", "at", "retention"))
    site.cli("node reclone db3 --wait --yes")
    assert "restor" in db3.run("journalctl -u pgregent-agent -o cat | grep 'the backup'")
    assert db3.run(f"{AS_POSTGRES} psql -XAt -c 'SELECT count(*) FROM totals' reports").strip() == "1000"
