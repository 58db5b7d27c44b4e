"""Standbys keep how they log in, where they replicate and how late they replay: docs/reference/replication.md."""
import concurrent.futures
import os
import signal
import subprocess

import pytest
import yaml

from lab import postgres
from lab.controllers import CLUSTER, Controllers
from lab.hosts import wait_for

SECRET = "s3cret-of-shipper"


def senders(primary):
    return primary.sql("SELECT usename, host(client_addr) FROM pg_stat_replication"
                       " WHERE state = 'streaming' AND application_name NOT LIKE 'pgregent%' ORDER BY 2")


def conninfo(server):
    """What the files say."""
    return server.value("SELECT max(setting) FROM pg_file_settings WHERE name = 'primary_conninfo' AND applied") or ""


def append(path, text):
    with open(path, "a", encoding="utf-8") as file:
        file.write(text + "\n")


def start_controllers(lab):
    group = Controllers(lab, agents=True)
    group.agent_settings["restarts"] = False  # A test decides how long a server stays down.
    group.start()
    return group


def try_apply(group, servers, **settings):
    path = group.operator.directory / "tried.yaml"
    path.write_text(yaml.safe_dump(group.specification(*servers, **settings)))
    return group.run("apply", "-f", path)


def expect_refusal(group, servers, words, **settings):
    """The standbys stream as before."""
    before = senders(servers[0]), [conninfo(server) for server in servers]
    done = try_apply(group, servers, **settings)
    assert done.returncode == 3 and words in done.stderr, done
    assert SECRET not in done.stdout + done.stderr
    assert [conninfo(server) for server in servers] == before[1]
    wait_for(lambda: senders(servers[0]) == before[0], "all standbys stream again")


def wait_primary(group, server):
    wait_for(lambda: group.status()["primary"] == server.name and group.is_whole(),
             f"all follow {server.name}", timeout=90, every=0.2)


def use_replication_network(servers):
    """Only the role `shipper` may replicate, and only there. Its password is in no passfile."""
    pg1, pg2, pg3 = servers
    pg1.sql(f"CREATE ROLE shipper LOGIN REPLICATION PASSWORD '{SECRET}'")
    for number, server in enumerate(servers, 1):
        server.host.run(["ip", "address", "add", f"10.7.0.{number}/24", "dev", "eth0"]).check_returncode()
        access = server.data / "pg_hba.conf"
        access.write_text(access.read_text().replace("replicator 10.0.0.0/8", "shipper 10.7.0.0/24"))
        server.configure()
    pg2.configure(primary_conninfo=f"user=shipper password={SECRET} host=10.7.0.1 sslmode=prefer")
    pg3.configure(primary_conninfo=f"postgresql://shipper:{SECRET}@10.7.0.1?keepalives_idle=7")
    wait_for(lambda: senders(pg1) == [("shipper", "10.7.0.2"), ("shipper", "10.7.0.3")], "both stream")


def on_replication_network(group, servers, last_bytes=(1, 2, 3)):
    return [{**node, "replication_host": f"10.7.0.{byte}"}
            for node, byte in zip(group.specification(*servers)["nodes"], last_bytes)]


@pytest.mark.main
@pytest.mark.versions
def test_password_and_network_survive_adoption_failover_and_clone(lab, servers):
    pg1, pg2, pg3 = servers
    use_replication_network(servers)
    group = start_controllers(lab)
    expect_refusal(group, servers, "pg2: it could not connect to pg1 with host='10.0.1.1'", replication={})
    assert not group.ask("status"), "the cluster must not be adopted"
    nodes = on_replication_network(group, servers)
    nodes[1]["priority"] = 200
    group.apply(*servers, nodes=nodes, replication={})
    wait_primary(group, pg1)

    # A standby that the controllers cannot reach, and that streams from its replication address, is no impostor.
    pg3.host.run(["nft", "add table ip cut; add chain ip cut input { type filter hook input priority 0; };"
                         "add rule ip cut input ip saddr 10.0.0.0/24 drop"]).check_returncode()
    wait_for(lambda: "pg3" not in pg1.value("SHOW synchronous_standby_names"), "commits do without pg3")
    assert not any("node.impostor" in member.log for member in group)
    pg3.host.run(["nft", "delete table ip cut"]).check_returncode()
    wait_primary(group, pg1)

    pg1.crash()
    wait_for(lambda: senders(pg2) == [("shipper", "10.7.0.3")], "pg3 follows pg2", timeout=60)
    assert "keepalives_idle='7'" in conninfo(pg3)
    wait_primary(group, pg2)  # pg1 never had a primary_conninfo.
    assert senders(pg2) == [("shipper", "10.7.0.1"), ("shipper", "10.7.0.3")]
    marker = pg3.data / "not-cloned"
    marker.touch()
    group.cli("node", "reclone", CLUSTER, "pg3", "--yes")
    wait_for(lambda: not marker.exists() and pg3.data.exists(), "pg3 is cloned", timeout=60)
    wait_primary(group, pg2)
    assert "keepalives_idle='7'" in conninfo(pg3)

    told = [group.run(*words).stdout for words in (["check", CLUSTER], ["--output", "json", "status", CLUSTER])]
    group.stop()
    assert SECRET not in "".join(told)
    for member in group:
        for path in [*member.host.directory.rglob("*"), *member.host.storage.rglob("*")]:
            assert not path.is_file() or SECRET.encode() not in path.read_bytes(), path


