"""The RPM, the package for Ubuntu and the tarball. No RHEL or Ubuntu runs here: the tables say what they have."""
import pathlib
import platform
import re
import shutil
import subprocess

import pytest

from lab import guides, packages, postgres
from lab.controllers import ROOT
from lab.installation import PAGE, Installation
from lab.machines import Machine
from test_debian_package import BOOTSTRAP, LIFE_CYCLE, needs_root, on_a_host, output

pytestmark = [pytest.mark.own_version, pytest.mark.needs("portable"), pytest.mark.skipif(
    platform.machine() != "x86_64" or platform.freedesktop_os_release().get("VERSION_CODENAME") != "bookworm",
    reason="needs Debian 12 on x86-64")]

# The libraries that both RHEL 9.0 and Ubuntu 22.04 have, with the newest symbol version that both define.
SYSTEM = {"ld-linux-x86-64.so.2": "GLIBC_2.34", "libc.so.6": "GLIBC_2.34", "libm.so.6": "GLIBC_2.34",
          "libdl.so.2": "GLIBC_2.34", "libpthread.so.0": "GLIBC_2.34",
          "libssl.so.3": "OPENSSL_3.0.0", "libcrypto.so.3": "OPENSSL_3.0.0", "libz.so.1": "ZLIB_1.2.9",
          "libcurl.so.4": None, "libpq.so.5": None, "libyaml-0.so.2": None, "libcap.so.2": None}
# The older of their releases of each library without symbol versions, by the name of Debian's package.
OLDEST = {"libcurl4": "7.76.1", "libpq5": "13.5", "libyaml-0-2": "0.2.2", "libcap2": "1:2.44"}
RHEL = {"/bin/bash", "/bin/sh", "coreutils", "findutils", "gawk", "grep", "polkit", "sed", "shadow-utils", "util-linux",
        "rtld(GNU_HASH)", "rpmlib(CompressedFileNames)", "rpmlib(FileDigests)", "rpmlib(PayloadFilesHavePrefix)"}
UBUNTU = {
    "22.04": {"adduser": "3.118", "libc6": "2.35", "libcap2": "1:2.44", "libcurl4": "7.81.0", "libpq5": "14.2",
              "libssl3": "3.0.2", "libyaml-0-2": "0.2.2", "zlib1g": "1:1.2.11"},
    "24.04": {"adduser": "3.137", "libc6": "2.39", "libcap2": "1:2.66", "libcurl4t64": "8.5.0", "libpq5": "16.2",
              "libssl3t64": "3.0.13", "libyaml-0-2": "0.2.5", "zlib1g": "1:1.3"}}
PRIVATE = "/usr/lib/pgregent/lib"
UNPACK, REMOVE = guides.blocks("reference/packages.md", "The tarball")

WITHOUT_DEBIANS_LIBRARIES = "rm /usr/lib/*/lib{websockets,uv.so,jansson.so}*\n"
# A controller answers over HTTPS. That takes every library, and the plugin of libwebsockets.
SERVE = """
setpriv --reuid pgregent --regid pgregent --clear-groups pgregentd &
controller=$!
tls=/etc/pgregent/tls
ask="pgregent --endpoints 127.0.0.1:7432 --ca $tls/ca.crt --cert $tls/operator.crt --key $tls/operator.key"
until $ask controller list; do kill -0 $controller; sleep 0.05; done
[[ -z $(pgregent --version 2>&1 >/dev/null) ]]
grep -q /usr/lib/pgregent/lib/libwebsockets-evlib_uv.so /proc/$controller/maps
"""

RPM_LIFE_CYCLE = f"""
{WITHOUT_DEBIANS_LIBRARIES}
rpm --install --nodeps /pgregent-*.rpm
[[ $(stat -c '%U %G %a' /var/lib/pgregent) == 'pgregent pgregent 700' && $(id -u pgregent) -lt 1000 ]]
[[ ! -e /etc/pgregent && -z $(find /etc/systemd -name 'pgregent*') ]]
mkdir /etc/pgregent
{BOOTSTRAP}
rpm --reinstall --nodeps /pgregent-*.rpm
rpm --erase pgregent
sha256sum --check --quiet /sums
[[ -z $(compgen -G '/usr/*/pgregent*') && $(stat -c %U /var/lib/pgregent/record/log) == pgregent ]]
rpm --install --nodeps /pgregent-*.rpm
{SERVE}
"""

