"""`pgregent events --follow` and `pgregent ui` follow the controllers, and `ui` serves only its own page."""
import contextlib
import http.client
import json
import os
import pathlib
import pty
import re
import shlex
import signal
import stat
import subprocess

import pytest

from lab import postgres
from lab.controllers import CLUSTER, SANITIZERS, Controllers
from lab.hosts import Lab, wait_for

STATUS = f"/v1/clusters/{CLUSTER}"


@pytest.fixture(name="group", scope="module")
def fixture_group():
    with Lab() as lab:
        servers = postgres.cluster(lab, count=2)
        group = Controllers(lab, keeps_journal=False)
        group.start()
        group.apply(*servers)
        yield group
        group.stop()


@contextlib.contextmanager
def running(group, *words, environment=(), **streams):
    """`pgregent WORDS` in the background. Yields its process and a function that returns its output so far."""
    path = group.operator.directory / "output"
    with open(path, "w", encoding="utf-8") as output, subprocess.Popen(
            shlex.split(group.shell_command(*words)), env={**os.environ, **SANITIZERS, **dict(environment)},
            **{"stdin": subprocess.DEVNULL, "stdout": output, **streams}) as process:
        try:
            yield process, lambda: path.read_text(encoding="utf-8")
        finally:
            process.kill()


class Page:
    """What a browser on the operator's host would send."""

    def __init__(self, group, output):
        self.group = group
        address = re.compile(r"http://127\.0\.0\.1:(\d+)/#token=([0-9a-f]{32,})\s")
        self.port, self.token = wait_for(lambda: address.search(output()), "the address").groups()

    def open(self, target, body=None, method=None, **headers):
        headers = {"Authorization": f"Bearer {self.token}", **headers}
        with self.group.operator.network():
            connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=30)
            connection.request(method or ("GET" if body is None else "POST"), target, body,
                               {name: value for name, value in headers.items() if value is not None})
        return connection.getresponse()

    def json(self, target, body=None):
        with self.open(target, body) as answer:
            assert answer.status == 200, answer.read()
            return json.load(answer)


def pause_and_resume(group, reason):
    wait_for(lambda: group.cli("pause", CLUSTER, "--reason", reason), "a pause")
    wait_for(lambda: group.cli("resume", CLUSTER), "its end")


def test_follow_prints_each_event_once_although_its_controller_dies(group):
    with running(group, "events", CLUSTER, "--follow", "--json") as (process, output):
        wait_for(output, "the present state")
        pause_and_resume(group, "first")
        wait_for(lambda: "first" in output(), "an event")
        process.send_signal(signal.SIGSTOP)
        group["c1"].kill()  # The first of its endpoints.
        pause_and_resume(group, "second")
        process.send_signal(signal.SIGCONT)
        pause_and_resume(group, "third")
        wait_for(lambda: "third" in output() and output().endswith("\n"), "the events from another controller")
        events = [json.loads(line) for line in output().splitlines()]
    group["c1"].start()
    assert [event["type"] for event in events if event["type"] != "notice"] == ["state"]
    assert re.findall("first|second|third", " ".join(event["what"] for event in events)) == ["first", "second", "third"]
    assert {event["primary"] for event in events} == {"pg1"}
    assert group.run("events", "other", "--follow").returncode == 3


def test_ui_serves_only_its_own_page(group):
    with running(group, "ui") as (process, output):
        page = Page(group, output)
        with page.open("/", Authorization=None) as index:
            assert index.status == 200 and b"<html" in index.read()
            assert "frame-ancestors 'none'" in index.headers["Content-Security-Policy"]
        pause = {"target": f"{STATUS}/pause", "body": '{"reason": "no"}'}
        for status, request in [
                (401, {"target": STATUS, "Authorization": None}),
                (401, {**pause, "Authorization": f"Bearer {page.token[:-1]}"}),
                (401, {"target": "/v1/events", "Authorization": "Bearer " + "0" * len(page.token)}),
                (403, {"target": "/", "Host": f"other.example:{page.port}"}),
                (403, {"target": STATUS, "Host": "localhost.other.example"}),
                (403, {**pause, "Origin": "http://other.example"}),
                (403, {**pause, "Origin": "http://127.0.0.1:1"}),
                (403, {**pause, "Origin": "null"}),
                (403, {"target": f"{STATUS}/failover", "body": "{}"}),
                (400, {**pause, "body": '{"reason": "no"}\0'}),
                (404, {"target": f"{STATUS}%23"}),
                (404, {"target": "/metrics"}),
                (404, {"target": "/v1/clusters/other"}),
                (405, {"target": STATUS, "method": "OPTIONS"})]:
            with page.open(**request) as answer:
                assert answer.status == status, request
                assert not [name for name in answer.headers if name.lower().startswith("access-control")]
        assert page.json(STATUS)["phase"] == "steady"
        listeners = group.operator.run(["ss", "-Hltn", f"sport = :{page.port}"]).stdout
        assert [line.split()[3] for line in listeners.splitlines()] == [f"127.0.0.1:{page.port}"]
        assert group.run("ui", "--port", page.port).returncode == 1
        process.terminate()
        assert process.wait(30) == 0


