#!/usr/bin/env python3
"""Which hosts the Ansible role sets up, and that no inventory makes it found a second cluster."""
import itertools
import pathlib
import runpy
import sys
import tempfile
import unittest
from unittest import mock

ROLE = pathlib.Path(__file__).resolve().parents[2] / "packaging/ansible/roles/pgregent"
decide = runpy.run_path(str(ROLE / "filter_plugins/pgregent_decide.py"))["decide"]

SILENT = None
NEW = {"state": "new"}
BY_HAND = {"state": "by_hand"}
MEMBER = {"state": "ready", "cluster": "main", "is_founder": False, "can_invite": False, "ca": "1"}
FOUNDER = {**MEMBER, "is_founder": True, "can_invite": True}
JOINING = {**MEMBER, "state": "unfinished"}
FOUNDING = {**FOUNDER, "state": "unfinished", "can_invite": False, "ca": None}


def plan(*hosts, playing=None, witnesses=""):
    """The hosts are called a, b, c and so on."""
    names = "abcde"[:len(hosts)]
    answers = [{"item": name, **({"host": host} if host else {"msg": "timed out"})} for name, host in zip(names, hosts)]
    return decide(answers, list(playing or names), "main", [name in witnesses for name in names])


def turns(decision):
    """In capitals where the host gets a token."""
    return "".join(turn["host"].upper() if turn["needs_token"] else turn["host"] for turn in decision["turns"])


class Decide(unittest.TestCase):
    def assert_refused(self, decision, words):
        self.assertEqual(decision["turns"], [])
        self.assertIn(words, next(iter(decision["refusals"].values())))

    def test_founds_only_if_every_host_says_that_it_is_new(self):
        limits = [each for n in (1, 2, 3) for each in itertools.combinations("abc", n)]
        for hosts in itertools.product([SILENT, NEW, BY_HAND, MEMBER, FOUNDER, JOINING, FOUNDING], repeat=3):
            for playing in limits:
                decision = plan(*hosts, playing=playing)
                founds = decision.get("founder") in decision.get("new", ())
                self.assertEqual(founds, hosts == (NEW,) * 3 and "a" in playing, (hosts, playing))
                self.assertLessEqual(set(turns(decision).lower()), set(playing))

    def test_earlier_hosts_run_again_to_learn_of_later_ones(self):
        self.assertEqual(turns(plan(NEW, NEW, NEW)), "aBCab")
        self.assertEqual(turns(plan(NEW, MEMBER, FOUNDER)), "cbAcb")
        self.assertEqual(turns(plan(FOUNDER, MEMBER, MEMBER)), "abc")

    def test_witness_never_founds(self):
        self.assertEqual(turns(plan(NEW, NEW, NEW, witnesses="a")), "bACba")
        self.assert_refused(plan(NEW, witnesses="a"), "no witness")

    def test_interrupted_runs_continue_first_and_without_a_token(self):
        decision = plan(NEW, JOINING, FOUNDING)
        self.assertEqual((turns(decision), decision["inviter"]), ("cbAcb", "c"))
        self.assert_refused(plan(NEW, FOUNDING, playing="a"), "a cluster exists")

    def test_host_with_the_ca_invites_even_from_outside_the_run(self):
        decision = plan(NEW, {**MEMBER, "can_invite": True}, MEMBER, playing="a")
        self.assertEqual((turns(decision), decision["inviter"]), ("A", "b"))
        self.assert_refused(plan(NEW, MEMBER, MEMBER), "a cluster exists")

    def test_silent_host_stops_only_itself(self):
        decision = plan(SILENT, MEMBER, MEMBER)
        self.assertEqual((turns(decision), decision["refusals"]), ("bc", {"a": "timed out"}))

    def test_hosts_of_other_clusters_are_refused(self):
        self.assert_refused(plan(FOUNDER, {**MEMBER, "cluster": "orders"}), "b is in cluster orders")
        self.assert_refused(plan(FOUNDER, MEMBER, {**FOUNDER, "ca": "2"}, NEW, playing="d"), "a, b; c")
        self.assert_refused(plan(NEW, BY_HAND), "b was set up without")


class Survey(unittest.TestCase):
    CLONE = "---\n# From the backup.\nclone:\n  command:\n  - pgbackrest\n  - restore\n"

    def state_with(self, files):
        with mock.patch.dict(sys.modules, {"ansible.module_utils.basic": mock.Mock()}):
            survey = runpy.run_path(str(ROLE / "library/pgregent_info.py"))["survey"]
        with tempfile.TemporaryDirectory() as etc, mock.patch.dict(survey.__globals__, ETC=pathlib.Path(etc)):
            for name, text in files.items():
                pathlib.Path(etc, name).write_text(text, encoding="utf-8")
            return survey()["state"]

    def test_host_with_only_the_section_clone_is_new(self):
        for text in self.CLONE, '"clone": {max_rate: 50MB}\n':
            self.assertEqual(self.state_with({"agent.yaml": text}), "new")

    def test_any_other_configuration_is_a_set_up_by_hand(self):
        for files in [{"agent.yaml": self.CLONE + "node: db1\n"}, {"agent.yaml": "{clone: {}, node: db1}\n"},
                      {"agent.yaml": ""}, {"agent.yaml": self.CLONE, "pgregent.yaml": ""}]:
            self.assertEqual(self.state_with(files), "by_hand")

    def test_interrupted_join_is_unfinished(self):
        setup = '{"done": {}, "bundle": {"cluster": "main"}, "host": {"is_founder": false}}'
        self.assertEqual(self.state_with({"agent.yaml": "node: db2\n", "setup.json": setup}), "unfinished")


if __name__ == "__main__":
    unittest.main()
