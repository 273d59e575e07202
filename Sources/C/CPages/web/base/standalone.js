// Describes a server without cluster mode as a cluster of one node, so that all pages can show it.

import { ask } from "./api.js";

/**
 * @param {string} address
 * @returns {Promise<import("./model.js").Overview>}
 */
export async function standaloneOverview(address) {
  /** @type {string} */
  const text = await ask(["INFO"]);
  const field = (/** @type {string} */ name) => text.match(new RegExp(`^${name}:(.*)`, "m"))?.[1] ?? "";
  const number = (/** @type {string} */ name) => Number(field(name));
  const all = (/** @type {RegExp} */ pattern) => [...text.matchAll(pattern)].map((match) => Number(match[1]));
  const keys = all(/^db\d+:keys=(\d+)/gm).reduce((sum, count) => sum + count, 0);
  const offsets = all(/^slave\d+:.*offset=(\d+)/gm);
  const node = {
    id: "",
    address,
    role: field("role") === "master" ? "primary" : "replica",
    health: number("loading") ? "loading" : field("master_link_status") === "down" ? "unlinked" : "ok",
    zone: field("availability_zone"),
    product: `Apus ${field("apus_version")}`,
    keys,
    memoryBytes: number("used_memory"),
    commandsPerSecond: number("instantaneous_ops_per_sec"),
    clients: number("connected_clients"),
    lagBytes: offsets.length > 0 ? Math.max(0, number("master_repl_offset") - Math.min(...offsets)) : undefined,
  };
  const counts = { hits: number("keyspace_hits"), misses: number("keyspace_misses") };
  const details = {
    run: field("run_id"),
    hostname: "",
    isSuspected: false,
    hasFailed: false,
    brokenLinks: [],
    events: [],
  };
  return {
    status: { state: "ok", coveredSlots: 0, keys, findings: [], shards: [{ slotCount: 0, slots: [], nodes: [node] }] },
    members: { "": { ...details, ...counts } },
  };
}
