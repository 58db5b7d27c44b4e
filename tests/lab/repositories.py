"""Repositories for pgBackRest, which outlive the machines of an installation.

    repository = S3(lab)                      # or SharedPath(lab)
    for machine in site.machines:
        repository.attach(machine)
    arguments = repository.options(db1)       # --repo URL --repo-config FILE
    repository.damage(repository.files("archive/")[-1])

The names of files are relative to `url`.
"""
import contextlib
import hashlib
import hmac
import http.client
import ssl
import subprocess
import time
import urllib.parse
from xml.etree import ElementTree

from lab import postgres
from lab.controllers import ROOT
from lab.waits import NotYet, wait_for


def _sha256(content):
    return hashlib.sha256(content).hexdigest()


class Repository:
    """A subclass has `url`, attach(), files(), read(), write() and remove()."""

    settings = {}

    def options(self, machine, **overrides):
        """Writes a file that only root can read, with a line NAME=VALUE for each option, and returns the arguments that
        name it. @overrides have underscores for hyphens, as in repo1_s3_key="wrong". None leaves an option out."""
        settings = self.settings | {name.replace("_", "-"): value for name, value in overrides.items()}
        text = "".join(f"{name}={value}\n" for name, value in settings.items() if value is not None)
        path = f"/root/repository-{_sha256(text.encode())[:8]}.conf"  # Earlier arguments stay valid.
        machine.run(f"umask 077; cat >{path}", typed=text)
        return f"--repo {self.url} --repo-config {path}"

    def damage(self, name):
        """Inverts 16 bytes in the middle. The size stays."""
        content = bytearray(self.read(name))
        assert content, f"{name} is empty"
        middle = slice(len(content) // 2, len(content) // 2 + 16)
        content[middle] = bytes(byte ^ 0xff for byte in content[middle])
        self.write(name, bytes(content))


class SharedPath(Repository):
    """One directory, which each attached machine has mounted."""

    url = "/srv/backups"

    def __init__(self, lab):
        self.directory = lab.directory / "shared-repository"
        self.directory.mkdir(mode=0o750)
        postgres.give(self.directory)

    def attach(self, machine):
        machine.mount(self.directory, self.url)

    @contextlib.contextmanager
    def down(self):
        """Only root can enter it."""
        self.directory.chmod(0)
        try:
            yield
        finally:
            self.directory.chmod(0o750)

    def files(self, prefix=""):
        names = (str(path.relative_to(self.directory)) for path in self.directory.rglob("*") if path.is_file())
        return sorted(name for name in names if name.startswith(prefix))

    def read(self, name):
        return (self.directory / name).read_bytes()

    def write(self, name, content):
        (self.directory / name).write_bytes(content)
        postgres.give(self.directory / name)

    def remove(self, name):
        (self.directory / name).unlink()


class S3(Repository):
    """MinIO with TLS and one bucket, on the lab's `host`. Tests that use it have the marker needs("s3")."""

    NAME = "s3.lab"  # pgBackRest 2.45 does not look for an address in a certificate.
    PORT, REGION, BUCKET, FOLDER = 9000, "us-east-1", "backups", "main"
    KEY, SECRET = "lab-access-key", "lab-secret-of-the-bucket"
    CA_FILE = "/etc/ssl/certs/lab-s3.crt"

    url = f"s3://{BUCKET}/{FOLDER}"
    settings = {"repo1-s3-endpoint": NAME, "repo1-s3-region": REGION, "repo1-s3-key": KEY,
                "repo1-s3-key-secret": SECRET, "repo1-s3-uri-style": "path", "repo1-storage-ca-file": CA_FILE,
                "repo1-storage-port": PORT}

    def __init__(self, lab):
        subprocess.run([ROOT / "tools/s3"], check=True)
        self.host = lab.host("s3", "10.0.5.1")
        self._certificate = self.host.directory / "certs/public.crt"
        self._certificate.parent.mkdir()
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                        "-subj", f"/CN={self.NAME}",
                        "-addext", f"subjectAltName=DNS:{self.NAME},IP:{self.host.address}",
                        "-keyout", self._certificate.with_name("private.key"), "-out", self._certificate],
                       check=True, capture_output=True)
        self._tls = ssl.create_default_context(cafile=self._certificate)
        self._start()
        self._request("PUT", f"/{self.BUCKET}")

    def _start(self):
        environment = {"HOME": str(self.host.directory), "MINIO_ROOT_USER": self.KEY,
                       "MINIO_ROOT_PASSWORD": self.SECRET, "MINIO_UPDATE": "off", "MINIO_CALLHOME_ENABLE": "off",
                       "MINIO_BROWSER": "off", "MINIO_CI_CD": "on"}  # It takes any disk, and reserves less memory.
        self.host.start([postgres.CACHE / "s3/bin/minio", "server", "--address", f"{self.host.address}:{self.PORT}",
                         "--certs-dir", self._certificate.parent, self.host.directory / "objects"],
                        log="minio", env=environment)
        wait_for(lambda: self._request("GET", "/"), "the S3 server answers", every=0.1, tolerates=(ConnectionError,))

    @contextlib.contextmanager
    def down(self):
        """Connections are refused. For a server that is silent, use lab.isolate(repository.host)."""
        self.host.kill()
        try:
            yield
        finally:
            self._start()

    def attach(self, machine):
        machine.run(f"cat >{self.CA_FILE}; echo '{self.host.address} {self.NAME}' >>/etc/hosts",
                    typed=self._certificate.read_text())

    def attach_containers(self, compose):
        """Before they start. The certificate is where an image on top of the shipped one would have it."""
        compose.lab.names.set(self.NAME, self.host.address)
        path = compose.programs / self.CA_FILE.lstrip("/")
        path.parent.mkdir(parents=True)
        path.write_text(self._certificate.read_text())

    def files(self, prefix=""):
        names, query = [], {"list-type": "2", "prefix": f"{self.FOLDER}/{prefix}"}
        while True:
            page = ElementTree.fromstring(self._request("GET", f"/{self.BUCKET}", query))
            names += [key.text.removeprefix(f"{self.FOLDER}/") for key in page.iterfind("{*}Contents/{*}Key")]
            query["continuation-token"] = page.findtext("{*}NextContinuationToken")
            if not query["continuation-token"]:
                return sorted(names)

    def read(self, name):
        return self._request("GET", self._path(name))

    def write(self, name, content):
        self._request("PUT", self._path(name), body=content)

    def remove(self, name):
        self._request("HEAD", self._path(name))  # S3 would delete a misspelled name without an error.
        self._request("DELETE", self._path(name))

    def _path(self, name):
        return urllib.parse.quote(f"/{self.BUCKET}/{self.FOLDER}/{name}")

    def _request(self, method, path, query=None, body=b""):
        """From the server's own host, so it works whatever is cut."""
        query = urllib.parse.urlencode(sorted((query or {}).items()), quote_via=urllib.parse.quote)
        connection = http.client.HTTPSConnection(self.host.address, self.PORT, context=self._tls, timeout=60)
        with self.host.network(), contextlib.closing(connection):
            connection.request(method, f"{path}?{query}", body, self._sign(method, path, query, body))
            response = connection.getresponse()
            content = response.read()
        if response.status >= 300:
            error = NotYet if response.status == http.client.SERVICE_UNAVAILABLE else RuntimeError
            raise error(f"S3: {method} {path}: {response.status} {content.decode()}")
        return content

    def _sign(self, method, path, query, body):
        """The headers of AWS Signature Version 4."""
        now, digest = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime()), _sha256(body)
        headers = {"host": f"{self.host.address}:{self.PORT}", "x-amz-content-sha256": digest, "x-amz-date": now}
        names, scope = ";".join(headers), f"{now[:8]}/{self.REGION}/s3/aws4_request"
        request = "\n".join([method, path, query, *(f"{name}:{value}" for name, value in headers.items()), "", names,
                             digest])
        signature = f"AWS4{self.SECRET}".encode()
        for part in (*scope.split("/"), f"AWS4-HMAC-SHA256\n{now}\n{scope}\n{_sha256(request.encode())}"):
            signature = hmac.digest(signature, part.encode(), "sha256")
        return headers | {"authorization": f"AWS4-HMAC-SHA256 Credential={self.KEY}/{scope}, SignedHeaders={names}, "
                                           f"Signature={signature.hex()}"}
