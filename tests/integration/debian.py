"""Hosts that have the directories of Debian's packages to themselves, so that what the documents say is run as it stands
there. Only systemd and the installation are missing."""
from lab import postgres
from lab.controllers import Controllers, node_hooks
from lab.hosts import wait_for
from test_manual import blocks

SYSTEMCTL = """#!/bin/bash
[[ $2 == postgresql@* ]] || exit 0
IFS=@- read -r _ version name <<<"$2"
pg_ctlcluster --skip-systemctl-redirect "$version" "$name" "$1" || (($? == 2)) # It is so already.
"""

SSH = """#!/bin/bash
address=$1
shift
exec {ssh} "$address" nsenter --mount="{directory}/$address.mounts" "$@"
"""


class Server(postgres.Postgres):
    """In a mount namespace, where Debian has it. @release is installed on this machine."""

    def __init__(self, host, release):
        super().__init__(host)
        self.own = host.directory / "own"
        self.release = release
        self.data = self.own / f"var/lib/postgresql/{release}/main"
        mounts = []
        for path in ("etc/postgresql", "var/lib/postgresql", "var/log/postgresql"):
            (self.own / path).mkdir(parents=True)
            postgres.give(self.own / path)
            mounts.append((self.own / path, f"/{path}"))
        mounts.append((host.directory, "/run/postgresql"))
        systemctl = self.own / "systemctl"
        systemctl.write_text(SYSTEMCTL)
        systemctl.chmod(0o755)
        mounts.append((systemctl, "/usr/bin/systemctl"))
        # A copy of other labs' disks would keep their power on.
        script = f"grep -o ' {host.lab.directory.parent}/pgregent-[^ ]*' /proc/self/mounts | xargs -r umount --lazy || :\n"
        script += "".join(f"mount --rbind {source} {place}\n" for source, place in mounts)
        process = host.start(["unshare", "--mount", "bash", "-ec", f"{script}touch {self.own}/ready; exec sleep infinity"],
                             log="mounts")
        self.mounts = host.lab.directory / f"{host.address}.mounts"
        self.mounts.symlink_to(f"/proc/{process.pid}/ns/mnt")
        wait_for((self.own / "ready").exists, f"{self.name} has its directories")

    def run(self, script):
        run(self.host, script, "nsenter", f"--mount={self.mounts}")

    def install(self, primary=None):
        """As docs/reference/manual.md says."""
        settings, access, roles = blocks("PostgreSQL")
        self.run(f"pg_createcluster {self.release} main")
        place = self.own / f"etc/postgresql/{self.release}/main"
        (place / "conf.d/pgregent.conf").write_text(settings.replace("'pg1'", f"'{self.name}'"))
        (place / "pg_hba.conf").write_text("local all all trust\n" + access.replace("10.0.0.0/24", "10.0.0.0/8"))
        passfile = self.own / "var/lib/postgresql/.pgpass"
        passfile.write_text(postgres.passfile(self.host.lab).read_text())
        passfile.chmod(0o600)
        postgres.give(passfile)
        if primary:
            self.run(f"rm -r /var/lib/postgresql/{self.release}/main\n"
                     f"runuser -u postgres -- pg_basebackup --host {primary.address} --username replicator --no-password"
                     f" --pgdata /var/lib/postgresql/{self.release}/main --checkpoint fast --write-recovery-conf")
        self.run(f"systemctl start postgresql@{self.release}-main")
        if not primary:
            self.sql(roles)
            for role in ("pgregent", "replicator"):
                self.sql(f"ALTER ROLE {role} PASSWORD '{postgres.password(role)}'")
            self.sql(f"CREATE ROLE app LOGIN PASSWORD '{postgres.password('app')}'")
            self.sql("CREATE DATABASE app OWNER app")
            self.sql("CREATE TABLE ledger (id bigint PRIMARY KEY)", user="app", dbname="app")


def manage(servers):
    """Returns controllers that have them as a cluster, and stop, start and repair them where docs/reference/manual.md has them."""
    lab = servers[0].host.lab
    ssh = lab.directory / "ssh"
    ssh.write_text(SSH.format(ssh=lab.ssh, directory=lab.directory))
    ssh.chmod(0o755)
    group = Controllers(lab, hooks=[{**hook, "env": {"HOOK_SSH": str(ssh)}} for hook in node_hooks(lab)])
    group.start()
    places = [{"data_dir": f"/var/lib/postgresql/{server.release}/main", "service": f"postgresql@{server.release}-main"}
              for server in servers]
    group.apply(*servers, rewind={}, failover={"cooldown": "0s"}, switchover={"deadline": "60s", "pause_deadline": "30s"},
                nodes=[{"name": server.name, "host": server.address, "host_ops": place}
                       for server, place in zip(servers, places)])
    return group


def run(host, script, *enter):
    done = host.run([*enter, "bash", "-exc", script], cwd=host.directory, timeout=300)
    assert done.returncode == 0, f"{host.name}: {done.stdout}{done.stderr}"


def follow(group, variables, script, *places):
    """Does as the guide says, with `pgregent` where no server is. @variables: the commands that set those of the shell."""
    script = variables + script
    pgregent = "pgregent() { " + group.shell_command('"$@"') + "; }\n"
    for place in places:
        if isinstance(place, Server):
            place.run(script)
        else:
            run(place, pgregent + script)
