"""The primary returns to its site by itself. tests/unit/return has the waits, the refusals and the rollbacks."""
import contextlib

import psycopg2
from lab.cluster import SETTINGS, Cluster
from lab.hosts import Lab, wait_for


def codes(status):
    return [problem["reason_code"] for problem in status["problems"]]


def test_the_primary_returns_to_a_lost_site_unless_an_operator_has_moved_it():
    lab = Lab()
    east = lab.add_site("east", "pg1", "pg2", "c1")
    lab.add_site("west", "pg3", "pg4", "c2")
    lab.add_site("north", "c3")
    switchover = {**SETTINGS["switchover"], "pause_deadline": "5s", "preferred_site": "east", "return_after": "2s"}
    with contextlib.closing(Cluster(4, lab, durability={"site": "other"}, switchover=switchover)) as cluster:
        def wait_status(is_wanted, what):
            return wait_for(lambda: is_wanted(status := cluster.group.status()) and status, what,
                            timeout=120, every=0.3)

        cluster.wait_whole()
        sites = cluster.group.status()["sites"]
        assert [(site["name"], site["controllers"], site["loss_survived"]) for site in sites] == [
            ("east", ["c1"], True), ("west", ["c2"], True), ("north", ["c3"], True)]
        assert sites[0]["fails_over_to"] in ("pg3", "pg4")

        with cluster.without_site(east):
            successor = cluster.wait_successor(cluster["pg1"])
            status = wait_status(lambda it: {"site_down", "return_pending"} <= set(codes(it)), "east is missed")
            assert (status["problems"][0]["reason_code"], status["problems"][0]["subject"]) == ("site_down", "east")
            assert status["preferred_site"] == {"name": "east", "return": "pending", "due": None}
            with successor.host.network():
                report = psycopg2.connect(successor.dsn("writer"))
            report.cursor().execute("SELECT 1")
            wait_for(lambda: successor.value("SELECT max(now() - xact_start) > '5 s' FROM pg_stat_activity"),
                     "the transaction is older than pause_deadline", every=0.3)

        with contextlib.closing(report):
            wait_status(lambda it: "return_postponed" in codes(it), "the open transaction postpones the return")
            assert [recovery["kind"] for recovery in cluster.history()] == ["failover"]
        # Only a leader reports it, and the leadership follows the primary to its site.
        wait_status(lambda it: it.get("preferred_site", {}).get("return") == "done", "the primary is back in east")
        cluster.judge()
        assert cluster.history()[-1]["cause"] == "requested by switchover.preferred_site"

        cluster.switch_over(cluster["pg3"])
        cluster.wait_whole()
        cluster.group.leader().kill()
        wait_status(lambda it: "controller_down" in codes(it) and "return_suspended" in codes(it),
                    "the next leader leaves the primary alone, too")
        assert cluster.primary.name == "pg3"
