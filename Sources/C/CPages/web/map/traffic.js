// Draws what travels between nodes: the packets of handshakes and elections, and slots.

import { svg } from "../base/dom.js";
import { counted } from "../base/format.js";
import { size } from "../base/model.js";
import { at } from "./figures.js";
import { arc } from "./ring.js";

/** @typedef {import("./layout.js").Layout} Layout */
/** @typedef {import("./layout.js").Point} Point */

const flightMilliseconds = 1100;
/** A packet waits for those before it, so that their order can be seen. Further ones are only in the timeline. */
const greatestQueueLength = 8;

/**
 * @param {Element} layer
 * @param {import("../base/model.js").ClusterEvent[]} news
 * @param {(idOrAddress: string | undefined) => Point | undefined} locate
 */
export function sendPackets(layer, news, locate) {
  for (const { kind, node, other, address } of news.filter((event) =>
    ["meet", "ping", "pong", "vote"].includes(event.kind),
  )) {
    const [from, to] = [locate(node), locate(other ?? address)];
    if (!from || !to || layer.childElementCount >= greatestQueueLength) continue;
    const packet = svg("g", { class: `packet ${kind}` }, pill(kind.toUpperCase()));
    const [start, end] = [from, to].map(({ x, y }) => `translate(${x}px, ${y}px)`);
    const delay = layer.childElementCount * flightMilliseconds * (kind === "vote" ? 0.2 : 0.8);
    const frames = { transform: [start, end], opacity: [0.4, 1, 1, 1, 1, 0.4] };
    layer.append(packet);
    packet.animate(frames, { duration: flightMilliseconds, delay, easing: "ease-in-out" }).onfinish = () =>
      packet.remove();
  }
}

/**
 * @param {import("./activity.js").Move[]} moves
 * @param {Layout} layout
 */
export function flows(moves, { places, ringRadius, hasCards }) {
  return moves.flatMap(({ source, target, slots }) => {
    const [from, to] = [places.get(source), places.get(target)];
    if (!from || !to) return [];
    // The curve bends towards the ring, and its label stands near the source, clear of the ring's text.
    const bend = { x: (from.x + to.x) / 9, y: (from.y + to.y) / 9 };
    const along = (/** @type {"x" | "y"} */ axis) => 0.69 * from[axis] + 0.28 * bend[axis] + 0.03 * to[axis];
    return [
      svg(
        "g",
        { class: "flow" },
        slots
          .slice(0, 64)
          .map(([first, last]) => svg("path", { class: "slots", d: arc(first, last, ringRadius + 9, 6) })),
        svg("path", { class: "stream", d: `M${from.x} ${from.y}Q${bend.x} ${bend.y} ${to.x} ${to.y}` }),
        (hasCards || moves.length < 8) &&
          svg("g", { style: at({ x: along("x"), y: along("y") }) }, pill(counted(size(slots), "slot"))),
      ),
    ];
  });
}

/** @param {string} text */
function pill(text) {
  const width = 20 + 7.5 * text.length;
  return svg(
    "g",
    { class: "pill" },
    svg("rect", { x: -width / 2, y: -12, width, height: 24, rx: 12 }),
    svg("text", { y: 4.5 }, text),
  );
}
