"""docs/containers.md as it is written, and a container's first process."""
import re
import shutil
import subprocess

import pytest
import yaml

from lab import guides, hosts, images, installation
from lab.containers import DEFAULT_STOP_S, Compose
from lab.repositories import S3
from lab.waits import wait_for
from monitoring.browser import Browser

pytestmark = pytest.mark.needs("image")


@pytest.fixture(name="lab")
def fixture_lab():
    with hosts.Lab(names=True) as lab:
        yield lab


def lines(blocks):
    return [block.splitlines() for block in blocks]


def kinds_of_recoveries(container):
    return re.findall(r'"kind": *"(switchover|failover)"', container.run("pgregent history --output json"))


@pytest.mark.timeout(1200)
def test_the_page(lab):
    compose = Compose(lab, makes_secrets=False)
    db1, db2, db3 = compose.containers
    make_secrets, (up, status) = lines(guides.blocks("containers.md", "Start a cluster"))
    subprocess.run(["bash", "-ec", "\n".join(make_secrets)], cwd=compose.directory, check=True)
    compose.enter(up)
    wait_for(lambda: "can fail over now: yes" in compose.enter(status), "it can fail over", every=0.5)
    assert compose.wait_healthy() is db1
    guides.check_output(*guides.outputs("containers.md", "Start a cluster"), compose.enter(status))
    assert compose.enter(*guides.blocks("reference/containers.md", "Inside a container")) == "healthy\n"
    compose.enter(*guides.blocks("containers.md", "Connect"))
    wait_for(lambda: installation.ask(compose.application, f"{compose.dsn} dbname=reports", "SELECT 1"),
             "the new database has a pool", every=0.2)

    (stop, start), (kill, start_killed), (down, up_again) = lines(guides.blocks("containers.md", "Stop and start"))
    client, elsewhere = compose.client(), compose.client(first=db3)
    compose.enter(stop)
    client.wait_write(other_than=db1.address)
    elsewhere.wait_write()
    assert elsewhere.failures() == []
    compose.enter(start)
    primary = compose.wait_healthy()
    assert kinds_of_recoveries(db1) == ["switchover"]

    compose.enter(guides.adapt(kill, {"db2": primary.name}))
    client.wait_write(other_than=primary.address)
    primary.host.address = "10.0.0.21"
    compose.enter(guides.adapt(start_killed, {"db2": primary.name}))
    assert compose.wait_healthy() is not primary
    assert sorted(kinds_of_recoveries(db1)) == ["failover", "switchover"]

    compose.enter(*guides.blocks("containers.md", "Upgrade"))
    compose.wait_healthy()
    client.wait_write()

    before = kinds_of_recoveries(db1)
    marks = [len(container.log) for container in compose.containers]
    compose.enter(down)
    for container, mark in zip(compose.containers, marks):
        assert "database system is shut down" in container.log[mark:]
    db1.host.address, db2.host.address, db3.host.address = db2.address, db3.address, db1.address
    for container, group in zip(compose.containers, (999, 2000, 2000)):
        container.open_to_group(group)
    compose.enter(up_again)
    client.wait_write()
    verdict = compose.verdict()
    assert verdict.sound, verdict
    assert kinds_of_recoveries(db1) == before
    for container in compose.containers:
        assert not any(compose.secret(name).read_text().strip() in container.log for name in ("cluster", "app"))


@pytest.mark.timeout(1200)
@pytest.mark.on_request
def test_a_paused_primary_holds_only_its_own_clients(lab):
    compose = Compose(lab)
    db1, db2, db3 = compose.containers
    compose.up()
    assert compose.wait_healthy() is db1
    clients = [compose.client(first=db2), compose.client(first=db3)]
    db1.host.pause()
    try:
        for client in clients:
            client.wait_write(other_than=db1.address)
    finally:
        db1.host.resume()
    verdict = compose.verdict()
    assert verdict.sound, verdict


