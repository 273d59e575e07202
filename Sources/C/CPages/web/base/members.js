// Asks several nodes, and names each one that fails.

import { ask, Silence } from "./api.js";

/** @typedef {{id?: string, address: string}} Target Without an id, it is the node of the console. */

/** The HTTP port limits the requests of one browser, and the other parts of a page need some of them. */
const parallelCount = 4;

/**
 * Returns the nodes that own slots, including dead ones.
 * @param {import("./api.js").Session} session
 * @returns {Promise<Target[]>}
 */
export async function primaries({ isCluster, address }) {
  if (!isCluster) return [{ address }];
  /** @type {[number, number, [string | null, number, string]][]} */
  const ranges = await ask(["CLUSTER", "SLOTS"]);
  if (ranges.length === 0) throw new Error("No node owns slots.");
  const addresses = new Map(ranges.map(([, , [host, port, id]]) => [id, `${host ?? ""}:${port}`]));
  return [...addresses].map(([id, address]) => ({ id, address }));
}

/**
 * Returns all members, including dead ones. The node of the console is last, because a change of its users can end
 * the session.
 * @param {import("./api.js").Session} session
 * @returns {Promise<Target[]>}
 */
export async function members({ isCluster, address }) {
  if (!isCluster) return [{ address }];
  const lines = String(await ask(["CLUSTER", "NODES"])).trim().split("\n");
  const others = lines.map((line) => line.split(" ")).filter(([, , flags]) => !/myself|handshake/.test(flags));
  return [...others.map(([id, endpoint]) => ({ id, address: endpoint.split("@")[0] })), { address }];
}

/**
 * Returns the results in the order of the targets, and a sentence for each target whose work has thrown.
 * @template Result
 * @param {Target[]} targets
 * @param {(target: Target) => Promise<Result>} work
 */
export async function onEach(targets, work) {
  const [results, failures] = [/** @type {Result[]} */ ([]), /** @type {string[]} */ ([])];
  const queue = targets.entries();
  const drain = async () => {
    for (const [index, target] of queue) {
      await work(target).then(
        (result) => (results[index] = result),
        (error) => (failures[index] = failureOf(target, error)),
      );
    }
  };
  await Promise.all(Array.from({ length: parallelCount }, drain));
  return { results: Object.values(results), failures: Object.values(failures) };
}

/**
 * Returns the error's message with the address. Throws if the node of the console has failed, and not the target.
 * @param {Target} target
 * @param {Error} error
 */
export function failureOf({ address }, error) {
  if (error instanceof Silence) throw error;
  return error.message.includes(address) ? error.message : `${address}: ${error.message}`;
}
