"""Deploys a cluster as docs/reference/manual.md says, with its own files and statements, and takes a whole host away.

Only what a lab host does not have is replaced: its directory stands in for /etc and /var, and there is no systemd.
"""
import re
import shlex
import shutil

import pytest
import yaml

from lab import postgres, sshd
from lab.controllers import BUILD, ROOT, Controller, Refused, expect_exit_code
from lab.frontends import SCRIPTS
from lab.hosts import NotYet, wait_for
from lab.writer import Writer, check

MANUAL = (ROOT / "docs/reference/manual.md").read_text()
HOOKS = (ROOT / "hooks/README.md").read_text()
CLIENTS = """
CREATE ROLE app LOGIN PASSWORD 'SECRET';
CREATE DATABASE app OWNER app;
"""


def blocks(heading, page=MANUAL):
    """What stands between ``` in a section."""
    section = re.search(rf"^## (?:\d+\. )?{heading}$([\s\S]*?)(?:^## |\Z)", page, re.MULTILINE)[1]
    return re.findall(r"^```.*\n([\s\S]*?)^```$", section, re.MULTILINE)


def command(program):
    """The words of the first one that runs @program."""
    return shlex.split(re.search(rf"^    (?:runuser .* -- )?({program} .*)", MANUAL.replace("\\\n", ""), re.MULTILINE)[1])


def echoed(file):
    """What `echo` writes into it."""
    return re.search(rf"^    echo '(.*)' >{re.escape(file)}$", MANUAL, re.MULTILINE)[1] + "\n"


class Site:
    """db1, db2 or db3."""

    def __init__(self, lab, number):
        self.number = number
        self.host = lab.host(f"db{number}", f"10.0.0.{10 + number}")
        self.server = postgres.Postgres(self.host)
        self.server.name = f"pg{number}"

    def here(self, text):
        return re.sub(r"/(?:etc|var(?!/cache))/[a-z/]*/", f"{self.host.directory}/", text)

    def write(self, name, text):
        path = self.host.directory / name
        path.write_text(self.here(text))
        path.chmod(0o600)
        postgres.give(path)

    def run(self, words, **options):
        done = self.host.run(words, cwd="/", **options)
        assert done.returncode == 0, f"{words}: {done.stdout}{done.stderr}"
        return done.stdout

    def start_primary(self):
        settings, access, roles = blocks("PostgreSQL")
        as_postgres = {"user": postgres.USER, "group": postgres.USER, "extra_groups": []}
        self.run([postgres.program("initdb"), "--pgdata", self.server.data, "--username=postgres", "--auth-local=trust",
                  "--auth-host=scram-sha-256"], **as_postgres)
        with open(self.server.data / "postgresql.conf", "a", encoding="utf-8") as file:
            file.write(settings + "unix_socket_directories = '..'\n")
        with open(self.server.data / "pg_hba.conf", "a", encoding="utf-8") as file:
            file.write(access)
        self.server.start()
        self.server.sql(roles)
        for statement in CLIENTS.strip().splitlines():
            self.server.sql(statement)
        self.server.sql("CREATE TABLE ledger (id bigint PRIMARY KEY)", user="app", dbname="app")

    def start_standby(self):
        _, *words = command("pg_basebackup")
        words[words.index("--pgdata") + 1] = self.server.data
        self.run([postgres.program("pg_basebackup"), *words], env={"PGPASSFILE": str(self.host.directory / ".pgpass")},
                 user=postgres.USER, group=postgres.USER, extra_groups=[])
        with open(self.server.data / "postgresql.conf", "a", encoding="utf-8") as file:  # On Debian it is in /etc, and not copied.
            file.write(f"cluster_name = '{self.server.name}'\n")
        self.server.start()

    def start_pooler(self):
        self.write("pgbouncer.ini", blocks("PgBouncer")[0])
        self.write("databases.ini", echoed("/etc/pgbouncer/pgregent/databases.ini"))
        self.write("userlist.txt", '"pgregent" "SECRET"\n"app" "SECRET"\n')
        self.host.start(["pgbouncer", "pgbouncer.ini"], log="pooler", user=postgres.USER)

    def start_agent(self, tls):
        config = yaml.safe_load(blocks("Agents")[0].replace("pg1", self.server.name))
        for key, path in config["tls"].items():
            config["tls"][key] = name = path.removeprefix("tls/")
            self.write(name, (tls / name).read_text())
        config["postgres"] = {"data_dir": str(self.server.data), "bin_dir": str(postgres.programs())}
        config["state_dir"] = "agent"
        (self.host.directory / "agent").mkdir(exist_ok=True)
        postgres.give(self.host.directory / "agent")
        self.write("agent.yaml", yaml.safe_dump(config))
        program = shutil.copy(BUILD / "agent/pgregent-agent", self.host.directory)  # The checkout may be closed to it.
        shutil.copy(BUILD / "agent/pgregent_nocancel.so", self.host.directory)
        self.host.start([program, "--config", self.host.directory / "agent.yaml"], log="agent", user=postgres.USER)

    def start_controller(self, ssh, tls):
        """@ssh None: with agents."""
        config = yaml.safe_load(self.here((ROOT / "packaging/pgregent.yaml").read_text()))
        if ssh:
            del config["agents"]
            entries = yaml.safe_load(blocks("ssh-node", HOOKS)[0])
            config["hooks"] += [{**hook, "env": {"HOOK_SSH": ssh.command}} for hook in entries]
        name = config["name"] = f"c{self.number}"
        for port in ("peer", "api"):
            config[port]["listen"] = config["controllers"][self.number - 1][port]
        config["raft"] = {"election_timeout": "3s"}  # Three hosts on one machine.
        config["hooks"][0]["timeout"] = "15s"  # No more: a repair waits twice as long for a lost controller's run.
        config["log"] = {"level": "debug"}  # The lab reads it.
        config["tls"] = {"ca": f"{tls}/ca.crt", "cert": f"{tls}/{name}.crt", "key": f"{tls}/{name}.key"}
        for hook in config["hooks"]:
            hook["command"] = str(SCRIPTS / hook["command"].rpartition("/")[2])
        self.write("pgpass", echoed("/etc/pgregent/pgpass"))
        controller = Controller(self.host, config)
        controller.bootstrap()
        controller.start()
        return controller


