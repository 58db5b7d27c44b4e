"""Files that are damaged, missing or old while their program does not run. A controller has to refuse them, or lose nothing by
them; a server that cannot go on has to be mended by pgregent."""
import re
import shutil
import subprocess

from jepsen.faults.registry import deny, fault, follower_of, standby_of
from lab import postgres
from lab.controllers import CLUSTER


# --- A controller's record

def flip_bit(path, chance):
    """Somewhere in the older half of what was written; behind that are zeros."""
    content = bytearray(path.read_bytes())
    place = chance.randrange(len(content.rstrip(b"\0")) // 2)
    content[place] ^= 1 << chance.randrange(8)
    path.write_bytes(content)


def halve(path, _):
    content = path.read_bytes()
    path.write_bytes(content[:len(content.rstrip(b"\0")) // 2])


def remove(path, _):
    path.unlink()


def damage_record(world, name, harm):
    """It refuses to start, and is replaced as docs/lost-controllers.md says."""
    member = follower_of(world)
    record = member.host.storage / "record"
    member.kill()
    harm(record / name, world.chance)
    member.start()
    yield f"{member.name}: {member.wait_refusal()}"
    shutil.rmtree(record)
    member.start()
    world.group.cli("controller", "remove", member.name)
    world.group.add(member)


@fault("D7", "a bit of a controller's log is flipped", mixes=False)
def _(world):
    yield from damage_record(world, "log", flip_bit)


@fault("D7b", "a controller's log is cut in half", mixes=False)
def _(world):
    yield from damage_record(world, "log", halve)


@fault("D7c", "a controller's log is missing", mixes=False)
def _(world):
    yield from damage_record(world, "log", remove)


@fault("D7d", "a controller has lost its vote", mixes=False)
def _(world):
    yield from damage_record(world, "vote", remove)


@fault("D7e", "one of the two copies of a controller's vote is damaged", mixes=False)
def _(world):
    member = follower_of(world)
    member.kill()
    flip_bit(member.host.storage / "record/vote", world.chance)
    member.start()
    world.group.transfer(member)
    yield f"{member.name} goes on, and leads"


# --- A server's files

def damage_server(world, what, harm):
    server = standby_of(world)
    server.crash()
    harm(server.data)
    server.start(wait=False)
    yield f"{server.name}: {what}"


@fault("D8", "a standby starts without standby.signal, as a primary", mixes=False)
def _(world):
    yield from damage_server(world, "started as a primary", lambda data: (data / "standby.signal").unlink())


@fault("D8b", "a standby has lost its newest WAL and the histories of its timelines", mixes=False)
def _(world):
    def harm(data):
        segments = sorted(path for path in (data / "pg_wal").iterdir() if re.fullmatch("[0-9A-F]{24}", path.name))
        for path in [*segments[-2:], *(data / "pg_wal").glob("*.history")]:
            path.unlink()

    yield from damage_server(world, "its files are gone", harm)


@fault("D8c", "a standby has lost pg_control, and cannot start", mixes=False)
def _(world):
    server = standby_of(world)
    server.crash()
    (server.data / "global/pg_control").unlink()
    yield f"{server.name}: pg_control is gone"
    world.group.cli("node", "reclone", CLUSTER, server.name, "--yes")  # Whether it should, only an operator knows.


LABEL = """START WAL LOCATION: {REDO location} (file {REDO WAL file})
CHECKPOINT LOCATION: {location}
BACKUP METHOD: streamed
BACKUP FROM: standby
START TIMELINE: {TimeLineID}
"""


@fault("D8d", "a standby starts with the backup_label that a backup has left", mixes=False)
def _(world):
    def harm(data):
        done = subprocess.run([postgres.program("pg_controldata"), data], capture_output=True, text=True, check=True)
        last = dict(re.findall(r"^Latest checkpoint(?:'s)? (.*?): +(.*)$", done.stdout, re.M))
        (data / "backup_label").write_text(LABEL.format_map(last))
        postgres.give(data / "backup_label")

    yield from damage_server(world, "it begins where the backup did", harm)


@fault("P13b", "somebody promotes a standby by hand", mixes=False)
def _(world):
    server = standby_of(world)
    yield f"{server.name}: promoted" if server.value("SELECT pg_promote()") else deny("it was not")


# The template has no TLS, which a backup of the production profile would have.
PRODUCTION_FILES = ("postgresql.conf", "conf.d", "pg_hba.conf", "server.crt", "server.key")


@fault("D10", "a server starts from a backup, as a primary of old", mixes=False)
def _(world):
    def harm(data):
        own = data.with_name("replaced")
        data.rename(own)
        shutil.copytree(postgres.template().data, data)
        for name in PRODUCTION_FILES if world.server_ca else ():
            (own / name).replace(data / name)
        # With this, it can acknowledge nothing. An old backup without it is outside the promise.
        (data / "postgresql.auto.conf").write_text("synchronous_standby_names = 'ANY 1 (pg2, pg3)'\n")
        shutil.rmtree(own)
        postgres.give(data, *data.rglob("*"))

    yield from damage_server(world, "started from the copy that it began as", harm)
