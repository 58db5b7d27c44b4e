// All clusters, the worst first.
import { h, tag } from "./dom.js";
import { condition } from "./summary.js";
import { badge, note } from "./widgets.js";

const ORDER = ["error", "warning", "good"];

/** @param {Cluster} cluster */
function tile(cluster) {
  const { tone, text } = condition(cluster);
  const streaming = cluster.nodes.filter((node) => node.streaming && node.health === "up").length;
  const [problem] = cluster.problems || [];
  return tag("li", { "data-key": cluster.cluster }, tag(`a.panel.tile.${tone}`, { href: `#/${cluster.cluster}` },
    h("div.row", h("h2", cluster.cluster), badge(tone, text)),
    note(`primary ${cluster.primary || "unknown"} · ${streaming} of ${cluster.nodes.length - 1} standbys streaming`),
    problem && h("p", problem.message)));
}

/** @param {Cluster[]} clusters */
export function overview(clusters) {
  const rank = (/** @type {Cluster} */ cluster) => ORDER.indexOf(condition(cluster).tone);
  const sorted = [...clusters].sort((a, b) => rank(a) - rank(b) || a.cluster.localeCompare(b.cluster));
  return [h("h1", "Clusters"), clusters.length === 0
    ? h("p", "No cluster is managed yet. Add one with ", h("code", "pgregent apply -f FILE"), ".")
    : h("ul.tiles", sorted.map(tile))];
}
