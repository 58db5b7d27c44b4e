#!/usr/bin/env python3
"""Includes between source directories run one way: from a line of LAYERS to an earlier line."""
import re
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]

# Lowest first. Directories on one line do not include each other.
LAYERS = [
    "base",
    "cluster yaml raftlog web",
    "vip",
    "setup/host",
    "setup/invitation",
    "setup",
    "setup/files setup/credentials",
    "setup/postgres",
    "setup/pooler setup/patroni setup/succession",
    "setup/services",
    "setup/survey setup/container setup/leave health hooks agent",
    "agent/routing",
    "agent/barrier agent/health agent/worker agent/supervisor cli controller/core",
    "agent/wal agent/deletion",
    "agent/repository",
    "agent/server",
    "agent/data",
    "agent/discarded",
    "agent/configure",
    "agent/repair",
    "agent/pooler agent/backup agent/nocancel",
    "agent/upgrade",
    "agent/process cli/setup cli/backup controller/service/config controller/act/action"
    " controller/core/format1",
    "controller/act/steps",
    "controller/diagnosis/snapshot",
    "controller/diagnosis/check",
    "controller/diagnosis controller/act/executor",
    "controller/reconcilers",
    "controller/reconcilers/runner controller/reconcilers/archive",
    "controller/reconcilers/slots controller/reconcilers/reads controller/reconcilers/impostors"
    " controller/reconcilers/restart controller/reconcilers/agents controller/reconcilers/path"
    " controller/reconcilers/fitness controller/reconcilers/passwords controller/reconcilers/return"
    " controller/reconcilers/hosts",
    "controller/reconcilers/upgrade",
    "controller/reconcilers/settings",
    "controller/reconcilers/backups controller/reconcilers/drift controller/service/api",
    "controller/service/daemon",
]
# These use the product, and the product does not use them.
USERS = ("bench", "jepsen", "tests")
RANK = {directory: rank for rank, line in enumerate(LAYERS) for directory in line.split()}


def find_violations(sources):
    """`sources` maps paths relative to the root to their text."""
    for path, text in sorted(sources.items()):
        directory = path.rpartition("/")[0]
        if directory not in RANK:
            yield f"{path}: its directory is not in LAYERS"
            continue
        for header in re.findall(r'^\s*#\s*include\s*"([^"]+)"', text, re.MULTILINE):
            target = header.rpartition("/")[0]
            if target != directory and RANK.get(target, len(LAYERS)) >= RANK[directory]:
                yield f"{path} includes {header}"


def read_sources():
    tops = [top for top in ROOT.iterdir() if (top / "meson.build").exists() and top.name not in USERS]
    return {path.relative_to(ROOT).as_posix(): path.read_text() for top in tops for path in top.rglob("*.[ch]")}


class Layers(unittest.TestCase):
    maxDiff = None

    def test_includes_run_one_way(self):
        sources = read_sources()
        self.assertIn("controller/core/core.c", sources)
        self.assertEqual(list(find_violations(sources)), [])

    def test_each_kind_of_violation_is_found(self):
        for path, header in [("base/a.c", "cluster/b.h"), ("cli/a.c", "controller/core/b.h"),
                             ("cli/a.c", "../controller/core/b.h"), ("cli/a.c", "tests/unit/b.h"),
                             ("new/a.c", "base/b.h")]:
            with self.subTest(path=path, header=header):
                self.assertEqual(len(list(find_violations({path: f'#include "{header}"\n'}))), 1)


if __name__ == "__main__":
    unittest.main()
