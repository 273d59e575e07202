// Computes percentiles of the time that clients wait, and of the commands that have run since the last sample.

import { ask, fields, pairs } from "../base/api.js";
import { extended } from "../base/watch.js";

export class LatencySampler {
  /** @param {import("../base/api.js").Place} place */
  constructor(place) {
    this.place = place;
    /** @type {import("../base/watch.js").Sample[]} */
    this.samples = [];
    /** @type {import("../base/watch.js").Sample[]} */
    this.requestSamples = [];
    /**
     * The calls of all commands, by the upper bound of their time in microseconds.
     * @type {Map<number, number> | undefined}
     */
    this.counts = undefined;
  }

  /** A user without the right, or a node that is down, leaves a gap in the chart. */
  async sample() {
    const before = this.counts;
    this.counts = await ask(["LATENCY", "HISTOGRAM"], this.place).then(buckets, () => undefined);
    /** @type {[number, number][]} */
    const added = [...(before && this.counts ? this.counts : [])].map(([bound, calls]) => [
      bound,
      calls - (before?.get(bound) ?? 0),
    ]);
    this.samples = extended(this.samples, percentiles(added));
    /** @type {any[][]} */
    const rows = await ask(["LATENCY", "REQUESTS"], this.place).catch(() => []);
    const ofClients = rows.filter((row) => fields(row).port !== "forwarded").flatMap((row) => ["", row]);
    this.requestSamples = extended(this.requestSamples, percentiles([...buckets(ofClients)]));
  }
}

/** @param {[bound: number, calls: number][]} counts */
function percentiles(counts) {
  const used = counts.filter(([, calls]) => calls > 0).sort((one, other) => one[0] - other[0]);
  const total = used.reduce((sum, [, calls]) => sum + calls, 0);
  const percentile = (/** @type {number} */ share) => {
    let calls = 0;
    return used.find((bucket) => (calls += bucket[1]) >= share * total)?.[0];
  };
  return { p50: percentile(0.5), p99: percentile(0.99) };
}

/** @param {any[]} reply */
function buckets(reply) {
  const counts = new Map();
  for (const [, command] of pairs(reply)) {
    let below = 0;
    for (const [bound, upToBound] of pairs(fields(command).histogram_usec)) {
      counts.set(bound, (counts.get(bound) ?? 0) + upToBound - below);
      below = upToBound;
    }
  }
  return counts;
}
