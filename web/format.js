// Numbers and times as text.

/** @param {number} size */
export function bytes(size) {
  const units = ["B", "kB", "MB", "GB", "TB"];
  const power = Math.min(Math.floor(Math.log2(Math.max(size, 1)) / 10), units.length - 1);
  const value = size / 1024 ** power;
  return `${value.toFixed(power > 0 && value < 10 ? 1 : 0)} ${units[power]}`;
}

/** @param {number} ms The unit stays on the line of its number. */
export function duration(ms) {
  if (ms < 1000) {
    return `${Math.round(ms)}\u00a0ms`;
  }
  if (ms < 100e3) {
    return `${(ms / 1000).toFixed(ms < 10e3 ? 1 : 0)}\u00a0s`;
  }
  return ms < 6000e3 ? `${Math.round(ms / 60e3)}\u00a0min` : `${(ms / 3600e3).toFixed(1)}\u00a0h`;
}

/**
 * In UTC, like the controllers' logs and messages.
 * @param {string | null} iso
 */
export function time(iso) {
  return iso ? `${iso.slice(0, 10)} ${iso.slice(11, 19)} UTC` : "";
}

/**
 * @param {number} n
 * @param {string} noun
 */
export function count(n, noun) {
  return `${n} ${noun}${n === 1 ? "" : "s"}`;
}

/** @param {{kind: string, restart?: boolean, restore?: boolean}} recovery */
export function recoveryTitle(recovery) {
  if (recovery.restart) {
    return "Restart";
  }
  if (recovery.restore) {
      return "Restore";
  }
  return recovery.kind === "failover" ? "Failover" : "Switchover";
}
