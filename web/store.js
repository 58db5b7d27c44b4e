// What the page knows, and how old that is.
import { ApiError, clusterPath, followEvents, get } from "./api.js";

const POLL_MS = 1000;
// It spans two refreshes and a poll. While a host is silent, each refresh waits 1.5 s for its measurements.
const STALE_AFTER_MS = 6000;

export const store = {
  /** @type {Caller | null} */
  caller: null,
  /** @type {Cluster[] | null} */
  clusters: null,
  /** @type {Details | null} */
  details: null,
  /** @type {ApiError | null} Why the last refresh failed. */
  error: null,
  /** When the last successful refresh began. */
  updatedAt: 0,
};

let isRefreshing = false;
let isRefreshWanted = false;
/** @type {() => void} */
let onChange = () => undefined;

/**
 * The cluster that the address names, or the only one.
 * @param {Cluster[] | null} clusters
 */
export function selectedCluster(clusters = store.clusters) {
  if (location.hash === "" && clusters && clusters.length === 1) {
    return clusters[0];
  }
  return (clusters || []).find((cluster) => location.hash === `#/${cluster.cluster}`);
}

export function isStale() {
  return store.error !== null || Math.abs(Date.now() - store.updatedAt) > STALE_AFTER_MS;
}

/**
 * @param {string} cluster
 * @returns {Promise<Details>}
 */
async function loadDetails(cluster) {
  const [history, explanation, notices] = await Promise.all(
    ["history", "explain", "events"].map((part) => get(`${clusterPath(cluster)}/${part}`)));
  return { cluster, history, explanation, notices };
}

/** @returns {Promise<Caller | null>} Null from release 0.1.0, which leaves the page read-only. */
function loadCaller() {
  return get("/v1/whoami").catch((error) => (error.status === 404 ? null : Promise.reject(error)));
}

/** @returns {Promise<Cluster[]>} An earlier release knows no argument here. */
function loadClusters() {
  return get("/v1/clusters?fresh=true")
    .catch((error) => (error.status === 400 ? get("/v1/clusters") : Promise.reject(error)));
}

async function load() {
  const began = Date.now();
  try {
    const caller = store.caller || await loadCaller();
    const clusters = await loadClusters();
    const selected = selectedCluster(clusters);
    const details = selected ? await loadDetails(selected.cluster) : null;
    Object.assign(store, { caller, clusters, details, error: null, updatedAt: began });
  } catch (error) {
    Object.assign(store, { error: error instanceof ApiError ? error : new ApiError(0, String(error), null) });
  }
}

/** One at a time, so that an old answer never replaces a newer one. */
export async function refresh() {
  isRefreshWanted = true;
  if (isRefreshing) {
    return;
  }
  isRefreshing = true;
  try {
    while (isRefreshWanted) {
      isRefreshWanted = false;
      await load();
      onChange();
    }
  } finally {
    isRefreshing = false;
  }
}

/** @param {() => void} listener Also called each second, since data grows stale without any answer. */
export function startPolling(listener) {
  onChange = listener;
  setInterval(() => {
    if (!isRefreshing) {
      refresh();
    }
    onChange();
  }, POLL_MS);
  document.addEventListener("visibilitychange", refresh);
  followEvents(refresh);
  refresh();
}
