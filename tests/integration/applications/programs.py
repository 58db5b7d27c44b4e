"""Builds and starts the applications, and reads their output."""
import functools
import os
import pathlib
import subprocess
import sys

from applications.pages import POOLED, block, configuration
from lab.controllers import ROOT
from lab.installation import PASSWORD
from lab.waits import NotYet, wait_for

SOURCES = pathlib.Path(__file__).parent
WORKERS = (0, 1)
BURST = 30
PAUSE_MS = 400
STREAK = 3  # More requests than a pool has connections, so that a broken one which stays in it is noticed.
JAVA = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]
JARS = ":".join(f"/usr/share/java/{name}.jar" for name in ("postgresql", "HikariCP", "slf4j-api", "slf4j-nop"))
GO = {"GO111MODULE": "off", "GOPATH": "/usr/share/gocode", "GOCACHE": "/var/cache/pgregent/go"}


@functools.cache
def node_path():
    modules = subprocess.run([ROOT / "tools/node-pg"], stdout=subprocess.PIPE, text=True, check=True).stdout.strip()
    return f"{modules}:/usr/share/nodejs"


def write(path, *parts):
    path.write_text("\n".join(parts) + "\n")
    return path


def build(directory, route):
    """The command of each application, by name. Its files go into the new @directory."""
    directory.mkdir()
    go = write(directory / "main.go", (SOURCES / "go_app.go").read_text(), block("Go"),
               configuration("pgx", route), configuration("lib/pq", route))
    subprocess.run(["go", "build", "-ldflags=-s -w", go], cwd=directory, env={**os.environ, **GO}, check=True)
    engine = write(directory / "engine.py", block("Unnamed statements for SQLAlchemy", POOLED),
                   configuration("SQLAlchemy with asyncpg", route))
    return {
        "django": [sys.executable, SOURCES / "django_app.py",
                   write(directory / "settings.py", configuration("Django", route))],
        "rails": ["ruby", "-r", write(directory / "initializer.rb", block("Rails", number=1)), SOURCES / "rails_app.rb",
                  write(directory / "database.yml", configuration("Rails", route))],
        "sqlalchemy": [sys.executable, SOURCES / "sqlalchemy_app.py", engine],
        "pq": [directory / "main", "pq"],
        "pgx": [directory / "main", "pgx"],
        "hikari": [*JAVA, "-cp", JARS, SOURCES / "HikariApp.java",
                   write(directory / "hikari.properties", configuration("JDBC", route))],
        "node": ["env", f"NODE_PATH={node_path()}", "node",
                 write(directory / "app.js", configuration("Node.js", route), (SOURCES / "node_app.js").read_text())],
    }


class Application:
    """A running one. Its table has its @name."""

    def __init__(self, host, name, command):
        self.name, self._log = name, host.directory / f"{name}.log"
        self._process = host.start(command, name, env={
            "PGPASSWORD": PASSWORD, "TABLE": name, "BURST": str(BURST), "PAUSE_MS": str(PAUSE_MS)})

    def lines(self, *beginnings):
        assert self._process.poll() is None, f"{self.name} has ended:\n{self._log.read_text()[-3000:]}"
        return [line for line in self._log.read_text().split("\n")[:-1] if line.startswith(beginnings)]

    def outcomes(self, worker):
        return self.lines(f"ok {worker} ", f"wrong {worker} ", f"error {worker} ")

    def acknowledged(self):
        return {int(line.split()[1]) for line in self.lines("wrote ")}


def wait_served(applications, *machines):
    """Until each worker has made STREAK new requests in a row that one of @machines has served."""
    before = {(each, worker): len(each.outcomes(worker)) for each in applications for worker in WORKERS}

    def look():
        behind = {}
        for (application, worker), count in before.items():
            new = application.outcomes(worker)[count:]
            if len(new) < STREAK or set(new[-STREAK:]) - {f"ok {worker} {machine.address}" for machine in machines}:
                behind[application.name, worker] = new[-STREAK:]
        if behind:
            raise NotYet(behind)
        return True

    wait_for(look, f"{' or '.join(machine.name for machine in machines)} serves all applications", every=0.3)
