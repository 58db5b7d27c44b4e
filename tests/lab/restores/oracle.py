"""Judges a restore: it gives exactly the data of its moment, or it fails with a cause and changes nothing.

A failure also needs an excuse: a fault, something in the history, or that `status` never offered the target.
"""
import collections
import contextlib
import dataclasses
import datetime
import json
import random
import subprocess
import time
from collections.abc import Iterator

from lab.restores.contents import Contents, describe_difference, list_copies, list_tablespace_files, read_contents
from lab.restores.faults import SEGMENT, Fault, choose_fault, is_backup_data, suffering
from lab.restores.history import UNARCHIVED, History, Moment
from lab.restores.targets import Target, aim_at
from lab.waits import reject_crash, wait_for

OUTAGE_S = 20  # Then the store returns, for a confirmation that waits for it.


class Violation(AssertionError):
    """pgregent has broken its promise. The cluster is still fit for further restores."""


def require(is_kept: object, complaint: str) -> None:
    if not is_kept:
        raise Violation(complaint)


@dataclasses.dataclass
class State:
    """What only a confirmed restore may change."""

    primary: str
    contents: dict[str, Contents]
    files: dict[str, set[str] | None]


def is_offered(backups: dict | None, moment: Moment) -> bool:
    ends = [(backups or {}).get(key) for key in ("restorable_from", "restorable_until")]
    return all(ends) and (datetime.datetime.fromisoformat(ends[0]) <= moment.time
                          <= datetime.datetime.fromisoformat(ends[1]))


