"""The group of pgregentd, each on a host of its own, and the command line that asks it.

    group = Controllers(lab, hooks=[pooler.hook()], agents=True)      # or ssh-node: hooks=[…, *node_hooks(lab)]
    group.start()
    group.apply(pg1, pg2, pg3, durability={"on_shortage": "block"})
    group.cli("switchover", "main", "--to", "pg2")
    group.leader().host.pause()
    group.agents["pg1"].kill()

The programs come from build/, or from PGREGENT_BUILD.
"""
import functools
import json
import os
import pathlib
import re
import signal
import subprocess

import yaml

from lab import agents as node_agents, loopback, postgres
from lab.frontends import SCRIPTS
from lab.polling import Poller
from lab.waits import Crashed, NotYet, reject_crash, wait_for

ROOT = pathlib.Path(__file__).resolve().parents[2]
BUILD = pathlib.Path(os.environ.get("PGREGENT_BUILD", ROOT / "build")).resolve()
PEER_PORT, API_PORT = loopback.port(7431), loopback.port(7432)
SANITIZERS = node_agents.SANITIZERS
SANITIZED_RAFT = {"raft": {"election_timeout": "2s"}}  # See has_sanitizers().
CLUSTER = "main"
# A controller whose disk fails (docs/lost-controllers.md) or that can open no file has to end, and says so last.
LACKS_RESOURCES = (r" raft\.disk_failed | descriptors\.exhausted "
                   r"| daemon\.refused .*(No space left on device|Input/output error)")


class Refused(AssertionError):
    """The command line's exit code 3: a precondition is missing, and nothing was changed."""


class OutcomeUnknown(NotYet):
    """The command line's exit code 4: no leader has answered."""


def expect_exit_code(done, expect):
    """Of a run of the command line. The exception tells a wait why it differs."""
    command = " ".join(["pgregent", *done.args[1:]])
    reject_crash(command, done.returncode, done.stderr)
    if done.returncode != expect:
        failure = {3: Refused, 4: OutcomeUnknown}.get(done.returncode, AssertionError)
        raise failure(f"{command}: exit code {done.returncode}, not {expect}: {done.stdout}{done.stderr}")


@functools.cache
def has_sanitizers():
    """Whether the programs are so slow that a busy machine would keep them from having a leader."""
    return b"__asan_init" in (BUILD / "controller/pgregentd").read_bytes()


@functools.cache
def has_failpoints():
    return b"PGREGENT_FAILPOINT" in (BUILD / "controller/pgregentd").read_bytes()


def node_hooks(lab):
    """The shipped script that stops, starts, rewinds and clones servers."""
    command, env = str(SCRIPTS / "ssh-node"), {"HOOK_SSH": lab.ssh}
    return [{"name": name, "command": command, "events": events, "timeout": "5min", "env": env}
            for name, events in [("server", ["demote", "start"]), ("rejoin", ["rejoin"]), ("reclone", ["reclone"])]]


