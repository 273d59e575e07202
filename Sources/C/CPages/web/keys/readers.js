// Reads a value of each type, one page at a time.

import { fields, pairs } from "../base/api.js";
import { date, text } from "../base/format.js";

/** @typedef {import("../base/api.js").Word} Word */
/**
 * @typedef {object} Reader
 * @property {string | string[]} length the command that returns the size of the value
 * @property {(reply: any) => number} [lengthIn] finds the size in a reply that is not a number
 * @property {string} unit
 * @property {string[]} headings none if the page is one text
 * @property {string} start the cursor of the first page
 * @property {(key: Word, cursor: string, length: number) => Word[]} command
 * @property {(reply: any, cursor: string, length: number) => {rows: Word[][], next?: string}} page
 */

const rowCount = 100;
const byteCount = 16384;
const documentByteCount = 100_000;
export const jsonLayout = ["INDENT", "  ", "NEWLINE", "\n", "SPACE", " "];

/**
 * Reads a value by positions.
 * @param {string} name
 * @param {number} step
 * @param {(reply: any, start: number) => Word[][]} rows
 * @param {string[]} options
 * @returns {Pick<Reader, "start" | "command" | "page">}
 */
const byRange = (name, step, rows, ...options) => ({
  start: "0",
  command: (key, cursor) => [name, key, cursor, String(Number(cursor) + step - 1), ...options],
  page(reply, cursor, length) {
    const end = Number(cursor) + step;
    return { rows: rows(reply, Number(cursor)), next: end < length ? String(end) : undefined };
  },
});

/**
 * @param {string} name
 * @param {(found: Word[]) => Word[][]} rows
 * @returns {Pick<Reader, "start" | "command" | "page">}
 */
const byScan = (name, rows) => ({
  start: "0",
  command: (key, cursor) => [name, key, cursor, "COUNT", String(rowCount)],
  page: ([next, found]) => ({ rows: rows(found), next: next === "0" ? undefined : next }),
});

/** @type {Record<string, Reader>} */
export const readers = {
  string: {
    length: "STRLEN",
    unit: "byte",
    headings: [],
    ...byRange("GETRANGE", byteCount, (reply) => [[reply]]),
  },
  list: {
    length: "LLEN",
    unit: "element",
    headings: ["#Index", "Element"],
    ...byRange("LRANGE", rowCount, (/** @type {Word[]} */ reply, start) =>
      reply.map((word, index) => [String(start + index), word]),
    ),
  },
  hash: { length: "HLEN", unit: "field", headings: ["Field", "Value"], ...byScan("HSCAN", pairs) },
  set: {
    length: "SCARD",
    unit: "member",
    headings: ["Member"],
    ...byScan("SSCAN", (found) => found.map((member) => [member])),
  },
  zset: {
    length: "ZCARD",
    unit: "member",
    headings: ["Member", "#Score"],
    ...byRange("ZRANGE", rowCount, pairs, "WITHSCORES"),
  },
  array: {
    length: "ARCOUNT",
    unit: "value",
    headings: ["#Index", "Value"],
    start: "0",
    command: (key, cursor) => ["ARSCAN", key, cursor, "18446744073709551614", "LIMIT", String(rowCount + 1)],
    page: (/** @type {[number | string, Word][]} */ found) => ({
      rows: found.slice(0, rowCount).map(([index, value]) => [String(index), value]),
      next: found[rowCount]?.[0].toString(),
    }),
  },
  vectorset: {
    length: "VCARD",
    unit: "element",
    headings: ["Element"],
    start: "",
    // The cursor is the next name in JSON, because a name need not be text.
    command(key, cursor) {
      const name = /** @type {Word | undefined} */ (cursor ? JSON.parse(cursor) : undefined);
      const first = !name ? "-" : typeof name === "string" ? `[${name}` : { base64: btoa(`[${atob(name.base64)}`) };
      return ["VRANGE", key, first, "+", String(rowCount + 1)];
    },
    page: (/** @type {Word[]} */ names) => ({
      rows: names.slice(0, rowCount).map((name) => [name]),
      next: names.length > rowCount ? JSON.stringify(names[rowCount]) : undefined,
    }),
  },
  "ReJSON-RL": {
    length: ["JSON.DEBUG", "MEMORY"],
    unit: "byte",
    headings: [],
    start: "",
    // Of a large document, only the type is read.
    command(key, _, length) {
      if (length > documentByteCount) return ["JSON.TYPE", key];
      return ["JSON.GET", key, ...jsonLayout];
    },
    page(reply, _, length) {
      if (length <= documentByteCount) return { rows: [[reply]] };
      return { rows: [[`This ${text(reply)} is too large to show. Use JSON.GET with a path.`]] };
    },
  },
  trietype0: {
    length: "FT.SUGLEN",
    unit: "suggestion",
    headings: ["Suggestion", "#Score for an empty prefix"],
    start: "0",
    // The command has no offset, so it also returns the earlier pages.
    command: (key, cursor) => ["FT.SUGGET", key, "", "MAX", String(Number(cursor) + rowCount), "WITHSCORES"],
    page(reply, cursor, length) {
      const end = Number(cursor) + rowCount;
      const rows = pairs(reply ?? []).slice(Number(cursor));
      return { rows, next: end < length ? String(end) : undefined };
    },
  },
  "TSDB-TYPE": {
    length: "TS.INFO",
    lengthIn: (reply) => fields(reply).totalSamples,
    unit: "sample",
    headings: ["Time", "#Timestamp", "#Value"],
    start: "+",
    command: (key, cursor) => ["TS.REVRANGE", key, "-", cursor, "COUNT", String(rowCount + 1)],
    page: (/** @type {[number, string][]} */ samples) => ({
      rows: samples.slice(0, rowCount).map(([time, value]) => [date(Number(time)), String(time), value]),
      next: samples[rowCount]?.[0].toString(),
    }),
  },
  stream: {
    length: "XLEN",
    unit: "message",
    headings: ["Id", "Fields"],
    start: "-",
    // One more entry is read, whose id begins the next page.
    command: (key, cursor) => ["XRANGE", key, cursor, "+", "COUNT", String(rowCount + 1)],
    page: (/** @type {[string, Word[]][]} */ entries) => ({
      rows: entries.slice(0, rowCount).map(([id, words]) => [
        id,
        pairs(words)
          .map((pair) => pair.map(text).join(": "))
          .join("\n"),
      ]),
      next: entries[rowCount]?.[0],
    }),
  },
};
