"""The examples of docs/clients.md and docs/pooled-route.md, with Debian's drivers, on a real installation."""
import concurrent.futures
import contextlib
import os
import re
import select
import subprocess
import sys
import time

import psycopg2
import pytest

from applications import pages, programs
from applications.pages import block, configuration
from applications.programs import Application, wait_served
from lab import guides, installation
from lab.installation import PASSWORD, Installation, ask
from lab.waits import NotYet, wait_for

STALL_S = 9  # Longer than it takes to notice a silent host.
UPLOAD = "SELECT 1 /* " + "x" * (16 << 20) + " */"  # More than the kernels' buffers hold.
# The applications call it in each request. With the lock, a test can make a worker wait for its answer.
SERVER = ("CREATE FUNCTION server(worker int) RETURNS text LANGUAGE sql"
          " AS 'SELECT host(inet_server_addr()) FROM pg_advisory_xact_lock_shared(worker)'")

# Each program runs the lines of its input with one parameter, and prints "ok VALUE" or "error MESSAGE" for each.
PYTHON = """
import sys
connection = None
for line in sys.stdin:
    try:
        connection = connection or connect()
        cursor = connection.cursor()
        cursor.execute(f"{line} LIMIT %s", [1])
        value = cursor.fetchone()[0]
        connection.commit()
        print("ok", value, flush=True)
    except Exception as error:
        connection = None
        print("error", *str(error).split(), flush=True)
"""
JAVA = """
import java.sql.*;
class Driver {
    public static void main(String[] arguments) throws Exception {
        var input = new java.io.BufferedReader(new java.io.InputStreamReader(System.in));
        Connection connection = null;
        for (String line; (line = input.readLine()) != null;) {
            try {
                if (connection == null) {
                    connection = DriverManager.getConnection(arguments[0], null, System.getenv("PGPASSWORD"));
                    connection.setAutoCommit(false);
                }
                try (var statement = connection.prepareStatement(line + " LIMIT ?")) {
                    statement.setInt(1, 1);
                    var rows = statement.executeQuery();
                    rows.next();
                    connection.commit();
                    System.out.println("ok " + rows.getString(1));
                }
            } catch (SQLException error) {
                connection = null;
                System.out.println("error " + error.getMessage().replace('\\n', ' '));
            }
        }
    }
}
"""
JAVASCRIPT = """
(async () => {
  let client = null;
  for await (const line of require("readline").createInterface({ input: process.stdin })) {
    try {
      client = client || await connect();
      console.log("ok " + Object.values((await client.query(line + " LIMIT $1", [1])).rows[0])[0]);
    } catch (error) {
      client?.release(true);
      client = null;
      console.log("error " + error.message);
    }
  }
})();
"""


class Driver:
    """One connection of one of those programs."""

    def __init__(self, host, name, command, **environment):
        self.name = name
        with open(host.directory / f"{name}.log", "ab") as log, host.network():
            self._process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log,
                                             cwd=host.directory, text=True,
                                             env={**os.environ, "PGPASSWORD": PASSWORD, **environment})

    def send(self, query):
        print(query, file=self._process.stdin, flush=True)

    def answer(self):
        """A driver that does not notice a lost host takes many minutes."""
        assert select.select([self._process.stdout], [], [], 60)[0], f"{self.name} hangs"
        return self._process.stdout.readline().strip()

    def ask(self, query):
        self.send(query)
        return self.answer()


def start_drivers(plain, tuned, route):
    """By name. Those that the page tells to change the kernel's settings run on the host @tuned."""
    def libpq(dsn):
        return [sys.executable, "-c", f"import psycopg2\nconnect = lambda: psycopg2.connect({dsn!r})\n{PYTHON}"]

    bulk = re.search(r"append `(.*?)` for bulk loads", pages.CLIENTS)[1]
    drivers = [
        Driver(plain, "libpq", libpq(configuration("libpq", route))),
        Driver(tuned, "bulk", libpq(f"{configuration('libpq', route)} {bulk}")),
        Driver(plain, "psycopg", [sys.executable, "-c", configuration("psycopg 3", route) + PYTHON]),
        Driver(tuned, "jdbc", [*programs.JAVA, "-cp", ".:/usr/share/java/postgresql.jar", "Driver",
                               configuration("JDBC", route).removeprefix("jdbcUrl=")]),
        Driver(tuned, "pg", ["node", "-e", configuration("Node.js", route) + JAVASCRIPT],
               NODE_PATH=programs.node_path())]
    return {driver.name: driver for driver in drivers}


def make_tuned_host(lab, machine):
    """With the kernel settings, and the certificate authority of @machine."""
    host = lab.host("tuned", "10.0.3.2")
    (host.directory / "server-ca.crt").write_text(machine.path("/etc/pgregent/tls/server-ca.crt").read_text())
    (host.directory / "sysctl.conf").write_text(block("Kernel settings"))
    assert all(line.startswith("net.ipv4.tcp_") for line in block("Kernel settings").splitlines())  # Per namespace.
    done = host.run(["sysctl", "--load=sysctl.conf"], cwd=host.directory)
    assert done.returncode == 0, done.stderr
    return host


def check_no_statement_is_named(driver):
    """A statement that is prepared under a name would find itself."""
    answers = {driver.ask("SELECT count(*) FROM pg_prepared_statements") for _ in range(10)}
    assert answers == {"ok 0"}, driver.name


