"""Compares what `pgregent status` says on every host, each second, with what clients and servers do.

    with Oracle(site) as oracle:
        endure(site, oracle.timed(event), machine)
        assert oracle.faults() == []

The truth comes from an Observer, and from a client on each route that keeps its connection and one that does not.
Hints that name a command which only looks are tried as they appear. The others are collected in `changing_hints`.
"""
import contextlib
import dataclasses
import itertools
import json
import re
import threading
import time

from lab.client import Client, Visitor
from lab.observer import Observer
from lab.waits import NotYet, wait_for

LIMIT_S = 10  # For a disagreement, and for a warning after its cause.
STALL_S = 5  # A client without an acknowledgement for so long cannot write. A dead host in its list costs it 2 s.
LOOKS = re.compile(r"pgregent (status|explain|check|history|controller list|config diff|hooks \w+$|.* --dry-run)")
REFUSED = (2, 3)  # Exit codes.


@dataclasses.dataclass
class Moment:
    """An answer of `status`, and the servers at that time."""

    time: float
    host: str
    status: dict
    is_unprotected: bool  # A server that gets commits waits for no standby.
    has_standby: bool
    is_whole: bool  # All standbys stream, and the units of this host are active.

    def says(self, verdict):
        return self.status["verdicts"][verdict]["state"]

    @property
    def has_leader(self):
        return self.status["leader"] is not None


def commands_in(hint):
    return re.findall(r'"(pgregent [^"]*)"', hint or "")


def find_stalls(client):
    ends = [each.end for each in client.operations() if each.kind == "ok"] + [time.monotonic()]
    return [(earlier, later) for earlier, later in itertools.pairwise(ends) if later - earlier > STALL_S]


