// A line chart of the last minutes.

import { html, svg } from "../base/dom.js";
import { bytes, duration } from "../base/format.js";
import { historyMilliseconds } from "../base/watch.js";

/** @typedef {import("../base/watch.js").Sample} Sample */

const [width, height] = [400, 100];
/** A line is interrupted where samples are missing for this long. */
const gapMilliseconds = 15_000;

/**
 * @param {string} title
 * @param {Sample[]} samples
 * @param {string[]} names the figures to draw. With several, each is named in the heading.
 * @param {(value: number) => string} format
 * @param {number} [top] the upper end of the scale
 */
export function chart(title, samples, names, format, top) {
  const now = samples[samples.length - 1]?.time ?? 0;
  // The chart begins with half a minute, and grows with its samples.
  const span = Math.min(historyMilliseconds, 30_000 * Math.max(1, Math.ceil((now - (samples[0]?.time ?? 0)) / 30_000)));
  const values = samples.flatMap((sample) => names.flatMap((name) => sample[name] ?? []));
  const scale = top ?? roundedUp(Math.max(1, ...values), format === bytes ? 1024 : 1000);
  const shapes = names.map((name, index) =>
    svg(
      "g",
      { class: `series-${index}` },
      runs(samples, name).map((run) => {
        const xs = run.map(({ time }) => (width * (1 - (now - time) / span)).toFixed(1));
        const ys = run.map((sample) => (height * (1 - (sample[name] ?? 0) / scale)).toFixed(1));
        const line = `M${xs.map((x, position) => `${x} ${ys[position]}`).join("L")}`;
        return [
          svg("path", { class: "area", d: `${line}V${height}H${xs[0]}Z` }),
          svg("path", { class: "line", d: `${line}h0` }),
        ];
      }),
    ),
  );
  const latest = names.map((name, index) => {
    const value = samples[samples.length - 1]?.[name];
    return html(
      "b",
      { class: `series-${index}` },
      names.length > 1 && html("small", {}, name),
      value === undefined ? "–" : format(value),
    );
  });
  const grid = svg("path", { class: "grid", d: [0, height / 2, height].map((y) => `M0 ${y}H${width}`).join("") });
  return html(
    "figure",
    { class: "card chart" },
    html("figcaption", {}, html("span", {}, title), latest),
    html("small", {}, values.length > 0 ? format(scale) : "no data"),
    svg("svg", { viewBox: `0 0 ${width} ${height}`, preserveAspectRatio: "none", "aria-hidden": "true" }, grid, shapes),
    html("footer", {}, html("small", {}, `${duration(span / 1000)} ago`), html("small", {}, "now")),
  );
}

/**
 * Splits the samples that have the figure into runs without gaps.
 * @param {Sample[]} samples
 * @param {string} name
 */
function runs(samples, name) {
  /** @type {Sample[][]} */
  const all = [];
  samples.forEach((sample, index) => {
    const previous = samples[index - 1];
    if (sample[name] === undefined) return;
    if (previous?.[name] === undefined || sample.time - previous.time > gapMilliseconds) all.push([]);
    all[all.length - 1].push(sample);
  });
  return all;
}

/**
 * Returns a round number above `value`.
 * @param {number} value
 * @param {number} step the factor between two units
 */
function roundedUp(value, step) {
  const unit = step ** Math.floor(Math.log(value) / Math.log(step));
  return unit * ([2, 4, 6, 10, 20, 40, 60, 100, 200, 400, 600].find((round) => round > value / unit) ?? step);
}
