"""What the hosts have around the data: disks, checksums, and files of the operator."""
import zlib

import yaml

from lab.backups import AS_POSTGRES
from lab.machines import Machine
from lab.operations.facts import FILE_MARK
from lab.operations.site import PLACES
from lab.operations.traits.trait import Trait


class _Wal(Trait):
    share, group, is_early = 0.15, "wal", True

    def move(self, machine: Machine, place: str) -> None:
        machine.run(f"cp -aT {machine.data}/pg_wal {place}; rm -r {machine.data}/pg_wal; "
                    f"{AS_POSTGRES} ln -s {place} {machine.data}/pg_wal")


class WalOnOtherDisk(_Wal):
    def alter(self, scene, machine: Machine) -> None:
        scene.site.add_disk(machine, f"{PLACES}/wal")
        self.move(machine, f"{PLACES}/wal")


class WalBesideData(_Wal):
    def alter(self, scene, machine: Machine) -> None:
        self.move(machine, f"/var/lib/postgresql/{machine.version}/wal")


class DataOnOwnDisk(Trait):
    """The data directory is a mount point."""

    share, is_early = 0.15, True

    def alter(self, scene, machine: Machine) -> None:
        machine.run(f"mv {machine.data} /srv/moving")
        scene.site.add_disk(machine, machine.data)
        machine.run(f"cp -aT /srv/moving {machine.data}; rm -r /srv/moving")


class GroupAccess(Trait):
    share, is_early = 0.1, True

    def alter(self, scene, machine: Machine) -> None:
        machine.run(f"chmod -R g+rX {machine.data}")


class _Checksums(Trait):
    """An operator turns them on with pg_checksums, one host at a time."""

    share, group, is_early, obstacle = 0.12, "checksums", True, "checksum"
    settings = {"wal_log_hints": "on"}
    nodes: tuple[str, ...] = ()  # Those that have them. db1 begins as the primary.

    def alter(self, scene, machine: Machine) -> None:
        set_checksums(machine, machine.name in self.nodes or self in scene.removed)

    def remove(self, scene) -> None:
        with scene.site.servers_stopped():
            for machine in scene.site.machines:
                set_checksums(machine, True)


def set_checksums(machine: Machine, are_wanted: bool) -> None:
    if are_wanted != ("0" not in machine.run(f"{machine.bin}/pg_controldata {machine.data} | grep 'checksum version'")):
        machine.run(f"{AS_POSTGRES} {machine.bin}/pg_checksums --no-sync --pgdata {machine.data} "
                    f"{'--enable' if are_wanted else '--disable'}")


class ChecksumsOnPrimaryOnly(_Checksums):
    nodes = ("db1",)


class ChecksumsOnStandbysOnly(_Checksums):
    nodes = ("db2", "db3")


class HoldOnLoss(Trait):
    """The operator has asked for `rejoin.on_loss: hold`."""

    share = 0.1

    def renew(self, scene) -> None:
        specification = yaml.safe_load(scene.site.cli("spec main"))
        if specification.get("rejoin", {}).get("on_loss") != "hold" and not scene.is_upgrading:
            specification["rejoin"] = {"on_loss": "hold"}
            scene.site.asked.run("cat >main.yaml; pgregent apply -f main.yaml --wait", yaml.safe_dump(specification))


class _Files(Trait):
    """A file in each of some directories, under a name that no other directory has."""

    obstacle = FILE_MARK
    prefixes = ("",)

    def list_directories(self, scene, machine: Machine) -> list[str]:
        raise NotImplementedError

    def renew(self, scene) -> None:
        for machine in scene.site.machines:
            for directory in self.list_directories(scene, machine):
                name = f"{FILE_MARK}{self.name}_{zlib.crc32(directory.encode()):08x}"
                paths = " ".join(f"{directory}/{prefix}{name}.txt" for prefix in self.prefixes)
                paths = paths.format(release=machine.version)
                machine.run(f"{AS_POSTGRES} sh -ec 'mkdir -p {directory}; echo {name} | tee {paths}'")

    def remove(self, scene) -> None:
        for machine in scene.site.hosts:
            machine.run(f"mkdir -p {PLACES}/saved; find /srv/pg /var/lib/postgresql /etc/postgresql -path "
                        f"{PLACES}/saved -prune -o -name '*{FILE_MARK}{self.name}*' -exec mv {{}} {PLACES}/saved ';'")


class FilesOnOtherDisks(_Files):
    """Beside the tablespaces and the WAL. Some names begin as those of PostgreSQL's files do."""

    share, prefixes = 0.3, ("", "PG_{release}_", "0000_")

    def list_directories(self, scene, machine: Machine) -> list[str]:
        links = machine.run(f"find {machine.data}/pg_wal {machine.data}/pg_tblspc -maxdepth 1 -type l -printf '%l\\n'")
        return sorted({place.partition("/pgregent-")[0] for place in links.split()
                       if not place.startswith(f"{machine.data}/")})


class FilesInData(_Files):
    share = 0.1

    def list_directories(self, scene, machine: Machine) -> list[str]:
        return [machine.data]


class FilesBesideData(_Files):
    def list_directories(self, scene, machine: Machine) -> list[str]:
        return [f"/var/lib/postgresql/{machine.version}", f"/var/lib/postgresql/{machine.version}/main.pgregent"]


class FilesInConfiguration(_Files):
    def list_directories(self, scene, machine: Machine) -> list[str]:
        return [machine.etc, f"{machine.etc}/scripts"]
