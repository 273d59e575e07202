// Keeps the present state of the cluster, its timeline, and the figures of the last minutes.

import { call } from "./api.js";
import { Journal } from "./journal.js";
import { describe } from "./model.js";
import { repeat } from "./repeat.js";
import { standaloneOverview } from "./standalone.js";

/** @typedef {{time: number} & Record<string, number | undefined>} Sample */

export const historyMilliseconds = 300_000;
/** A node that has just joined brings old events. Those that are this much older than the newest are no news. */
const newsMilliseconds = 10_000;
/** A node that hangs leaves the connection open. */
const patienceMilliseconds = 15_000;

export class Watch extends EventTarget {
  /**
   * @param {import("./api.js").Session} session
   * @param {AbortSignal} signal
   */
  constructor(session, signal) {
    super();
    this.session = session;
    this.journal = new Journal();
    /** @type {import("./model.js").Cluster | undefined} */
    this.cluster = undefined;
    /**
     * Why the last refresh has failed.
     * @type {unknown}
     */
    this.failure = undefined;
    /**
     * The events that the last refresh has brought.
     * @type {import("./model.js").ClusterEvent[]}
     */
    this.news = [];
    /**
     * By node id.
     * @type {Map<string, Sample[]>}
     */
    this.history = new Map();
    // Each refresh asks every node about every other, so a large cluster is asked less often.
    const pause = () => (this.failure ? 3000 : Math.max(700, 25 * (this.cluster?.nodes.length ?? 0)));
    repeat(signal, pause, () => this.refresh());
  }

  /**
   * Calls `render` now and after each refresh.
   * @param {AbortSignal} signal
   * @param {() => void} render
   */
  observe(signal, render) {
    this.news = [];
    this.addEventListener("refresh", render, { signal });
    render();
  }

  async refresh() {
    const { isCluster, address } = this.session;
    const patience = new AbortController();
    setTimeout(() => patience.abort(), patienceMilliseconds);
    try {
      const overview = await (isCluster
        ? call("overview", { cursors: this.journal.cursors }, patience.signal)
        : standaloneOverview(address));
      const events = this.journal.add(overview);
      const newest = this.journal.entries[this.journal.entries.length - 1]?.time ?? 0;
      this.news = this.cluster ? events.filter((event) => event.time > newest - newsMilliseconds) : [];
      this.cluster = describe(overview, this.journal.successors);
      this.failure = undefined;
      for (const shard of this.cluster.shards) for (const node of shard.nodes) this.sample(node, shard);
    } catch (error) {
      [this.failure, this.news] = [error, []];
    }
    this.dispatchEvent(new Event("refresh"));
  }

  /**
   * @param {import("./model.js").Member} node
   * @param {import("./model.js").Shard} shard
   */
  sample(node, shard) {
    const samples = this.history.get(node.id) ?? [];
    const previous = samples[samples.length - 1];
    const [hits, misses] = [node.hits - (previous?.hits ?? NaN), node.misses - (previous?.misses ?? NaN)];
    // The rate of a replica includes the commands of its primary. Its clients only read, and reads are counted apart.
    if (node.role === "replica") {
      const reads = (1000 * (hits + misses)) / (Date.now() - (previous?.time ?? NaN));
      node.commandsPerSecond = Math.min(node.commandsPerSecond, reads > 0 ? reads : 0);
    }
    const lags = (node === shard.nodes[0] ? shard.nodes : [node]).flatMap((member) => member.lagBytes ?? []);
    const figures =
      node.health === "down"
        ? {}
        : {
            commands: node.commandsPerSecond,
            memory: node.memoryBytes,
            clients: node.clients,
            hits: node.hits,
            misses: node.misses,
            hitRate: hits >= 0 && misses >= 0 && hits + misses > 0 ? (100 * hits) / (hits + misses) : undefined,
            lag: lags.length > 0 ? Math.max(...lags) : undefined,
          };
    this.history.set(node.id, extended(samples, figures));
  }
}

/**
 * Adds a sample, and drops the old ones.
 * @param {Sample[]} samples
 * @param {Record<string, number | undefined>} figures
 */
export function extended(samples, figures) {
  const time = Date.now();
  return [...samples.filter((sample) => sample.time > time - historyMilliseconds), { ...figures, time }];
}
