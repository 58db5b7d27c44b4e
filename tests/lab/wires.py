"""What connects the hosts of a lab, and the bad days it can have. Pairs are (sender, receiver), by the names of hosts.

The kernel's bridge can drop packets. The switch in user space (jepsen/switch.c) can also delay, lose, double, damage and hold
them, each direction apart, by chance that repeats with its seed.
"""
import contextlib
import ctypes
import json
import pathlib
import subprocess
import time

from lab import guard

CLONE_NEWNET = 0x40000000
CUTS = """
table bridge lab {
    set cuts { type ifname . ifname; counter; }
    chain forward { type filter hook forward priority 0; ether type ip iifname . oifname @cuts drop; }
    chain faults { type filter hook forward priority 1; }
}
"""
# As it is shipped: with sanitizers it would slow down everything else.
SWITCH = pathlib.Path(__file__).resolve().parents[2] / "build/jepsen/switch"
_libc = ctypes.CDLL(None, use_errno=True)


@contextlib.contextmanager
def network(namespace):
    """Puts the calling thread into another network. Sockets and children keep the one they were made in."""
    with open("/proc/thread-self/ns/net", "rb") as home, open(namespace, "rb") as there:
        _set_network(there)
        try:
            yield
        finally:
            _set_network(home)


def _set_network(file):
    if _libc.setns(file.fileno(), CLONE_NEWNET):
        raise OSError(ctypes.get_errno(), f"cannot enter the network {file.name}")


def _run(command, text=None, why="the lab needs this to work"):
    done = subprocess.run(command, input=text, capture_output=True, text=True, check=False)
    if done.returncode:
        raise RuntimeError(f"{why}: {' '.join(command)}: {done.stderr.strip()}")
    return done.stdout


def _ip(namespace, *commands):
    with network(namespace):  # `ip -n` would mount things.
        _run(["ip", "-batch", "-"], "\n".join(commands))


class Wires:
    """A namespace of its own, from which a device leads to each host."""

    def __init__(self, lab):
        self.namespace = guard.NAMESPACES / f"{lab}.switch"
        _run(["ip", "netns", "add", self.namespace.name], why="this machine does not allow network namespaces")

    def plug(self, host):
        """Gives it a network, with its address. In a site, its interface shows only that subnet."""
        _run(["ip", "netns", "add", host.namespace.name])
        self._connect(host)
        length, routes = (host.site.prefix_length, ["route add 10.0.0.0/8 dev eth0"]) if host.site else (8, [])
        _ip(host.namespace, "link set lo up", f"address add {host.address}/{length} dev eth0", "link set eth0 up", *routes)

    def _connect(self, host):
        raise NotImplementedError

    def lengthen(self, pairs, delay_ms):
        """From now on their packets take so long, if these wires can delay any."""

    def reap(self):
        """After everything in the namespace was killed."""


class Bridge(Wires):
    """The kernel's."""

    def __init__(self, lab):
        super().__init__(lab)
        _ip(self.namespace, "link add switch type bridge", "link set switch up")
        self._nft(CUTS)

    def _connect(self, host):
        _ip(self.namespace, f"link add name {host.name} type veth peer name eth0 netns {host.namespace.name}",
            f"link set dev {host.name} master switch up")

    def cut(self, pairs):
        self._nft(f"add element bridge lab cuts {_elements(pairs)}")

    def join(self, pairs):
        self._nft(f"delete element bridge lab cuts {_elements(pairs)}")

    def cuts(self):
        """Every cut with the packets it has swallowed."""
        listing = json.loads(self._nft("list set bridge lab cuts"))["nftables"]
        elements = [element["elem"] for item in listing for element in item.get("set", {}).get("elem", [])]
        return {tuple(element["val"]["concat"]): element["counter"]["packets"] for element in elements}

    @contextlib.contextmanager
    def dropping(self, *matches):
        """Meanwhile the packets are lost that fit one of these expressions of nftables."""
        self._nft("\n".join(f"add rule bridge lab faults ether type ip {match} drop" for match in matches))
        yield
        self._nft("flush chain bridge lab faults")

    def interrupt(self, host, seconds):
        """Isolates it. The kernel ends this fault, so that a busy machine does not lengthen it."""
        self._nft("add set bridge lab interrupted { type ifname; flags timeout; }")
        with self.dropping("iifname @interrupted", "oifname @interrupted"):
            self._nft(f'add element bridge lab interrupted {{ "{host.name}" timeout {round(seconds * 1000)}ms }}')
            time.sleep(seconds)

    def _nft(self, commands):
        with network(self.namespace):
            return _run(["nft", "-j", commands])


def _elements(pairs):
    return "{ " + ", ".join(f'"{sender}" . "{receiver}"' for sender, receiver in pairs) + " }"


class Switch(Wires):
    """The one in user space."""

    def __init__(self, lab, seed=0):
        super().__init__(lab)
        self._cuts = {}  # With the packets lost before.
        self._delays_ms = {}  # By pair, on a good day.
        with network(self.namespace):
            self._process = subprocess.Popen([SWITCH, str(seed)], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
                                             start_new_session=True)

    def _connect(self, host):
        self._command(f"port {host.name}")
        _ip(self.namespace, f"link set dev {host.name} netns {host.namespace.name} name eth0")

    def reap(self):
        self._process.communicate()

    def cut(self, pairs):
        counts = self.counts()
        for pair in pairs:
            self._cuts.setdefault(pair, counts.get(pair, (0, 0, 0))[1])
            self._command(f"cut {' '.join(pair)}")

    def join(self, pairs):
        for pair in pairs:
            del self._cuts[pair]
            self._command(f"join {' '.join(pair)}")

    def cuts(self):
        """Every cut with the packets it has swallowed."""
        counts = self.counts()
        return {pair: counts.get(pair, (0, 0, 0))[1] - before for pair, before in self._cuts.items()}

    def lengthen(self, pairs, delay_ms):
        self._delays_ms.update(dict.fromkeys(pairs, delay_ms))
        self.spoil(pairs)

    def spoil(self, pairs, delay_ms=0, jitter_ms=0, loss=0, duplicates=0, damage=0):
        """@loss, @duplicates and @damage are shares of 1. Without any, all is well again."""
        for pair in pairs:
            delay_us = round(1000 * (self._delays_ms.get(pair, 0) + delay_ms))
            self._command(f"spoil {' '.join(pair)} {delay_us} {round(1000 * jitter_ms)} "
                          f"{round(1e6 * loss)} {round(1e6 * duplicates)} {round(1e6 * damage)}")

    def hold(self, pairs):
        """Keep the packets until release(), which lets them arrive late and in order."""
        for pair in pairs:
            self._command(f"hold {' '.join(pair)}")

    def release(self, pairs):
        for pair in pairs:
            self._command(f"release {' '.join(pair)}")

    def counts(self):
        """By pair: packets delivered, lost, and held at this moment."""
        rows = (line.split() for line in self._command("count"))
        return {(sender, receiver): tuple(map(int, numbers)) for sender, receiver, *numbers in rows}

    def _command(self, words):
        self._process.stdin.write(words + "\n")
        self._process.stdin.flush()
        lines = []
        while (line := self._process.stdout.readline().rstrip("\n")) != "ok":
            if not line or line.startswith("error"):
                raise RuntimeError(f"switch: {words}: {line or 'it has ended'}")
            lines.append(line)
        return lines
