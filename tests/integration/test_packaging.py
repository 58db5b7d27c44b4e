"""What `meson install` and the manual put on a host is in order."""
import json
import os
import pathlib
import re
import subprocess

import pytest

from test_documentation import BUILD, PROGRAMS, ROOT


def run(*command):
    done = subprocess.run(list(map(str, command)), capture_output=True, text=True, check=False)
    return done.returncode, done.stdout + done.stderr


def verify(unit):
    """What systemd says, without its remarks on the units of other packages."""
    status, output = run("systemd-analyze", "verify", "--man=no", unit)
    return status, re.sub(r"^(/usr)?/lib/systemd/system/(?!pgregent).*\n", "", output, flags=re.MULTILINE)


@pytest.mark.parametrize("name, folder", [("pgregentd", "controller"), ("pgregent-agent", "agent"),
                                          ("pgregent-vip", "vip"), ("pgregent-barrier", "agent")])
def test_systemd_has_nothing_to_say_about_the_unit(tmp_path, name, folder):
    unit = tmp_path / f"{name}.service"
    unit.write_text((BUILD / "packaging" / unit.name).read_text().replace("/usr/sbin", str((BUILD / folder).resolve())))
    assert verify(unit) == (0, "")


def test_systemd_has_nothing_to_say_about_the_units_that_act_as_root(tmp_path):
    for name in ("pgregent-certificates.socket", "pgregent-certificates@.service", "pgregent-rotation.service",
                 "pgregent-upgrade.socket", "pgregent-upgrade@.service"):
        text = (BUILD / "packaging" / name).read_text()
        (tmp_path / name).write_text(text.replace("/usr/bin", str((BUILD / "cli").resolve())))
    for name in ("pgregent-certificates.socket", "pgregent-rotation.service", "pgregent-upgrade.socket"):
        assert verify(tmp_path / name) == (0, "")


def test_drop_in_for_local_mode_gives_the_hook_its_privileges(tmp_path):
    unit = tmp_path / "pgregentd.service"
    unit.write_text((BUILD / "packaging/pgregentd.service").read_text().replace("/usr/sbin/pgregentd", str(PROGRAMS["pgregentd"]))
                    + (ROOT / "packaging/systemd/local-node.conf").read_text())
    assert verify(unit) == (0, "")
    report = run("systemd-analyze", "security", "--offline=true", unit)[1]
    assert "Service runs as root" in report and "Service may change UID/GID" in report, report


def without_cmocka(directory):
    """The words in front of a command that is not to find the test library."""
    wrapper = directory / "pkg-config"
    wrapper.write_text('#!/bin/sh\ncase "$*" in *cmocka*) exit 1 ;; esac\nexec pkg-config "$@"\n')
    wrapper.chmod(0o755)
    return "env", f"PKG_CONFIG={wrapper}", "CMAKE=/bin/false"


def test_files_name_each_other_under_another_prefix(tmp_path):
    build = tmp_path / "build"
    for command in ([*without_cmocka(tmp_path), "meson", "setup", build, ROOT, "--prefix=/opt/pgregent"],
                    ["ninja", "-C", build, "packaging/pgregent.yaml"]):
        status, output = run(*command)
        assert status == 0, output
    assert not re.search("^build (tests|bench|jepsen)/", (build / "build.ninja").read_text(), re.MULTILINE)
    installed = json.loads(run("meson", "introspect", "--installed", build)[1]).values()
    assert [path for path in installed if not path.startswith("/opt/pgregent/")] == []
    for name in ("paths.h", "packaging/pgregent.yaml", "packaging/pgregentd.service", "packaging/pgregent-agent.service"):
        text = (build / name).read_text()
        assert "/opt/pgregent/" in text and not re.search("/usr/[a-z/]*pgregent", text), name


