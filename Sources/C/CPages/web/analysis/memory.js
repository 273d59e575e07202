// Estimates the memory of each prefix, and finds the largest keys, from a sample of each primary.

import { ask, run } from "../base/api.js";
import { html } from "../base/dom.js";
import { bytes, count, counted, shortened, text } from "../base/format.js";
import { onEach, primaries } from "../base/members.js";
import { button, cell, form, gaps, labelled, load, ranking, select } from "../base/widgets.js";
import { binary } from "../base/words.js";
import { described } from "../keys/scan.js";
import { typeName } from "../keys/types.js";
import { valueView } from "../keys/value.js";

/** @typedef {import("../base/api.js").Word} Word */
/** @typedef {import("../base/api.js").Place} Place */
/**
 * `weight` is the number of keys that this one stands for.
 * @typedef {{key: Word, type?: string, memoryBytes: number, weight: number, address: string}} Measured
 */

const rowCount = 20;
const batchSize = 500;

/**
 * @param {import("../base/api.js").Session} session
 * @param {AbortSignal} signal
 */
export function memoryPage(session, signal) {
  const separator = html("input", { name: "separator", value: ":", required: true });
  const depth = html("input", { name: "depth", type: "number", min: 1, value: 1, required: true });
  const database = html("input", { name: "database", type: "number", min: 0, value: 0 });
  const size = select(
    "size",
    [1000, 10_000, 100_000].map((number) => [String(number), count(number)]),
  );
  const [start, result] = [html("button", { class: "primary" }, "Measure"), html("div", { class: "stack" })];

  async function measure() {
    const [number, limit] = [Number(database.value), Number(size.value)];
    const { results, failures } = await onEach(await primaries(session), ({ id, address }) =>
      sample({ node: id, database: number }, address, limit, signal),
    );
    const keys = results.flatMap((result) => result.keys);
    const total = results.reduce((sum, result) => sum + result.total, 0);
    const value = html("section", { class: "card value", hidden: true });
    const open = (/** @type {Word} */ key) => {
      value.hidden = false;
      value.replaceChildren(valueView(key, number));
      value.scrollIntoView();
    };
    return [
      gaps([...failures, ...results.flatMap((result) => result.gap || [])]),
      html("p", { class: "remark" }, `The sample has ${count(keys.length)} of ${counted(total, "key")}.`),
      html("div", { class: "rankings" }, byPrefix(keys, separator.value, Number(depth.value)), largest(keys, open)),
      value,
    ];
  }

  const submit = () => load(result, measure, start);
  const query = form(
    submit,
    labelled("Separator", separator),
    labelled("Parts of a prefix", depth),
    labelled("Keys per primary", size),
    labelled("Database", database),
    start,
  );
  submit();
  return [html("div", { class: "stack" }, html("section", { class: "card query" }, query), result)];
}

/**
 * Measures all keys of a primary that has at most `limit`, and otherwise random ones. The first keys of a scan would
 * not be a fair sample.
 * @param {Place} place
 * @param {string} address
 * @param {number} limit
 * @param {AbortSignal} signal
 */
async function sample(place, address, limit, signal) {
  const total = Number(await ask(["DBSIZE"], place));
  /** @type {Map<string, import("../keys/scan.js").Found>} */
  const found = new Map();
  for await (const names of total > limit ? randomKeys(place, limit) : allKeys(place)) {
    if (signal.aborted) break;
    for (const facts of await described(names, place)) found.set(binary(facts.key), facts);
  }
  const [all, weight] = [[...found.values()], total > limit ? total / found.size : 1];
  const keys = all.flatMap(({ key, type, memoryBytes }) =>
    memoryBytes ? [{ key, type, memoryBytes, weight, address }] : [],
  );
  const refused = all.filter(({ memoryBytes, failure }) => !memoryBytes && failure);
  const gap = refused[0] && `${address} has not measured ${counted(refused.length, "key")}: ${refused[0].failure}`;
  return { total, keys, gap };
}

/** @param {Place} place */
async function* allKeys(place) {
  let cursor = "0";
  do {
    const [next, keys] = await ask(["SCAN", cursor, "COUNT", String(batchSize)], place);
    cursor = next;
    yield keys;
  } while (cursor !== "0");
}

/**
 * @param {Place} place
 * @param {number} limit
 */
async function* randomKeys(place, limit) {
  for (let drawn = 0; drawn < limit; drawn += batchSize) {
    const { replies } = await run(Array(batchSize).fill(["RANDOMKEY"]), place);
    const refusal = replies.find((reply) => reply?.error);
    if (refusal) throw new Error(refusal.error);
    yield replies.filter((key) => key !== null);
  }
}

/**
 * @param {Measured[]} keys
 * @param {string} separator
 * @param {number} depth
 */
function byPrefix(keys, separator, depth) {
  /** @type {Map<string, Measured[]>} */
  const groups = new Map();
  for (const key of keys) {
    const parts = text(key.key).split(separator).slice(0, -1).slice(0, depth);
    const prefix = parts.map((part) => part + separator).join("");
    if (!groups.has(prefix)) groups.set(prefix, []);
    groups.get(prefix)?.push(key);
  }
  const memory = (/** @type {Measured[]} */ group) => group.reduce((sum, key) => sum + key.weight * key.memoryBytes, 0);
  const ranked = [...groups].sort((one, other) => memory(other[1]) - memory(one[1]));
  const [rest, total] = [ranked.splice(rowCount).flatMap(([, group]) => group), memory(keys)];
  const figures = (/** @type {Measured[]} */ group) => {
    const about = group.some(({ weight }) => weight > 1) ? "≈ " : "";
    return [
      about + count(group.reduce((sum, { weight }) => sum + weight, 0)),
      about + bytes(memory(group)),
      html("progress", { max: total, value: memory(group), "aria-label": "Share" }),
    ];
  };
  const rows = ranked.map(([prefix, group]) => [prefix ? cell(prefix) : "no prefix", ...figures(group)]);
  if (rest.length > 0) rows.push(["all others", ...figures(rest)]);
  return ranking("Memory by prefix", ["Prefix", "#Keys", "#Memory", "Share"], rows, "The sample has no keys.");
}

/**
 * @param {Measured[]} keys
 * @param {(key: Word) => void} open
 */
function largest(keys, open) {
  const ranked = [...keys].sort((one, other) => other.memoryBytes - one.memoryBytes).slice(0, rowCount);
  const rows = ranked.map(({ key, type = "", memoryBytes, address }) => [
    button(shortened(text(key), 100) || "(empty name)", () => open(key), { class: "link" }),
    typeName(type),
    bytes(memoryBytes),
    address,
  ]);
  return ranking("Largest keys of the sample", ["Key", "Type", "#Memory", "Node"], rows, "The sample has no keys.");
}
