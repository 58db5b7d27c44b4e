"""Packages for the lab's machines: the code under test, earlier releases, and PostgreSQL."""
import functools
import os
import pathlib
import re
import shutil
import subprocess

from lab import postgres
from lab.controllers import ROOT

# Those that have a package, with their commits.
RELEASES = {"0.2.0": "6412ec5", "0.3.0": "ab9251a1", "0.4.0": "1d8d5004", "0.5.0": "893a0a0b"}
SCRIPTS = ("preinst", "postinst", "prerm", "postrm")


def _run(*command, **environment):
    done = subprocess.run(command, env={**os.environ, **environment}, capture_output=True, text=True, check=False)
    if done.returncode:
        raise RuntimeError(f"{command[0]}: {done.stderr[-4000:]}")
    return done.stdout.strip()


@functools.cache
def built():
    """The path of the .deb, with the programs of build/ as they are shipped. `./dev test` has made it, and names it in
    PGREGENT_PACKAGE. Otherwise it is made here."""
    return pathlib.Path(os.environ.get("PGREGENT_PACKAGE") or
                        _run(ROOT / "tools/package", PGREGENT_BUILD="build", PGREGENT_SKIP_LINTIAN="1"))


@functools.cache
def portable(*kinds):
    """The paths of the packages of these @kinds, which are "ubuntu", "rpm" and "tarball". They are made of build/,
    unless `./dev test` has made them and names them in PGREGENT_RPM and the like."""
    made = [os.environ.get(f"PGREGENT_{kind.upper()}") for kind in kinds]
    if all(made):
        return list(map(pathlib.Path, made))
    paths = _run(ROOT / "tools/package", *kinds, PGREGENT_BUILD="build", PGREGENT_SKIP_LINTIAN="1")
    return [pathlib.Path(path) for path in paths.splitlines()]


def released(release):
    """The package of one of RELEASES. It is built once, and stays in the cache."""
    return pathlib.Path(_run(ROOT / "tools/release", RELEASES[release], "package"))


def is_installed(version):
    """Whether this machine's own packages include that PostgreSQL."""
    return (postgres.PROGRAMS / version / "bin/postgres").exists()


def postgresql(version, directory):
    """The server's package, put together again in @directory from the files that the lab runs and Debian's scripts.

    A download would need a network, and the programs of another Debian release run only as tools/postgres left them.
    """
    name = f"postgresql-{version}"
    tree, package = directory / name, directory / f"{name}.deb"
    if package.exists():
        return package
    (tree / "DEBIAN").mkdir(parents=True)
    if is_installed(version):
        for path in map(pathlib.Path, _run("dpkg-query", "--listfiles", name).splitlines()):
            if path.is_file():
                (tree / path.parent.relative_to("/")).mkdir(parents=True, exist_ok=True)
                shutil.copy2(path, tree / path.relative_to("/"), follow_symlinks=False)
        control, scripts = _run("dpkg-query", "--status", name), f"/var/lib/dpkg/info/{name}."
    else:
        source, programs = postgres.find_cached(version), f"usr/lib/postgresql/{version}"
        if (source / "DEBIAN").exists():
            shutil.copytree(source / programs, tree / programs, symlinks=True)
            control, scripts = (source / "DEBIAN/control").read_text(), f"{source}/DEBIAN/"
        else:  # From conda-forge. Debian's scripts take the release from the package's name, so any release's will do.
            shutil.copytree(source / "bin", tree / programs / "bin", symlinks=True)
            own = f"postgresql-{postgres.installed_version()}"
            control, scripts = _run("dpkg-query", "--status", own).replace(own, name), f"/var/lib/dpkg/info/{own}."
    for script in SCRIPTS:
        shutil.copy(scripts + script, tree / "DEBIAN" / script)
    # Without dependencies, since dpkg does not know the libraries in the cache.
    fields = re.findall(r"^(?:Package|Version|Architecture|Maintainer|Provides|Description): .*\n", control, re.M)
    (tree / "DEBIAN/control").write_text("".join(fields))
    _run("dpkg-deb", "--build", "-Znone", tree, package)
    shutil.rmtree(tree)
    return package
