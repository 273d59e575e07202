// Places the nodes around the ring of slots. Few nodes are cards, and many are dots.

/** @typedef {{x: number, y: number}} Point The centre of the ring is at 0, 0. */
/**
 * @typedef {{hasCards: boolean, ringRadius: number, dotRadius: number, places: Map<string, Point & {turn: number}>}}
 *   Layout
 */

export const canvas = { width: 1000, height: 680 };
export const cardSize = { width: 192, height: 70 };
const greatestCardCount = 12;
/** The text of cards would be too small to read here. */
const phone = matchMedia("(width < 600px)");

/**
 * @param {number} turn clockwise from the top, from 0 to 1
 * @param {number} radius
 * @param {number} verticalRadius
 */
export function polar(turn, radius, verticalRadius = radius) {
  const angle = 2 * Math.PI * turn;
  return {
    x: Math.round(10 * radius * Math.sin(angle)) / 10,
    y: Math.round(-10 * verticalRadius * Math.cos(angle)) / 10,
  };
}

/**
 * @param {import("../base/model.js").Shard[]} shards
 * @param {string[]} newcomers the addresses of nodes in a handshake, which are their keys in `places`
 * @returns {Layout}
 */
export function arrange(shards, newcomers) {
  const count = shards.reduce((sum, shard) => sum + shard.nodes.length, newcomers.length);
  if (count > greatestCardCount || phone.matches) {
    return asDots([
      ...shards.map((shard) => shard.nodes.map((node) => node.id)),
      ...newcomers.map((address) => [address]),
    ]);
  }
  // The order by address keeps the cards of a shard in place during a failover.
  const members = shards.flatMap((shard) =>
    [...shard.nodes].sort((one, other) => one.address.localeCompare(other.address)),
  );
  const places = new Map(
    [...members.map((node) => node.id), ...newcomers].map((key, index) => {
      const turn = (index + 0.5) / count;
      return [key, { turn, ...(count > 8 ? polar(turn, 400, 300) : polar(turn, 370, 290)) }];
    }),
  );
  return { hasCards: true, ringRadius: 160, dotRadius: 0, places };
}

/**
 * Each group is a ray, with its primary next to the ring.
 * @param {string[][]} groups
 * @returns {Layout}
 */
function asDots(groups) {
  const depth = Math.max(...groups.map((group) => group.length));
  const step = Math.min(34, 1750 / groups.length, 130 / depth);
  const ringRadius = (groups.length > 40 ? 322 : 290) - step * depth - 8;
  const places = new Map(
    groups.flatMap((group, index) =>
      group.map((key, rank) => {
        const turn = (index + 0.5) / groups.length;
        return [key, { turn, ...polar(turn, ringRadius + 8 + step * (rank + 0.5)) }];
      }),
    ),
  );
  return { hasCards: false, ringRadius, dotRadius: Math.max(1.5, step * 0.34), places };
}
