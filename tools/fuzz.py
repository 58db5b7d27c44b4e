#!/usr/bin/python3
"""Has libFuzzer make up input for every decoder of bytes from outside or from disk (tests/fuzz).

What ends a decoder stays in build/fuzz/TARGET; put into tests/fuzz/corpus/TARGET it is a unit test from then on.
tests/fuzz/campaign.json says for how long each target was searched since the code that it comes to last changed.
"""
import argparse
import concurrent.futures
import fcntl
import functools
import hashlib
import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import time

ROOT = pathlib.Path(__file__).resolve().parent.parent
BUILD, CORPUS = ROOT / "build/fuzz", ROOT / "tests/fuzz/corpus"
LEDGER = ROOT / "tests/fuzz/campaign.json"
TURN_SECONDS = 300  # For one target at a time, so that a campaign that is ended early has been to all.
HANGS_SECONDS = 300  # By the clock: a busy machine has let one input wait for two minutes.
# Functions far inside each decoder. Inputs that have ceased to fit are all refused at its door, and no search shows anything.
TARGETS = {
    "agent": "http_request_feed routing_hear_peer routing_hear_leader unit_find_directory backup_label_parse "
             "user_list_merge database_list_merge",
    "answers": "conninfo_lost has_another_history run_open_archive run_set_free run_tell_apart walsenders_agree count_holders "
               "run_admit run_examine_candidate is_another_source plain_list_format refuse_loser refuse_other_promotion",
    "api": "on_applied on_checked compare_elements take_event take_address lsn_parse size_parse view_history",
    "apply": "apply_rule accept_loss settle apply_closed apply_chased apply_hooks apply_to_node",
    "catalog": "read_backup catalog_is_in_history catalog_name_segment",
    "cli": "show_changes show_findings show_nodes show_recovery show_events state_price warn_of_hooks warn_of_strays",
    "config": "check_hook read_pairs",
    "drift": "add_address normalize_number",
    "declaration": "tree_write compare_rules merge_member unquote is_written_as",
    "format1": "why_apart free_numbers record_convert forget_freezes",
    "group": "group_encode",
    "hello": "on_frame on_answer check_dialler",
    "json": "decode_large decode_u32 lsn_parse",
    "log": "logfile_read_snapshot logfile_add_history",
    "message": "message_add history_restore",
    "passfile": "read_spare write_lines passfile_decode",
    "pgbackrest": "store_read_level collect",
    "peers": "core_step change_request end_call answer_leader conclude_round add_theirs on_asked run_grant take_offer",
    "conninfo": "pg_conninfo_format conninfo_park",
    "probe": "fields_encode",
    "repository": "set_default repository_check repository_hide_secrets",
    "setup": "token_format bundle_encode ini_edit pools_missing",
    "spec": "check_frontend spec_write",
    "timestamp": "timestamp_parse search_zones",
    "vote": "vote_load logfile_next",
    "wal-scan": "complete find_data",
    "wal-tail": "wal_tail_find_end read_record",
    "words": "lsn_format pg_conninfo_parse conninfo_show",
}


def build():
    BUILD.parent.mkdir(exist_ok=True)
    with BUILD.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # The suites fuzz and fuzz-fresh share the directory, and can start together.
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


@functools.cache
def list_functions(target):
    """All of the program: name, source file, and whether the inputs in the tree come to it."""
    said = subprocess.run([BUILD / "tests/fuzz/fuzz", "-runs=0", "-print_coverage=1", CORPUS / target], cwd=BUILD, text=True,
                          errors="replace", env={**os.environ, "PGREGENT_FUZZ": target}, capture_output=True, check=False).stderr
    return [(name, pathlib.Path(source).resolve(), not un) for un, name, source in
            re.findall(r"^(UN)?COVERED_FUNC: .* edges: \S+ (\w+)\S* (.+):\d+$", said, re.MULTILINE)]


def reach(target):
    """Do the inputs in the tree come to all that they should? Says so where they do not."""
    missed = set(TARGETS[target].split()) - {name for name, _, is_reached in list_functions(target) if is_reached}
    if missed:
        print(f"not ok - {target}: nothing in tests/fuzz/corpus/{target} comes to {', '.join(sorted(missed))}", flush=True)
    return not missed


