#!/usr/bin/env python3
"""docs/reference/problems.md lists exactly the reason codes of the source."""
import collections
import re
import sys
import unittest

sys.dont_write_bytecode = True
from c_source import ROOT, read_sources, strip_comments  # noqa: E402

CODE = "[a-z][a-z0-9_]*"
EXPRESSION = r"(?:\([^()]*\)|[^,;()#])*"


def find_codes(text):
    """Those that are defined, assigned to a member or variable, given first to PROBLEM(), or logged."""
    code = strip_comments(text)
    values = re.findall(rf"(?:#define REASON_\w+|\b(?:reason_)?code =|\bPROBLEM\((?!\s*\.))({EXPRESSION})", code)
    given = [name for value in values for name in re.findall(f'"({CODE})"', re.sub(r"\([^()]*\)", "", value))]
    return {*given, *re.findall(f"reason_code=({CODE})", code)}


class ReasonCodes(unittest.TestCase):
    maxDiff = None

    def test_the_reference_has_one_row_for_each_code(self):
        page = (ROOT / "docs/reference/problems.md").read_text()
        rows = re.findall(r"^\| \[?`(\w+)`\S* \|.*\| .+ \|$", page, re.MULTILINE)
        codes = {code for text in read_sources().values() for code in find_codes(text)}
        self.assertIn("no_leader", codes)
        self.assertEqual({"without a row": sorted(codes - set(rows)),
                          "not in the source": sorted(set(rows) - codes),
                          "listed twice": [code for code, n in collections.Counter(rows).items() if n > 1]},
                         {"without a row": [], "not in the source": [], "listed twice": []})

    def test_each_way_to_give_a_code_is_read(self):
        text = """#define REASON_A "a" /* "comment" */
                  #define OTHER "other"
                  f(PROBLEM("b", "subject"), PROBLEM(.code = is(x, "word") ? "c" : "d", .message = "message"));
                  log_warning("event", "reason_code=e node=%s", node);"""
        self.assertEqual(find_codes(text), {"a", "b", "c", "d", "e"})


if __name__ == "__main__":
    unittest.main()
