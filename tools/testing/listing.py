"""A plugin of pytest that writes the collected tests and their markers to the file PGREGENT_LISTING."""
import json
import os
import pathlib
from typing import Any


def shares_state(item: Any) -> bool:
    """With other tests of its module, which it may then depend on."""
    if item.get_closest_marker("independent"):
        return False
    return any(fixtures[-1].scope == "module" for fixtures in item._fixtureinfo.name2fixturedefs.values())


def pytest_collection_finish(session: Any) -> None:
    tests = [{"id": item.nodeid, "marks": [mark.name for mark in item.iter_markers()],
              "needs": [name for mark in item.iter_markers("needs") for name in mark.args],
              "shares_state": shares_state(item)} for item in session.items]
    pathlib.Path(os.environ["PGREGENT_LISTING"]).write_text(json.dumps(tests))