def fuzz(target, seconds, same):
    """Returns how many inputs it tried, or None where one ended the decoder; prints TAP. A search begins with what earlier ones
    left in build/fuzz/TARGET, so that a defect is found again until it is mended."""
    found = BUILD / target
    found.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory() as empty:
        good, said = search(target, seconds, [f"-artifact_prefix={found}/", f"-timeout={HANGS_SECONDS}", "-print_final_stats=1",
                                              *(["-seed=1", empty] if same else [found]), CORPUS / target])
    runs = re.search(r"number_of_executed_units: +(\d+)", said)
    if good and runs:
        print(f"ok - {target}: {int(runs[1]):,} inputs", flush=True)
        return int(runs[1])
    inputs = [path for path in found.iterdir() if path.name.startswith(("crash-", "leak-", "timeout-", "oom-"))]
    lines = [line for line in said.splitlines() if not line.startswith(("#", "\tNEW_FUNC"))][-100:]
    lines += [f"{path.relative_to(ROOT)}: {path.read_bytes()[:4096].hex()}" for path in inputs]
    print("\n# ".join([f"not ok - {target}", *lines]), flush=True)
    return None


def sources(target):
    """What @target is made of: the files that it comes to, all that these are compiled with, and the tables beside any of them,
    which have no function to come to. So an hour of one decoder is not lost by a change of another."""
    listing = subprocess.run(["ninja", "-C", BUILD, "-t", "deps"], text=True, stdout=subprocess.PIPE, check=True).stdout
    files = [[(BUILD / name).resolve() for name in re.findall(r"^ +(.+)", unit, re.MULTILINE)] for unit in listing.split("\n\n")]
    units = [{path for path in unit if ROOT in path.parents and BUILD not in path.parents} for unit in files]  # Of the tree.
    reached = {source for _, source, is_reached in list_functions(target) if is_reached and source.suffix == ".c"}
    used = reached.union(*(unit for unit in units if unit & reached))
    tables = {path for unit in units for path in unit if path.suffix == ".c"} - {source for _, source, _ in list_functions(target)}
    return sorted(used | {table for table in tables if table.parent in {path.parent for path in used}})


def version(target):
    return hashlib.sha256(b"".join(path.read_bytes() for path in sources(target))).hexdigest()[:12]


def save(ledger):
    """One line for each target. A campaign may be ended at any moment."""
    draft = LEDGER.with_suffix(".new")
    draft.write_text("{\n" + ",\n".join(f'"{target}": {json.dumps(ledger[target])}' for target in sorted(ledger)) + "\n}\n")
    draft.replace(LEDGER)


def campaign(pool, targets, total):
    """Turn after turn, until each target has had @total seconds or has failed."""
    ledger, failed = json.loads(LEDGER.read_text()) if LEDGER.exists() else {}, set()
    for target in targets:
        if ledger.get(target, {}).get("version") != version(target):
            ledger[target] = {"version": version(target), "seconds": 0, "inputs": 0}

    def had(target):
        return ledger[target]["seconds"]

    while due := sorted((target for target in targets if had(target) < total and target not in failed), key=had):
        turns = {target: min(TURN_SECONDS, total - had(target)) for target in due}
        for target, inputs in zip(due, pool.map(fuzz, due, turns.values(), [False] * len(due))):
            if inputs is None:
                failed.add(target)
                continue
            ledger[target]["seconds"] += turns[target]
            ledger[target]["inputs"] += inputs
            save(ledger)
    print(f"# each has had {min(map(had, targets))} seconds or more as it is now")
    return not failed


def main():
    parser = argparse.ArgumentParser(prog="./dev verify fuzz", description=__doc__.split("\n", maxsplit=1)[0])
    parser.add_argument("targets", nargs="*", metavar="TARGET", help=f"default: all, which are {', '.join(TARGETS)}")
    length = parser.add_mutually_exclusive_group()
    length.add_argument("--seconds", type=int, default=30, help="of a processor, for each target; two run at a time")
    length.add_argument("--total", type=int, metavar="SECONDS", help="until each has had so many as it is now, in all runs")
    parser.add_argument("--same", action="store_true", help="from the same seed in each run, and from the corpus in the tree alone")
    options = parser.parse_args()
    targets = options.targets or list(TARGETS)
    if not set(targets) <= set(TARGETS):
        parser.error(f"the targets are {', '.join(TARGETS)}")
    build()
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        reached = all(list(pool.map(reach, targets)))
        if options.total:
            good = campaign(pool, targets, options.total)
        else:
            good = None not in list(pool.map(lambda target: fuzz(target, options.seconds, options.same), targets))
    return 0 if reached and good else 1


if __name__ == "__main__":
    sys.exit(main())