# Stand-ins for polkit 0.105, which reads no rules.d, and for Yama, which keeps the agent from PgBouncer's sockets.
AS_UBUNTU = f"""
{WITHOUT_DEBIANS_LIBRARIES}
rm -r /etc/polkit-1/rules.d
printf '#!/bin/sh\\necho pkcheck version 0.105\\n' >/usr/bin/pkcheck
mkdir -p /etc/systemd/system/pgbouncer.service.d
printf '[Service]\\nAmbientCapabilities=CAP_NET_BIND_SERVICE\\n' >/etc/systemd/system/pgbouncer.service.d/lab.conf
"""


class Ubuntu(Machine):
    def _arrange_database(self, versions):
        return super()._arrange_database(versions) + AS_UBUNTU


@pytest.fixture(name="built", scope="module")
def fixture_built():
    kinds = ("rpm", "tarball")
    return dict(zip(kinds, packages.portable(*kinds)))


@pytest.fixture(name="ubuntu", scope="module")
def fixture_ubuntu():
    return packages.portable("ubuntu")[0]


@pytest.fixture(name="tree", scope="module")
def fixture_tree(built, tmp_path_factory):
    directory = tmp_path_factory.mktemp("tarball")
    output("tar", "-xf", built["tarball"], "-C", directory)
    return directory


def is_at_most(version, newest):
    return subprocess.run(["dpkg", "--compare-versions", version, "le", newest], check=False).returncode == 0


def is_on_the_systems(library, symbol_version=""):
    if library not in SYSTEM or not symbol_version:
        return library in SYSTEM
    (family, _, number), (known, _, newest) = symbol_version.partition("_"), (SYSTEM[library] or "").partition("_")
    return family == known and number[:1].isdigit() and is_at_most(number, newest)


def binaries(tree):
    return [*tree.glob("usr/*bin/*"), *tree.glob(f".{PRIVATE}/*")]


def test_programs_and_libraries_need_only_what_the_systems_have(tree):
    private = {path.name for path in tree.glob(f".{PRIVATE}/*")}
    needs = set()
    for path in binaries(tree):
        headers = output("objdump", "--private-headers", path)
        assert re.findall(r"R(?:UN)?PATH +(\S+)", headers) == ([] if path.name in private else [PRIVATE]), path
        needs |= {(library, "") for library in re.findall(r"NEEDED +(\S+)", headers)}
        for library, lines in re.findall(r"required from (\S+):\n((?: +0x.*\n)+)", headers):
            needs |= {(library, line.split()[-1]) for line in lines.splitlines()}
    assert {("libc.so.6", "GLIBC_2.34"), ("libcurl.so.4", ""), ("libssl.so.3", "OPENSSL_3.0.0")} <= needs
    assert not private & set(SYSTEM)
    assert [need for need in sorted(needs) if need[0] not in private and not is_on_the_systems(*need)] == []


@pytest.mark.parametrize("package", OLDEST)
def test_functions_without_a_version_are_old_enough(tree, package):
    """Debian records the release in which each one appeared."""
    symbols = pathlib.Path(f"/var/lib/dpkg/info/{package}:amd64.symbols").read_text()
    since = dict(re.findall(r"^ (\w+)@\S+ (\S+)", symbols, re.MULTILINE))
    used = set(re.findall(r" U (\w+)", output("nm", "--dynamic", *binaries(tree)))) & set(since)
    too_new = {version for version in set(map(since.get, used)) if not is_at_most(version, OLDEST[package])}
    assert used and [name for name in sorted(used) if since[name] in too_new] == []


