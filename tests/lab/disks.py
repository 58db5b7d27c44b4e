"""A disk of its own for a host, as a file with ext4 in it: its power can fail, it can hang, be slow, or full.

`Lab(disks=True)` gives one to each host that keeps something: host.storage is where. It needs loop devices.
"""
import contextlib
import os
import subprocess
import time

from lab import guard

SIZE = 2 << 30  # Bytes, of which only those written take space.
SHUT_DOWN, FREEZE = 0x8004587D, 0xC0045877  # ioctl() numbers, the same for ext4 and XFS.
NO_LOG_FLUSH = 2
BALLAST = "ballast"


def _run(*command):
    done = subprocess.run([str(word) for word in command], capture_output=True, text=True, check=False)
    if done.returncode:
        raise OSError(f"{command[0]}: {done.stderr.strip()}")
    return done.stdout.strip()


class Disk:
    """Mounted at @place, which is made. @size: in bytes, instead of SIZE."""

    def __init__(self, place, size=None):
        self.place = place
        self.image = place.with_suffix(".ext4")
        self.hangs = False
        self._fillers = 0  # Who wants it full.
        place.mkdir()
        with open(self.image, "wb") as image:
            image.truncate(size or SIZE)
        _run("mkfs.ext4", "-q", "-m", "0", "-E", "assume_storage_prezeroed=1", self.image)
        self._mount()

    def _mount(self):
        _run("mount", "-o", "loop,noatime", self.image, self.place)

    def sync(self):
        """As it is now it survives a power cut."""
        _run("sync", "--file-system", self.place)

    def cut_power(self):
        """What was not synced never reaches the disk. Returns the file that proves it, once power_on() has been called."""
        canary = self.place / f"unsynced-{time.monotonic_ns()}"
        canary.write_text("lost")
        self.break_down()
        return canary

    def break_down(self):
        """Whoever uses it gets errors, until power_on()."""
        guard.control(self.place, SHUT_DOWN, NO_LOG_FLUSH)

    def refuse_writes(self):
        """As ext4 does when it finds itself damaged, until power_on()."""
        _run("mount", "-o", "remount,abort", self.place)

    def power_on(self):
        """After everybody who used it has ended."""
        guard.unmount(self.place)
        deadline = time.monotonic() + 30
        # Whoever made a mount namespace meanwhile has a copy of it, and would get us the same disk again, still without power.
        while _run("losetup", "--associated", self.image):
            if time.monotonic() > deadline:
                raise TimeoutError(f"{self.image} is still mounted in some namespace")
            time.sleep(0.01)
        self._mount()
        if not self._fillers:  # The power may have gone before it was gone for good.
            (self.place / BALLAST).unlink(missing_ok=True)

    @contextlib.contextmanager
    def hung(self):
        """Whoever writes waits."""
        guard.control(self.place, FREEZE)
        self.hangs = True
        try:
            yield
        finally:
            guard.free(self.place)
            self.hangs = False

    @contextlib.contextmanager
    def full(self):
        """Not a block is left, until everybody who asked for that has done."""
        self._fillers += 1
        with open(self.place / BALLAST, "ab") as file:
            while free := os.statvfs(self.place).f_bavail:
                with contextlib.suppress(OSError):  # Somebody else was faster.
                    os.posix_fallocate(file.fileno(), os.fstat(file.fileno()).st_size,
                                       free * os.statvfs(self.place).f_frsize)
        try:
            yield
        finally:
            self._fillers -= 1
            if not self._fillers:
                (self.place / BALLAST).unlink(missing_ok=True)  # It may have gone with the power.

    @contextlib.contextmanager
    def slow(self, bytes_per_second=0, writes_per_second=0):
        """For those who write and wait for it. 0: as many as it can."""
        guard.throttle(self.place, bytes_per_second, writes_per_second)
        try:
            yield
        finally:
            guard.free(self.place)
