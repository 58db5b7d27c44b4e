#!/usr/bin/python3
"""What takes longer than a test run may: all of it, one after the other. Ends with one line for each."""
import argparse
import pathlib
import subprocess
import sys
import time

ROOT = pathlib.Path(__file__).resolve().parent.parent
WORDS = {0: "ok", 3: "unknown"}  # By exit code. Unknown: what was never reached shows nothing.


def main():
    parser = argparse.ArgumentParser(prog="./dev verify nightly", description=__doc__)
    length = parser.add_mutually_exclusive_group()
    length.add_argument("--schedules", type=int, default=100_000_000,
                        help="for the simulator: it goes on until this version has been through so many")
    length.add_argument("--minutes", type=float, help="for the simulator, instead; and to explore, instead of an hour")
    parser.add_argument("--seconds", type=int, default=3600, help="for each decoder, with this version, in all runs together")
    arguments = parser.parse_args()
    size = ["--minutes", arguments.minutes] if arguments.minutes else ["--schedules", arguments.schedules]
    parts = [["sim", "--explore", arguments.minutes or 60], ["sim", *size], ["model", "--large"],
             ["fuzz", "--total", arguments.seconds], ["disk"], ["restores"], ["operations"],
             ["mutants"], ["conditions"]]
    subprocess.run(["./dev", "build"], cwd=ROOT, stdout=subprocess.DEVNULL, check=True)
    codes, lines = [], []
    for name, *options in parts:
        words = " ".join([name, *map(str, options)])
        print(f"# ./dev verify {words}", flush=True)
        begin = time.monotonic()
        codes.append(subprocess.run([ROOT / f"tools/{name}.py", *map(str, options)], cwd=ROOT, check=False).returncode)
        lines.append(f"{WORDS.get(codes[-1], 'not ok')} - {words}, {(time.monotonic() - begin) / 60:.0f} minutes")
    print("\n".join(lines))
    sys.exit(max(codes) if set(codes) <= set(WORDS) else 1)


if __name__ == "__main__":
    main()
