"""Three machines with systemd and ext4, and a cluster on them that pgregent or Patroni manages."""
import json
import shlex
import sys
from typing import Any

from contenders.patroni import API_PORT, ETCD_PEER_PORT, ETCD_PORT, find_programs, patroni_command
from lab import installation
from lab.hosts import Lab
from lab.installation import Installation, choose_version
from lab.machines import MachineWithDisk
from lab.waits import CommandFailed, wait_for

# As in Debian's packages.
ETCD_UNIT = """[Service]
Type=exec
ExecStart={command}
Restart=on-abnormal
[Install]
WantedBy=multi-user.target
"""
PATRONI_UNIT = """[Unit]
After=lab-etcd.service
[Service]
User=postgres
ExecStart={command}
KillMode=process
TimeoutSec=30
[Install]
WantedBy=multi-user.target
"""
HBA = ["local all all peer", "local replication all peer", "host all all 0.0.0.0/0 scram-sha-256",
       "host replication all 0.0.0.0/0 scram-sha-256"]
# `pgregent init` sets these too, and they change the cost of the load and of a copy. With Patroni's own wal_keep_size,
# the new primary removes WAL that the rewound one needs, and the cluster never heals.
AS_UNDER_PGREGENT = {"hot_standby_feedback": "on", "ssl": "on", "ssl_cert_file": "/etc/postgresql/server.crt",
                     "ssl_key_file": "/etc/postgresql/server.key", "wal_keep_size": "1792MB"}
CERTIFY = ("cd /etc/postgresql; openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=server "
           "-keyout server.key -out server.crt; chown postgres server.key")


class PatientMachine(MachineWithDisk):
    patience_s = 1800


class Managed:
    """`machines` are as after `apt install`. The role and database `app` are there, with the table `ledger`."""

    daemons: tuple[str, ...]  # The names of the manager's processes.
    machines: list[Any]
    application: Any  # The clients' host.

    def describe(self) -> str:
        raise NotImplementedError

    def wait_ready(self) -> None:
        """Until the manager itself is content, and could fail over."""
        raise NotImplementedError

    def switch_over(self, primary: Any) -> None:
        """To the standby of its own choice."""
        raise NotImplementedError

    def print_logs(self) -> None:
        for machine in self.machines:
            if machine.is_on:
                print(machine.run("journalctl --lines 30; df -h /var/lib/postgresql"), file=sys.stderr)


class UnderPgregent(Managed):
    """As after the quick start."""

    daemons = ("pgregentd", "pgregent-agent", "pgregent-worker")

    def __init__(self, lab: Lab, disk_size: int, settings: dict[str, str]) -> None:
        self.site = Installation(lab, machine_type=PatientMachine, disk_size=disk_size)
        self.machines, self.application = self.site.machines, self.site.application
        if settings:
            words = shlex.join(f"{name}={value}" for name, value in settings.items())
            self.machines[0].run(f"pgregent config set {words} --restart", "y\n")

    def describe(self) -> str:
        return str(self.machines[0].run("pgregent --version").strip())

    def wait_ready(self) -> None:
        self.site.wait_healthy(can_fail_over=True, timeout=PatientMachine.patience_s)

    def switch_over(self, primary: Any) -> None:
        primary.run("pgregent switchover main --yes")


