"""The dump and the load of docs/restore.md bring a table back whole. test_cluster_restore.py runs the rest."""
import pytest

from lab.guides import adapt, blocks
from lab.machines import Machine

pytestmark = [pytest.mark.on_request, pytest.mark.versions]

TABLES = {
    "plain": "CREATE TABLE orders (id int PRIMARY KEY)",
    "partitioned": """
        CREATE TABLE orders (id int PRIMARY KEY) PARTITION BY RANGE (id);
        CREATE TABLE "Old Years"."it's ""*"".early" PARTITION OF orders FOR VALUES FROM (1) TO (300);
        CREATE TABLE late PARTITION OF orders DEFAULT PARTITION BY HASH (id);
        CREATE TABLE "Even" PARTITION OF late FOR VALUES WITH (MODULUS 2, REMAINDER 0);
        CREATE TABLE "Old Years".odd PARTITION OF late FOR VALUES WITH (MODULUS 2, REMAINDER 1)""",
    "inherited": """
        CREATE TABLE orders (id int);
        CREATE TABLE child () INHERITS (orders);
        INSERT INTO child VALUES (0)""",
}
ROWS = "SELECT tableoid::regclass::text, count(*) FROM orders GROUP BY 1 ORDER BY 1"


def test_a_dropped_table_comes_back_with_its_rows(lab):
    _, dump, load, _ = blocks("restore.md", "Get data from the past")
    dump = adapt(dump, {"15432": "5432"})
    db1 = Machine(lab, "db1", "10.0.0.11")
    db1.sql("CREATE DATABASE app")
    db1.sql('CREATE SCHEMA "Old Years"; CREATE TABLE bystander (id int)', "app")
    for kind, definition in TABLES.items():
        db1.sql(f"{definition}; INSERT INTO orders SELECT generate_series(1, 1000)", "app")
        before = db1.sql(ROWS, "app")
        db1.run(dump)
        db1.sql("DROP TABLE orders CASCADE", "app")
        db1.run(load)
        assert db1.sql(ROWS, "app") == before and before, kind
        db1.sql("DROP TABLE orders CASCADE", "app")
    assert "no matching tables" in db1.run(dump, expect=123)