@pytest.mark.on_request
@pytest.mark.timeout(1800)
def test_plain_meson_installs_a_clone_under_another_prefix(tmp_path):
    clone, prefix = tmp_path / "clone", tmp_path / "prefix"
    for command in (["git", "clone", "--quiet", ROOT, clone],
                    [*without_cmocka(tmp_path), "meson", "setup", clone / "build", clone, f"--prefix={prefix}"],
                    ["meson", "compile", "-C", clone / "build"], ["meson", "install", "-C", clone / "build"],
                    ["rm", "-rf", clone]):
        status, output = run(*command)
        assert status == 0, output
    for unit in ("pgregentd.service", "pgregent-agent.service"):
        assert verify(prefix / "lib/systemd/system" / unit) == (0, "")
    hooks = re.findall(r"command: ([^\s,]+)", (prefix / "share/doc/pgregent/packaging/pgregent.yaml").read_text())
    assert hooks and all(hook.startswith(str(prefix)) and os.access(hook, os.X_OK) for hook in hooks)
    assert f"{prefix}/lib/pgregent/hooks".encode() in (prefix / "bin/pgregent").read_bytes()  # For `pgregent init`.
    assert run(prefix / "bin/pgregent", "--version")[0] == 0


def test_example_configuration_is_good_with_the_files_it_names(tmp_path):
    example = (ROOT / "packaging/pgregent.yaml").read_text().replace("/usr/lib/pgregent/hooks", str(ROOT / "hooks/scripts"))
    file = tmp_path / "pgregent.yaml"
    file.write_text(example)
    check = [PROGRAMS["pgregentd"], "--config", file, "--check-config"]
    (tmp_path / "pgpass").touch(0o600)
    assert run(*check) == (2, f"pgregentd: {file}:13: tls.ca: {tmp_path}/tls/ca.crt: No such file or directory\n")
    assert run(PROGRAMS["pgregent"], "tls", "init", tmp_path / "tls", "--controllers", "c1=10.0.0.11,c2=10.0.0.12")[0] == 0
    status, output = run(*check)  # With warnings: the example's addresses are not this machine's.
    assert status == 0 and f"{file}: good\n" in output
    file.write_text(example.replace("tls/c1", "tls/c2"))
    assert run(*check) == (2, f'pgregentd: {tmp_path}/tls/c2.crt: is for controller "c2", not for controller "c1"\n')


def test_examples_write_where_the_unit_lets_them():
    unit = (BUILD / "packaging/pgregentd.service").read_text()
    writable = re.search("^ReadWritePaths=(.*)$", unit, re.MULTILINE)[1].replace("-/", "/").split()
    examples = "".join(path.read_text() for path in [ROOT / "packaging/pgregent.yaml", *(ROOT / "hooks/scripts").iterdir()])
    written = re.findall(r"^.* (?:PGBOUNCER_INI|HAPROXY_CONFIG): (\S+)$", examples, re.MULTILINE)
    assert len(written) >= 3 and {str(pathlib.Path(file).parent) for file in written} == set(writable)


def test_example_of_a_hook_refuses_what_is_over(tmp_path):
    script = re.search(r"^```sh\n([\s\S]*?)^```$", (ROOT / "hooks/README.md").read_text(), re.MULTILINE)[1]
    (tmp_path / "dns").write_text(script)
    (tmp_path / "nsupdate").write_text(f"#!/bin/sh\ncat >>{tmp_path}/told\n")
    for program in ("dns", "nsupdate"):
        (tmp_path / program).chmod(0o755)

    def switch(epoch, address):
        return run("env", "-i", f"PATH={tmp_path}:/usr/bin:/bin", f"HOME={tmp_path}", "ZONE=example.com", f"PGREGENT_EPOCH={epoch}",
                   "PGREGENT_CLUSTER=main", f"PGREGENT_PRIMARY_HOST={address}", tmp_path / "dns")[0]

    assert [switch(2, "10.0.1.2"), switch(1, "10.0.1.1"), switch(2, "10.0.1.2")] == [0, 2, 0]
    assert "10.0.1.1" not in (tmp_path / "told").read_text()


def test_haproxy_accepts_the_file_of_the_manual(tmp_path):
    """The other example, in docs/reference/api.md, has a test that runs it."""
    config = re.search(r"^```haproxy\n([\s\S]*?)^```$", (ROOT / "docs/reference/manual.md").read_text(), re.MULTILINE)[1]
    (tmp_path / "postgresql.cfg").write_text(config.replace("user pgregent", "user root"))
    assert run("haproxy", "-c", "-f", "/etc/haproxy/haproxy.cfg", "-f", tmp_path) == (0, "Configuration file is valid\n")
