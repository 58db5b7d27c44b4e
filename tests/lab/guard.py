#!/usr/bin/python3
"""Removes one lab from the machine: its processes, namespaces, cgroups and files.

    guard.py [--keep] LAB

acts as soon as its standard input ends. A lab holds the other end, so everything goes with the process that made it,
whether that returned, was interrupted or was killed. By hand (after `./dev demo --keep`): guard.py LAB </dev/null

All there is to know is the lab's name: namespaces are called LAB.HOST, and whoever runs in one of them belongs to it.
On loopback a host's directory stands for its namespace, and its processes carry that directory in their environment.
"""
import argparse
import contextlib
import ctypes
import fcntl
import os
import pathlib
import shutil
import signal
import struct
import subprocess
import sys
import tempfile
import time

NAMESPACES = pathlib.Path("/run/netns")
THROTTLE = pathlib.Path("/sys/fs/cgroup/blkio/blkio.throttle.write_bps_device")
RATIONS = pathlib.Path("/sys/fs/cgroup")  # Of version 1: a directory for each resource.
SEGMENTS = pathlib.Path("/proc/sysvipc/shm")
DYNAMIC_SEGMENTS = pathlib.Path("/dev/shm")
KILLED = "killed"  # A file in the directory of a lab, with pids.
LOOPBACK = "loopback"  # A file in the directory of a lab that has no namespaces.
MARK = "PGREGENT_LAB_HOST"
THAW = 0xC0045878  # An ioctl().


def directory(lab):
    return pathlib.Path(tempfile.gettempdir()) / lab


def cgroups():
    """Where the machine has its version 2 hierarchy, also beside version 1; None where it has none. Under
    `./dev test` it is the job's own group there."""
    if "PGREGENT_CGROUP" in os.environ:
        return pathlib.Path(os.environ["PGREGENT_CGROUP"])
    for line in pathlib.Path("/proc/self/mounts").read_text().splitlines():
        _, path, kind, *_ = line.split()
        if kind == "cgroup2" and os.access(path, os.W_OK):
            return pathlib.Path(path)
    return None


def pids_on_loopback(directories):
    """Marked processes and their descendants. PostgreSQL overwrites its environment, and is known by where it runs."""
    marks = {os.fsencode(f"{MARK}={place}") for place in directories}
    places = {place.resolve() for place in directories}
    parents, found = {}, set()
    for process in pathlib.Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):  # It ended meanwhile, or is another user's.
            head, _, tail = (process / "stat").read_bytes().rpartition(b")")
            state, parent = tail.split()[:2]
            if state != b"Z":
                parents[int(process.name)] = int(parent)
                if (marks.intersection((process / "environ").read_bytes().split(b"\0")) or
                        head.endswith(b"(postgres") and places.intersection((process / "cwd").readlink().parents)):
                    found.add(int(process.name))
    while children := {pid for pid, parent in parents.items() if parent in found} - found:
        found |= children
    return sorted(found - {os.getpid()})


def pids(*namespaces):
    """Every process whose network is one of these, whoever started it; except the caller, who may be visiting."""
    if any(namespace.parent != NAMESPACES for namespace in namespaces):
        return pids_on_loopback(namespaces)
    inodes = {namespace.stat().st_ino for namespace in namespaces}
    found = []
    for process in pathlib.Path("/proc").iterdir():
        with contextlib.suppress(OSError):  # It ended meanwhile.
            if process.name.isdigit() and (process / "ns/net").stat().st_ino in inodes:
                found.append(int(process.name))
    return [pid for pid in found if pid != os.getpid()]


def read_segment(segment, size):
    """The bytes of a System V segment; none if it has gone."""
    libc = ctypes.CDLL(None)
    libc.shmat.restype = ctypes.c_ssize_t
    address = libc.shmat(segment, None, 0)
    if address == -1:
        return b""
    content = ctypes.string_at(address, size)
    libc.shmdt(ctypes.c_void_p(address))
    return content


