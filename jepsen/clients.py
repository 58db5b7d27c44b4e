"""The process in which all clients run, a thread each: `python3 -m jepsen.clients SETTINGS`, until SIGTERM.

SETTINGS is JSON: `directory` for the histories, `servers`, `pooler`, `balancer` and its port for `readers` as DSNs, `seed`,
`start_ns`, the monotonic time that the histories count from, and whether one client `prepares` transactions.
"""
import json
import pathlib
import signal
import sys
import threading
import time

from jepsen import workloads
from jepsen.checker import edn
from lab.session import Session


class Recorder:
    """Events in the order of their times, as several threads tell them."""

    def __init__(self, path, start_ns, stopping):
        self.start_ns, self.stopping = start_ns, stopping
        self._file = open(path, "w", encoding="utf-8")  # pylint: disable=consider-using-with
        self._lock = threading.Lock()
        self._index = 0

    def write(self, kind, process, f, value, **facts):
        with self._lock:
            event = {"index": self._index, "time": time.monotonic_ns() - self.start_ns, "process": process,
                     "type": edn.Keyword(kind), "f": edn.Keyword(f), "value": value, **facts}
            self._file.write(edn.write(event) + "\n")
            self._index += 1

    def close(self):
        self._file.close()


def serve(client, recorder, process, processes):
    """@process is retired when it got no answer: what it asked for may still happen."""
    due = time.monotonic()
    while not recorder.stopping.is_set():
        if client.turn(recorder, process) == "info":
            process += processes
        due = max(due + client.interval, time.monotonic())
        recorder.stopping.wait(due - time.monotonic())
    client.session.close()


def main():
    settings = json.loads(sys.argv[1])
    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    servers = settings["servers"]
    anywhere = [*workloads.ANYWHERE, workloads.Batch if settings["prepares"] else workloads.PlainBatch]
    crew = [(kind, servers[number % len(servers):] + servers[:number % len(servers)])
            for number, kind in enumerate(anywhere)]
    crew += [(kind, [settings["pooler"]]) for kind in workloads.POOLED]
    crew += [(kind, [settings["balancer"]]) for kind in workloads.BALANCED]
    crew += [(kind, [settings["readers"]]) for kind in workloads.READERS]
    crew += [(kind, [server]) for server in servers for kind in workloads.EACH_SERVER]
    recorders = {name: Recorder(pathlib.Path(settings["directory"]) / f"{name}.edn", settings["start_ns"], stopping)
                 for name in {kind.history for kind, _ in crew}}
    threads = []
    for process, (kind, dsns) in enumerate(crew):
        client = kind(Session(*dsns, patience=kind.patience), f"{settings['seed']}/{process}")
        threads.append(threading.Thread(target=serve, args=(client, recorders[kind.history], process, len(crew))))
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    for recorder in recorders.values():
        recorder.close()


if __name__ == "__main__":
    main()
