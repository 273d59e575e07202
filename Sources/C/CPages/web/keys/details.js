// Shows the parts of a value that are not pages of elements: figures, charts and consumer groups.

import { fields, pairs } from "../base/api.js";
import { html, svg } from "../base/dom.js";
import { count, date, duration } from "../base/format.js";
import { button, cell, figureList, load, section, table } from "../base/widgets.js";

/** @typedef {import("../base/api.js").Word} Word */
/** @typedef {(command: Word[]) => Promise<any>} Send */
/** @typedef {(key: Word, send: Send) => Promise<import("../base/dom.js").Leaf[]>} Details */

const rowCount = 100;
const [width, height] = [400, 100];

/**
 * @param {string} name of a command that replies names and values
 * @returns {Details}
 */
export const figures = (name) => async (key, send) => [figureList(pairs(await send([name, key])))];

/** @type {Details} */
export async function topItems(key, send) {
  const items = pairs(await send(["TOPK.LIST", key, "WITHCOUNT"]));
  const rows = items.slice(0, rowCount).map(([item, number]) => [cell(item), count(Number(number))]);
  return [
    ...(await figures("TOPK.INFO")(key, send)),
    section(`The most frequent items: ${rows.length} of ${count(items.length)}`, table(["Item", "#Count"], rows)),
  ];
}

/** @type {Details} */
export async function quantiles(key, send) {
  const shares = ["0", "0.25", "0.5", "0.75", "0.9", "0.99", "0.999", "1"];
  const values = await send(["TDIGEST.QUANTILE", key, ...shares]);
  const rows = shares.map((share, index) => [share, cell(values[index])]);
  return [...(await figures("TDIGEST.INFO")(key, send)), table(["Quantile", "#Value"], rows)];
}

/** @type {Details} */
export async function consumerGroups(key, send) {
  const groups = /** @type {any[][]} */ (await send(["XINFO", "GROUPS", key])).map(fields);
  const pending = html("div", { class: "pending" });
  const showPending = (/** @type {Word} */ name) =>
    load(pending, async () => {
      /** @type {[string, Word, number, number][]} */
      const entries = await send(["XPENDING", key, name, "-", "+", String(rowCount)]);
      const rows = entries.map(([id, consumer, idleMilliseconds, deliveries]) => [
        cell(id),
        cell(consumer),
        duration(Number(idleMilliseconds) / 1000),
        count(Number(deliveries)),
      ]);
      const title = [entries.length < rowCount ? "Pending entries of " : "The oldest pending entries of ", cell(name)];
      return [section(title, table(["Id", "Consumer", "#Idle", "#Deliveries"], rows))];
    });
  const rows = groups.map((group) => [
    cell(group.name),
    cell(group["last-delivered-id"]),
    count(group.consumers),
    group.lag === null ? "unknown" : count(Number(group.lag)),
    count(group.pending),
    group.pending > 0 && button("Show pending", () => showPending(group.name), { class: "quiet" }),
  ]);
  const headings = ["Group", "Last delivered", "#Consumers", "#Lag", "#Pending", "#"];
  return groups.length > 0 ? [table(headings, rows), pending, section("Entries")] : [];
}

/** @type {Details} */
export async function timeSeries(key, send) {
  const reply = await send(["TS.INFO", key]);
  const { totalSamples, firstTimestamp: first, lastTimestamp: last } = fields(reply);
  const bucket = String((BigInt(last) - BigInt(first)) / BigInt(width) + BigInt(1));
  // A mean would hide the peaks of a long series, so the line visits both extremes of each bucket.
  const extremes = ["min", "max"].map((name) => ["ALIGN", "start", "AGGREGATION", name, bucket]);
  const read = (/** @type {string[]} */ options) => send(["TS.RANGE", key, String(first), String(last), ...options]);
  /** @type {[number, string][][]} */
  const ranges = await Promise.all((totalSamples > width ? extremes : [[]]).map(read));
  const points = ranges
    .flat()
    .map((sample) => sample.map(Number))
    .filter(([, value]) => Number.isFinite(value))
    .sort((one, other) => one[0] - other[0]);
  return [points.length > 0 && seriesChart(points, Number(first), Number(last)), figureList(pairs(reply))];
}

/**
 * @param {number[][]} points each a time and a value
 * @param {number} first the time at the left edge
 * @param {number} last
 */
function seriesChart(points, first, last) {
  const values = points.map(([, value]) => value);
  const [low, high] = [Math.min(...values), Math.max(...values)];
  /** @type {(value: number, start: number, end: number) => number} Halves keep the differences finite. */
  const share = (value, start, end) => (start / 2 === end / 2 ? 0.5 : (value / 2 - start / 2) / (end / 2 - start / 2));
  const corners = points.map(([time, y]) => `${width * share(time, first, last)} ${height * share(y, high, low)}`);
  return html(
    "figure",
    { class: "chart series-0" },
    html("small", {}, `maximum ${high}`),
    svg(
      "svg",
      { viewBox: `0 0 ${width} ${height}`, preserveAspectRatio: "none", "aria-hidden": "true" },
      svg("path", { class: "grid", d: [0, height / 2, height].map((y) => `M0 ${y}H${width}`).join("") }),
      svg("path", { class: "line", d: `M${corners.join("L")}h0` }),
    ),
    html("small", {}, `minimum ${low}`),
    html("footer", {}, html("small", {}, date(first)), html("small", {}, date(last))),
  );
}
