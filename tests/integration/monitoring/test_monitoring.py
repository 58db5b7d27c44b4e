"""The web page, the event stream, the metrics and the OpenAPI description, all on one cluster."""
import contextlib
import http.server
import json
import re
import subprocess
import threading

import jsonschema
import pytest
import yaml
from selenium.webdriver.common.keys import Keys

from browser import Browser, Ui
from described_api import DESCRIPTION, Api, resolve, strict, validate
from lab import postgres
from lab.cluster import SETTINGS
from lab.controllers import ROOT, Controllers
from lab.frontends import PgBouncer
from lab.hosts import Lab, wait_for
from scraper import Prometheus

MAIN = "/v1/clusters/main"
HOSTILE = '<img src=x onerror="document.title=1"><script>alert(1)</script> &amp; "q" \\'


class Watched:
    """Three nodes that archive WAL and carry a slot, behind a pooler."""

    def __init__(self, lab):
        self.servers = {server.name: server for server in postgres.cluster(lab)}
        for server in self.servers.values():
            server.configure(archive_mode="on", archive_command="true")
            server.stop()
            server.start()
        first = self.servers["pg1"]
        first.sql("SELECT pg_create_physical_replication_slot('backup', true)")
        self.pooler = pooler = PgBouncer(lab.host("pooler", "10.0.2.1"), first)
        hooks = [{**pooler.hook(), "timeout": "30s"}]  # The browser can starve a small machine.
        self.group = Controllers(lab, hooks=hooks, keeps_journal=False, agents=True)
        self.group.agent_settings["restarts"] = False  # A test decides how long a server stays down.
        self.group.start()
        self.api, self.prometheus = Api(self.group), Prometheus(self.group)
        frontend = {"name": "app", "dsn": f"host={pooler.host.address} port={pooler.port} user=pgregent dbname=app"}
        self.group.apply(*self.servers.values(), **SETTINGS, frontends=[frontend])
        # Prometheus must have seen the counters at zero.
        self.prometheus.wait_result("count(count by (instance) (pgregent_recoveries_total)) == 3")

    def status(self):
        return self.api.get(MAIN)

    def look(self):
        """The descriptions must hold in every state."""
        return {part: self.api.get(MAIN + part) for part in ("", "/history", "/explain", "/hooks", "/events")}

    def wait_whole(self):
        """Returns the primary and the standbys."""
        def look():
            status = self.status()
            is_whole = all(it["role"] == "primary" or (it["streaming"] and it["sync"]) for it in status["nodes"])
            return is_whole and status["phase"] == "steady" and not status["busy"] and status["primary"]
        primary = self.servers[wait_for(look, "all nodes stream", timeout=120, every=0.3)]
        return primary, [server for server in self.servers.values() if server is not primary]

    def have_failed_over(self):
        """For a test that runs without the one that watches a failover."""
        primary, _ = self.wait_whole()
        if not any(recovery["kind"] == "failover" for recovery in self.api.get(f"{MAIN}/history")):
            primary.kill()
            wait_for(lambda: self.status()["primary"] != primary.name, "a failover", every=0.3)
            self.wait_whole()


@pytest.fixture(name="watched", scope="module")
def fixture_watched():
    with Lab() as lab:
        watched = Watched(lab)
        yield watched
        watched.group.stop()


@pytest.fixture(name="browser", scope="module")
def fixture_browser(watched):
    browser = Browser(watched.group.operator)
    yield browser
    browser.quit()


@pytest.fixture(name="ui")
def fixture_ui(watched, browser):
    """The browser shows the operator's page."""
    ui = Ui(watched.group, "operator")
    watched.wait_whole()
    browser.script_errors()
    browser.open(ui.url)
    browser.wait_text("#writes", "Accepted")
    yield ui
    browser.get("about:blank")
    ui.stop()


# --- The page

def test_page_shows_that_clients_cannot_write_although_the_primary_is_up(watched, browser, ui):
    browser.wait_text("#poolers", "working")
    watched.pooler.console("PAUSE")
    try:
        assert "pooler app accepts clients but does not serve them" in browser.wait_text("#writes", "Blocked")
        browser.wait_text("#poolers", "hung")
        watched.look()
        watched.prometheus.wait_result('pgregent_path_working{cluster="main"} == 0')
    finally:
        watched.pooler.console("RESUME")
    browser.wait_text("#writes", "Accepted")


