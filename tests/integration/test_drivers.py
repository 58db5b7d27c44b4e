"""The connection strings and snippets of docs/clients.md, with Debian's drivers, on a real installation."""
import concurrent.futures
import os
import re
import select
import subprocess
import sys
import time


from lab import installation
from lab.controllers import ROOT
from lab.installation import PASSWORD, Installation
from lab.waits import NotYet, wait_for

PAGE = (ROOT / "docs/clients.md").read_text()
STALL_S = 9  # Longer than it takes to notice a silent host.
UPLOAD = "SELECT 1 /* " + "x" * (16 << 20) + " */"  # More than the kernels' buffers hold.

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


def block(heading):
    return re.search(rf"^## {heading}\n[\s\S]*?^```\w*\n([\s\S]*?)\n```", PAGE, re.MULTILINE)[1]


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


def start_drivers(plain, tuned):
    """By name. Those that the page tells to change the kernel's settings run on the host @tuned."""
    def libpq(dsn):
        return [sys.executable, "-c", f"import psycopg2\nconnect = lambda: psycopg2.connect({dsn!r})\n{PYTHON}"]

    bulk = re.search(r"append `(.*?)` for bulk loads", PAGE)[1]
    modules = subprocess.run([ROOT / "tools/node-pg"], stdout=subprocess.PIPE, text=True, check=True).stdout.strip()
    drivers = [
        Driver(plain, "libpq", libpq(block("libpq"))),
        Driver(tuned, "bulk", libpq(f"{block('libpq')} {bulk}")),
        Driver(plain, "psycopg", [sys.executable, "-c", block("psycopg 3") + PYTHON]),
        Driver(tuned, "jdbc", ["java", "-XX:TieredStopAtLevel=1", "-cp", ".:/usr/share/java/postgresql.jar", "Driver",
                               block("JDBC")]),
        Driver(tuned, "pg", ["node", "-e", block("Node.js") + JAVASCRIPT], NODE_PATH=f"{modules}:/usr/share/nodejs")]
    return {driver.name: driver for driver in drivers}


def prepare_host(host, machine):
    (host.directory / "server-ca.crt").write_text(machine.path("/etc/pgregent/tls/server-ca.crt").read_text())
    (host.directory / "sysctl.conf").write_text(block("Kernel settings"))
    (host.directory / "Driver.java").write_text(JAVA)
    assert all(line.startswith("net.ipv4.tcp_") for line in block("Kernel settings").splitlines())  # Per namespace.
    for command in (["sysctl", "--load=sysctl.conf"], ["javac", "Driver.java"]):
        done = host.run(command, cwd=host.directory)
        assert done.returncode == 0, done.stderr


def check_no_statement_is_named(driver):
    """A statement that is prepared under a name would find itself."""
    answers = {driver.ask("SELECT count(*) FROM pg_prepared_statements") for _ in range(10)}
    assert answers == {"ok 0"}, driver.name


def check_slow_peer_is_not_cut(machine, waiting, sending):
    """PgBouncer reads nothing for a while, but its host answers."""
    uploading = [sending[name] for name in ("bulk", "jdbc", "pg")]
    machine.run("systemctl kill --kill-whom=main --signal=STOP pgbouncer")
    for driver in waiting.values():
        driver.send("SELECT 1")
    for driver in uploading:
        driver.send(UPLOAD)
    time.sleep(STALL_S)  # The fault itself.
    machine.run("systemctl kill --kill-whom=main --signal=CONT pgbouncer")
    for driver in (*waiting.values(), *uploading):
        assert driver.answer() == "ok 1", driver.name


def wait_for_other_primary(driver, lost):
    def ask():
        answer = driver.ask("SELECT host(inet_server_addr()) WHERE NOT pg_is_in_recovery()")
        if not answer.startswith("ok ") or answer == f"ok {lost.address}":
            raise NotYet(answer)
        return True

    wait_for(ask, f"{driver.name} reaches the new primary", every=0.1)


def test_quick_start_has_the_same_string():
    assert installation.DSN == f"{block('libpq')} password={PASSWORD}"


def test_drivers_survive_a_lost_host_and_spare_a_slow_one(lab):
    site = Installation(lab)
    db1 = site.machines[0]
    tuned = lab.host("tuned", "10.0.3.2")
    prepare_host(tuned, db1)
    waiting, sending = start_drivers(site.application, tuned), start_drivers(site.application, tuned)
    drivers = [*waiting.values(), *sending.values()]
    for driver in drivers:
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
