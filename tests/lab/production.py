"""The production profile: three hosts that are set up as a DBA sets them up, without the lab's stand-ins.

    site = Production(lab)        # replication runs; pgregent does not know of it yet
    site.adopt()
    site.power_off(site.servers[0])

Each host runs PostgreSQL, PgBouncer with a write pool and a read pool, a controller as an unprivileged user, and
either an agent, which guards and steers that PgBouncer, or sshd for the hook ssh-node.
PostgreSQL accepts only TLS with SCRAM, archives its WAL, keeps its key read-only and logs into its data directory.
The standbys come from `pg_basebackup -R`, so their password stands in primary_conninfo.
"""
import shutil
import subprocess

from lab import agents, postgres, sshd
from lab.controllers import BUILD, Controllers
from lab.frontends import SCRIPTS, PgBouncer
from lab.hosts import wait_for

USER = "daemon"  # Stands for `pgregent`: ssh needs an account, and every Debian has this one.

# The last five settings take back the lab's short timeouts and its ready-made synchronous_standby_names.
SETTINGS = """
ssl = on
archive_mode = on
archive_command = 'cp %p {archive}/%f.$$ && mv {archive}/%f.$$ {archive}/%f'
restore_command = 'cp {archive}/%f %p'
logging_collector = on
shared_buffers = 128MB
wal_keep_size = 2GB
include_dir = 'conf.d'
wal_receiver_timeout = 60s
wal_retrieve_retry_interval = 5s
wal_sender_timeout = 60s
max_slot_wal_keep_size = -1
synchronous_standby_names = ''
"""

ACCESS = """
local   all         all        trust
local   replication all        trust
hostssl replication replicator 10.0.0.0/8 scram-sha-256
hostssl all         all        10.0.0.0/8 scram-sha-256
"""

NODE_HOOKS = [("server", ["check", "demote", "start"], "30s"), ("rejoin", ["rejoin"], "1h"),
              ("reclone", ["reclone"], "12h")]


def make_certificate(key, certificate, name, *options):
    subprocess.run(["openssl", "req", "-x509", "-nodes", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
                    "-subj", f"/CN={name}", "-keyout", key, "-out", certificate, *options],
                   check=True, capture_output=True)


class ProductionServers:
    """Only PostgreSQL and its archive. pg1 is the primary, and each commit waits for one standby.
    @settings: more lines for postgresql.conf. @source: a data directory to copy instead of the template's."""

    def __init__(self, lab, settings="", count=3, source=None):
        self.archive = lab.directory / "archive"
        self.archive.mkdir()
        postgres.give(self.archive)
        self.ca = lab.directory / "postgres-ca.crt"
        make_certificate(self.ca.with_suffix(".key"), self.ca, "PostgreSQL CA")
        hosts = [lab.host(f"pg{number}", f"10.0.1.{number}") for number in range(1, count + 1)]
        primary = self._make_primary(hosts[0], settings, source or postgres.template().data)
        self.servers = [primary, *(self._make_standby(host, primary) for host in hosts[1:])]
        primary.configure(synchronous_standby_names=f"ANY 1 ({', '.join(host.name for host in hosts[1:])})")

    def _make_primary(self, host, settings, source):
        server = postgres.Postgres(host, source)
        with open(server.data / "postgresql.conf", "a", encoding="utf-8") as file:
            file.write(SETTINGS.format(archive=self.archive) + settings)
        (server.data / "pg_hba.conf").write_text(ACCESS)
        self._start(server)
        if int(postgres.version()) >= 15:
            server.sql("GRANT ALTER SYSTEM ON PARAMETER restore_command TO pgregent")
        return server

    def _make_standby(self, host, primary):
        server = postgres.Postgres(host)
        source = primary.dsn("replicator", "postgres", sslmode="verify-full", sslrootcert=self.ca)
        done = host.run([postgres.program("pg_basebackup"), "--dbname", source, "--pgdata", server.data, "--no-sync",
                         "--checkpoint=fast", "--write-recovery-conf"],
                        user=postgres.USER, group=postgres.USER, extra_groups=[], cwd="/", env={})
        assert done.returncode == 0, done.stderr
        shutil.rmtree(server.data / "log")
        self._start(server)
        wait_for(lambda: server.value("SELECT status = 'streaming' FROM pg_stat_wal_receiver"), f"{host.name} streams")
        return server

    def _start(self, server):
        """Give it the files that differ from node to node."""
        key, certificate, own = (server.data / name for name in ("server.key", "server.crt", "conf.d/node.conf"))
        make_certificate(key, certificate, server.name, "-CA", self.ca, "-CAkey", self.ca.with_suffix(".key"),
                         "-addext", f"subjectAltName=IP:{server.address},DNS:{server.address},DNS:{server.name}",
                         "-addext", "basicConstraints=CA:false")
        key.chmod(0o400)
        own.parent.mkdir(exist_ok=True)
        own.write_text(f"cluster_name = '{server.name}'\n")
        postgres.give(key, certificate, own.parent, own)
        server.start()


