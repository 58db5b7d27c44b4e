#!/usr/bin/env python3
"""A data directory or a copy of one is deleted only through the guard (agent/deletion/deletion.h).

So each other recursive deletion is listed here. Before you add one, make sure that its target holds no server's files.
"""
import re
import unittest
from collections import Counter
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
DELETION = re.compile(r'\b(tree_remove|tree_remove_as|nftw)\(|"rm"')

# File: how many, and of what.
ALLOWED = {
    "agent/backup/detour.c": (1, "a status file of the archiver"),
    "agent/backup/install.c": (1, "standby.signal"),
    "agent/backup/replay.c": (1, "pgBackRest's spool"),
    "agent/backup/scratch.c": (2, "marks, the spool, and a file of settings"),
    "agent/backup/seek.c": (2, "a fetched segment"),
    "agent/backup/task.c": (1, "a task's state"),
    "agent/configure/admit.c": (1, "a mark"),
    "agent/configure/staging.c": (2, "a copy of the configuration"),
    "agent/data/aside.c": (1, "standby.signal"),
    "agent/data/places.c": (2, "a list, and a link"),
    "agent/declared.c": (1, "a file of settings"),
    "agent/deletion/deletion.c": (1, "the guard itself"),
    "agent/discarded/kept.c": (1, "an older copy of discarded WAL"),
    "agent/discarded/tail.c": (2, "links to segments"),
    "agent/files.c": (2, "the definition"),
    "agent/nocancel/installer.c": (1, "a file of settings"),
    "agent/repair/clone.c": (1, "recovery.signal"),
    "agent/repair/crash.c": (1, "postmaster.pid"),
    "agent/repair/delta.c": (1, "postmaster.pid"),
    "agent/repair/prepared.c": (1, "a mark"),
    "agent/repair/rewind.c": (2, "signal files"),
    "agent/repair/supply.c": (1, "a fetched segment"),
    "agent/server/journal.c": (4, "the journal, a link, and recovery.signal"),
    "agent/server/wal_reader.c": (1, "a spool"),
    "agent/supervisor/supervisor.c": (1, "a container's run directory"),
    "agent/upgrade/check.c": (1, "sockets and logs of temporary servers"),
    "agent/upgrade/convert.c": (1, "standby.signal"),
    "agent/upgrade/state.c": (1, "sockets and logs of temporary servers"),
    "agent/wal/pusher.c": (1, "pgBackRest's spool"),
    "agent/wal/slot_files.c": (4, "drafts of a slot"),
    "setup/credentials/renewal_host.c": (1, "a draft of certificates"),
    "setup/host/system.c": (3, "the definition, and the guard of the set-up commands"),
    "setup/leave/host.c": (1, "the agent's run directory"),
    "setup/succession/host.c": (1, "a draft of the configuration"),
}


class Deletions(unittest.TestCase):
    def test_no_recursive_deletion_is_unlisted(self):
        found = Counter()
        for directory in "agent", "base", "cli", "cluster", "controller", "hooks", "setup":
            for source in (ROOT / directory).rglob("*.c"):
                found[str(source.relative_to(ROOT))] = len(DELETION.findall(source.read_text()))
        self.assertEqual(dict(+found), {name: count for name, (count, _) in ALLOWED.items()})

    def test_backups_expire_in_one_place(self):
        callers = [source.name for source in (ROOT / "agent").rglob("*.c") if '"expire"' in source.read_text()]
        self.assertEqual(callers, ["expire.c"])
        self.assertIn("deletion_allows_expiry(", (ROOT / "agent/backup/expire.c").read_text())


if __name__ == "__main__":
    unittest.main()
