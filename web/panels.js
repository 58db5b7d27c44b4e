// What surrounds the nodes: controllers, poolers, slots, the archive, and recent events.
import { h } from "./dom.js";
import { bytes, count, duration, time } from "./format.js";
import { badge, healthBadge, note, panel, table } from "./widgets.js";

const OPINION_LASTS_MS = 10e3;
const EVENTS_SHOWN = 12;

/**
 * @param {Cluster} cluster
 * @param {Explanation} explanation
 * @param {Controller} controller
 */
function opinions(cluster, explanation, controller) {
  if (!controller.up) {
    return h("span.note", "no report");
  }
  const all = explanation.evidence.filter((it) => it.controller === controller.name);
  const age = Math.min(...all.map((it) => it.age_ms));
  if (all.length === 0 || age > OPINION_LASTS_MS) {
    return h("span.note", all.length === 0 ? "no report" : `no report for ${duration(age)}`);
  }
  const doubts = all.filter((it) => it.health !== "up");
  return doubts.length === 0
    ? `${all.length} of ${cluster.nodes.length} nodes up`
    : doubts.map((it) => h("p", `${it.node} `, healthBadge(it.health)));
}

/**
 * @param {Cluster} cluster
 * @param {Details} details
 */
export function controllers(cluster, { explanation }) {
  return panel("controllers", "Controllers", table(["Name", "State", "Sees"], (cluster.controllers || []).map((it) => [
    [it.name, " ", h("span.note", it.version)],
    it.up ? badge(it.leader ? "notice" : "muted", it.leader ? "leader" : "follower") : badge("error", "down"),
    opinions(cluster, explanation, it)])));
}

/**
 * The hook that redirects a host's pooler and the test of that pooler share a row.
 * @param {Pooler[]} list
 * @returns {{name: string, hooks: Pooler[], frontend?: Pooler}[]}
 */
function byHost(list)
{
    const hooks = list.filter((it) => it.kind === "hook");
    const rows =
        list.filter((it) => it.kind === "frontend").map((frontend) => ({
                                                            name : frontend.name,
                                                            frontend,
                                                            hooks : hooks.filter(
                                                                (it) => it.name.endsWith(`@${frontend.name}`))
                                                        }));
    const others = hooks.filter((hook) => !rows.some((row) => row.hooks.includes(hook)));
    return [...rows, ...others.map((hook) => ({name : hook.name, hooks : [ hook ]})) ];
}

/**
 * @param {Cluster} cluster
 * @param {Pooler[]} runs The frontend's comes last.
 * @param {FrontendTest | undefined} test
 */
function redirection(cluster, runs, test)
{
    const last = runs[runs.length - 1];
    const troubled = runs.find((it) => ["failed", "retrying"].includes(it.state));
    if (troubled) {
        return [ badge("error", troubled.state), h("p.note", troubled.error) ];
    }
    if (last.state === "pending") {
        return badge("warning", last.state);
    }
    if (last.state === "none") {
        return h("span.note", "none on record");
    }
    // A redirection does not wait for a pooler that is closed, and counts as done.
    if (last.unconfirmed || (test && test.state === "closed")) {
        return h("span.note", "not confirmed");
    }
    const verb = last.kind === "frontend" ? "confirmed on" : "pointed at";
    // It is a past event, so only a login that works now makes it green.
    const tone = test && test.state === "working" ? "good" : "muted";
    return [ badge(tone, `${verb} ${cluster.primary}`), h("p.note", time(last.time)) ];
}

/** @param {FrontendTest} test */
function login(test)
{
    /** @type {Record<string, Tone>} */
    const tones =
        {working : "good", pending : "muted", closed : "warning", full : "warning", untestable : "warning"};
    return badge(tones[test.state] || "error", test.state === "pending" ? "not tested" : test.state);
}

/** @param {Cluster} cluster */
export function poolers(cluster) {
    const rows = byHost(cluster.poolers || []).map(({name, hooks, frontend}) => {
        const test = frontend && cluster.path && cluster.path.frontends.find((it) => it.name === name);
        return [
            name, test ? login(test) : "",
            redirection(cluster, frontend ? [...hooks, frontend ] : hooks, test)
        ];
    });
    return panel("poolers", "Poolers and balancers",
                 rows.length === 0 ? note("No switch hook or frontend is reported.")
                                   : table([ "Name", "Login", "Last redirection" ], rows));
}

/** @param {Slot} slot */
function survival(slot) {
  if (slot.state === "lost" || slot.state === "invalidated") {
    return badge("error", slot.state);
  }
  return badge(slot.state === "ready" ? "good" : "warning", slot.ready_on.join(", ") || "no standby");
}

/** @param {Cluster} cluster */
export function slots({ slots: list }) {
  if (!list || list.length === 0) {
    return panel("slots", "Replication slots", note(list ? "No outside consumer has a slot." : "Not reported."));
  }
  return panel("slots", "Replication slots", table(["Slot", "Retains", "Survives on"], list.map((slot) => [
    [slot.name, h("p.note", `${slot.kind}, ${slot.active ? "active" : "inactive"}`)],
    bytes(slot.retained_bytes), survival(slot)])));
}

/**
 * @param {Archive} it
 * @param {boolean} isPrimaryUp
 */
function archiveState(it, isPrimaryUp) {
  if (it.gap) {
    return badge("error", `gap of ${count(it.gap.files, "file")}`);
  }
  if (it.failing === null || !isPrimaryUp) {
    return badge("muted", "unknown");
  }
  return it.failing ? badge("error", "failing") : badge("good", "archiving");
}

/** @param {Cluster} cluster */
export function archive({ archive: it, nodes }) {
  const isPrimaryUp = nodes.some((node) => node.role === "primary" && node.health === "up");
  return panel("archive", "WAL archive", !it ? note("No archiving is reported.") : [
    h("p", archiveState(it, isPrimaryUp)),
    !it.gap && it.archived_before && h("p.note", "complete up to ", h("span.lsn", it.archived_before)),
    it.gap && h("p", h("span.lsn", it.gap.first), " to ", h("span.lsn", it.gap.last), `: ${it.gap.reason}`),
    it.waiting !== null && note(`${count(it.waiting, "segment")} waiting`),
    it.inherited > 0 && note(`${count(it.inherited, "file")} of former primaries waiting`)]);
}

/** @param {Details} details */
export function events({ notices }) {
  return panel("events", "Recent events", h("ol.events", notices.slice(-EVENTS_SHOWN).reverse().map((notice) =>
    h("li", h("span.note", time(notice.time)), " ", h("span", notice.what)))));
}
