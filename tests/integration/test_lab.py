"""The lab itself: its faults bite, its judge sees losses, and a failover by hand shows the SQL that pgregent automates."""
import functools
import os
import pathlib
import re
import select
import signal
import socket
import subprocess
import sys
import time

import pytest

from lab import guard, postgres
from lab.controllers import Controllers
from lab.frontends import HAProxy, PgBouncer
from lab.hosts import Lab, pairs_of, wait_for
from lab.wires import Switch
from lab.writer import Writer, check

pytestmark = pytest.mark.on_request


def reaches(sender, receiver):
    """Whether a packet gets there and the refusal of a closed port comes back."""
    with sender.network(), socket.socket() as probe:
        probe.settimeout(0.3)
        return probe.connect_ex((receiver.address, 9)) == 111


def test_cut_cables_are_silent_and_heal(lab):
    a, b, c = (lab.host(name, f"10.0.0.{number}") for number, name in enumerate("abc", 1))
    assert reaches(a, b) and reaches(b, a)
    lab.cut(a, b)
    assert not reaches(a, b) and not reaches(b, a) and reaches(a, c) and reaches(c, b)
    lab.heal()
    assert reaches(a, b)
    lab.isolate(c)
    assert not reaches(a, c) and not reaches(c, b) and reaches(a, b)
    lab.heal(c, b)
    assert not reaches(a, c) and reaches(c, b)


def test_cut_one_way_lets_the_other_way_through(lab):
    a, b = lab.host("a", "10.0.0.1"), lab.host("b", "10.0.0.2")
    with bound(a) as at_a, bound(b) as at_b:
        lab.cut(a, b, one_way=True)
        at_b.sendto(b"hello", at_a.getsockname())
        assert at_a.recv(10) == b"hello"
        assert not reaches(a, b)


def test_switch_spoils_one_way_only():
    with Lab(wires=functools.partial(Switch, seed=1)) as lab:
        a, b = lab.host("a", "10.0.0.1"), lab.host("b", "10.0.0.2")
        with bound(a) as at_a, bound(b) as at_b:
            wires, there = lab.wires, pairs_of(a, b, one_way=True)

            def send(count=100):
                """How many of them are there when one arrives that was sent afterwards, on a good day."""
                for _ in range(count):
                    at_a.sendto(b"some", at_b.getsockname())
                wires.spoil(there)
                wires.release(there)
                at_a.sendto(b"last", at_b.getsockname())
                return len(list(iter(functools.partial(at_b.recv, 4), b"last")))

            assert send() == 100
            wires.spoil(there, loss=0.5)
            assert 20 < send() < 80
            wires.spoil(there, duplicates=0.5)
            assert 120 < send() < 180
            wires.spoil(there, damage=0.5)
            assert 20 < send() < 80  # The kernel sees it by their checksums.
            wires.hold(there)
            assert send(3) == 3
            wires.spoil(there, delay_ms=200)
            begin = time.monotonic()
            at_a.sendto(b"slow", at_b.getsockname())
            at_b.sendto(b"fast", at_a.getsockname())
            assert at_a.recv(4) == b"fast" and not select.select([at_b], [], [], 0)[0]
            assert at_b.recv(4) == b"slow" and time.monotonic() - begin >= 0.2


def test_sites_are_distant_subnets_that_are_cut_off_as_a_whole():
    with Lab(wires=Switch) as lab:
        east = lab.add_site("east", "a", "b")
        lab.add_site("west", "c")
        a, b, c, outsider = (lab.host(name, f"10.0.0.{number}") for number, name in enumerate("abcd", 1))
        assert " 10.2.0.3/16 " in c.run(["ip", "address", "show", "eth0"]).stdout
        lab.wires.spoil(pairs_of(a, c))  # The end of a fault does not bring them closer.
        with bound(a) as at_a, bound(c) as at_c:
            begin = time.monotonic()
            at_a.sendto(b"ping", at_c.getsockname())
            at_c.sendto(*at_c.recvfrom(4))
            assert at_a.recv(4) == b"ping" and time.monotonic() - begin >= 0.02
        with east.cut_off():
            assert set(lab.wires.cuts()) == set(pairs_of([a, b], c))
        with east.isolated():
            assert set(lab.wires.cuts()) == set(pairs_of([a, b], [c, outsider]))
        assert not lab.wires.cuts()


def bound(host):
    """A socket for datagrams, with a port that others can name."""
    with host.network():
        opened = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    opened.bind((host.address, 7))
    opened.settimeout(30)
    return opened


@pytest.mark.parametrize("means", ["cgroup", "signals"])
def test_paused_host_does_nothing_until_it_is_resumed(lab, monkeypatch, means):
    if means == "signals":
        monkeypatch.setattr(guard, "cgroups", lambda: None)
    elif guard.cgroups() is None:
        pytest.skip("this machine has no writable cgroup hierarchy of version 2")
    host = lab.host("a", "10.0.0.1")
    # Children come and go, so that a process may be born while the host stops.
    host.start(["sh", "-c", "while :; do sh -c 'date +%s.%N'; done"], log="clock")
    clock = host.directory / "clock.log"
    wait_for(clock.read_text, "the clock ticks")
    host.pause()
    stopped_at = clock.read_text()
    with pytest.raises(TimeoutError):
        wait_for(lambda: clock.read_text() != stopped_at, "a tick during the pause", timeout=0.5)
    host.resume()
    wait_for(lambda: clock.read_text() != stopped_at, "the clock goes on")


