#!/usr/bin/python3
"""Runs the linters on every file that was added after the first release. Older files are exempt, also when they move.

    ./dev lint [FILE…]
"""
import concurrent.futures
import os
import pathlib
import subprocess
import sys

import tidy_cache

ROOT = pathlib.Path(__file__).resolve().parent.parent
FIRST_RELEASE = "48df57e"
CPPCHECK_CACHE = tidy_cache.CACHE / "cppcheck"  # It keeps each file's findings there until the file's tokens change.
DATA = ("tests/fuzz/corpus/", "tests/sim/schedules/", "tests/sim/conditions/")


def git(*words: str) -> list[str]:
    return subprocess.run(["git", *words], cwd=ROOT, text=True, stdout=subprocess.PIPE, check=True).stdout.splitlines()


def exempt_files() -> set[str]:
    """The files of the first release, under their present names."""
    names = set(git("ls-tree", "-r", "--name-only", FIRST_RELEASE))
    renames = ("--find-renames", "--diff-filter=R", "--name-status")
    for line in git("log", "--reverse", "--format=", *renames, f"{FIRST_RELEASE}..") + git("diff", *renames, "HEAD"):
        _, old, new = line.split("\t")
        if old in names:
            names.add(new)
    return names


def new_files() -> list[str]:
    present = set(git("ls-files", "--cached", "--others", "--exclude-standard")) - exempt_files()
    return sorted(name for name in present if (ROOT / name).is_file() and not name.startswith(DATA))


def language(name: str) -> str:
    with open(ROOT / name, "rb") as file:
        first_line = file.readline(100).rstrip()
    if name.endswith(".py") or first_line.startswith(b"#!/usr/bin/python"):
        return "python"
    if name.endswith((".sh", ".bash")) or (first_line.startswith(b"#!") and first_line.endswith(b"sh")):
        return "shell"
    return "c" if name.endswith((".c", ".h")) else ""


def is_test(name: str) -> bool:
    path = pathlib.PurePath(name)
    return path.parts[0] == "tests" or path.name.startswith("test_") or path.name == "conftest.py"


def compile_database() -> str:
    """The directory of an up-to-date compile_commands.json. Configures one if there is none, but compiles nothing."""
    build = next((name for name in ("build", "build/asan") if (ROOT / name / "build.ninja").exists()), "build")
    subprocess.run(["tools/compile", build, "build.ninja"], cwd=ROOT, stdout=subprocess.DEVNULL, check=True)
    return build


def commands(names: list[str]) -> list[list[str]]:
    c, shell, python = ([name for name in names if language(name) == wanted] for wanted in ("c", "shell", "python"))
    units = [name for name in c if name.endswith(".c")]
    build = compile_database() if units else ""
    CPPCHECK_CACHE.mkdir(parents=True, exist_ok=True)
    web = ["web"] if any(name.startswith("web/") for name in names) else []
    linters = [
        # NODE_PATH: a Node.js that is not Debian's does not search Debian's modules.
        (["env", "NODE_PATH=/usr/share/nodejs", "eslint", "--max-warnings", "0"], web),
        (["tsc", "-p"], web),
        (["clang-format", "--dry-run", "--Werror"], c),
        (["shellcheck", "--external-sources", "--source-path=SCRIPTDIR"], shell),
        ([sys.executable, "-m", "flake8"], python),
        ([sys.executable, "-m", "mypy"], [name for name in python if not is_test(name)]),
        (["cppcheck", "--quiet", "--error-exitcode=1", "--enable=warning,portability", "--inline-suppr",
          "--suppress=missingInclude", f"--cppcheck-build-dir={CPPCHECK_CACHE}", "--std=c11", "-I", ".", "-I", build],
         units),
        *((["clang-tidy", "--quiet", "-p", build], [unit]) for unit in units),
    ]
    return [linter + files for linter, files in linters if files]


def run(command: list[str]) -> bool:
    verdict = tidy_cache.verdict_file(*command[-2:]) if command[0] == "clang-tidy" else None
    if verdict and verdict.exists():
        return True
    done = subprocess.run(command, cwd=ROOT, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
    if done.returncode:
        print(f"== {' '.join(command[:5])}\n{done.stdout}", flush=True)
    elif verdict and verdict == tidy_cache.verdict_file(*command[-2:]):  # No file was edited meanwhile.
        verdict.parent.mkdir(parents=True, exist_ok=True)
        verdict.touch()
    return done.returncode == 0


def main() -> int:
    try:
        names = sys.argv[1:] or new_files()
    except subprocess.CalledProcessError:
        print(f"lint: needs a git clone whose history includes commit {FIRST_RELEASE}", file=sys.stderr)
        return 2
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        results = list(pool.map(run, commands(names)))
    print(f"lint: {len(names)} files, {len(results)} runs of a linter, {results.count(False)} with findings")
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
