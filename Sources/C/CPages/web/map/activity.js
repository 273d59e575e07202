// Knows what is going on right now: handshakes, elections and moving slots. Times are those of `performance.now`.

import { owns, ranges } from "../base/model.js";

/** @typedef {import("../base/model.js").ClusterEvent} ClusterEvent */
/** @typedef {{source: string, target: string, slots: import("../base/model.js").Range[]}} Move */

/** What is over between two refreshes stays this long, so that people can see it. */
const lingerMilliseconds = 4000;
const handshakeMilliseconds = 15_000;

export class Activity {
  constructor() {
    /**
     * Recent events, with the time of their arrival.
     * @type {{event: ClusterEvent, seenAt: number}[]}
     */
    this.recent = [];
  }

  /** @param {ClusterEvent[]} news */
  add(news) {
    const seenAt = performance.now();
    this.recent = [...this.within(handshakeMilliseconds), ...news.map((event) => ({ event, seenAt }))];
  }

  /**
   * The addresses to which a member has sent MEET or PING, and that no member has.
   * @param {import("../base/model.js").Cluster} cluster
   */
  newcomers(cluster) {
    const addresses = new Set(this.events(["meet", "ping"], handshakeMilliseconds).map((event) => event.address ?? ""));
    for (const { address } of [...cluster.nodes, ...this.events(["pong"], handshakeMilliseconds)])
      addresses.delete(address ?? "");
    return [...addresses].slice(0, 8);
  }

  candidates() {
    return new Set(this.events(["election"], lingerMilliseconds).map((event) => event.node));
  }

  /**
   * One move for each pair of nodes. A move is running if it has not failed and its source still has some of its slots.
   * @param {import("../base/model.js").Cluster} cluster
   * @param {ClusterEvent[]} timeline
   * @returns {Move[]}
   */
  moves(cluster, timeline) {
    const latest = (/** @type {ClusterEvent[]} */ events) => [
      ...new Map(events.map((event) => [`${event.node} ${event.other}`, event])).values(),
    ];
    const isRunning = (/** @type {ClusterEvent} */ { kind, node, slots }) => {
      const shard = cluster.shards.find(({ nodes: [primary] }) => primary.id === node && primary.health !== "down");
      return kind === "moving" && shard && ranges(slots ?? "").some(([, last]) => owns(shard, last));
    };
    const returned = (/** @type {ClusterEvent} */ move) =>
      timeline.some(
        (event) =>
          event.kind === "moving" && event.other === move.node && event.node === move.other && event.time > move.time,
      );
    const running = latest(timeline.filter((event) => ["moving", "stayed"].includes(event.kind))).filter(
      (move) => isRunning(move) && !returned(move),
    );
    return latest([...this.events(["moving"], lingerMilliseconds), ...running]).map(({ node, other, slots }) => ({
      source: node,
      target: other ?? "",
      slots: ranges(slots ?? ""),
    }));
  }

  /**
   * @param {string[]} kinds
   * @param {number} milliseconds
   */
  events(kinds, milliseconds) {
    return this.within(milliseconds)
      .map(({ event }) => event)
      .filter((event) => kinds.includes(event.kind));
  }

  /** @param {number} milliseconds */
  within(milliseconds) {
    return this.recent.filter(({ seenAt }) => performance.now() - seenAt < milliseconds);
  }
}
