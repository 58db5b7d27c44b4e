"""./dev jepsen …"""
import argparse
import random
import subprocess
import sys
import time

from jepsen import ROOT, campaigns, capabilities, checker, totals
from jepsen.checker import append, history
from lab import postgres

CODES = {"valid": 0, "invalid": 1, "unknown": 3}
PRODUCTION_HELP = "servers with TLS, a WAL archive and PostgreSQL's default timeouts"


def check(options):
    whole = history.load(*options.files)
    files = " ".join(options.files)
    name = options.kind or checker.recognize(whole)
    if name is None:
        sys.exit(f"{files}: what its clients did tells no checker: use --as")
    settings = {"level": options.level} if name == "append" else {}
    verdict = checker.CHECKS[name](whole, **settings)
    print(f"{files}: {name}: {verdict}")
    return CODES[verdict.word]


def run(options):
    """One run of a campaign: a new one, or the one that was asked for, which does not count."""
    print(capabilities.describe(), flush=True)
    seed = random.randrange(10 ** 6) if options.seed is None else options.seed
    plan = campaigns.CAMPAIGNS[options.campaign]
    kinds = campaigns.list_parts(plan)[options.part - 1] if options.part else options.faults
    directory, result = campaigns.perform(options.campaign, seed, options.seconds, kinds,
                                          counts=options.seed is None and options.faults is None and not options.ssh_node,
                                          ssh_node=options.ssh_node, production=options.production)
    print(f"{options.campaign}, seed {seed}: {result['verdict']}: {directory}/report.html", flush=True)
    for reason in result["reasons"]["invalid"] + result["reasons"]["unknown"]:
        print(f"  {reason}")
    return CODES[result["verdict"]]


def repeat(options):
    """Run after run, each in a process of its own: they may need different builds, and none takes the others along."""
    end = time.monotonic() + 60 * options.minutes
    codes = set()
    flags = ["--ssh-node"] * getattr(options, "ssh_node", False) + ["--production"] * options.production
    while not codes or time.monotonic() < end:
        name = options.campaign or campaigns.least_tried()
        codes.add(subprocess.run([ROOT / "dev", "jepsen", name, *flags], check=False).returncode)
    return CODES["invalid"] if CODES["invalid"] in codes else max(codes)


def run_each(options):
    """Each campaign once, with all its parts. Ends with a line for each run, which has the command that repeats it."""
    lines, codes = [], set()
    for words in campaigns.list_runs(options.campaigns or campaigns.CAMPAIGNS):
        plan = campaigns.CAMPAIGNS[words[0]]
        if plan.since > int(postgres.version()):
            lines.append(f"not run, because it needs PostgreSQL {plan.since}: ./dev jepsen {words[0]}")
            codes.add(CODES["unknown"])
            continue
        words += ["--production"] * (options.production and not plan.runner)
        began, known = time.monotonic(), len(campaigns.read_ledger())
        subprocess.run([ROOT / "dev", "jepsen", *words], check=False)
        # Not by the exit code: a harness that crashes ends with 1 too, which would pass for a control's verdict.
        verdict = next((line["verdict"] for line in campaigns.read_ledger()[known:] if line["campaign"] == words[0]), "unknown")
        is_due = verdict == ("invalid" if plan.is_control else "valid")
        codes.add(0 if is_due else CODES[verdict] or CODES["invalid"])
        lines.append(f"{'ok' if is_due else 'FAILED':6} {verdict:7} {(time.monotonic() - began) / 60:3.0f} min  "
                     f"./dev jepsen {' '.join(words)}")
    print("", *lines, sep="\n")
    return CODES["invalid"] if CODES["invalid"] in codes else max(codes)


def campaign_name(word):
    if word not in campaigns.CAMPAIGNS:
        raise argparse.ArgumentTypeError(f"choose from: {', '.join(campaigns.CAMPAIGNS)}")
    return word


def main():
    parser = argparse.ArgumentParser(prog="./dev jepsen", description="Fault tests: docs/internals/verification.md",
                                     epilog="Exit code: 0 valid, 1 invalid, 3 unknown.")
    commands = parser.add_subparsers(required=True, metavar="COMMAND")
    command = commands.add_parser("check", help="judge one history in Jepsen's notation")
    command.add_argument("files", nargs="+", metavar="FILE", help="of several the events are put in order by their times")
    command.add_argument("--as", dest="kind", choices=checker.CHECKS,
                         help="which checker; default: by what its clients did")
    command.add_argument("--level", choices=append.LEVELS, default="strong-snapshot-isolation",
                         help="for transactions on lists; default: %(default)s")
    command.set_defaults(run=check)
    command = commands.add_parser("totals", help="add the ledger up")
    command.set_defaults(run=lambda _: print(totals.describe(campaigns.read_ledger())))
    command = commands.add_parser("nightly", help="all campaigns, each as long as the others")
    command.add_argument("--minutes", type=float, default=60, help="begin runs for so long; default: %(default)s")
    command.add_argument("--production", action="store_true", help=PRODUCTION_HELP)
    command.set_defaults(campaign=None)
    command = commands.add_parser("all", help="each campaign once, with all its parts; the controls have to be invalid")
    command.add_argument("campaigns", nargs="*", type=campaign_name, metavar="CAMPAIGN", help="only these")
    command.add_argument("--production", action="store_true", help=PRODUCTION_HELP)
    command.set_defaults(run=run_each)
    for name, plan in campaigns.CAMPAIGNS.items():
        command = commands.add_parser(name, help=f"runs of {plan.seconds} seconds" if plan.seconds else "faults in turn")
        command.add_argument("--minutes", type=float, default=0, help="begin runs for so long; default: one run")
        command.add_argument("--seconds", type=float, help="of the run")
        command.add_argument("--seed", type=int, help="a run that does not count; default: a new one")
        choice = command.add_mutually_exclusive_group()
        choice.add_argument("--faults", type=lambda words: words.split(","), metavar="NAME,…",
                            help="these, instead of the campaign's; such a run does not count either")
        if plan.part:
            choice.add_argument("--part", type=int, choices=range(1, len(campaigns.list_parts(plan)) + 1),
                                help="this part of its faults; default: those that the ledger has least of")
        command.add_argument("--ssh-node", action="store_true", help="that hook instead of agents; it does not count either")
        command.add_argument("--production", action="store_true", help=PRODUCTION_HELP)
        command.set_defaults(run=run, campaign=name, part=None)
    options = parser.parse_args()
    return repeat(options) if getattr(options, "minutes", 0) else options.run(options)


if __name__ == "__main__":
    sys.exit(main())