class Production(ProductionServers):
    """@ssh_node: in place of agents."""

    def __init__(self, lab, settings="", ssh_node=False, source=None):
        super().__init__(lab, settings, source=source)
        self.lab = lab
        self.uses_ssh = ssh_node
        self.ssh = sshd.Access(lab, USER)
        hosts = [server.host for server in self.servers]
        self.poolers = [PgBouncer(host, *self.servers, owner=USER, server_ca=self.ca,
                                  gate=() if self.uses_ssh else agents.gate(host))
                        for host in hosts]
        for pooler in () if self.uses_ssh else self.poolers:
            pooler.share_routes()
        for host in hosts if self.uses_ssh else ():
            self.ssh.serve(host)
        self.group = self._make_controllers(hosts)

    def _make_controllers(self, hosts):
        # Copies, because an unprivileged user may not be able to enter the checkout.
        installed = self.lab.directory / "installed"
        shutil.copytree(SCRIPTS, installed / "hooks")
        program = shutil.copy(BUILD / "controller/pgregentd", installed)
        passfile = installed / "pgpass"
        passfile.write_text(f"*:*:*:pgregent:{postgres.password('pgregent')}\n")
        passfile.chmod(0o600)
        group = Controllers(self.lab, hosts=hosts, keeps_journal=False, log={"level": "info"}, agents=not self.uses_ssh,
                            postgres={"passfile": str(passfile), "sslmode": "verify-full"})
        node_hooks = [{"name": name, "command": str(installed / "hooks/ssh-node"), "events": events, "timeout": timeout,
                       "env": {"HOOK_SSH": self.ssh.command}} for name, events, timeout in NODE_HOOKS]
        for member, pooler in zip(group, self.poolers):
            home = member.host.storage / "controller"
            (home / ".postgresql").mkdir(parents=True)
            shutil.copy(self.ca, home / ".postgresql/root.crt")
            for path in (home, passfile, member.config["tls"]["key"]):
                shutil.chown(path, USER, USER)
            member.program, member.user, member.environment = program, USER, {"HOME": str(home)}
            member.config["data_dir"] = str(home / "record")
            member.config["hooks"] = [
                {**pooler.hook(local=True), "command": str(installed / "hooks/pgbouncer"), "run_on": "every",
                 **({} if self.uses_ssh else {"guarded": True})},
                *(node_hooks if self.uses_ssh else ())]
        group.tls.chmod(0o755)
        return group

    def specification(self):
        """Keys for Controllers.apply(); all timeouts and policies keep their defaults."""
        nodes = [{"name": server.name, "host": server.address,
                  "host_ops": {"data_dir": str(server.data), "bin_dir": str(postgres.programs()),
                               "ssh": f"root@{server.address}"}} for server in self.servers]
        frontends = [{"name": f"pooler{number}",
                      "dsn": f"host={pooler.host.address} port={pooler.port} user=pgregent dbname=app sslmode=disable"}
                     for number, pooler in enumerate(self.poolers, 1)]
        return {"nodes": nodes, "frontends": frontends}

    def start_agents(self):
        """Each guards the PgBouncer on its host."""
        for server, pooler in () if self.uses_ssh else zip(self.servers, self.poolers):
            self.group.start_agents(server, pooler={**pooler.guard(), "settings": str(pooler.config)})

    def adopt(self, **settings):
        self.group.start()
        self.start_agents()
        self.group.apply(*self.servers, **{**self.specification(), **settings})

    def dsn(self, dbname="app"):
        """How an application connects: to whichever PgBouncer answers. Keepalives tell it when that host is gone."""
        addresses = ",".join(pooler.host.address for pooler in reversed(self.poolers))
        return postgres.dsn(addresses, PgBouncer.port, "app", dbname, connect_timeout=2, keepalives_idle=1,
                            keepalives_interval=1, tcp_user_timeout=3000)

    def power_off(self, server):
        self.lab.isolate(server.host)
        server.host.kill()

    def power_on(self, server):
        """Start everything that starts at boot, PostgreSQL included."""
        index = self.servers.index(server)
        self.lab.heal()
        if self.uses_ssh:
            self.ssh.serve(server.host)
        else:
            self.group.agents[server.name].boot()
        server.start(wait=False)
        self.poolers[index].start(wait=self.uses_ssh)
        self.group.members[index].start()
