"""Types docs/switchover.md on a real installation, while clients write on both routes."""
import psycopg2
import pytest

from lab.guides import blocks, check_output, outputs
from lab.installation import Installation
from lab.waits import wait_for


@pytest.mark.on_request
def test_switchover_guide(lab):
    site = Installation(lab)
    db1, db2, db3 = site.machines
    pooled, direct = site.client(), site.client(direct=True)

    [dry_run] = blocks("switchover.md", "1. See what it would affect")
    check_output(*outputs("switchover.md", "1. See what it would affect"), db3.run(dry_run))
    assert site.history() == []

    [switch] = blocks("switchover.md", "2. Switch over")
    check_output(*outputs("switchover.md", "2. Switch over"), db3.run(switch))
    assert db1.value("SELECT pg_is_in_recovery()") == "t"
    pooled.wait_write(db2.address)
    direct.wait_write(db2.address)
    assert direct.failures() != []

    assert site.wait_healthy(can_fail_over=True) is db2
    wait_for(lambda: all(node["sync"] for node in db3.status()["nodes"] if node["name"] != "db2"),
             "both standbys are synchronous", every=0.2)
    [status] = blocks("switchover.md", "3. Check the result")
    check_output(*outputs("switchover.md", "3. Check the result"), db3.run(status))

    schedule, cancel = blocks("switchover.md", "Schedule a switchover")
    check_output(*outputs("switchover.md", "Schedule a switchover"), db3.run(schedule))
    assert "scheduled" in db1.run(status)
    db3.run(cancel)
    assert "scheduled" not in db1.run(status)
    assert pooled.failures() == []

    with site.application.network():
        long_transaction = psycopg2.connect(site.pooled_dsn)
    long_transaction.cursor().execute("SELECT 1")
    check_output(*outputs("switchover.md", "If it fails"), db3.run("pgregent switchover --to db1", expect=1))
    long_transaction.commit()
    long_transaction.close()
    assert site.wait_healthy() is db2
    pooled.wait_write(db2.address)
    assert pooled.failures() == []
    assert site.verdict().sound
