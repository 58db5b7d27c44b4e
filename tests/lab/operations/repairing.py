"""Operations that give one node new files: re-clones, joins, and the return of an old primary."""
import contextlib
import time

from lab.installation import ask
from lab.machines import Machine
from lab.operations import facts
from lab.operations.oracle import Oracle
from lab.operations.restoring import release_kept_data
from lab.operations.scene import KeptData, Moment, Refused, Scene, extend
from lab.operations.site import FOUNDERS, PLACES
from lab.restores.contents import Server, list_tablespaces
from lab.restores.events import cut_power, stop_senders, wait_archived, wait_idle
from lab.restores.oracle import require
from lab.waits import wait_for

# No command causes a failover, and PostgreSQL has these only on the primary.
LOST_IN_FAILOVER = {facts.UNLOGGED, facts.LOGICAL_SLOT}
WAYS = {"restoring the backup": "from the backups", "rewound; it had diverged": "rewound"}  # By the agent's log.


def note_way(scene: Scene, machine: Machine, since: float) -> None:
    journal = machine.run(f"journalctl --unit pgregent-agent --output cat --since @{since:.3f}")
    scene.remarks.append(next((way for words, way in WAYS.items() if words in journal), "from the primary"))


def choose_standby(scene: Scene) -> Machine:
    return scene.random.choice(scene.site.others(scene.primary))


def reclone_standby(scene: Scene) -> None:
    machine, began = choose_standby(scene), time.time()
    scene.command(f"node reclone main {machine.name} --yes")
    scene.heal()
    note_way(scene, machine, began)


def reclone(scene: Scene, oracle: Oracle) -> None:
    """From the primary, since any repository is out of reach."""
    wait_idle(scene.site)
    with scene.site.repository.down() if scene.stanza else contextlib.nullcontext():
        reclone_standby(scene)
    if scene.stanza:
        wait_archived(scene.primary)


def reclone_from_backups(scene: Scene, oracle: Oracle) -> None:
    scene.command("backup now")
    reclone_standby(scene)


def leave(scene: Scene, oracle: Oracle) -> Machine:
    """The operator gives up that host's slots and kept data, and clears its directories for tablespaces."""
    site = scene.site
    machine = scene.random.choice([each for each in site.others(scene.primary) if each is not site.hosts[0]])
    scene.command("leave --yes", machine)
    oracle.forget_slots(machine)
    scene.kept = [kept for kept in scene.kept if kept.machine is not machine]
    machine.run(f"systemctl stop {machine.unit}")
    for place in {place.partition("/pgregent-")[0] for place in list_tablespaces(machine)}:
        machine.run(f"find {place}/ -mindepth 1 -maxdepth 1 -exec mv -t $(mktemp -dp {PLACES}) {{}} +", expect=None)
    return machine


def join(scene: Scene, oracle: Oracle) -> None:
    """A fourth host. Once that is there, a standby leaves and joins again."""
    site = scene.site
    is_new = len(site.hosts) == FOUNDERS
    machine = site.boot_host() if is_new else leave(scene, oracle)
    scene.configure(machine)
    site.make_directories([place for place in list_tablespaces(scene.primary) if not place.startswith(machine.data)],
                          machine)
    scene.remarks.append("a new host" if is_new else "after leave")
    while True:
        try:
            scene.command("join --yes" if is_new else "join --replace-data --yes", machine, site.invite())
            break
        except Refused as refusal:  # The cluster is incomplete meanwhile, so the operation cannot begin anew.
            assert scene.remove_obstacles(str(refusal)), f"the join is refused: {refusal}"
            scene.moments.clear()
    site.count_in(machine)
    scene.heal()


def rewind(scene: Scene, oracle: Oracle) -> None:
    """The primary loses its power after changes that no standby has received, and returns."""
    old, began = scene.primary, time.time()
    scene.spared = LOST_IN_FAILOVER
    stop_senders(old)
    scene.stir("-c synchronous_commit=local")
    cut_power(scene.site, old)
    scene.heal()
    note_way(scene, old, began)


def force_failover(scene: Scene, oracle: Oracle) -> None:
    """The primary acknowledges commits without standbys, loses its power, and returns after a forced failover."""
    site, old = scene.site, scene.primary
    scene.spared = LOST_IN_FAILOVER | {facts.SUBSCRIPTION}  # Its rows were among the commits that were given up.
    earlier, standbys, began = site.kept().get(old.name, []), site.others(old), time.monotonic()
    for standby in standbys:
        standby.run(f"systemctl stop {standby.unit}")
    row = (1 << 60) + next(scene.numbers)
    ask(site.application, f"{site.dsn} tcp_user_timeout=0", f"INSERT INTO ledger VALUES ({row})")
    with site.without_power(old):
        for standby in standbys:
            standby.run(f"systemctl start {standby.unit}")
        scene.told += wait_for(lambda: standbys[0].run("pgregent failover --accept-data-loss --yes"),
                               "the failover is accepted", every=1)
    last = extend(scene.last_of_first_server(doubtful_since=began), {row})

    def find_node(status: dict) -> dict:
        return next(node for node in status["nodes"] if node["name"] == old.name)

    def is_settled(status: dict) -> bool:
        node = find_node(status)
        return node["held"] or node["repair"] == "failed" or (node["streaming"] and node["duty"] == "none")

    if find_node(site.wait_status(is_settled, f"{old.name} is held or repaired", site.patience_s))["held"]:
        read_held_node(scene, oracle, old, last)
        return
    scene.heal()
    paths = [path for path in site.kept().get(old.name, []) if path not in earlier]
    require(paths, f"{old.name} had the only copy of acknowledged commits, and is neither held nor has kept data")
    scene.remarks.append("data kept")
    scene.kept.append(KeptData(old, paths[-1], last, is_only_copy=True))
    if not scene.is_upgrading:
        release_kept_data(scene, oracle)


def read_held_node(scene: Scene, oracle: Oracle, machine: Machine, last: Moment) -> None:
    scene.remarks.append("node held")
    server = Server(machine, options="-c session_preload_libraries=")  # Past the fence.
    wait_for(lambda: server.sql("SELECT 1"), "the held node answers", every=0.2)
    oracle.check_copy(f"the held node {machine.name}", server, last)
    scene.command(f"node rejoin main {machine.name} --yes")
    scene.heal()


def release_node(scene: Scene, oracle: Oracle) -> None:
    machine = next(kept.machine for kept in scene.kept if kept.is_only_copy)
    scene.command(f"node release {machine.name} --yes")
    released = [kept for kept in scene.kept if kept.is_only_copy and kept.machine is machine]
    scene.kept = [kept for kept in scene.kept if kept not in released]
    wait_for(lambda: not any(machine.path(kept.path).exists() for kept in released), "the data is deleted", every=0.2)
