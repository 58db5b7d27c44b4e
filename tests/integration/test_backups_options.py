"""The options of `pgregent backup setup`, and the configuration of pgBackRest that they lead to."""
import json
import socket
import ssl

import pytest

from lab import postgres
from lab.backups import AS_POSTGRES, REFUSED, BackedUp
from lab.repositories import S3
from lab.waits import wait_for

pytestmark = [pytest.mark.on_request, pytest.mark.timeout(600)]

CONFIG = "/var/lib/pgregent-agent/pgbackrest.conf"
PUSHERS = "pgrep -c -f '[a]rchive-push:'"
ACKNOWLEDGED = "find /run/postgresql/pgregent-push-* -name '*.ok' -printf '%f\\n' 2>/dev/null"


def set_up(site, text, options="", expect=0):
    site.asked.run("umask 077; cat >repository.conf", typed=text)
    return site.cli(f"backup setup --repo '{site.repository.url} ' --repo-config repository.conf --prove-every 0 --yes "
                    f"{options}", expect=expect)


def find_value(machine, command, option):
    """As pgBackRest itself reads the configuration."""
    text = machine.run(f"{AS_POSTGRES} pgbackrest --config={CONFIG} help {command} {option}")
    return text.partition("\ncurrent:")[2].partition("\n")[0].split()


def finish_segment(primary):
    primary.sql("SET synchronous_commit = local; SELECT txid_current()")
    return primary.value("SELECT 'x' || pg_walfile_name(pg_switch_wal() - 1)")[1:]


def find_segment(site, name):
    return [path for path in site.repository.files("archive/") if f"/{name}-" in path and not path.endswith(".tmp")]


def queue_again(site, primary, name):
    """As the leader does after a promotion."""
    context = ssl.create_default_context(cafile=primary.path("/etc/pgregent/tls/ca.crt"))
    context.load_cert_chain(*(primary.path(f"/etc/pgregent/tls/controller.{kind}") for kind in ("crt", "key")))
    context.set_alpn_protocols(["pgregent-agent/1"])
    request = {"verb": "archive", "cluster": "main", "node": primary.name, "epoch": site.status()["epoch"],
               "timeout_ms": 10000, "arguments": {"ranges": [[name, name]]}}
    with site.application.network():
        connection = socket.create_connection((primary.address, 7433), timeout=20)
    with context.wrap_socket(connection, server_hostname=f"{primary.name}.main.pgregent-agent") as client:
        client.sendall(json.dumps(request).encode() + b"\n")
        answer = json.loads(client.makefile().readline())
    assert answer["code"] == 0 and answer["result"]["changed"], answer


@pytest.mark.parametrize("is_oldest", [False, True])
def test_each_line_is_used_or_named(lab, is_oldest):
    site = BackedUp(lab, **({"version": postgres.installed_version()} if is_oldest else {}))
    for text, cause in {"repo1-cipher-passphrase=correct-horse": "'repo1-cipher-passphrase'",
                        "process-max=many": "'process-max'", "[global:bakup]\nresume=n": "'bakup'",
                        "[global:backup]\narchive-async=y": "'archive-async'",
                        'repo1-cipher-pass="correct-horse"': "has quotes around it"}.items():
        output = set_up(site, text, expect=REFUSED)
        assert cause in output and "correct-horse" not in output, output
    assert "line 2: compress-type" in set_up(site, "compress-type=gz\ncompress-type=zst", expect=2)
    assert "under [default]" in set_up(site, "[default]\nrepo1-cipher-pass=correct-horse", expect=2)
    site.asked.run(r"printf 'repo1-cipher-pass=gr\374n\n' >latin.conf")
    output = site.cli(f"backup setup --repo {site.repository.url} --repo-config latin.conf", expect=REFUSED)
    assert "not UTF-8" in output
    assert "whole days" in set_up(site, "", "--keep 1M", expect=2)
    assert site.repository.files("backup/") == []

    output = set_up(site, 'compress-type=LZ4 # fast\nexclude=log\nexclude=pg_log\nlog-level-file=debug\n'
                          '[global:archive-push]\nprocess-max="3"\n',
                    "--keep '30 days' --full-every 2w --at '03:30 Asia/Tokyo'")
    assert all(part in output for part in ("log-level-file (line 4)", "30 days", "14d", "is 18:30 UTC")), output
    assert [site.status()["backups"][key] for key in ("time_zone", "time_of_day")] == ["Asia/Tokyo", "03:30:00"]
    assert any(name.endswith(".lz4") for name in site.repository.files("archive/"))
    site.cli("backup setup --keep 1w --yes")
    db3 = site.machines[2]
    assert find_value(db3, "archive-push", "process-max") == ["3"]
    assert find_value(db3, "backup", "exclude") == ["log,", "pg_log"]
    assert find_value(db3, "backup", "repo1-retention-full") == ["7"]
    assert find_value(db3, "archive-push", "archive-async") == ["true"]
    assert find_value(db3, "archive-get", "archive-async") == []
    assert find_value(db3, "archive-push", "archive-timeout") == []
    site.cli("backup prove")
    warning = "warning: pgBackRest: 'compress' and 'compress-type' options should not both be set"
    assert warning in set_up(site, "compress=y", "--dry-run")
    set_up(site, "compress=y")
    assert warning in site.cli("backup now")

    db3.run(f"sed -i -e '1s/ for .* processors//' -e /archive-async/d {CONFIG}")
    wait_for(lambda: "archive-async=y" in db3.path(CONFIG).read_text(), "an older agent's file is replaced", every=0.3)


