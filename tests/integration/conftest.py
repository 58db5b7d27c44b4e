"""Fixtures for everyone, and the ends of all logs under a test that failed."""
import contextlib

import pytest

from lab.cluster import Cluster
from lab import controllers, hosts, loopback, pace, postgres

TAIL_BYTES = 4000
LOG_PLACES = ("*", "*/data/log", "*/agent-state", "*/own/var/log/postgresql")

pace.relax()


@pytest.fixture(name="lab")
def fixture_lab():
    with hosts.Lab() as lab:
        yield lab


@pytest.fixture(name="servers")
def fixture_servers(lab):
    """pg1, the primary, and two standbys; one of them acknowledges each commit."""
    return postgres.cluster(lab)


@pytest.fixture(name="clusters", scope="module")
def fixture_clusters():
    clusters = []
    yield clusters
    for cluster in clusters:
        cluster.close()


@pytest.fixture(name="cluster")
def fixture_cluster(clusters):
    """Serves one scenario after the other. One that fails takes it along."""
    cluster = clusters.pop() if clusters else Cluster()
    cluster.is_sound = False
    yield cluster
    if cluster.is_sound:
        clusters.append(cluster)
    else:
        cluster.lab.close()


@pytest.fixture(name="sites", scope="module")
def fixture_sites():
    with contextlib.ExitStack() as stack:
        yield [], stack


@pytest.fixture(name="site")
def fixture_site(sites, request):
    """What the module's make_site() builds, lent to one test after the other. One that fails takes it along."""
    spare, stack = sites
    failures = request.session.testsfailed
    if not spare:
        stack.close()
    site = spare.pop() if spare else request.module.make_site(stack.enter_context(hosts.Lab()))
    yield site
    if request.session.testsfailed == failures:
        site.forget_clients()
        spare.append(site)
    else:
        stack.close()


def pytest_runtest_setup(item):
    hosts.Lab.allows_loopback = item.get_closest_marker("loopback") is not None
    if loopback.IS_USED and not hosts.Lab.allows_loopback and {"lab", "servers", "cluster"} & set(item.fixturenames):
        pytest.skip(str(loopback.NeedsNamespaces("network namespaces")))
    if item.get_closest_marker("sanitized") and not controllers.has_failpoints():
        pytest.fail("this test needs failpoints: run it with ./dev test -k, or set PGREGENT_BUILD=build/asan", pytrace=False)
    for mark in item.iter_markers("since"):
        if int(postgres.version()) < mark.args[0]:
            pytest.skip(f"needs PostgreSQL {mark.args[0]}")
    if item.get_closest_marker("extras") and not postgres.has_library("wal2json"):
        pytest.skip(f"PostgreSQL {postgres.version()} came without extensions and pgBackRest")


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item, call):
    report = (yield).get_result()
    if call.excinfo and call.excinfo.errisinstance(loopback.NeedsNamespaces):
        report.outcome, report.longrepr = "skipped", (str(item.path), item.location[1] + 1, str(call.excinfo.value))
    if report.failed:
        for lab in hosts.Lab.open:
            for log in sorted(log for place in LOG_PLACES for log in lab.directory.glob(f"{place}/*.log")):
                text = log.read_bytes()[-TAIL_BYTES:].decode(errors="replace")
                report.sections.append((f"{log.parent.name}: {log.name}", text))
