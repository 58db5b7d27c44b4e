"""A copy of the cluster that was promoted by hand, and archives into the cluster's repository."""
from lab.backups import AS_POSTGRES, BackedUp
from lab.machines import Machine
from lab.waits import wait_for

DATA, PORT = "/srv/stranger/data", 25432
SETTINGS = (f"port = {PORT}\nlisten_addresses = ''\nunix_socket_directories = '/tmp'\nhot_standby = off\nfsync = off\n"
            "max_prepared_transactions = 4\narchive_mode = on\nrestore_command = 'false'\n")


class Stranger:
    """It has taken the number after the present @timeline, and written other data. Its WAL waits for archive()."""

    def __init__(self, site: BackedUp, primary: Machine, timeline: int) -> None:
        self._site, self._machine, self.timeline = site, primary, timeline + 1
        self._added: set[str] = set()
        self._replaced: dict[str, bytes] = {}
        places = primary.sql("SELECT pg_tablespace_location(oid) FROM pg_tablespace WHERE spcname !~ '^pg_'")
        mapping = " ".join(f"-T {place}=/srv/stranger/{number}" for number, (place,) in enumerate(places))
        program = f"{AS_POSTGRES} {primary.bin}"
        primary.run(f"rm -rf /srv/stranger; install -d -o postgres /srv/stranger; "
                    f"{program}/pg_basebackup -D {DATA} --checkpoint fast --no-sync {mapping}; cd {DATA}; "
                    "rm -f postgresql.auto.conf standby.signal; touch recovery.signal pg_ident.conf; "
                    "echo 'local all all trust' >pg_hba.conf; cat >postgresql.conf; "
                    f"{program}/pg_ctl start -D {DATA} -l /srv/stranger/log", SETTINGS)
        psql = f"{program}/psql -XAt -v ON_ERROR_STOP=1 -h /tmp -p {PORT} app"
        wait_for(lambda: primary.run(psql, "SELECT 1"), "the stranger is promoted", every=0.1)
        primary.run(psql, "SET default_transaction_read_only = off;"
                    + "INSERT INTO notes (body) VALUES ('foreign'); SELECT pg_switch_wal();" * 4)
        primary.run(f"{program}/pg_ctl stop -D {DATA} -m immediate")

    def archive(self) -> None:
        """As its archiver would: the history file first, and up to the first segment that is refused."""
        repository, prefix = self._site.repository, f"{self.timeline:08X}"
        before = {name for name in repository.files("archive/") if f"/{prefix}" in name}
        self._replaced = {name: repository.read(name) for name in before if name.endswith(".history")}
        self._machine.run(f"cd {DATA}/pg_wal/archive_status; for name in {prefix}.history {prefix}*[0-9A-F].ready; do "
                          f"{AS_POSTGRES} pgbackrest --no-config --stanza=main --repo1-path={repository.url} "
                          f"--pg1-path={DATA} --compress-type=zst --log-level-file=off "
                          f"archive-push {DATA}/pg_wal/${{name%.ready}} || break; done; rm -r /srv/stranger")
        self._added = {name for name in repository.files("archive/") if f"/{prefix}" in name} - before
        assert self._added or self._replaced, "the stranger has archived nothing"

    def evict(self) -> None:
        """After the cluster has taken the same number, as docs/reference/archiving.md says."""
        for name in self._added:
            if not name.endswith(".history"):
                self._site.repository.remove(name)
        for name, content in self._replaced.items():
            self._site.repository.write(name, content)
