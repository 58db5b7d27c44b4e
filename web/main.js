// Puts the page together. "#/NAME" shows one cluster and "#/" all of them.
import { takeToken } from "./api.js";
import { backups, restore } from "./backups.js";
import { dialogs } from "./dialogs.js";
import { byId, h, tag, update } from "./dom.js";
import { time } from "./format.js";
import { overview } from "./overview.js";
import { archive, controllers, events, poolers, slots } from "./panels.js";
import { sites } from "./sites.js";
import { isStale, refresh, selectedCluster, startPolling, store } from "./store.js";
import { condition, facts, problems } from "./summary.js";
import { timeline } from "./timeline.js";
import { topology } from "./topology.js";
import { badge, note, withCommands } from "./widgets.js";

function header() {
  const { caller, clusters } = store;
  const troubled = (clusters || []).filter((it) => it !== selectedCluster() && condition(it).tone === "error").length;
  return [
    h("span.brand", tag("img", { src: "icon.svg", alt: "" }), "pgregent"),
    h("nav", tag("a", { href: "#/" }, "All clusters"), " ", troubled > 0 && badge("error", `${troubled} failing`)),
    tag("span.note", { id: "caller" },
      caller && (caller.name === caller.role ? caller.role : `${caller.name} (${caller.role})`)),
    tag("span", { id: "freshness" }, clusters && (isStale() ? badge("error", "stale") : badge("good", "live")))];
}

/** It names a time instead of an age, so that a screen reader announces it only once. */
function staleNotice() {
  const { clusters, error, updatedAt } = store;
  if (error || (clusters && isStale())) {
    const since = time(new Date(updatedAt).toISOString());
    const cause = error ? `${error.message}. ${error.hint || ""}` : "the controllers are slow to answer.";
    return h("p", h("strong", clusters ? `This page is out of date: it shows the state at ${since}.` : "No data."),
      " Cause: ", withCommands(cause));
  }
  return (clusters || []).some((cluster) => cluster.leader === null) &&
    h("p", h("strong", "This page may be out of date."),
      " The controllers have no leader, so it shows what one of them last knew.");
}

/** @param {Cluster} cluster */
function actions(cluster) {
  if (!store.caller || store.caller.role !== "operator") {
    return note("Read only");
  }
  // A disabled button would lose the focus whenever one refresh fails.
  const action = (/** @type {string} */ name, /** @type {string} */ text) =>
    tag("button", { "data-action": name, "aria-disabled": String(isStale() || cluster.leader === null) }, text);
  return h("div.buttons", action("switchover", "Switch over…"),
    cluster.pause || cluster.phase === "paused" ? action("resume", "Resume…") : action("pause", "Pause…"));
}

/** @param {Cluster} cluster */
function clusterPage(cluster) {
  const details = store.details && store.details.cluster === cluster.cluster ? store.details : null;
  const { tone, text } = condition(cluster);
  return tag("div.stack", { "data-key": cluster.cluster },
    h("div.title", h("h1", cluster.cluster), tag("span", { id: "condition" }, badge(tone, text)),
      h("span.note", `epoch ${cluster.epoch}`), actions(cluster)),
    facts(cluster),
    problems(cluster, details && details.explanation),
    tag("div.columns", { "data-key": "columns" },
      h("div.stack", restore(cluster), sites(cluster), topology(cluster),
        details && [timeline(details), events(details)]),
      h("div.stack", details && controllers(cluster, details), backups(cluster), poolers(cluster), slots(cluster),
        archive(cluster))));
}

function render() {
  const cluster = selectedCluster();
  const headline = cluster ? `${cluster.cluster}: ${condition(cluster).text}` : "";
  update(byId("header"), header());
  update(byId("stale"), staleNotice());
  update(byId("announcement"), headline);
  if (cluster) {
    update(byId("main"), clusterPage(cluster));
  } else {
    update(byId("main"), store.clusters ? overview(store.clusters) : !store.error && note("Loading…"));
  }
  byId("main").classList.toggle("stale", isStale());
  document.title = [store.clusters && isStale() ? "Stale" : headline, "pgregent"].filter(Boolean).join(" · ");
}

byId("main").addEventListener("click", ({ target }) => {
  const cluster = selectedCluster();
  if (cluster && target instanceof HTMLElement && target.dataset.action &&
    target.getAttribute("aria-disabled") !== "true") {
    dialogs[target.dataset.action](cluster);
  }
});

window.addEventListener("hashchange", () => {
  takeToken();
  render();
  byId("main").focus({ preventScroll: true });
  refresh();
});

window.addEventListener("resize", render);

takeToken();
startPolling(render);
render();
