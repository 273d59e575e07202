// Decides how a command reaches the whole cluster. The tables follow the tips of COMMAND INFO, which a user may lack
// the right to read.

import { ask, run } from "../base/api.js";
import { counted, text } from "../base/format.js";
import { members, onEach, primaries } from "../base/members.js";

/** @typedef {import("../base/api.js").Word} Word */
/** @typedef {(replies: any[]) => any} Merge */
/** @typedef {{source: string, reply: any, failures?: string[]}} Outcome The reply is undefined if all have failed. */

/** The groups of nodes on which a command can run, by their label. */
export const groups = new Map([
  ["all primaries", primaries],
  ["all nodes", members],
]);

/** @type {Merge} */
const sum = (replies) => replies.reduce((total, reply) => total + reply, 0);
/** @type {Merge} */
const joined = (replies) => replies.flat();
/** @type {Merge} */
const anyKey = (replies) => {
  const keys = replies.filter((key) => key !== null);
  return keys[Math.floor(Math.random() * keys.length)] ?? null;
};

/**
 * Without a merge, the page shows the reply of each node.
 * @type {[RegExp, string, Merge?][]}
 */
const routes = [
  [/^dbsize /, "all primaries", sum],
  [/^keys /, "all primaries", joined],
  [/^randomkey /, "all primaries", anyKey],
  [/^(flushall|flushdb|info|save|bgsave|bgrewriteaof|lastsave) /, "all primaries"],
  [/^(function (load|delete|flush|restore|stats|kill)|memory (stats|doctor)|script (exists|kill)) /, "all primaries"],
  [/^(slowlog|commandlog) len /, "all nodes", sum],
  [/^(slowlog|commandlog|latency|hotkeys|pubsub|config) (?!help )/, "all nodes"],
  [/^(acl ((set|del)(user|role)|save|load|log)|script (load|flush)|client list|memory purge) /, "all nodes"],
];

/**
 * The commands that can run key by key, with the number of words for each key.
 * @type {Map<string, [number, Merge]>}
 */
const splits = new Map([
  ["mget", [1, joined]],
  ["mset", [2, () => "OK"]],
  ["del", [1, sum]],
  ["unlink", [1, sum]],
  ["exists", [1, sum]],
  ["touch", [1, sum]],
]);

/**
 * The group is undefined for a command that one node can answer.
 * @param {Word[]} words
 */
export function route(words) {
  const line = `${words.slice(0, 2).map(text).join(" ")} `.toLowerCase();
  const [, group, merge] = routes.find(([pattern]) => pattern.test(line)) ?? [];
  return { group, merge };
}

/**
 * @param {Word[]} words
 * @param {number} database
 * @param {import("../base/members.js").Target[]} targets
 * @param {Merge} merge
 * @returns {Promise<Outcome>}
 */
export async function runMerged(words, database, targets, merge) {
  const { results, failures } = await onEach(targets, ({ id }) => ask(words, { node: id, database }));
  const source = (failures.length > 0 ? `${results.length} of ` : "") + counted(targets.length, "node");
  return { source, reply: results.length > 0 ? merge(results) : undefined, failures };
}

/**
 * Runs a command on the owner of its keys, or key by key if they have different slots.
 * @param {Word[]} words
 * @param {number} database
 * @returns {Promise<Outcome>}
 */
export async function runByKeys([first, ...rest], database) {
  const name = text(first).toLowerCase();
  const { address, replies } = await run([[name === "scan" ? "CLUSTERSCAN" : first, ...rest]], { database });
  const [step = 1, merge] = splits.get(name) ?? [];
  if (!merge || rest.length % step || !replies[0]?.error?.startsWith("CROSSSLOT")) {
    return { source: name === "scan" ? `CLUSTERSCAN on ${address}` : address, reply: replies[0] };
  }
  const parts = [];
  for (let start = 0; start < rest.length; start += step) {
    const part = ask([first, ...rest.slice(start, start + step)], { database }).catch(({ message }) => {
      throw new Error(`The command has run for ${counted(start / step, "key")}, and failed at the next: ${message}`);
    });
    parts.push(await part);
  }
  return { source: "key by key, not atomic", reply: merge(parts) };
}

/**
 * Gives a change of a setting or a user to the cluster, so that it lasts and reaches new nodes.
 * Returns undefined if the command must run on each node instead.
 * @param {Word[]} words
 * @returns {Promise<Outcome | undefined>}
 */
export async function runShared(words) {
  if (!/^(config set|acl (set|del)(user|role))$/i.test(words.slice(0, 2).map(text).join(" "))) return undefined;
  const { replies } = await run([["CLUSTER", "EVERYWHERE", ...words]]);
  return replies[0]?.error ? undefined : { source: "all present and future nodes", reply: replies[0] };
}

/**
 * Throws if the command would write the ports and the folder of one node into the file of all.
 * @param {Word[]} words
 */
export async function requireOwnFile(words) {
  if (words.map(text).join(" ").toLowerCase() !== "config rewrite") return;
  if (!text(await ask(["CLUSTER", "INFO"])).includes("cluster_shared_config_file:1")) return;
  throw new Error("All nodes share their file, so nothing was written. Changes on all nodes last without a rewrite.");
}
