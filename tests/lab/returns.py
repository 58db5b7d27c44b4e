"""An installation with backups whose hosts return from backups of their disks, and ways to judge its repository.

    site = Returning(lab)
    site.set_up()
    disks = site.back_up_disks()
    abandoned = site.pass_archived_moment()
    site.go_back(disks)
    site.wait_branch()
    site.check_copy(abandoned)
"""
import datetime
import hashlib
import pathlib
import tempfile

from lab.backups import BackedUp, Moment, read_ledger
from lab.machines import Machine
from lab.waits import wait_for

WAITING = "SELECT count(*) FROM pg_ls_archive_statusdir() WHERE name ~ 'ready$'"


class Returning(BackedUp):
    def primary(self) -> Machine:
        return self[self.status()["primary"]]

    def find(self, name: str) -> Machine:
        """Also a standby that an upgrade has kept."""
        return next(machine for machine in getattr(self, "hosts", self.machines) if machine.name == name)

    def archive(self) -> None:
        """Completes the segment, and waits until the primary has archived all."""
        primary = self.primary()
        primary.sql("SELECT pg_switch_wal()")
        wait_for(lambda: not primary.value(WAITING), "the WAL is archived", every=0.2)

    def pass_archived_moment(self) -> Moment:
        moment = self.pass_moment()
        self.archive()
        return moment

    def back_up_disks(self) -> pathlib.Path:
        """The primary's comes last, so that no standby is ahead of it."""
        directory = pathlib.Path(tempfile.mkdtemp(dir=self.lab.directory))
        primary = self.primary()
        self.wait_caught_up()
        for machine in [*self.others(primary), primary]:
            self.back_up_disk(machine, directory)
        return directory

    def restore_disks(self, directory: pathlib.Path) -> None:
        self.forget_clients()
        for machine in self.machines:
            machine.power_off()
        for machine in self.machines:
            machine.restore(directory)

    def go_back(self, directory: pathlib.Path) -> Machine:
        self.restore_disks(directory)
        self.boot(*self.machines)
        return self.wait_healthy(can_fail_over=True)

    def wait_branch(self) -> str:
        """Until the cluster archives to a branch, and has a backup there. Returns its name."""
        def is_backed_up(status: dict) -> bool:
            backups = status["backups"] or {}
            return bool(backups.get("branch") and backups["newest_backup"] and not backups["tasks"])

        return self.wait_status(is_backed_up, "a backup in a new branch")["backups"]["branch"]

    def list_first_repository(self) -> dict[str, str]:
        """The checksum of each file outside the branches."""
        names = self.repository.files("archive/") + self.repository.files("backup/")
        return {name: hashlib.sha256(self.repository.read(name)).hexdigest() for name in names}

    def offers(self, time: datetime.datetime) -> bool:
        """Is @time in a span that `backup list` shows?"""
        backups = self.json("backup list")
        spans = [*backups["earlier"], {"from": backups["restorable_from"], "until": backups["restorable_until"]}]
        read = datetime.datetime.fromisoformat
        return any(read(span["from"]) <= time <= read(span["until"]) for span in spans if span["from"])

    def read_copy(self, options: str) -> set[int]:
        """The ledger after `restore --beside`."""
        self.cli(f"restore --beside {options}")
        copy = self.status()["restore"]
        return read_ledger(self.find(copy["node"]), copy["port"])

    def check_copy(self, moment: Moment, options: str = "") -> dict:
        """That must give exactly the rows of @moment."""
        assert self.read_copy(f"--to {moment} {options}") == moment.ids
        return self.status()["restore"]
