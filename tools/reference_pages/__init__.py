"""What tools/reference.py is made of: markdown.py reads and writes tables, and each other module knows one kind."""
import pathlib
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tests/unit"))  # For c_source.


class Mistake(Exception):
    """In a page or the source. The message says how to fix it."""
