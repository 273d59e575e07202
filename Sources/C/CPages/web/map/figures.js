// Draws the nodes and the links between them.

import { svg } from "../base/dom.js";
import { bytes, compact, counted, shortened } from "../base/format.js";
import { slotCount } from "../base/model.js";
import { cardSize, polar } from "./layout.js";

/** @typedef {import("../base/model.js").Member} Member */
/** @typedef {import("../base/model.js").Shard} Shard */
/** @typedef {import("./layout.js").Layout} Layout */
/** @typedef {import("./layout.js").Point} Point */

/** With more shards, only the nodes that need attention have a label. */
const greatestLabelledShardCount = 40;
const greatestLabelledProblemCount = 8;

/** @param {Point} point */
export const at = ({ x, y }) => `transform: translate(${x}px, ${y}px)`;

/**
 * @param {Shard[]} shards
 * @param {Layout} layout
 * @param {Set<string>} candidates the nodes that ask for votes
 */
export function nodes(shards, layout, candidates) {
  const figures = shards.flatMap((shard) =>
    shard.nodes.map((node) => {
      const role = candidates.has(node.id) && node.role === "replica" ? "candidate" : node.role;
      const label = [
        node.address,
        role,
        node.condition,
        node.zone,
        node === shard.nodes[0] && counted(shard.slotCount, "slot"),
      ];
      const title = label.filter(Boolean).join(", ");
      const place = layout.places.get(node.id) ?? { x: 0, y: 0 };
      const attributes = {
        "data-key": node.id,
        class: `node ${role} ${node.tone}`,
        href: `#/node/${node.id}`,
        "aria-label": title,
        // The table below leads to the same pages, so hundreds of dots need not be passed with the keyboard.
        tabindex: !layout.hasCards && -1,
        style: `${at(place)}; --shard: ${shard.color}`,
      };
      return svg(
        "a",
        attributes,
        svg("title", {}, title),
        layout.hasCards ? card(node, role, shard) : svg("circle", { r: layout.dotRadius }),
      );
    }),
  );
  return figures.sort((one, other) => String(one.dataset.key).localeCompare(String(other.dataset.key)));
}

/**
 * A node in a handshake.
 * @param {string} address
 * @param {Layout} layout
 */
export function newcomer(address, layout) {
  const shape = layout.hasCards ? frame(address, "handshake…") : svg("circle", { r: layout.dotRadius });
  return svg("g", { class: "node newcomer", style: at(layout.places.get(address) ?? { x: 0, y: 0 }) }, shape);
}

/**
 * The addresses beside the dots.
 * @param {Shard[]} shards
 * @param {Layout} layout
 */
export function labels(shards, { hasCards, places }) {
  const problems = shards
    .flatMap((shard) => shard.nodes.filter((node) => node.tone !== "good"))
    .slice(0, greatestLabelledProblemCount);
  return shards.flatMap((shard) => {
    const problem = shard.nodes.find((node) => problems.includes(node));
    const outermost = places.get(shard.nodes[shard.nodes.length - 1].id);
    if (hasCards || !outermost || (!problem && shards.length > greatestLabelledShardCount)) return [];
    const { x, y } = polar(outermost.turn, Math.hypot(outermost.x, outermost.y) + 20);
    const attributes = {
      class: `label ${problem?.tone ?? ""}`,
      x,
      y: y + 4,
      "text-anchor": Math.abs(x) < 20 ? "middle" : x > 0 ? "start" : "end",
    };
    return [svg("text", attributes, shortened((problem ?? shard.nodes[0]).address, 22))];
  });
}

/**
 * The links of the bus and of replication, and a spoke from each primary to its slots.
 * @param {Shard[]} shards
 * @param {Layout} layout
 */
export function links(shards, { hasCards, places, ringRadius }) {
  /**
   * @param {string} kind
   * @param {Point | undefined} from
   * @param {Point | undefined} to
   * @param {string} color
   */
  const line = (kind, from, to, color = "") =>
    from &&
    to &&
    svg("path", { class: kind, d: `M${from.x} ${from.y}L${to.x} ${to.y}`, style: color && `--shard: ${color}` });
  const working = shards.flatMap((shard) => shard.nodes).filter((node) => node.health !== "down");
  const bus = working.flatMap((one, index) =>
    working.slice(index + 1).flatMap((other) => {
      const isBroken = one.brokenLinks.includes(other.id) || other.brokenLinks.includes(one.id);
      return isBroken || hasCards
        ? [line(isBroken ? "bus broken" : "bus", places.get(one.id), places.get(other.id))]
        : [];
    }),
  );
  const replication = shards.flatMap(({ nodes: [primary, ...replicas], color }) =>
    replicas.map((replica) =>
      line(replica.health === "ok" ? "copy" : "copy broken", places.get(primary.id), places.get(replica.id), color),
    ),
  );
  const spokes = (hasCards ? shards : []).map(({ nodes: [primary], slots, color }) => {
    const [longest] = [...slots].sort((one, other) => other[1] - other[0] - (one[1] - one[0]));
    const place = places.get(primary.id);
    if (!longest || !place) return undefined;
    const [start, end, margin] = [longest[0], longest[1], (longest[1] - longest[0]) / 8];
    const slot = Math.min(end - margin, Math.max(start + margin, place.turn * slotCount));
    return line("spoke", place, polar(slot / slotCount, ringRadius), color);
  });
  return [bus, spokes, replication].map((lines) => svg("g", {}, lines));
}

/**
 * @param {Member} node
 * @param {string} role
 * @param {Shard} shard
 */
function card(node, role, shard) {
  const [left, top] = [-cardSize.width / 2, -cardSize.height / 2];
  const duty =
    role === "primary"
      ? counted(shard.slotCount, "slot")
      : node.lagBytes !== undefined && `lag ${bytes(node.lagBytes)}`;
  const traffic = node.tone === "good" ? `${compact(Math.round(node.commandsPerSecond))} ops/s` : node.condition;
  return [
    ...frame(node.address, [role, duty].filter(Boolean).join(" · ")),
    svg(
      "text",
      { class: "detail state", x: left + 22, y: top + 58 },
      [node.zone && shortened(node.zone, 13), traffic].filter(Boolean).join(" · "),
    ),
    svg("rect", { class: "stripe", x: left + 9, y: top + 11, width: 5, height: cardSize.height - 22, rx: 2.5 }),
    svg("circle", { class: "light", cx: -left - 14, cy: top + 17, r: 4.5 }),
  ];
}

/**
 * @param {string} name
 * @param {string} detail
 */
function frame(name, detail) {
  const [left, top] = [-cardSize.width / 2, -cardSize.height / 2];
  return [
    svg("rect", { class: "frame", x: left, y: top, ...cardSize, rx: 10 }),
    svg(
      "text",
      { class: "name", x: left + 22, y: top + 22, "font-size": name.length > 17 ? 12 : 15 },
      shortened(name, 22),
    ),
    svg("text", { class: "detail", x: left + 22, y: top + 41 }, detail),
  ];
}
