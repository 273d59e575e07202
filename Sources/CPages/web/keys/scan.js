// Finds keys with SCAN, on one primary after the other.

import { ask } from "../base/api.js";

/** @typedef {import("../base/api.js").Word} Word */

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
     * The ids of the primaries that are left; undefined until they are known.
     * @type {(string | undefined)[] | undefined}
     */
    this.nodes = isCluster ? undefined : [undefined];
  }

  get isComplete() {
    return this.nodes?.length === 0;
  }

  /** @returns {Promise<Word[]>} */
  async next() {
    const nodes = (this.nodes = this.nodes ?? (await primaries()));
    const keys = [];
    for (let calls = 0; nodes.length > 0 && keys.length < pageSize && calls < greatestCallCount; calls++) {
      const command = ["SCAN", this.cursor, "COUNT", calls === 0 ? String(pageSize) : "1000", ...this.options];
      const [cursor, found] = await ask(command, { node: nodes[0], database: this.database });
      keys.push(...found);
      this.cursor = cursor;
      if (cursor === "0") nodes.shift();
    }
    return keys;
  }
}

/** @returns {Promise<string[]>} */
async function primaries() {
  /** @type {[number, number, [string, number, string]][]} */
  const ranges = await ask(["CLUSTER", "SLOTS"]);
  return [...new Set(ranges.map(([, , [, , id]]) => id))];
}
