"""What `./dev test` is made of: suites.py says what there is, and schedule.py runs it."""
import os
import pathlib

ROOT = pathlib.Path(__file__).resolve().parents[2]
LOGS = ROOT / "build/test-logs"
IS_ROOT = os.geteuid() == 0
