"""Migrations from Patroni 3 and 4, in the layouts of autobase, Pigsty and Spilo, behind PgBouncer and HAProxy."""
import copy
import json
import re
import subprocess

import pytest
import yaml

from lab import postgres
from lab.controllers import ROOT
from lab.hosts import wait_for
from lab.installation import TOKEN
from lab.machines import Machine, wait_until_healthy
from lab.writer import Writer, check

pytestmark = [pytest.mark.on_request, pytest.mark.independent]

SECRET = "never-to-be-shown"
ETCD = """printf 'ETCD_%s_CLIENT_URLS=http://10.0.0.11:2379\\n' LISTEN ADVERTISE >/etc/default/etcd
systemctl start etcd"""
UNIT = """[Service]
User=postgres
EnvironmentFile=-/etc/patroni_env.conf
ExecStart={program} /etc/patroni/patroni.yml
KillMode=process
[Install]
WantedBy=multi-user.target
"""
CERTIFICATE = """install -d -o postgres {0}
runuser -u postgres -- openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=db \
    -keyout {0}/server.key -out {0}/server.crt"""
DATA = """CREATE ROLE app LOGIN PASSWORD 'secret';
CREATE DATABASE app OWNER app;
\\c app
CREATE TABLE ledger (id bigint PRIMARY KEY);
ALTER TABLE ledger OWNER TO app;"""
POOLER = """[pgbouncer]
listen_addr = *
listen_port = 6432
pool_mode = transaction
auth_file = /etc/pgbouncer/userlist.txt
unix_socket_dir = /var/run/postgresql
"""
LOCAL_POOL = "app = host=/var/run/postgresql port=5432\n"
NETWORK_RULES = ["host replication replicator all scram-sha-256", "host all all all scram-sha-256"]
# Pigsty declares more than a hundred. These are the server's own, with the values that it has anyway.
MANY_SQL = """SELECT name || '=' || setting FROM pg_settings WHERE context IN ('user', 'superuser', 'sighup')
AND vartype IN ('integer', 'real', 'bool') AND source = 'default' AND name !~ '^(transaction_|default_tr|tcp_|wal_keep|\
max_slot|recovery_|hot_standby|sync|ssl|log_file|vacuum_cost|debug|trace)' ORDER BY name LIMIT 100"""


def patroni_4():
    place = subprocess.run([ROOT / "tools/patroni"], check=True, text=True, stdout=subprocess.PIPE).stdout.strip()
    return f"{place}/usr/bin/python3 -I {place}/usr/bin/patroni"


def put(machine, path, text):
    machine.run(f"mkdir -p $(dirname {path}); cat >{path}; chown postgres {path}; chmod 640 {path}", typed=text)


def configure(machine, dynamic, server, **others):
    logins = {kind: {"username": role, "password": SECRET}
              for kind, role in (("superuser", "postgres"), ("replication", "replicator"))}
    return {"scope": "main", "name": machine.name, "etcd3": {"hosts": "10.0.0.11:2379"}, "log": {"level": "WARNING"},
            "restapi": {"listen": f"{machine.address}:8008", "connect_address": f"{machine.address}:8008"},
            "bootstrap": {"dcs": {"ttl": 30, "loop_wait": 1, "retry_timeout": 10, **copy.deepcopy(dynamic)},
                          "initdb": ["data-checksums", "no-sync", {"encoding": "UTF8"}]},
            "postgresql": {"listen": "0.0.0.0:5432", "connect_address": f"{machine.address}:5432",
                           "bin_dir": machine.bin, "pgpass": "/var/lib/postgresql/.pgpass_patroni",
                           "use_unix_socket": True, "authentication": logins, "basebackup": {"checkpoint": "fast"},
                           "parameters": {"unix_socket_directories": "/var/run/postgresql"}, **server},
            **others}


def list_keys(config, above=""):
    for key, value in config.items():
        if isinstance(value, dict) and value and above != "bootstrap.":
            yield from list_keys(value, f"{above}{key}.")
        else:
            yield f"{above}{key}"


