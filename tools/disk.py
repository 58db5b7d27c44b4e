#!/usr/bin/python3
"""Ends a controller, and the power of its disk, at every write to its Raft directory: tests/disk/crash_points.c.

Ends with 1 where something was lost, and with 3, unknown, where this machine cannot cut the power of a file system.
"""
import argparse
import pathlib
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parent.parent


def main():
    parser = argparse.ArgumentParser(prog="./dev verify disk", description=__doc__)
    parser.add_argument("file_systems", nargs="*", metavar="FILE-SYSTEM", default=["ext4", "xfs"])
    failed = skipped = False
    subprocess.run(["./dev", "build"], cwd=ROOT, stdout=subprocess.DEVNULL, check=True)
    for name in parser.parse_args().file_systems:
        run = subprocess.run([ROOT / "build/tests/disk/crash_points", "1", name], text=True, stdout=subprocess.PIPE, check=False)
        print(f"# {name}\n{run.stdout}", end="", flush=True)
        failed |= run.returncode != 0
        skipped |= "# SKIP" in run.stdout
    sys.exit(1 if failed else 3 if skipped else 0)


if __name__ == "__main__":
    main()