def test_each_bundled_library_has_its_licence(tree):
    docs = tree / "usr/share/doc/pgregent"
    sources = [line.split()[0].removeprefix("lib") for line in (docs / "bundled").read_text().splitlines()]
    assert sources == ["jansson", "uv1", "websockets", "raft"]
    assert all("Copyright" in (docs / f"copyright.lib{source}").read_text() for source in sources)
    assert (docs / "copyright.LGPL-3").exists()


def test_rpm_asks_only_for_what_rhel_has_and_offers_no_library(built, tree):
    def query(tag):
        return set(output("rpm", "--query", "--package", "--queryformat", f"[%{{{tag}}}\n]", built["rpm"]).split())

    needs = query("REQUIRENAME") - RHEL
    assert "libpq.so.5()(64bit)" in needs
    assert [need for need in sorted(needs) if not is_on_the_systems(*re.split(r"[()]", need)[:2])] == []
    assert [name for name in query("PROVIDENAME") if not name.startswith(("pgregent", "bundled("))] == []
    assert query("FILENAMES") == {f"/{path.relative_to(tree)}" for path in tree.rglob("*")
                                  if path.is_file() or "pgregent" in path.relative_to(tree).parts}


@needs_root
def test_rpm_starts_nothing_keeps_the_raft_log_and_runs_on_its_own_libraries(built, tmp_path):
    on_a_host(tmp_path, RPM_LIFE_CYCLE, package=built["rpm"])


@needs_root
def test_tarball_changes_no_directory_of_the_system_and_can_be_removed(built, tmp_path):
    on_a_host(tmp_path, f"""
chmod 555 /usr/bin
umask 077
{UNPACK}
[[ $(stat -c %a /usr/bin) == 555 ]]
setpriv --reuid nobody pgregentd --version
{REMOVE}
[[ -z $(compgen -G '/usr/*/pgregent*') && -x /usr/bin/tar ]]
""", package=built["tarball"])


@pytest.mark.on_request
@pytest.mark.parametrize("release", UBUNTU)
@pytest.mark.needs("ubuntu")
def test_ubuntu_has_the_dependencies_of_its_package(ubuntu, release):
    def is_met(dependency):
        name, least = re.fullmatch(r"(\S+)(?: \(>= (\S+)\))?", dependency).groups("0")
        return name in UBUNTU[release] and is_at_most(least, UBUNTU[release][name])

    dependencies = output("dpkg-deb", "--field", ubuntu, "Depends").strip().split(", ")
    assert [each for each in dependencies if not any(map(is_met, each.split(" | ")))] == []


@needs_root
@pytest.mark.on_request
@pytest.mark.needs("ubuntu")
def test_ubuntus_package_has_the_life_cycle_of_debians(ubuntu, tmp_path):
    output("lintian", "--allow-root", "--fail-on", "error", ubuntu)
    on_a_host(tmp_path, WITHOUT_DEBIANS_LIBRARIES + LIFE_CYCLE, package=ubuntu)


@needs_root
@pytest.mark.on_request
@pytest.mark.timeout(3600)
@pytest.mark.needs("ubuntu")
def test_ubuntus_package_runs_with_the_renamed_libraries_of_debian_13(ubuntu, tmp_path):
    root = postgres.CACHE / "debian-13"
    if not (root / "usr/sbin/adduser").exists():
        output(ROOT / "dev", "package", "13")
    on_a_host(tmp_path, f"dpkg --install /pgregent_*.deb; mkdir /etc/pgregent\n{BOOTSTRAP}{SERVE}", root, ubuntu)