class Controller:
    """One daemon."""

    def __init__(self, host, config, keeps_journal=True):
        self.host, self.name = host, config["name"]
        self.program, self.user = BUILD / "controller/pgregentd", "root"
        self.environment = {}
        self.config = config  # As in pgregent.yaml; read at each start.
        self.journal = host.directory / "journal" if keeps_journal and os.environ.get("PGREGENT_JOURNAL") != "0" else None
        self.process = None
        self.crashes = []  # How processes of it ended that should not have.
        self._looked_at = None
        self._replayed_bytes = None
        host.lab.last_checks.append(self.replay)

    @property
    def log(self):
        """What it has said since the lab was made."""
        return (self.host.directory / "pgregentd.log").read_text(errors="replace")

    @property
    def term(self):
        """In which it leads, as it has said last; None where it does not."""
        roles = re.findall(r" raft\.role leads=(\w+) term=(\d+)", self.log)
        return int(roles[-1][1]) if roles and roles[-1][0] == "yes" else None

    def bootstrap(self):
        """Once, before the first start."""
        done = self.host.run([self.program, "--config", self.configure(), "--bootstrap"], **loopback.as_user(self.user))
        if done.returncode != 0:
            raise RuntimeError(f"{self.name}: pgregentd --bootstrap: {done.returncode}: {done.stderr}")

    def configure(self):
        path = self.host.directory / "pgregent.yaml"
        path.write_text(yaml.safe_dump(self.config, sort_keys=False))
        return path

    def start(self, *options, failpoint=None):
        """@failpoint as in PGREGENT_FAILPOINT."""
        self.look_back()
        path = self.configure()
        environment = {**SANITIZERS, **self.environment, **({"PGREGENT_FAILPOINT": failpoint} if failpoint else {})}
        if self.journal:
            options = ["--journal", self.journal, *options]
        self.process = self.host.start(
            [self.program, "--config", path, *options], log="pgregentd", user=self.user, env=environment, own_clock=True)

    def look_back(self):
        """Note it where the last process ended otherwise than by our hand. That is also how a sanitizer speaks, and nobody may
        have been waiting for it."""
        if self.process in (None, self._looked_at):
            return
        self._looked_at = self.process
        code = self.process.wait()
        since_start = self.log.rpartition(" daemon.started ")[2]
        if code in (0, -signal.SIGKILL, -signal.SIGTERM) or (code == 1 and re.search(LACKS_RESOURCES, since_start)):
            return
        self.crashes.append(f"{self.name}: pgregentd ended with {code}: {self.host.directory}/pgregentd.log")

    def wait_refusal(self):
        """Why it does not start, where that is right."""
        wait_for(lambda: self.process.poll() is not None, f"{self.name} refuses to start")
        self._looked_at = self.process
        return re.findall(r"daemon\.refused (.*)", self.log)[-1]

    def kill(self):
        self.process.kill()
        self.process.wait()

    def stop(self, timeout=60):
        """SIGTERM. One that was started just now may not have got as far as to catch it, nor to do anything."""
        self.process.send_signal(signal.SIGTERM)
        self.process.wait(timeout)
        self.look_back()

    def replay(self):
        """Have the core decide everything once more that is in its journal. An error if it decides otherwise."""
        if self.journal is None or self.process is None:
            return
        written = self.journal.read_bytes() if self.journal.exists() else b""
        has_had_cluster = b'"event":' in written or " entry.applied " in self.log  # Then an empty journal is an error.
        if not has_had_cluster or len(written) == self._replayed_bytes:
            return
        self._replayed_bytes = len(written)
        done = subprocess.run([BUILD / "tests/sim/replay", self.journal], capture_output=True, text=True, timeout=600, check=False)
        if done.returncode != 0:
            raise RuntimeError(f"the core decides otherwise when it is asked again: {done.stdout[-2000:]}{done.stderr}")


