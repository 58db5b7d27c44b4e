// The replication tree. It is a nested list, so it reflows on a phone and a screen reader can walk it.
import { h, tag } from "./dom.js";
import { bytes, duration } from "./format.js";
import { isUnsettled } from "./summary.js";
import { badge, bar, panel } from "./widgets.js";

/**
 * @param {Cluster} cluster
 * @param {ClusterNode} node
 * @returns {{tone: Tone, text: string}}
 */
export function role(cluster, node) {
  const isPrimary = node.name === cluster.primary;
  if (node.health === "down" || node.health === "hung") {
    return { tone: "error", text: isPrimary ? `primary, ${node.health}` : node.health };
  }
  // Without a majority of the controllers, a dead node is only "unknown", and keeps the role of its last answer.
  if (node.health !== "up") {
    const text = node.health === "suspect" ? "not answering" : "health unknown";
    return { tone: "warning", text: isPrimary ? `primary, ${text}` : text };
  }
  if (isPrimary && cluster.recovery && isUnsettled(cluster)) {
    const isChosen = !["begun", "revoked"].includes(cluster.recovery.step);
    return { tone: "warning", text: isChosen ? "becoming primary" : "old primary" };
  }
  /** @type {Record<string, Tone>} */
  const tones = { primary: "notice", standby: "muted" };
  return { tone: (!node.impaired && tones[node.role]) || "warning", text: node.role };
}

/** @param {ClusterNode} node */
function flags(node) {
  // A former primary that has not diverged rejoins without a rewind.
  const isRewinding = node.progress && node.progress.phase === "rewinding";
  const repair = node.duty === "reclone" ? "re-clone" : isRewinding ? "rewind" : "rejoin";
  const pending = node.pending_restart || [];
  return [
      node.held === true && badge("warning", "held for inspection"),
      node.duty !== "none" && !node.held &&
          badge(node.repair === "failed" ? "error" : "warning", `${repair} ${node.repair || "needed"}`),
      node.stalled === true && badge("warning", "stalled"),
      node.impaired === true && node.health === "up" && badge("warning", "impaired"),
      node.drained && badge("warning", "drained"),
      node.delayed && badge("muted", "delayed"),
      node.health === "up" && node.role === "standby" && node.streaming && node.readable === false &&
          badge("muted", "no reads"),
      pending.length > 0 && badge("warning", `restart for ${pending.join(", ")}`),
      node.agent && !node.agent.reachable && badge("warning", "agent unreachable"),
  ].filter(Boolean);
}

/** @param {ClusterNode} node */
function progress({ progress: it }) {
  if (!it) {
    return null;
  }
  const total = it.total_bytes ? ` of ${bytes(it.total_bytes)}` : "";
  const left = it.remaining_seconds === null ? "" : `, ${duration(1000 * it.remaining_seconds)} left`;
  return h("div", h("p.note", `${it.phase}: ${bytes(it.bytes)}${total}${left}`),
    it.total_bytes ? bar(0, it.bytes / it.total_bytes) : null);
}

/**
 * @param {Cluster} cluster
 * @param {ClusterNode} node
 */
function card(cluster, node) {
  const { tone, text } = role(cluster, node);
  const marks = flags(node);
  return tag(`div.node.${tone}`, { "data-node": node.name },
    h("div.row", h("h3", node.name), badge(tone, text)),
    h("p.note", `${node.host}:${node.port}`, node.site ? ` · ${node.site}` : null),
    node.replay_lsn !== null &&
      h("p.note", h("span.lsn", node.replay_lsn), ` · timeline ${node.timeline}`),
    node.replay_lsn !== null && node.health !== "up" && h("p.note", "when it last answered"),
    marks.length > 0 && h("p.flags", marks), progress(node));
}

/** @param {ClusterNode} node */
function lag(node) {
  const seconds = node.lag_seconds && node.lag_seconds >= 1 ? `, ${duration(1000 * node.lag_seconds)}` : "";
  return node.lag_bytes === null ? "lag unknown" : `lag ${bytes(node.lag_bytes)}${seconds}`;
}

/**
 * @param {Cluster} cluster
 * @param {ClusterNode} node
 * @param {ClusterNode} upstream
 */
function link(cluster, node, upstream) {
  // `streaming` comes from the primary's last answer, which a dead primary no longer corrects.
  const isLive = node.streaming && [node, upstream].every((it) => !["down", "hung"].includes(it.health));
  const isSynchronous = node.sync && cluster.rule !== null && cluster.rule.acks > 0;
  if (!isLive) {
    return h("div.link.broken", h("span", "not streaming"), h("span", isSynchronous ? "synchronous" : ""));
  }
  if (node.health !== "up" || upstream.health !== "up") {
    return h("div.link.async", h("span", "unknown"), h("span", isSynchronous ? "synchronous" : ""));
  }
  return h(`div.link.${isSynchronous ? "sync" : "async"}`,
    h("span", isSynchronous ? "synchronous" : "asynchronous"), h("span", lag(node)));
}

/**
 * A node whose chain of upstreams does not reach the root is drawn under the root.
 * @param {ClusterNode[]} nodes
 * @param {ClusterNode} node
 * @param {ClusterNode} root
 */
function upstreamOf(nodes, node, root) {
  const find = (/** @type {ClusterNode} */ it) => nodes.find((other) => other.name === it.upstream) || root;
  let at = node;
  for (let hops = 0; at !== root && hops < nodes.length; hops++) {
    at = find(at);
  }
  return at === root ? find(node) : root;
}

/**
 * @param {Cluster} cluster
 * @param {ClusterNode} node
 * @param {ClusterNode} root
 * @returns {Element}
 */
function branch(cluster, node, root) {
  const standbys = cluster.nodes.filter((it) => it !== root && upstreamOf(cluster.nodes, it, root) === node);
  // Those of its own site first, then the others site by site.
  const place = (/** @type {ClusterNode} */ it) => (it.site === node.site ? "" : `+${it.site}`);
  standbys.sort((a, b) => place(a).localeCompare(place(b)));
  return h("div.branch", card(cluster, node), standbys.length > 0 &&
    tag("ul", { "aria-label": `Standbys of ${node.name}` },
      standbys.map((it) => h("li", link(cluster, it, node), branch(cluster, it, root)))));
}

/** @param {Cluster} cluster */
export function topology(cluster) {
  const root = cluster.nodes.find((node) => node.name === cluster.primary);
  // Side by side, there is room for two levels at most.
  const isIndented = matchMedia("(max-width: 48rem)").matches ||
    cluster.nodes.some((node) => node.upstream && node.upstream !== cluster.primary);
  return panel("topology", "Replication", h("div.scroll", root
    ? h(isIndented ? "div.tree.indented" : "div.tree", branch(cluster, root, root))
    : h("div.unadopted", cluster.nodes.map((node) => card(cluster, node)))));
}
