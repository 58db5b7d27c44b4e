"""The pgpool hook against Debian's Pgpool-II: statements reach the right server after each change of primary."""
import contextlib
import hashlib

import psycopg2

from lab import postgres
from lab.cluster import SETTINGS
from lab.controllers import Controllers
from lab.frontends import SCRIPTS
from lab.hosts import wait_for

PORT = 9999

# As in docs/reference/integrations.md, plus this lab's paths and login.
CONFIG = """
backend_clustering_mode = 'streaming_replication'
load_balance_mode = on
health_check_period = 0
sr_check_period = 0
failover_on_backend_error = off
failover_on_backend_shutdown = off
auto_failback = off

listen_addresses = '*'
port = {port}
num_init_children = 4
socket_dir = '{directory}'
pcp_socket_dir = '{directory}'
pid_file_name = '{directory}/pgpool.pid'
logdir = '{directory}'
pool_passwd = 'pool_passwd'
sr_check_user = 'pgregent'
sr_check_password = '{password}'
"""


def start_pgpool(host, servers):
    """Returns the entry for pgregent.yaml."""
    directory = host.directory
    backends = "".join(f"backend_hostname{i} = '{server.address}'\nbackend_port{i} = 5432\nbackend_weight{i} = 1\n"
                       for i, server in enumerate(servers))
    config = CONFIG.format(port=PORT, directory=directory, password=postgres.password("pgregent"))
    files = {"pgpool.conf": config + backends,
             "pool_passwd": f"app:TEXT{postgres.password('app')}\n",
             "pcp.conf": f"pgregent:{hashlib.md5(b'secret').hexdigest()}\n",
             "pcppass": "*:*:pgregent:secret\n"}
    for name, text in files.items():
        (directory / name).touch(mode=0o600)
        (directory / name).write_text(text)
    postgres.give(directory, *(directory / name for name in files))
    host.run(["sysctl", "net.ipv4.tcp_syn_retries=1"]).check_returncode()  # Of this network namespace only.
    host.start(["pgpool", "-n", "-f", directory / "pgpool.conf", "-F", directory / "pcp.conf"], log="pgpool",
               user=postgres.USER)
    return {"name": "pgpool", "command": str(SCRIPTS / "pgpool"), "events": ["check", "switch", "resume", "replicas"],
            "timeout": "30s", "env": {"HOOK_SSH": host.lab.ssh, "PGPOOL_SSH": host.address, "HOME": str(directory),
                                      "PGPOOL_PCP_USER": "pgregent", "PGPOOL_PCP_HOST": str(directory),
                                      "PGPOOL_PCP_PASSFILE": str(directory / "pcppass")}}


def test_pgpool_routes_by_statement_after_a_switchover_and_a_failover(lab, servers):
    pg1, pg2, pg3 = servers
    pooler = lab.host("pooler", "10.0.2.1")
    hook = start_pgpool(pooler, servers)
    acknowledged = []

    def ask(statement):
        with pooler.network():
            session = psycopg2.connect(postgres.dsn(pooler.address, PORT, "app", "app", connect_timeout=3))
        with contextlib.closing(session), session.cursor() as cursor:
            session.autocommit = True
            cursor.execute(statement)
            return cursor.fetchone()

    def write():
        number, address = ask("INSERT INTO ledger SELECT coalesce(max(id), 0) + 1 FROM ledger"
                              " RETURNING id, host(inet_server_addr())")
        acknowledged.append(number)
        return address

    def wait_routes(primary, *standbys):
        # Until the hook has run, Pgpool-II writes to a standby, or reports a lost server with SQLSTATEs of its own.
        stale = (psycopg2.DatabaseError,)
        wait_for(lambda: write() == primary.address, f"writes go to {primary.name}", every=0.2, tolerates=stale)
        readers = set()
        wait_for(lambda: readers.add(ask("SELECT host(inet_server_addr())")[0]) or
                 readers >= {standby.address for standby in standbys}, "reads reach every standby", every=0.05,
                 tolerates=stale)

    wait_routes(pg1, pg2, pg3)
    group = Controllers(lab, hooks=[hook], agents=True)
    group.start()
    group.apply(*servers, **SETTINGS)
    assert "Pgpool" not in group.run("check", "main").stdout

    group.cli("switchover", "main", "--to", "pg2", "--wait")
    wait_routes(pg2, pg1, pg3)

    wait_for(group.is_whole, "the next failover is possible", every=0.2)
    lab.isolate(pg2.host)
    pg2.host.kill()
    name = wait_for(lambda: {group.status()["primary"]} - {"pg2"}, "a failover", every=0.2).pop()
    primary, standby = (pg1, pg3) if name == "pg1" else (pg3, pg1)
    wait_routes(primary, standby)
    assert [number for number, in primary.sql("SELECT id FROM ledger ORDER BY id", dbname="app")] == acknowledged

    stale = {"PATH": "/usr/sbin:/usr/bin", "PGREGENT_EVENT": "switch", "PGREGENT_CLUSTER": "main",
             "PGREGENT_EPOCH": "1", "PGREGENT_PRIMARY_HOST": pg2.address, "PGREGENT_PRIMARY_PORT": "5432",
             **hook["env"]}
    done = group.operator.run([hook["command"]], env=stale)
    assert (done.returncode, "outdated" in done.stderr) == (2, True), done.stderr
    assert write() == primary.address
    group.stop()
