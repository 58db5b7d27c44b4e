"""`pgregentd --check-config` and the command line's settings file, with certificates that openssl issues as
docs/reference/security.md says. Everything stays on loopback."""
import os
import re
import shutil
import socket
import subprocess

import pytest

from lab.waits import reject_crash, wait_for
from test_documentation import PROGRAMS, ROOT

CONTROLLER_REQUEST, OPERATOR_REQUEST, SIGN = re.findall(
    r"^```sh\n([\s\S]*?)^```$", (ROOT / "docs/reference/security.md").read_text(), re.MULTILINE)
NEW_KEY = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
CONFIG = """name: c1
data_dir: record
peer: {listen: 127.0.0.1:7431}
api: {listen: 127.0.0.1:7432}
controllers:
  - {name: c1, peer: 127.0.0.1:7431, api: 127.0.0.1:7432}
  - {name: c2, peer: 127.0.0.2:7431, api: 127.0.0.2:7432}
  - {name: c3, peer: 127.0.0.3:7431, api: 127.0.0.3:7432}
tls: {ca: ca.crt, cert: c1.crt, key: c1.key}
"""


def shell(directory, script):
    done = subprocess.run(["sh", "-ec", script], cwd=directory, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr


def issue(number):
    script = CONTROLLER_REQUEST + SIGN
    return script.replace("c1", f"c{number}").replace("10.0.0.11", f"127.0.0.{number}")


def run(home, program, *arguments):
    environment = {name: value for name, value in os.environ.items() if not name.startswith("PGREGENT_")}
    done = subprocess.run([PROGRAMS[program], *arguments], env={**environment, "HOME": str(home)},
                          stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=30, check=False)
    reject_crash(program, done.returncode, done.stderr)
    return done


def check(directory, text=CONFIG, encoding="utf-8"):
    (directory / "pgregent.yaml").write_bytes(text.encode(encoding))
    return run(directory, "pgregentd", "--config", directory / "pgregent.yaml", "--check-config")


@pytest.fixture(name="company", scope="module")
def fixture_company(tmp_path_factory):
    """A root CA, an intermediate one for pgregent (ca.crt), and c1's certificate."""
    directory = tmp_path_factory.mktemp("company")
    shell(directory, f"""
        openssl req -x509 {NEW_KEY} -keyout root.key -out root.crt -subj /CN=Root
        openssl req -x509 {NEW_KEY} -keyout ca.key -out ca.crt -subj /CN=Databases -CA root.crt -CAkey root.key
        {issue(1)}""")
    return directory


@pytest.fixture(name="directory")
def fixture_directory(company, tmp_path):
    return shutil.copytree(company, tmp_path / "etc")


def free_port():
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return str(probe.getsockname()[1])


@pytest.mark.main
def test_group_forms_with_a_company_ca_and_trusts_only_its_intermediate(directory):
    shell(directory, issue(2) + issue(3) + OPERATOR_REQUEST + SIGN.replace("c1", "alice"))
    shell(directory, SIGN.replace("c1.crt", "outsider.crt").replace("c1", "alice").replace("ca.", "root."))
    ports = {"7431": free_port(), "7432": free_port()}
    settings = directory / ".config/pgregent.yaml"
    settings.parent.mkdir()
    settings.write_text(f"endpoints: 127.0.0.1:{ports['7432']}\r\nca: ~/ca.crt\r\ncert: ~/alice.crt\r\n"
                        "key: ~/alice.key\r\ntimeout: 1.5 s\r\noutput:\r\n", encoding="utf-16")
    daemons = []
    try:
        for number in (1, 2, 3):
            text = CONFIG.replace("name: c1\n", f"name: c{number}\n").replace("c1.", f"c{number}.")
            text = text.replace("listen: 127.0.0.1", f"listen: 127.0.0.{number}").replace("record", f"r{number}")
            file = directory / f"c{number}.yaml"
            file.write_text(re.sub("743[12]", lambda port: ports[port[0]], text))
            for option in ("--check-config", "--bootstrap"):
                done = run(directory, "pgregentd", "--config", file, option)
                assert done.returncode == 0, done.stderr
            again = run(directory, "pgregentd", "--config", file, "--bootstrap")  # As after an interrupted `init`.
            assert again.returncode == 1 and " reason_code=already_initialized " in again.stderr
            daemons.append(subprocess.Popen([PROGRAMS["pgregentd"], "--config", file]))
        # This needs an operator, a leader, and a link from the leader to another controller.
        wait_for(lambda: run(directory, "pgregent", "controller", "transfer").returncode == 0, "a transfer")
        assert run(directory, "pgregent", "controller", "list", "--cert=~/alice.crt").returncode == 0
        assert run(directory, "pgregent", "controller", "list", "--cert=~/outsider.crt").returncode != 0
    finally:
        for daemon in daemons:
            daemon.kill()
            daemon.wait()


@pytest.mark.parametrize("script, message", [
    (issue(1).replace("CN=c1", "CN=db1"), 'is for controller "db1", not for controller "c1"'),
    (issue(1).replace("OU=controller", "OU=operator"), 'is for operator "c1"'),
    (issue(1).replace("OU=controller", "OU=IT"), 'must be "controller"'),
    (issue(1).replace("/O=orders-db", ""), "needs an O"),
    (issue(1).replace("DNS:c1,", ""), "DNS:c1 in subjectAltName"),
    (issue(1).replace(",clientAuth", ""), "lacks clientAuth"),
    (issue(1).replace("serverAuth,", ""), "lacks serverAuth"),
    (issue(1).replace("digitalSignature", "keyEncipherment"), "lacks digitalSignature"),
    (SIGN.replace("365", "-1"), "CN=c1 expired on"),
    ("openssl x509 -in ca.crt -key ca.key -days -1 -out old.crt; mv old.crt ca.crt",
     "CN=Databases expired on"),
    (SIGN.replace("ca.", "root."), "is not signed by the CA"),
    ("cp root.crt ca.crt", "append the intermediate certificates"),
    ("cp ca.key c1.key", "the key does not match"),
    ("cat ca.crt c1.crt >both; mv both c1.crt", "put intermediate certificates after it"),
    ("openssl pkey -in c1.key -aes128 -passout pass:secret -out locked; cat locked >c1.key", "has a passphrase"),
    ("openssl x509 -in ca.crt -outform der -out der; mv der ca.crt", "no certificate in PEM format"),
    ("touch record", "Not a directory"),
], ids=lambda value: value if len(value) < 60 else "reissued")
def test_unsuitable_file_is_refused(directory, script, message):
    shell(directory, script)
    done = check(directory)
    assert done.returncode == 2 and message in done.stderr, done.stderr


@pytest.mark.parametrize("script, warning", [
    ("cat ca.crt >>c1.crt; cp root.crt ca.crt", ""),
    ("cat root.crt >>ca.crt", ""),
    (issue(1).replace(NEW_KEY, "-newkey rsa:2048 -nodes"), ""),
    (SIGN.replace("365", "5"), "expires on"),
    (issue(1).replace(",IP:127.0.0.1", ""), "subjectAltName lacks 127.0.0.1"),
], ids=["root", "bundle", "rsa", "expiring", "no-address"])
def test_usable_certificate_is_accepted(directory, script, warning):
    shell(directory, script)
    done = check(directory)
    assert done.returncode == 0 and warning in done.stderr and bool(warning) == bool(done.stderr), done.stderr


@pytest.mark.parametrize("old, new, message", [
    ("listen: 127.0.0.1:7432", "listen: 127.0.0.1:7431", "the same port"),
    ("listen: 127.0.0.1:7432", "listen: 0.0.0.0:7431", "the same port"),
    ("listen: 127.0.0.1:7432", "listen: 127.0.0.2:7432", "is the address of controller c2"),
    ("listen: 127.0.0.1:7431", "listen: 127.0.0.1:7441", "make the two agree"),
    ("peer: 127.0.0.1:7431", "peer: db1:7431", "make the two agree"),
    ("peer: 127.0.0.2:7431", "peer: 0.0.0.0:7431", "cannot connect to c2"),
    ("peer: 127.0.0.2:7431", "peer: 127.0.0.2:7432", "both the peer address of c2 and the api address of c2"),
    (" {listen: 127.0.0.1:7431}", "\n  listen: [::1]:7431", "needs quotes"),
    ("listen: 127.0.0.1:7431", "listen: [::1]:7431", "needs quotes"),
    ("listen: 127.0.0.1:7431", "listen: 127.0.0.1", "add the port"),
    ("record", "~no-such-user/record", "no such home directory"),
    ("record", "$HOME/record", "variables are not expanded"),
    ("tls:", "hooks: [{name: a, command: /bin, events: switch}]\ntls:", "Is a directory"),
])
def test_mistake_in_the_file_is_refused(directory, old, new, message):
    done = check(directory, CONFIG.replace(old, new))
    assert done.returncode == 2 and message in done.stderr, done.stderr


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "latin-1"])
def test_file_from_another_editor_is_read(directory, encoding):
    text = "# Geändert\n" + CONFIG.replace("ca.crt", "~/ca.crt") + "hooks:\nlog: {level: DEBUG}\n"
    done = check(directory, text.replace("\n", "\r\n"), encoding)
    assert (done.returncode, done.stderr) == (0, "")


def test_value_in_an_unknown_encoding_is_not_guessed(directory):
    assert "save the file as UTF-8" in check(directory, CONFIG.replace("record", "é"), "latin-1").stderr
    assert "save the file as UTF-8" in check(directory, CONFIG, "utf-16-le").stderr