class Site:
    def __init__(self, lab):
        self.machines = [Machine(lab, f"db{number}", f"10.0.0.{10 + number}") for number in (1, 2, 3)]
        self.client = lab.host("client", "10.0.3.1")
        self.configs, self.writer, self.token = {}, None, None
        for machine in self.machines:
            machine.run(f"systemctl stop {machine.unit} pgbouncer; dpkg --install pgregent_*.deb")
        self.machines[0].run(ETCD)

    def start(self, machine, config, path, command):
        """The first becomes the leader."""
        self.configs[machine] = config
        put(machine, path, yaml.safe_dump(config))
        machine.run(command)
        wait_for(lambda: self.ask(machine, "/health", "-f"), f"Patroni runs {machine.name}", 120, every=1)

    def ask(self, machine, path, options=""):
        return machine.run(f"curl -sS {options} http://{machine.address}:8008{path}")

    def serve(self, files):
        """A client writes through HAProxy, which chooses among the PgBouncers."""
        self.machines[0].sql(DATA)
        for machine in self.machines:
            for name, text in {**files, "userlist.txt": '"app" "secret"\n'}.items():
                put(machine, f"/etc/pgbouncer/{name}", text)
            machine.run("systemctl start pgbouncer")
        servers = "".join(f" server {it.name} {it.address}:6432 check port 8008\n" for it in self.machines)
        path = self.client.directory / "haproxy.cfg"
        path.write_text("listen primary\n bind 127.0.0.1:5000\n timeout connect 2s\n timeout client 1h\n"
                        " timeout server 1h\n option httpchk OPTIONS /primary\n"
                        f" default-server inter 500ms fall 3 rise 1 on-marked-down shutdown-sessions\n{servers}")
        self.client.start(["haproxy", "-db", "-f", path], log="haproxy")
        self.writer = Writer(self.client, "host=127.0.0.1 port=5000 user=app password=secret dbname=app", interval=0.1)
        self.writer.wait_write()

    def stop_patroni(self, command, n_synchronous):
        db1 = self.machines[0]
        wait_for(lambda: db1.value("SELECT count(*) FROM pg_stat_replication WHERE sync_state IN ('sync', 'quorum')")
                 == n_synchronous, "Patroni has its synchronous standbys", every=1)
        self.ask(db1, "/config", """-f -X PATCH -d '{"pause": true}'""")
        for machine in self.machines:
            wait_for(lambda it=machine: json.loads(self.ask(it, "/patroni")).get("pause"), "it is paused", every=1)
        for machine in self.machines:
            machine.run(command)

    def set_up(self, machine, options="", expect=0):
        """The plan must name each key, and show no secret."""
        is_first = machine is self.machines[0]
        output = machine.run(f"pgregent {'init' if is_first else 'join'} --yes {options}", self.token or "", expect)
        print(output)
        assert SECRET not in output
        if expect == 0:
            config, words = self.configs[machine], set(re.findall(r"[\w.-]*\w", output))
            keys = [*list_keys(config), *list_keys(config["bootstrap"]["dcs"] if is_first else {})]
            assert [key for key in keys if not {key, key.removeprefix("postgresql.parameters.")} & words
                    and not any(key.startswith(f"{word}.") for word in words if word.startswith("slots."))] == []
            self.token = TOKEN.search(output)[1] if is_first else self.token
        return output

    def specification(self):
        spec = yaml.safe_load(self.machines[1].run("pgregent spec"))
        return spec, {node["name"]: node for node in spec["nodes"]}

    def judge(self, primary):
        self.writer.wait_write()
        verdict = check(self.writer.stop(), primary)
        assert verdict.sound, verdict


STOP_UNIT = """systemctl disable --now patroni
mv /etc/systemd/system/patroni.service /usr/lib/systemd/system
systemctl mask patroni"""
START_UNIT = "systemctl daemon-reload; systemctl enable --now patroni"


