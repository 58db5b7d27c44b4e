"""What backups and restores cost, on hosts from `init`: ./dev bench backups [--scale N] [--runs N] [--only PART]

The repository is a shared directory. The data is pgbench's.

backup   pgbench runs on the primary while a standby takes a full backup. In the control, the same host takes the same
         backup of an unrelated server with the same data, which uses the shared cores and nothing of the primary.
restore  `pgregent restore` against a tuned `pgbackrest restore` and PostgreSQL's replay, with the same backup and
         target: on one host against `--beside`, and on all hosts at once against a restore of the cluster, until its
         first commit. It runs at --restore-scale and at a tenth of that, with the servers' files on disk.
archive  How fast the primary archives a backlog of pgbench's WAL to S3, with a round trip of 60 ms. The control
         pushes the same files one at a time, with pgBackRest's own defaults.
"""
import argparse
import concurrent.futures
import contextlib
import json
import os
import pathlib
import select
import shutil
import statistics
import sys
import time
from typing import Any, Callable, Iterator

import psycopg2

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "tests"))

from contenders.archiving import compare_archiving  # noqa: E402
from contenders.figures import count_of, format_ratio, format_spread, print_table  # noqa: E402
from lab.hosts import Lab  # noqa: E402
from lab.installation import Installation, ask, choose_version  # noqa: E402
from lab.machines import Machine  # noqa: E402
from lab.repositories import SharedPath  # noqa: E402
from lab.waits import wait_for  # noqa: E402

CLIENTS, ALONE_S = 4, 5
PROCESSES = min(os.cpu_count() or 1, 16)
TRANSACTIONS_PER_SCALE = 200  # Their WAL is what a restore replays.
POSTGRES = "cd /; setpriv --reuid postgres --regid postgres --init-groups env HOME=/var/lib/postgresql"
PGBACKREST = "pgbackrest --config=/var/lib/pgregent-agent/pgbackrest.conf"
OTHER = "--stanza=other --pg1-path=/var/lib/postgresql/{version}/other --pg1-port=5440 --no-archive-check"
COPY = "/var/lib/postgresql/reference"
BALANCE = "SELECT sum(abalance) FROM pgbench_accounts"
# The copy has the node's settings, but no standby and no archive.
REFERENCE = """
{postgres} {pgbackrest} --stanza=main restore --pg1-path={copy} --set={label} --process-max={processes} \
    --type=time '--target={target}' --target-timeline=current --target-action=promote
{postgres} {bin}/postgres -D {copy} --config-file={etc}/postgresql.conf --data-directory={copy} --port=5441 \
    --external-pid-file=/tmp/reference.pid --listen-addresses= --archive-mode=off --hot-standby=off \
    '--restore-command={pgbackrest} --stanza=main --pg1-path={copy} --archive-async --spool-path={copy}-spool \
    --lock-path={copy}-lock --process-max={processes} --archive-get-queue-max=1GB archive-get %f %p' \
    --shared-buffers=2GB --synchronous-standby-names= --default-transaction-read-only=off >/tmp/reference.log 2>&1 &
until grep -qs '^ready' {copy}/postmaster.pid; do
    kill -0 $! || {{ cat /tmp/reference.log; exit 1; }}
    sleep 0.05
done
{postgres} {bin}/psql -XAtq -p 5441 -c 'INSERT INTO ledger VALUES (0)' app
"""


class MachineOnDisk(Machine):
    """Six copies of 5 GB do not fit into memory."""

    def __init__(self, lab: Lab, name: str, *arguments: Any, **options: Any) -> None:
        directory = lab.directory / f"{name}-files"
        directory.mkdir()
        shutil.chown(directory, "postgres", "postgres")
        super().__init__(lab, name, *arguments, shared={"/var/lib/postgresql": directory}, **options)
        self.patience_s = 3600


class Bench:
    """An installation with pgbench's tables and a first backup, which takes further ones only on request."""

    def __init__(self, lab: Lab, scale: int, machine_type: type[Machine] = Machine) -> None:
        self.site, self.scale = Installation(lab, machine_type=machine_type), scale
        self.first = self.site.machines[0]
        repository = SharedPath(lab)
        for machine in self.site.machines:
            repository.attach(machine)
        self.first.run(f"{self.first.bin}/pgbench --initialize --init-steps=dtGvp --scale={scale} '{self.site.dsn}'")
        self.site.wait_caught_up()
        self.first.run(f"pgregent backup setup --repo {repository.url} --every 0 --prove-every 0 --yes")
        self.primary = self.site.wait_healthy(can_fail_over=True)

    def ask(self, query: str) -> object:
        return ask(self.site.application, self.site.dsn, query)

    def pgbench(self, options: str) -> str:
        return f"exec {self.first.bin}/pgbench --client={CLIENTS} --protocol=prepared -n {options} '{self.site.dsn}'"

    def find_standby(self) -> Machine:
        """The one that took the last backup."""
        last = self.first.status()["backups"]["last"]["backup"]
        assert last["node"] != self.primary.name and not last["remark"], last
        return next(machine for machine in self.site.machines if machine.name == last["node"])