def specification(sites, ssh):
    """packaging/main.yaml, with the files of these hosts."""
    spec = yaml.safe_load((ROOT / "packaging/main.yaml").read_text())
    for node, site in zip(spec["nodes"], sites if ssh else []):
        target = yaml.safe_load(blocks("ssh-node", HOOKS)[1].replace("10.0.0.11", site.host.address))["host_ops"]["ssh"]
        node["host_ops"] = {"data_dir": str(site.server.data), "bin_dir": str(postgres.programs()), "ssh": target}
    spec["switchover"] = {"deadline": "60s", "pause_deadline": "30s"}  # Three hosts on one machine.
    spec["replication"] = {"passfile": str(sites[0].host.directory / ".pgpass")}
    return yaml.safe_dump(spec)


@pytest.mark.on_request
@pytest.mark.since(15)
@pytest.mark.parametrize("way", ["agents", "ssh"])
def test_manual_leads_to_a_cluster_that_survives_a_host(lab, way):
    sites = [Site(lab, number) for number in (1, 2, 3)]
    db1 = sites[0]
    ssh = sshd.Access(lab) if way == "ssh" else None
    for site in sites:
        site.write(".pgpass", echoed("/var/lib/postgresql/.pgpass"))
        site.start_primary() if site is db1 else site.start_standby()
        site.start_pooler()
        if ssh:  # As docs/reference/commits.md has it for nodes without an agent.
            site.server.preload(BUILD / "agent/pgregent_nocancel.so")

    tls = lab.directory / "tls"
    you = lab.host("you", "10.0.0.10")
    _, *words = command("pgregent tls init")
    words[2] = tls
    (you.directory / ".config").mkdir()
    (you.directory / ".config/pgregent.yaml").write_text(blocks("Certificates")[0].replace("/root/pgregent-tls", str(tls)))
    (you.directory / "main.yaml").write_text(specification(sites, ssh))

    def pgregent(*words, expect=0):
        done = you.run([BUILD / "cli/pgregent", *words], env={"HOME": str(you.directory)}, cwd=you.directory, timeout=120)
        expect_exit_code(done, expect)
        return done.stdout

    def open_for_repairs(site):
        ssh.serve(site.host) if ssh else site.start_agent(tls)

    pgregent(*words)
    for site in sites:
        open_for_repairs(site)
    controllers = [site.start_controller(ssh, tls) for site in sites]
    wait_for(lambda: " leader " in pgregent("controller", "list"), "a leader")

    def passes_check():
        """A host that answers slowly gets a warning."""
        output = pgregent("check", "-f", "main.yaml")
        if re.search("^(error|warning)", output, re.MULTILINE):
            raise NotYet(output)
        return True

    wait_for(passes_check, "a check that finds nothing", timeout=120, every=1, tolerates=(Refused,))
    pgregent("apply", "-f", "main.yaml")
    wait_for(lambda: "can fail over now: yes" in pgregent("status"), "protected")
    pgregent("hooks", "main", "run", "pgbouncer@c4", "switch", expect=3)  # There is no such controller.

    doors = (f"host={site.host.address} port=6432 user=app dbname=app password=SECRET" for site in sites)
    writer = Writer(lab.host("client", "10.0.3.1"), *doors)
    for words in re.findall(r"^    pgregent (switchover .*)", MANUAL, re.MULTILINE):
        pgregent(*words.split())
        wait_for(lambda: len(re.findall(" standby .* yes +up", pgregent("status"))) == 2, "everybody follows")
    writer.wait_write(db1.host.address)

    lab.isolate(db1.host)
    db1.host.kill()
    writer.wait_write()
    lab.heal()
    open_for_repairs(db1)
    controllers[0].start()
    db1.start_pooler()
    wait_for(lambda: db1.server.value("SELECT status = 'streaming' FROM pg_stat_wal_receiver"), "the old primary rejoins",
             timeout=120, every=0.1)
    verdict = check(writer.stop(), next(site.server for site in sites[1:] if not site.server.value("SELECT pg_is_in_recovery()")))
    assert verdict.sound, verdict
    for controller in controllers:
        controller.stop()
        assert not controller.crashes
