#!/usr/bin/python3
"""Leaves out each condition of the decision core, one at a time, and shows whether a unit test or a kept schedule notices.

A schedule is a list of moves, and takes another course when the core or the simulator changes: one that showed a defect may
pass without its mend later. So each in tests/sim/conditions says which condition it needs, is checked for that, and can be
found anew.
"""
import argparse
import concurrent.futures
import dataclasses
import hashlib
import os
import pathlib
import re
import select
import shutil
import subprocess
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parent.parent
COPY = ROOT / "build/conditions"  # Of the tree, with a mutant (base/mutant.h) for each condition.
KEPT, GUARDS = ROOT / "tests/sim/schedules", ROOT / "tests/sim/conditions"
SIMULATOR = "tests/sim/sim"
UNIT_TESTS = [f"tests/unit/{path.stem}" for path in sorted((ROOT / "tests/unit").glob("test_*.c"))
              if re.match(r"test_(core|record|rule)", path.name)]
HANGS_SECONDS = 30  # Without some conditions a loop never ends.
TOKEN = re.compile(r"""/\*.*?\*/|^\#(?:\\\n|[^\n])*|"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|\w+|&&|\|\||[=!<>]=|[-+|&^*/]?=|\S""",
                   re.DOTALL | re.MULTILINE)
BOUNDARY = re.compile(r"&&|\|\||[,;?:]|return|[-+|&^*/]?=")  # Nothing that binds less than these is within an operand.


@dataclasses.dataclass
class Condition:
    function: str
    text: str
    holds: bool  # What it is taken for when it is left out: an operand of && holds, one of || or `if` does not.
    begin: int  # In the source.
    end: int
    name: str = ""  # The same for as long as its text is.

    def __str__(self):
        return f"{self.function}(), as if {'always' if self.holds else 'never'} `{self.text}`"

    @property
    def guard(self):
        return GUARDS / f"{self.name}.schedule"


def find_conditions(source):
    """The operands of && and ||, and what follows `if`. The compiler sees to it that && is not beside || without brackets."""
    tokens = [token for token in TOKEN.finditer(source) if not token[0].startswith(("/*", "#"))]
    found, groups, function = [], [{"opener": "", "first": 0, "after": ""}], ""

    def take(first, last, holds):
        begin, end = tokens[first].start(), tokens[last].end()
        text = " ".join(re.sub(r"/\*.*?\*/", "", source[begin:end], flags=re.DOTALL).split())
        if not re.match(r"\(?!?MUTANT\(", text) and all(group["opener"] != "assert" for group in groups):
            found.append(Condition(function, text, holds, begin, end))

    for at, token in enumerate(token[0] for token in tokens):
        group = groups[-1]
        if token in ("(", "[", "{"):
            function = tokens[at - 1][0] if len(groups) == 1 and token == "(" else function
            groups.append({"opener": tokens[at - 1][0], "at": at, "first": at + 1, "after": ""})
        elif token in (")", "]", "}") or BOUNDARY.fullmatch(token):
            if operators := {token, group["after"]} & {"&&", "||"}:
                take(group["first"], at - 1, "&&" in operators)
            if token == ")" and group["opener"] == "if" and group["after"] != "||":
                take(group["at"] + 1, at - 1, False)
            group.update(first=at + 1, after=token)
            if token in (")", "]", "}"):
                groups.pop()
    return found


def add_mutants(source, conditions):
    insertions = [(it.begin, 1, "((") for it in conditions]
    # Of two that end together, the inner one is closed first.
    insertions += [(it.end, -it.begin, f') {"|| " if it.holds else "&& !"}MUTANT("{it.name[-6:]}"))') for it in conditions]
    for at, _, text in sorted(insertions, reverse=True):
        source = source[:at] + text + source[at:]
    return '#include "base/mutant.h"\n' + source


def build(*targets):
    """Returns all conditions."""
    conditions = {}
    rooms = [room for room in ROOT.iterdir() if not room.name.startswith((".", "build"))]
    for path in sorted(str(path.relative_to(ROOT)) for room in rooms for path in (room, *room.rglob("*")) if path.is_file()):
        content, copy = (ROOT / path).read_bytes(), COPY / path
        if re.fullmatch(r"controller/core/(?!schema)\w+\.c", path):
            found = find_conditions(content.decode())
            for condition in found:
                same = sum(str(other) == str(condition) for other in conditions.values())
                condition.name = f"{condition.function}-{hashlib.sha256(f'{condition}{same}'.encode()).hexdigest()[:6]}"
                conditions[condition.name] = condition
            content = add_mutants(content.decode(), found).encode()
        if not copy.exists() or copy.read_bytes() != content:
            copy.parent.mkdir(parents=True, exist_ok=True)
            copy.write_bytes(content)
            copy.chmod((ROOT / path).stat().st_mode)
    assert len({name[-6:] for name in conditions}) == len(conditions)
    if not (COPY / "build/build.ninja").exists():
        subprocess.run(["meson", "setup", "build", "-Dmutants=true", "-Dwerror=false", "-Ddebug=false"], cwd=COPY, check=True,
                       stdout=subprocess.DEVNULL)
    subprocess.run(["ninja", "-C", COPY / "build", *targets], check=True, stdout=subprocess.DEVNULL)
    return list(conditions.values())