class Controllers:
    """c1, c2, … and an operator, who has a host too."""

    def __init__(self, lab, count=3, hooks=(), keeps_journal=True, hosts=None, agents=False, **config):
        """@keeps_journal: for stop() to judge, or else the end of the lab; it costs half as much as all the rest. @config: further
        keys of pgregent.yaml. @hosts: where they run, instead of on hosts of their own. @agents: True gives each server of a
        specification an agent, and a list of servers starts theirs at once. A mapping is only the key of pgregent.yaml."""
        hosts = hosts or [lab.host(f"c{number}", f"10.0.0.{10 + number}") for number in range(1, count + 1)]
        self.lab = lab
        self.operator = lab.host("operator", "10.0.0.10")
        self.tls = lab.directory / "tls"
        self.hosts = hosts
        self.names = [f"c{number}" for number in range(1, len(hosts) + 1)]
        self._crashes = []  # Of the command line, in case that a caller has caught the exception.
        self._poller = Poller(self.operator, self.tls)
        lab.last_checks += [self._poller.close, self._report_crashes]
        self.make_certificates()
        self.agents = {}  # By the server's name.
        self.agent_settings = {}  # For those that start later.
        self.commits_in_other_site = False  # By what apply() was given last.
        self.uses_agents = bool(agents) and not isinstance(agents, dict)
        if agents:
            config.update(node_agents.CONTROLLER_KEYS if self.uses_agents else {"agents": agents})
        if self.uses_agents and agents is not True:
            self.start_agents(*agents)
        members = [{"name": name, "peer": f"{host.address}:{PEER_PORT}", "api": f"{host.address}:{API_PORT}"}
                   for name, host in zip(self.names, hosts)]
        raft = SANITIZED_RAFT if has_sanitizers() else {}
        self.members = [Controller(host, {
            "name": member["name"], "data_dir": str(host.storage / "record"),
            "peer": {"listen": member["peer"]}, "api": {"listen": member["api"]}, "controllers": members,
            "tls": {"ca": f"{self.tls}/ca.crt", "cert": f"{self.tls}/{member['name']}.crt",
                    "key": f"{self.tls}/{member['name']}.key"},
            "postgres": {"passfile": str(postgres.passfile(lab))}, "hooks": list(hooks), "log": {"level": "debug"},
            **({"site": host.site.name} if host.site else {}), **raft, **config,
        }, keeps_journal) for host, member in zip(hosts, members)]

    def make_certificates(self, *options):
        """Those that are missing; a new group's, when all are."""
        self.cli("tls", "init", self.tls, *options,
                 "--controllers", ",".join(f"{name}={host.address}" for name, host in zip(self.names, self.hosts)))

    def start_agents(self, *servers, **settings):
        """For those that have none yet. @settings: further keys of agent.yaml."""
        self.agents.update(node_agents.start([server for server in servers if server.name not in self.agents], self.tls,
                                             **{**self.agent_settings, **settings}))

    def __iter__(self):
        return iter(self.members)

    def __getitem__(self, name):
        return next(member for member in self.members if member.name == name)

    def start(self):
        """Form the group and wait for its leader."""
        for member in self.members:
            member.bootstrap()
            member.start()
        self.leader()

    def stop(self):
        """End all that still run, and have the core decide everything once more. An error if any of them has ever crashed."""
        for member in self.members:
            if member.process is not None and member.process.poll() is None:
                member.stop()
            member.look_back()
        crashes = [crash for member in self.members for crash in member.crashes]
        if crashes:
            raise RuntimeError("\n".join(crashes))
        self._report_crashes()
        for agent in self.agents.values():
            agent.look_back()
        for member in self.members:
            member.replay()

    def environment(self):
        endpoints = ",".join(member.config["api"]["listen"] for member in getattr(self, "members", []))
        return {"PGREGENT_ENDPOINTS": endpoints, "PGREGENT_CA": f"{self.tls}/ca.crt",
                "PGREGENT_CERT": f"{self.tls}/operator.crt", "PGREGENT_KEY": f"{self.tls}/operator.key"}

    def shell_command(self, *words):
        """The same as run(), for a person to type into a shell of this machine."""
        return " ".join([*self.operator.enter, "env", *(f"{name}={value}" for name, value in self.environment().items()),
                         str(BUILD / "cli/pgregent"), *words])

    def run(self, *words, timeout=120):
        """`pgregent WORDS` as the operator types it; its exit code and texts. A crash fails the test."""
        environment = {**os.environ, **SANITIZERS, "HOME": str(self.operator.directory), **self.environment()}
        done = self.operator.run([BUILD / "cli/pgregent", *words], env=environment, timeout=timeout)
        try:
            reject_crash(f"pgregent {' '.join(map(str, words))}", done.returncode, done.stderr)
        except Crashed as crash:
            self._crashes.append(crash)
            raise
        return done

    def _report_crashes(self):
        if self._crashes:
            raise self._crashes[0]

    def cli(self, *words, expect=0):
        """The same with `--output json`: what it answers, once the exit code is the expected one."""
        done = self.run("--output", "json", *words)
        expect_exit_code(done, expect)
        return json.loads(done.stdout) if done.stdout.strip() else None

    def ask(self, *words):
        """A question, which is asked again while the controllers have no leader: nobody knows then."""
        return wait_for(lambda: [self.cli(*words)], f"pgregent {' '.join(map(str, words))} answers", every=0.1)[0]

    def status(self):
        """The command line has the last word where a controller does not answer at once."""
        endpoints = [member.config["api"]["listen"] for member in self.members]
        return self._poller.get(endpoints, f"/v1/clusters/{CLUSTER}") or self.ask("status", CLUSTER)

    def reason(self):
        """What `explain` says that the leader waits for; empty if for nothing."""
        return self.ask("explain", CLUSTER)["reason"] or ""

    def is_whole(self, spares_impaired=False):
        """Nothing is being changed, every standby may acknowledge, and the primary may fail. @spares_impaired: a standby may be out
        of the synchronous set for that, which outlasts its cause. Under `durability.site: other`, those in the primary's site
        have to be out of it."""
        status = self.status()
        home = next((node["site"] for node in status["nodes"] if node["name"] == status["primary"]), None)

        def has_its_part(standby):
            if self.commits_in_other_site and standby["site"] == home:
                return not standby["sync"]
            return standby["sync"] or not status["rule"]["acks"] or (spares_impaired and standby["impaired"])

        return (status["phase"] == "steady" and status["failover_ready"]["ready"] and status["rule"]["in_force"] == 1 and
                all(node["role"] == "primary" or (node["streaming"] and has_its_part(node)) for node in status["nodes"]))

    def leader(self):
        """The controller that the others follow, as soon as there is one."""
        return self[wait_for(lambda: self.cli("controller", "list")["leader"], "a leader")]

    def transfer(self, member):
        """Make it the leader. One that was just started has to catch up first."""
        wait_for(lambda: self.leader() is member or not self.cli("controller", "transfer", member.name),
                 f"{member.name} leads", every=0.2, tolerates=(Refused,))

    def add(self, member):
        """One that was just started with an empty directory: it may not listen yet."""
        address = member.host.address
        wait_for(lambda: self.cli("controller", "add", member.name, "--peer", f"{address}:{PEER_PORT}",
                                  "--api", f"{address}:{API_PORT}"), f"{member.name} is added", tolerates=(Refused,))

    def node(self, server):
        """Its entry in a specification."""
        entry = {"name": server.name, "host": server.name if self.lab.names else server.address,
                 "host_ops": {"data_dir": str(server.data), "bin_dir": str(postgres.programs())}}
        if server.host.site:
            entry["site"] = server.host.site.name
        if server.name in self.agents:
            entry["host_ops"].update(node_agents.HOST_OPS)
        if loopback.IS_USED:
            entry.update(port=server.port, replication_host=server.replication_address, replication_port=server.port)
        return entry

    def specification(self, *servers, **settings):
        """@settings: further keys of the specification, and what they replace. Starts the agents that are missing."""
        if self.uses_agents:
            self.start_agents(*servers)
        return {"cluster": CLUSTER,
                "nodes": [self.node(server) for server in servers],
                "replication": {"user": "replicator", "passfile": str(postgres.passfile(self.lab))},
                "rewind": {"user": "rewinder", "passfile": str(postgres.passfile(self.lab))}, **settings}

    def apply(self, *servers, **settings):
        """Hand the servers over, and wait until their cluster could fail over."""
        self.commits_in_other_site = settings.get("durability", {}).get("site") == "other"
        path = self.operator.directory / "main.yaml"
        path.write_text(yaml.safe_dump(self.specification(*servers, **settings), sort_keys=False))
        # Refused: a server that was just started may not stream yet, and a recovery may still be open.
        wait_for(lambda: self.cli("apply", "-f", path) or True, "the specification is applied", every=0.5,
                 tolerates=(Refused,))
        wait_for(lambda: self.status()["failover_ready"]["ready"], "ready to fail over", timeout=120)
