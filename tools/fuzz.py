#!/usr/bin/python3
"""Has libFuzzer make up input for every decoder of bytes from outside or from disk (tests/fuzz).

What ends a decoder stays in build/fuzz/TARGET; put into tests/fuzz/corpus/TARGET it is a unit test from then on.
"""
import argparse
import concurrent.futures
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import time

ROOT = pathlib.Path(__file__).resolve().parent.parent
BUILD, CORPUS = ROOT / "build/fuzz", ROOT / "tests/fuzz/corpus"
HANGS_SECONDS = 300  # By the clock: a busy machine has let one input wait for two minutes.


def build():
    if not (BUILD / "build.ninja").exists():
        subprocess.run(["meson", "setup", BUILD, "-Dfuzzer=true", "-Db_sanitize=address,undefined", "-Db_lundef=false"],
                       cwd=ROOT, env={**os.environ, "CC": "clang"}, check=True, stdout=subprocess.DEVNULL)
    subprocess.run(["ninja", "-C", BUILD, "tests/fuzz/fuzz"], check=True, stdout=subprocess.DEVNULL)


def processor_seconds(pid):
    user, system = pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:13]
    return (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")


def search(target, seconds, options):
    """Whether it ended well, and what it said. libFuzzer's own limit goes by the clock, which on a busy machine says nothing."""
    with tempfile.TemporaryFile("w+", errors="replace") as output, tempfile.NamedTemporaryFile(buffering=0) as stop:
        with subprocess.Popen([BUILD / "tests/fuzz/fuzz", f"-stop_file={stop.name}", *options],
                              env={**os.environ, "PGREGENT_FUZZ": target}, stdout=subprocess.DEVNULL, stderr=output) as fuzzer:
            while fuzzer.poll() is None and processor_seconds(fuzzer.pid) < seconds:
                time.sleep(0.2)
            stop.write(b"stop")  # After a signal it would not look for leaks.
        output.seek(0)
        return fuzzer.returncode == 0, output.read()


def fuzz(target, seconds, same):
    """One line of TAP, and what there is to say when an input ended the decoder. A search begins with what earlier ones
    left in build/fuzz/TARGET, so that a defect is found again until it is mended."""
    found = BUILD / target
    found.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory() as empty:
        good, said = search(target, seconds, [f"-artifact_prefix={found}/", f"-timeout={HANGS_SECONDS}", "-print_final_stats=1",
                                              *(["-seed=1", empty] if same else [found]), CORPUS / target])
    runs = re.search(r"number_of_executed_units: +(\d+)", said)
    good = good and runs is not None
    lines = [f"{'ok' if good else 'not ok'} - {target}: {int(runs[1]) if runs else 0:,} inputs"]
    if not good:
        lines += [f"# {line}" for line in said.splitlines() if not line.startswith("#")][-60:]
        inputs = [path for path in found.iterdir() if path.name.startswith(("crash-", "leak-", "timeout-", "oom-"))]
        lines += [f"# {path.relative_to(ROOT)}: {path.read_bytes()[:4096].hex()}" for path in inputs]
    print("\n".join(lines), flush=True)
    return good


def main():
    parser = argparse.ArgumentParser(prog="./dev verify fuzz", description=__doc__.split("\n", maxsplit=1)[0])
    parser.add_argument("targets", nargs="*", metavar="TARGET", help="default: all")
    parser.add_argument("--seconds", type=int, default=30, help="of a processor, for each target; two run at a time")
    parser.add_argument("--same", action="store_true", help="from the same seed in each run, and from the corpus in the tree alone")
    options = parser.parse_args()
    build()
    targets = options.targets or sorted(path.name for path in CORPUS.iterdir())
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        return 0 if all(list(pool.map(lambda target: fuzz(target, options.seconds, options.same), targets))) else 1


if __name__ == "__main__":
    sys.exit(main())