class Oracle:
    """@observer: one that runs already. @tolerated: the codes of problems whose cause is the profile itself."""

    def __init__(self, site, observer=None, tolerated=()):
        self.site, self.tolerated = site, set(tolerated)
        self.changing_hints = set()  # Pairs of a reason code and a command.
        self._stack = contextlib.ExitStack()
        self._observer = observer or self._stack.enter_context(Observer(site.machines, site.wait_healthy()))
        self._clients = {f"{route} {kind.__name__.lower()}": site.client(direct=route == "direct", kind=kind)
                         for route in ("direct", "pooled") for kind in (Client, Visitor)}
        self._moments, self._tried, self._refusals, self._trials = [], set(), [], []
        self._since = self._cause_ended = time.monotonic()
        self._ended, self._reading = threading.Event(), threading.Lock()

    def __enter__(self):
        for machine in self.site.machines:
            thread = threading.Thread(target=self._watch, args=(machine,), daemon=True)
            thread.start()
            self._stack.callback(thread.join)
        return self

    def __exit__(self, *_):
        self._ended.set()
        self._stack.close()
        for client in self._clients.values():
            client.stop()

    def timed(self, event):
        """The same event, which notes when its cause ends."""
        @contextlib.contextmanager
        def happen(site, machine):
            cause = event.happen(site, machine)
            self._cause_ended = time.monotonic()
            with cause if isinstance(cause, contextlib.AbstractContextManager) else contextlib.nullcontext():
                yield
            if isinstance(cause, contextlib.AbstractContextManager):
                self._cause_ended = time.monotonic()

        return dataclasses.replace(event, happen=happen)

    def _watch(self, machine):
        units = " ".join(self.site.units(machine))
        while not self._ended.wait(1 - time.monotonic() % 1):
            try:
                lines = machine.run(f"timeout 20 pgregent status main --output json; systemctl is-active {units}",
                                    expect=None)
                status, end = json.JSONDecoder().raw_decode(lines)
            except Exception:  # The host is off or goes down, or no controller answers it.
                continue
            if "verdicts" in status:
                self._note(machine, status, set(lines[end:].split()) == {"active"})

    def _note(self, machine, status, are_units_active):
        samples = {each: self._observer.latest(each) for each in self.site.machines}
        with self._reading:
            written = {client.operations()[-1].server for client in self._clients.values()}
        try:
            is_streaming = bool(self._observer.find_streaming())
        except NotYet:
            is_streaming = False
        self._moments.append(Moment(
            time.monotonic(), machine.name, status,
            any(it.is_primary and not it.is_synchronous and each.address in written for each, it in samples.items()),
            any(it.upstream for it in samples.values()), is_streaming and are_units_active))
        for problem in filter(None, (*status["problems"], status["failover_ready"]["problem"])):
            for command in commands_in(problem["hint"]):
                if not LOOKS.match(command):
                    self.changing_hints.add((problem["reason_code"], command))
                elif (key := (problem["reason_code"], command)) not in self._tried:
                    self._tried.add(key)
                    self._trials.append(threading.Thread(target=self._try, args=(machine, *key), daemon=True))
                    self._trials[-1].start()

    def _try(self, machine, code, command):
        with contextlib.suppress(Exception):  # The host has gone down meanwhile.
            *output, exit_code = machine.run(f"timeout 15 {command}; echo $?", expect=None).splitlines()
            # `check` has the same exit code for what it finds.
            if int(exit_code) in REFUSED and not any(re.search(r"\d+ errors?\b", line) for line in output):
                self._refusals.append(f"the hint of {code} is refused: {command}: {output}")

    def _whole_since(self):
        """From when nothing has been wrong with the installation."""
        broken = [each.time for each in self._moments[:] if not each.is_whole]
        return max(self._cause_ended, self._since, *broken[-1:])

    def _objections(self, moment, stalls, whole_since):
        failing = [name for name, some in stalls.items() if any(start < moment.time < end for start, end in some)]
        writes = moment.says("writes")
        if writes == "yes" and failing:
            yield "writes: yes, while clients fail", failing
        if writes != "yes" and not failing and (moment.has_leader or writes != "unknown"):
            yield "writes: not yes, while all clients write", moment.status["verdicts"]["writes"]
        if writes == "no" and not {"direct visitor", "pooled visitor"} <= set(failing) and failing:
            yield "writes: no, while new clients write", failing
        if moment.says("protection") in ("yes", "partly") and moment.is_unprotected:
            yield "protected, while commits wait for no standby", moment.status["writes"]
        if moment.says("failover") in ("yes", "partly") and not moment.has_standby and not failing:
            yield "can fail over, while no standby streams", moment.status["failover_ready"]
        if moment.time > whole_since:
            problems = [it for it in moment.status["problems"] if it["level"] != "notice"]
            for problem in problems:
                if problem["reason_code"] not in self.tolerated:
                    yield f"{problem['reason_code']} outlasts its cause", problem
            if not problems and {moment.says("protection"), moment.says("failover")} != {"yes"}:
                yield "a sound cluster has a bad verdict", moment.status["verdicts"]

    def faults(self):
        """In words, since the last call. First waits until the installation has been sound for long enough to tell."""
        wait_for(lambda: time.monotonic() - self._whole_since() > LIMIT_S + 3, "a sound installation",
                 self.site.patience_s, every=0.2)
        for trial in self._trials:
            trial.join()
        with self._reading:
            stalls = {name: find_stalls(client) for name, client in self._clients.items()}
        moments, whole_since = [each for each in self._moments[:] if each.time > self._since], self._whole_since()
        faults = {}
        for host in {each.host for each in moments}:
            began = {}
            for moment in (each for each in moments if each.host == host):
                objections = dict(self._objections(moment, stalls, whole_since))
                began = {what: began.get(what, moment.time) for what in objections}
                for what, evidence in objections.items():
                    if (lasted_s := moment.time - began[what]) > LIMIT_S:
                        faults[what] = f"{what}, for {lasted_s:.0f} s on {host}: {evidence}"
        answered = sorted(each.time for each in moments if each.has_leader)
        silence_s = max(later - earlier for earlier, later in itertools.pairwise([self._since, *answered]))
        if silence_s > LIMIT_S:
            faults["silence"] = f"no host had the leader's answer for {silence_s:.0f} s"
        self._since, self._moments, refusals, self._refusals = time.monotonic(), [], self._refusals, []
        self._tried.clear()
        return [*faults.values(), *refusals]
