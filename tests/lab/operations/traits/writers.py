"""What writes to a server without being its client, and so is not held back by a pause of the clients."""
import contextlib
import threading

import psycopg2

from lab import postgres
from lab.operations.facts import SUBSCRIPTION, Key
from lab.operations.traits.trait import Trait
from lab.waits import wait_for

EVENTS = "CREATE TABLE growing.events (id bigint PRIMARY KEY, body text)"
PUBLISH = """INSERT INTO growing.events SELECT n, md5(n::text)
               FROM (SELECT coalesce(max(id), 0) FROM growing.events) e (last), generate_series(last + 1, last + 5) n"""
CATCH_UP_S = 30


class Subscription(Trait):
    """Its publisher writes throughout each operation."""

    share = 0.4
    SUBSCRIPTION = "order_feed"

    def __init__(self) -> None:
        self._publisher: postgres.Postgres | None = None
        self._thread: threading.Thread | None = None
        self._stops = threading.Event()

    def install(self, scene) -> None:
        if not self._publisher:
            self._publisher, = postgres.cluster(scene.site.lab, count=1, synchronous=False)
            self._publisher.configure(wal_level="logical", max_replication_slots=100)
            self._publisher.stop()
            self._publisher.start()
            self._publisher.sql(f"CREATE SCHEMA growing; {EVENTS}; CREATE PUBLICATION events FOR TABLE growing.events; "
                                f"GRANT USAGE ON SCHEMA growing TO replicator; "
                                f"GRANT SELECT ON growing.events TO replicator; {PUBLISH}")
        scene.sql(EVENTS)

    def renew(self, scene) -> None:
        """One that has lost rows or its progress is made again, with a new slot."""
        if not self.find_losses(scene):
            return
        name = self.SUBSCRIPTION
        if scene.sql("SELECT subname FROM pg_subscription"):
            scene.sql(f"ALTER SUBSCRIPTION {name} DISABLE; ALTER SUBSCRIPTION {name} SET (slot_name = NONE); "
                      f"DROP SUBSCRIPTION {name}; TRUNCATE growing.events")
        # The agent would set synchronous_commit at a time of its own, when nothing may write.
        scene.sql(f"CREATE SUBSCRIPTION {name} CONNECTION '{self._publisher.dsn('replicator', 'postgres')}' "
                  f"PUBLICATION events WITH (slot_name = slot_{next(scene.numbers)}, synchronous_commit = on)")
        wait_for(lambda: scene.sql("SELECT srsubstate FROM pg_subscription_rel") == ["r"]
                 or self._publisher.sql(PUBLISH), "the table is copied", every=0.1)
        self.pause(scene)

    def resume(self, scene) -> None:
        self._stops.clear()
        self._thread = threading.Thread(target=self._publish, daemon=True)
        self._thread.start()

    def _publish(self) -> None:
        with contextlib.suppress(psycopg2.OperationalError):  # A run that fails closes its lab.
            with contextlib.closing(self._publisher.connect()) as session:
                while not self._stops.wait(0.05):
                    session.cursor().execute(PUBLISH)

    def pause(self, scene) -> None:
        self._stops.set()
        if self._thread:
            self._thread.join()
        self._publisher.sql(PUBLISH)
        last = str(self._publisher.value("SELECT max(id) FROM growing.events"))
        with contextlib.suppress(TimeoutError):  # find_losses() reports that.
            wait_for(lambda: not self._is_enabled(scene) or scene.sql("SELECT max(id) FROM growing.events") == [last],
                     "the subscription has caught up", CATCH_UP_S, every=0.1)

    def _is_enabled(self, scene) -> bool:
        return scene.sql("SELECT subenabled FROM pg_subscription") == ["t"]

    def find_losses(self, scene) -> dict[Key, str]:
        key = Key(SUBSCRIPTION, "app", self.SUBSCRIPTION)
        if not self._is_enabled(scene):
            return {key: f"{key} does not run"}
        published = self._publisher.value("SELECT count(*) FROM growing.events")
        lacking = published - int(*scene.sql("SELECT count(*) FROM growing.events"))
        return {key: f"{key} goes on without {lacking} of the publisher's {published} rows"} if lacking else {}


class _Worker(Trait):
    """An extension's background worker calls the function that has the trait's name, which adds rows during an
    operation. Only Debian's releases come with the extensions."""

    def install(self, scene) -> None:
        name = self.name
        scene.sql(f"""
            CREATE TABLE growing.{name} (id bigserial PRIMARY KEY, body text);
            CREATE SCHEMA IF NOT EXISTS switches; CREATE TABLE switches.{name} AS SELECT false AS is_on;
            CREATE FUNCTION public.{name}() RETURNS void LANGUAGE sql AS 'INSERT INTO growing.{name} (body) SELECT
                md5(n::text) FROM generate_series(1, 20) n WHERE (SELECT is_on FROM switches.{name} FOR SHARE)';
            {self.statements}""")

    def resume(self, scene) -> None:
        scene.sql(f"UPDATE switches.{self.name} SET is_on = true")

    def pause(self, scene) -> None:
        scene.sql(f"UPDATE switches.{self.name} SET is_on = false")


class PartmanWorker(_Worker):
    """It runs at each start of a server, and then every second. Its maintenance is replaced by ours."""

    share, library = 0.4, "pg_partman_bgw"
    settings = {"pg_partman_bgw.dbname": "app", "pg_partman_bgw.interval": "1", "pg_partman_bgw.role": "postgres"}
    statements = """
        CREATE SCHEMA partman; CREATE EXTENSION pg_partman SCHEMA partman;
        ALTER FUNCTION partman.run_maintenance RENAME TO own_maintenance;
        ALTER PROCEDURE partman.run_maintenance_proc RENAME TO own_maintenance_proc;
        CREATE FUNCTION partman.run_maintenance(p_analyze bool, p_jobmon bool) RETURNS void LANGUAGE sql
            AS 'SELECT public.partman_worker()';
        CREATE PROCEDURE partman.run_maintenance_proc(p_wait int, p_analyze bool, p_jobmon bool) LANGUAGE sql
            AS 'SELECT public.partman_worker()'"""


class CronWorker(_Worker):
    library = "pg_cron"
    settings = {"cron.database_name": "app", "cron.use_background_workers": "on"}
    statements = """CREATE EXTENSION pg_cron; SELECT cron.schedule('@reboot', 'SELECT public.cron_worker()'),
                                                     cron.schedule('* * * * *', 'SELECT public.cron_worker()')"""
