"""The Debian package of the code under test."""
import functools
import os
import pathlib
import subprocess

from lab.controllers import BUILD, ROOT


@functools.cache
def built():
    """The path of the .deb. `./dev test` has made it of build/, and names it in PGREGENT_PACKAGE. Otherwise it is made
    here, of the build that the lab uses."""
    if path := os.environ.get("PGREGENT_PACKAGE"):
        return pathlib.Path(path)
    environment = {**os.environ, "PGREGENT_BUILD": str(BUILD), "PGREGENT_SKIP_LINTIAN": "1"}
    done = subprocess.run([ROOT / "tools/package"], env=environment, capture_output=True, text=True, check=False)
    if done.returncode:
        raise RuntimeError(f"tools/package: {done.stderr[-4000:]}")
    return pathlib.Path(done.stdout.strip())
