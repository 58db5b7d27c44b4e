"""Machines whose OpenSSL refuses MD5 to every program from the first boot on, as in FIPS mode (fips_provider.c)."""
import pathlib
import subprocess

from lab.machines import Machine

CONFIGURATION = """\
openssl_conf = settings
config_diagnostics = 1
[settings]
providers = providers
[providers]
restricted = restricted
[restricted]
module = /usr/lib/restricted.so
activate = 1
"""


class FipsMachine(Machine):
    def _make_disk(self, copy_of=None):
        super()._make_disk(copy_of)
        root = self._place / "upper"
        for directory in ("usr/lib", "etc/ssl"):
            (root / directory).mkdir(parents=True)
        subprocess.run(["cc", "-shared", "-fPIC", "-o", root / "usr/lib/restricted.so",
                        pathlib.Path(__file__).with_name("fips_provider.c"), "-lcrypto"], check=True)
        (root / "etc/ssl/openssl.cnf").write_text(CONFIGURATION)
