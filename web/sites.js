// Each site with its nodes and controllers, and whether its loss is survived.
import { h, tag } from "./dom.js";
import { role } from "./topology.js";
import { badge, note, panel, withCommands } from "./widgets.js";

/** @param {Site} site */
function verdict(site) {
  if (site.down) {
    return badge("error", "does not answer");
  }
  if (!site.loss_survived) {
    return badge("error", "loss not survived");
  }
  return badge(site.problem ? "warning" : "good", "loss survived");
}

/** @param {Site} site */
function outlook({ loss_survived: isSurvived, fails_over_to: successor, problem }) {
  const outcome = successor ? `${successor} would take over` : "The primary would stay";
  const sentence = isSurvived ? `${outcome}${problem ? `, but ${problem.message}` : ""}.`
    : problem && `If it is lost: ${problem.message}.`;
  return [h("p", sentence), problem && [problem.detail, problem.hint].map((it) => it && h("p.note", withCommands(it)))];
}

/**
 * @param {Cluster} cluster
 * @param {ClusterNode[]} nodes
 * @param {Controller[]} controllers
 */
function members(cluster, nodes, controllers) {
  return h("ul",
    nodes.map((node) => {
      const { tone, text } = role(cluster, node);
      return h("li.row", h("strong", node.name), badge(tone, text));
    }),
    controllers.map((it) =>
      h("li.row", `controller ${it.name}`, it.up ? badge("muted", "up") : badge("error", "down"))));
}

/**
 * @param {Cluster} cluster
 * @param {Site} site
 */
function siteBox(cluster, site) {
  return tag("li.site", { "data-key": site.name, "data-site": site.name },
    h("div.row", h("h3", site.name), verdict(site)),
    members(cluster, cluster.nodes.filter((it) => site.nodes.includes(it.name)),
      (cluster.controllers || []).filter((it) => site.controllers.includes(it.name))),
    !site.down && outlook(site));
}

/**
 * @param {Cluster} cluster
 * @param {Site[]} list
 */
function restBox(cluster, list) {
  const nodes = cluster.nodes.filter((it) => !it.site);
  const controllers = (cluster.controllers || [])
    .filter((it) => !list.some((site) => site.controllers.includes(it.name)));
  return nodes.length + controllers.length > 0 &&
    h("li.site", h("h3", "No site"), members(cluster, nodes, controllers), note("Assumed to be outside each site."));
}

/** @param {Cluster} cluster */
export function sites(cluster) {
  const list = cluster.sites || [];
  return list.length > 0 &&
    panel("sites", "Sites", h("ul.sites", list.map((site) => siteBox(cluster, site)), restBox(cluster, list)));
}
