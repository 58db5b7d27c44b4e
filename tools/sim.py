#!/usr/bin/python3
"""Has the simulator go through schedules that nobody has seen yet, and keeps the books in tests/sim/campaign.json:
which seeds the current version of the core and the simulator has been through, and which marks (tests/sim/world.h) it reached.

Ends with 1 where an invariant was broken, and with 3, unknown, where a mark was never reached.
"""
import argparse
import collections
import concurrent.futures
import hashlib
import json
import os
import pathlib
import re
import subprocess
import sys
import time

ROOT = pathlib.Path(__file__).resolve().parent.parent
SIMULATOR = ROOT / "build/tests/sim/sim"
LEDGER = ROOT / "tests/sim/campaign.json"
CHUNK = 20000  # Schedules that a core goes through at a time.
# A statement of the core, as gcov lists it, that says why something is not done.
SAYING = re.compile(r"^ *\S+: +\d+: +[^\n]*(?:refuse|give_up\w*|because|\w*_block|block_\w*|reason_wait_for)\("
                    r".*?;$(?:\n(?:call|branch)[^\n]*)*",
                    re.MULTILINE | re.DOTALL)
# What nobody in the simulated world asks for. All but the first, which cannot be, is in tests/unit/test_core*.c.
UNASKED = {"unknown request", "nothing to run again: no hook of this name has a failed run on record",
           "not run again: a pause hook would queue the clients, and only a switchover ",
           "--skip-hook is not supported by every controller",
           "a failover or switchover is in progress, and a release would leave nodes ", "no standby is up"}
KEPT, GUARDS = ROOT / "tests/sim/schedules", ROOT / "tests/sim/conditions"
# After 600 events a schedule ends, and its cluster may have to get well: 1,000 in all. Some defects take a longer chain of accidents.
# To explore is to go on from whatever led to a rare situation; at first from what once broke an invariant, for where there was one
# defect the next is near.
SHORT, LONG = ["--events", "600"], ["--events", "3000"]
NEAR_KEPT = ["--events", "300", "--explore", KEPT, GUARDS]
ANYWHERE = ["--events", "1500", "--explore", "--set", "settle=1"]
AT_LENGTH = ["--events", "800", "--explore", KEPT]
SORTS = (LONG, NEAR_KEPT, SHORT, SHORT, ANYWHERE, NEAR_KEPT, SHORT, SHORT)  # Chunk after chunk.


def version():
    """Of the code under test, and of what it is tested with."""
    rooms = ("base", "cluster", "controller/service/config", "controller/core", "health", "raftlog", "tests/sim", "yaml")
    sources = sorted(path for room in rooms for path in (ROOT / room).glob("*.[ch]"))
    return hashlib.sha256(b"".join(path.read_bytes() for path in sources)).hexdigest()[:12]


def build(directory, *options):
    """The books are about the sources, so the program has to be made of them."""
    if not (directory / "build.ninja").exists():
        subprocess.run(["meson", "setup", directory, *options], cwd=ROOT, stdout=subprocess.DEVNULL, check=True)
    subprocess.run(["ninja", "-C", directory, "tests/sim/sim"], stdout=subprocess.DEVNULL, check=True)


