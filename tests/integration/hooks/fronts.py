"""Fixtures and helpers for running the shipped hooks against real frontends, as root or as an unprivileged user."""
import pathlib
import shutil
import subprocess
from typing import Any, Iterator

import psycopg2
import pytest

from lab import frontends, postgres
from lab.hosts import Host, Lab

USER = "daemon"  # Exists on every Debian system, with a group of the same name, and owns nothing.


@pytest.fixture(name="trio", scope="module")
def fixture_trio() -> Iterator[list[postgres.Postgres]]:
    """pg1 and two standbys. Hooks only route clients, so the roles never have to change."""
    with Lab() as lab:
        shutil.copytree(frontends.SCRIPTS, lab.directory / "scripts")  # USER may not be able to read the checkout.
        yield postgres.cluster(lab, synchronous=False)


@pytest.fixture(name="front")
def fixture_front(trio: list[postgres.Postgres]) -> Iterator[Host]:
    lab = trio[0].host.lab
    host = lab.host(f"front{len(lab.hosts)}", f"10.0.2.{len(lab.hosts)}")
    yield host
    host.kill()


class Hook:
    """A shipped hook with its settings, started on @host as the controller would start it."""

    def __init__(self, host: Host, name: str, env: dict[str, Any], user: str = USER) -> None:
        self.host, self.name, self.env, self.user = host, name, env, user

    def start(self, event: str, epoch: int, primary: Any, *standbys: Any, **variables: Any) -> "subprocess.Popen[str]":
        environment = {
            "PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "HOME": self.host.directory, "LANG": "C",
            "PGREGENT_EVENT": event, "PGREGENT_CLUSTER": "main", "PGREGENT_EPOCH": epoch, "PGREGENT_DEADLINE_MS": 30000,
            "PGREGENT_PRIMARY_NAME": primary.name, "PGREGENT_PRIMARY_HOST": primary.address,
            "PGREGENT_PRIMARY_PORT": postgres.PORT,
            "PGREGENT_REPLICAS": " ".join(f"{server.name}={server.address}:{postgres.PORT}" for server in standbys),
            **self.env, **variables}
        stdin = subprocess.PIPE if event == "prepare" else subprocess.DEVNULL
        with self.host.network():
            return subprocess.Popen(
                [self.host.lab.directory / "scripts" / self.name], cwd="/", start_new_session=True, umask=0o077,
                env={name: str(value) for name, value in environment.items()}, user=self.user, group=self.user,
                extra_groups=[], stdin=stdin, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    def __call__(self, event: str, epoch: int, *servers: Any, expect: int = 0, **variables: Any) -> str:
        """Run it for the primary and standbys in @servers, require the exit code, and return the output."""
        process = self.start(event, epoch, *servers, **variables)
        output = process.communicate(timeout=60)[0]
        assert process.returncode == expect, output
        return output


def connect(host: Host, dsn: str, autocommit: bool = True) -> Any:
    with host.network():
        connection = psycopg2.connect(dsn, connect_timeout=10)
    connection.autocommit = autocommit
    return connection


def who(connection: Any) -> str:
    """The name of the server that answers."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT current_setting('cluster_name')")
        return str(cursor.fetchone()[0])


def is_cut(connection: Any) -> bool:
    try:
        who(connection)
    except psycopg2.Error:
        return True
    return False


def edit(path: pathlib.Path, old: str, new: str) -> None:
    assert old in path.read_text()
    path.write_text(path.read_text().replace(old, new))


def example(hook: str, first_line: str) -> str:
    """The indented example in the header of @hook that begins with @first_line."""
    lines = (frontends.SCRIPTS / hook).read_text().splitlines()
    start = lines.index(f"#   {first_line}")
    end = next(number for number in range(start, len(lines)) if not lines[number].startswith("#   "))
    return "".join(line[4:] + "\n" for line in lines[start:end])
