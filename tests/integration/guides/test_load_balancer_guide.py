"""Runs docs/load-balancer.md as it is written, with Debian's HAProxy, through a switchover and a lost host."""
import time

import pytest

from lab.client import Client
from lab.guides import adapt, blocks, check_output, fenced, outputs
from lab.installation import PASSWORD, Installation, ask
from lab.machines import Machine
from lab.procedures import switch_over
from lab.waits import wait_for
from lab.writer import check

pytestmark = [pytest.mark.on_request, pytest.mark.timeout(600)]


def test_balancer_follows_the_primary(lab):
    site = Installation(lab)
    db1, db2, db3 = site.machines
    balancer = Machine(lab, "balancer", "10.0.3.10", has_database=False)
    install, restart = blocks("load-balancer.md", "1. Configure HAProxy")
    query, = blocks("load-balancer.md", "3. See that it works")
    dsn = f"{fenced('load-balancer.md', '2. Connect', '')[0].strip()} password={PASSWORD}"

    def wait_answer(machine):
        return wait_for(lambda: machine.address in (output := db3.run(f"PGPASSWORD={PASSWORD} {query}")) and output,
                        f"the balancer leads to {machine.name}", every=0.5)

    balancer.run(install, "y\n")
    balancer.run("systemd-tmpfiles --create haproxy.conf")  # The lab has the package, but has not run its scripts.
    balancer.run("cat >>/etc/haproxy/haproxy.cfg", *fenced("load-balancer.md", "1. Configure HAProxy", "haproxy"))
    balancer.run(restart)
    writer = Client(site.application, dsn)
    read_dsn = adapt(dsn, {"port=5000 target_session_attrs=read-write": "port=5001"})
    writer.wait_write(db1.address)
    wait_for(lambda: ask(site.application, read_dsn, "SELECT pg_is_in_recovery()"), "readers get a standby")
    check_output(*outputs("load-balancer.md", "3. See that it works"), wait_answer(db1))

    pooled = Client(site.application, adapt(dsn, {"port=5000": "port=6432"}))
    for machine in site.machines:
        machine.run("systemctl stop pgbouncer")
        pooled.wait_write(db1.address, timeout=10)
        machine.run("systemctl start pgbouncer")
        site.wait_healthy(can_fail_over=True)
    pooled_ledger = pooled.stop()

    began = time.monotonic()
    db1.run("systemctl stop pgregent-agent")
    time.sleep(5)  # Its check has failed three times.
    wait_answer(db1)
    assert writer.failures(began) == []
    db1.run("systemctl start pgregent-agent")
    site.wait_healthy(can_fail_over=True)

    began = time.monotonic()
    switch_over(site, db2)
    writer.wait_write(db2.address)
    wait_for(lambda: ask(site.application, read_dsn, "SELECT pg_is_in_recovery()"), "readers get a standby")
    wait_answer(db2)
    print(f"writes stopped for {writer.longest_gap(began):.1f} s in the switchover")

    began = time.monotonic()
    with site.without_power(db2):
        writer.wait_write(other_than=db2.address)
        print(f"writes stopped for {writer.longest_gap(began):.1f} s in the failover")
        ledger = writer.stop() + pooled_ledger
    site.wait_caught_up()
    assert not [each for each in ledger if "read-only transaction" in (each.error or "")]
    verdict = check(ledger, *site.machines)
    assert verdict.sound, verdict
