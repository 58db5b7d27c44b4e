#!/usr/bin/python3
"""Has spin go through the models in tests/model: the protocol as it is has to hold within each bound, and has to fail
with any one rule left out. One line of TAP for each, with the number of states and the seconds of one processor.
"""
import argparse
import os
import pathlib
import re
import resource
import subprocess
import sys
import tempfile

SOURCE = pathlib.Path(__file__).resolve().parent.parent / "tests/model/failover.pml"
TAKEOVER, START = SOURCE.with_name("takeover.pml"), SOURCE.with_name("start.pml")
# How many numbers are given out (two for each recovery), and how many records written without a promotion.
# A bound whose name begins with "takeover" is one of takeover.pml, where a recovery takes one number.
BOUNDS = {
    "plain": {"numbers": 5, "writes": 2},
    "changes": {"numbers": 5, "writes": 2, "changes": 1},
    "late": {"numbers": 4, "writes": 2, "late": 1},
    "delegate": {"numbers": 4, "writes": 2, "delegate": 1},
    "partial": {"numbers": 5, "writes": 2, "partial": 1},
    "backlog": {"numbers": 5, "writes": 2, "backlog": 1},
    "forced": {"numbers": 5, "writes": 2, "forced": 1},
    "sites": {"numbers": 5, "writes": 2, "changes": 1, "sites": 1},
    "restore": {"numbers": 5, "writes": 3, "restore": 1},
    "takeover": {"nodes": 4, "numbers": 3, "writes": 2},
    "takeover-never": {"nodes": 3, "numbers": 3, "writes": 3, "never": 1},
    "takeover-late": {"nodes": 3, "numbers": 3, "writes": 2, "late": 1},
    "takeover-changed": {"nodes": 3, "numbers": 3, "writes": 2, "changed": 1},
    "takeover-degrade": {"nodes": 3, "numbers": 3, "writes": 2, "degrade": 1},
    "takeover-rival": {"nodes": 3, "numbers": 1, "writes": 2, "rival": 1},
    "start": {"starts": 3},
}
# 2.1 GB, and seven minutes of one processor for all.
LARGE = {
    "plain": {"numbers": 7, "writes": 3},
    "changes": {"numbers": 6, "writes": 3, "changes": 1},
    "late": {"numbers": 5, "writes": 2, "late": 1, "changes": 1},
    "partial": {"numbers": 6, "writes": 3, "partial": 1},
    "forced": {"numbers": 7, "writes": 3, "forced": 1},
    "takeover": {"nodes": 4, "numbers": 4, "writes": 3},
}
MUTANT = re.compile(r"#define (R\d+_\w+) +(\d+) /\* ([\w-]+): (.*) \*/")
STEP = re.compile(r" *\d+:\s+proc +(\d+) \(Node\) .*\[D_STEP(\d+)\]")


def model_of(bound):
    return TAKEOVER if bound.startswith("takeover") else START if bound == "start" else SOURCE


def build(directory, large, model=SOURCE):
    """The checker spin makes of the model. A large search keeps two bits of each state, not the state."""
    subprocess.run(["spin", "-a", model], cwd=directory, check=True)
    size = ["-DBITSTATE"] if large else []
    subprocess.run(["gcc", "-O2", "-w", "-DSAFETY", "-DNOREDUCE", "-DMEMLIM=8000", *size, "-o", "pan", "pan.c"],
                   cwd=directory, check=True)


def search(directory, bound, without, *options):
    """How many violations there are, 0 or 1; None where the search did not end well."""
    environment = {**os.environ, **{key: str(value) for key, value in bound.items()}, "without": str(without)}
    begin = resource.getrusage(resource.RUSAGE_CHILDREN).ru_utime
    output = subprocess.run(["./pan", "-E", "-m100000", *options], cwd=directory, env=environment, text=True,
                            stdout=subprocess.PIPE).stdout
    errors, states = re.search(r"errors: (\d+)", output), re.search(r"(\S+) states, stored", output)
    ended = errors and states and not re.search("out of memory|max search depth too small", output)
    seconds = resource.getrusage(resource.RUSAGE_CHILDREN).ru_utime - begin
    cost = f"{states[1] if states else 0} states, {seconds:.1f} s"
    return int(errors[1]) if ended else None, cost, environment


def explain(directory, model, environment):
    """The steps to the violation, as lines of the model."""
    source = model.read_text().splitlines()
    # It would look for its own trail beside the model.
    trail = subprocess.run(["./pan", "-r", f"{model.name}.trail"], cwd=directory, env=environment, text=True,
                           stdout=subprocess.PIPE).stdout
    for node, line in STEP.findall(trail):
        print(f"# node {int(node) - 1}, line {line}: {source[int(line) - 1].strip()}")


def main():
    parser = argparse.ArgumentParser(prog="./dev verify model", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="BOUND", help=f"only within these: {' '.join(BOUNDS)}")
    parser.add_argument("--large", action="store_true", help="the correct protocol only, within larger bounds")
    arguments = parser.parse_args()
    bounds, failed = LARGE if arguments.large else BOUNDS, False
    rows = [("the protocol", "0", name, name) for name in bounds]
    rows += [] if arguments.large else [(f"without {rule}", number, bound, what)
                                        for model in (SOURCE, TAKEOVER, START)
                                        for rule, number, bound, what in MUTANT.findall(model.read_text())]
    rows = [row for row in rows if not arguments.names or row[2] in arguments.names]
    rows.sort(key=lambda row: model_of(row[2]))
    with tempfile.TemporaryDirectory() as directory:
        built = None
        for name, without, bound, what in rows:
            if model_of(bound) != built:
                built = model_of(bound)
                build(directory, arguments.large, built)
            errors, cost, environment = search(directory, bounds[bound], without,
                                               *(["-w34", "-k2"] if arguments.large else []))
            good = errors == (without != "0")
            failed |= not good
            print(f"{'ok' if good else 'not ok'} - {name} ({what}): "
                  f"{'violated' if errors else 'holds' if errors == 0 else 'search broke off'}, {cost}", flush=True)
            if errors and without == "0":
                explain(directory, built, environment)
    sys.exit(failed)


if __name__ == "__main__":
    main()
