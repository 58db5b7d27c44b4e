"""Waiting for a condition, without hiding the failures that happen meanwhile.

    wait_for(lambda: pg2.value("SELECT NOT pg_is_in_recovery()"), "pg2 is promoted")
    wait_for(lambda: "ready" in log.read_text(), "it says so", tolerates=(FileNotFoundError,))

A wait goes on after a false value, a NotYet, a server that cannot be reached, and the exceptions that its caller
names. Any other exception ends the test.
"""
import re
import signal
import time

import psycopg2

from lab import pace

# SQLSTATEs of a server that starts or stops, of a lost connection, and of a query that a standby's recovery ended.
PASSING_STATES = ("57P", "08", "40")
CRASH_SIGNALS = (signal.SIGABRT, signal.SIGBUS, signal.SIGFPE, signal.SIGILL, signal.SIGSEGV)
SANITIZER_EXIT_CODE = 99
SANITIZER_REPORT = re.compile(r"ERROR: \w+Sanitizer|\.[ch]:\d+:\d+: runtime error: ")


class NotYet(AssertionError):
    """What was asked for is not so, but may become so. Outside a wait it fails the test."""


class CommandFailed(NotYet):
    """A command on a machine ended with another exit code than the expected one."""


class Crashed(RuntimeError):
    """A program died of a defect, or a sanitizer reported one. No wait tolerates that."""


def reject_crash(command, exit_code, output):
    """Raise Crashed if @command has crashed. A shell reports a signal as 128 and its number."""
    is_signal = any(exit_code in (-number, 128 + number) for number in CRASH_SIGNALS)
    if is_signal or exit_code == SANITIZER_EXIT_CODE or SANITIZER_REPORT.search(output):
        raise Crashed(f"{command}: exit code {exit_code}\n{output}")


def is_unreachable(error):
    """Whether @error says that a server accepts no connections, or has dropped one."""
    if isinstance(error, psycopg2.DatabaseError):
        if error.pgcode is not None:
            return error.pgcode.startswith(PASSING_STATES)
        return type(error) in (psycopg2.OperationalError, psycopg2.DatabaseError)  # From libpq, not from the server.
    return isinstance(getattr(error, "reason", error), ConnectionError)  # urllib wraps it.


def wait_for(condition, what, timeout=60, every=None, tolerates=()):
    """The first true value of @condition, which is called every @every seconds, or else as pace.py says. @tolerates:
    further exception classes that mean "not yet" here. The TimeoutError shows the last value or exception."""
    began = time.monotonic()
    while True:
        value = error = None
        try:
            value = condition()
        except Crashed:
            raise
        except Exception as failure:  # pylint: disable=broad-except
            if not isinstance(failure, (NotYet, *tolerates)) and not is_unreachable(failure):
                raise
            error = failure
        if value:
            return value
        waited = time.monotonic() - began
        if waited > timeout:
            raise TimeoutError(f"{what}: not within {timeout} s; last seen: {error or value!r}") from error
        time.sleep(every if every is not None else 0.01 if waited < 0.5 else pace.LONG_WAIT_S)
