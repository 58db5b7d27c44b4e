"""The two ways to act on a node, ssh-node and pgregent-agent, behind one function. A test stands in for the controller.

A module that imports `fixture_way` runs each test both ways, unless it is marked `ssh_only` or `agent_only`. In CI
the run with ssh-node is on request, unless the test is marked `both_in_ci` or `ssh_only_in_ci`.
"""
import json
import socket
import ssl
import subprocess

import pytest

from lab import agents, postgres
from lab.controllers import node_hooks
from runner import run

SSH_ON_REQUEST = pytest.param("ssh-node", marks=pytest.mark.on_request)
ssh_only = pytest.mark.parametrize("way", [SSH_ON_REQUEST], indirect=True)
ssh_only_in_ci = pytest.mark.parametrize("way", ["ssh-node"], indirect=True)
both_in_ci = pytest.mark.parametrize("way", ["ssh-node", "agent"], indirect=True)
agent_only = pytest.mark.parametrize("way", ["agent"], indirect=True)

current = {"way": "ssh-node", "agents": {}}


@pytest.fixture(name="way", params=[SSH_ON_REQUEST, "agent"], autouse=True)
def fixture_way(request):
    current.update(way=request.param, agents={})
    yield request.param
    current.update(way="ssh-node", agents={})


def is_agent():
    return current["way"] == "agent"


def make_group(directory, group):
    """A CA with a controller's and an operator's certificate. `tls init` itself would draw the group's id."""
    if not directory.exists():
        directory.mkdir()
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                        "-keyout", "ca.key", "-out", "ca.crt", "-subj", f"/O={group}/CN=CA"],
                       cwd=directory, check=True, capture_output=True)
        subprocess.run([agents.BUILD / "cli/pgregent", "tls", "init", directory, "--controllers", "c1=10.0.0.11",
                        "--agents", "main/pg1,main/pg2,main/pg3"], check=True, capture_output=True)
    return directory


def certificates(lab):
    return make_group(lab.directory / "group", "lab")


def agent_of(server):
    """It is started by the first request."""
    if server.name not in current["agents"]:
        current["agents"][server.name] = agents.Agent(server, certificates(server.host.lab), health={})
    return current["agents"][server.name]


def work_directory(server):
    return server.data / "pgsql_tmp.pgregent" if is_agent() else server.data.with_name("data.pgregent")


def is_unstartable(server):
    started = subprocess.run([postgres.program("postgres"), "-D", server.data, "-p", "1"], user="postgres",
                             group="postgres", extra_groups=[], cwd="/", capture_output=True, timeout=60, check=False)
    return started.returncode != 0 and not (server.data / "PG_VERSION").exists()


class Connection:
    """To the agent of @server, from @host, with the certificate @caller."""

    def __init__(self, host, server, caller=None, protocol="pgregent-agent/1"):
        group = certificates(host.lab)
        caller = caller or group / "c1"
        context = ssl.create_default_context(cafile=group / "ca.crt")
        context.load_cert_chain(f"{caller}.crt", f"{caller}.key")
        context.set_alpn_protocols([protocol])
        with host.network():
            plain = socket.create_connection((server.address, agents.PORT), timeout=120)
        self.socket = context.wrap_socket(plain, server_hostname=f"{server.name}.main.pgregent-agent")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.socket.close()

    def send(self, request):
        self.socket.sendall(json.dumps(request).encode() + b"\n")

    def answer(self):
        """None if the agent closes the connection instead."""
        with self.socket.makefile("rb") as lines:
            return json.loads(lines.readline() or "null")


def hook_variables(server, epoch, primary, variables):
    lab = server.host.lab
    return {"PGREGENT_NODE_NAME": server.name, "PGREGENT_NODE_HOST": server.address,
            "PGREGENT_NODE_DATA_DIR": server.data, "PGREGENT_NODE_BIN_DIR": postgres.programs(),
            "PGREGENT_PRIMARY_CONNINFO": postgres.standby_source(lab, primary, f"{server.name}_e{epoch}"),
            "PGREGENT_STAMP": f"lab/main/{server.name}/e{epoch}/r1",
            "PGREGENT_REWIND_USER": "rewinder", "PGREGENT_REWIND_PASSFILE": postgres.passfile(lab), **variables}


def compose_request(server, event, epoch, primary, **variables):
    """What the controller sends to an agent where it would give a hook these variables."""
    given = {name.removeprefix("PGREGENT_").lower(): str(value)
             for name, value in hook_variables(server, epoch, primary, variables).items()}
    rules = [map(int, pair.split("=")) for pair in given.get("timeline_rules", "").split()]
    return {"verb": event, "cluster": "main", "node": server.name, "epoch": epoch, "stamp": given["stamp"],
            "system_identifier": given.get("system_identifier", "0"),
            "timeout_ms": int(given.get("deadline_ms", 60000)),
            "arguments": {
                "host": given["node_host"], "port": int(given.get("node_port", 5432)),
                "primary": {"name": primary.name, "host": primary.address, "port": 5432},
                "timeline_rules": [{"timeline": timeline, "rule": rule} for timeline, rule in rules],
                "switchover_deadline_ms": int(given.get("switchover_deadline_ms", 0)),
                "asynchronous": bool(given.get("asynchronous")), "disown_wal": True,
                "listed": bool(given.get("listed")),
                **{key: given.get(key, "")
                   for key in ("primary_conninfo", "primary_route", "rewind_user", "rewind_passfile")}}}


def prepare_agent(server, **variables):
    """Runs it with the agent.yaml that corresponds to these host_ops."""
    agent = agent_of(server)
    settings = {"data_dir": str(variables.get("PGREGENT_NODE_DATA_DIR", server.data)),
                "bin_dir": str(variables.get("PGREGENT_NODE_BIN_DIR", postgres.programs())),
                "service": variables.get("PGREGENT_NODE_SERVICE", "")}
    environment = {"PATH": variables["PATH"]} if "PATH" in variables else {}
    is_running = agent.process is not None and agent.process.poll() is None
    if is_running and environment != agent.environment:
        agent.stop()
        is_running = False
    is_changed = settings != agent.config["postgres"]
    agent.config["postgres"], agent.environment = settings, environment
    if not is_running:
        agent.start()
    elif is_changed:
        agent.reload()
    return agent


def act(server, event, epoch, primary, host=None, **variables):
    """Has @event carried out on @server, from the host of the new primary or from @host. Returns the exit code."""
    host = host or primary.host
    if not is_agent():
        return run(host, node_hooks(host.lab)[0], event, epoch, primary,
                   **hook_variables(server, epoch, primary, variables))
    prepare_agent(server, **variables)
    try:
        with Connection(host, server) as connection:
            connection.send(compose_request(server, event, epoch, primary, **variables))
            answer = connection.answer()
    except (ConnectionError, ssl.SSLEOFError):
        answer = None
    if answer:
        assert ("problem" in answer) == (answer["code"] != 0 or f"warning: {server.name}: " in answer["output"]), answer
    answer = answer or {"code": 1, "output": "the connection was lost"}
    code = f" [{answer['problem']['reason_code']}]" if "problem" in answer else ""
    print(f"{event} e{epoch}: {answer['code']}{code} {answer['output']}")  # Shown when a test fails.
    return answer["code"]
