"""A company's CA for the servers of an Installation, and what clients make of its certificates."""
import shutil
import subprocess

import psycopg2

from lab import clocks
from lab.installation import ask

NAME = "db.example.com"
EC = "ec -pkeyopt ec_paramgen_curve:P-256"


class Company:
    """A root CA with an intermediate one. Its servers' certificates are of no use to a client."""

    def __init__(self, site, name="company", key=EC):
        self.name, self.directory = name, site.application.directory / name
        self.directory.mkdir()
        self.root = self.directory / "root.crt"
        self._request("root", f"/CN={name}", "", key)
        self._request("issuer", f"/CN={name}-servers", "-CA root.crt -CAkey root.key", key)
        shutil.copy(self.root, site.machines[0].path(f"/root/{name}.crt"))

    def _request(self, stem, subject, options, key=EC, is_old=False):
        clock = f"LD_PRELOAD={clocks.LIBRARY} FAKETIME=-390d FAKETIME_DISABLE_SHM=1 " * is_old
        subprocess.run(f"{clock}openssl req -x509 -newkey {key} -nodes -days 400 -keyout {stem}.key -out {stem}.crt "
                       f"-subj {subject} {options}", shell=True, cwd=self.directory, check=True, capture_output=True)

    def install(self, machine, names=None, has_chain=True, usage="serverAuth", stem="db", is_old=False):
        """Returns the certificate's serial number. One that @is_old ends in ten days. The address is also a DNS name,
        for libpq 13 and 14."""
        names = names or f"DNS:{NAME},IP:{machine.address},DNS:{machine.address}"
        self._request("leaf", f"/CN={NAME}", "-CA issuer.crt -CAkey issuer.key -addext basicConstraints=CA:false "
                      f"-addext extendedKeyUsage={usage} -addext subjectAltName={names}", is_old=is_old)
        leaf, issuer, key = ((self.directory / name).read_text() for name in ("leaf.crt", "issuer.crt", "leaf.key"))
        machine.run(f"cat >/etc/ssl/{stem}.crt", leaf + issuer * has_chain)
        machine.run(f"install -o postgres -m 600 /dev/stdin /etc/ssl/{stem}.key", key)
        return machine.run(f"openssl x509 -noout -serial -in /etc/ssl/{stem}.crt")

    def move(self, stem="db"):
        return (f"pgregent rotate certificates --server-ca /root/{self.name}.crt "
                f"--server-cert /etc/ssl/{stem}.crt --server-key /etc/ssl/{stem}.key")


def verifies(site, machine, roots, name=NAME):
    """Whether a client that trusts @roots accepts PostgreSQL and PgBouncer under that @name."""
    def does(dsn):
        try:
            return ask(site.application, f"{dsn} host={name} hostaddr={machine.address} target_session_attrs=any "
                       f"sslmode=verify-full sslrootcert={roots}", "SELECT true")
        except psycopg2.OperationalError as error:
            assert "certificate" in str(error), error
            return False

    return [does(site.dsn), does(site.pooled_dsn)]


def copy_own_root(site):
    path = site.application.directory / "own.crt"
    path.write_text(site.machines[0].run("cat /etc/pgregent/ca/server/ca.crt"))
    return path


def served(machine, ports=(5432, 6432)):
    return {machine.run(f"openssl s_client -connect {machine.address}:{port} -starttls postgres </dev/null 2>/dev/null"
                        " | openssl x509 -noout -serial") for port in ports}
