"""Runs docs/read-replicas.md as it is written, with a fourth host, while clients write and read."""
import re
import time

import pytest

from lab.client import Client
from lab.guides import blocks, check_output, fenced, outputs
from lab.installation import PASSWORD, TOKEN, Installation
from lab.machines import Machine, wait_until_healthy
from lab.waits import wait_for

pytestmark = [pytest.mark.on_request, pytest.mark.timeout(600)]


def test_replica_serves_readers_but_no_commit_and_is_not_promoted(lab):
    site = Installation(lab)
    db1, db2, _ = site.machines
    db4 = Machine(lab, "db4", "10.0.0.14", site.version)
    writer = site.client()
    invite, join = blocks("read-replicas.md", "1. Join the host")
    save, apply = blocks("read-replicas.md", "2. Keep it out of commits and failovers")
    query, = blocks("read-replicas.md", "4. See that it works")
    leave, = blocks("read-replicas.md", "Remove it again")

    def is_synchronous():
        return "db4" in db1.value("SHOW synchronous_standby_names")

    def edit(pattern, replacement):
        file = db2.path("/root/main.yaml")
        text, count = re.subn(pattern, replacement, file.read_text(), flags=re.MULTILINE)
        assert count, text
        file.write_text(text)

    token = TOKEN.search(db1.run(invite))[1]
    for command in join.splitlines():
        db4.run(command, f"{token}\ny\n" if "join" in command else "y\n")
    wait_for(is_synchronous, "a plain join makes db4 synchronous", every=0.5)
    assert [each["name"] for each in db1.status()["controllers"]] == ["db1", "db2", "db3"]

    db2.run(save)
    edit(r"^.*\{name: db4, host: .*\n", *fenced("read-replicas.md", "2. Keep it out of commits and failovers", "yaml"))
    check_output(*outputs("read-replicas.md", "2. Keep it out of commits and failovers"), db2.run(apply))
    assert not is_synchronous()
    assert "promot" in db2.run("pgregent switchover --to db4 --yes", expect=3)

    pooled, direct = (Client(site.application, f"{dsn.strip()} password={PASSWORD}", reads=True)
                      for dsn in fenced("read-replicas.md", "3. Send readers to the standbys", ""))
    direct.wait_write(db4.address)
    pooled.wait_write(other_than=db1.address)
    edit(r"(\{name: db[123], host: [\d.]+)", r"\1, no_reads: true")
    db2.run(apply)
    pooled.wait_write(db4.address)
    answer = db2.run(f"PGPASSWORD={PASSWORD} {query}")
    check_output(*outputs("read-replicas.md", "4. See that it works"), answer)
    assert db4.address in answer

    began = time.monotonic()
    db2.run("pgregent switchover --to db2 --yes --wait")
    assert wait_until_healthy(db1, [*site.machines, db4]) is db2
    written = writer.wait_write(db2.address)
    wait_for(lambda: db4.value(f"SELECT count(*) FROM ledger WHERE id = {written.id}", "app"), "db4 follows db2")
    for reader in (pooled, direct):
        reader.wait_write(db4.address)
        assert not reader.failures(began)

    db4.run(leave, "y\n")
    pooled.wait_write(db2.address)
    assert db4.value("SELECT count(*) FROM ledger", "app")
    assert not writer.failures()
    assert site.verdict().sound
