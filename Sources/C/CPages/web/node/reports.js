// The tables of a node's page. Each is one command.

import { clients, fields, pairs } from "../base/api.js";
import { bytes, count, duration, microseconds, shortened, text, time } from "../base/format.js";
import { code } from "../base/widgets.js";

/**
 * @typedef {{command: string[], headings: string[], rows: (reply: any) => (string | HTMLElement)[][], absence: string}}
 *   Report
 */

const secrets = /^(requirepass|masterauth|primaryauth|cluster-secret.*|.*-pass)$/;

/** @type {Record<string, Report>} */
export const reports = {
  "Slow log": {
    command: ["SLOWLOG", "GET", "128"],
    headings: ["Time", "#Duration", "Command", "Client"],
    rows: (/** @type {any[][]} */ entries) =>
      entries.map(([, seconds, duration, words, address, name]) => [
        time(1000 * seconds),
        microseconds(duration),
        code(shortened(words.map(text).join(" "), 300)),
        `${address} ${text(name)}`,
      ]),
    absence: "No command has taken longer than `slowlog-log-slower-than`.",
  },
  "Slow requests": {
    command: ["COMMANDLOG", "GET", "128", "SLOW-REQUEST"],
    headings: ["Time", "#Duration", "Command", "Client", "Cause", "Waited for"],
    rows: (/** @type {any[][]} */ entries) =>
      entries.map(([, seconds, duration, words, address, name, details]) => {
        const { cause, node } = fields(details);
        const client = `${address} ${text(name)}`;
        return [time(1000 * seconds), microseconds(duration), code(words.join(" ")), client, cause, node];
      }),
    absence: "No client has waited longer than `slowlog-log-slower-than`.",
  },
  "Large keys": {
    command: ["MEMORY", "LARGEKEYS"],
    headings: ["Key", "#Database", "Type", "#Memory"],
    rows: (/** @type {any[][]} */ keys) =>
      keys
        .map(fields)
        .map((row) => [code(shortened(text(row.key), 300)), String(row.database), row.type, bytes(row.bytes)]),
    absence: "The node knows no key above `large-key-size`.",
  },
  Clients: {
    command: ["CLIENT", "LIST"],
    headings: ["Address", "Name", "User", "Last command", "#Age", "#Idle", "#Memory"],
    rows: (reply) =>
      clients(reply).map((client) => {
        const figures = [duration(Number(client.age)), duration(Number(client.idle)), bytes(Number(client["tot-mem"]))];
        return [client.addr, client.name, client.user, code(client.cmd), ...figures];
      }),
    absence: "No client is connected.",
  },
  "Hot keys": {
    command: ["HOTKEYS", "GET"],
    headings: ["Key", "#Database", "#Accesses/s"],
    // The reply can also be null or the profile of HOTKEYS START, which has other fields.
    rows: (/** @type {any[][] | null} */ keys) =>
      (keys ?? [])
        .map(fields)
        .filter(({ qps }) => qps !== undefined)
        .map(({ key, db, qps }) => [code(shortened(text(key), 300)), String(db), count(qps)]),
    absence: "No key is hot. The node counts accesses only if `hotkeys-top-k` is above 0.",
  },
  Settings: {
    command: ["CONFIG", "GET", "*"],
    headings: ["Directive", "Value"],
    rows: (reply) =>
      pairs(reply)
        .sort((one, other) => one[0].localeCompare(other[0]))
        .map(([name, value]) => [name, code(secrets.test(name) && value ? "••••••••" : text(value ?? ""))]),
    absence: "The node has no settings.",
  },
};
