// Joins the events of all nodes into one timeline, in which each thing that has happened stands once.

import { ranges, size } from "./model.js";
import { counted } from "./format.js";

/** @typedef {import("./model.js").ClusterEvent} ClusterEvent */
/** @typedef {ClusterEvent & {key: string, witnesses: Set<string>, lastTime: number}} Entry */

const capacity = 200;
/** Reports of the same thing within this time are one entry. */
const mergingMilliseconds = 10_000;
/** These kinds are seen by many nodes. */
const witnessed = ["joined", "removed", "suspected", "failed", "recovered", "up", "down"];

/** @type {Record<string, string>} */
export const tones = {
  failed: "bad",
  down: "bad",
  stayed: "bad",
  suspected: "warn",
  election: "warn",
  vote: "warn",
  promoted: "good",
  recovered: "good",
  up: "good",
  joined: "good",
  moved: "good",
};

export class Journal {
  constructor() {
    /**
     * Oldest first.
     * @type {Entry[]}
     */
    this.entries = [];
    /**
     * The last id of each run of a node.
     * @type {Record<string, number>}
     */
    this.cursors = {};
    /**
     * The replica that has replaced each primary.
     * @type {Map<string, string>}
     */
    this.successors = new Map();
    /**
     * The address of each node that is or was a member.
     * @type {Map<string, string>}
     */
    this.addresses = new Map();
  }

  /**
   * Returns the new events, oldest first.
   * @param {import("./model.js").Overview} overview
   */
  add({ status, members }) {
    const reports = Object.entries(members).flatMap(([witness, { run, events }]) => {
      if (events.length > 0) this.cursors[run] = events[events.length - 1].id;
      return events.map((event) => ({ event, witness }));
    });
    reports.sort((one, other) => one.event.time - other.event.time);
    for (const { event, witness } of reports) this.merge(event, witness);
    for (const node of status.shards.flatMap((shard) => shard.nodes)) this.addresses.set(node.id, node.address);
    this.entries = this.entries.sort((one, other) => one.time - other.time).slice(-capacity);
    return reports.map((report) => report.event);
  }

  /**
   * @param {ClusterEvent} event
   * @param {string} witness
   */
  merge(event, witness) {
    const { kind, node, other, address, text, time } = event;
    if (address && ["pong", "joined", "removed"].includes(kind)) this.addresses.set(node, address);
    if (kind === "promoted" && other) this.successors.set(other, node).delete(node);
    if (kind === "following") this.successors.delete(node);
    const subject = ["up", "down"].includes(kind) ? "" : node;
    const key = (witnessed.includes(kind) ? [kind, subject] : [kind, node, other, address, text]).join();
    const earlier = this.entries.find((entry) => entry.key === key && time - entry.lastTime < mergingMilliseconds);
    if (!earlier) {
      this.entries.push({ ...event, key, witnesses: new Set([witness]), lastTime: time });
      return;
    }
    earlier.witnesses.add(witness);
    earlier.lastTime = time;
    if (event.slots) earlier.slots = union(`${earlier.slots} ${event.slots}`);
  }

  /** @param {string} id */
  name(id = "") {
    return this.addresses.get(id) ?? id.slice(0, 8);
  }

  /** @param {Entry} entry */
  sentence({ kind, node, other, address, slots, text }) {
    const [subject, object] = [this.name(node), this.name(other)];
    const moved = counted(size(ranges(slots ?? "")), "slot");
    const sentences = {
      meet: `${subject} sent MEET to ${address}`,
      ping: `${subject} sent PING to ${address}`,
      pong: `${subject} answered ${object} with PONG`,
      joined: `${subject} became a member`,
      removed: `${subject} was removed`,
      suspected: `${subject} is suspected (PFAIL)`,
      failed: `${subject} was declared dead (FAIL)`,
      recovered: `${subject} answers again`,
      election: `${subject} asked for votes to replace ${object}`,
      vote: `${subject} voted for ${object}`,
      promoted: `${subject} took over from ${object}`,
      following: `${subject} became a replica of ${object}`,
      moving: `${subject} began to move ${moved} to ${object}`,
      moved: `${moved} moved from ${subject} to ${object}`,
      stayed: `${moved} stayed on ${subject}. ${text ?? ""}`,
      up: "The cluster is up",
      down: "The cluster is down",
    };
    return new Map(Object.entries(sentences)).get(kind) ?? text ?? kind;
  }
}

/**
 * Joins ranges of slots that overlap or touch.
 * @param {string} text
 */
function union(text) {
  /** @type {import("./model.js").Range[]} */
  const joined = [];
  for (const [first, last] of ranges(text).sort((one, other) => one[0] - other[0])) {
    const previous = joined[joined.length - 1];
    if (previous && first <= previous[1] + 1) previous[1] = Math.max(previous[1], last);
    else joined.push([first, last]);
  }
  return joined.map((range) => range.join("-")).join(" ");
}
