#!/usr/bin/env python3
"""No program of ours acts on our own wording, and only the printers write the labels of a problem's parts.

A text is matched if it is given to a function or pattern that searches or compares. It counts as our wording if two
of these hold: it is a phrase, it is looked for in a text for people, and it occurs in one of our messages. Use a
reason code instead. If it is what another program says, add it to NOT_OURS.
"""
import re
import sys
import unittest

sys.dont_write_bytecode = True
from c_source import ROOT, STRING, read_sources, strip_comments  # noqa: E402

PRINTERS = {"base/problem.c"}
NOT_OURS = {
    "PostgreSQL": [
        "archiving ", "failed on ", ": archiver", "walsender ", "startup process failure", "shutting down",
        "the database system is", "does not exist", "file ", "pg_hba", "pg_hba.conf", "authentication failed",
        "is a lower setting than on the ", " is a lower setting", "postgres ", "base",
        "prepared transactions", "lock file", "could not write", "listening on",
        "contains errors", "could not load", "could not load ", "certificate file", "private key", "group names",
        "DH parameters", "SSL protocol", "SSL certificate", "SSL error", "ssl_",
        "command line", "configuration file", "environment variable", "io worker",
        "too many c", "out of shared memory", "global", "no recovery target", "symbolic link", "pg_tblspc"],
    "its tools": ["error: ", "could not fetch", " on timeline ", ": need to copy ", "shut down", "CREATE ",
                  "in archive recovery", "is not a directory", "diverged at WAL location ", "out of memory",
                  " warning", "pg_ctl "],
    "libpq": [
        "connection to server", " failed: ", "failed:", "channel binding", "no password supplied", "password",
        "Connection refused", "unexpected", "certificate"],
    "OpenSSL": ["internal error", "cipher"],
    "PgBouncer": ["login rejected", "no such user", "client connections exceeded", "max_client_conn"],
    "the system": ["local ", "No space left", "Permission denied", "No such file"],
    "configuration files": [
        "on_shortage: block", " acks: ", " sync: false", "any ",
        "site: other", "restore_command ", "data_directory ", " user=", " = host=", " host=", " port=", " dbname=",
        "pgregent_reload_test = ", "# Written by pgregent", "# BEGIN pgregent", "# END pgregent",
        "# BEGIN pgregent ", "hostssl all all ", "pgbackrest "],
    # Fixed marks in what programs tell each other, which no message may reword.
    "the log": [" reason_code="],
    "the output of a hook": ["warning: ", "ssh-node: "],
    "the commands of pgbouncer-console.sh": ["--wait "],
    "the reason of a restore's own pause": ["a restore is replacing the data"],
    "the reason of an upgrade's own pause": ["a major upgrade has stopped the servers"],
    "the count of clones in duty_why": ["after one clone, ", "after two clones, "],
    "an observation's sync_names": [", but "],
}
EXCUSED = {text for texts in NOT_OURS.values() for text in texts}

LABEL = re.compile(r"\b(?:HINT|DETAIL):")
PHRASE = re.compile(r"[A-Za-z]{2}:? | [A-Za-z]{2}")
FOR_PEOPLE = re.compile(r"message|detail|hint|reason(?!_code|Code)|what|why|failure|obstacle|warning")
SQL = re.compile(r"\b(?:SELECT|ALTER|CREATE|GRANT|WHERE|FROM)\b")
C_MATCHER = re.compile(r"\b(?:str(?:case)?str|strn?(?:case)?cmp|mem(?:mem|cmp)|sscanf|fnmatch|regcomp"
                       r"|\w*(?:starts_with|ends_with|contains|mentions|says))\(")
JS_TOKEN = re.compile(rf"""/\*[\s\S]*?\*/|//.*|{STRING}|'(?:[^'\\\n]|\\.)*'|`(?:[^`\\]|\\.)*`"""
                      r"|(?<=[(=,!&|] )/(?:[^/\\\n]|\\.)+/|(?<=[(!])/(?:[^/\\\n]|\\.)+/")
