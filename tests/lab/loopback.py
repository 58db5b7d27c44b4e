"""A lab without root: every host is an address in 127.N.0.0/16 on this machine's own network.

Processes can be killed and paused, but no cable can be cut. The lab works this way when it is not run by root, or when
PGREGENT_LOOPBACK is set.

Connections between loopback addresses come from 127.0.0.1, and pgregent disconnects a standby that streams from an
address that is not its own. So each server also listens on 127.0.0.1, its `replication_host`, and needs its own port.
"""
import contextlib
import os
import socket

IS_ROOT = os.geteuid() == 0
IS_USED = not IS_ROOT or bool(os.environ.get("PGREGENT_LOOPBACK"))
SOURCE = "127.0.0.1"
FIRST_PORT, PORTS_PER_LAB, LABS = 20000, 100, 100  # Below the ports that the kernel gives to clients.


class NeedsNamespaces(PermissionError):
    """Under pytest, it skips the test."""

    def __init__(self, what):
        super().__init__(f"needs root, for {what}")


def port(usual):
    """The port for a program that has a usual one. This machine may run that program itself, on all its addresses."""
    return usual + 10000 if IS_USED else usual


def as_user(user):
    """Options of subprocess.Popen(). Without root, everything runs as the caller."""
    return {"user": user, "group": user, "extra_groups": []} if IS_ROOT else {}


class Loopback:
    """Takes the place of wires.py."""

    def __init__(self):
        self._claim = socket.socket(socket.AF_UNIX)  # An abstract name, which is released however the process ends.
        self.number = next((number for number in range(1, LABS) if self._take(number)), None)
        if self.number is None:
            raise RuntimeError("too many labs run on this machine")
        first = FIRST_PORT + self.number * PORTS_PER_LAB
        self._ports = iter(range(first, first + PORTS_PER_LAB))

    def _take(self, number):
        with contextlib.suppress(OSError):
            self._claim.bind(f"\0pgregent-lab-{number}")
            return True
        return False

    def address(self, address):
        """Where a host is that would have @address in a lab with namespaces."""
        return ".".join(["127", str(self.number), *address.split(".")[2:]])

    def plug(self, host):
        """Gives it a free port for PostgreSQL."""
        for candidate in self._ports:
            with contextlib.suppress(OSError), socket.create_server((SOURCE, candidate)):
                host.postgres_port = candidate
                return
        raise RuntimeError(f"no free port for {host.name}")

    def cut(self, _pairs):
        raise NeedsNamespaces("network faults")

    def cuts(self):
        return {}

    def reap(self):
        self._claim.close()