def go_through(first):
    return subprocess.run([SIMULATOR, "--seeds", f"{first}-{first + CHUNK - 1}", *SORTS[first // CHUNK % len(SORTS)]],
                          text=True, stdout=subprocess.PIPE, check=False)


def enter(entry, output):
    marks, never = re.search(r"^reached:(.*)\nnever reached:(.*)", output, re.MULTILINE).groups()
    for name, count in re.findall(r" (\S+):(\d+)", marks):
        entry["marks"][name] = entry["marks"].get(name, 0) + int(count)
    entry["events"] += int(re.search(r"(\d+) events", output)[1])
    entry["seeds"][1] += CHUNK
    entry["never"] = sorted(set(entry.get("never", never.split())) & set(never.split()) - {"none"})


def find_unsaid():
    """The core has a sentence for whatever it refuses, waits for or gives up. Returns those that it never came to, by gcc's
    count of its lines, in some long schedules and those that are kept."""
    counted = ROOT / "build/coverage"
    build(counted, "-Db_coverage=true")
    for counts in counted.rglob("*.gcda"):
        counts.unlink()
    for options in (["--seeds", "1-10000"], ["--replay", KEPT]):
        subprocess.run([counted / "tests/sim/sim", *options], cwd=counted, stdout=subprocess.DEVNULL, check=True)
    unsaid = set()
    for counts in (counted / "controller/core").rglob("*.gcda"):
        listing = subprocess.run(["gcov", "--stdout", "--branch-probabilities", counts], cwd=counted, text=True,
                                 stdout=subprocess.PIPE, check=True).stdout
        for source in listing.split(":Source:"):  # All files are compiled as one.
            for statement in SAYING.findall(source) if "/status.c" not in source[:99] else []:  # That is for people who ask.
                sentence = re.search(r'\.message =[^"]*"([^"]*[a-z]{3}[^"]*)"', statement)
                if sentence and re.search("#####|never executed", statement):
                    unsaid.add(sentence[1])
    return sorted(unsaid - UNASKED)


def count(entry):
    """How many schedules this version has been through."""
    return entry["seeds"][1] - entry["seeds"][0] + 1


def searches(first, goes_on):
    """Chunk after chunk, in the order of their seeds, for as long as goes_on(its first seed). Enough of them wait for a core that
    none is idle behind a long one."""
    cores, queued = len(os.sched_getaffinity(0)), collections.deque()
    pool = concurrent.futures.ThreadPoolExecutor(cores)
    try:
        while queued or goes_on(first):
            if len(queued) < 3 * cores and goes_on(first):
                queued.append(pool.submit(go_through, first))
                first += CHUNK
            else:
                yield queued.popleft().result()
    finally:
        pool.shutdown(cancel_futures=True)


def save(ledger):
    """One line for each version. A campaign may be ended at any moment."""
    draft = LEDGER.with_suffix(".new")
    draft.write_text("[\n" + ",\n".join(map(json.dumps, ledger)) + "\n]\n")
    draft.replace(LEDGER)


def campaign(schedules, minutes):
    ledger = json.loads(LEDGER.read_text()) if LEDGER.exists() else []
    first = ledger[-1]["seeds"][1] + 1 if ledger else 1
    if not ledger or ledger[-1]["version"] != version():
        ledger = [{"version": version(), "seeds": [first, first - 1], "events": 0, "marks": {}}]
    entry, end, done = ledger[-1], time.monotonic() + 60 * minutes, 0
    for search in searches(first, lambda seed: seed - entry["seeds"][0] < schedules if schedules else time.monotonic() < end):
        if search.returncode:
            print(search.stdout, end="")
            return 1
        enter(entry, search.stdout)
        save(ledger)
        done += CHUNK
    never = entry.get("never", []) + [f'"{sentence}"' for sentence in find_unsaid()]
    print(f"{done} schedules clean, {count(entry)} with this version; "
          f"never reached: {' '.join(never) or 'nothing'}")
    return 3 if never else 0


def search_until(end, first):
    """Returns how many schedules were clean, and what there is to say of the next one."""
    done = 0
    while time.monotonic() < end:
        search = subprocess.run([SIMULATOR, "--seeds", f"{first + done}-{first + done + 499}", *([KEPT] if done % 1000 else [])],
                                text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, cwd=ROOT / "build")
        if search.returncode:
            schedule = re.search(r"\S+\.schedule", search.stdout)[0]
            return done, (f"{search.stdout}build/tests/sim/sim --verbose --replay build/{schedule}\n"
                          f"{(ROOT / 'build' / schedule).read_text()}")
        done += 500
    return done, ""


def fresh(seconds):
    """Every version of the core has seeds of its own, the same in each run. Prints TAP."""
    first, cores = int(version()[:9], 16) << 24, range(os.cpu_count())
    end = time.monotonic() + seconds
    with concurrent.futures.ThreadPoolExecutor(len(cores)) as pool:
        done, said = zip(*pool.map(lambda core: search_until(end, first + (core << 18)), cores))
    print("".join(f"# {line}\n" for text in said for line in text.splitlines()), end="")
    print(f"{'not ok' if any(said) else 'ok'} - {sum(done)} schedules that nobody has seen, from seed {first} on")
    return int(any(said))


def explore(minutes):
    """One search on each core for all of that time: the rarest situations are reached by way of others, which a chunk of the campaign
    forgets too soon. The seeds follow from the time of day, so that each run goes other ways."""
    first = int(time.time()) << 32

    def search(core):
        seed = first + (core << 24)
        healing = ["--set", "settle=0"] if core % 2 else []  # Without L1 – L5 it comes to more situations.
        options = ["--seeds", f"{seed}-{seed + (1 << 24) - 1}", "--seconds", str(round(60 * minutes)), *healing]
        done = subprocess.run([SIMULATOR, *options, *AT_LENGTH], text=True, stdout=subprocess.PIPE, check=False)
        print(f"from seed {seed} on: {done.stdout.partition('reached:')[0]}", end="", flush=True)
        return done.returncode

    cores = range(len(os.sched_getaffinity(0)))
    with concurrent.futures.ThreadPoolExecutor(len(cores)) as pool:
        return int(any(list(pool.map(search, cores))))


def main():
    parser = argparse.ArgumentParser(prog="./dev verify sim", description=__doc__)
    length = parser.add_mutually_exclusive_group()
    length.add_argument("--schedules", type=int, help="until this version has been through so many, in all runs together")
    length.add_argument("--minutes", type=float, default=10, help="for how long")
    length.add_argument("--fresh", type=float, metavar="SECONDS",
                        help="on all cores, on seeds that belong to this version of the core; the books stay as they are")
    length.add_argument("--explore", type=float, metavar="MINUTES",
                        help="on all cores, from one rare situation to the next; the books stay as they are")
    arguments = parser.parse_args()
    build(ROOT / "build")
    if arguments.fresh:
        sys.exit(fresh(arguments.fresh))
    if arguments.explore:
        sys.exit(explore(arguments.explore))
    sys.exit(campaign(arguments.schedules, arguments.minutes))


if __name__ == "__main__":
    main()
