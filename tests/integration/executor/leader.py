"""The executor on real servers, with a test in the core's place: what a command leaves behind, and what it refuses.

Each test starts from a running cluster: pg1 is the primary, pg2 and pg3 follow it.
"""
import itertools
import json
import subprocess

from lab import postgres
from lab.controllers import BUILD

DRIVER = BUILD / "tests/integration/executor_driver"
PG1, PG2, PG3 = range(3)


class Leader:
    """A controller that believes that it leads. Gives commands, and waits for their results."""

    def __init__(self, servers, term=1, hooks=(), group="group"):
        self.servers, self.term = servers, term
        lab = servers[0].host.lab
        name = f"c{len(lab.hosts)}"
        host = lab.host(name, f"10.0.0.{len(lab.hosts)}")
        with host.network():
            self.process = subprocess.Popen([DRIVER, group, name, postgres.passfile(lab), *hooks], text=True,
                                            stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.numbers, self.answers = itertools.count(1), {}
        self.record = {
            "settings": {"cluster": "main", "login_user": "pgregent", "login_dbname": "postgres", "acks": 1,
                         "replication_user": "replicator", "replication_passfile": str(postgres.passfile(lab))},
            "nodes": [{"spec": {"name": server.name, "host": server.address, "port": postgres.PORT, "sync": True}}
                      for server in servers],
            "system_identifier": servers[0].value("SELECT system_identifier FROM pg_control_system()"),
            "timeline": 9}  # As if all before had been recorded.

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.stdin.close()
        assert self.process.wait(60) == 0

    def send(self, order):
        self.process.stdin.write(json.dumps({"term": self.term, **order}) + "\n")
        self.process.stdin.flush()

    def receive(self):
        line = self.process.stdout.readline()
        assert line, f"the driver ended: {self.process.wait()}"
        return json.loads(line)

    def start(self, kind, node=None, epoch=1, rule_number=None, **more):
        """@more are members of struct command. Returns what result() takes."""
        number = next(self.numbers)
        command = {"id": number, "kind": kind, "epoch": epoch, "rule_number": rule_number or epoch,
                   "deadline_ms": 60000, **({} if node is None else {"node": node}), **more}
        self.send({"record": self.record, "command": command})
        return number

    def result(self, number):
        while number not in self.answers:
            answer = self.receive()
            print(answer)  # Shown when a test fails.
            self.answers[answer["id"]] = answer
        return self.answers[number]

    def run(self, *arguments, **more):
        return self.result(self.start(*arguments, **more))

    def do(self, *arguments, **more):
        """A command that has to end well. Returns struct result."""
        answer = self.run(*arguments, **more)
        assert answer["code"] == "OK", answer
        return answer["result"]

    def freeze(self, *nodes, epoch=1):
        """At the same time, as the core does. Returns their positions."""
        numbers = [self.start("freeze", node, epoch=epoch) for node in nodes]
        results = [self.result(number) for number in numbers]
        assert [result["code"] for result in results] == ["OK"] * len(nodes), results
        for node, result in zip(nodes, results):
            self.record["nodes"][node]["frozen"] = result["result"]["position"]
        return [result["result"]["position"] for result in results]

    def freeze_for(self, candidate, follower, epoch=1):
        """Both, and the one that is to be promoted holds all that the other does."""
        here, there = self.freeze(candidate, follower, epoch=epoch)
        if number_of(here) < number_of(there):  # The primary has written something between the two.
            self.do("forward", candidate, epoch=epoch, upstream=follower, position=there)

    def fail_over(self, candidate, follower, epoch=1):
        """From the freeze to a proven rule, with the one standby that is left. Returns its result."""
        self.freeze_for(candidate, follower, epoch=epoch)
        new = rule(candidate, [follower], number=epoch + 1, epoch=epoch)
        for kind, more in (("install", {"rule": new}), ("promote", {})):
            self.do(kind, candidate, epoch=epoch, rule_number=epoch + 1, **more)
        self.do("follow", follower, epoch=epoch, rule_number=epoch + 1, upstream=candidate)
        return self.do("prove", candidate, epoch=epoch, rule_number=epoch + 1, rule=new)

    def findings(self):
        """All, also those without a level, which are "ok"."""
        self.send({"check": {"settings": self.record["settings"],
                             "nodes": [node["spec"] for node in self.record["nodes"]]}})
        return self.receive()["findings"]

    def check(self):
        """The findings that are not "ok". That Debian's archive has an old minor release is not the cluster's fault."""
        of_the_lab = ("max_prepared_transactions is above 0", "too few synchronous standbys")
        return [finding for finding in self.findings()
                if "level" in finding and finding.get("mend") != "Install the latest minor release."
                and not any(words in finding["what"] for words in of_the_lab)]


def number_of(position):
    """An LSN as bytes since the beginning."""
    high, low = position["lsn"].split("/")
    return int(high, 16) << 32 | int(low, 16)


def rule(primary, names, number=1, epoch=1, acks=1):
    return {"number": number, "epoch": epoch, "primary": primary, "method": "any", "acks": acks, "names": names}
