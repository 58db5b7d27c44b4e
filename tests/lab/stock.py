"""Files that take long to make and that many tests copy, such as a server or an installation that was just set up.

`./dev test` names one directory in PGREGENT_STOCK for all its jobs, and removes it when it ends. So nothing here is
older than the code under test.
"""
import fcntl
import os
import pathlib
import shutil

DIRECTORY = os.environ.get("PGREGENT_STOCK")


def provide(name, fill):
    """The directory @name. The first caller has @fill(directory) make its contents, and the others wait for that."""
    place = pathlib.Path(DIRECTORY, name)
    with open(f"{place}.lock", "w", encoding="utf-8") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not place.exists():
            unfinished = pathlib.Path(f"{place}.new")
            shutil.rmtree(unfinished, ignore_errors=True)
            unfinished.mkdir()
            fill(unfinished)
            unfinished.rename(place)
    return place