# --- A backup

@contextlib.contextmanager
def under_load(bench: Bench) -> Iterator[None]:
    load = bench.primary.start(f"echo $$; {bench.pgbench('--time=86400')}")
    assert load.stdout
    pid = int(load.stdout.readline())
    try:
        yield
        assert load.poll() is None, load.stdout.read()
    finally:
        bench.primary.run(f"kill {pid}", expect=None)
        load.communicate()


def measure_rate(bench: Bench, work: Callable[[], object]) -> tuple[float, float]:
    """Transactions a second during @work, and its seconds. Each of pgbench's takes one transaction id."""
    def look() -> tuple[int, float]:
        return int(str(bench.ask("SELECT pg_snapshot_xmax(pg_current_snapshot())::text"))), time.monotonic()

    bench.primary.sql("CHECKPOINT")  # A backup begins with one, after which each page goes into the WAL in full.
    first, began = look()
    work()
    last, ended = look()
    return (last - first) / (ended - began), ended - began


def compare_backups(bench: Bench, runs: int) -> None:
    standby = bench.find_standby()
    other = OTHER.format(version=standby.version)
    standby.run(f"""pg_createcluster {standby.version} other --port 5440 --start -- --no-sync
                    {POSTGRES} {standby.bin}/pgbench -p 5440 --initialize --init-steps=dtGvp --scale={bench.scale}
                    {POSTGRES} {standby.bin}/psql -p 5440 -c CHECKPOINT
                    {POSTGRES} {PGBACKREST} {other.removesuffix(" --no-archive-check")} stanza-create""")
    works: dict[str, Callable[[], object]] = {
        "No backup": lambda: time.sleep(ALONE_S),
        "A backup of an unrelated server": lambda: standby.run(
            f"{POSTGRES} nice -n 19 ionice -c 2 -n 7 {PGBACKREST} {other} backup --type=full --start-fast"),
        "A backup on a standby": lambda: bench.first.run("pgregent backup now --full")}
    results: dict[str, list[tuple[float, float]]] = {title: [] for title in works}
    with under_load(bench):
        time.sleep(ALONE_S)  # The caches fill.
        for number in range(runs):
            for title in reversed(works) if number % 2 else works:
                results[title].append(measure_rate(bench, works[title]))
                bench.find_standby()
                print(title, results[title][-1], file=sys.stderr, flush=True)
    rates = {title: [rate for rate, _ in pairs] for title, pairs in results.items()}
    alone, control, backup = rates.values()
    print_table([f"scale {bench.scale}, {CLIENTS} clients", "transactions a second", "against no backup", "seconds"],
                [[title, format_spread(rates[title]), format_ratio(rates[title], alone),
                  format_spread([seconds for _, seconds in pairs], digits=1)] for title, pairs in results.items()])
    print(f"\nA backup on a standby against the control: {format_ratio(backup, control)} (target: at least 0.9).")


# --- A restore

