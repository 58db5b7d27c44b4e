"""pgregent-agent on the servers' hosts.

    group = Controllers(lab, **agents.CONTROLLER_KEYS)       # instead of hooks=node_hooks(lab)
    fleet = agents.start(servers, group.tls)
    fleet["pg1"].kill()

The agent, its workers and the servers that it starts run as the servers' user.
"""
import contextlib
import os
import pathlib
import shutil
import signal
import subprocess
from typing import Any, Iterable, Optional

import yaml

from lab import hosts, postgres
from lab.hosts import wait_for

ROOT = pathlib.Path(__file__).resolve().parents[2]
BUILD = pathlib.Path(os.environ.get("PGREGENT_BUILD", ROOT / "build")).resolve()
PORT, HEALTH_PORT = hosts.port(7433), hosts.port(8008)
CLUSTER = "main"
CONTROLLER_KEYS = {"agents": {"enabled": True, "timeout": "5min"}}  # For pgregent.yaml.
HOST_OPS = {} if PORT == 7433 else {"agent_port": PORT}  # For a node of the specification.
# With the default quarantine of 256 MB, a test is over before a process stops asking the kernel for new pages.
SANITIZERS = {"ASAN_OPTIONS": "exitcode=99:quarantine_size_mb=16",
              "UBSAN_OPTIONS": "halt_on_error=1:print_stacktrace=1:exitcode=99"}


def install(lab: hosts.Lab) -> pathlib.Path:
    """A copy of the program, because the servers' user may not be able to enter the checkout."""
    program: pathlib.Path = lab.directory / "pgregent-agent"
    if not program.exists():
        shutil.copy(BUILD / "agent/pgregent-agent", program)
        with contextlib.suppress(FileNotFoundError):  # The demo does without.
            shutil.copy(BUILD / "agent/rewind_filter.so", lab.directory)
            shutil.copy(BUILD / "agent/pgregent_nocancel.so", lab.directory)
    return program


def gate(host: hosts.Host) -> list[Any]:
    """What PgBouncer's unit runs before it starts. It lets PgBouncer pass while the host has no agent.yaml."""
    return [install(host.lab), "--config", host.directory / "agent/agent.yaml", "--await-route"]


def issue(tls: pathlib.Path, nodes: Iterable[str], cluster: str = CLUSTER) -> None:
    """The certificates that are missing in @tls, which has the group's CA."""
    missing = [f"{cluster}/{node}" for node in nodes if not (tls / f"{cluster}.{node}.crt").exists()]
    if missing:
        subprocess.run([BUILD / "cli/pgregent", "tls", "init", tls, "--agents", ",".join(missing)], check=True,
                       stdout=subprocess.DEVNULL)