@needs_root
@pytest.mark.on_request
def test_programs_run_on_glibc_2_34(built, tmp_path):
    """From conda-forge, with OpenSSL 3.0, libpq 14, and a libcurl that has no symbol versions, like RHEL's."""
    place, micromamba = postgres.CACHE / "glibc-2.34", shutil.which("micromamba", path="/usr/local/bin:/usr/bin")
    if not (place / "complete").exists():
        if not micromamba:
            pytest.skip("needs micromamba")
        shutil.rmtree(place, ignore_errors=True)
        output(micromamba, "create", "--quiet", "--yes", "--prefix", place, "--override-channels", "--channel",
               "conda-forge", "sysroot_linux-64=2.34", "openssl=3.0", "libpq=14", "libcurl", "libcap", "yaml")
        (place / "complete").touch()
    glibc, = place.glob("*/sysroot/lib64")
    on_a_host(tmp_path, f"""
rpm --install --nodeps /pgregent-*.rpm
for program in /usr/{{bin,sbin}}/pgregent*; do
    patchelf --set-interpreter {glibc}/ld-linux-x86-64.so.2 --force-rpath \\
        --set-rpath {PRIVATE}:{glibc}:{place}/lib $program
    [[ -z $($program --version 2>&1 >/dev/null) ]]
done
mkdir /etc/pgregent
{BOOTSTRAP}{SERVE}
grep -q {glibc}/libc /proc/$controller/maps
[[ -z $(grep '/x86_64-linux-gnu/.*[.]so' /proc/$controller/maps) ]]
""", package=built["rpm"])


def lose_the_primary(site, client):
    old = site.wait_healthy(can_fail_over=True)
    with site.without_power(old):
        client.wait_write(other_than=old.address)
    assert site.wait_healthy(can_fail_over=True) is not old
    verdict = site.verdict()
    assert verdict.sound, verdict


@pytest.mark.on_request
@pytest.mark.needs("ubuntu")
def test_quick_start_on_an_imitation_of_ubuntu_22_04_survives_a_host(lab, ubuntu):
    site = Installation(lab, version=postgres.version(), machine_type=Ubuntu, package=ubuntu)
    db1, db2, db3 = site.machines
    client = site.client(pooler=db3)
    site.kill_postmaster(db2)  # Its agent starts it through sudo.
    site.wait_healthy(can_fail_over=True)
    site.make_primary(db2)
    assert client.failures() == []
    lose_the_primary(site, client)
    db2.run("pgregent leave --yes")
    assert [machine.path("/etc/sudoers.d/pgregent-agent").exists() for machine in (db1, db2)] == [True, False]


@pytest.mark.on_request
@pytest.mark.needs("ubuntu")
def test_init_refuses_a_pgbouncer_with_an_init_script_as_on_ubuntu_22_04(lab, ubuntu):
    db1 = Ubuntu(lab, "db1", "10.0.0.11", package=ubuntu)
    drop_in = db1.path("/etc/systemd/system/pgbouncer.service.d/lab.conf")
    drop_in.write_text("[Unit]\nSourcePath=/etc/init.d/pgbouncer\n")
    db1.run("dpkg --install pgregent_*.deb; systemctl daemon-reload")
    assert "PgBouncer has no systemd unit" in db1.run("pgregent init --yes", expect=3)
    db1.run("pgregent init --dry-run --no-pgbouncer")


@pytest.mark.on_request
def test_hosts_from_the_tarball_survive_a_host_and_the_rpms_scriptlets(lab, built):
    page = guides.adapt(PAGE, {"apt install ./pgregent_*.deb postgresql pgbouncer": UNPACK.strip()})
    site = Installation(lab, version=postgres.version(), package=built["tarball"], page=page)
    client, db3 = site.client(), site.machines[2]
    shutil.copy(built["rpm"], db3.path("/root"))
    processes = f"systemctl show --property MainPID --value {db3.unit} pgregentd pgregent-agent"
    before = db3.run(processes).split()
    db3.run("rpm --install --nodeps pgregent-*.rpm; rpm --reinstall --nodeps pgregent-*.rpm")
    assert db3.run(processes).split() == before
    assert "pgregent leave" in db3.run("rpm --erase pgregent")
    assert db3.run(processes).split() == [before[0], "0", "0"]
    db3.run("rpm --install --nodeps pgregent-*.rpm")
    with site.rebooting(db3):  # The units are still enabled.
        client.wait_write()
    lose_the_primary(site, client)
