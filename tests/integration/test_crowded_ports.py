"""Clients without a certificate fill each port of one host from `init`, and those who belong there still get in."""
import contextlib
import http.client
import resource
import select
import socket
import ssl
import time

import pytest

from lab.installation import TOKEN, choose_version
from lab.machines import Machine
from lab.waits import wait_for

PEERS, API, AGENT, INVITATION, HEALTH = 7431, 7432, 7433, 7434, 8008
CAPACITIES = {PEERS: 64, API: 256, AGENT: 32, INVITATION: 64, HEALTH: 128}
LONGEST_S = 20  # The API's deadline.
UPLOAD = b"POST /v1/apply HTTP/1.1\r\nHost: db1\r\nContent-Length: 100000\r\n\r\n"
METRICS = b"GET /metrics HTTP/1.1\r\nHost: db1\r\n\r\n"
RECORD = b"\x16\x03\x01\x3f\xff"  # The start of a long handshake record.


def is_open(connection):
    poll = select.poll()
    poll.register(connection, select.POLLRDHUP)
    return not poll.poll(0)


def trickle(connections, piece):
    """Returns those that are still open."""
    for connection in connections:
        with contextlib.suppress(OSError):
            connection.send(piece)
    return [connection for connection in connections if is_open(connection)]


@pytest.mark.on_request
def test_strangers_hold_no_port(lab):
    db1 = Machine(lab, "db1", "10.0.0.11", choose_version())
    db1.install()
    assert TOKEN.search(db1.run("pgregent init --yes"))
    resource.setrlimit(resource.RLIMIT_NOFILE, 2 * (resource.getrlimit(resource.RLIMIT_NOFILE)[1],))
    stranger, balancer = lab.host("stranger", "10.0.3.1"), lab.host("balancer", "10.0.3.2")
    anyone, operator = (ssl.create_default_context(cafile=db1.path("/etc/pgregent/tls/ca.crt")) for _ in range(2))
    operator.load_cert_chain(*(db1.path(f"/etc/pgregent/tls/operator.{kind}") for kind in ("crt", "key")))

    with contextlib.ExitStack() as stack:
        def connect(host, port, tls=None, text=b""):
            with host.network():
                connection = socket.create_connection((db1.address, port), 20)
            if tls:
                connection = tls.wrap_socket(connection, server_hostname=db1.address)
            connection.sendall(text)
            return stack.enter_context(connection)

        events = connect(stranger, API, operator, b"GET /v1/events HTTP/1.1\r\nHost: db1\r\n\r\n")
        assert b" 200 " in events.recv(4096)
        slow = []
        for port, capacity in CAPACITIES.items():
            earlier = connect(balancer, port)
            start = b"GET /" if port == HEALTH else RECORD  # That port has no TLS, and refuses a handshake at once.
            crowd = [connect(stranger, port, text=start) for _ in range(capacity + 8)]
            wait_for(lambda these=crowd: not any(map(is_open, these[:8])), f"the oldest have given way on {port}")
            assert is_open(earlier) and is_open(crowd[-1]), port
            slow += crowd
            if port == API:
                db1.run("pgregent controller list")

        slow += [connect(stranger, API, anyone, UPLOAD), connect(stranger, API, anyone, UPLOAD.replace(b"1", b"9"))]
        polling, deaf = connect(stranger, API, anyone), connect(stranger, API, anyone, 400 * METRICS)
        check = http.client.HTTPSConnection(db1.address, API, context=anyone, timeout=20)
        stack.callback(check.close)
        begun = time.monotonic()

        def have_all_ended():
            with balancer.network():  # No deadline cuts one of its requests short.
                check.request("GET", "/livez")
            answer = check.getresponse()
            assert answer.status == 200 and answer.read()
            # A client that reads nothing cannot see the end, so the server's kernel is asked.
            return (not trickle(slow, b" ") + trickle([polling], METRICS)
                    and not db1.run(f"ss -Htn dst {stranger.address}:{deaf.getsockname()[1]}").strip())

        wait_for(have_all_ended, "each connection has met its deadline", LONGEST_S + 10, every=1)
        assert time.monotonic() - begun > LONGEST_S / 2 and is_open(events)
    db1.run("pgregent check")
