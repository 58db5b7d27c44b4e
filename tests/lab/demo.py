"""A cluster on this machine that loses its primary while two clients write, and gets it back: ./dev demo [--keep]

Every host is a loopback address, so it needs no root. Its files are in one temporary directory, and all of it is gone
afterwards.
"""
import argparse
import contextlib
import itertools
import os
import pathlib
import re
import signal
import sys
import time

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tests"))
os.environ.setdefault("PGREGENT_BUILD", str(ROOT / "build"))
os.environ["PGREGENT_LOOPBACK"] = "1"

# pylint: disable=wrong-import-position
from lab import postgres
from lab.cluster import SETTINGS
from lab.controllers import BUILD, CLUSTER, Controllers, node_hooks
from lab.frontends import HAProxy, PgBouncer
from lab.hosts import Lab, wait_for
from lab.writer import Writer, check

OUTCOME_UNKNOWN = 4  # An exit code of pgregent.
STEPS = {
    "begun": "a majority of the controllers finds it down, no standby hears from it",
    "revoked": "the standbys are detached: the old primary can acknowledge nothing any more",
    "chosen": "the most advanced standby is chosen",
    "promoting": "its list of synchronous standbys is in force; it is being promoted",
    "promoted": "it is out of recovery; the others are pointed at it",
    "committed": "a standby holds all it has written: writes are acknowledged again",
    "closed": "PgBouncer and HAProxy lead to it",
}


def say(text="", **options):
    print(text, flush=True, **options)


def operations_of(writers):
    return [operation for writer in writers.values() for operation in writer.operations()]


def follow(group, number, writers):
    """Print the steps of a recovery as they happen, with all writes that were acknowledged until then, and return it when it
    is over."""
    shown = 0
    while True:
        recoveries = [recovery for recovery in group.cli("history", CLUSTER) if recovery["id"] == number]
        for step in recoveries[0]["steps"][shown:] if recoveries else []:
            acknowledged = sum(operation.kind == "ok" for operation in operations_of(writers))
            say(f"  {step['after_ms']:5} ms  {step['step']:9}  {acknowledged:5} writes  {STEPS[step['step']]}")
            shown += 1
        if recoveries and recoveries[0]["step"] == "closed":
            return recoveries[0]
        time.sleep(0.02)


def gap_ms(writer, since):
    """The longest time without an acknowledged write that ended after @since."""
    ends = [operation.end for operation in writer.operations() if operation.kind == "ok"]
    return round(1000 * max(later - earlier for earlier, later in itertools.pairwise(ends) if later >= since))


def report_writes(writers, primary):
    """Whoever is the primary has to hold them all."""
    verdict = check(operations_of(writers), primary)
    say(f"  so far {verdict.acknowledged} writes acknowledged, {len(verdict.lost)} lost")


def report(writers, since, primary):
    gaps = ", ".join(f"{name} {gap_ms(writer, since)} ms" for name, writer in writers.items())
    say(f"  longest time without an acknowledged write: {gaps}")
    report_writes(writers, primary)


def serve_page(group):
    """Start `pgregent ui`, and return the address of its page."""
    group.operator.start([BUILD / "cli/pgregent", "ui", "--no-browser"], log="ui", env=group.environment())
    log = group.operator.directory / "ui.log"
    return wait_for(lambda: re.search(r"(http://\S+)\n", log.read_text()), "pgregent ui prints its address")[1]


def play(lab, uses_ssh):
    started = time.monotonic()
    servers = postgres.cluster(lab)
    pooler = PgBouncer(lab.host("pooler", "10.0.2.1"), servers[0])
    balancer = HAProxy(lab.host("balancer", "10.0.2.2"), *servers)
    hooks = [pooler.hook(local=True), balancer.hook(), *(node_hooks(lab) if uses_ssh else ())]
    group = Controllers(lab, hooks=hooks, keeps_journal=False, agents=not uses_ssh, log={"level": "info"},
                        raft={"election_timeout": "2s"})  # All hosts share this machine, which may be busy.
    group.start()
    group.apply(*servers, switchover=SETTINGS["switchover"], failover=SETTINGS["failover"])
    by_name = {server.name: server for server in servers}
    client = lab.host("client", "10.0.3.1")
    writers = {"PgBouncer": Writer(client, pooler.dsn()), "HAProxy": Writer(client, balancer.dsn())}
    for writer in writers.values():
        writer.wait_write()
    say(f"Three controllers, one primary, two standbys, {'' if uses_ssh else 'their agents, '}PgBouncer and HAProxy, "
        f"ready after {time.monotonic() - started:.0f} s. Two clients write, one row every 5 ms each.\n")
    say(group.run("status", CLUSTER).stdout)

    old = group.status()["primary"]
    say(f"1. kill -9 for the postmaster of {old}, the primary")
    since = time.monotonic()
    by_name[old].kill()
    new = follow(group, 1, writers)["new_primary"]
    for writer in writers.values():
        writer.wait_write(by_name[new].address)
    say(f"  {new} is the primary")
    report(writers, since, by_name[new])

    say(f"\n2. {old} comes back: rewound, and a standby of {new}")
    wait_for(group.is_whole, f"{old} follows {new}", timeout=120)
    say(f"  after {time.monotonic() - since:.1f} s the cluster is whole again")
    report_writes(writers, by_name[new])

    say(f"\n3. pgregent switchover {CLUSTER} --to {old}, while the clients write")
    since = time.monotonic()
    done = group.run("switchover", CLUSTER, "--to", old)
    say("".join(f"  {line}\n" for line in done.stdout.splitlines()), end="")
    if done.returncode == OUTCOME_UNKNOWN:
        say("  the leading controller changed; looking at the status, and asking again if needed")
        wait_for(lambda: group.status()["primary"] == old or group.run("switchover", CLUSTER, "--to", old).returncode == 0,
                 f"{old} is the primary", every=0.2)
    elif done.returncode != 0:
        raise RuntimeError(done.stderr)
    for writer in writers.values():
        writer.wait_write(by_name[old].address)
    report(writers, since, by_name[old])
    wait_for(group.is_whole, f"{new} follows {old}", timeout=120)

    operations = [operation for writer in writers.values() for operation in writer.stop()]
    wait_for(lambda: check(operations, *servers).sound, "all servers hold the same")
    return group, check(operations, *servers)


def main():
    parser = argparse.ArgumentParser(prog="./dev demo", description=__doc__.split("\n", maxsplit=1)[0])
    parser.add_argument("--keep", action="store_true", help="leave it running, and say how to look at it")
    parser.add_argument("--ssh-node", action="store_true", help="repair the servers with that hook, instead of agents")
    options = parser.parse_args()
    with Lab() as lab:
        group, verdict = play(lab, options.ssh_node)
        say(f"\nVerdict: {verdict.acknowledged} writes acknowledged, {len(verdict.lost)} lost; "
            f"{verdict.unknown} without an answer, {verdict.failed} refused; "
            f"{len(verdict.overlaps)} acknowledged by two servers at a time.")
        if options.keep:
            with contextlib.suppress(KeyboardInterrupt):
                say(f"\nIt goes on until you press ^C. To look at it:\n  web page: {serve_page(group)}\n"
                    f"  terminal: {group.shell_command('status', CLUSTER, '--watch')}\n"
                    f"  logs:     {lab.directory}/*/*.log")
                signal.pause()
        return 0 if verdict.sound else 1


if __name__ == "__main__":
    sys.exit(main())