@pytest.mark.needs("patroni-4")
def test_autobase_keeps_its_strict_mode_and_its_remote_node(lab):
    site = Site(lab)
    db1, db2, db3 = site.machines
    dynamic = {"synchronous_mode": True, "synchronous_mode_strict": True, "synchronous_node_count": 1,
               "maximum_lag_on_failover": 1048576, "master_start_timeout": 300, "failsafe_mode": True,
               "slots": {"barman": {"type": "physical"},
                         "orders": {"type": "logical", "database": "postgres", "plugin": "pgoutput"}},
               "postgresql": {"use_pg_rewind": True, "use_slots": True, "parameters": {
                   "max_connections": "150", "wal_level": "logical", "max_wal_senders": "10", "jit": "off",
                   "archive_mode": "on", "archive_command": f"true {SECRET}", "log_file_mode": "0600",
                   "logging_collector": "on", "log_directory": "/var/log/postgresql", "log_temp_files": "0",
                   "log_filename": "postgresql-%a.log", "log_line_prefix": "%t [%p-%l] %r %q%u@%d "}}}
    for machine in site.machines:
        is_remote = machine is db3
        put(machine, f"{machine.etc}/pg_hba.conf", "\n".join(["local all all trust", *NETWORK_RULES, ""]))
        machine.run(f"rm -rf {machine.data}/*; echo manual >{machine.etc}/start.conf;"
                    f"echo PATRONI_ETCD3_PROTOCOL=http >/etc/patroni_env.conf;"
                    "cat >/etc/systemd/system/patroni.service", UNIT.format(program=patroni_4()))
        config = configure(machine, dynamic, {"data_dir": machine.data, "config_dir": machine.etc,
                                              **({"pre_promote": f"/bin/true {SECRET}"} if machine is db2 else {})},
                           watchdog={"mode": "automatic", "device": "/nonexistent", "safety_margin": 5},
                           tags={"nosync": is_remote, "nofailover": is_remote, "noloadbalance": is_remote,
                                 "clonefrom": False, "datacenter": "west" if is_remote else "east"})
        site.start(machine, config, "/etc/patroni/patroni.yml", START_UNIT)
    wait_for(lambda: db1.value("SHOW synchronous_standby_names") == "db2", "db2 is synchronous", every=1)
    site.serve({"pgbouncer.ini": f"[databases]\n{LOCAL_POOL}* = host=/var/run/postgresql\n{POOLER}"
                                 "auth_type = scram-sha-256\n"})
    site.stop_patroni(STOP_UNIT, 1)

    assert "--leave-out 'slots.orders'" in site.set_up(db1, "--no-import", expect=3)
    assert not db1.path("/etc/pgregent/setup.json").exists()
    assert "PATRONI_ETCD3_PROTOCOL" in site.set_up(db1, "--leave-out slots.orders")
    assert "cannot join first" in site.set_up(db3, expect=3)
    assert "postgresql.pre_promote" in site.set_up(db2, expect=3)
    site.set_up(db2, "--leave-out postgresql.pre_promote")
    assert db2.status()["settings"]["state"] == "applied"
    db3.run("mv /etc/patroni/patroni.yml /root")
    assert "found no local configuration" in site.set_up(db3, expect=3)
    site.set_up(db3, "--patroni-config /root/patroni.yml")

    spec, nodes = site.specification()
    assert spec["durability"].items() >= {"method": "first", "acks": 1, "on_shortage": "block"}.items()
    assert nodes["db3"].items() >= {"promote": "never", "sync": False, "no_reads": True}.items()
    wait_for(lambda: site.ask(db2, "/replica?tag_datacenter=east", "-f"), "db2 has its tag", every=1)
    assert site.ask(db3, "/replica", "-o /dev/null -w '%{http_code}'") == "503"
    site.writer.wait_write()
    db1.power_off()
    wait_for(lambda: db2.status()["primary"] == "db2", "db2 is the primary", every=1)
    assert "db3" not in db2.value("SHOW synchronous_standby_names") != ""
    assert ("barman",) in db2.sql("SELECT slot_name FROM pg_replication_slots")
    lab.heal()
    db1.power_on()
    site.judge(wait_until_healthy(db2, site.machines))


