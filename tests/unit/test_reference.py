#!/usr/bin/env python3
"""tools/reference.py follows the source, and refuses what it cannot place. The test `reference` runs its --check."""
import sys
import unittest

sys.dont_write_bytecode = True
from c_source import ROOT  # noqa: E402

sys.path.insert(0, str(ROOT / "tools"))
from reference_pages import Mistake, codes, events, figures, keys, metrics, routes  # noqa: E402


def marked(name, *rows):
    return "\n".join([f"<!-- tools/reference.py: {name} -->", "", *rows, "", "<!-- end -->", ""])


CODES = {"a.c": 'PROBLEM("one"); PROBLEM("two"); PROBLEM("three");'}
PROBLEMS = marked("codes", "| [`two`](old.md#gone), `gone` | B. |", "| `one` | A. |", "| `three` | A. |")


class Reference(unittest.TestCase):
    def test_codes_come_from_the_source_and_keep_their_sentences(self):
        page = "# A\n\n## The agent's `log`\n\nReason codes: `one`,\n`three`.\n\nSee also `two`.\n"
        self.assertEqual(codes.update(PROBLEMS, CODES, {"a.md": page}), marked(
            "codes", "| code | meaning |", "|---|---|",
            "| [`one`](a.md#the-agents-log), [`three`](a.md#the-agents-log) | A. |", "| `two` | B. |"))

    def test_each_name_needs_one_sentence(self):
        for page, message in [(PROBLEMS.replace("`one`", "`other`"), r"add these rows.*\n\| `one` \|"),
                              (PROBLEMS.replace("B.", ""), r"add these rows.*\n\| `two` \|"),
                              (PROBLEMS.replace("`gone`", "`one`"), "one has two rows")]:
            with self.assertRaisesRegex(Mistake, message):
                codes.update(page, CODES, {})

    def test_each_way_to_give_a_code_is_read(self):
        source = """#define REASON_A "a"
                    #define OTHER "other"
                    f(PROBLEM("b", "subject"), PROBLEM(.code = is(x, "word") ? "c" : "d", .message = "message"));
                    log_warning("event", "reason_code=e node=%s", node);"""
        self.assertEqual(codes.find_codes(source), {"a", "b", "c", "d", "e"})

    def test_a_wrong_claim_is_refused(self):
        for page, message in [("## A\n\nReason codes: `four`.\n", "four is not a reason code"),
                              ("## A\n\nReason codes: `one`.\n\n## B\n\nReason codes: `one`.\n", "by a.md#a"),
                              ("## A\n\nText.\n\nReason codes: `one`.\n", "not the first")]:
            with self.assertRaisesRegex(Mistake, message):
                codes.update(PROBLEMS, CODES, {"a.md": page})

    def test_events_are_listed_by_program_and_highest_level(self):
        page = marked("controller warning", "| `failover.x`, `switchover.x`, `both`, `a`, `b`, `gone` | X. |")
        page = events.update(page + marked("agent info"), {
            "controller/service/daemon/story.c": """
                tell(core, is(a, b) ? LOG_LEVEL_INFO : LOG_LEVEL_WARNING, STEP_EVENT(recovery, "x"), node, "text");
                log_debug("both", "text");""",
            "agent/a.c": ' log_warning("both", "text"); log_info(\n is_a ? "a" : "b", "text"); warn(x, "other");'})
        self.assertEqual(page, marked("controller warning", "| warning | meaning |", "|---|---|",
                                      "| `both`, `failover.x`, `switchover.x` | X. |")
                         + marked("agent info", "| info | meaning |", "|---|---|", "| `a`, `b` | X. |"))
        with self.assertRaisesRegex(Mistake, "agent/a.c logs the event name"):
            events.update(page, {"agent/a.c": ' log_info(name, "text");'})

    def test_a_key_has_the_default_of_the_source_and_the_sentence_of_its_own_table(self):
        page = marked("controller keys", "| `a` | 1s | size | One. |") + marked("cluster keys", "| `a` | Two. |")
        page = keys.update(page, {"controller keys": [["a", "2s", "duration"]], "cluster keys": [["a", "x", "name"]]})
        self.assertRegex(page, r"(?s)\| `a` \| 2s \| duration \| One\. \|.*\| `a` \| x \| name \| Two\. \|")

    def test_a_route_needs_its_own_summary(self):
        page = marked("routes for anyone")
        description = "  /a:\n    get:\n      operationId: a\n    post:\n      operationId: b\n      summary: B.\n"
        self.assertIn("| `POST /a` | x y | B. |",
                      routes.update(page, {"route": [["anyone", "POST /a", "x y"]]}, description))
        with self.assertRaisesRegex(Mistake, "give GET /a a summary"):
            routes.update(page, {"route": [["anyone", "GET /a", ""]]}, description)

    def test_bound_figures_follow_the_source_in_their_own_unit(self):
        bound = figures.Figures({"a/x.c": "enum { STEP = 500, A_MS = 3 * STEP, B_S = 120 };",
                                 "b/x.c": "enum { STEP = 7 };\n#define A_MS (1 << 20)\n"}, {"figure": [["k.t", "250"]]})
        for before, after in [("9 s<!--=a/x.c:A_MS-->", "1.5 s"), ("0.5 min<!--=B_S-->", "2 min"),
                              ("1 ms<!--=2*k.t+B_S/1000-->", "620 ms"), ("3MB<!--=b/x.c:A_MS-->", "1MB")]:
            self.assertEqual(bound.update(f"In {before}."), f"In {after}{before[before.index('<'):]}.")
        for page, message in [("1 s<!--=A_MS-->", "a/x.c.*b/x.c"), ("1 s<!--=GONE_MS-->", "has none"),
                              ("1 h<!--=k.t-->", "smaller unit"), ("a minute<!--=B_S-->", "follow a number")]:
            with self.assertRaisesRegex(Mistake, message):
                bound.update(page)
        with self.assertRaisesRegex(Mistake, "bind each duration"):
            figures.require_bound_tables("| 2 min<!--=B_S--> or 5 s |")

    def test_metrics_are_read_with_their_labels(self):
        source = r'''#define B_HELP "Of b."
static void report(void)
{
    report_gauge(report, "pgregent_a", "1 after \"x\", "
                 "or else 0.", json_pack("{s:s, s:s}", "slot", slot, "node", name_of(i)), 1);
    report_gauge(report, "pgregent_b", B_HELP, NULL, find(memo, "backup", 1));
'''
        self.assertEqual(list(metrics.find_metrics(source)), [
            ("a", "gauge", ["cluster", "node", "slot"], '1 after "x", or else 0.'),
            ("b", "gauge", ["cluster"], "Of b.")])
        with self.assertRaisesRegex(Mistake, "labels of pgregent_c"):
            list(metrics.find_metrics(source + 'write_help(out, "pgregent_c", "Of c.");'))


if __name__ == "__main__":
    unittest.main()
