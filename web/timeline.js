// Each failover and switchover as its phases, with the evidence that each phase left.
import { discardedBadge, discardedWrites } from "./discarded.js";
import { h, tag } from "./dom.js";
import { duration, recoveryTitle, time } from "./format.js";
import { badge, bar, healthBadge, note, panel, table, withCommands } from "./widgets.js";

const STEPS = ["begun", "revoked", "chosen", "promoting", "promoted", "committed", "closed"];

/** @param {Recovery} it */
function frozenPositions(it) {
  return it.positions.length > 0 && table(["Frozen", "End of WAL", "Timeline"], it.positions.map((position) => [
    [position.node, " ", position.node === it.new_primary && badge("notice", "chosen")],
    h("span.lsn", position.lsn || "unknown"), position.timeline || "unknown"]));
}

/** @param {Recovery} it */
function redirections(it) {
  const runs = it.hooks.filter((run) => run.event === "switch");
  return runs.length === 0
             ? "no switch hook is on record"
             : runs.map((run) => [run.unconfirmed ? badge("muted", `${run.name}: unconfirmed`)
                                                  : badge(run.state === "done" ? "good" : "error",
                                                          `${run.name}: ${run.state}`),
                                  " "]);
}

/** @param {Recovery} it */
function mayHaveLost(it) {
  return it.accept_loss || it.asynchronous === true || it.loss !== null;
}

/**
 * The phase at index i leads from STEPS[i] to STEPS[i + 1]. The names are those of the metrics.
 * @type {{name: string, result: (it: Recovery) => Child}[]}
 */
const PHASES = [
    {name : "Freeze", result : (it) => [it.arithmetic && h("p", it.arithmetic), frozenPositions(it)]},
    {
        name : "Choose",
        result : (it) =>
            `${it.new_primary} ${mayHaveLost(it) ? "was chosen" : "has every acknowledged commit"}`,
    },
    {name : "Prepare", result : (it) => `${it.new_primary} has its synchronous_standby_names`},
    {
        name : "Promote",
        result : (it) =>
            (it.rolled_back || !it.switch_lsn || it.restart
                 ? `${it.new_primary} runs as the primary on timeline ${it.timeline}`
                 : [ `${it.new_primary} began timeline ${it.timeline} at `, h("span.lsn", it.switch_lsn) ]),
    },
    {name : "Reattach", result : (it) => `${it.new_primary} accepts commits`},
    {name : "Redirect", result : redirections},
];

/** @param {Recovery} it */
function verdict(it) {
    if (it.restore) {
        return badge("warning", "commits after the target discarded");
    }
  if (it.accept_loss) {
    return badge("error", "data loss accepted");
  }
  if (STEPS.indexOf(it.step) < STEPS.indexOf("committed")) {
    return badge("warning", "not finished");
  }
  if (it.doubt && !mayHaveLost(it)) {
    return badge("warning", it.doubt === "restored_primary" ? "restored primary: commits may be lost"
                                                             : "cancelled commits may be lost");
  }
  return mayHaveLost(it)
    ? badge("warning", "asynchronous: commits may be lost")
    : badge("good", "no acknowledged commit lost");
}

/**
 * @param {Recovery} it
 * @param {string} step
 */
function reachedAfter(it, step) {
  const found = it.steps.find((each) => each.step === step);
  return found ? found.after_ms : null;
}

/**
 * @param {Recovery} it
 * @param {number} i
 * @param {string | null} waitingFor
 */
function phase(it, i, waitingFor) {
  const { name, result } = PHASES[i];
  const current = STEPS.indexOf(it.step);
  if (i > current) {
    return h("li.ahead", h("span.name", name));
  }
  if (i === current) {
    return h("li.current", h("span.name", name), h("span.took", it.over ? "unfinished" : "waiting"),
      h("div.result", h("p", withCommands(it.unfinished || (!it.over && waitingFor) || "")),
        i === 0 && frozenPositions(it)));
  }
  const [from, until] = [reachedAfter(it, STEPS[i]), reachedAfter(it, STEPS[i + 1])];
  if (from === null || until === null) {
    return h("li.ahead", h("span.name", name), h("span.took", "skipped"));
  }
  const total = Math.max(1, ...it.steps.map((step) => step.after_ms));
  const took = Math.max(until - from, 0);
  return h("li.done", h("span.name", name), h("span.took", duration(took)),
    bar(from / total, took / total), h("div.result", result(it)));
}

/** @param {Recovery} it */
function cause(it) {
  return h("li.done", h("span.name", "Cause"), h("div.result", h("p", it.cause),
    it.kind === "failover" && it.evidence.map((witness) =>
      h("p.note", `${witness.controller || "a former controller"} `,
        healthBadge(witness.health), " ", witness.message)),
    it.again && h("p", `${it.rolled_back ? "Rolled back" : `Attempt ${it.attempts}`}: ${it.again}`),
    it.loss && h("p", h("strong", "Possible loss: "), it.loss)));
}

/**
 * As in `pgregent history`.
 * @param {Recovery} it
 * @param {number} took From its beginning, which leaves out the detection of a failure.
 */
function outage({writes_stopped_ms : stopped}, took)
{
    return typeof stopped === "number" ? `at most ${(Math.ceil(stopped / 100) / 10).toFixed(1)}\u00a0s`
                                       : `at least ${(Math.floor(took / 100) / 10).toFixed(1)}\u00a0s`;
}

/**
 * @param {Recovery} it
 * @param {boolean} isOpen
 * @param {string | null} waitingFor
 */
function recovery(it, isOpen, waitingFor) {
  const took = reachedAfter(it, "committed");
  const nodes = it.restart || it.rolled_back ? it.old_primary : `${it.old_primary} → ${it.new_primary || "?"}`;
  return tag("details.recovery", {"data-key" : it.id, open : isOpen},
             h("summary", h("strong", `${recoveryTitle(it)} ${it.id}: ${nodes}`), " ", verdict(it), " ",
               it.rolled_back && badge("warning", "rolled back"), " ", discardedBadge(it), " ",
               h("span.note", it.steps.length > 0 && time(it.steps[0].time),
                 took !== null && ` · writes stopped for ${outage(it, took)}`)),
             h("ol.phases", cause(it), PHASES.map((_, i) => phase(it, i, waitingFor)), discardedWrites(it)));
}

/** @param {Details} details */
export function timeline({ history, explanation }) {
  const waitingFor = explanation.problem ? explanation.problem.message : explanation.reason;
  return panel("history", "Failovers and switchovers", history.length === 0
    ? note("There has been none.")
    : [...history].reverse().map((it, i) => recovery(it, i === 0, waitingFor)));
}