@pytest.mark.on_request
def test_apply_goes_back_when_a_standby_does_not_stream(lab, servers):
    pg1, pg2, _ = servers
    group = start_controllers(lab)
    wrong = {"passfile": str(lab.directory / "missing")}
    group.apply(*servers, durability={"acks": 2})
    wait_primary(group, pg1)
    expect_refusal(group, servers, "missing", replication=wrong)
    assert "missing" not in group.run("spec", CLUSTER).stdout
    # The address of a standby is needed only after a failover. This one leads to the wrong server.
    nodes = group.specification(*servers)["nodes"]
    pg1.host.run(["ip", "address", "add", "10.0.1.9/32", "dev", "eth0"]).check_returncode()
    nodes[2]["replication_host"] = "10.0.1.9"
    expect_refusal(group, servers, "did not stream from pg3", nodes=nodes)

    moved = lab.directory / "moved-pgpass"
    moved.touch(mode=0o600)
    moved.write_text(postgres.passfile(lab).read_text())
    postgres.give(moved)
    group.apply(*servers, durability={"acks": 2}, replication={"passfile": str(moved)})
    assert all(str(moved) in standby.value("SELECT conninfo FROM pg_stat_wal_receiver") for standby in servers[1:])

    # The leader dies when the wrong value is in the standby's file. The next one puts it right.
    wait_primary(group, pg1)
    leader = group.leader()
    with concurrent.futures.ThreadPoolExecutor() as background:
        startup = pg2.value("SELECT pid FROM pg_stat_activity WHERE backend_type = 'startup'")
        os.kill(startup, signal.SIGSTOP)  # Holds the trial at that step.
        applying = background.submit(try_apply, group, servers, replication=wrong)
        wait_for(lambda: "missing" in pg2.value("SHOW primary_conninfo"), "the trial begins", every=0.005)
        leader.kill()
        os.kill(startup, signal.SIGCONT)
        assert applying.result().returncode != 0
    wait_for(lambda: "missing" not in conninfo(pg2) and len(senders(pg1)) == 2, "pg2 streams again", timeout=60)
    wait_primary(group, pg1)


@pytest.mark.on_request
def test_standby_ends_a_trial_by_itself_when_the_controllers_are_gone(lab):
    """Before an adoption no other controller knows of the cluster, and commits wait for the only standby."""
    servers = pg1, pg2 = postgres.cluster(lab, count=2)
    group, before = start_controllers(lab), conninfo(pg2)
    with concurrent.futures.ThreadPoolExecutor() as background:
        applying = background.submit(try_apply, group, servers, replication={"passfile": "/missing"})
        wait_for(lambda: pg2.sql("SELECT 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep'"), "the trial runs")
        for member in group:
            member.kill()
        assert not senders(pg1) and applying.result().returncode != 0
    wait_for(lambda: senders(pg1), "pg2 streams again")
    assert conninfo(pg2) == before


def make_certificate(directory, name, subject, *options):
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                    "-subj", f"/CN={subject}", "-keyout", f"{name}.key", "-out", f"{name}.crt", *options],
                   cwd=directory, check=True, capture_output=True)
    postgres.give(directory / f"{name}.key")


