"""Reads the product's C files for the tests that check them."""
import re
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# These use the product, and the product does not use them.
USERS = ("bench", "jepsen", "tests")
STRING = r'"(?:[^"\\\n]|\\.)*"'
TOKEN = re.compile(rf"""/\*[\s\S]*?\*/|//.*|'(?:[^'\\\n]|\\.)+'|{STRING}""")


def read_sources():
    """Maps paths relative to the root to their text."""
    tops = [top for top in ROOT.iterdir() if (top / "meson.build").exists() and top.name not in USERS]
    return {path.relative_to(ROOT).as_posix(): path.read_text() for top in tops for path in top.rglob("*.[ch]")}


def strip_comments(text):
    """Also drops character constants, which may hold a quote or a bracket. Lines keep their numbers."""
    return TOKEN.sub(lambda match: match[0] if match[0][0] == '"' else "\n" * match[0].count("\n"), text)
