"""What tools/reference.py is made of: markdown.py reads and writes tables, and each other module knows one kind."""
import pathlib
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tests/unit"))
from c_source import read_sources, strip_comments  # noqa: E402


class Mistake(Exception):
    """In a page or the source. The message says how to fix it."""


def read_code() -> dict[str, str]:
    """The product's C files without their comments, by their paths."""
    return {path: strip_comments(text) for path, text in sorted(read_sources().items())}
