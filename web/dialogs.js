// The changes that an operator can make. A dialog is built once, so a refresh never disturbs what is being typed.
import { clusterPath, post } from "./api.js";
import { byId, h, tag, update } from "./dom.js";
import { bytes } from "./format.js";
import { refresh, store } from "./store.js";
import { problemItem } from "./summary.js";
import { note, withCommands } from "./widgets.js";

const dialog = /** @type {HTMLDialogElement} */ (byId("dialog"));

/**
 * @param {string} text
 * @param {Record<string, string | boolean>} attributes
 */
function button(text, attributes) {
  return /** @type {HTMLButtonElement} */ (tag("button", attributes, text));
}

/** One dialog with one form. */
class Form {
  /**
   * @param {string} title
   * @param {Child} fields
   * @param {HTMLButtonElement[]} buttons
   */
  constructor(title, fields, buttons) {
    const cancel = button("Close", { type: "button" });
    cancel.onclick = () => dialog.close();
    this.isBusy = false;
    this.outcome = tag("div", { id: "outcome", role: "status" });
    this.element = /** @type {HTMLFormElement} */ (
      h("form", tag("h2", { id: "dialog-title" }, title), fields, this.outcome, h("div.buttons", cancel, buttons)));
    this.element.addEventListener("submit", (event) => event.preventDefault());
    dialog.replaceChildren(this.element);
    dialog.showModal();
  }

  /**
   * @param {string} path
   * @param {Record<string, string | boolean>} body
   * @returns {Promise<{message: string, problems?: Problem[]} | null>} Null: it failed, and the dialog says why.
   */
  async send(path, body) {
    if (this.isBusy) {
      return null;
    }
    this.isBusy = true;
    update(this.outcome, note("Waiting for the leader…"));
    try {
      return await post(path, body);
    } catch (error) {
      const { status, message, detail, hint } = /** @type {import("./api.js").ApiError} */ (error);
      const isUnknown = !body.dry_run && (status === 0 || status === 504);
      update(this.outcome, h("div.outcome.error", [message, detail, hint].map((it) => it && h("p", withCommands(it))),
        isUnknown && h("p", h("strong", "It may have been carried out. Check the cluster before you try again."))));
      return null;
    } finally {
      this.isBusy = false;
    }
  }

  /**
   * Makes the change, and closes the dialog if it worked.
   * @param {string} path
   * @param {Record<string, string>} body
   */
  async submit(path, body) {
    // By the time of the answer, another form may have taken the dialog.
    if (await this.send(path, body) !== null && this.element.isConnected) {
      dialog.close();
    }
    refresh();
  }
}

/** @param {ClusterNode} node */
function describeCandidate(node) {
  const lag = node.lag_bytes === null ? "" : `, lag ${bytes(node.lag_bytes)}`;
  const mode = node.sync ? "synchronous" : "asynchronous";
  return `${node.name} (${node.streaming ? mode + lag : "not streaming"})`;
}

/**
 * It can be confirmed only after a dry run to the same node has passed.
 * @param {Cluster} cluster
 */
function switchover(cluster) {
  const path = `${clusterPath(cluster.cluster)}/switchover`;
  const primary = cluster.nodes.find((node) => node.name === cluster.primary);
  const home = primary && cluster.rule && cluster.rule.site === "other" ? primary.site : null;
  /** @param {ClusterNode} node */
  const isPreferred = (node) => Number(home ? node.site === home : node.sync);
  const standbys = cluster.nodes.filter((node) => node.name !== cluster.primary)
    .sort((a, b) => Number(b.streaming) - Number(a.streaming) || isPreferred(b) - isPreferred(a));
  const target = /** @type {HTMLSelectElement} */ (tag("select", { id: "target", required: true },
    standbys.map((node) => tag("option", { value: node.name }, describeCandidate(node)))));
  const dryRun = button("Dry run", { id: "dry-run" });
  const confirm = button("Switch over", { id: "confirm", type: "button", class: "danger", disabled: true });
  const form = new Form(`Switch over ${cluster.cluster}`, [
    h("p", `This stops primary ${cluster.primary} and promotes a standby. Writes wait or fail meanwhile.`),
    h("label", "New primary", target)], [dryRun, confirm]);
  target.onchange = () => {
    confirm.disabled = true;
    update(form.outcome);
  };
  form.element.onsubmit = async () => {
    const to = target.value;
    confirm.disabled = true;
    const answer = await form.send(path, { to, dry_run: true });
    if (answer !== null && to === target.value) {
      update(form.outcome, h("div.outcome.good", h("p", h("strong", "The dry run passed: "), answer.message)),
        tag("ul.problems", { "aria-label": "Warnings" }, (answer.problems || []).map((it) => problemItem(it, null))));
      confirm.textContent = `Switch over to ${to}`;
      confirm.disabled = false;
    } else if (answer !== null) {
      update(form.outcome);
    }
  };
  confirm.onclick = () => {
    dryRun.focus();
    confirm.disabled = true;
    const now = (store.clusters || []).find((it) => it.cluster === cluster.cluster);
    if (now && now.epoch === cluster.epoch) {
      form.submit(path, { to: target.value });
    } else {
      update(form.outcome, h("p.outcome.error", "The primary may have changed meanwhile. Close this, and look again."));
    }
  };
}

/** @param {Cluster} cluster */
function pause(cluster) {
  const periods = [["30min", "30 minutes"], ["2h", "2 hours"], ["8h", "8 hours"], ["", "until resumed"]];
  const reason = /** @type {HTMLInputElement} */ (
    tag("input", { id: "reason", required: true, maxlength: 200, autocomplete: "off" }));
  const period = /** @type {HTMLSelectElement} */ (
    tag("select", { id: "period" }, periods.map(([value, text]) => tag("option", { value }, text))));
  const form = new Form(`Pause ${cluster.cluster}`, [
    h("p", "PostgreSQL keeps running, but nothing fails over or is repaired during a pause."),
    h("label", "Reason", reason), h("label", "Duration", period)], [button("Pause", { id: "confirm", class: "main" })]);
  form.element.onsubmit = () =>
    form.submit(`${clusterPath(cluster.cluster)}/pause`, { reason: reason.value, for: period.value });
}

/** @param {Cluster} cluster */
function resume(cluster) {
  const form = new Form(`Resume ${cluster.cluster}`,
    h("p", "Failover and repairs start again. If the primary is down, it is replaced at once."),
    [button("Resume", { id: "confirm", class: "main" })]);
  form.element.onsubmit = () => form.submit(`${clusterPath(cluster.cluster)}/resume`, {});
}

/** @type {Record<string, (cluster: Cluster) => void>} By the `data-action` of a button. */
export const dialogs = { switchover, pause, resume };