@pytest.mark.needs("patroni-4")
def test_pigsty_imports_a_hundred_parameters_on_busy_hosts(lab):
    site = Site(lab)
    db1, db2, db3 = site.machines
    db1.run(f"systemctl start {db1.unit}")
    many = dict(row[0].split("=") for row in db1.sql(MANY_SQL))
    assert len(many) == 100
    dynamic = {"synchronous_mode": "quorum", "synchronous_node_count": 2, "maximum_lag_on_syncnode": -1,
               "primary_start_timeout": 10, "pg_cluster": "main", "pg_version": int(postgres.version()),
               "postgresql": {"use_slots": True, "use_pg_rewind": True, "parameters": {
                   **many, "max_connections": 120, "max_wal_senders": 20, "shared_buffers": "32MB", "ssl": "on",
                   "ssl_cert_file": "/pg/cert/server.crt", "ssl_key_file": "/pg/cert/server.key",
                   "ssl_ca_file": "/pg/cert/server.crt", "log_directory": "/pg/log", "log_file_mode": "0640",
                   "shared_preload_libraries": "pg_stat_statements, auto_explain", "pg_stat_statements.track": "all",
                   "auto_explain.log_nested_statements": True, "wal_level": "logical", "random_page_cost": 1.1}}}
    for machine in site.machines:
        machine.run(f"pg_dropcluster --stop {machine.version} main; ln -s /data/postgres/main /pg;"
                    f"install -d -o postgres /data/postgres/main; cd /; {CERTIFICATE.format('/pg/cert')};"
                    "ln -s /pg/conf/main.yml /etc/patroni/patroni.yml; cat >/etc/systemd/system/patroni.service",
                    UNIT.format(program=patroni_4()))
        config = configure(machine, dynamic, {"data_dir": "/pg/data", "config_dir": "/pg/data",
                                              "callbacks": {"on_role_change": "/bin/true"}},
                           watchdog={"mode": False}, ctl={"insecure": True},
                           tags={"nofailover": False, "clonefrom": True, "spec": "4C.8G",
                                 **({"failover_priority": 5} if machine is db3 else {})})
        config["bootstrap"]["pg_hba"] = NETWORK_RULES
        config["postgresql"]["parameters"].update({"shared_buffers": "16MB"} if machine is db3 else {})
        site.start(machine, config, "/pg/conf/main.yml", START_UNIT)
    site.serve({"pgbouncer.ini": f"[databases]\n%include /etc/pgbouncer/database.txt\n{POOLER}"
                                 "auth_type = hba\nauth_hba_file = /etc/pgbouncer/pgb_hba.conf\n",
                "database.txt": LOCAL_POOL, "pgb_hba.conf": "host all all 0.0.0.0/0 scram-sha-256\n"})
    site.stop_patroni(STOP_UNIT, 2)

    site.set_up(db1, "--data-dir /pg/data --no-pgbouncer")
    for machine in (db1, db2):
        machine.run("systemd-run --unit busy --property RuntimeMaxSec=180 sh -c 'for i in 1 2 3; do"
                    " sha256sum /dev/zero & done; wait'")
    site.set_up(db2, "--data-dir /pg/data")
    assert db2.status()["settings"]["state"] == "applied"
    for machine in (db1, db2):
        machine.run("systemctl stop busy")
    site.writer.wait_write()
    site.set_up(db3, "--data-dir /pg/data")

    spec, nodes = site.specification()
    assert (spec["durability"]["acks"], nodes["db3"]["priority"]) == (2, 5)
    assert spec["postgresql"]["parameters"].keys() >= many.keys()
    assert spec["postgresql"]["nodes"] == {"db3": {"parameters": {"shared_buffers": "16MB"}}}
    assert db3.sql("SELECT name FROM pg_settings WHERE pending_restart") == []
    wait_until_healthy(db2, site.machines)
    db1.run("pgregent switchover --to db3")
    site.judge(db3)


