"""The process in which all clients run, a thread each: `python3 -m jepsen.clients SETTINGS`, until SIGTERM.

SETTINGS is JSON: `directory` for the histories, `servers`, `pooler`, `balancer` and its port for `readers` as DSNs, `seed`,
`start_ns`, the monotonic time that the histories count from, and whether one client `prepares` transactions. On an
installation, the DSNs of its `write_pools` and `read_pools` take the place of the pooler and the balancer.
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


def distribute(kinds, dsns):
    """Each client gets all of @dsns, and begins with another one."""
    return [(kind, dsns[number % len(dsns):] + dsns[:number % len(dsns)]) for number, kind in enumerate(kinds)]


def list_crew(settings):
    """The kind of each client, and where it connects."""
    if "write_pools" in settings:
        return (distribute(workloads.WRITE_POOLS, settings["write_pools"]) +
                distribute(workloads.DIRECT, settings["servers"]) +
                distribute(workloads.READ_POOLS, settings["read_pools"]))
    servers = settings["servers"]
    crew = distribute([*workloads.ANYWHERE, workloads.Batch if settings["prepares"] else workloads.PlainBatch], servers)
    crew += [(kind, [settings["pooler"]]) for kind in workloads.POOLED]
    crew += [(kind, [settings["balancer"]]) for kind in workloads.BALANCED]
    crew += [(kind, [settings["readers"]]) for kind in workloads.READERS]
    return crew + [(kind, [server]) for server in servers for kind in workloads.EACH_SERVER]


def main():
    settings = json.loads(sys.argv[1])
    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    crew = list_crew(settings)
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
