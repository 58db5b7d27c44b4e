"""The container image, built by buildah from packaging/container/Containerfile.

No registry is asked: the base image is a minimal Debian from this machine's package sources. It stays in the cache,
and so does each image, as a root file system with its configuration beside it.
"""
import contextlib
import dataclasses
import fcntl
import hashlib
import json
import pathlib
import platform
import shutil
import subprocess
import tempfile

from lab import guides, packages, postgres
from lab.controllers import ROOT

CACHE = postgres.CACHE / "container"
DIRECTORY = ROOT / "packaging/container"
BUILD = """
export BUILDAH_ISOLATION=chroot
buildah() {{ command buildah --storage-driver vfs --root "$PWD/storage" --runroot "$PWD/run" "$@"; }}
base=$(buildah from scratch)
buildah add --quiet "$base" {base} /
buildah commit --quiet --rm "$base" localhost/base
{command}
mkdir image
buildah inspect --type image localhost/pgregent >image/inspect.json
mv "$(buildah mount "$(buildah from --pull-never localhost/pgregent)")" image/root
"""


@dataclasses.dataclass
class Image:
    root: pathlib.Path
    config: dict  # As the OCI specification has it: User, Env, Entrypoint, Volumes.


def _run(script, directory):
    done = subprocess.run(["unshare", "--mount", "--propagation", "private", "bash", "-ec", script], cwd=directory,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    if done.returncode:
        raise RuntimeError(f"{script}\n{done.stdout[-4000:]}")


@contextlib.contextmanager
def _locked():
    CACHE.mkdir(parents=True, exist_ok=True)
    with open(CACHE / "lock", "w", encoding="utf-8") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield


def _base():
    base, release = CACHE / "base", platform.freedesktop_os_release()["VERSION_CODENAME"]
    if not base.exists():
        _run(f"""archive=$(apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' 'Release: {release}')
                 rm -rf --one-file-system base.new
                 debootstrap --variant=minbase {release} base.new "${{archive%%$'\\n'*}}"
                 printf '#!/bin/sh\\nexit 101\\n' | install /dev/stdin base.new/usr/sbin/policy-rc.d
                 rm base.new/var/cache/apt/archives/*.deb
                 mv base.new base""", CACHE)
    return base


def _build(place):
    """By the command of docs/containers.md, in a directory that looks like the checkout after `./dev package`."""
    debian = platform.freedesktop_os_release()["VERSION_ID"]
    block, = guides.blocks("containers.md", "Build the image")
    command = block.splitlines()[1]
    options = f"--pull-never --build-arg BASE=localhost/base --build-arg DEBIAN={debian}"
    with tempfile.TemporaryDirectory(dir=CACHE) as name:
        work = pathlib.Path(name)
        (work / "build/package").mkdir(parents=True)
        shutil.copy(packages.built(), work / "build/package")
        shutil.copytree(DIRECTORY, work / "packaging/container")
        _run(BUILD.format(base=_base(), command=guides.adapt(command, {" build ": f" build {options} "})), work)
        (work / "image").rename(place)


def image():
    """It is built again when the Containerfile or the package's dependencies change, which takes minutes. So its
    pgregent may be old: containers.py mounts the package under test over it."""
    fields = subprocess.run(["dpkg-deb", "--field", packages.built(), "Depends"], capture_output=True, check=True)
    needs = sorted(word.split()[0] for word in fields.stdout.split(b","))
    digest = hashlib.sha256(b" ".join([(DIRECTORY / "Containerfile").read_bytes(), *needs])).hexdigest()
    place = CACHE / f"image-{digest[:12]}"
    with _locked():
        if not place.exists():
            _build(place)
    return Image(place / "root", json.loads((place / "inspect.json").read_text())["OCIv1"]["config"])
