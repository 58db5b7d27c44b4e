"""The citus hook against the real extension, which Debian does not package. Each Citus group is one cluster."""
import pytest
import yaml

from lab import postgres
from lab.cluster import SETTINGS
from lab.controllers import Controllers, node_hooks
from lab.frontends import SCRIPTS
from lab.hosts import wait_for

ROWS = 100
GROUPS = ("coordinator", "worker1", "worker2")


def has_citus():
    return any((postgres.programs().parent / "lib").rglob("citus.so"))


def start_pair(lab, name, number):
    """A primary with the extension, and its standby."""
    pair = [postgres.Postgres(lab.host(f"{name}{letter}", f"10.0.1.{10 * number + i}"), postgres.template().data)
            for i, letter in enumerate("ab", 1)]
    for server in pair:
        with open(server.data / "postgresql.conf", "a", encoding="utf-8") as file:
            file.write(f"cluster_name = '{server.name}'\nshared_preload_libraries = citus\n"
                       "citus.node_conninfo = 'sslmode=prefer tcp_user_timeout=3000 keepalives_idle=1"
                       " keepalives_interval=1'\ncitus.node_connection_timeout = 5s\n"
                       f"synchronous_standby_names = '{pair[1].name if server is pair[0] else postgres.NOBODY}'\n")
        access = server.data / "pg_hba.conf"
        access.write_text("host all postgres 10.0.1.0/24 trust\n" + access.read_text())
    with open(pair[1].data / "postgresql.auto.conf", "a", encoding="utf-8") as file:
        file.write(f"primary_conninfo = '{postgres.standby_source(lab, pair[0], pair[1].name)}'\n")
    (pair[1].data / "standby.signal").touch()
    for server in pair:
        server.start()
    pair[0].sql("CREATE EXTENSION citus", dbname="app")
    return pair


def primaries(server):
    """As @server knows them, by group."""
    query = "SELECT nodename FROM pg_dist_node WHERE noderole = 'primary' ORDER BY groupid"
    return [address for address, in server.sql(query, dbname="app")]


def write_and_count(server, batch):
    """Reaches every shard."""
    server.sql("INSERT INTO items SELECT generate_series(%s, %s)", [batch * ROWS + 1, (batch + 1) * ROWS], dbname="app")
    return server.value("SELECT count(*) FROM items", dbname="app")


@pytest.mark.skipif(not has_citus(), reason="the Citus extension is not installed")
def test_pg_dist_node_follows_workers_and_the_coordinator(lab):
    pairs = [start_pair(lab, name, number) for number, name in enumerate(GROUPS, 1)]
    (coordinator, next_coordinator), (worker1, next_worker1), (worker2, next_worker2) = pairs
    for statement in (f"SELECT citus_set_coordinator_host('{coordinator.address}', 5432)",
                      f"SELECT citus_add_node('{worker1.address}', 5432)",
                      f"SELECT citus_add_node('{worker2.address}', 5432)",
                      f"SELECT citus_add_secondary_node('{next_worker2.address}', 5432, '{worker2.address}', 5432)",
                      "CREATE TABLE items (id int PRIMARY KEY)", "SELECT create_distributed_table('items', 'id')",
                      "SET citus.enable_ddl_propagation = off; GRANT CREATE ON DATABASE app TO writer;"
                      "GRANT EXECUTE ON FUNCTION citus_update_node(int, text, int, bool, int) TO writer"):
        coordinator.sql(statement, dbname="app")
    assert write_and_count(coordinator, 0) == ROWS

    hook = {"name": "citus", "command": str(SCRIPTS / "citus"), "events": ["check", "switch", "resume", "replicas"],
            "timeout": "30s", "env": {
                "CITUS_COORDINATOR": f"host={coordinator.address},{next_coordinator.address} user=writer "
                                     f"passfile={postgres.passfile(lab)}", "CITUS_DATABASES": "app"}}
    group = Controllers(lab, hooks=[hook, *(entry for entry in node_hooks(lab) if "demote" not in entry["events"])])
    group.start()
    for name, pair in zip(GROUPS, pairs):
        path = group.operator.directory / f"{name}.yaml"
        path.write_text(yaml.safe_dump(group.specification(*pair, cluster=name, **SETTINGS)))
        group.cli("apply", "-f", path)
    for name in GROUPS:
        wait_for(lambda name=name: group.ask("status", name)["failover_ready"]["ready"], f"{name} is ready", every=0.2)
        assert "pg_dist_node" not in group.run("check", name).stdout

    lab.isolate(worker1.host)
    worker1.host.kill()
    expected = [coordinator.address, next_worker1.address, worker2.address]
    wait_for(lambda: primaries(coordinator) == expected, "the coordinator knows the new worker", every=0.2)
    assert write_and_count(coordinator, 1) == 2 * ROWS
    wait_for(lambda: primaries(worker2) == expected, "the other worker knows it too", every=0.2)

    group.cli("switchover", "worker2", "--to", next_worker2.name)
    expected[2] = next_worker2.address
    wait_for(lambda: primaries(coordinator) == expected, "the secondary is the primary", every=0.2)
    assert coordinator.sql("SELECT nodename FROM pg_dist_node WHERE noderole = 'secondary'",
                           dbname="app") == [(worker2.address,)]
    assert write_and_count(coordinator, 2) == 3 * ROWS

    lab.isolate(coordinator.host)
    coordinator.host.kill()
    expected[0] = next_coordinator.address
    wait_for(lambda: primaries(next_worker1) == expected, "the workers know the coordinator", timeout=120, every=0.2)
    assert write_and_count(next_coordinator, 3) == 4 * ROWS

    stale = {"PATH": "/usr/bin:/bin", "PGREGENT_EVENT": "switch", "PGREGENT_CLUSTER": "worker1", "PGREGENT_EPOCH": "1",
             "PGREGENT_PRIMARY_HOST": worker1.address, "PGREGENT_PRIMARY_PORT": "5432", "PGREGENT_NODES": "1",
             "PGREGENT_NODE_1_HOST": next_worker1.address, "PGREGENT_NODE_1_PORT": "5432", **hook["env"]}
    done = group.operator.run([hook["command"]], env=stale)
    assert (done.returncode, "outdated" in done.stderr) == (2, True), done.stderr
    assert primaries(next_coordinator) == expected
    group.stop()