def test_clock_of_a_host_is_wrong_for_its_programs_only():
    with Lab(clocks=True) as lab:
        host = lab.host("a", "10.0.0.1")
        try:
            assert host.clock
        except (OSError, subprocess.CalledProcessError) as failure:
            pytest.skip(f"this machine gives us no clocks: {failure}")
        for name, own_clock in {"program": True, "instrument": False}.items():
            host.start(["sh", "-c", "while :; do echo $(date +%s) $(cat /proc/uptime); sleep 0.1; done"], log=name,
                       user="postgres", own_clock=own_clock)

        def error(name):
            """Of the time of day, and of the time since the start of the machine."""
            lines = wait_for((host.directory / f"{name}.log").read_text, "its first line").splitlines()
            day, uptime, _ = lines[-1].split()
            return round(int(day) - time.time(), -2), round(float(uptime) - time.clock_gettime(time.CLOCK_BOOTTIME), -2)

        host.clock.set(86400)
        wait_for(lambda: error("program")[0] == 86400, "it is tomorrow")
        assert error("program")[1] != 0 and error("instrument") == (0, 0)
        host.clock.set(0)
        wait_for(lambda: error("program")[0] == 0, "it is today")


def test_killed_test_run_leaves_nothing_behind():
    script = """
import signal
from lab import postgres
from lab.hosts import Lab
lab = Lab()
_, paused, killed = postgres.cluster(lab)
paused.host.pause()
print(lab.name, flush=True)
input()
killed.kill()
(killed.data / "postmaster.pid").unlink()
print(flush=True)
signal.pause()
"""
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)}
    with subprocess.Popen([sys.executable, "-c", script], env=environment, stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, text=True) as run:
        name = run.stdout.readline().strip()
        spaces = list(guard.NAMESPACES.glob(f"{name}.*"))
        assert len(guard.pids(*spaces)) > 15
        postmasters = [lock.read_text().split()[0] for lock in guard.directory(name).glob("*/data/postmaster.pid")]
        maps = "".join(pathlib.Path(f"/proc/{pid}/maps").read_text() for pid in postmasters)
        memory = set(map(pathlib.Path, re.findall(r"/dev/shm/PostgreSQL\.\d+", maps)))
        assert len(memory) >= 3
        print(file=run.stdin, flush=True)
        run.stdout.readline()
        run.send_signal(signal.SIGKILL)
    wait_for(lambda: not any(path.exists() for path in [*spaces, *memory, guard.directory(name)]), "all of it is gone")


def test_controller_that_crashed_is_found_although_it_was_started_again(lab):
    group = Controllers(lab, count=1)
    group.start()
    member = group["c1"]
    member.kill()
    member.start()
    member.process.send_signal(signal.SIGABRT)
    member.process.wait()
    member.start()
    with pytest.raises(RuntimeError, match="c1: pgregentd ended with -6"):
        group.stop()


@pytest.mark.parametrize("was, forged, complaint", [
    ('"kind":"adopt"', '"kind":"forget"', "the core commands something else"),
    ('"leads":true', '"leads":false', "the core commands something else"),
    ('"event":{"kind":"role"', '"event":"kind":"role"', "the line before this one is damaged"),
], ids=["command", "event", "line"])
def test_journal_that_the_core_does_not_repeat_is_found_at_the_end_of_the_lab(was, forged, complaint):
    with pytest.raises(RuntimeError, match=rf"c1/journal:\d+: {complaint}"), Lab() as lab:
        group = Controllers(lab, count=1)
        group.start()
        group.apply(*postgres.cluster(lab, 2))
        member = group["c1"]
        member.replay()
        member.stop()
        member.journal.write_text(member.journal.read_text().replace(was, forged, 1))


def test_writers_reach_the_primary_through_pooler_and_balancer(lab, servers):
    primary, *standbys = servers
    client = lab.host("client", "10.0.3.1")
    pooler = PgBouncer(lab.host("pooler", "10.0.2.1"), primary)
    balancer = HAProxy(lab.host("balancer", "10.0.2.2"), primary, *standbys)
    writers = [Writer(client, frontend.dsn()) for frontend in (pooler, balancer)]
    for writer in writers:
        writer.wait_write(primary.address)
    pooler.stop()
    pooler.start()
    writers[0].wait_write(primary.address)
    verdict = check(writers[0].stop() + writers[1].stop(), primary)
    assert verdict.sound, verdict


def test_patient_writer_holds_one_session_however_long_nobody_answers(servers):
    primary, *standbys = servers
    for standby in standbys:
        standby.kill()
    writer = Writer(primary.host, primary.dsn(), interval=0, patience=3600)
    sessions = "SELECT count(*) FROM pg_stat_activity WHERE usename = 'app' AND wait_event = 'SyncRep'"
    wait_for(lambda: primary.value(sessions), "it waits for a standby")
    with pytest.raises(TimeoutError):
        wait_for(lambda: primary.value(sessions) != 1, "it gives up", timeout=2)
    assert [operation.kind for operation in writer.stop()] == ["info"]


def test_ssh_gets_no_further_than_the_network(lab):
    here, there = lab.host("a", "10.0.0.1"), lab.host("b", "10.0.0.2")
    command = [*lab.ssh.split(), there.address, "sh", "-c", "readlink /proc/self/ns/net"]
    assert there.run(["readlink", "/proc/self/ns/net"]).stdout == here.run(command).stdout
    lab.cut(here, there)
    assert here.run(command).returncode == 255
    lab.heal()
    there.pause()
    with pytest.raises(subprocess.TimeoutExpired):
        here.run(command, timeout=1)
    there.resume()
    assert here.run(command).returncode == 0