class Oracle:
    """`outcomes` counts the restores by how they ended."""

    def __init__(self, history: History) -> None:
        self.history, self.site, self.log = history, history.site, history.log
        self.outcomes: collections.Counter[str] = collections.Counter()
        self.seconds = 0.0  # In which restores made their copies.
        self._faults: list[Fault] = []
        self._state: State | None = None

    def begin(self) -> None:
        """Call it when the history has changed."""
        self.site.wait_caught_up()
        self._state = self._read_state()

    def try_beside(self, target: Target, fault: Fault | None) -> None:
        with self._removing_copy():
            self._make_copy(target, fault, "--beside")

    def try_without_store(self, target: Target) -> None:
        with self._removing_copy(), self.history.store_down():
            self._judge(target, self._ask(f"{target.words} --beside"), "the store is down")

    def try_offer(self, chance: random.Random, target: Target) -> None:
        """With a file missing, what `backup list` offers must be restored. No listing reads a backup's data files."""
        names = [name for name in self.site.repository.files() if not is_backup_data(name)]
        self.history.wait_idle()
        with self._removing_copy(), self._suffering(choose_fault(names, target, chance, ("missing",))) as fault:
            listed = self._finish(self._start("backup list"))
            offered = [each for each in self.history.line if is_offered(listed, each) and not each.excuse]
            if not offered or listed["last"]["survey"]["problem"]:
                self.log("  backup list offers no moment")
                self._judge(target, self._ask(f"{target.words} --beside"), "a fault")
                return
            target = aim_at(self.history, chance.choice((offered[0], offered[-1], chance.choice(offered))), "time",
                            chance)
            self.log(f"  backup list offers {target.moment.name}")
            self._judge(target, self._ask(f"{target.words} --beside"), "",
                        f"backup list offers it while {fault}, from {listed['restorable_from']} "
                        f"to {listed['restorable_until']}")

    def replace(self, target: Target, fault: Fault | None, writes: bool = False, is_store_down: bool = False) -> bool:
        """Returns whether the cluster was restored. With @writes it commits between the copy and the confirmation."""
        history = self.history
        self.site.release()
        self.begin()
        with self._removing_copy():
            moment = self._make_copy(target, fault, "--force" * history.is_on_new_hosts)
            if not moment or not self._confirm(writes, is_store_down):
                return False
            former = self.site.status()["restore"]["former_timeline"]
            self._state = None
        assert history.is_on_new_hosts or former == history.timeline, f"the undo is said to be timeline {former}"
        self.site.wait_healthy(can_fail_over=True)
        for machine in self.site.machines:
            found = read_contents(machine)
            assert found == moment.contents, f"{machine.name} {describe_difference(found, moment.contents)}"
        history.continue_from(target.line[:target.line.index(moment) + 1])
        return True

    def _confirm(self, writes: bool, is_store_down: bool) -> bool:
        history = self.history
        with history.store_down() if is_store_down else contextlib.nullcontext():
            written = [history.write() for _ in range(2 * writes)]
            if writes:
                self._state.contents = dict.fromkeys(self._state.contents, written[-1].contents)
                self._state.files = dict.fromkeys(self._state.files)  # Unknown, since a table may have grown.
            self.log("  restore --confirm")
            command = self._start("restore --confirm --yes")
            with contextlib.suppress(subprocess.TimeoutExpired):
                command.wait(OUTAGE_S)
        answer = self._finish(command)
        if "state" in answer:
            for moment in written if is_store_down else ():
                moment.excuse = UNARCHIVED
            return True
        self._count_refusal(answer, "the store is down at the confirmation" * is_store_down)
        require(is_store_down, f"the confirmation is refused: {answer}")
        self.site.wait_caught_up()
        return False

    def _make_copy(self, target: Target, fault: Fault | None, options: str) -> Moment | None:
        words = f"{target.words} {options}"
        self._note_offers(self.history.wait_idle())
        if fault:
            if self._is_end_unknown(target, fault):
                target = dataclasses.replace(target, others=target.line)
            with self._suffering(fault):
                return self._judge(target, self._ask(words), "a fault")
        answer = self._ask(words)
        may_shun = any(each.discredits(target) for each in self._faults)
        if "state" not in answer and may_shun and "--backup" not in words and not self._find_excuse(target):
            self._judge(target, answer, "a backup may be shunned")
            answer = self._ask(f"{words} --backup {target.moment.backup.label}")
        return self._judge(target, answer, "" if "state" in answer else self._find_excuse(target))

    def _is_end_unknown(self, target: Target, fault: Fault) -> bool:
        """On new hosts, nothing tells that the last segment ever existed."""
        segments = [found[1] for name in self.site.repository.files("archive/") if (found := SEGMENT.search(name))]
        last = max(name for name in segments if int(name[:8], 16) <= self.history.timeline)
        return self.history.is_on_new_hosts and (target.form, fault.harm, fault.segment) == ("latest", "missing", last)

    def _note_offers(self, status: dict) -> None:
        for moment in self.history.line:
            moment.was_offered |= is_offered(status["backups"], moment)

    def _find_excuse(self, target: Target) -> str:
        history, moment = self.history, target.moment
        self._note_offers(self.site.status())
        if history.is_contested and (target.timeline == history.timeline or moment in history.since(history.archived)):
            return "a stranger has the timeline"
        is_due = moment.was_offered or moment not in history.line or target.form == "latest" or history.is_on_new_hosts
        return moment.excuse or ("" if is_due else "status has not offered it")

    def _judge(self, target: Target, answer: dict, excuse: str, claim: str = "nothing excuses that") -> Moment | None:
        """Returns the moment whose data the copy has, or None after a refusal."""
        if "state" not in answer:
            self._count_refusal(answer, excuse)
            self._wait_no_copy()
            require(excuse, f"{target.moment.name} is refused, and {claim}: {answer}")
            return None
        found = read_contents(self.site[answer["node"]], answer["port"], answer["socket_dir"])
        moment = next((each for each in (target.moment, *target.others[::-1]) if each.contents == found), None)
        outcome = f"exact: {target.form}" if moment else f"WRONG: {target.form}"
        self.outcomes[outcome] += 1
        self.log(f"    {outcome}, from {answer['backup']}")
        alike = [each.name for each in self.history.moments if each.contents == found]
        require(moment, f"the copy for {target.moment.name} has the data of {', '.join(alike) or 'no moment'}: it "
                        f"{describe_difference(found, target.moment.contents)}")
        return moment

    def _count_refusal(self, answer: dict, excuse: str) -> None:
        self.outcomes[f"refused: {answer.get('reason_code')} ({excuse or 'NO EXCUSE'})"] += 1
        self.log(f"    refused: {answer.get('reason_code')}: {answer.get('message')}: {answer.get('detail')}")
        require(all(answer.get(key) for key in ("reason_code", "message", "hint")),
                f"the refusal lacks a reason code, a message or a hint: {answer}")

    @contextlib.contextmanager
    def _suffering(self, fault: Fault) -> Iterator[Fault]:
        self.log(f"  {fault}")
        self._faults.append(fault)
        repository = self.site.repository
        before = {name for name in repository.files() if not name.endswith(".tmp")}
        try:
            with suffering(repository, fault):
                try:
                    yield fault
                finally:
                    self.history.wait_idle()
        finally:
            # A backup that runs meanwhile deletes one without a manifest, and the WAL that only that one needs.
            if deleted := before - set(repository.files()):
                self.log(f"  deleted during the fault: {sorted(deleted)[:5]}")
                for moment in self.history.moments:
                    moment.excuse = "files were deleted during a fault"
                self.history.back_up()
            if not self.history.is_on_new_hosts:
                self.site.backups()

    # The cluster stays as it is.

    def _read_state(self) -> State:
        machines = self.site.machines
        return State(self.site.status()["primary"], {each.name: read_contents(each) for each in machines},
                     {each.name: list_tablespace_files(each) for each in machines})

    def _wait_no_copy(self) -> None:
        def is_clean() -> bool:
            return not any(list_copies(each) for each in self.site.machines)

        try:
            wait_for(is_clean, "the copy is removed", timeout=20, tolerates=(FileNotFoundError,))
        except TimeoutError as error:
            raise Violation(f"a copy is left: {[list_copies(each) for each in self.site.machines]}") from error

    @contextlib.contextmanager
    def _removing_copy(self) -> Iterator[None]:
        """At the end the cluster must be as before, unless `_state` was given up."""
        try:
            yield
        finally:
            if self._state:
                if (self.site.status()["restore"] or {}).get("state") not in (None, "finished"):
                    self.site.cli("restore --cancel")
                self._wait_no_copy()
                self._check_unchanged(self._state)

    def _check_unchanged(self, before: State) -> None:
        after = self._read_state()
        assert after.primary == before.primary, f"{after.primary} has become the primary"
        for machine in self.site.machines:
            name, files = machine.name, before.files[machine.name]
            assert after.contents[name] == before.contents[name], (
                f"{name} now {describe_difference(after.contents[name], before.contents[name])}")
            if files not in (None, after.files[name]):  # Those of a copy may go after its data directory.
                wait_for(lambda: list_tablespace_files(machine) == files,
                         f"the tablespaces of {name} are as before; {sorted(files ^ after.files[name])[:5]}", 20, 0.2)

    # Commands

    def _ask(self, words: str) -> dict:
        """The restore once its copy is ready, or else the problem."""
        words = f"restore {words.strip()}" + (f" {self.site.repo()}" if self.history.is_on_new_hosts else "")
        self.log(f"  {words}")
        began = time.monotonic()
        answer = self._finish(self._start(words))
        self.seconds += time.monotonic() - began
        return answer

    def _start(self, words: str) -> subprocess.Popen:
        return self.site.asked.start(f"pgregent {words} --output json 2>/root/stderr </dev/null")

    def _finish(self, command: subprocess.Popen) -> dict:
        output = command.communicate(timeout=self.site.asked.patience_s)[0]
        errors = self.site.asked.path("/root/stderr").read_text()
        reject_crash(command.args[-1], command.returncode, errors)
        assert output, f"{command.args[-1]}: exit code {command.returncode}\n{errors}"
        answer = json.loads(output)
        assert ("message" in answer) == (command.returncode != 0), f"exit code {command.returncode}: {answer}"
        return answer