JS_MATCHER = re.compile(r"\b(?:includes|startsWith|endsWith|indexOf|lastIndexOf|split|search|match|matchAll|replace"
                        r"|replaceAll|RegExp)\($")
SHELL_STRING = re.compile(r""""(?:[^"\\]|\\.)*"|'[^']*'""")
# After a test's operator, grep or sed, in ${name#pattern}, or as a case that begins with a wildcard.
SHELL_MATCHER = re.compile(r"(?: (?:==|!=|=~) |\b(?:grep|sed)(?: +-\w+)* +|\$\{\w+[#%/]+|(?:^|\|) *(?=\*))"
                           rf"""((?:{SHELL_STRING.pattern}|\\.|[^\s"'}}])+)""")


def fragments(pattern):
    """The plain pieces of a regular expression, a shell pattern or a format."""
    return re.split(r"""\$\{?\w+\}?|%[-.*\d]*[a-z]+|\\[a-zA-Z]|\[[^]]*\]|[*?+|()^${}/"']|\.(?=[*+])""",
                    pattern.replace("\\ ", " "))


def line_of(text, offset):
    return text.count("\n", 0, offset) + 1


# Each reader yields (line, text, subject) for every literal. The subject is the code that looks for the text, or None.

def find_closing(code, start):
    depth = 0
    for token in re.compile(rf"{STRING}|[(){{}}]").finditer(code, start):
        depth += (token[0] in "({") - (token[0] in ")}")
        if depth == 0:
            return token.end()
    return len(code)


def read_c(text, macros):
    code = strip_comments(text)
    spans, indirect = [], []
    for call in C_MATCHER.finditer(code):
        end = find_closing(code, call.end() - 1)
        arguments = code[call.end():end]
        spans.append((call.end(), end, arguments))
        for name in set(re.findall(r"(?<![\w.>])\w+", re.sub(STRING, "", arguments))):
            if table := re.search(rf'\b{name}\[\w*\] = (?=(?:{{\s*)?")', code):
                spans.append((table.end(), code.index(";\n", table.end()), arguments))
            elif name in macros:
                indirect.append((line_of(code, call.start()), macros[name], arguments))
    for literal in re.finditer(rf"{STRING}(?:\s*{STRING})*", code):
        content = "".join(piece[1:-1] for piece in re.findall(STRING, literal[0])).replace('\\"', '"')
        subject = next((arguments for start, end, arguments in spans if start <= literal.start() < end), None)
        is_key = re.search(r"(?:_of|_at|_get)\([^()]*, $", code[max(0, literal.start() - 80):literal.start()])
        if not is_key:
            yield line_of(code, literal.start()), content, subject and subject.replace(literal[0], "")
    yield from indirect


def read_javascript(text, _):
    for token in JS_TOKEN.finditer(text):
        before = text[text.rfind("\n", 0, token.start()) + 1:token.start()]
        if not token[0].startswith(("//", "/*")):
            is_pattern = token[0][0] == "/"
            subject = before + text[token.end():].partition("\n")[0] if is_pattern else before[-40:]
            if before.endswith(("== ", "case ")):  # With a word, these compare a value of the API.
                subject = ""
            elif not is_pattern and not JS_MATCHER.search(before):
                subject = None
            yield line_of(text, token.start()), token[0][1:-1], subject


def read_shell(text, _):
    for number, line in enumerate(text.splitlines(), 1):
        if not line.lstrip().startswith("#"):
            for match in SHELL_MATCHER.finditer(line):
                yield number, match[1], line[:match.start(1)]
            for literal in SHELL_STRING.findall(SHELL_MATCHER.sub("", line)):
                yield number, literal[1:-1], None


