// Shows the commands that a node forwards for the gateway, and its open transactions across shards.

import { ask, fields } from "../base/api.js";
import { count, duration, microseconds, shortened } from "../base/format.js";
import { extended } from "../base/watch.js";
import { badge, card, code, empty, problem, table } from "../base/widgets.js";

/** @typedef {Record<string, any>} Transaction An element of the reply to CLUSTER TRANSACTIONS. */

const greatestRowCount = 20;
/** A transaction without faults takes milliseconds, and its decision stays for two seconds at most. */
const greatestUsualMilliseconds = 3000;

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
    /** @type {Transaction[] | Error | undefined} Undefined until the node has had a part in a transaction. */
    this.transactions = undefined;
  }

  /** A node that is down, or whose counters have begun again, leaves a gap in the charts. */
  async sample() {
    const before = this.counters;
    const now = (this.counters = await ask(["INFO", "gateway"], this.place).then(counters, () => undefined));
    if (now && now.clients + now.forwarded > 0) this.isInUse = true;
    if (this.transactions || now?.hasTransactions) {
      this.transactions = await ask(["CLUSTER", "TRANSACTIONS"], this.place).then(
        (reply) => reply.map(fields),
        (error) => error,
      );
    }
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

/** @param {Transaction[] | Error} transactions */
export function transactionCard(transactions) {
  const title = "Open transactions";
  if (transactions instanceof Error) return card(title, [], problem(transactions));
  if (transactions.length === 0) return card(title, [], empty("No transaction across shards is open on this node."));
  const oldest = [...transactions].sort((one, other) => other.age - one.age).slice(0, greatestRowCount);
  const rows = oldest.map(({ id, state, age, keys, slots, "waits-for": cause }) => [
    code(id),
    badge(state, age > greatestUsualMilliseconds ? "warn" : ""),
    age < 120_000 ? microseconds(1000 * age) : duration(age / 1000),
    count(keys),
    shortened(slots, 60),
    cause,
  ]);
  return card(
    title,
    [],
    table(["Id", "State", "#Age", "#Keys", "Slots", "Waits for"], rows),
    transactions.length > rows.length && empty(`${count(transactions.length - rows.length)} newer ones are left out.`),
  );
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
    hasTransactions: ["transactions", "reservations", "decisions", "oldest_transaction_ms"].some(number),
  };
}
