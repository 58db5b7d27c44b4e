"""What clients were promised, compared with what the servers hold. Needs no server: ledgers may come from files."""
import collections
import dataclasses
import itertools


@dataclasses.dataclass
class Operation:
    """One transaction. Its kind is that of session.py."""

    id: int
    kind: str
    begin: float  # Seconds of the monotonic clock, as @end.
    end: float
    session: int = 0  # Counts connections.
    server: str = None  # Address and timeline of who acknowledged it, or was asked to.
    timeline: int = None
    error: str = None
    warning: bool = False
    started: str = None  # When that server was: it may answer at another one's address, too.
    xid: int = None  # Of the transaction, on that timeline: a successor gives the same numbers again.


@dataclasses.dataclass
class Verdict:
    """What a ledger proves about the servers."""

    acknowledged: int
    failed: int
    unknown: int
    warnings: int
    longest_gap_ms: int  # Between two acknowledgements.
    lost: list  # (server, id): acknowledged, and not there.
    ghosts: list  # (server, id): refused, and there.
    overlaps: list  # Acknowledged by a server that another had succeeded already.

    @property
    def sound(self):
        """Something was acknowledged, and every promise was kept."""
        return bool(self.acknowledged) and not (self.warnings or self.lost or self.ghosts or self.overlaps)


def judge(operations, holdings):
    """@holdings: by server, the ids that it holds in the end."""
    by_kind = collections.defaultdict(list)
    for operation in operations:
        by_kind[operation.kind].append(operation)
    acknowledged = sorted(by_kind["ok"], key=lambda operation: operation.end)
    lost, ghosts = [], []
    for server, present in holdings.items():
        lost += [(server, operation.id) for operation in acknowledged if operation.id not in present]
        ghosts += [(server, operation.id) for operation in by_kind["fail"] if operation.id in present]
    gaps = [later.end - earlier.end for earlier, later in itertools.pairwise(acknowledged)]
    return Verdict(acknowledged=len(acknowledged), failed=len(by_kind["fail"]), unknown=len(by_kind["info"]),
                   warnings=sum(operation.warning for operation in operations),
                   longest_gap_ms=round(1000 * max(gaps, default=0)), lost=lost, ghosts=ghosts,
                   overlaps=_overlaps(acknowledged))


def _overlaps(acknowledged):
    """Operations that began after a newer timeline had acknowledged one, or on a timeline that two servers write."""
    found = []
    successors = {}  # By timeline: when a newer one acknowledged first.
    # By each start of a server. It may answer at another one's address, too; after a restart at one of them, and only later.
    addresses, last_begin = collections.defaultdict(set), collections.defaultdict(lambda: float("-inf"))
    for operation in acknowledged:
        start = operation.started or operation.server
        addresses[start].add(operation.server)
        last_begin[start] = max(last_begin[start], operation.begin)
    owners = {}
    for operation in acknowledged:
        start = operation.started or operation.server
        owner = owners.setdefault(operation.timeline, start)
        is_owner = start == owner or (addresses[start] & addresses[owner] and last_begin[owner] < operation.end)
        if not is_owner or operation.begin > successors.get(operation.timeline, float("inf")):
            found.append(operation)
        for timeline in range(1, operation.timeline):
            successors.setdefault(timeline, operation.end)
    return found
