"""OpenSSH on the hosts of a lab, for hooks that log in as root with a key, as the manual sets them up.

    access = Access(lab, user="daemon")
    access.serve(host)
    env = {"HOOK_SSH": access.command}
"""
import pathlib
import shutil
import socket
import subprocess

from lab.hosts import wait_for

PORT = 22

# HOME is replaced so that this machine's shell profile stays out. A login still begins in root's real home directory,
# which the user postgres may not enter.
SERVER = """
ListenAddress {address}
HostKey {directory}/ssh_host_key
PidFile none
AuthorizedKeysFile {keys}
StrictModes no
PermitRootLogin prohibit-password
PasswordAuthentication no
KbdInteractiveAuthentication no
PermitUserRC no
SetEnv HOME={directory}
"""

CLIENT = """
User root
IdentityFile {directory}/id_ed25519
UserKnownHostsFile {directory}/known_hosts
StrictHostKeyChecking yes
BatchMode yes
ConnectTimeout 5
ServerAliveInterval 5
"""


def make_key(path):
    """Returns the public half."""
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", "", "-f", path], check=True)
    return pathlib.Path(f"{path}.pub").read_text()


class Access:
    """A key that @user may use to become root on every host that is served."""

    def __init__(self, lab, user="root"):
        self.directory = lab.directory / "ssh-client"
        self.directory.mkdir()
        key = self.directory / "id_ed25519"
        self.authorized_keys = self.directory / "authorized_keys"
        self.authorized_keys.write_text(f'restrict,from="10.0.0.0/8" {make_key(key)}')
        shutil.chown(key, user, user)
        (self.directory / "config").write_text(CLIENT.format(directory=self.directory))
        self.command = f"ssh -F {self.directory}/config"

    def serve(self, host):
        """Start sshd on @host, also again after the host has lost its power."""
        config = host.directory / "sshd_config"
        if not config.exists():
            public_key = make_key(host.directory / "ssh_host_key")
            with open(self.directory / "known_hosts", "a", encoding="utf-8") as known:
                known.write(f"{host.address},{host.name} {public_key}")
            config.write_text(SERVER.format(address=host.address, directory=host.directory, keys=self.authorized_keys))
        pathlib.Path("/run/sshd").mkdir(exist_ok=True)  # Its empty chroot, which the service would have made.
        host.start(["/usr/sbin/sshd", "-D", "-e", "-f", config], log="sshd")

        def greets():
            with host.network(), socket.create_connection((host.address, PORT), timeout=5) as connection:
                return connection.recv(4) == b"SSH-"

        wait_for(greets, f"sshd on {host.name} answers")