class Agent:
    """The agent of one server. Without @restarts, a server that a test kills stays down. @settings: further keys of
    agent.yaml."""

    def __init__(self, server: postgres.Postgres, tls: pathlib.Path, cluster: str = CLUSTER, restarts: bool = True,
                 **settings: Any) -> None:
        self.server, self.host, self.name = server, server.host, server.name
        self.directory = self.host.directory / "agent"
        self.state = self.host.storage / "agent-state"
        self.program = install(self.host.lab)
        self.environment: dict[str, str] = {}
        self.process: Any = None
        self._starts = 0
        self.config: dict[str, Any] = {  # As in agent.yaml; read at each start.
            "cluster": cluster, "node": self.name, "listen": f"{self.host.address}:{PORT}",
            "state_dir": str(self.state), "run_dir": str(self.directory / "run"),
            "postgres": {"data_dir": str(server.data), "bin_dir": str(postgres.programs()), "restart": restarts},
            "health": {"listen": f"{self.host.address}:{HEALTH_PORT}", "tls": False, "dsn": "user=postgres"},
            "tls": {"ca": "ca.crt", "cert": "agent.crt", "key": "agent.key"}, "log": {"level": "debug"}, **settings}
        (self.directory / "run").mkdir(parents=True, exist_ok=True)
        postgres.give(self.directory / "run")
        self.install_certificates(tls)
        self.host.lab.last_checks.append(self.look_back)

    def install_certificates(self, tls: pathlib.Path) -> None:
        """They apply from the next start or reload."""
        cluster = self.config["cluster"]
        issue(tls, [self.name], cluster)
        for source, target in (("ca.crt", "ca.crt"), (f"{cluster}.{self.name}.crt", "agent.crt"),
                               (f"{cluster}.{self.name}.key", "agent.key")):
            postgres.give(shutil.copy(tls / source, self.directory / target))

    @property
    def log(self) -> str:
        """What it and its workers have said since the lab was made."""
        path = self.host.directory / "agent.log"
        return str(path.read_text(errors="replace")) if path.exists() else ""

    def configure(self) -> pathlib.Path:
        path: pathlib.Path = self.directory / "agent.yaml"
        path.write_text(yaml.safe_dump(self.config, sort_keys=False))
        return path

    def start(self, failpoint: Optional[str] = None, wait: bool = True) -> None:
        """@failpoint as in PGREGENT_FAILPOINT. It is met by a worker; `crash` kills only that."""
        environment = {**SANITIZERS, **self.environment, **({"PGREGENT_FAILPOINT": failpoint} if failpoint else {})}
        self._starts = self.log.count(" agent.started ")
        self.process = self.host.start([self.program, "--config", self.configure()], log="agent", user=postgres.USER,
                                       env=environment)
        if wait:
            self.wait_ready()

    def boot(self) -> None:
        """Starts it with an empty run_dir."""
        for path in (self.directory / "run").iterdir():
            path.unlink()
        self.start()

    def wait_ready(self) -> None:
        wait_for(lambda: self.log.count(" agent.started ") > self._starts or self.process.poll() is not None,
                 f"the agent of {self.name} starts")
        if self.process.poll() is not None:
            raise RuntimeError(f"the agent of {self.name} did not start: {self.log[-1000:]}")

    def reload(self) -> None:
        before = self.log.count(" config.reloaded ")
        self.configure()
        self.process.send_signal(signal.SIGHUP)
        wait_for(lambda: self.log.count(" config.reloaded ") > before, f"the agent of {self.name} reloads")

    def workers(self) -> list[int]:
        """Also those of an earlier agent process."""
        found = []
        for pid in self.host.pids():
            with contextlib.suppress(OSError):
                if pathlib.Path(f"/proc/{pid}/cmdline").read_bytes() == b"pgregent-agent\0--worker\0":
                    found.append(pid)
        return found

    def kill(self, workers: bool = True) -> None:
        """SIGKILL for the agent, and with @workers for the operations that would outlive it."""
        self.process.kill()
        self.process.wait()
        for pid in self.workers() if workers else []:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        wait_for(lambda: not workers or not self.workers(), f"the workers of {self.name} are gone")

    def stop(self) -> None:
        """As systemd does: SIGTERM for the agent alone."""
        self.process.terminate()
        self.process.wait(60)
        self.look_back()

    def look_back(self) -> None:
        """An error if the agent or a worker has ever crashed."""
        log = self.log
        if any(words in log for words in ("Sanitizer", "runtime error:", "Assertion")):
            raise RuntimeError(f"the agent of {self.name} crashed: {log[-4000:]}")


def start(servers: Iterable[postgres.Postgres], tls: pathlib.Path, **settings: Any) -> dict[str, Agent]:
    """A running agent for each server, by its name."""
    servers = list(servers)
    issue(tls, [server.name for server in servers], settings.get("cluster", CLUSTER))
    fleet = {server.name: Agent(server, tls, **settings) for server in servers}
    for agent in fleet.values():
        agent.start(wait=False)
    for agent in fleet.values():
        agent.wait_ready()
    return fleet
