"""Remembers the inputs in which clang-tidy has found nothing. It takes nine tenths of the linters' time.

A verdict is named by all that it depends on: clang-tidy's version and configuration, the compiler's arguments, and the
contents of the source file and of every header that it includes.
"""
import functools
import hashlib
import json
import os
import pathlib
import shlex
import subprocess
from typing import Optional

ROOT = pathlib.Path(__file__).resolve().parent.parent
CACHE = pathlib.Path(os.environ.get("PGREGENT_CACHE", ROOT / "build/cache" if os.geteuid() else "/var/cache/pgregent"))


@functools.cache
def describe_linter() -> bytes:
    return b"".join(subprocess.check_output(["clang-tidy", option], cwd=ROOT, env={"PATH": os.environ["PATH"]})
                    for option in ("--version", "--dump-config"))


@functools.cache
def read_commands(build: str) -> dict[pathlib.Path, list[str]]:
    """By source file. One that goes into several programs has several."""
    commands: dict[pathlib.Path, list[str]] = {}
    for entry in json.loads((ROOT / build / "compile_commands.json").read_text()):
        command = entry["command"].removeprefix("/usr/bin/").removeprefix("ccache ")
        commands.setdefault((ROOT / build / entry["file"]).resolve(), []).append(command)
    return commands


def verdict_file(build: str, unit: str) -> Optional[pathlib.Path]:
    """It exists if @unit is known to be clean. None if its inputs cannot be told."""
    commands = read_commands(build).get(ROOT / unit, [])
    digest = hashlib.sha256(describe_linter())
    for command in commands:
        words = shlex.split(command)
        rule = subprocess.run([*words[:words.index("-MD")], "-M", words[-1]], cwd=ROOT / build, capture_output=True,
                              text=True, check=False)
        if rule.returncode:
            return None
        digest.update(command.replace(str(ROOT), "").encode())
        for name in shlex.split(rule.stdout.replace("\\\n", " "))[1:]:
            digest.update(hashlib.sha256((ROOT / build / name).read_bytes()).digest())
    return CACHE / "clang-tidy" / digest.hexdigest() if commands else None