def test_page_watches_a_failover_and_performs_a_switchover(watched, browser, ui):
    old, (first, second) = watched.wait_whole()
    assert ui.token not in browser.current_url
    browser.wait_text("#readiness", "Yes")
    wait_for(lambda: browser.count("#topology .link.sync") == 2, "two synchronous standbys", every=0.2)
    for panel, text in [("topology", "lag "), ("controllers", "leader"), ("poolers", "pgbouncer"), ("slots", "backup"),
                        ("archive", "archiving")]:
        browser.wait_text(f"#{panel}", text)
    watched.look()

    # The standby that is down may hold the last commits, so the failover has to wait for it.
    second.crash()
    old.crash()
    browser.wait_text(f"[data-node={old.name}]", "primary, down")
    browser.wait_text("#writes", "Blocked")
    assert "--accept-data-loss" in browser.wait_text("#problems", "failover is blocked")
    watched.look()

    second.start()
    browser.wait_text("#history", "no acknowledged commit lost")
    new, _ = watched.wait_whole()
    failover = watched.look()["/history"][-1]
    shown = browser.wait_text("#history details", f"{new.name} began timeline {failover['timeline']}")
    assert f"{old.name} → {new.name}" in shown and failover["cause"] in shown
    assert {position["node"] for position in failover["positions"]} >= {first.name, second.name}
    assert all(position["lsn"] in shown for position in failover["positions"])
    browser.wait_text(".tree > .branch > .node", new.name)

    # Back again, by keyboard alone.
    browser.wait_text("#freshness", "live")
    wait_for(lambda: browser.count("#topology .link.sync") == 2, "the old primary follows", every=0.2)
    browser.tab_to("[data-action=switchover]")
    browser.press(Keys.ENTER)
    browser.tab_to("#target")
    browser.press(old.name)
    assert not browser.find("#confirm").is_enabled()
    browser.tab_to("#dry-run")
    browser.press(Keys.ENTER)
    browser.wait_text("#outcome", f"{old.name} would become the primary")
    assert watched.status()["recovery"]["id"] == failover["id"]
    browser.tab_to("#confirm")
    browser.press(Keys.ENTER)
    browser.wait_text("#history", f"Switchover {failover['id'] + 1}: {new.name} → {old.name}")
    browser.wait_text("#writes", f"on primary {old.name}")
    browser.wait_text("#poolers", f"confirmed on {old.name}")
    assert old.value("SELECT pg_is_in_recovery()") is False
    assert browser.execute_script("return document.activeElement.dataset.action") == "switchover"
    assert browser.script_errors() == []


@pytest.mark.usefixtures("ui")
def test_page_pauses_and_resumes_and_shows_the_reason_as_text(watched, browser):
    browser.find("[data-action=pause]").click()
    browser.find("#reason").send_keys(HOSTILE, Keys.ENTER)
    browser.wait_text("#problems", HOSTILE)
    browser.wait_text("#events", HOSTILE)
    assert watched.look()[""]["pause"]["reason"] == HOSTILE
    assert browser.count("main img, main script") == 0

    browser.devtools("Emulation.setDeviceMetricsOverride", width=360, height=740, deviceScaleFactor=1, mobile=True)
    assert browser.execute_script("return document.documentElement.scrollWidth") == 360
    browser.devtools("Emulation.clearDeviceMetricsOverride")
    backgrounds = set()
    for scheme in ("dark", "light"):
        browser.devtools("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])
        backgrounds.add(browser.find("body").value_of_css_property("background-color"))
    assert len(backgrounds) == 2

    browser.find("[data-action=resume]").click()
    browser.find("#confirm").click()
    browser.wait_text("#events", "resumed by operator")
    browser.find("nav a").click()
    browser.wait_text(".tile", "2 of 2 standbys streaming")
    assert browser.script_errors() == []


@pytest.mark.usefixtures("ui")
def test_page_groups_the_nodes_by_site_and_says_what_is_survived(watched, browser):
    assert browser.count("#sites") == 0
    primary, (near, far) = watched.wait_whole()
    original = watched.api.get(f"{MAIN}/spec")["specification"]
    changed = yaml.safe_load(original)
    for node in changed["nodes"]:
        node["site"] = "west" if node["name"] == far.name else "east"
    changed["switchover"]["preferred_site"] = "west"
    watched.api.post("/v1/apply", {"specification": yaml.safe_dump(changed)})
    try:
        east = browser.wait_text("[data-site=east]", "Set durability.site to other")
        assert "loss not survived" in east and primary.name in east and near.name in east and far.name not in east
        assert far.name in browser.wait_text("[data-site=west]", "loss survived")
        browser.wait_text("#problems", "the primary returns to site west at")
        wait_for(lambda: watched.status()["preferred_site"]["due"], "the API has that time", every=0.2)
        watched.prometheus.wait_result('pgregent_site_loss_survived{cluster="main", site="east"} == 0')
        assert browser.script_errors() == []
    finally:
        watched.api.post("/v1/apply", {"specification": original})


def test_viewer_only_reads_and_is_told_when_the_page_is_stale(watched, browser):
    ui = Ui(watched.group, "viewer")
    browser.open(ui.origin)
    browser.wait_text("#stale", "no valid token")
    browser.open(ui.url)
    browser.wait_text("main", "Read only")
    assert browser.count("button") == 0 and browser.find("#stale").text == ""
    refusal = browser.execute_script("""
        const { post } = await import("/api.js");
        return post(arguments[0], { reason: "no" }).catch((error) => error.message);""", f"{MAIN}/pause")
    assert "requires the role operator" in refusal
    assert watched.status()["pause"] is None

    ui.stop()
    assert "pgregent ui does not answer" in browser.wait_text("#stale", "This page is out of date")
    assert browser.title.startswith("Stale") and browser.count("[data-node]") == 3
    browser.get("about:blank")


@contextlib.contextmanager
def other_site(host):
    """The address of an empty page on another port of the host's loopback."""
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(200)
            self.send_header("Content-Type", "text/html")
            self.end_headers()
            self.wfile.write(b"<!DOCTYPE html><body></body>")

    with host.network():
        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    with server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}/"
        finally:
            server.shutdown()


