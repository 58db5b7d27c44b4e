"""Hosts that share a subnet and fail together.

    lab = Lab(wires=Switch)
    east = lab.add_site("east", "pg1", "pg2", "c1")       # before these hosts are made
    west = lab.add_site("west", "pg3", "pg4", "c2")
    with east.cut_off():
        …

Site N is 10.N.0.0/16: the host that would be 10.0.1.1 is 10.N.1.1 there. A host in no site is close to all of them.
"""
import contextlib

ROUND_TRIP_MS = 20  # Between two sites, with the switch in user space. The kernel's bridge delays nothing.


class Site:
    """@host_names: of its hosts, including those that do not exist yet."""

    prefix_length = 16

    def __init__(self, lab, name, number, host_names):
        self.lab, self.name, self.host_names = lab, name, set(host_names)
        self._number = number
        self.network = f"10.{number}.0.0/{self.prefix_length}"

    def address(self, address):
        """Where a host is that would have @address outside the sites."""
        return ".".join(["10", str(self._number), *address.split(".")[2:]])

    @property
    def hosts(self):
        return [host for host in self.lab.hosts.values() if host.site is self]

    @property
    def distant_hosts(self):
        """Those of the other sites."""
        return [host for host in self.lab.hosts.values() if host.site not in (self, None)]

    def cut_off(self):
        """From the other sites. Everything in it keeps running, and hosts in no site still reach it."""
        return self._cut(self.distant_hosts)

    def isolated(self):
        """From every host outside it."""
        return self._cut([host for host in self.lab.hosts.values() if host.site is not self])

    @contextlib.contextmanager
    def _cut(self, others):
        self.lab.cut(self.hosts, others)
        try:
            yield
        finally:
            self.lab.heal(self.hosts, others)