@pytest.mark.timeout(1200)
@pytest.mark.on_request
def test_a_wrong_edit_and_a_restore(lab):
    compose = Compose(lab)
    db1, _, db3 = compose.containers
    compose.up()
    assert compose.wait_healthy() is db1

    ((copy_out, write_back),) = lines(guides.blocks("reference/containers.md", "Edit a file"))
    compose.enter(copy_out)
    copy = compose.directory / "copy"
    right = copy.read_text()
    copy.write_text(f"{right}work_mem = lots\n")
    compose.enter(write_back)
    db3.stop()
    db3.start()
    wait_for(lambda: 'postgresql.conf" contains errors' in db3.check_health(expect=1), "it says why", every=0.2)
    wait_for(lambda: "Start the container db3. If it runs" in db1.run("pgregent status"), "the hint fits", every=0.2)
    copy.write_text(right)
    compose.enter(write_back)
    db3.stop()
    db3.start()
    assert compose.wait_healthy() is db1
    assert "pass -f FILE" in db1.run("EDITOR=vi pgregent config edit", expect=1)

    def ask(statement):
        return installation.ask(compose.application, compose.dsn, statement)

    dump, restore = guides.blocks("reference/containers.md", "Dumps")
    wait_for(lambda: ask("SELECT 1"), "app can log in", every=0.2)
    ask("CREATE TABLE kept AS SELECT generate_series(1, 100) AS n")
    rows = ask("SELECT sum(n) FROM kept")
    compose.enter(dump)
    ask("DELETE FROM kept")
    compose.enter(restore)
    assert ask("SELECT sum(n) FROM kept") == rows

    compose.stop()
    for container in compose.containers:
        container.empty_volume()
    compose.up()
    compose.enter(restore)
    compose.wait_healthy()
    assert wait_for(lambda: ask("SELECT sum(n) FROM kept"), "app can log in", every=0.2) == rows


@pytest.mark.timeout(1200)
@pytest.mark.needs("s3")
@pytest.mark.on_request
def test_backups_outlive_all_volumes(lab):
    compose, repository = Compose(lab), S3(lab)
    db1, _, db3 = compose.containers
    set_up, restore, restore_anew = guides.blocks("containers.md", "Back up and restore")
    repository.attach_containers(compose)
    (compose.directory / "secrets/repo").write_text("".join(f"{name}={value}\n" for name, value in S3.settings.items()))

    def ask(statement):
        return installation.ask(compose.application, compose.dsn, statement)

    def wait_rows(count):
        compose.wait_healthy()
        assert wait_for(lambda: ask("SELECT count(*) FROM kept"), "app can log in", every=0.2) == count

    def back_up():
        db1.run("pgregent backup now")
        status = db1.status()
        last = status["backups"]["last"]["backup"]
        assert last["node"] != status["primary"] and not last["remark"], last

    compose.up()
    compose.wait_healthy()
    compose.enter(set_up)
    compose.wait_healthy()
    back_up()
    ask("CREATE TABLE kept AS SELECT generate_series(1, 100) AS n")
    target = ask("SELECT clock_timestamp()::text")
    ask("DROP TABLE kept")
    assert "the copy is ready" in compose.enter(guides.adapt(restore, {"2027-01-31 14:05:00+01": target}))
    db1.run("pgregent restore --confirm --yes")
    wait_rows(100)
    ask("DELETE FROM kept WHERE n > 50")
    back_up()

    compose.stop()
    for container in compose.containers:
        container.empty_volume()
    compose.up()
    compose.wait_healthy()
    compose.enter(restore_anew)
    wait_rows(50)

    # The other volumes were set up with another system identifier than the one that it finds now.
    db3.stop()
    db3.empty_volume()
    compose.up()
    compose.wait_healthy()
    wait_for(lambda: db1.status()["backups"]["pending_nodes"] == [], "db3 has the repository", every=0.5)
    back_up()
    db3.stop()
    db3.start()
    wait_rows(50)
    assert "another cluster" not in db3.log


@pytest.mark.timeout(1200)
@pytest.mark.on_request
def test_the_web_page_opens_through_a_published_port(lab):
    compose = Compose(lab)
    db1, outside = compose["db1"], compose.application
    compose.up()
    assert compose.wait_healthy() is db1
    (shown,) = guides.fenced("containers.md", "Open the web page", "yaml")
    assert yaml.safe_load(shown)["ports"] == db1.service["ports"]
    address, published, inner = db1.service["ports"][-1].split(":")
    outside.start(["socat", f"TCP-LISTEN:{published},bind={address},fork,reuseaddr", f"TCP:{db1.address}:{inner}"],
                  log="proxy")  # As Docker's.
    (command,) = guides.blocks("containers.md", "Open the web page")
    db1.host.start(db1.command(command.removeprefix("docker compose exec db1 ")), log="ui")
    log = db1.host.directory / "ui.log"
    wait_for(lambda: "proxy that adds TLS" in log.read_text(), "the address and the warning")
    guides.check_output(*guides.outputs("containers.md", "Open the web page"), log.read_text())

    browser = Browser(outside)
    url, token = re.search(r"(http://\S+)/#token=(\w+)", log.read_text()).groups()
    browser.open(f"{url}/#token={token}")
    browser.wait_text("body", "db3")
    assert browser.execute_async_script("""import("/api.js").then((api) => api.post("/v1/clusters/main/pause",
        {reason: "from outside"})).then(() => "done", (error) => error.message).then(arguments[0])""") == "done"
    assert "from outside" in db1.run("pgregent status", expect=None)
    browser.open(f"http://db1:{inner}/#token={token}")
    browser.wait_text("body", "page_access_refused")
    browser.quit()


