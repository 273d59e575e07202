// Ranks the keys, commands and clients of all nodes by their load between two readings, as `apus cluster top` does.

import { clients, fields, run } from "../base/api.js";
import { html } from "../base/dom.js";
import { count, counted, date, flattened, microseconds, time } from "../base/format.js";
import { members, onEach } from "../base/members.js";
import { sleep } from "../base/repeat.js";
import { button, cell, gaps, load, ranking } from "../base/widgets.js";

/** @typedef {import("../base/members.js").Target} Target */
/** @typedef {Awaited<ReturnType<typeof read>>} Reading */
/** @typedef {Reading & {before: Reading, seconds: number}} Interval */
/** @typedef {{rank: number, cells: import("../base/dom.js").Child[]}} Row */

const rowCount = 10;
/** HOTKEYS SAMPLE counts for one second. */
const pauseMilliseconds = 1100;
/** The commands of the console and of replicas would fill the ranks of a quiet cluster. */
const ownCommands =
  /^(info|metrics|auth|hello|replconf|(cluster|client|hotkeys|slowlog|latency)\|.*|config\|get|(acl|function)\|list)$/;

/** @param {import("../base/api.js").Session} session */
export function activityPage(session) {
  const result = html("div", { class: "stack" });
  /** @type {HTMLButtonElement} */
  const start = button("Measure", () => load(result, () => measure(session), start), { class: "primary" });
  start.click();
  const title = html("div", { class: "bar title" }, html("h1", {}, "Activity"), start);
  return [html("div", { class: "stack" }, title, result)];
}

/** @param {import("../base/api.js").Session} session */
async function measure(session) {
  const first = await onEach(await members(session), read);
  await sleep(pauseMilliseconds);
  const { results, failures } = await onEach(first.results, read);
  const nodes = results.map((node) => {
    const before = first.results.find(({ id }) => id === node.id) ?? node;
    return { ...node, before, seconds: (node.milliseconds - before.milliseconds) / 1000 };
  });
  return [
    gaps([...first.failures, ...failures, ...nodes.flatMap((node) => node.refusals)]),
    html("p", { class: "remark" }, `Measured on ${counted(nodes.length, "node")} at ${time(Date.now())}.`),
    html(
      "div",
      { class: "rankings" },
      top("Hottest keys", ["Key", "#Database", "#Accesses/s", "Node"], nodes.flatMap(keyRows)),
      top("Busiest clients", ["Client", "User", "Last command", "#Commands/s", "Node"], nodes.flatMap(clientRows)),
      top("Slowest commands", ["Command", "#Mean duration", "#Calls/s"], commandRows(nodes)),
      top("Slowest calls in the slow logs", ["Command", "#Duration", "Time", "Node"], nodes.flatMap(slowRows)),
    ),
  ];
}

/**
 * Also begins the sample of keys that the next reading gets.
 * @param {Target} target
 */
async function read({ id, address }) {
  // With `share`, a command counts only on the node to which its client has sent it.
  const lines = ["HOTKEYS SAMPLE", "INFO commandstats share", "CLIENT LIST", "SLOWLOG GET 128"];
  const commands = lines.map((line) => line.split(" "));
  const { replies } = await run(commands, { node: id });
  const [keys, statistics = "", list = "", slow] = replies.map((reply) => (reply.error ? undefined : reply));
  const counters = [...String(statistics).matchAll(/^cmdstat_(.+):calls=(\d+),usec=(\d+)/gm)];
  return {
    id,
    address,
    milliseconds: performance.now(),
    keys: /** @type {any[][]} */ (keys ?? []).map(fields),
    commands: new Map(counters.map(([, name, calls, used]) => [name, { calls: Number(calls), used: Number(used) }])),
    clients: new Map(clients(list).map((client) => [client.id, client])),
    slow: /** @type {any[][]} */ (slow ?? []),
    refusals: replies.flatMap((reply) => (reply.error ? `${address}: ${reply.error}` : [])),
  };
}

/**
 * @param {string} title
 * @param {string[]} headings
 * @param {Row[]} rows
 */
function top(title, headings, rows) {
  const ranked = rows.sort((one, other) => other.rank - one.rank).map(({ cells }) => cells);
  return ranking(title, headings, ranked.slice(0, rowCount), "None were seen.");
}

/** @param {Interval} node */
function keyRows({ keys, address }) {
  return keys.map(({ key, db, qps }) => ({ rank: qps, cells: [cell(key), db, count(qps), address] }));
}

/** @param {Interval} node */
function clientRows({ clients, before, seconds, address }) {
  return [...clients.values()].flatMap(({ id, addr, name, user, cmd, flags, "tot-cmds": total }) => {
    const rank = Math.ceil((Number(total) - Number(before.clients.get(id)?.["tot-cmds"] ?? 0)) / seconds);
    // Remote sessions, replicas, primaries and moving slots repeat the commands of others.
    const isRanked = rank > 0 && !/[gSMi]/.test(flags) && !ownCommands.test(cmd);
    return isRanked ? { rank, cells: [cell(`${addr} ${name}`), user, cell(cmd), count(rank), address] } : [];
  });
}

/** @param {Interval[]} nodes */
function commandRows(nodes) {
  const names = new Set(nodes.flatMap(({ commands }) => [...commands.keys()]));
  return [...names].flatMap((name) => {
    const rate = (/** @type {"calls" | "used"} */ counter) =>
      nodes.reduce((sum, node) => {
        const [now, then] = [node, node.before].map(({ commands }) => commands.get(name)?.[counter] ?? 0);
        return sum + Math.max(0, now - then) / node.seconds;
      }, 0);
    const calls = rate("calls");
    if (calls === 0 || ownCommands.test(name)) return [];
    const rank = rate("used") / calls;
    return { rank, cells: [cell(name), microseconds(rank), count(Math.ceil(calls))] };
  });
}

/** @param {Interval} node */
function slowRows({ slow, address }) {
  const isOwn = (/** @type {any[]} */ [name, subcommand]) =>
    [name, `${name}|${subcommand}`].some((text) => ownCommands.test(String(text).toLowerCase()));
  const ofClients = slow.filter(([, , , words]) => !isOwn(words));
  return ofClients.map(([, seconds, rank, words]) => ({
    rank,
    cells: [cell(flattened(words), 100), microseconds(rank), date(1000 * seconds), address],
  }));
}
