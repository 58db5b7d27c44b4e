"""Kinds of objects that pg_upgrade or pgBackRest treat in a way of their own, or once got wrong."""
from lab.operations.facts import Key
from lab.operations.traits.trait import Trait, create_table

FILL = "SELECT n, md5(n::text) FROM generate_series(1, 2000) n"


class PartitionedTable(Trait):
    """Neither autovacuum nor vacuumdb analyzes the parent."""

    share = 0.4
    statements = f"""
        CREATE TABLE stock_parted (id bigint PRIMARY KEY, body text) PARTITION BY RANGE (id);
        CREATE TABLE early_part PARTITION OF stock_parted FOR VALUES FROM (0) TO (500) WITH (autovacuum_enabled = off);
        CREATE TABLE late_part PARTITION OF stock_parted DEFAULT WITH (autovacuum_enabled = off);
        INSERT INTO stock_parted {FILL}; CREATE STATISTICS parted_pairs ON id, body FROM stock_parted;
        ANALYZE stock_parted"""


class InheritedTable(Trait):
    statements = f"""
        CREATE TABLE ancestor (id bigint PRIMARY KEY, body text) WITH (autovacuum_enabled = off);
        {create_table("stock_heir")} ALTER TABLE stock_heir INHERIT ancestor; ANALYZE ancestor"""


class UnloggedTable(Trait):
    share = 0.3
    statements = create_table("session_cache", kind="UNLOGGED")

    def renew(self, scene) -> None:
        scene.sql(f"INSERT INTO session_cache {FILL} ON CONFLICT DO NOTHING")


class LargeObjects(Trait):
    """Their catalog has been rewritten, which pg_upgrade once overlooked."""

    statements = """
        SELECT lo_from_bytea(4200 + n, repeat(md5(n::text), 100 * n)::bytea) FROM generate_series(0, 20) n;
        GRANT SELECT ON LARGE OBJECT 4201 TO app; VACUUM FULL pg_largeobject, pg_largeobject_metadata"""


class Sequences(Trait):
    statements = """
        CREATE SEQUENCE tickets CACHE 5; CREATE SEQUENCE unused_tickets START 7;
        CREATE TABLE numbered (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, body text)"""

    def renew(self, scene) -> None:
        scene.sql("INSERT INTO numbered (body) SELECT nextval('tickets') FROM generate_series(1, 40); ANALYZE numbered")


class MaterializedView(Trait):
    statements = f"""
        CREATE MATERIALIZED VIEW totals (id, body) WITH (autovacuum_enabled = off) AS {FILL};
        CREATE UNIQUE INDEX ON totals (id); ANALYZE totals"""


class ExtendedStatistics(Trait):
    """pg_upgrade 18 carries the others over, but not these."""

    statements = f"""{create_table("stock_related")} CREATE STATISTICS related_pairs ON id, body FROM stock_related;
                     CREATE INDEX related_lengths ON stock_related (length(body)); ANALYZE stock_related"""


class OtherIndexes(Trait):
    """pg_amcheck knows only B-trees, so each view reads one of these."""

    statements = f"""
        {create_table("stock_indexed")}
        CREATE INDEX ON stock_indexed USING hash ((id % 7));
        CREATE INDEX ON stock_indexed USING gin ((ARRAY[id % 5]));
        CREATE INDEX ON stock_indexed USING gist (int8range(id, id + 9));
        CREATE INDEX ON stock_indexed USING brin ((id / 100));
        CREATE VIEW by_hash AS SELECT 0 AS id, count(body) FROM stock_indexed WHERE id % 7 = 3;
        CREATE VIEW by_gin AS SELECT 0 AS id, count(body) FROM stock_indexed WHERE ARRAY[id % 5] @> ARRAY[3::int8];
        CREATE VIEW by_gist AS SELECT 0 AS id, count(body) FROM stock_indexed WHERE int8range(id, id + 9) @> 99::int8;
        CREATE VIEW by_brin AS SELECT 0 AS id, count(body) FROM stock_indexed WHERE id / 100 = 3;
        ANALYZE stock_indexed"""


class ToastedValues(Trait):
    """The table also has a dropped column, and one whose default is only in the catalog."""

    statements = f"""
        {create_table("stock_wide", rows=30)} ALTER TABLE stock_wide ADD gone text, ADD long text;
        UPDATE stock_wide SET gone = body,
                              long = (SELECT string_agg(md5(body || n), '') FROM generate_series(1, 400) n);
        ALTER TABLE stock_wide DROP gone, ADD added int DEFAULT 42"""


class Multixacts(Trait):
    """Only pg_multixact tells whether these rows were updated."""

    statements = create_table("locked_rows")

    def renew(self, scene) -> None:
        scene.sql("""BEGIN; SELECT count(*) FROM (SELECT FROM locked_rows FOR KEY SHARE) l; SAVEPOINT inner_one;
                     UPDATE locked_rows SET body = md5(body) WHERE id % 3 = 0; COMMIT""")


class EmptyAndSparseFiles(Trait):
    """A primary that extends a table and then fails to fill the pages has zeroes that no standby gets."""

    statements = create_table("never_filled", rows=0) + create_table("stock_sparse")

    def renew(self, scene) -> None:
        path, = scene.sql("SELECT pg_relation_filepath('stock_sparse')")
        scene.primary.run(f"truncate --size +64K {scene.primary.data}/{path}")


class EventTrigger(Trait):
    """It also fires for what pgregent and pg_upgrade do."""

    def install(self, scene) -> None:
        for database in ("app", "postgres"):
            scene.sql("""
                CREATE SCHEMA IF NOT EXISTS growing; CREATE TABLE growing.ddl_log (id bigserial PRIMARY KEY, body text);
                CREATE FUNCTION log_ddl() RETURNS event_trigger SECURITY DEFINER LANGUAGE plpgsql
                    AS 'BEGIN INSERT INTO growing.ddl_log (body) VALUES (tg_tag); END';
                CREATE EVENT TRIGGER ddl_logger ON ddl_command_end EXECUTE FUNCTION log_ddl()""", database)


class PreparedTransaction(Trait):
    """It is open during each operation, and committed afterwards."""

    share, obstacle = 0.1, "(?i)prepared transaction"
    settings = {"max_prepared_transactions": "4"}
    statements = "CREATE TABLE growing.promises (id bigint PRIMARY KEY)"

    def resume(self, scene) -> None:
        self._number = next(scene.numbers)
        scene.sql(f"BEGIN; INSERT INTO growing.promises VALUES ({self._number}); PREPARE TRANSACTION 'promise'")

    def pause(self, scene) -> None:
        scene.sql("SELECT format('COMMIT PREPARED %L', gid) FROM pg_prepared_xacts \\gexec")

    def find_losses(self, scene) -> dict[Key, str]:
        if scene.has_gone_back or scene.sql(f"SELECT id FROM growing.promises WHERE id = {self._number}"):
            return {}
        return {Key("prepared transaction", "app", "promise"): "the prepared transaction is gone"}

    def remove(self, scene) -> None:
        """pause() has ended it."""


class ColumnOfRegproc(Trait):
    """pg_upgrade refuses it."""

    share, obstacle = 0.05, "handlers"
    statements = "CREATE TABLE handlers AS SELECT 'now'::regproc AS handler"

    def remove(self, scene) -> None:
        scene.sql("ALTER TABLE handlers ALTER handler TYPE text")
