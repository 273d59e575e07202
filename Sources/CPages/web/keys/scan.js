// Finds keys with SCAN, on one primary after the other.

import { ask, primaries, run, Silence } from "../base/api.js";

/** @typedef {import("../base/api.js").Word} Word */
/** @typedef {{key: Word, type?: string, memoryBytes?: number, seconds?: number}} Found */

const pageSize = 100;
/** A rare pattern would scan the whole cluster, so a page ends after this many calls. */
const greatestCallCount = 50;

export class KeyScan {
  /**
   * @param {boolean} isCluster
   * @param {number} database
   * @param {string[]} options of SCAN
   */
  constructor(isCluster, database, options) {
    this.database = database;
    this.options = options;
    this.cursor = "0";
    /**
     * Why primaries were skipped.
     * @type {string[]}
     */
    this.failures = [];
    /**
     * The ids of the primaries that are left; undefined until they are known.
     * @type {(string | undefined)[] | undefined}
     */
    this.nodes = isCluster ? undefined : [undefined];
  }

  get isComplete() {
    return this.nodes?.length === 0;
  }

  /** @returns {Promise<Found[]>} */
  async next() {
    const nodes = (this.nodes = this.nodes ?? (await primaries()));
    const keys = [];
    for (let calls = 0; nodes.length > 0 && keys.length < pageSize && calls < greatestCallCount; calls++) {
      const command = ["SCAN", this.cursor, "COUNT", calls === 0 ? String(pageSize) : "1000", ...this.options];
      const place = { node: nodes[0], database: this.database };
      const [cursor, found] = await ask(command, place).catch((error) => this.skip(place.node, error));
      keys.push(...(await described(found, place)));
      this.cursor = cursor;
      if (cursor === "0") nodes.shift();
    }
    return keys;
  }

  /**
   * Ends the scan of a primary that has failed, so that the keys of the others are still found.
   * @param {string | undefined} node
   * @param {Error} error
   */
  skip(node, error) {
    if (!node || error instanceof Silence) throw error;
    this.failures.push(error.message);
    return ["0", []];
  }
}

/**
 * Adds the facts that the user may read.
 * @param {Word[]} keys
 * @param {import("../base/api.js").Place} place
 */
async function described(keys, place) {
  /** @type {Found[]} */
  const found = [];
  for (let start = 0; start < keys.length; start += pageSize) {
    const part = keys.slice(start, start + pageSize);
    const commands = part.flatMap((key) => [
      ["TYPE", key],
      ["MEMORY", "USAGE", key],
      ["TTL", key],
    ]);
    const { replies } = await run(commands, place).catch(() => ({ replies: [] }));
    const facts = replies.map((reply) => (reply?.error ? undefined : (reply ?? undefined)));
    part.forEach((key, index) => {
      const [type, memoryBytes, seconds] = facts.slice(3 * index);
      found.push({ key, type, memoryBytes, seconds });
    });
  }
  return found;
}
