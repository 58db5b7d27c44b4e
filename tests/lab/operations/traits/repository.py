"""What an operator's pgbackrest.conf may have, and the backups that were taken with it."""
import configparser
import hashlib
import re

from lab.backups import AS_POSTGRES
from lab.machines import Machine
from lab.operations.traits.trait import Trait, create_database
from lab.repositories import SharedPath

DAY_S = 86400
# Whole sections, as they are found in such files.
SECTIONS = ("[global:archive-push]\ncompress-level=1\n", "[global:backup]\nprocess-max=2\nresume=n\n",
            "[global:restore]\ndelta=y\nlink-all=y\narchive-mode=off\n",
            "[shop:restore]\ntablespace-map-all=/srv/restored\nrecovery-option=recovery_target_action=pause\n",
            "[other]\npg1-path=/srv/other\nrepo1-retention-full=1\n")
LINES = ("compress-type=lz4", "repo1-bundle=n", "archive-async=n", "archive-copy=y", "backup-standby=n",
         "process-max=2", "checksum-page=n", "expire-auto=y", "log-level-console=info", "archive-check=y")


def date_back(repository: SharedPath, stanza: str, days: tuple[int, ...]) -> None:
    """Makes the first backups so old. The checksum of the list covers its other sections, as one JSON object."""
    info = configparser.RawConfigParser(delimiters="=", strict=False)
    info.optionxform = str
    info.read_string(repository.read(f"backup/{stanza}/backup.info").decode())
    for (label, text), age in zip(info.items("backup:current"), days):
        info["backup:current"][label] = re.sub(
            r'(timestamp-st\w+":)(\d+)', lambda found, age=age: f"{found[1]}{int(found[2]) - age * DAY_S}", text)
    info.remove_option("backrest", "backrest-checksum")
    sections = {name: info.items(name) for name in info.sections()}
    whole = ",".join(f'"{name}":{{' + ",".join(f'"{key}":{value}' for key, value in items) + "}"
                     for name, items in sections.items())
    text = "".join(f"[{name}]\n" + "".join(f"{key}={value}\n" for key, value in items) + "\n"
                   for name, items in sections.items())
    text += f'[backrest]\nbackrest-checksum="{hashlib.sha1(f"{{{whole}}}".encode()).hexdigest()}"\n'
    for name in ("backup.info", "backup.info.copy"):
        repository.write(f"backup/{stanza}/{name}", text.encode())


class OwnBackups(Trait):
    """The operator's pgBackRest has no retention, and two backups of over a year. pgregent is to continue it."""

    share, group, is_early, stanza = 0.3, "repository", True, "shop"

    def alter(self, scene, machine: Machine) -> None:
        if not scene.stanza:  # New hosts get the repository from `restore`.
            machine.run(f"cat >>{machine.data}/postgresql.auto.conf", "archive_mode = on\n"
                        f"archive_command = 'pgbackrest --stanza={self.stanza} archive-push %p'\n")
            self._configure(scene, machine, "")

    def _configure(self, scene, machine: Machine, more: str) -> None:
        machine.run("cat >/etc/pgbackrest.conf; chown postgres /etc/pgbackrest.conf",
                    f"[{self.stanza}]\npg1-path={machine.data}\n\n"
                    f"[global]\nrepo1-path={scene.site.repository.url}\nstart-fast=y\n{more}")

    def install(self, scene) -> None:
        pgbackrest = f"{AS_POSTGRES} pgbackrest --stanza={self.stanza}"
        scene.primary.run(f"{pgbackrest} stanza-create")
        for _ in range(2):
            scene.primary.run(f"{pgbackrest} --type=full --compress-type=lz4 --repo1-bundle backup")
        date_back(scene.site.repository, self.stanza, (700, 400))
        more = [*scene.random.sample(LINES, 3), *scene.random.sample(SECTIONS, 2)]
        for machine in scene.site.machines:
            self._configure(scene, machine, "".join(f"{each}\n" for each in more))


class ArchiveModeOn(Trait):
    """Operators set it early, so that the set-up of backups will need no restart."""

    share, is_early = 0.7, True
    settings = {"archive_mode": "on", "archive_command": "/bin/true"}


class EncryptedRepository(Trait):
    share, group, is_early = 0.15, "repository", True

    def repository_options(self, scene) -> str:
        return "repo1-cipher-type=aes-256-cbc\nrepo1-cipher-pass=a long pass phrase\n"


class _PartialRestore(Trait):
    """An option with which pgBackRest leaves out the database `reports`."""

    share, group, is_early = 0.12, "partial restore", True
    line = ""

    def install(self, scene) -> None:
        create_database(scene, "reports")

    def repository_options(self, scene) -> str:
        oid, = scene.sql("SELECT oid FROM pg_database WHERE datname = 'reports'")
        return f"{self.line.format(oid=oid)}\n"

    def remove(self, scene) -> None:
        """The next file is written without it."""


class DbExclude(_PartialRestore):
    line, obstacle = "db-exclude=reports", "db-exclude"


class DbInclude(_PartialRestore):
    line, obstacle = "db-include=app", "db-include"


class ExcludedDirectory(_PartialRestore):
    line, obstacle = "exclude=base/{oid}/", r"(?<![\w-])exclude\b"
