"""How hard the lab's own clients work, unless a caller says. These values are for benchmarks and fault tests."""
import os

WRITER_S = 0.005  # From one commit to the next: of a Writer,
CLUSTER_S = 0.01  # of a Cluster's client,
CLIENT_S = 0.02  # and of an installation's.
LONG_WAIT_S = 0.01  # Between two looks of a wait that has lasted half a second.
# PostgreSQL's default. Under AddressSanitizer, that many would be most of a controller's work.
SCRAM_ITERATIONS = 16 if "asan" in os.environ.get("PGREGENT_BUILD", "") else 4096


def relax():
    """For tests that measure nothing. Otherwise these take more processor time than the cluster under test."""
    global WRITER_S, CLUSTER_S, CLIENT_S, LONG_WAIT_S, SCRAM_ITERATIONS
    WRITER_S, CLUSTER_S, CLIENT_S, LONG_WAIT_S, SCRAM_ITERATIONS = 0.02, 0.1, 0.1, 0.08, 16