@pytest.mark.on_request
def test_client_certificates_survive_a_switchover_and_a_superuser_is_replaced(lab, servers):
    pg1, pg2, pg3 = servers
    keys = lab.directory / "keys"
    keys.mkdir()
    signed = ["-CA", "ca.crt", "-CAkey", "ca.key"]
    make_certificate(keys, "ca", "ca")
    make_certificate(keys, "client", "replicator", *signed)
    make_certificate(keys, "server", "server", *signed,
                     "-addext", "subjectAltName=" + ",".join(f"IP:{server.address}" for server in servers))
    for server in servers:
        access = server.data / "pg_hba.conf"
        access.write_text("hostssl replication replicator 10.0.0.0/8 cert\nhost replication postgres 10.0.0.0/8 trust\n"
                          + access.read_text())
        server.configure(ssl="on", ssl_ca_file=keys / "ca.crt", ssl_cert_file=keys / "server.crt",
                         ssl_key_file=keys / "server.key")
    tls = f"sslmode=verify-full sslrootcert={keys}/ca.crt sslcert={keys}/client.crt sslkey={keys}/client.key"
    pg2.configure(primary_conninfo=f"host={pg1.address} user=replicator {tls}")
    pg3.configure(primary_conninfo=f"host={pg1.address} user=postgres {tls}")
    wait_for(lambda: senders(pg1) == [("replicator", pg2.address), ("postgres", pg3.address)], "both stream")
    group = start_controllers(lab)
    group.apply(*servers, replication={})
    wait_primary(group, pg1)
    group.cli("switchover", CLUSTER, "--to", "pg2")
    wait_primary(group, pg2)
    assert senders(pg2) == [("replicator", pg1.address), ("replicator", pg3.address)]
    assert all("sslmode='verify-full'" in conninfo(standby) for standby in (pg1, pg3))


def adopt_with_delay(lab, servers):
    """pg3 has the table `precious`, and waits an hour before it drops it."""
    pg1, _, pg3 = servers
    pg1.sql("CREATE TABLE precious ()")
    wait_for(lambda: pg3.value("SELECT to_regclass('precious') IS NOT NULL"), "pg3 has the table")
    pg3.configure(recovery_min_apply_delay="1h")
    pg1.sql("DROP TABLE precious")
    wait_for(lambda: pg3.sql("SELECT 1 FROM pg_stat_activity WHERE wait_event = 'RecoveryApplyDelay'"), "pg3 waits")
    group = start_controllers(lab)
    nodes = group.specification(*servers)["nodes"]
    nodes[2].update(promote="never", sync=False)
    group.apply(*servers, nodes=nodes)
    wait_for(lambda: "pg3_e1" in conninfo(pg3), "pg3 is adopted")
    return group


def has_kept_its_delay(server):
    return server.value("SELECT to_regclass('precious') IS NOT NULL"
                        " AND current_setting('recovery_min_apply_delay') = '1h'")


@pytest.mark.versions
def test_delayed_standby_keeps_its_delay_and_follows_the_new_primary(lab, servers):
    _, pg2, pg3 = servers
    group = adopt_with_delay(lab, servers)
    group.cli("switchover", CLUSTER, "--to", "pg2")
    wait_for(lambda: pg2.address in pg3.value("SHOW primary_conninfo"), "pg3 is pointed at pg2")
    assert has_kept_its_delay(pg3)
    assert pg2.value("SELECT restart_lsn IS NOT NULL FROM pg_replication_slots WHERE slot_name = 'pgregent_pg3'")
    pg3.configure(recovery_min_apply_delay="1ms")  # The hour is over.
    wait_for(lambda: pg3.value("SELECT received_tli FROM pg_stat_wal_receiver") == 2, "pg3 receives from pg2")
    wait_for(lambda: pg3.value("SELECT to_regclass('precious') IS NULL"), "pg3 replays")


@pytest.mark.on_request
def test_delayed_standby_that_diverged_is_reported_and_left_alone(lab, servers):
    pg1, pg2, pg3 = servers
    group = adopt_with_delay(lab, servers)
    group.cli("pause", CLUSTER, "--reason", "pg2 is to miss something")
    pg2.configure(primary_conninfo="")
    wait_for(lambda: not pg2.sql("SELECT 1 FROM pg_stat_wal_receiver"), "pg2 is detached")
    pg1.sql("CREATE TABLE only_for_pg3 ()", options="-c synchronous_commit=local")
    end = pg1.value("SELECT pg_current_wal_lsn()")
    wait_for(lambda: pg3.value("SELECT pg_last_wal_receive_lsn() >= %s", [end]), "pg3 has received it")
    postmaster = pg3.postmaster
    pg1.crash()
    group.cli("resume", CLUSTER)
    wait_for(lambda: "has diverged from pg2" in group.run("explain", CLUSTER).stdout, "it is reported", timeout=60)
    assert has_kept_its_delay(pg3) and pg3.postmaster == postmaster and not conninfo(pg3)
    assert [node["duty"] for node in group.status()["nodes"] if node["name"] == "pg3"] == ["none"]
