"""Makes a small server as slow as a large one: its replay, its checkpoints or its starts.

    with slow_replay(db2, 0.01), slow_checkpoints(db1, 0.009):      # a Machine, or a server of postgres.py
        …

The work is real and goes on in slices, between which its process is stopped for at most LONGEST_STOP_S. So the slowness
costs little processor time. It belongs to the host: after a restart, a reboot or a clone, the new process has it too.

A share of a processor gives other times on another machine. paced_replay() and paced_checkpoints() do not.
"""
import contextlib
import dataclasses
import os
import re
import signal
import threading
import time

SLICE_S = 0.002  # From one look at a working process to the next,
SHORT_SLICE_S = 0.0002  # at one that is ahead even after its stop,
IDLE_S = 0.016  # and at an idle one.
SAVED_S = 0.05  # An idle process saves up its allowance for this long.
LONGEST_STOP_S = 0.4
REPAYMENT = 8  # A process that is ahead is up to so many times slower than it should be.
SEARCH_S = 0.05
UNTITLED_S = 2  # A new process may have its parent's title for so long.

# pg_rewind runs crash recovery in single-user mode.
REPLAY = re.compile(rb"postgres: (\S+: )?startup|\S*postgres\0(.*\0)?--single\0")
CHECKPOINTER = re.compile(rb"postgres: (\S+: )?checkpointer")


def slow_replay(machine, share):
    """Its startup process gets only that @share of a processor, in crash recovery too."""
    return _limited(Limit(machine.host, REPLAY, _processor_seconds, share))


def slow_starts(machine, share):
    """As slow_replay(), but only until the server accepts connections. A start without WAL to replay stays quick."""
    return _limited(Limit(machine.host, REPLAY, _processor_seconds, share, _is_starting))


def slow_checkpoints(machine, share):
    """Its checkpointer gets only that @share of a processor, for restartpoints and the shutdown checkpoint too."""
    return _limited(Limit(machine.host, CHECKPOINTER, _processor_seconds, share))


def paced_replay(machine, bytes_per_s):
    """As slow_replay(), by what it reads: WAL, and the pages that are not in shared_buffers."""
    return _limited(Limit(machine.host, REPLAY, lambda pid: _count_io(pid, b"rchar"), bytes_per_s))


def paced_checkpoints(machine, pages_per_s):
    """As slow_checkpoints(), by the pages that it writes."""
    return _limited(Limit(machine.host, CHECKPOINTER, lambda pid: _count_io(pid, b"syscw"), pages_per_s))


def _read(pid, name):
    with open(f"/proc/{pid}/{name}", "rb", buffering=0) as file:
        return file.read(4096)


def _processor_seconds(pid):
    return int(_read(pid, "schedstat").split()[0]) / 1e9


def _count_io(pid, counter):
    return int(re.search(counter + rb": (\d+)", _read(pid, "io"))[1])


def _is_starting(pid):
    return b"\nready" not in _read(pid, "cwd/postmaster.pid")


@dataclasses.dataclass(eq=False)
class Limit:
    """For each process of @host with such a @title, while it @applies, @meter may rise by @rate in a second."""

    host: object
    title: re.Pattern
    meter: object
    rate: float
    applies: object = lambda pid: True

    def __post_init__(self):
        self._ended = threading.Event()
        self._seen = set()
        self._threads = []

    def impose(self, titles, are_new):
        """On those of @titles, by pid, that it is for. If they @are_new, it counts all that they have done so far."""
        for pid in [pid for pid, title in titles.items() if pid not in self._seen and self.title.match(title)]:
            self._seen.add(pid)
            with contextlib.suppress(OSError):  # The process has ended, or the whole lab.
                if pid in self.host.pids():
                    used = 0 if are_new else self.meter(pid)
                    self._threads.append(threading.Thread(target=self._hold_back, args=(pid, used), daemon=True))
                    self._threads[-1].start()

    def forget(self, pids):
        self._seen -= pids

    def lift(self):
        self._ended.set()
        for thread in self._threads:
            thread.join()

    def _hold_back(self, pid, used):
        """It is stopped only after work that the meter counts, and in proportion. Otherwise a debt from writing pages
        would stop the checkpointer again and again while it holds the lock on pg_control."""
        with contextlib.suppress(PermissionError):
            os.setpriority(os.PRIO_PROCESS, threading.get_native_id(), -20)
        with contextlib.suppress(OSError), open(os.pidfd_open(pid), "rb", buffering=0) as process:  # Until it ends.
            credit_s, then, pause_s = 0, time.monotonic(), SLICE_S
            while not self._ended.is_set() and self.applies(pid):
                before, used, now = used, self.meter(pid), time.monotonic()
                cost_s = (used - before) / self.rate
                credit_s, then = min(SAVED_S, credit_s + now - then - cost_s), now
                if cost_s and credit_s < 0:
                    signal.pidfd_send_signal(process.fileno(), signal.SIGSTOP)
                    self._ended.wait(min(LONGEST_STOP_S, SAVED_S - credit_s, REPAYMENT * cost_s))
                    signal.pidfd_send_signal(process.fileno(), signal.SIGCONT)
                if cost_s:
                    pause_s = SHORT_SLICE_S if credit_s < -LONGEST_STOP_S else SLICE_S
                else:
                    pause_s = min(IDLE_S, 2 * pause_s)
                time.sleep(pause_s)


def _list_pids():
    return {int(name) for name in os.listdir("/proc") if name.isdigit()}


def _read_titles(pids):
    titles = {}
    for pid in pids:
        with contextlib.suppress(OSError):
            titles[pid] = _read(pid, "cmdline")
    return titles


class Keeper:
    """Finds the new processes for all limits in one search, which runs while there is a limit."""

    def __init__(self):
        self._limits = []
        self._lock = threading.Lock()
        self._is_searching = False

    def add(self, limit):
        with self._lock:
            pids = _list_pids()
            limit.impose(_read_titles(pids), are_new=False)
            self._limits.append(limit)
            if not self._is_searching:
                self._is_searching = True
                threading.Thread(target=self._search, args=(pids,), daemon=True).start()

    def remove(self, limit):
        with self._lock:
            self._limits.remove(limit)
        limit.lift()

    def _search(self, known):
        young = dict.fromkeys(known, time.monotonic())
        while True:
            time.sleep(SEARCH_S)
            with self._lock:
                if not self._limits:
                    self._is_searching = False
                    return
                pids, now = _list_pids(), time.monotonic()
                young.update(dict.fromkeys(pids - known, now))
                titles = _read_titles(pids & young.keys())
                for limit in self._limits:
                    limit.forget(known - pids)
                    limit.impose(titles, are_new=True)
                known, young = pids, {pid: found for pid, found in young.items() if found > now - UNTITLED_S}


_keeper = Keeper()


@contextlib.contextmanager
def _limited(limit):
    _keeper.add(limit)
    try:
        yield
    finally:
        _keeper.remove(limit)
