"""Databases and roles that a program cannot use as it uses the others."""
from lab.operations.facts import CLOSED
from lab.operations.traits.trait import Trait, create_database


class OddDatabaseName(Trait):
    """pgBackRest has failed on `=`, `[` and `#`. libpq takes a name with `=` for a connection string."""

    def install(self, scene) -> None:
        create_database(scene, scene.random.choice(("zoë's \"data\"", "host=x dbname=y", "[old] #1 \\ $HOME", "-d")))


class OtherEncoding(Trait):
    """A table's name is no UTF-8 there."""

    def install(self, scene) -> None:
        create_database(scene, "latin", "ENCODING LATIN1 LOCALE 'C' TEMPLATE template0")
        scene.sql("ALTER TABLE stock_items RENAME TO stock_größen", "latin")


class ClosedDatabase(Trait):
    """It accepts connections only between the operations."""

    share, obstacle = 0.1, CLOSED

    def install(self, scene) -> None:
        create_database(scene, CLOSED)

    def resume(self, scene) -> None:
        scene.sql(f"ALTER DATABASE {CLOSED} ALLOW_CONNECTIONS false")

    def pause(self, scene) -> None:
        scene.sql(f"ALTER DATABASE {CLOSED} ALLOW_CONNECTIONS true")

    def remove(self, scene) -> None:
        """pause() has opened it."""


class PrivateDatabase(Trait):
    """Only superusers may connect."""

    def install(self, scene) -> None:
        create_database(scene, "payroll", "CONNECTION LIMIT 0")
        scene.sql("REVOKE ALL ON DATABASE payroll FROM PUBLIC")


class InvalidDatabase(Trait):
    """As after a DROP DATABASE that was interrupted."""

    share, since, obstacle = 0.1, 14, "half_dropped"
    statements = "CREATE DATABASE half_dropped; UPDATE pg_database SET datconnlimit = -2 WHERE datname = 'half_dropped'"

    def remove(self, scene) -> None:
        scene.sql("DROP DATABASE IF EXISTS half_dropped")


class ReadOnlyDatabase(Trait):
    def install(self, scene) -> None:
        create_database(scene, "frozen")
        scene.sql("ALTER DATABASE frozen SET default_transaction_read_only = on; "
                  "ALTER DATABASE frozen SET search_path = ''")


class ReadOnlySuperuser(Trait):
    """A guard against mistakes in psql."""

    share = 0.1
    statements = "ALTER ROLE postgres SET default_transaction_read_only = on"


class OddRole(Trait):
    statements = """CREATE ROLE "Dr. O'Neil ""x"" é" LOGIN PASSWORD 'secret' VALID UNTIL '2100-01-01' IN ROLE app;
                    ALTER ROLE "Dr. O'Neil ""x"" é" IN DATABASE app SET default_transaction_read_only = on"""
