"""Events and waits that the generators of restores and of operations share."""
from lab.backups import BackedUp
from lab.machines import Machine
from lab.waits import wait_for


def wait_idle(site: BackedUp) -> dict:
    """The status, once no backup or survey runs."""
    return site.wait_status(lambda status: not (status["backups"] or {}).get("running"), "no task runs", 120)


def wait_archived(primary: Machine) -> None:
    primary.sql("SELECT pg_switch_wal()")  # It also wakes an archiver that has failed.
    wait_for(lambda: not primary.sql("SELECT name FROM pg_ls_archive_statusdir() WHERE name ~ 'ready$'"),
             "the primary has archived its WAL", timeout=90, every=0.1)


def stop_senders(primary: Machine) -> None:
    """What it writes from now on reaches no standby."""
    for pid, in primary.sql("SELECT pid FROM pg_stat_replication WHERE state = 'streaming'"):
        primary.run(f"kill -STOP {pid}")


def cut_power(site: BackedUp, primary: Machine) -> None:
    """Its host boots again after the failover."""
    with site.without_power(primary):
        wait_for(lambda: any(each.value("SELECT (NOT pg_is_in_recovery())::int") for each in site.others(primary)),
                 "a standby is promoted", every=0.3)