def check_slow_peer_is_not_cut(machine, waiting, sending):
    """For a while PostgreSQL sends nothing and PgBouncer reads nothing, but their host answers."""
    uploading = [sending[name] for name in ("bulk", "jdbc", "pg")]
    # A running agent would restart that PgBouncer.
    machine.run("systemctl stop pgregent-agent; systemctl kill --kill-whom=main --signal=STOP pgbouncer")
    for driver in waiting.values():
        driver.send(f"SELECT 1 FROM pg_sleep({STALL_S})")
    for driver in uploading:
        driver.send(UPLOAD)
    time.sleep(STALL_S)  # The fault itself.
    machine.run("systemctl kill --kill-whom=main --signal=CONT pgbouncer")
    for driver in (*waiting.values(), *uploading):
        assert driver.answer() == "ok 1", driver.name
    machine.run("systemctl start pgregent-agent")


def wait_for_other_primary(driver, lost):
    def look():
        answer = driver.ask("SELECT CASE WHEN pg_is_in_recovery() THEN 'standby' ELSE host(inet_server_addr()) END")
        assert answer != "ok standby", driver.name
        if not answer.startswith("ok ") or answer == f"ok {lost.address}":
            raise NotYet(answer)
        return True

    wait_for(look, f"{driver.name} reaches the new primary", every=0.1)


def test_pages_have_the_same_strings():
    assert installation.DSN == f"{block('libpq')} password={PASSWORD}"
    assert installation.POOLED_DSN == f"{configuration('libpq', 'pooled')} password={PASSWORD}"
    assert configuration("libpq", "pooled") == pages.to_pooler(block("libpq"))


@pytest.mark.on_request
def test_drivers_survive_a_lost_host_and_spare_a_slow_one(lab):
    site = Installation(lab)
    db1 = site.machines[0]
    tuned = make_tuned_host(lab, db1)
    subprocess.run(["javac", programs.write(tuned.directory / "Driver.java", JAVA)], check=True)
    waiting, sending = (start_drivers(site.application, tuned, route) for route in ("direct", "pooled"))
    drivers = [*waiting.values(), *sending.values()]
    for driver in sending.values():
        check_no_statement_is_named(driver)
    check_slow_peer_is_not_cut(db1, waiting, sending)

    # Keepalives end a connection that waits, but are not sent while a query is unacknowledged.
    for driver in waiting.values():
        driver.send("SELECT pg_sleep(600)")
    wait_for(lambda: db1.value("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
                               " AND usename = 'app'") == len(waiting), "all queries have arrived", every=0.2)
    db1.power_off()
    for driver in sending.values():
        driver.send("SELECT 1")
    for driver in drivers:
        assert driver.answer().startswith("error "), driver.name
    with concurrent.futures.ThreadPoolExecutor(len(drivers)) as pool:
        list(pool.map(lambda driver: wait_for_other_primary(driver, db1), drivers))


def start_applications(site, tuned, route):
    """They have migrated, and worked side by side at full speed. Only those that need it run on the host @tuned."""
    applications = [Application(tuned if name in ("hikari", "node") else site.application, f"{name}_{route}", command)
                    for name, command in programs.build(tuned.directory / route, route).items()]
    wait_for(lambda: all(len(each.outcomes(worker)) > programs.BURST
                         for each in applications for worker in programs.WORKERS), "all have begun", 120, every=0.3)
    assert find_lines(applications, "wrong|error") == {}
    return applications


def find_lines(applications, pattern):
    """By application, the first that begins with @pattern."""
    return {each.name: line for each in applications for line in reversed(each.lines("")) if re.match(pattern, line)}


def lose_primary(site, primary, applications):
    """While worker 0 of each application waits for an answer, which only keepalives end, and worker 1 goes on."""
    with site.application.network(), contextlib.closing(psycopg2.connect(block("libpq"), password=PASSWORD)) as holder:
        holder.cursor().execute("SELECT pg_advisory_lock(0)")
        # After a second, the kernel has acknowledged the query.
        wait_for(lambda: primary.value("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'advisory'"
                                       " AND query_start < now() - interval '1 s'") == len(applications),
                 "all applications wait", every=0.5)
        primary.power_off()


@pytest.mark.on_request
def test_applications_survive_a_switchover_and_a_lost_host(lab):
    site = Installation(lab)
    db1, db2, db3 = site.machines
    tuned = make_tuned_host(lab, db1)
    ask(site.application, site.dsn, SERVER)
    direct = start_applications(site, tuned, "direct")
    for statement in pages.cures("Rails", sql=True):
        db1.sql(statement)
    for machine in site.machines:
        machine.run(*guides.blocks("pooled-route.md", "After a migration"))
    pooled = start_applications(site, tuned, "pooled")
    applications = direct + pooled

    site.make_primary(db2)
    wait_served(applications, db2)
    # The first host was down when they connected. Now it admits them, as a standby.
    assert db2.value("SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity WHERE client_addr << '10.0.3.0/24'")
    wait_served(direct, db2)
    site.make_primary(db1)
    wait_served(applications, db1)
    assert find_lines(pooled, "wrong|error") == {}

    site.wait_healthy(can_fail_over=True)
    lose_primary(site, db1, applications)
    wait_served(applications, db2, db3)
    assert find_lines(applications, "wrong|error .* in a read-only transaction") == {}
    primary, = (machine for machine in (db2, db3) if machine.value("SELECT pg_is_in_recovery()") == "f")
    for application in applications:
        acknowledged = application.acknowledged()
        present = {key for key, in primary.sql(f"SELECT id FROM {application.name}", "app")}
        assert acknowledged - present == set(), application.name
