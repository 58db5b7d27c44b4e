"""The Debian package: what it holds, and what installing, upgrading and purging do to a host without systemd."""
import os
import re
import subprocess

import pytest

from lab import packages
from lab.controllers import ROOT

PROGRAMS = {"pgregent": "usr/bin", "pgregentd": "usr/sbin", "pgregent-agent": "usr/sbin", "pgregent-vip": "usr/sbin"}
needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="needs root, for a root file system of its own")

# A writable copy of $1, which ends with the namespace. It has only loopback, and /run is empty: systemd is not running.
SANDBOX = """
mount -t tmpfs tmpfs "$0"
mkdir "$0/upper" "$0/work" "$0/root"
mount -t overlay overlay -o "lowerdir=$1,upperdir=$0/upper,workdir=$0/work" "$0/root"
mount -t proc proc "$0/root/proc"
mount -t tmpfs tmpfs "$0/root/run"
mount --rbind /dev "$0/root/dev"
cp "$2" "$0/root"
ip link set lo up
exec chroot "$0/root" env -u TMPDIR bash -euxc "$3"
"""

# The machine that the sandbox copies may have pgregent installed.
CLEAN_HOST = """
dpkg() { command dpkg --no-triggers --force-unsafe-io "$@"; }
[[ ! -e /var/lib/dpkg/info/pgregent.list ]] || dpkg --purge pgregent
rm -rf /etc/pgregent /var/lib/pgregent /etc/systemd/system/*.wants/pgregent*
if getent passwd pgregent; then userdel --force pgregent; fi
"""

BOOTSTRAP = """
pgregent tls init /etc/pgregent/tls --controllers c1=127.0.0.1
echo 'name: c1
data_dir: /var/lib/pgregent/record
peer: {listen: 127.0.0.1:7431}
api: {listen: 127.0.0.1:7432}
controllers: [{name: c1, peer: 127.0.0.1:7431, api: 127.0.0.1:7432}]
tls: {ca: tls/ca.crt, cert: tls/c1.crt, key: tls/c1.key}' >/etc/pgregent/pgregent.yaml
chown -R pgregent: /etc/pgregent
setpriv --reuid pgregent --regid pgregent --clear-groups pgregentd --bootstrap
test -s /var/lib/pgregent/record/log
find /etc/pgregent /var/lib/pgregent -type f -exec sha256sum {} + >/sums
"""

LIFE_CYCLE = f"""
dpkg --install /pgregent_*.deb
[[ $(stat -c '%U %G %a' /var/lib/pgregent) == 'pgregent pgregent 700' && $(id -u pgregent) -lt 1000 ]]
[[ ! -e /etc/pgregent && -z $(find /etc/systemd -name 'pgregent*') ]]
pgregent-agent --version
mkdir /etc/pgregent
{BOOTSTRAP}
dpkg --install /pgregent_*.deb
sha256sum --check --quiet /sums
dpkg --purge pgregent | grep 'keeping /var/lib/pgregent'
sha256sum --check --quiet /sums
[[ ! -e /usr/sbin/pgregentd && $(stat -c %U /var/lib/pgregent/record/log) == pgregent ]]
"""

# As the manual of 0.1.0 left a host. The old files are stand-ins: only their paths matter.
OVER_THE_TARBALL = """
adduser --system --group --home /var/lib/pgregent pgregent
install -d -g pgregent -m 750 /etc/pgregent
old=(/usr/bin/pgregent /usr/sbin/pgregentd /usr/lib/systemd/system/pgregentd.service
     /usr/lib/pgregent/hooks/{common.sh,fence-agents,haproxy,notify-webhook,pgbouncer,ssh-node,vip}
     /usr/share/doc/pgregent/packaging/{main,pgregent}.yaml /usr/share/doc/pgregent/docs/operations.md)
for file in "${old[@]}"; do mkdir -p "${file%/*}"; echo from-the-tarball >"$file"; done
enabled=/etc/systemd/system/multi-user.target.wants/pgregentd.service
mkdir -p "${enabled%/*}"
ln -s /usr/lib/systemd/system/pgregentd.service $enabled
before=$(getent passwd pgregent; stat -c '%u %g %a' /etc/pgregent /var/lib/pgregent)
dpkg --install /pgregent_*.deb
[[ $(getent passwd pgregent; stat -c '%u %g %a' /etc/pgregent /var/lib/pgregent) == "$before" ]]
[[ $(grep --files-without-match from-the-tarball "${old[@]}" | wc -l) == "${#old[@]}" ]]
grep -x ExecStart=/usr/sbin/pgregentd $enabled
""" + BOOTSTRAP

# Types a line and a tab into an interactive zsh, and prints what the completion function offers.
ZSH_DRIVER = r"""
zmodload zsh/zpty
zpty shell zsh -f -i
zpty -w shell "fpath=($1 \$fpath); autoload -U compinit; compinit -u -D; comppostfuncs=(exit)"
zpty -w shell 'compadd() { local -a o; builtin compadd -O o "$@"; print -rl "" OFFER:$^o; builtin compadd "$@"; }'
zpty -w -n shell "$2"$'\t'
while zpty -r shell line; do print -r -- $line; done
"""

