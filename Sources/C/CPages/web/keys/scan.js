// Finds keys with SCAN, on one primary after the other.

import { ask, run } from "../base/api.js";
import { failureOf, primaries } from "../base/members.js";

/** @typedef {import("../base/api.js").Word} Word */
/** @typedef {{key: Word, type?: string, memoryBytes?: number, seconds?: number, failure?: string}} Found */

const pageSize = 100;
/** A rare pattern would scan the whole cluster, so a page ends after this many calls. */
const greatestCallCount = 50;

export class KeyScan {
  /**
   * @param {import("../base/api.js").Session} session
   * @param {number} database
   * @param {string[]} options of SCAN
   */
  constructor(session, database, options) {
    this.session = session;
    this.database = database;
    this.options = options;
    this.cursor = "0";
    /**
     * Why primaries were skipped.
     * @type {string[]}
     */
    this.failures = [];
    /**
     * The primaries that are left; undefined until they are known.
     * @type {import("../base/members.js").Target[] | undefined}
     */
    this.nodes = undefined;
  }

  get isComplete() {
    return this.nodes?.length === 0;
  }

  /** @returns {Promise<Found[]>} */
  async next() {
    const nodes = (this.nodes = this.nodes ?? (await primaries(this.session)));
    const keys = [];
    for (let calls = 0; nodes.length > 0 && keys.length < pageSize && calls < greatestCallCount; calls++) {
      const command = ["SCAN", this.cursor, "COUNT", calls === 0 ? String(pageSize) : "1000", ...this.options];
      const place = { node: nodes[0].id, database: this.database };
      const [cursor, found] = await ask(command, place).catch((error) => this.skip(nodes[0], error));
      keys.push(...(await described(found, place)));
      this.cursor = cursor;
      if (cursor === "0") nodes.shift();
    }
    return keys;
  }

  /**
   * Ends the scan of a primary that has failed, so that the keys of the others are still found.
   * @param {import("../base/members.js").Target} node
   * @param {Error} error
   */
  skip(node, error) {
    if (!node.id) throw error;
    this.failures.push(failureOf(node, error));
    return ["0", []];
  }
}

/**
 * Adds the facts that the user may read. `failure` says why the memory is unknown.
 * @param {Word[]} keys
 * @param {import("../base/api.js").Place} place
 */
export async function described(keys, place) {
  /** @type {Found[]} */
  const found = [];
  for (let start = 0; start < keys.length; start += pageSize) {
    const part = keys.slice(start, start + pageSize);
    const commands = part.flatMap((key) => [
      ["TYPE", key],
      ["MEMORY", "USAGE", key],
      ["TTL", key],
    ]);
    const { replies } = await run(commands, place).catch(({ message }) => ({
      replies: commands.map(() => /** @type {any} */ ({ error: message })),
    }));
    const facts = replies.map((reply) => (reply?.error ? undefined : (reply ?? undefined)));
    part.forEach((key, index) => {
      const [type, memoryBytes, seconds] = facts.slice(3 * index);
      found.push({ key, type, memoryBytes, seconds, failure: replies[3 * index + 1]?.error });
    });
  }
  return found;
}
