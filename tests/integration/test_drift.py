"""What was changed on one server only is named before a switchover loses it, and one command adopts it."""
import json

import pytest

from lab.controllers import CLUSTER, Controllers
from lab.hosts import wait_for

pytestmark = pytest.mark.versions

REJECT = "host all former 0.0.0.0/0 reject"
SECRET = "hunter2"


def start(lab, servers):
    group = Controllers(lab, agents=True, keeps_journal=False)
    group.start()
    group.apply(*servers)
    return group


def edit(server, name, before="", after=""):
    path = server.data / name
    path.write_text(before + path.read_text() + after)


def find_drift(group):
    """A server that is too busy to answer in time is asked again."""
    def look():
        drift = group.cli("config", "diff", CLUSTER)["drift"]
        return drift and not drift["not_compared"] and [drift["differences"]]
    return wait_for(look, "all nodes are compared", every=0.2)[0]


def names(group, node):
    return {it["name"] for it in find_drift(group) if it["node"] == node}


def switch_over(group, *options):
    """Returns what it prints. It is refused while the synchronous set changes."""
    def attempt():
        done = group.run("switchover", CLUSTER, *options)
        return done.returncode == 0 and done.stdout + done.stderr
    return wait_for(attempt, "the switchover is accepted", every=0.2)


def test_drift_is_named_and_bars_nothing(lab, servers):
    pg1, pg2, pg3 = servers
    group = start(lab, servers)
    assert find_drift(group) == []

    pg1.configure(work_mem="64MB", statement_timeout="1h", shared_buffers="24MB", TimeZone="Europe/Berlin")
    edit(pg1, "pg_hba.conf", before=f"{REJECT}\n", after=(
        f"host all staff all radius radiusservers=127.0.0.1 radiussecrets={SECRET}\n"))
    edit(pg1, "pg_ident.conf", after='staff "ann b" app\n')
    edit(pg1, "postgresql.conf", after=f"app.pin = '{SECRET}'\n")
    edit(pg3, "postgresql.conf",
         after="statement_timeout = 3600s\npgregent.ignore_drift = 'work_mem, pg_hba.conf'\n")
    on_both = {"shared_buffers", "timezone", "app.pin", "pg_ident.conf"}
    on_pg2 = on_both | {"work_mem", "statement_timeout", "pg_hba.conf"}
    assert (names(group, "pg2"), names(group, "pg3")) == (on_pg2, on_both)

    def tells_all(said):
        assert SECRET not in said
        return all(name in said for name in [*on_pg2, REJECT])

    for command in ("check", "status"):
        wait_for(lambda: tells_all(group.run(command, CLUSTER).stdout), f"{command} names them", every=0.2)
    wait_for(lambda: tells_all(switch_over(group, "--to", pg2.name, "--dry-run")), "a dry run names them")
    wait_for(lambda: group.status()["failover_ready"]["ready"], "the cluster is ready all the same", every=0.2)
    assert SECRET not in json.dumps(find_drift(group))
    group.stop()


@pytest.mark.on_request
def test_the_primarys_values_are_adopted(lab, servers):
    pg1, pg2, pg3 = servers
    group = start(lab, servers)
    pg1.configure(work_mem="64MB", archive_cleanup_command=f"echo {SECRET}")
    pg3.configure(random_page_cost=2)
    edit(pg1, "pg_hba.conf", before=f"{REJECT}\n")
    edit(pg1, "pg_ident.conf", after='staff "ann b" app\n')
    assert "work_mem" in names(group, "pg2")

    done = group.run("config", "adopt", CLUSTER)
    assert done.returncode == 0 and "left out: archive_cleanup_command" in done.stderr, done
    assert group.cli("config", "get", CLUSTER) == {
        "parameters": {"work_mem": "64MB", "random_page_cost": "4"}, "hba": [REJECT], "ident": ['staff "ann b" app']}
    assert (pg2.value("SHOW work_mem"), pg3.value("SHOW random_page_cost")) == ("64MB", "4")
    assert {it["name"] for it in find_drift(group)} == {"archive_cleanup_command"}

    pg1.configure(archive_cleanup_command=None)
    pg2.configure(work_mem="8MB")
    assert [(it["node"], it["kind"], it["value"]) for it in find_drift(group)] == [("pg2", "overridden", "8MB")]
    assert "pg2 does not have the declared work_mem" in switch_over(group, "--to", "pg2", "--dry-run")
    group.cli("config", "set", CLUSTER, "work_mem=8MB", "--node", "pg2")
    assert find_drift(group) == []

    pg1.configure(enable_seqscan="off")
    assert "enable_seqscan is off on pg1 (ALTER SYSTEM)" in switch_over(group, "--to", "pg2", "--yes")
    group.stop()