def test_another_site_can_neither_change_nor_read_nor_frame(watched, browser, ui):
    pause = f"{ui.origin}{MAIN}/pause?reason=forged"
    with other_site(watched.group.operator) as site:
        browser.open(site)
        outcomes = browser.execute_script("""
            const [pause, status, token] = arguments;
            const headers = { Authorization: `Bearer ${token}` };
            const all = [fetch(pause, { method: "POST", mode: "no-cors", body: "" }),
                         fetch(pause, { method: "POST", headers, body: "" }), fetch(status, { headers })];
            return (await Promise.allSettled(all)).map((it) => it.status === "fulfilled" && it.value.ok);
            """, pause, ui.origin + MAIN, ui.token)
        assert outcomes == [False, False, False]

        browser.execute_async_script("""
            document.body.append(Object.assign(document.createElement("iframe"),
                                               { src: arguments[0], onload: () => arguments[1]() }));""", ui.url)
        browser.switch_to.frame(0)
        assert browser.count("#stale") == 0
        browser.switch_to.default_content()

        browser.execute_script("""
            const form = Object.assign(document.createElement("form"), { method: "post", action: arguments[0] });
            document.body.appendChild(form).submit();""", pause)
        browser.wait_text("body", "requests from other sites are not allowed")
    assert "forged" not in json.dumps(watched.look())


# --- Metrics

def test_alert_rules_fire_as_their_tests_expect():
    folder = ROOT / "monitoring"
    subprocess.run(["promtool", "test", "rules", "alerts_test.yaml"], cwd=folder, check=True)
    rules = {rule["alert"] for group in yaml.safe_load((folder / "alerts.yaml").read_text())["groups"]
             for rule in group["rules"]}
    assert rules == {case["alertname"] for test in yaml.safe_load((folder / "alerts_test.yaml").read_text())["tests"]
                     for case in test["alert_rule_test"] if case.get("exp_alerts")}


def test_prometheus_counts_the_failover_once_and_alerts(watched):
    watched.have_failed_over()
    failovers = [it for it in watched.api.get(f"{MAIN}/history") if it["kind"] == "failover"]
    seconds = sum(step["after_ms"] for it in failovers for step in it["steps"] if step["step"] == "committed") / 1000
    watched.prometheus.wait_result(
        f'sum(pgregent_recoveries_total{{kind="failover", outcome="completed"}}) == {len(failovers)}')
    [(_, measured)] = watched.prometheus.wait_result('sum(pgregent_recovery_duration_seconds_sum{kind="failover"})')
    assert measured == pytest.approx(seconds)
    watched.prometheus.wait_result('ALERTS{alertname="PgregentFailedOver", alertstate="firing", cluster="main"}')
    groups = watched.prometheus.ask("rules")["groups"]
    assert [rule for group in groups for rule in group["rules"] if rule["health"] == "err"] == []


