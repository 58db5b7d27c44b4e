"""Fixtures for everyone, and the ends of all logs under a test that failed."""
import pytest

from lab.cluster import Cluster
from lab import hosts, postgres

TAIL_BYTES = 4000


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


def pytest_runtest_setup(item):
    for mark in item.iter_markers("since"):
        if int(postgres.version()) < mark.args[0]:
            pytest.skip(f"needs PostgreSQL {mark.args[0]}")


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport():
    report = (yield).get_result()
    if report.failed:
        for lab in hosts.Lab.open:
            for log in sorted([*lab.directory.glob("*/*.log"), *lab.directory.glob("*/data/log/*.log")]):
                text = log.read_bytes()[-TAIL_BYTES:].decode(errors="replace")
                report.sections.append((f"{log.parent.name}: {log.name}", text))
