"""Counts tests in the reports of pytest, Meson and programs that print TAP."""
import dataclasses
import json
import pathlib
import re
import xml.etree.ElementTree

from testing import IS_ROOT

CANNOT_RUN = "cannot run on this machine" + ("" if IS_ROOT else ", or needs root")
REASON_LENGTH = 1200  # The summary repeats why a test failed, because a CI service may keep only the end of a log.


@dataclasses.dataclass
class Count:
    passed: int = 0
    failed: list[str] = dataclasses.field(default_factory=list)
    skipped: list[tuple[str, str]] = dataclasses.field(default_factory=list)  # The reason, and the test.

    def __add__(self, other: "Count") -> "Count":
        return Count(self.passed + other.passed, self.failed + other.failed, self.skipped + other.skipped)

    def __str__(self) -> str:
        return f"{self.passed} passed, {len(self.failed)} failed, {len(self.skipped)} skipped"


def parse_tap(text: str) -> Count:
    count = Count()
    for verdict, name in re.findall(r"^(ok|not ok) \d* *(?:- )?(.*)$", text, re.MULTILINE):
        if verdict == "not ok":
            count.failed.append(name)
        elif "# SKIP" in name:
            count.skipped.append((CANNOT_RUN, name.replace("# SKIP", "").strip()))
        else:
            count.passed += 1
    return count


def read_tap(log: pathlib.Path) -> Count:
    return parse_tap(log.read_text(errors="replace"))


def read_meson(log: pathlib.Path) -> Count:
    """A cmocka program prints a TAP line for each of its tests. Any other program is one test."""
    report = re.search(r"^Full log written to (.*)\.txt$", log.read_text(errors="replace"), re.MULTILINE)
    total = Count()
    for line in pathlib.Path(f"{report[1]}.json").read_text().splitlines() if report else ():
        program = json.loads(line)
        count = parse_tap(program.get("stdout", ""))
        if program["result"] not in ("OK", "SKIP"):
            count.failed = count.failed or [program["name"]]  # A crash, a leak or a timeout names no test.
        elif count == Count():
            count = Count(1) if program["result"] == "OK" else Count(skipped=[(CANNOT_RUN, program["name"])])
        total += count
    return total


def read_pytest(log: pathlib.Path) -> Count:
    count, report = Count(), log.with_suffix(".xml")
    for case in xml.etree.ElementTree.parse(report).iter("testcase") if report.exists() else ():
        name, skip = case.get("name", ""), case.find("skipped")
        failures = [each.get("message", "") for each in case if each.tag in ("failure", "error")]
        if failures:
            count.failed.append(f"{name}\n    {' '.join(failures[0].split())[:REASON_LENGTH]}")
        elif skip is not None:
            count.skipped.append((skip.get("message", ""), name))
        else:
            count.passed += 1
    return count
