"""Thousands of clients of a pooler in one thread. They speak the wire protocol themselves, and log in by trust.

    crowd = Crowd(lab.host("client", "10.0.3.1"), pooler, 10000)
    outcome = crowd.write_during(lambda: group.cli("switchover", "main"), rate=200)
"""
import collections
import concurrent.futures
import dataclasses
import itertools
import selectors
import socket
import struct
import time
from typing import Any, Callable

from lab.hosts import Host

FAST_FAIL = "server login has been failing"
PATIENCE_S = 120
NUMBERS = itertools.count(1)


@dataclasses.dataclass
class Outcome:
    """What one period of writing has cost."""

    errors: collections.Counter[str]  # Each of these clients is disconnected.
    gap_s: float  # The longest time without an acknowledged write.

    @property
    def bystanders(self) -> int:
        """Clients that the pooler turned away without having given them a server."""
        return sum(count for message, count in self.errors.items() if FAST_FAIL in message)

    @property
    def on_server(self) -> int:
        return self.errors.total() - self.bystanders


@dataclasses.dataclass
class Client:
    plug: socket.socket
    received: bytes = b""
    number: int = 0  # Of the row that it is writing; 0 while it logs in.


class Crowd:
    """@count clients on @host. They take turns at inserting a row into the table `ledger`."""

    def __init__(self, host: Host, pooler: Any, count: int) -> None:
        self.idle: collections.deque[Client] = collections.deque()
        self.acknowledged: dict[int, float] = {}
        self._errors: collections.Counter[str] = collections.Counter()
        self._busy = selectors.DefaultSelector()
        words = b"user\0writer\0database\0app\0\0"
        with host.network():
            for number in range(count):
                client = Client(socket.create_connection((pooler.host.address, pooler.port), PATIENCE_S))
                self._send(client, struct.pack("!II", len(words) + 8, 3 << 16) + words)
                if number % 100 == 0:  # The listen queue is short.
                    self._finish()
        self._finish()
        assert len(self.idle) == count, self._errors

    def close(self) -> None:
        for client in self.idle:
            client.plug.close()
        self._busy.close()

    def write_once(self) -> None:
        """Every client, all at the same time."""
        for _ in range(len(self.idle)):
            self._write()
        self._finish()

    def write_during(self, action: Callable[[], Any], rate: int) -> Outcome:
        """@rate rows a second, from a second before @action until a second after it. Then each client writes once."""
        self._errors = collections.Counter()
        begin, sent = time.monotonic(), 0
        with concurrent.futures.ThreadPoolExecutor(1) as thread:
            steps = [thread.submit(time.sleep, 1), thread.submit(action), thread.submit(time.sleep, 1)]
            while not steps[-1].done():
                due = int((time.monotonic() - begin) * rate)
                for _ in range(min(due - sent, len(self.idle))):
                    self._write()
                sent = due
                self._receive(0.005)
        steps[1].result()
        self._finish()
        times = [at for at in self.acknowledged.values() if at > begin]
        self.write_once()
        return Outcome(self._errors, max(later - earlier for earlier, later in itertools.pairwise(times)))

    def _write(self) -> None:
        client = self.idle.popleft()
        client.number = next(NUMBERS)
        query = b"INSERT INTO ledger VALUES (%d)\0" % client.number
        self._send(client, b"Q" + struct.pack("!I", len(query) + 4) + query)

    def _send(self, client: Client, message: bytes) -> None:
        self._busy.register(client.plug, selectors.EVENT_READ, client)
        try:
            client.plug.sendall(message)
        except OSError as error:
            self._fail(client, str(error))

    def _fail(self, client: Client, message: str) -> None:
        self._errors[message] += 1
        self._busy.unregister(client.plug)
        client.plug.close()

    def _finish(self) -> None:
        deadline = time.monotonic() + PATIENCE_S
        while self._busy.get_map():
            assert time.monotonic() < deadline, f"{len(self._busy.get_map())} clients still wait"
            self._receive(1)

    def _receive(self, timeout: float) -> None:
        for key, _ in self._busy.select(timeout):
            try:
                data = key.data.plug.recv(65536)
            except OSError:
                data = b""
            if data:
                key.data.received += data
                self._read_messages(key.data)
            else:
                self._fail(key.data, "connection closed")

    def _read_messages(self, client: Client) -> None:
        while len(client.received) >= 5:
            kind, length = struct.unpack_from("!cI", client.received)
            if len(client.received) <= length:
                return
            body, client.received = client.received[5:length + 1], client.received[length + 1:]
            # A commit that ends with a warning may not have been replicated.
            if kind == b"E" or (kind == b"N" and b"SWARNING\0" in body):
                self._fail(client, next(field[1:] for field in body.split(b"\0") if field[:1] == b"M").decode())
                return
            if kind == b"Z":
                if client.number:
                    self.acknowledged[client.number] = time.monotonic()
                self._busy.unregister(client.plug)
                self.idle.append(client)
                return