COMPLETIONS = [("pgregent swi", {"switchover"}), ("pgregent node re", {"rejoin", "release", "reclone", "remove"}),
               ("pgregent --timeout 5s controller tr", {"transfer"}), ("pgregent resume main --acc", set()),
               ("pgregent failover main --acc", {"--accept-data-loss"}), ("pgregentd --boot", {"--bootstrap"}),
               ("pgregent hooks re", {"retry"})]


def output(*command):
    done = subprocess.run(list(map(str, command)), capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout[-4000:] + done.stderr[-4000:]
    return done.stdout


def on_a_host(directory, script, root="/", package=None):
    output("unshare", "--mount", "--net", "--pid", "--fork", "--propagation", "private", "sh", "-ec", SANDBOX,
           directory, root, package or packages.built(), CLEAN_HOST + script)


@pytest.fixture(name="files", scope="module")
def fixture_files(tmp_path_factory):
    directory = tmp_path_factory.mktemp("package")
    output("dpkg-deb", "--extract", packages.built(), directory)
    return directory


def test_lintian_finds_no_error():
    output("lintian", "--allow-root", "--fail-on", "error", packages.built())


def test_backups_need_no_further_package():
    assert "pgbackrest" in output("dpkg-deb", "--field", packages.built(), "Recommends").strip().split(", ")


def test_hosts_need_no_libraft(files):
    assert "raft" not in output("dpkg-deb", "--field", packages.built(), "Depends")
    assert "raft (= 0.22.1-" in output("dpkg-deb", "--field", packages.built(), "Built-Using")
    libraries = output("readelf", "--dynamic", files / "usr/sbin/pgregentd")
    assert "libuv" in libraries and "libraft" not in libraries


def test_every_file_of_the_shipped_hooks_is_installed(files):
    def listing(directory):
        return {path.name: os.access(path, os.X_OK) for path in directory.iterdir()}

    assert listing(files / "usr/lib/pgregent/hooks") == listing(ROOT / "hooks/scripts")


@needs_root
def test_install_starts_nothing_and_upgrade_and_purge_keep_the_raft_log(tmp_path):
    on_a_host(tmp_path, LIFE_CYCLE)


@needs_root
def test_host_set_up_from_the_tarball_keeps_its_paths_user_and_service(tmp_path):
    on_a_host(tmp_path, OVER_THE_TARBALL)


@pytest.mark.parametrize("name", PROGRAMS)
def test_man_page_has_every_command_and_option(files, name):
    program = files / PROGRAMS[name] / name
    texts = [output(program, "--help")]
    commands = re.findall(r"^  ([a-z][a-z-]*(?: [a-z-]+)?)  ", texts[0], re.MULTILINE) if name == "pgregent" else []
    texts += [output(program, *command.split(), "--help") for command in commands]
    page, = files.glob(f"usr/share/man/man?/{name}.?.gz")
    shown = subprocess.run(["man", "--warnings", "--local-file", page], capture_output=True, text=True, check=True,
                           env={**os.environ, "MANWIDTH": "200", "LC_ALL": "C.UTF-8"})
    assert shown.stderr == ""
    assert [command for command in commands if f"pgregent {command}" not in shown.stdout] == []
    options = {option for text in texts for option in re.findall(r"^  (?:-\w, )?(--[a-z-]+)", text, re.MULTILINE)}
    assert options and [option for option in options if not re.search(rf"^ +{option}\b", shown.stdout, re.M)] == []


@pytest.mark.parametrize("line, offers", COMPLETIONS)
def test_bash_completes(files, line, offers):
    name = line.split()[0]
    script = f'. "$0"; COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); _{name}; echo "${{COMPREPLY[*]}}"'
    completion = files / "usr/share/bash-completion/completions" / name
    assert set(output("bash", "-c", script, completion, *line.split()).split()) == offers


@pytest.mark.parametrize("line, offers", COMPLETIONS)
def test_zsh_completes(files, line, offers):
    said = output("zsh", "-f", "-c", ZSH_DRIVER, "zsh", files / "usr/share/zsh/vendor-completions", line)
    assert set(re.findall(r"^OFFER:([a-z-]+)", said, re.MULTILINE)) == offers, said


@pytest.mark.on_request
@pytest.mark.parametrize("line, offers", COMPLETIONS)
def test_fish_completes(files, line, offers):
    completion = files / f"usr/share/fish/vendor_completions.d/{line.split()[0]}.fish"
    said = output("fish", "--no-config", "-c", f"source {completion}; complete --do-complete '{line}'")
    assert {word for entry in said.splitlines() if (word := entry.split()[0]).startswith(line.split()[-1])} == offers


@needs_root
@pytest.mark.on_request
@pytest.mark.timeout(3600)
def test_package_for_debian_13_builds_and_installs_there(tmp_path):
    if "trixie" in output("cat", "/etc/os-release"):
        pytest.skip("the other tests run on Debian 13 here")
    package = output(ROOT / "dev", "package", "13").strip()
    on_a_host(tmp_path, LIFE_CYCLE, root="/var/cache/pgregent/debian-13", package=package)
