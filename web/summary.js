// A cluster's condition in a few words, and its problems.
import { isBeingRestored } from "./backups.js";
import { h, tag } from "./dom.js";
import { count, recoveryTitle } from "./format.js";
import { withCommands } from "./widgets.js";

/** @type {Record<Verdict["state"], Tone>} */
const TONES = { yes: "good", partly: "warning", no: "error", unknown: "warning" };

const BLOCKED_CODES = ["failover_blocked", "switchover_blocked"];

/** @param {Cluster} cluster */
export function isUnsettled(cluster) {
  return cluster.recovery !== null && !["committed", "closed"].includes(cluster.recovery.step);
}

/** @param {Problem[]} list */
function gravestLevel(list) {
  return ["error", "warning"].find((level) => list.some((it) => it.level === level)) || "notice";
}

/**
 * Each cause with its consequences, which the API lists after it.
 * @param {Cluster} cluster
 */
function groups(cluster) {
  /** @type {{cause: Problem, consequences: Problem[]}[]} */
  const list = [];
  for (const problem of cluster.problems || []) {
    if (problem.cause && list.length > 0) {
      list[list.length - 1].consequences.push(problem);
    } else {
      list.push({ cause: problem, consequences: [] });
    }
  }
  return list;
}

/**
 * @param {Cluster} cluster
 * @returns {{tone: Tone, text: string}}
 */
export function condition(cluster) {
  const levels = groups(cluster).map(({ cause, consequences }) => gravestLevel([cause, ...consequences]));
  if (cluster.leader === null) {
    return { tone: "error", text: "No leader" };
  }
  if (isBeingRestored(cluster)) {
    return { tone: levels.includes("error") ? "error" : "warning", text: "Restore in progress" };
  }
  if (cluster.recovery && isUnsettled(cluster)) {
    const isBlocked = (cluster.problems || []).some((it) => BLOCKED_CODES.includes(it.reason_code || ""));
    return {
      tone: levels.includes("error") ? "error" : "warning",
      text: `${recoveryTitle(cluster.recovery)} ${isBlocked ? "blocked" : "in progress"}`,
    };
  }
  const writes = verdict(cluster, "writes").state, failover = verdict(cluster, "failover").state;
  if (writes === "no" || writes === "partly") {
    return { tone: "error", text: writes === "no" ? "Writes blocked" : "Some clients cannot write" };
  }
  if (levels.includes("error")) {
    return { tone: "error", text: "Needs attention" };
  }
  /** @type {Record<string, string>} */
  const phases = {
    paused: "Paused", degraded: "Degraded", ...(failover === "no" && { "not-ready": "Cannot fail over" }),
  };
  if (cluster.phase in phases) {
    return { tone: "warning", text: phases[cluster.phase] };
  }
  const warnings = levels.filter((level) => level === "warning").length;
  if (warnings > 0) {
    return { tone: "warning", text: count(warnings, "warning") };
  }
  if (writes === "unknown" || failover === "unknown") {
    return { tone: "warning", text: "Not measured" };
  }
  return failover === "partly" ? { tone: "warning", text: "Failover limited" } : { tone: "good", text: "Healthy" };
}

/**
 * @param {Cluster} cluster
 * @param {keyof Verdicts} subject
 * @returns {Verdict}
 */
function verdict({ verdicts }, subject) {
  return verdicts ? verdicts[subject]
    : { state: "unknown", reason: "the leader runs an earlier release; run \"pgregent status\"" };
}

/**
 * @param {string} key
 * @param {string} label
 * @param {Verdict} verdict
 * @param {string[]} words For yes, partly and no.
 */
function fact(key, label, { state, reason }, [yes, partly, no]) {
  const tone = key === "writes" && state === "partly" ? "error" : TONES[state];
  return tag(`div.fact.${tone}`, { id: key }, h("dt", label),
    h("dd", h("strong", { yes, partly, no, unknown: "Unknown" }[state]), h("span", withCommands(reason))));
}

/**
 * The three answers with which `pgregent status` begins.
 * @param {Cluster} cluster
 */
export function facts(cluster) {
  const { failover_ready: { problem }, problems: listed = [] } = cluster;
  const failover = verdict(cluster, "failover");
  const hint = failover.state === "no" && problem && !listed.some((it) => it.hint === problem.hint) && problem.hint;
  return h("dl.facts",
    fact("writes", "Writes", verdict(cluster, "writes"), ["Accepted", "Blocked for some clients", "Blocked"]),
    fact("durability", "Protected", verdict(cluster, "protection"), ["Yes", "Not fully", "No"]),
    fact("readiness", "Can fail over now", { ...failover, reason: [failover.reason, hint].filter(Boolean).join(". ") },
      ["Yes", "Partly", "No"]));
}

/**
 * @param {string} label
 * @param {string | null} text
 */
function line(label, text) {
  return text ? h("p", h("span.label", label), " ", h("span", withCommands(text))) : null;
}

/**
 * @param {Problem} problem
 * @param {string | null} risk Of a forced failover.
 */
function advice(problem, risk) {
  return [line("detail", problem.detail), line("hint", problem.hint),
    problem.reason_code === "failover_blocked" && line("risk", risk)];
}

/**
 * One line, which opens for its detail and hint.
 * @param {Problem} problem
 * @param {string | null} risk
 */
function consequenceItem(problem, risk) {
  return tag("li", { "data-key": `${problem.reason_code} ${problem.subject}` }, problem.detail || problem.hint
    ? tag("details", { open: problem.level === "error" }, h("summary", problem.message), advice(problem, risk))
    : problem.message);
}

/**
 * @param {Problem} problem
 * @param {string | null} risk
 * @param {Problem[]} consequences
 */
export function problemItem(problem, risk, consequences = []) {
  const level = gravestLevel([problem, ...consequences]);
  return h(`li.${level}`,
    h("p", h("span.label.level", level), " ", h("strong", problem.message)), advice(problem, risk),
    consequences.length > 0 && h("div.consequences", h("span.label", "consequences"),
      h("ul", consequences.map((it) => consequenceItem(it, risk)))));
}

/**
 * @param {Cluster} cluster
 * @param {Explanation | null} explanation
 */
export function problems(cluster, explanation) {
  const list = groups(cluster);
  const loss = explanation && explanation.forced_failover_loses;
  const risk = loss && `A forced failover may lose ${loss}.`;
  return list.length > 0 && tag("ul.problems", { id: "problems", "aria-label": "Problems" },
    list.map(({ cause, consequences }) => problemItem(cause, risk, consequences)));
}
