// Draws the ring of slots: by owner, or as heat.

import { svg } from "../base/dom.js";
import { count, counted } from "../base/format.js";
import { slotCount } from "../base/model.js";
import { polar } from "./layout.js";

/** @typedef {import("../base/model.js").Cluster} Cluster */
/** @typedef {{weights: number[], format: (weight: number) => string}} Heat */

const width = 30;
/** Heat is shown for groups of this many slots. */
const groupSize = 64;

/**
 * @param {Cluster} cluster
 * @param {number} radius the outer one
 * @param {Heat | undefined} heat
 */
export function ring(cluster, radius, heat) {
  const owners = cluster.shards.flatMap((shard) =>
    shard.slots.map(([first, last]) => {
      const [primary] = shard.nodes;
      const color = primary.tone === "bad" ? "var(--bad)" : shard.color;
      const shape = heat ? arc(first, last, radius, 5) : arc(first, last, radius, width);
      return svg(
        "path",
        { d: shape, style: `fill: ${color}` },
        svg("title", {}, `Slots ${first}–${last}: ${primary.address}`),
      );
    }),
  );
  return svg(
    "g",
    { class: "ring" },
    svg("circle", { class: "hub", r: radius }),
    svg("circle", { class: "track", r: radius - width / 2, "stroke-width": width }),
    svg("g", { class: "owners" }, owners),
    svg("g", { class: "heat" }, heat && bars(heat, radius - 8)),
    svg("g", { class: "summary" }, summary(cluster, heat)),
  );
}

/**
 * The outline of the slots from `first` to `last` on the ring.
 * @param {number} first
 * @param {number} last
 * @param {number} radius
 * @param {number} thickness
 */
export function arc(first, last, radius, thickness) {
  // Neighbours are parted by a gap, and a single slot is still visible.
  const span = (last + 1 - first) / slotCount;
  const length = Math.max(0.0008, span - Math.min(0.003, span / 8));
  const start = first / slotCount + (span - length) / 2;
  const [inner, isLong] = [radius - thickness, Number(length > 0.5)];
  const [a, b, c, d] = [
    polar(start, radius),
    polar(start + length, radius),
    polar(start + length, inner),
    polar(start, inner),
  ];
  const outside = `M${a.x} ${a.y}A${radius} ${radius} 0 ${isLong} 1 ${b.x} ${b.y}`;
  return `${outside}L${c.x} ${c.y}A${inner} ${inner} 0 ${isLong} 0 ${d.x} ${d.y}Z`;
}

/**
 * @param {Heat} heat
 * @param {number} radius
 */
function bars({ weights, format }, radius) {
  const sums = Array.from({ length: slotCount / groupSize }, (_, index) =>
    weights.slice(index * groupSize, (index + 1) * groupSize).reduce((sum, weight) => sum + weight, 0),
  );
  const peak = Math.max(1, ...sums);
  const mean = Math.max(1, sums.reduce((total, sum) => total + sum) / sums.length);
  return sums.map((sum, index) => {
    const [first, share] = [index * groupSize, sum / peak];
    // An even spread is cold, and three times the mean is hot.
    const warmth = Math.min(100, Math.max(0, 50 * (sum / mean - 1)));
    const color = `color-mix(in oklch, var(--hot) ${Math.round(warmth)}%, var(--cold))`;
    return svg(
      "path",
      { d: arc(first, first + groupSize - 1, radius, 3 + 50 * share), style: `fill: ${color}` },
      svg("title", {}, `Slots ${first}–${first + groupSize - 1}: ${format(sum)}`),
    );
  });
}

/**
 * @param {Cluster} cluster
 * @param {Heat | undefined} heat
 */
function summary({ coveredSlots, shards }, heat) {
  const lines = (/** @type {string[]} */ ...texts) =>
    texts.map((text, index) => svg("text", { y: [-2, 24, 44][index] }, text));
  if (!heat) {
    const detail =
      coveredSlots === slotCount
        ? `slots in ${counted(shards.filter((shard) => shard.slotCount).length, "shard")}`
        : "";
    return lines(count(coveredSlots), detail || `of ${count(slotCount)} slots have an owner`);
  }
  const [total, peak] = [heat.weights.reduce((sum, weight) => sum + weight, 0), Math.max(...heat.weights)];
  return lines(
    heat.format(total),
    ...(peak > 0 ? [`most in slot ${heat.weights.indexOf(peak)}:`, heat.format(peak)] : ["in all slots"]),
  );
}