class Restores:
    """The target follows a run of pgbench. The ledger is empty there, so its row 0 can be inserted once restored."""

    def __init__(self, bench: Bench) -> None:
        self.bench, self.node = bench, bench.find_standby()
        self.backup, = json.loads(bench.first.run("pgregent backup list --json"))["list"]
        bench.primary.run(bench.pgbench(f"--transactions={bench.scale * TRANSACTIONS_PER_SCALE // CLIENTS}"))
        self.balance, self.target = bench.ask(BALANCE), bench.ask("SELECT clock_timestamp()::text")
        bench.ask("INSERT INTO ledger VALUES (0)")
        segment = bench.primary.value("SELECT 'x' || pg_walfile_name(pg_switch_wal())")
        wait_for(lambda: bench.primary.value(f"SELECT ('x' || last_archived_wal >= '{segment}')::int "
                                             "FROM pg_stat_archiver"), "the target is archived", 300, every=0.5)
        bench.site.wait_caught_up()

    def time_reference(self, nodes: list[Machine]) -> float:
        def restore(node: Machine) -> None:
            node.run(REFERENCE.format(postgres=POSTGRES, pgbackrest=PGBACKREST, copy=COPY, label=self.backup["label"],
                                      processes=PROCESSES, target=self.target, bin=node.bin, etc=node.etc))

        os.sync()
        began = time.monotonic()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(restore, nodes))
        seconds = time.monotonic() - began
        for node in nodes:
            assert int(node.run(f"{POSTGRES} {node.bin}/psql -XAtq -p 5441 -c '{BALANCE}' app")) == self.balance
            node.run(f"{POSTGRES} {node.bin}/pg_ctl stop --mode=immediate -D {COPY}; rm -r {COPY}*")
        return seconds

    def command(self, options: str) -> str:
        return (f"pgregent restore --to '{self.target}' --backup {self.backup['label']} "
                f"--timeline {self.backup['timeline']} --node {self.node.name} {options}")

    def time_copy(self) -> float:
        os.sync()
        began = time.monotonic()
        self.bench.first.run(self.command("--beside"))
        seconds = time.monotonic() - began
        self.bench.first.run("pgregent restore --cancel")
        wait_for(lambda: not any(self.node.path(f"{self.node.data}.pgregent").glob("beside-*")), "it is removed")
        return seconds

    def time_pgregent(self) -> list[float]:
        """Until the old primary stops, until the first commit, and until the command ends with all standbys back."""
        bench, site = self.bench, self.bench.site
        with site.application.network():
            old = psycopg2.connect(site.dsn)
        os.sync()
        began = time.monotonic()
        command = bench.first.start(self.command("--yes"))
        with contextlib.closing(old):  # Logins in a loop would take processor time from the restore.
            while not select.select([old], [], [], 1)[0]:
                assert command.poll() is None, command.communicate()[0]
        times = [time.monotonic() - began]
        wait_for(lambda: bench.ask("INSERT INTO ledger VALUES (0) RETURNING 1"), "the first commit", 600, every=0.1,
                 tolerates=(psycopg2.OperationalError,))
        times.append(time.monotonic() - began)
        output = command.communicate()[0]
        times.append(time.monotonic() - began)
        assert command.returncode == 0, output
        assert bench.ask(BALANCE) == self.balance
        self.settle()
        return times

    def settle(self) -> None:
        """The next run meets neither the backup that follows a restore, nor the data that it has kept."""
        bench = self.bench
        bench.first.run("pgregent restore --release --yes; pgregent backup now")
        wait_for(lambda: not bench.first.status()["kept_data"], "the old data is deleted", every=0.5)
        if bench.site.wait_healthy(can_fail_over=True) is self.node:
            bench.first.run("pgregent switchover main")
        bench.primary = bench.site.wait_healthy(can_fail_over=True)


def compare_restores(bench: Bench, runs: int) -> list[object]:
    """A row of the table."""
    restores = Restores(bench)
    results = []
    for _ in range(runs):
        results.append([restores.time_reference([restores.node]), restores.time_copy(),
                        restores.time_reference(bench.site.machines), *restores.time_pgregent()])
        print(f"scale {bench.scale}", results[-1], file=sys.stderr, flush=True)
    one, copy, three, stopped, committed, ended = zip(*results)
    outage = statistics.median(end - start for start, end in zip(stopped, committed))
    return [f"{restores.backup['size_bytes'] >> 20} MB", format_spread(one, 1), format_spread(copy, 1),
            format_ratio(copy, one), format_spread(three, 1), format_spread(committed, 1),
            format_ratio(committed, three), f"{outage:.1f}", format_spread(ended, 1)]


def main() -> None:
    parser = argparse.ArgumentParser(prog="./dev bench backups", description=__doc__.partition(":")[0])
    parser.add_argument("--scale", type=count_of, default=50, help="for backups; 50 is 777 MB of data, in memory")
    parser.add_argument("--restore-scale", type=count_of, default=340,
                        help="a multiple of 10; 340 is 5 GB of data, and needs 50 GB of disk")
    parser.add_argument("--runs", type=count_of, default=3)
    parser.add_argument("--only", choices=("backup", "restore", "archive"))
    options = parser.parse_args()
    if options.restore_scale % 10:
        parser.error("--restore-scale must be a multiple of 10")
    print(f"PostgreSQL {choose_version()}, {os.cpu_count()} cores. Median (min–max) of {options.runs} runs.")
    if options.only in (None, "archive"):
        compare_archiving(options.runs)
    if options.only in (None, "backup"):
        with Lab() as lab:
            compare_backups(Bench(lab, options.scale), options.runs)
    if options.only in (None, "restore"):
        rows = []
        for scale in (options.restore_scale // 10, options.restore_scale):
            with Lab() as lab:
                rows.append(compare_restores(Bench(lab, scale, MachineOnDisk), options.runs))
        print_table(["backup", "pgBackRest on one host, s", "--beside, s", "ratio", "pgBackRest on all hosts, s",
                     "the cluster, s", "ratio (target: at most 1.5)", "of that without writes, s",
                     "until all standbys stream, s"], rows)


if __name__ == "__main__":
    main()
