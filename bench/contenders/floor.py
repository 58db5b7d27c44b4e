"""The least that PostgreSQL needs: promote one standby, point the other at it, and commit.

The benchmark knows of the failure at once, has its sessions open, and checks nothing.
"""
import shutil
from typing import Any

from contenders.contender import Contender
from contenders.site import Site
from lab import postgres
from lab.hosts import wait_for

ATTEMPTS = 10


class Floor(Contender):
    cases = ("kill",)
    profiles = ("local", "production", "distant")
    is_floor = True

    def __init__(self, site: Site) -> None:
        super().__init__(site)
        site.spread()
        self.sessions: list[Any] = []
        self.has_diverged = False
        for server in site.servers:  # As pgregent sets them.
            server.configure(synchronous_standby_names="ANY 1 (*)", wal_retrieve_retry_interval="200ms")

    def standbys(self, old: Any) -> list[Any]:
        return [server for server in self.site.servers if server is not old]

    def wait_healthy(self) -> None:
        primary = self.site.find_primary()
        wait_for(lambda: primary.value("SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'") == 2,
                 "both standbys stream", every=0.1)

    def routes(self, old: Any) -> list[str]:
        return [old.dsn(), self.standbys(old)[0].dsn()]

    def prepare(self, old: Any) -> None:
        self.sessions = [server.connect() for server in self.standbys(old)]

    def run(self, case: str) -> dict[str, int]:
        """A run does not count if the follower had more WAL than the promoted standby, and so needed a clone."""
        for _ in range(ATTEMPTS):
            run = super().run(case)
            if not self.has_diverged:
                return run
        raise SystemExit(f"The floor promoted the standby with less WAL {ATTEMPTS} times in a row.")

    def kill(self, old: Any) -> None:
        successor, follower = self.standbys(old)
        old.kill()
        promoting, following = (session.cursor() for session in self.sessions)
        promoting.execute("SELECT pg_promote(false)")
        wait_for(lambda: promoting.execute("SELECT NOT pg_is_in_recovery()") or promoting.fetchone()[0],
                 "the promotion", every=0.002)
        following.execute("ALTER SYSTEM SET primary_conninfo = %s",
                          [postgres.standby_source(self.site.lab, successor, follower.name)])
        following.execute("SELECT pg_last_wal_receive_lsn(), pg_reload_conf()")
        promoting.execute("SELECT pg_last_wal_replay_lsn() < %s::pg_lsn", following.fetchone()[:1])
        self.has_diverged = promoting.fetchone()[0]
        if self.has_diverged:
            follower.stop()
            self.clone(follower, successor)

    def finish(self, old: Any, began: float, resumed: float) -> dict[str, float]:
        for session in self.sessions:
            session.close()
        self.clone(old, self.standbys(old)[0])
        return {}

    def clone(self, server: Any, primary: Any) -> None:
        own = {path: path.read_bytes() for name in ("server.key", "server.crt", "conf.d/node.conf")
               if (path := server.data / name).exists()}
        shutil.rmtree(server.data)
        done = server.host.run([postgres.program("pg_basebackup"), "--host", primary.host.storage, "--checkpoint=fast",
                                "--pgdata", server.data, "--no-sync"], user=postgres.USER, group=postgres.USER,
                               cwd="/", env={})
        assert done.returncode == 0, done.stderr
        for path, content in own.items():
            path.write_bytes(content)
        (server.data / "standby.signal").touch()
        with open(server.data / "postgresql.auto.conf", "a", encoding="utf-8") as file:
            file.write(f"primary_conninfo = '{postgres.standby_source(self.site.lab, primary, server.name)}'\n")
        server.start()
