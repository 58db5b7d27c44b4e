"""What the documentation tells people to type and follow exists. tools/reference.py writes its reference tables."""
import os
import pathlib
import re
import shlex
import subprocess

import pytest

ROOT = pathlib.Path(__file__).resolve().parents[2]
BUILD = pathlib.Path(os.environ.get("PGREGENT_BUILD", ROOT / "build"))
PROGRAMS = {"pgregent": BUILD / "cli/pgregent", "pgregentd": BUILD / "controller/pgregentd"}
FOLDERS = ("base", "cluster", "yaml", "raftlog", "health", "hooks", "controller", "cli", "agent", "setup", "vip")
PAGES = [ROOT / "README.md", ROOT / "CONTRIBUTING.md", ROOT / "hooks/README.md", *sorted((ROOT / "docs").rglob("*.md"))]
BLOCKS = re.compile(r"^ *```[\s\S]*?^ *```$|^(?: {4}.*\n)+", re.MULTILINE)
OUTPUT = re.compile(r"^```text\n[\s\S]*?^```$", re.MULTILINE)
COMMAND = re.compile(r"^(?:.* -- )?(pgregentd?) (\S+(?: \S+)*)")  # Two spaces: what follows explains it.
LINK = re.compile(r"\]\(([^)#\s]*)(?:#([^)\s]+))?\)")


def commands():
    """Each distinct one, as a tuple of words."""
    found = set()
    for page in PAGES:
        text = OUTPUT.sub("", page.read_text())
        blocks = "".join(BLOCKS.findall(text)).replace("\\\n", "")
        spans = re.findall(r"`([^`\n]+)`", BLOCKS.sub("", text))
        lines = re.split(r"\n| && | \|\| ", blocks)
        matches = map(COMMAND.match, [*map(str.strip, lines), *spans])
        found |= {(match[1], *shlex.split(match[2])) for match in matches if match}
    return sorted(found)


def help_of(program, *command):
    done = subprocess.run([PROGRAMS[program], *command, "--help"], capture_output=True, text=True, check=False)
    assert done.returncode == 0, f"{program} {' '.join(command)}: {done.stderr}"
    return done.stdout


@pytest.mark.parametrize("command", commands(), ids=" ".join)
def test_command_exists_with_its_verb_and_options(command):
    program, *words = command
    options = {option[0] for word in words if (option := re.match(r"--[\w-]+", word))}
    text = help_of(program)
    if program == "pgregent" and not words[0].startswith("-"):
        usage = help_of(program, words[0])
        # The verb has a help text of its own.
        if f'"pgregent {" ".join(words[:2])} --help"' in usage or f"\n  {' '.join(words[:2])}  " in usage:
            usage = help_of(program, *words[:2])
        text += usage
        takes_verb = len(words) > 1 and re.match(rf"Usage: pgregent {words[0]} (?:[a-z]|COMMAND)", usage)
        assert not takes_verb or re.search(rf"\b{words[1]}\b", usage.splitlines()[0])
    assert [option for option in sorted(options) if not re.search(rf"{option}\b", text)] == []


def anchors(page):
    """As GitHub makes them of headings."""
    headings = re.findall(r"^#+ (.*)$", page.read_text(), re.MULTILINE)
    return {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in headings}


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_links_lead_somewhere(page):
    for target, anchor in LINK.findall(page.read_text()):
        if "://" not in target:
            other = (page.parent / target).resolve() if target else page
            assert other.exists(), target
            assert not anchor or anchor in anchors(other), f"{target}#{anchor}"


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_connection_strings_survive_a_silent_host(page):
    """Those of libpq that are to outlast a server: they have several hosts, or are the application's."""
    needed = {"connect_timeout", "keepalives_idle", "keepalives_interval", "keepalives_count"}
    pairs = r"(?:\b[a-z_]+=[^\s'\"`]+\s*)+"
    uri = r"(?<!jdbc:)\bpostgres(?:ql)?://[^\s'\"`]+"
    text = re.sub(r"^```go\n[\s\S]*?^```$", "", page.read_text(), flags=re.MULTILINE)  # Its dialer has the settings.
    for string in re.findall(f"{pairs}|{uri}", text):
        if re.search(r"^postgres(ql)?:|\bhost=[\w.-]+,\w|\bhost=.*\suser=app\b", string, re.DOTALL):
            assert needed - set(re.findall(r"(\w+)=[1-9]", string)) == set(), string
            assert "tcp_user_timeout=" in string, string  # It is 0 for a bulk load.


def test_pages_that_the_code_mentions_exist():
    mentioned = {page for folder in FOLDERS for path in (ROOT / folder).rglob("*.[ch]")
                 for page in re.findall(r"docs/[\w/-]+\.md", path.read_text())}
    assert [page for page in sorted(mentioned) if not (ROOT / page).exists()] == []


def test_every_page_is_listed_in_a_readme():
    linked = {(page.parent / target).resolve() for page in PAGES if page.name == "README.md" and "hooks" not in page.parts
              for target, _ in LINK.findall(page.read_text())}
    assert [page.name for page in PAGES[1:] if page not in linked] == []


@pytest.mark.parametrize(("words", "allowed"), [
    pytest.param(r"(?<![\d.])0\.[12]\.0\b", {"upgrading.md", "release-notes.md"}, id="earlier releases"),
    pytest.param("ssh-node", {"configuration.md", "verification.md"}, id="ssh-node"),
    pytest.param(r"\bpg\d\b(?!-)|--username replicator\b", {"manual.md"}, id="names of the set-up by hand")])
def test_guides_are_for_present_hosts_from_init(words, allowed):
    references = {"problems.md", "commands.md"}
    pages = {page.name for page in (ROOT / "docs").rglob("*.md") if re.search(words, page.read_text())}
    assert pages - references - allowed == set()


def test_every_port_of_an_installation_is_documented():
    files = ("setup/setup.h", "setup/invitation/token.h", "setup/postgres/locate.c", "setup/pooler/installed.c", "cluster/agent_protocol.h",
             "cluster/repository.h")
    ports = {port for name in files for port in re.findall(r"_PORT = (\d{4})\b", (ROOT / name).read_text())}
    assert set(re.findall(r"^\| (\d+) \|", (ROOT / "docs/reference/setup.md").read_text(), re.MULTILINE)) == ports