class UnderPatroni(Managed):
    """Each machine has a member of etcd. Patroni takes over Debian's cluster, with its configuration files."""

    daemons = ("python3", "etcd")
    changed = {"synchronous_mode": True}

    def __init__(self, lab: Lab, disk_size: int, settings: dict[str, str]) -> None:
        find_programs()  # Before the machines look at this one's files.
        self.machines = [PatientMachine(lab, f"db{number}", f"10.0.0.{10 + number}", choose_version(),
                                        disk_size=disk_size) for number in (1, 2, 3)]
        self.application = lab.host("client", "10.0.3.1")
        first, password = self.machines[0], installation.PASSWORD
        first.sql(f"ALTER ROLE postgres PASSWORD '{password}'; CREATE ROLE app LOGIN PASSWORD '{password}';"
                  f"CREATE ROLE replicator LOGIN REPLICATION PASSWORD '{password}'; CREATE DATABASE app OWNER app")
        first.sql(f"SET ROLE app; {installation.LEDGER}", dbname="app")
        for machine in self.machines:
            machine.run(f"systemctl stop {machine.unit} pgbouncer; "
                        "rm /etc/systemd/system/multi-user.target.wants/{postgresql,pgbouncer}.service")
            machine.run(CERTIFY)
            machine.run("cat >/etc/patroni.yml", json.dumps(self._configure(machine, settings)))
            self._start(machine, "lab-etcd", ETCD_UNIT, self._etcd_command(machine))
        for machine in self.machines:
            if machine is not first:
                machine.run(f"rm -r {machine.data}")
            self._start(machine, "lab-patroni", PATRONI_UNIT, [*patroni_command(), "/etc/patroni.yml"])
            wait_for(lambda: "leader" in self._roles(), "Patroni has a leader", 120, every=0.5)

    def _start(self, machine: Any, unit: str, template: str, command: list[Any]) -> None:
        machine.run(f"cat >/etc/systemd/system/{unit}.service; systemctl enable --now {unit}",
                    template.format(command=" ".join(map(str, command))))

    def _etcd_command(self, machine: Any) -> list[Any]:
        peers = ",".join(f"{each.name}=http://{each.address}:{ETCD_PEER_PORT}" for each in self.machines)
        peer, client = (f"http://{machine.address}:{port}" for port in (ETCD_PEER_PORT, ETCD_PORT))
        return [find_programs() / "etcd", "--name", machine.name, "--data-dir", "/var/lib/lab-etcd",
                "--initial-cluster", peers, "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
                "--listen-client-urls", client, "--advertise-client-urls", client]

    def _configure(self, machine: Any, settings: dict[str, str]) -> dict[str, Any]:
        api = f"{machine.address}:{API_PORT}"
        logins = {kind: {"username": role, "password": installation.PASSWORD}
                  for kind, role in (("superuser", "postgres"), ("replication", "replicator"))}
        return {
            "scope": "main", "name": machine.name, "restapi": {"listen": api, "connect_address": api},
            "etcd3": {"hosts": [f"{each.address}:{ETCD_PORT}" for each in self.machines]},
            "watchdog": {"mode": "off"},
            "bootstrap": {"dcs": {**self.changed, "postgresql": {"use_pg_rewind": True, "use_slots": True,
                                                                 "parameters": AS_UNDER_PGREGENT | settings}}},
            "postgresql": {"listen": "*:5432", "connect_address": f"{machine.address}:5432", "data_dir": machine.data,
                           "config_dir": machine.etc, "bin_dir": machine.bin, "pg_hba": HBA, "authentication": logins,
                           "parameters": AS_UNDER_PGREGENT | settings}}

    def _request(self, machine: Any, path: str, body: Any = None) -> str:
        data = "" if body is None else f"--data {shlex.quote(json.dumps(body))}"
        return str(machine.run(f"curl --silent --fail-with-body {data} http://{machine.address}:{API_PORT}/{path}"))

    def _roles(self) -> dict[str, str]:
        """The name of a running member for each role."""
        members = json.loads(self._request(self.machines[0], "cluster"))["members"]
        return {each["role"]: each["name"] for each in members if each.get("state") in ("running", "streaming")}

    def describe(self) -> str:
        version = json.loads(self._request(self.machines[0], "patroni"))["patroni"]["version"]
        return f"Patroni {version} with synchronous_mode, use_pg_rewind and use_slots"

    def wait_ready(self) -> None:
        wait_for(lambda: self._roles().keys() == {"leader", "sync_standby", "replica"}, "Patroni could fail over",
                 PatientMachine.patience_s, every=1)

    def switch_over(self, primary: Any) -> None:
        """Its API stops waiting after 20 s, with status 503, and the switchover goes on."""
        body = {"leader": primary.name, "candidate": self._roles()["sync_standby"]}
        try:
            self._request(primary, "switchover", body)
        except CommandFailed as failure:
            if "status unknown" not in str(failure):
                raise
