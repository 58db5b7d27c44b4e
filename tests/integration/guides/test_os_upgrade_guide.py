"""Follows docs/os-upgrade.md on a real installation. A preloaded library stands in for the new C library."""
import pytest

from lab.collations import ROWS, add_shop, count_found, install_new_libc, problems_of, read_from
from lab.guides import adapt, blocks, check_output, outputs
from lab.installation import Installation
from lab.waits import wait_for


@pytest.mark.on_request
def test_the_guide_to_an_upgrade_that_changes_collations(lab):
    site = Installation(lab)
    if int(site.version) < 15:
        pytest.skip("the guide shows the statement of PostgreSQL 15 and later")
    db1, db2, db3 = site.machines
    add_shop(site)
    stop, check = blocks("os-upgrade.md", "1. Upgrade a standby")

    def upgrade(machine):
        machine.run(adapt(stop, {"postgresql@18-main": machine.unit}))
        install_new_libc(machine)
        with site.rebooting(machine):
            pass

    def wait_for_readers_on(*machines):
        def look():
            readers = {node["name"] for node in db2.status()["nodes"] if node["readable"]}
            return readers == {machine.name for machine in machines}
        wait_for(look, "the readers are where they belong", every=0.2)

    upgrade(db2)
    wait_for(lambda: read_from(site, db2.address) != db2.address and problems_of(db1, "db2"), "db2 is compared")
    site.wait_healthy(can_fail_over=True)
    check_output(*outputs("os-upgrade.md", "1. Upgrade a standby"), db2.run(check, expect=None))
    wait_for_readers_on(db3)
    assert {read_from(site, route) for route in ("pooled", db2.address) for _ in range(4)} == {db3.address}
    assert "db3" in db1.run("pgregent switchover --dry-run")
    assert "collation en_US.utf8" in db1.run("pgregent switchover --to db2 --dry-run", expect=3)
    assert "collation en_US.utf8" in db1.run("pgregent switchover --to db2 --dry-run --skip-hook host")

    listing, verify = blocks("os-upgrade.md", "2. Find the affected indexes")
    assert "users_pkey" in db1.run(f"cd /; {listing}")
    site.wait_caught_up()
    check_output(*outputs("os-upgrade.md", "2. Find the affected indexes"), db2.run(f"cd /; {verify}", expect=1))

    upgrade(db3)
    wait_for(lambda: problems_of(db1, "db3"), "db3 is compared", every=0.2)
    wait_for(lambda: "no candidate has a sound host" in db1.status()["failover_ready"]["reason"], "it is not ready")
    assert db1.status()["failover_ready"]["state"] == "limited"
    site.wait_healthy()
    wait_for(lambda: read_from(site, "pooled") == db1.address, "readers are on the primary")
    [switchover] = blocks("os-upgrade.md", "3. Move to the upgraded hosts")
    db1.run(switchover)
    upgrade(db1)
    site.wait_healthy(can_fail_over=True)
    wait_for_readers_on(db1, db3)  # No node is better off.
    [problem] = problems_of(db2, "db2")
    assert problem["level"] == "error" and problem["message"].startswith("primary db2 can give wrong answers")
    assert "ALTER DATABASE shop REFRESH COLLATION VERSION" in problem["hint"]
    assert count_found(site) < ROWS

    reindex, refresh, status = blocks("os-upgrade.md", "4. Rebuild the indexes")
    db2.run(f"cd /; {reindex}{refresh}")
    wait_for(lambda: not problems_of(db2, "db1", "db2", "db3"), "the warnings end", timeout=10, every=0.3)
    check_output(*outputs("os-upgrade.md", "4. Rebuild the indexes"), db2.run(status))
    assert count_found(site) == ROWS