def dynamic_segments(content):
    """The files that @content names by their random 32-bit handles. Where those stand differs between releases."""
    names = {f"PostgreSQL.{word}" for word, in struct.iter_unpack("I", content[:len(content) // 4 * 4])}
    return [path for path in DYNAMIC_SEGMENTS.glob("PostgreSQL.*") if path.name in names]


def note_killed(lab, killed):
    """For sweep(): the data directory may be replaced, and with it the postmaster.pid that tells whose memory is left."""
    with open(directory(lab) / KILLED, "a", encoding="utf-8") as file:
        file.writelines(f"{pid}\n" for pid in killed)


def segments_of(creators):
    """The id of each, its size, and how many processes have it attached."""
    rows = (line.split() for line in SEGMENTS.read_text(encoding="utf-8").splitlines()[1:])
    return [(segment, size, int(attached)) for _, segment, _, size, creator, _, attached, *_ in rows
            if int(creator) in creators]


def free_memory(creators):
    """PostgreSQL that was killed leaves a System V segment behind, of which a machine has no more than 4096. It names a
    control segment in /dev/shm, which names the server's other files there."""
    for segment, size, attached in segments_of(creators):
        if not attached:
            for control_segment in dynamic_segments(read_segment(int(segment), min(int(size), 4096))):
                with contextlib.suppress(FileNotFoundError):  # A server that starts in that directory removes them too.
                    for path in [*dynamic_segments(control_segment.read_bytes()), control_segment]:
                        path.unlink(missing_ok=True)
            subprocess.run(["ipcrm", "--shmem-id", segment], capture_output=True, check=False)


def kill(*namespaces):
    deadline = time.monotonic() + 30
    killed = set()
    while alive := pids(*namespaces):
        killed.update(alive)
        if time.monotonic() > deadline:
            raise TimeoutError(f"processes survive SIGKILL: {alive}")
        for pid in alive:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        time.sleep(0.01)
    # On loopback, a dying process drops out of pids() before it has detached its memory.
    while any(attached for _, _, attached in segments_of(killed)) and time.monotonic() < deadline:
        time.sleep(0.01)
    free_memory(killed)


def control(place, request, argument=0):
    """An ioctl() to the file system that is mounted there."""
    descriptor = os.open(place, os.O_RDONLY | os.O_DIRECTORY)
    try:
        fcntl.ioctl(descriptor, request, struct.pack("I", argument))
    finally:
        os.close(descriptor)


def throttle(place, bytes_per_second=0, writes_per_second=0):
    """How fast its disk may be written, and how often; 0: as it can."""
    device = os.stat(place).st_dev
    for what, limit in (("bps", bytes_per_second), ("iops", writes_per_second)):
        THROTTLE.with_name(f"blkio.throttle.write_{what}_device").write_text(f"{os.major(device)}:{os.minor(device)} {limit}")


def free(place):
    """Whoever waits for this disk goes on."""
    with contextlib.suppress(OSError):  # It is not frozen, or has no power.
        control(place, THAW)
    with contextlib.suppress(OSError):  # It is no disk, or this machine cannot slow them down.
        throttle(place)


def unmount(place):
    """Also where the last process is still on its way out."""
    deadline = time.monotonic() + 30
    while (done := subprocess.run(["umount", place], capture_output=True, text=True, check=False)).returncode:
        if time.monotonic() > deadline:
            raise TimeoutError(done.stderr)
        time.sleep(0.01)


def remove_cgroup(group):
    """A process that ends leaves its network, and with that pids(), before it leaves its cgroup."""
    deadline = time.monotonic() + 30
    while "populated 1" in (group / "cgroup.events").read_text() and time.monotonic() < deadline:
        time.sleep(0.01)
    for place, _, _ in os.walk(group, topdown=False):  # A host that runs systemd has groups of its own.
        os.rmdir(place)


def sweep(lab, keep_files):
    mounts = [pathlib.Path(line.split()[1]) for line in pathlib.Path("/proc/self/mounts").read_text().splitlines()]
    mounts = [place for place in mounts if directory(lab) in place.parents]
    for place in mounts:
        free(place)
    namespaces = sorted(NAMESPACES.glob(f"{lab}.*"))
    if (directory(lab) / LOOPBACK).exists():
        kill(*directory(lab).iterdir())
    kill(*namespaces)
    locks = [lock for pattern in ("*/data", "*/disk/data") for lock in directory(lab).glob(f"{pattern}/postmaster.pid")]
    dead = [pid for lock in locks for pid in lock.read_text().split()[:1]]
    dead += [pid for notes in directory(lab).glob(KILLED) for pid in notes.read_text().split()]
    free_memory(set(map(int, dead)))  # Of those that were dead before.
    for place in mounts:
        unmount(place)
    for namespace in namespaces:
        subprocess.run(["ip", "netns", "delete", namespace.name], check=True)
    for group in (cgroups() or directory(lab)).glob(f"{lab}.*"):
        remove_cgroup(group)
    with contextlib.suppress(BrokenPipeError):  # The lab need not wait for its files to go, and may be dead.
        os.write(sys.stdout.fileno(), b"gone\n")
        os.close(sys.stdout.fileno())
    if not keep_files:
        shutil.rmtree(directory(lab))


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    parser.add_argument("lab")
    parser.add_argument("--keep", action="store_true", help="leave its files")
    arguments = parser.parse_args()
    if sys.stdin.read() != "stay":
        sweep(arguments.lab, arguments.keep)


if __name__ == "__main__":
    main()