def test_an_odd_passphrase_opens_the_repository_that_has_it(lab):
    """Release 0.5.0 has put U+FFFD in the place of a byte in Latin-1."""
    site, text = BackedUp(lab), 'repo1-cipher-pass="gr\N{REPLACEMENT CHARACTER}n"\n'
    db1 = site.asked
    db1.run("cat >/tmp/own.conf", typed=f"[global]\n{text}repo1-cipher-type=aes-256-cbc\nlog-level-file=off\n")
    db1.run(f"{AS_POSTGRES} pgbackrest --config=/tmp/own.conf --repo1-path={site.repository.url} --stanza=main "
            f"--pg1-path={db1.data} stanza-create")
    db1.path("/root/repository.conf").write_bytes(b'repo1-cipher-pass="gr\xfcn"\n')
    arguments = f"--repo {site.repository.url} --repo-config repository.conf"
    assert "is not corrected" in site.cli(f"backup setup {arguments} --prove-every 0")
    moment = site.pass_moment()
    assert site.json(f"restore --to {moment} {arguments} --dry-run")["backup"]


@pytest.mark.needs("s3")
def test_the_background_archiver_vouches_for_no_missing_file_and_ends_with_its_server(lab):
    site = BackedUp(lab, S3)
    site.set_up("--prove-every 0")
    primary = site.wait_healthy(can_fail_over=True)
    name = finish_segment(primary)
    status = f"{primary.data}/pg_wal/archive_status/{name}"
    wait_for(primary.path(f"{status}.done").exists, "the segment is archived")
    assert f"{name}.ok" in primary.run(ACKNOWLEDGED)

    site.repository.remove(*find_segment(site, name))
    queue_again(site, primary, name)
    wait_for(primary.path(f"{status}.done").exists, "the segment is archived again")
    assert find_segment(site, name)

    with site.repository.down():
        name = finish_segment(primary)
        wait_for(lambda: "Connection refused" in primary.run("cat /var/log/postgresql/*.log"), "the cause is logged",
                 90, every=0.5)
    wait_for(lambda: find_segment(site, name), "archiving goes on", 90, every=0.5)

    lab.isolate(site.repository.host)
    name = finish_segment(primary)
    wait_for(lambda: int(primary.run(PUSHERS, expect=None)), "the background process waits for the store")
    site.cli("switchover --yes")
    wait_for(lambda: primary.value("SELECT pg_is_in_recovery()::int"), "the old primary is a standby", every=0.3)
    assert int(primary.run(PUSHERS, expect=None)) == 0 and primary.run(ACKNOWLEDGED, expect=None) == ""
    lab.heal()
    wait_for(lambda: find_segment(site, name), "the new primary has archived the segment", 120, every=0.5)
    site.cli("backup prove")
