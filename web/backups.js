// To which times the cluster can be restored, and the restore that is under way.
import { h } from "./dom.js";
import { time } from "./format.js";
import { badge, bar, note, panel, withCommands } from "./widgets.js";

/** @type {Record<string, string>} The states in which the cluster does not serve. */
const REPLACING = {
  stopping: "stopping the cluster",
  installing: "replacing the data",
  promoting: "promoting",
  undoing: "starting the old cluster again",
};

/** @param {Cluster} cluster */
export function isBeingRestored({ restore: it }) {
  return Boolean(it && it.state in REPLACING);
}

/** @param {[string, string | null][]} rows */
function times(rows) {
  return h("dl.times", rows.map(([label, iso]) => iso && [h("dt", label), h("dd", time(iso))]));
}

/** @param {Progress} it */
function progress({ phase, percent }) {
  return phase && [note(percent ? `${phase}, ${percent}%` : phase), percent !== null && bar(0, percent / 100)];
}

/**
 * The same verdict as in cli/backups.c.
 * @param {Backups} it
 */
function span({ last, proven, ...it }) {
  if (last.survey && last.survey.problem) {
    return h("p", badge("error", "not restorable now"), " the repository cannot be read");
  }
  if (!it.restorable_from) {
    return h("p", badge("error", "not restorable"), " there is no usable backup");
  }
  const hasFailed = last.proof && last.proof.problem;
  return [
    h("p", hasFailed ? badge("error", "the last test restore failed")
      : badge(proven ? "good" : "notice", proven ? "restorable, proven" : "restorable, not proven yet")),
    times([["From", it.restorable_from], ["To", it.restorable_until],
      ["Proven at", proven && !hasFailed ? proven.time : null], ["Newest backup", it.newest_backup]])];
}

/** @param {Cluster} cluster */
export function backups({ backups: it }) {
  if (!it) {
    return panel("backups", "Backups", it === undefined ? note("Not reported.")
      : h("p.note", withCommands('pgregent takes none. See "pgregent backup setup --help".')));
  }
  const tasks = it.tasks || [it.running];
  return panel("backups", "Backups", span(it),
    tasks.map((running) => running && running.task !== "survey" &&
      [h("p", `A ${running.task === "proof" ? "test restore" : "backup"} is running on ${running.node}.`),
        progress(running)]),
    note(`${it.location}, keeps ${it.retention}`));
}

/** @param {Restore} it */
function restoreState(it) {
  if (it.state === "failed") {
    return badge("error", "failed");
  }
  if (it.state === "ready" && !it.confirmed) {
    return it.beside ? badge("good", "ready") : badge("warning", "waits for confirmation");
  }
  return badge(it.beside ? "notice" : "warning", REPLACING[it.state] || "making a copy");
}

/**
 * The problems above it name the next command.
 * @param {Cluster} cluster
 */
export function restore({ restore: it }) {
    return it && it.state !== "finished" &&
           panel("restore", it.beside ? "Copy of the past" : "Restore",
                 h("p", h("strong", `To ${it.target}, on ${it.node}`), " ", restoreState(it)), progress(it),
                 it.waits_for && note(it.waits_for), it.problem && h("p", it.problem.message),
                 it.last_commit && note(`Its last commit is from ${it.last_commit}.`),
                 it.port !== null && h("p", `To query it as postgres, run on ${it.node}: `,
                                       h("code", `psql -h ${it.socket_dir} -p ${it.port}`)),
                 note(`From the backup ${it.backup}. Started by ${it.operator} at ${time(it.time)}.`));
}
