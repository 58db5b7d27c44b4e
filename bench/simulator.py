#!/usr/bin/python3
"""How many schedules the simulator goes through in a second of one core, and how many events each has.

The best of some runs counts: other work on the machine only makes it slower.
"""
import argparse
import pathlib
import re
import resource
import subprocess

SIMULATOR = pathlib.Path(__file__).resolve().parent.parent / "build/tests/sim/sim"


def run(schedules, events):
    """Seconds of processor time, and events."""
    begin = resource.getrusage(resource.RUSAGE_CHILDREN).ru_utime
    output = subprocess.run([SIMULATOR, "--seeds", f"1-{schedules}", "--events", str(events)], check=True, text=True,
                            stdout=subprocess.PIPE).stdout
    return resource.getrusage(resource.RUSAGE_CHILDREN).ru_utime - begin, int(re.search(r"(\d+) events", output)[1])


def main():
    parser = argparse.ArgumentParser(prog="./dev bench simulator", description=__doc__)
    parser.add_argument("--schedules", type=int, default=3000)
    parser.add_argument("--events", type=int, default=510, help="after so many a schedule ends; its cluster may then have to get well")
    parser.add_argument("--runs", type=int, default=10)
    arguments = parser.parse_args()
    seconds, events = min(run(arguments.schedules, arguments.events) for _ in range(arguments.runs))
    print(f"{arguments.schedules / seconds:.0f} schedules of {events / arguments.schedules:.0f} events a second, "
          f"{events / seconds / 1e6:.2f} million events")


if __name__ == "__main__":
    main()
