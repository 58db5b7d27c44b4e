// A cluster's condition in a few words, and its problems.
import { isBeingRestored } from "./backups.js";
import { h, tag } from "./dom.js";
import { count, recoveryTitle } from "./format.js";
import { withCommands } from "./widgets.js";

/** @type {Record<string, {condition: string, writes: string}>} */
const PATH_FAULTS = {
  broken: { condition: "Clients cannot write", writes: "Blocked" },
  partial: { condition: "Some clients cannot write", writes: "Blocked for some clients" },
};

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
  if (cluster.writes && cluster.writes.accepted === false) {
    return { tone: "error", text: "Writes blocked" };
  }
  if (cluster.path && cluster.path.state in PATH_FAULTS) {
    return { tone: "error", text: PATH_FAULTS[cluster.path.state].condition };
  }
  if (levels.includes("error")) {
    return { tone: "error", text: "Needs attention" };
  }
  const isLimited = cluster.failover_ready.state === "limited";
  /** @type {Record<string, string>} */
  const phases = { paused: "Paused", degraded: "Degraded", ...(isLimited ? {} : { "not-ready": "Cannot fail over" }) };
  if (cluster.phase in phases) {
    return { tone: "warning", text: phases[cluster.phase] };
  }
  const warnings = levels.filter((level) => level === "warning").length;
  if (warnings > 0) {
    return { tone: "warning", text: count(warnings, "warning") };
  }
  return isLimited ? { tone: "warning", text: "Failover limited" } : { tone: "good", text: "Healthy" };
}

/**
 * @param {string} key
 * @param {string} label
 * @param {Tone} tone
 * @param {string} value
 * @param {string | null} reason
 */
function fact(key, label, tone, value, reason) {
  return tag(`div.fact.${tone}`, { id: key },
    h("dt", label), h("dd", h("strong", value), h("span", withCommands(reason || ""))));
}

/** @param {Cluster} cluster */
function writesFact({writes, primary, path, direct_route : direct})
{
    if (!writes || writes.accepted === null) {
        return fact("writes", "Writes", "warning", "Unknown", writes ? writes.reason : null);
    }
    if (writes.accepted && path && path.state in PATH_FAULTS) {
        return fact("writes", "Writes", "error", PATH_FAULTS[path.state].writes, path.reason);
    }
    if (writes.accepted && path && path.state === "unknown") {
        return fact("writes", "Writes", "warning", "Unknown", path.reason);
    }
    if (writes.accepted && direct && !["working", "pending", "untestable"].includes(direct.state)) {
        return fact("writes", "Writes", "warning", "Unknown", `the direct route is ${direct.state}`);
    }
    return writes.accepted ? fact("writes", "Writes", "good", "Accepted", `on primary ${primary}`)
                           : fact("writes", "Writes", "error", "Blocked", writes.reason);
}

/** @param {Cluster} cluster */
function protectionFact({rule, writes, phase, failover_ready : {ready, state}})
{
    // The rule is what pgregent has asked for. Only the primary can say what is in force.
    const acks = writes ? writes.acks : rule && rule.acks;
    if (acks === null) {
        return fact("durability", "Protected", "error", "No", "pgregent sees no working primary");
    }
    if (acks === 0) {
        return fact("durability", "Protected", "error", "No",
                    "commits are asynchronous and can be lost with the primary");
    }
    const waits = rule && acks === rule.acks
                      ? `commits wait for ${rule.method} ${acks} of ${rule.names.join(", ")}`
                      : `commits wait for ${count(acks, "standby")}`;
    if (ready) {
        return phase === "degraded"
                   ? fact("durability", "Protected", "warning", "Not fully", `${waits}, but not as specified`)
                   : fact("durability", "Protected", state === "limited" ? "warning" : "good", "Yes", waits);
    }
    return state === "limited" ? fact("durability", "Protected", "warning", "Not fully",
                                      `${waits}, but a failover may have problems`)
                               : fact("durability", "Protected", "error", "No",
                                      `${waits}, but a failed primary would not be replaced`);
}

/** @param {Cluster} cluster */
function readinessFact({ failover_ready: { ready, reason, state, problem }, problems: listed = [] }) {
    const label = "Can fail over now";
    if (state === "limited") {
        return fact("readiness", label, "warning", "Partly", problem ? problem.message : reason);
    }
    if (ready) {
        return fact("readiness", label, "good", "Yes", reason);
    }
    const hint = problem && !listed.some((it) => it.hint === problem.hint) && problem.hint;
    return fact("readiness", label, "error", "No",
                problem ? [ problem.message, hint ].filter(Boolean).join(". ") : reason);
}

/**
 * The three answers with which `pgregent status` begins. tests/integration/monitoring compares them.
 * @param {Cluster} cluster
 */
export function facts(cluster) {
    return h("dl.facts", writesFact(cluster), protectionFact(cluster), readinessFact(cluster));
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
    consequences.length > 0 && h("div.consequences", h("span.label", "effects"),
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
