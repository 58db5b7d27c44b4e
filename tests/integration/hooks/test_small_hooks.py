"""The hooks fence-agents, notify-webhook and vip: their checks, and failures that must not pass for success."""
import concurrent.futures
import http.server
import json
import pathlib
import shutil

import pytest

from fronts import USER, Hook, example, fixture_front, fixture_trio  # noqa: F401


def test_fence_agents_with_a_real_agent(trio, front):
    """fence_dummy keeps the power state in a file."""
    pg1, pg2, _ = trio
    directory, power = front.directory / "fence", front.directory / "power"
    directory.mkdir()
    power.write_text("on")
    for path in (front.directory, power):
        shutil.chown(path, USER, USER)
    hook = Hook(front, "fence-agents", {"FENCE_DIRECTORY": directory, "PGREGENT_NODE_NAME": "pg1"})
    documented = example("fence-agents", "agent=fence_ipmilan").replace("fence_ipmilan", "fence_dummy")
    options = f"{documented}status_file={power}\n"
    (directory / "pg1").write_text(options)
    assert (hook("check", 1, pg1), power.read_text()) == ("", "on")
    assert "cannot fence pg2" in hook("check", 1, pg1, pg2, expect=2)
    assert "cannot fence pg3" in hook("check", 1, pg1, expect=2, PGREGENT_NODES=1, PGREGENT_NODE_1_NAME="pg3",
                                      PGREGENT_NODE_1_HOST="10.0.1.3")
    (directory / "pg2").write_text("agent=fence_dummy\ntype=fail\nshell_timeout=1 # seconds\n")
    assert "Comments need their own line" in hook("check", 1, pg1, pg2, expect=1)
    assert hook("check", 1, pg1).startswith("warning: ")  # pg2 may be down.
    (directory / "pg2").unlink()

    (directory / "pg1").write_text(options + "action=status\n")
    for event in ("check", "fence"):
        assert "Use off or reboot" in hook(event, 2, pg1, expect=2)
    (directory / "pg1").write_text(options + "action=off    # as in the example of the first release\n")
    hook("fence", 2, pg2)
    assert power.read_text() == "off"
    assert "pg1 is off" in hook("check", 2, pg1, expect=2)


def test_notify_webhook_needs_a_2xx_answer_and_keeps_text_as_text(trio, front):
    received = []

    class Receiver(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            received.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
            self.send_response(int(self.path[1:4]))
            self.send_header("Location", "/204")
            self.end_headers()

        def log_message(self, *_):
            """Keep the test's output clean."""

    with front.network():
        server = http.server.HTTPServer(("127.0.0.1", 0), Receiver)
    url, news = f"http://127.0.0.1:{server.server_port}", 'paused: ", "event": "x\\ & $(id)\n`id` café '
    hook = Hook(front, "notify-webhook", {"WEBHOOK_URL": f"{url}/204?a[]={{b}}"})
    with server, concurrent.futures.ThreadPoolExecutor() as threads:
        threads.submit(server.serve_forever)
        try:
            assert (hook("check", 1, trio[0]), received) == ("", [])
            hook("notify", 1, trio[0], PGREGENT_NEWS=news + "\udcc3")  # Truncated inside a character.
            output = hook("notify", 1, trio[0], expect=1, WEBHOOK_URL=f"{url}/308/SECRET")
            hook("notify", 1, trio[0], expect=1, WEBHOOK_URL=f"{url}/500")
            hook("notify", 1, trio[0], WEBHOOK_URL=f"{url}/200")
        finally:
            server.shutdown()
    line = news.replace("\n", " ")
    assert received[0] == {"text": f"PostgreSQL cluster main: {line}", "event": "notify", "status": None}
    assert "redirect" in output and "SECRET" not in output
    for wrong in ("", "ftp://127.0.0.1/", "http://127.0.0.1/a b"):
        assert "WEBHOOK_URL" in hook("check", 1, trio[0], expect=2, WEBHOOK_URL=wrong)


@pytest.fixture(name="vip")
def fixture_vip(front):
    yield Hook(front, "vip", {"HOOK_SSH": front.lab.ssh, "VIP_ADDRESS": "10.0.3.2/8", "VIP_DEVICE": "eth0"}, "root")
    pathlib.Path("/run/pgregent/vip-10.0.3.2").unlink(missing_ok=True)


def test_vip_check(trio, front, vip):
    pg1, pg2, _ = trio
    assert vip("check", 1, *trio) == ""
    assert "no device eth9" in vip("check", 1, pg1, expect=2, VIP_DEVICE="eth9")
    assert "not an IPv4 address" in vip("check", 1, pg1, expect=2, VIP_ADDRESS="fd00::1/64")
    assert "cannot run commands on pg1" in vip("check", 1, pg1, expect=1, HOOK_SSH="false")
    login = front.directory / "login"
    login.write_text(f'#!/bin/sh\nexec {front.lab.ssh} "$1" setpriv --reuid {USER} bash\n')
    login.chmod(0o755)
    assert "Log in as root" in vip("check", 1, pg1, expect=2, HOOK_SSH=login)


def test_vip_fails_while_a_reachable_old_primary_keeps_the_address(trio, front, vip):
    pg1, pg2, _ = trio
    old = {"PGREGENT_OLD_PRIMARY_NAME": pg1.name, "PGREGENT_OLD_PRIMARY_HOST": pg1.address}
    pg1.host.run(["ip", "address", "add", "10.0.3.2/32", "dev", "eth0"])  # Another prefix length than the hook's.
    assert "warning: standby pg1 holds" in vip("check", 1, pg2, pg1)
    tools = front.directory / "tools"
    tools.mkdir()
    (tools / "ip").write_text(f'#!/bin/sh\n[ "$2" != delete ] && exec {shutil.which("ip")} "$@"\n')
    (tools / "ip").chmod(0o755)
    assert "cannot remove" in vip("switch", 2, pg2, expect=1, PATH=f"{tools}:/usr/sbin:/usr/bin", **old)
    vip("switch", 2, pg2, **old)
    assert ["10.0.3.2" in server.host.run(["ip", "address"]).stdout for server in (pg1, pg2)] == [False, True]