def start(condition, directory, program, *arguments):
    """Without that condition; None: as it ships. What ends the simulator leaves a file in @directory."""
    return subprocess.Popen([COPY / "build" / program, *arguments], cwd=directory, text=True, errors="replace",
                            env={**os.environ, "PGREGENT_MUTANT": condition.name[-6:] if condition else ""},
                            stdout=subprocess.PIPE, stderr=subprocess.STDOUT)


def finish(process):
    """Whether it ends well, and what it says."""
    try:
        said = process.communicate(timeout=HANGS_SECONDS)[0]
    except subprocess.TimeoutExpired:
        process.kill()
        said = process.communicate()[0]
    return process.returncode == 0, said


def run(condition, *command):
    with tempfile.TemporaryDirectory() as directory:
        return finish(start(condition, directory, *command))


def is_guarded(condition):
    return condition.guard.exists() and not run(condition, SIMULATOR, "--replay", condition.guard)[0]


def find_finder(condition):
    """Who notices; None: nobody."""
    finders = [("a schedule", [SIMULATOR, "--replay", KEPT]), *(("a unit test", [test]) for test in UNIT_TESTS)]
    finders += [("a schedule", [SIMULATOR, "--replay", GUARDS])] if any(GUARDS.iterdir()) else []
    if condition and is_guarded(condition):
        return "a schedule"
    return next((finder for finder, command in finders if not run(condition, *command)[0]), None)


def tell_stories(condition):
    said = run(condition, SIMULATOR, "--verbose", "--replay", KEPT)[1]
    return {path: story for story, path in re.findall(r"(.*?)^(/\S+\.schedule): ok$", said, re.DOTALL | re.MULTILINE)}


def search(condition, seconds, stories):
    """Goes on from the kept schedules that take another course without it, and keeps the first that breaks an invariant."""
    near = [path for path, story in tell_stories(condition).items() if story != stories[path]] or [KEPT]
    first = int.from_bytes(os.urandom(5))
    with tempfile.TemporaryDirectory() as directory, start(
            condition, directory, SIMULATOR, "--seeds", f"{first}-{first << 1}", "--events", "400", "--explore", "--set", "settle=1",
            *near) as simulator:
        if select.select([simulator.stdout], [], [], seconds)[0]:
            finish(simulator)
        simulator.kill()
        for path in pathlib.Path(directory).glob("*.schedule"):
            if not run(None, SIMULATOR, "--replay", path)[0]:
                sys.exit(f"not ok - {shutil.copy(path, ROOT / 'build')} breaks an invariant with all conditions in place")
            violation, moves = re.fullmatch(r"# seed \d+: ([^\n]*)\n(.*)", path.read_text(), re.DOTALL).groups()
            if not violation.startswith("signal"):  # A stray pointer may do no harm on another machine.
                condition.guard.write_text(f"# {condition}: {violation.strip()}\n{moves}")
                return "a schedule"
    return None


def find_blind(conditions):
    """The schedules in tests/sim/conditions that pass without their condition, or whose condition is gone."""
    return sorted(set(GUARDS.iterdir()) - {condition.guard for condition in conditions if is_guarded(condition)})


def check():
    """Prints TAP."""
    blind = find_blind(build(SIMULATOR))
    for path in blind:
        print(f"# {path.relative_to(ROOT)} does not: ./dev verify conditions --search 10 {path.stem.partition('-')[0]}")
    print(f"{'not ok' if blind else 'ok'} - {len(list(GUARDS.iterdir()))} schedules break an invariant without their condition")
    return int(bool(blind))


def survey(functions, seconds):
    conditions = build(SIMULATOR, *UNIT_TESTS)
    if find_finder(None):
        sys.exit("the tests fail with all conditions in place: ./dev test unit")
    for path in find_blind(conditions) if seconds else []:
        path.unlink()
    chosen, stories = [it for it in conditions if not functions or it.function in functions], tell_stories(None)

    def judge(condition):
        finder = find_finder(condition) or (seconds and search(condition, seconds, stories))
        if not finder:
            print(f"unnoticed: {condition}", flush=True)
        return finder

    with concurrent.futures.ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        finders = list(pool.map(judge, chosen))
    print(f"{len(chosen)} conditions: a schedule notices {finders.count('a schedule')}, "
          f"a unit test {finders.count('a unit test')} more, nobody {sum(not finder for finder in finders)}")


def main():
    parser = argparse.ArgumentParser(prog="./dev verify conditions", description=__doc__)
    parser.add_argument("functions", nargs="*", metavar="FUNCTION", help="only the conditions in these")
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--search", type=float, default=0, metavar="SECONDS",
                      help="for so long the simulator looks for a schedule that notices each of the others; those that no longer "
                           "notice theirs are removed")
    mode.add_argument("--check", action="store_true", help="only that each schedule in tests/sim/conditions still notices its own")
    arguments = parser.parse_args()
    sys.exit(check() if arguments.check else survey(arguments.functions, arguments.search))


if __name__ == "__main__":
    main()
