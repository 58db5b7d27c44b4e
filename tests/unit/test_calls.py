#!/usr/bin/env python3
"""The files of a directory do not call each other in circles, so they can be read from the bottom up."""
import graphlib
import re
import sys
import unittest

sys.dont_write_bytecode = True
from c_source import STRING, read_sources, strip_comments  # noqa: E402

# With their subdirectories.
DIRECTORIES = ["agent", "cli", "controller/diagnosis", "controller/service/api", "setup"]
# A function, or a table with its initializer.
DEFINITION = re.compile(r"^(?!static\b|extern\b|typedef\b|enum \w* ?{)\w[\w *]*?(\w+)(?:\([^;{]*\)\n{|(?:\[\w*\])? =)",
                        re.MULTILINE)
PRIVATE = re.compile(r"\bstatic\b[\w\s*]*?(\w+) ?[(\[=;]")


def find_circle(sources):
    """The files of one circle, each with the names that it uses from the next."""
    code = {path: re.sub(STRING, '""', strip_comments(text)) for path, text in sources.items()}
    homes = {name: path for path, text in code.items() for name in DEFINITION.findall(text)}
    uses = {path: {} for path in code}
    for path, text in code.items():
        for name in sorted(set(re.findall(r"(?<![\w.>])(?<!struct )\w+", text)) - set(PRIVATE.findall(text))):
            if homes.get(name, path) != path:
                uses[path].setdefault(homes[name], []).append(name)
    try:
        graphlib.TopologicalSorter(uses).prepare()
    except graphlib.CycleError as error:
        circle = error.args[1][::-1]
        return {user: uses[user][used] for user, used in zip(circle, circle[1:])}
    return {}


class Calls(unittest.TestCase):
    def test_calls_run_one_way(self):
        sources = read_sources()
        for directory in DIRECTORIES:
            with self.subTest(directory=directory):
                files = {path: text for path, text in sources.items()
                         if path.startswith(directory + "/") and path.endswith(".c")}
                self.assertGreater(len(files), 1)
                self.assertEqual(find_circle(files), {})

    def test_a_circle_of_functions_and_tables_is_found(self):
        files = {"a.c": "const char *a(int x,\n    int y)\n{\n    return b();\n}\n",
                 "b.c": "int b(void)\n{\n    return table[0].run();\n}\n",
                 "c.c": "const struct step table[] = {{a}};\n"}
        self.assertEqual(find_circle(files), {"a.c": ["b"], "b.c": ["table"], "c.c": ["a"]})

    def test_comments_texts_members_and_private_names_are_no_calls(self):
        files = {"a.c": "int a(void)\n{\n    return b();\n}\n"}
        for rest in ["/* a() */", 'static int x = f("a()");', "static int x = y->a;", "static int a(void);"]:
            with self.subTest(rest=rest):
                self.assertEqual(find_circle({**files, "b.c": "int b(void)\n{\n}\n" + rest}), {})


if __name__ == "__main__":
    unittest.main()