@pytest.mark.own_version
def test_spilo_keeps_its_cascade_without_any_unit(lab):
    site = Site(lab)
    db1, db2, db3 = site.machines
    data = "/home/postgres/pgdata/pgroot/data"
    dynamic = {"maximum_lag_on_failover": 33554432, "postgresql": {"use_pg_rewind": True, "parameters": {
        "archive_mode": "on", "archive_timeout": "1800s", "wal_level": "hot_standby", "wal_log_hints": "on",
        "max_connections": 120, "max_wal_senders": 10, "hot_standby": "on", "tcp_keepalives_idle": 900}}}
    for machine in site.machines:
        machine.run(f"pg_dropcluster --stop {machine.version} main; install -d -o postgres /home/postgres;"
                    f"cd /; {CERTIFICATE.format('/home/postgres/certs')}; ln -s /run/postgres.yml /home/postgres")
        config = configure(machine, dynamic, {
            "data_dir": data, "pg_hba": ["local all all trust", *NETWORK_RULES],
            "recovery_conf": {"restore_command": f"false {SECRET}"},
            "basebackup_fast_xlog": {"command": "/scripts/basebackup.sh", "retries": 2}},
            **({"tags": {"nofailover": True, "replicatefrom": "db2"}} if machine is db3 else {}))
        config["postgresql"]["parameters"].update(
            archive_command="/bin/true", ssl="on", ssl_cert_file="/home/postgres/certs/server.crt",
            ssl_key_file="/home/postgres/certs/server.key")
        site.start(machine, config, "/run/postgres.yml", "systemd-run --unit spilo --uid postgres"
                   " --property KillMode=process patroni /home/postgres/postgres.yml")
    site.serve({"pgbouncer.ini": f"[databases]\n* = host=127.0.0.1 port=5432\n{POOLER}auth_type = md5\n"})
    site.stop_patroni("systemctl stop spilo", 0)

    site.set_up(db1, f"--data-dir {data}")
    assert db1.status()["settings"]["state"] == "applied"
    site.set_up(db2, f"--data-dir {data}")
    site.set_up(db3, f"--data-dir {data}")
    spec, nodes = site.specification()
    assert spec["failover"]["max_lag"] == "32MB"
    assert nodes["db3"].items() >= {"promote": "never", "sync": False, "replicate_from": "db2"}.items()
    wait_until_healthy(db2, site.machines)
    db1.run("pgregent switchover")
    site.judge(db2)


def test_an_import_that_is_rolled_back_fails_init(lab):
    db1 = Machine(lab, "db1", "10.0.0.11")
    db1.install()
    rule = "host all pgregent_probe all reject"
    put(db1, f"{db1.data}/patroni.dynamic.json", json.dumps({"postgresql": {"pg_hba": [rule]}}))
    db1.run(f"sed -i '1i {rule}' {db1.etc}/pg_hba.conf")
    init, plan = db1.start("pgregent init --force"), ""
    while "was not found" not in plan:
        line = init.stdout.readline()
        assert line, plan
        plan += line
    db1.run(f"sed -i 1d {db1.etc}/pg_hba.conf")
    output = init.communicate("y\n", timeout=180)[0]
    assert (init.returncode, "were rolled back" in output) == (1, True), output
    assert "were rolled back" in db1.run("pgregent init --yes", expect=1)
    assert TOKEN.search(db1.run("pgregent init --yes --no-import"))


def test_a_standby_keeps_the_value_of_its_command_line(lab):
    """Its postgresql.conf has a lower one, with which it could not start."""
    db1, db2 = machines = [Machine(lab, f"db{number}", f"10.0.0.1{number}") for number in (1, 2)]
    start = f"runuser -u postgres -- {db1.bin}/pg_ctl start -D /srv/data -l /tmp/log -o --max_connections=150"
    for machine in machines:
        machine.run(f"dpkg --install pgregent_*.deb; pg_dropcluster --stop {machine.version} main;"
                    "install -d -o postgres -m 700 /srv/data")
    db1.run(f"""cd /srv/data; runuser -u postgres -- {db1.bin}/initdb --no-sync --data-checksums /srv/data
                echo "listen_addresses = '*'" >>postgresql.conf
                echo 'host replication postgres {db2.address}/32 trust' >>pg_hba.conf; {start}""")
    put(db1, "/srv/data/patroni.dynamic.json", json.dumps({"postgresql": {"parameters": {"max_connections": 150}}}))
    db2.run(f"cd /; runuser -u postgres -- {db2.bin}/pg_basebackup -D /srv/data -R -c fast -h {db1.address}; {start}")
    options = "--data-dir /srv/data --patroni-config none --yes"
    token = TOKEN.search(db1.run(f"pgregent init {options}"))[1]
    db2.run(f"pgregent join {options}", token)
    assert yaml.safe_load(db2.run("pgregent spec"))["postgresql"] == {"parameters": {"max_connections": 150}}