def pid_of(container, name):
    return container.run(f"grep -slx {name} /proc/[0-9]*/comm | cut -d/ -f3", expect=None).split()


@pytest.mark.timeout(1200)
@pytest.mark.on_request
def test_the_first_process(lab):
    compose = Compose(lab)
    db1, db2, db3 = compose.containers
    db3.service.update(read_only=False, tmpfs=[])  # As with a plain `docker run`: /run outlasts a restart.

    db1.start()
    wait_for(lambda: "db2" in db1.check_health(expect=1), "the health check says for whom it waits", every=0.2)
    assert "--check-health" in db1.run("pgregent status", expect=2)
    assert "another container uses the volume" in db1.run("pgregent-agent --supervise", expect=2)
    db1.stop(timeout=DEFAULT_STOP_S)
    compose.up()
    client = compose.client()
    assert compose.wait_healthy() is db1

    for name in ("pgbouncer", "pgregentd", "pgregent-agent"):
        (old,) = pid_of(db3, name)
        db3.run(f"kill -KILL {old}")
        wait_for(lambda: set(pid_of(db3, name)) - {old}, f"{name} runs again", every=0.2)
    db3.run("pgregent-agent --service stop pgbouncer")
    db3.run("pgregent-agent --service is-active pgbouncer", expect=1)
    assert db3.check_health(expect=1) == "pgbouncer does not run\n"
    db3.run("pgregent-agent --service start pgbouncer")
    db3.run("pgregent-agent --service start postgres", expect=2)
    compose.wait_healthy()

    # PostgreSQL would take the zombie for a running server.
    db3.run("pid=$(head -1 $PGDATA/postmaster.pid); kill -KILL $pid; while [ -e /proc/$pid ]; do sleep 0.01; done")
    wait_for(lambda: "server.restarted" in db3.log, "the agent has started the server")
    compose.wait_healthy()

    # Set-up gets the same process number at each start, and lives as long as the container.
    (set_up, *_) = sorted(pid_of(db3, "pgregent"), key=int)
    db3.kill()
    lock = db3.volume / "data/postmaster.pid"
    lock.write_text(re.sub(r"^\d+", set_up, lock.read_text()))
    db3.start()
    compose.wait_healthy()

    # A value that waits for a restart, and with which the server does not start.
    db3.run("pgregent config set shared_buffers=8000GB --node db3")
    db3.stop()
    db3.start()
    wait_for(lambda: "settings.rolled_back" in db3.log, "the agent has taken the value back")
    compose.wait_healthy()

    # Cut off, its PgBouncer closes, and stays closed across a restart.
    lab.cut(db3.host, [db1.host, db2.host])
    wait_for(lambda: not pid_of(db3, "pgbouncer"), "the agent has closed PgBouncer", every=0.5)
    db3.stop()
    mark = len(db3.log)
    db3.start()
    wait_for(lambda: "PgBouncer stays closed" in db3.log[mark:], "PgBouncer waits for the agent")
    assert not pid_of(db3, "pgbouncer")
    lab.heal()
    assert compose.wait_healthy() is db1

    lab.isolate(db1.host)
    db1.kill()
    client.wait_write(other_than=db1.address)
    lab.heal()
    db1.start()
    verdict = compose.verdict()
    assert verdict.sound, verdict


@pytest.mark.on_request
def test_compose_accepts_the_file():
    program = shutil.which("docker-compose")
    if program is None:
        pytest.skip("docker-compose is not installed")
    done = subprocess.run([program, "--file", images.DIRECTORY / "compose.yaml", "config", "--services"],
                          capture_output=True, text=True, check=True)
    assert (sorted(done.stdout.split()), done.stderr) == (["db1", "db2", "db3"], "")