def test_metrics_are_well_formed_and_documented(watched):
    watched.wait_whole()
    wait_for(lambda: watched.api.get(f"{MAIN}/drift")["compared"], "the drift is known", every=0.2)
    text = watched.api.get("/metrics", member=watched.group.leader())
    done = subprocess.run(["promtool", "check", "metrics"], input=text, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    names = re.findall(r"^# TYPE (\S+)", text, re.MULTILINE)
    assert len(names) == len(set(names))
    assert set(re.findall(r"pgregent_\w+", (ROOT / "monitoring/alerts.yaml").read_text())) - set(names) == {
        "pgregent_site_loss_survived",  # This group has neither sites nor backups.
        "pgregent_backup_stale", "pgregent_backup_unproven", "pgregent_backup_failing"}
    page = (ROOT / "docs/reference/metrics.md").read_text()
    rows = {name: (kind, set(re.findall(r"\w+", labels)))
            for name, kind, labels in re.findall(r"^\| `(pgregent_\w+)` \| (\w+) \| ([^|]*)\|", page, re.MULTILINE)}
    for name, kind in re.findall(r"^# TYPE (\S+) (\w+)", text, re.MULTILINE):
        assert kind == rows[name][0], name
        for labels in re.findall(rf"^{name}(?:_count)?(\{{.*\}})? ", text, re.MULTILINE):
            assert set(re.findall(r'(\w+)="', labels)) == rows[name][1], name


def test_every_query_of_the_dashboard_gives_data(watched):
    watched.have_failed_over()
    dashboard = json.loads((ROOT / "monitoring/dashboard.json").read_text())
    variables = {"__range": "1h", "__rate_interval": "1m"}

    def expand(query):
        return re.sub(r"\$(\w+)", lambda match: variables[match[1]], query)

    for variable in dashboard["templating"]["list"]:
        if variable["type"] == "query":
            selector, label = re.fullmatch(r"label_values\((.*), (\w+)\)", expand(variable["query"])).groups()
            [variables[variable["name"]]] = watched.prometheus.ask(f"label/{label}/values", **{"match[]": selector})
    assert variables["cluster"] == "main"
    panels = [panel for panel in dashboard["panels"] if "backups" not in panel["title"].lower()]  # test_restorable.py
    for target in (target for panel in panels for target in panel["targets"]):
        for labels, _ in watched.prometheus.wait_result(expand(target["expr"])):
            assert set(re.findall(r"\{\{(\w+)\}\}", target["legendFormat"])) <= set(labels), target


# --- OpenAPI

def test_an_undescribed_member_fails_validation():
    schema = {"$ref": "#/components/schemas/Message"}
    validate({"message": "done"}, schema)
    for wrong in ({"message": "done", "more": 1}, {"message": None}, {}):
        with pytest.raises(jsonschema.ValidationError):
            validate(wrong, schema)
    for schema in DESCRIPTION["components"]["schemas"].values():
        jsonschema.Draft4Validator.check_schema(strict(schema))


def test_real_answers_are_as_described(watched):
    watched.have_failed_over()
    api, (primary, (standby, _)) = watched.api, watched.wait_whole()
    assert api.get("/v1/openapi.json") == DESCRIPTION
    watched.look()
    for member in watched.group:
        for path in ("/livez", "/readyz", "/leader", "/metrics", "/v1/whoami", "/v1/clusters", "/v1/controllers"):
            api.get(path, member=member, expect=None)
    for check in ("primary", "replica", "read-only", "sync", "async", "health"):
        for server in (primary, standby):
            api.get(f"{MAIN}/nodes/{server.name}/{check}", expect=None)
    api.get(f"{MAIN}/history/1")
    spec = api.get(f"{MAIN}/spec")
    changed = yaml.safe_load(spec["specification"])
    changed["durability"]["degrade_after"] = "1min"
    assert api.post("/v1/apply", {"specification": yaml.safe_dump(changed), "dry_run": True,
                                  "if_revision": spec["revision"]})["changes"]
    assert api.post("/v1/check", {"specification": spec["specification"]})["findings"]
    api.post(f"{MAIN}/check")
    standby.configure(archive_cleanup_command="true", work_mem="8MB")
    wait_for(lambda: api.get(f"{MAIN}/drift")["adoption"]["left_out"], "the standby is compared", every=0.2)
    standby.configure(archive_cleanup_command=None, work_mem=None)
    assert api.get(f"{MAIN}/settings")["version"] == 0
    assert api.post(f"{MAIN}/settings/apply", {"specification": "{}"})["version"] is None
    assert api.post(f"{MAIN}/restart", {"dry_run": True})["steps"]
    primary.sql("CREATE UNLOGGED TABLE cache ()")
    assert api.post(f"{MAIN}/switchover", {"dry_run": True})["problems"]
    api.post(f"{MAIN}/switchover", {"to": standby.name, "at": "2100-01-01T00:00:00Z", "skip_hooks": ["app"]})
    assert watched.status()["scheduled_switchover"]
    api.post(f"{MAIN}/switchover/cancel")
    api.post(f"{MAIN}/nodes/{standby.name}/drain")
    api.post(f"{MAIN}/nodes/{standby.name}/drain", {"undo": True})
    api.post(f"{MAIN}/hosts/gone/admit", {"address": "10.9.0.1"})
    api.post("/v1/revocations/gone/add")
    assert [host["admitted"] for host in api.get(f"{MAIN}/hosts")["hosts"]] == [False]
    assert api.get("/v1/revocations")["revocations"]
    assert api.get(f"{MAIN}/backups") == []
    api.post("/v1/controllers/transfer")
    watched.wait_whole()

    api.post(f"{MAIN}/pause", {"for": "soon"}, expect=400)
    api.post(f"{MAIN}/resume", role="viewer", expect=403)
    api.get("/v1/clusters/other", expect=404)
    api.post(f"{MAIN}/switchover", {"to": primary.name}, expect=409)

    def answers(is_wanted):
        return {json.dumps(resolve(operation["responses"]["200"])["content"])
                for item in DESCRIPTION["paths"].values() for operation in item.values()
                if is_wanted(operation["operationId"])}
    # Only a cluster from `pgregent init` can rotate; see test_rotate_passwords.py and test_witness.py.
    untested = ("streamEvents", "rotatePasswords", "renewWitness")
    untested += ("setUpBackups", "runBackupTask", "restoreCluster", "releaseKeptData")  # These need a repository.
    untested += ("deleteDiscardedData",)  # The test of the operations guide has such data.
    untested += ("upgradeCluster", "confirmUpgrade", "cancelUpgrade", "revertUpgrade", "finishUpgrade")  # And agents.
    assert answers(lambda name: name not in untested) == answers(api.succeeded.__contains__)


# --- The event stream. It comes last, because it kills a controller and so loses that one's counters.

def until(events, is_last):
    taken = []
    for event in events:
        taken.append(event)
        if is_last(event):
            return taken
    raise AssertionError(f"the stream ended after {taken}")


def test_a_subscriber_resumes_on_any_controller_across_a_leader_change(watched):
    api, (primary, (standby, _)) = watched.api, watched.wait_whole()
    leader = watched.group.leader()
    followers = [member for member in watched.group if member is not leader]
    with api.events(leader) as events:
        before = next(events)
    assert (before["type"], before["cluster"], before["primary"]) == ("state", "main", primary.name)

    leader.kill()
    wait_for(lambda: api.get("/v1/controllers")["leader"] not in (None, leader.name), "another leader", every=0.2)
    watched.wait_whole()
    api.post(f"{MAIN}/switchover", {"to": standby.name})
    heard = []
    for member in followers:
        with api.events(member, after=before["id"]) as events:
            taken = until(events, lambda event: event["type"] == "primary")
        heard.append([event for event in taken if event["type"] != "state"])
    assert heard[0] == heard[1]
    assert [event["recovery"]["step"] for event in heard[0] if event["type"] != "notice"] == [
        "begun", "revoked", "chosen", "promoting", "promoted", "committed"]
    assert {key: heard[0][-1][key] for key in ("cluster", "epoch", "primary", "host")} == {
        "cluster": "main", "epoch": before["epoch"] + 1, "primary": standby.name, "host": standby.address}

    # A restarted controller begins at its last snapshot, which is taken when the primary changes.
    leader.start()
    watched.wait_whole()
    followers[0].stop()
    followers[0].start()
    wait_for(lambda: api.get("/readyz", member=followers[0]), "it knows the leader", every=0.2)
    with api.events(followers[0], after=before["id"]) as events:
        missed, state = next(events), next(events)
    assert (missed["type"], state["type"], state["primary"]) == ("missed", "state", standby.name)
