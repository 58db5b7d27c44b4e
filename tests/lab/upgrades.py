"""An installation of an earlier PostgreSQL that also has the newest one's programs, and ways to judge an upgrade.

    site = Upgradable(lab, "16")
    site.upgrade()          # db3 is kept, and site.machines lacks it.
    site.finish()
"""
import subprocess

from lab import packages
from lab.backups import AS_POSTGRES
from lab.controllers import ROOT
from lab.installation import NEWEST
from lab.machines import Machine
from lab.returns import Returning
from lab.waits import NotYet, wait_for

# Most kinds of files: a table with indexes and TOAST, an unlogged and a partitioned one, a sequence, a large
# object, and a tablespace.
SCHEMA = """
CREATE EXTENSION amcheck;
CREATE TABLE orders (id serial PRIMARY KEY, note text);
INSERT INTO orders (note) SELECT repeat(md5(n::text), n % 200) FROM generate_series(1, 5000) AS n;
CREATE INDEX ON orders USING hash (id);
CREATE UNLOGGED TABLE cache AS SELECT generate_series(1, 1000) AS n;
CREATE TABLE archive TABLESPACE slow AS SELECT * FROM orders;
CREATE TABLE visits (n int) PARTITION BY HASH (n);
CREATE TABLE all_visits PARTITION OF visits FOR VALUES WITH (MODULUS 1, REMAINDER 0);
INSERT INTO visits SELECT generate_series(1, 100);
SELECT lo_from_bytea(4242, 'large');
DELETE FROM orders WHERE id % 7 = 0;
VACUUM orders;
"""
CONTENTS = ("SELECT md5(concat((SELECT string_agg(id || note, '' ORDER BY id) FROM orders), "
            "(SELECT string_agg(id || note, '' ORDER BY id) FROM archive), lo_get(4242))) || 'x'")


class Upgradable(Returning):
    """`hosts` are all machines with a server, and `machines` those in service."""

    def __init__(self, lab, old: str, **options) -> None:
        if not packages.is_installed(old):
            subprocess.run([ROOT / "tools/postgres", old], check=True)
        super().__init__(lab, version=old, next_version=NEWEST, **options)
        self.old, self.hosts, self.contents = old, list(self.machines), None

    def fill(self) -> None:
        for machine in self.hosts:
            machine.run("install -d -o postgres -g postgres -m 700 /srv/slow")
        self.machines[0].sql("CREATE TABLESPACE slow LOCATION '/srv/slow'")
        self.machines[0].sql(SCHEMA, "app")
        self.contents = self.machines[0].value(CONTENTS, "app")

    def state(self) -> dict:
        return self.status()["upgrade"]

    def wait_end(self, *states: str) -> dict:
        def look() -> dict:
            upgrade = self.state()
            if not upgrade or upgrade["state"] not in states or upgrade["pending"]:
                raise NotYet(upgrade)
            return upgrade

        return wait_for(look, f"the upgrade is {' or '.join(states)}", 120, every=0.3)

    def use(self, version: str, without: tuple = ()) -> Machine:
        """Waits until the cluster is healthy on that release, and returns its primary."""
        self.resting = [machine for machine in self.hosts if machine.name in without]
        self.machines = [machine for machine in self.hosts if machine not in self.resting]
        for machine in self.hosts:
            machine.use(version)
        primary = self.wait_healthy(can_fail_over=len(self.machines) > 1)
        assert {machine.value("SHOW server_version_num") // 10000 for machine in self.machines} == {int(version)}
        return primary

    def adopt_upgrade(self) -> Machine:
        roles = self.wait_end("upgraded")["roles"]
        return self.use(NEWEST, without=tuple(name for name, role in roles.items() if role == "kept"))

    def upgrade(self, options: str = "") -> str:
        output = self.cli(f"upgrade --to {NEWEST} {options}")
        self.adopt_upgrade()
        return output

    def finish(self, version: str = NEWEST) -> None:
        self.cli("upgrade --finish --yes")
        self.use(version)
        self.check_tidy()

    def check_data(self) -> None:
        """Every server in service has sound tables and indexes, with what fill() has put there."""
        self.wait_caught_up()
        for machine in self.machines:
            assert machine.value(CONTENTS, "app") == self.contents, machine.name
            if int(machine.version) >= 14:
                machine.run(f"{AS_POSTGRES} {machine.bin}/pg_amcheck -h /run/postgresql --heapallindexed app")

    def check_tidy(self) -> None:
        """No host has a trace of the release that it does not run."""
        for machine in self.hosts:
            other = self.old if machine.version == NEWEST else NEWEST
            left = machine.run(
                f"find /etc/postgresql/{other} /var/lib/postgresql/{other}/main/* /var/lib/pgsql/{other}/data/* "
                f"/srv/slow/PG_{other}_* /etc/systemd/system/postgresql[@-]{other}* /etc/pgregent/releases.json "
                f"-maxdepth 0 2>/dev/null; grep -sE '(postgresql|pgsql)[@/-]{other}' /etc/pgregent/agent.yaml "
                "/etc/polkit-1/rules.d/*", expect=None)
            assert not left, f"{machine.name}: {left}"

    def status_of_machines(self) -> dict:
        """For wait_healthy(), which does not expect the standby that is kept."""
        status = super().status_of_machines()
        resting = {machine.name for machine in getattr(self, "resting", ())}
        return {**status, "nodes": [node for node in status["nodes"] if node["name"] not in resting]}