def find_violations(sources):
    """`sources` maps paths to their text. Yields the path, the line and the text that is matched or labelled."""
    macros = {name: value[1:-1] for text in sources.values()
              for name, value in re.findall(rf"^#define (\w+) +({STRING})$", text, re.MULTILINE)}
    readers = {"c": read_c, "h": read_c, "js": read_javascript}
    literals = [(path, *literal) for path, text in sorted(sources.items())
                for literal in readers.get(path.rpartition(".")[2], read_shell)(text, macros)]
    messages = "\n".join(text for _, _, text, subject in literals if subject is None and not SQL.search(text) and
                         re.search("[a-z] [a-z%]", text) and text not in macros.values())
    for path, line, text, subject in literals:
        if LABEL.search(text) and path not in PRINTERS:
            yield path, line, LABEL.search(text)[0]
        elif subject is not None:
            for piece in fragments(text):
                signs = [PHRASE.search(piece), FOR_PEOPLE.search(subject), piece in messages]
                if re.search("[a-z]{3}", piece) and sum(map(bool, signs)) >= 2 and piece not in EXCUSED:
                    yield path, line, piece


def read_programs():
    scripts = [*ROOT.glob("web/*.js"), *ROOT.glob("hooks/scripts/*")]
    return read_sources() | {path.relative_to(ROOT).as_posix(): path.read_text() for path in scripts}


class Wording(unittest.TestCase):
    maxDiff = None
    MESSAGES = """f("the specification of %s has changed since it was read"); f("%s: PostgreSQL would not "
                    "start: %s"); f("the %s from %s is blocked"); f("the cluster is paused"); f("restarting %s now");
                  """

    def find(self, path, code):
        return [text for _, _, text in find_violations({"messages.c": self.MESSAGES, path: code})]

    def test_no_program_matches_our_wording(self):
        programs = read_programs()
        self.assertLessEqual({"cli/output.c", "web/summary.js", "hooks/scripts/pgbouncer"}, set(programs))
        self.assertEqual([f"{path}:{line}: {text!r}" for path, line, text in find_violations(programs)], [])

    def test_what_release_0_2_0_matched_is_found(self):
        for path, code, found in [
            ("setup_api.c", 'strstr(err->message, "has changed since it was read") != NULL',
             "has changed since it was read"),
            ("steps.c", 'const char *line = strstr(output, "would not start");', "would not start"),
            ("hold.c", 'strstr(opinion->message, "connection refused") != NULL;', "connection refused"),
            ("status.c", 'strstr(reason, "paused") != NULL;', "paused"),
            ("restart.c", 'strncmp(text_of(problem, "message"), "restarting ", 11) == 0', "restarting "),
            ("output.c", 'const char *hint = strstr(text, " HINT: ");', "HINT:"),
            ("order.c", 'refuse("a rolling restart is in progress. HINT: Follow it.");', "HINT:"),
            ("summary.js", 'problems.some((it) => it.message.includes(" is blocked"));', " is blocked"),
            ("summary.js", 'const [cause] = reason.split(" HINT: ");', "HINT:"),
        ]:
            with self.subTest(code=code):
                self.assertEqual(self.find(path, code), [found])

    def test_other_ways_to_match_are_found(self):
        for path, code in [
            ("a.c", '#define MARK "is blocked"\nbool b = ends_with(text, MARK);'),
            ("a.c", 'static const char *const marks[] = {"is blocked"};\nbool b = strstr(text, marks[i]);'),
            ("a.js", "const b = /is blocked$/.test(text);"),
            ("a.js", 'const b = text === "is blocked";'),
            ("hook", "[[ $said == *'is blocked'* ]]"),
            ("hook", r"[[ $said =~ is\ blocked ]]"),
            ("hook", 'grep -qE "is blocked$" "$log"'),
            ("hook", '    *"is blocked"*) exit 1 ;;'),
            ("hook", 'said=${said%"is blocked"}'),
        ]:
            with self.subTest(code=code):
                self.assertEqual(self.find(path, code), ["is blocked"])

    def test_codes_values_and_comments_are_no_wording(self):
        for path, code in [
            ("a.c", 'strcmp(text_of(cluster, "phase"), "paused") == 0'),
            ("a.c", 'strcmp(err->reason_code, "cluster_paused") == 0'),
            ("a.c", '/* strstr(message, " HINT: ") */'),
            ("a.js", 'cluster.phase === "paused"; // it.message.includes(" is blocked")'),
            ("hook", 'echo "the hook is blocked"'),
        ]:
            with self.subTest(code=code):
                self.assertEqual(self.find(path, code), [])


if __name__ == "__main__":
    unittest.main()
