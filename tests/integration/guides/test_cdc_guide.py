"""Runs docs/cdc.md as it is written: pg_recvlogical and a subscription go through a switchover and a failover."""
import re

import pytest

from lab.guides import blocks, check_output, fenced, outputs
from lab.installation import Installation, ask
from lab.machines import Machine
from lab.waits import wait_for

pytestmark = [pytest.mark.on_request, pytest.mark.since(17), pytest.mark.timeout(600)]

ORDERS = "CREATE TABLE orders (id int PRIMARY KEY)"


def test_consumers_miss_no_row(lab):
    site = Installation(lab)
    db1, db2, db3 = site.machines
    consumer = Machine(lab, "consumer", "10.0.3.2", site.version)
    client = site.client()
    enable, = blocks("cdc.md", "1. Turn on logical decoding")
    receive, = blocks("cdc.md", "3. Start the consumer")
    list_copies, = blocks("cdc.md", "4. Wait for the copies")
    switch_over, = blocks("cdc.md", "5. Try a switchover")
    publish, subscribe = fenced("cdc.md", "Or a subscription", "sql")
    switched, reconnected = outputs("cdc.md", "5. Try a switchover")
    orders = []

    def received():
        return consumer.path("/root/received").read_text()

    def received_orders():
        return re.sub(r"BEGIN.*\n.*ledger.*\nCOMMIT.*\n", "", received())

    def check_delivery(primary):
        """Of a new order, and of all that the client has had acknowledged."""
        client.wait_write(primary.address)
        acknowledged = {each.id for each in client.operations() if each.kind == "ok" and each.id >= first.id}
        orders.append((len(orders) + 1,))
        primary.sql(f"INSERT INTO orders VALUES ({len(orders)})", "app")
        wait_for(lambda: f"orders: INSERT: id[integer]:{len(orders)}\n" in received(), "the order arrives", every=0.5)
        assert acknowledged <= set(map(int, re.findall(r"ledger: INSERT: id\[bigint\]:(\d+)", received())))
        wait_for(lambda: consumer.sql("TABLE orders ORDER BY id") == orders, "the subscriber has all orders", every=0.5)

    def wait_copies(*standbys):
        for standby in standbys:
            wait_for(lambda it=standby: len(re.findall(r"\| t +\| f", it.run(list_copies))) == 2,
                     f"{standby.name} has usable copies", timeout=120, every=1)
        wait_for(lambda: [slot["state"] for slot in db1.status()["slots"]] == ["ready"] * 2, "all are ready", every=0.5)

    db3.run(enable, "y\n")
    site.make_primary(db1)
    ask(site.application, site.dsn, ORDERS)
    db1.sql(*fenced("cdc.md", "2. Create the slot", "sql"), "app")
    first = client.wait_write()
    consumer.run("umask 077; echo '*:*:*:cdc:SECRET' >/root/.pgpass; touch /root/received")
    consumer.run(f"({receive}) </dev/null >>/root/received 2>&1 &")  # It ends with its machine.
    db1.sql(publish, "app")
    consumer.sql(f"{ORDERS}; {subscribe}")
    check_delivery(db1)
    check_output(*outputs("cdc.md", "3. Start the consumer"), received_orders())
    wait_copies(db2, db3)
    check_output(*outputs("cdc.md", "4. Wait for the copies"), db2.run(list_copies))

    site.wait_healthy(can_fail_over=True)
    check_output(switched, db3.run(switch_over, "y\n"))
    check_delivery(db2)
    check_output(reconnected, received_orders())
    assert not client.failures()

    wait_copies(db1, db3)
    site.wait_healthy(can_fail_over=True)
    db2.power_off()
    successor = client.wait_write(other_than=db2.address).server
    check_delivery(next(machine for machine in (db1, db3) if machine.address == successor))
    assert "slot_lost" not in [problem["reason_code"] for problem in db1.status()["problems"]]
