// Computes the rate and the mean delay of the commands that a node has forwarded between two calls of INFO.

import { ask } from "../base/api.js";
import { extended } from "../base/watch.js";

export class GatewaySampler {
  /** @param {import("../base/api.js").Place} place */
  constructor(place) {
    this.place = place;
    /** @type {import("../base/watch.js").Sample[]} */
    this.samples = [];
    /** Whether the node's gateway has had a client. */
    this.isInUse = false;
    /** @type {ReturnType<typeof counters> | undefined} */
    this.counters = undefined;
  }

  /** A node that is down, or whose counters have begun again, leaves a gap in the charts. */
  async sample() {
    const before = this.counters;
    const now = (this.counters = await ask(["INFO", "gateway"], this.place).then(counters, () => undefined));
    if (now && now.clients + now.forwarded > 0) this.isInUse = true;
    if (!before || !now || now.forwarded < before.forwarded) {
      this.samples = extended(this.samples, {});
      return;
    }
    this.samples = extended(this.samples, {
      forwarded: (1000 * (now.forwarded - before.forwarded)) / (now.time - before.time),
      delay: now.timed > before.timed ? (now.delay - before.delay) / (now.timed - before.timed) : undefined,
    });
  }
}

/** @param {string} text The section of INFO, which is empty on Redis and Valkey. */
function counters(text) {
  const number = (/** @type {string} */ name) => Number(text.match(new RegExp(`^gateway_${name}:(.*)`, "m"))?.[1] ?? 0);
  return {
    time: performance.now(),
    clients: number("clients"),
    forwarded: number("forwarded_commands"),
    timed: number("timed_commands"),
    delay: number("delay_usec"),
  };
}