@pytest.mark.parametrize("port", [":8443", ""])
def test_ui_behind_a_proxy_admits_only_its_name(group, port):
    for option, value in [("--listen", "db1"), ("--listen", "::"), ("--url", "http://db.example"), ("--url", ""),
                          ("--url", "https://"), ("--url", "https://db.example/page"), ("--url", "https://db:443")]:
        done = group.run("ui", option, value)
        assert done.returncode == 2 and option in done.stderr, value
    name = f"db.example{port}"
    with running(group, "ui", "--listen", group.operator.address, "--port", "8432", "--url",
                 f"https://{name}/") as (_, output):
        token = wait_for(lambda: re.search(rf"https://{name}/#token=(\w+)\s", output()), "the address")[1]
        usual = {"Host": name, "Origin": f"https://{name}", "Authorization": f"Bearer {token}"}
        for status, headers in [
                (200, {}),
                (200, {"Host": "127.0.0.1:8432"}),
                (401, {"Authorization": "Bearer 0"}),
                (403 if port else 200, {"Host": "db.example:443"}),
                (403, {"Host": f"{name}:4430"}),
                (403, {"Origin": f"http://{name}"}),
                (403, {"Origin": "https://other.example:8443"}),
                (403, {"Host": "db.example.other.example:8443"}),
                (403, {"Host": f"{group.operator.address}:8432"})]:
            with group["c1"].host.network():
                connection = http.client.HTTPConnection(group.operator.address, 8432, timeout=30)
                connection.request("GET", STATUS, headers={**usual, **headers})
            with connection.getresponse() as answer:
                assert answer.status == status, headers


def test_ui_passes_on_changes_and_events_and_follows_the_controllers(group):
    with running(group, "ui") as (process, output):
        page = Page(group, output)
        with page.open(f"/v1/events?cluster={CLUSTER}") as stream:
            assert stream.headers["Content-Type"] == "text/event-stream"
            page.json(f"{STATUS}/pause", '{"reason": "disks & fans"}')
            assert any(b"disks & fans" in line for line in stream)
        threads = pathlib.Path(f"/proc/{process.pid}/task")
        wait_for(lambda: len(list(threads.iterdir())) == 1, "the stream ends when its reader has left")
        page.json(f"{STATUS}/resume", "")
        first = group[page.json("/v1/whoami")["controller"]]
        first.kill()
        assert page.json("/v1/whoami")["controller"] != first.name
        first.start()
        group.leader()
        with page.open("/v1/events"):
            process.send_signal(signal.SIGINT)
            assert process.wait(30) == 0


def test_ui_opens_a_browser_on_a_desktop_terminal_without_showing_it_the_token(group, tmp_path):
    opener, opened = tmp_path / "xdg-open", tmp_path / "opened"
    opener.write_text(f'#!/bin/sh\nprintf %s "$*" >{opened}\n')
    opener.chmod(0o755)
    desktop = {"PATH": f"{tmp_path}:{os.environ['PATH']}", "DISPLAY": ":0", "SSH_CONNECTION": "",
               "XDG_RUNTIME_DIR": str(tmp_path)}
    with running(group, "ui", environment=desktop) as (_, output):
        Page(group, output).json(STATUS)  # It serves only after it has decided.
        assert not list(tmp_path.glob("*.html"))
    ours, terminal = pty.openpty()
    with running(group, "ui", environment=desktop, stdin=terminal, stdout=terminal) as (process, _):
        launcher = pathlib.Path(wait_for(opened.read_text, "the browser", tolerates=(FileNotFoundError,)))
        assert re.search(r"http://\S+", os.read(ours, 4096).decode())[0] in launcher.read_text(encoding="utf-8")
        assert stat.S_IMODE(launcher.stat().st_mode) == 0o600
        process.terminate()
        assert process.wait(30) == 0 and not launcher.exists()
    os.close(ours)
    os.close(terminal)
