// Turns the answer of `/api/overview` into the nodes and shards that the pages show.

/**
 * @typedef {object} ClusterEvent An entry of CLUSTER EVENTS.
 * @property {number} id
 * @property {number} time
 * @property {string} kind
 * @property {string} node
 * @property {string} [other]
 * @property {string} [address]
 * @property {string} [slots]
 * @property {string} [text]
 *
 * @typedef {object} Status A node of `ClusterStatus` in Sources/Tools/Admin.
 * @property {string} id
 * @property {string} address
 * @property {string} role
 * @property {string} health
 * @property {string} zone
 * @property {string} product
 * @property {number} keys
 * @property {number} memoryBytes
 * @property {number} commandsPerSecond
 * @property {number} clients
 * @property {number} [lagBytes]
 *
 * @typedef {object} Details An `Overview.Member` in Sources/Tools/Console.
 * @property {string} run
 * @property {string} hostname
 * @property {number} [consolePort]
 * @property {string} [failure]
 * @property {boolean} isSuspected
 * @property {boolean} hasFailed
 * @property {string[]} brokenLinks
 * @property {number} hits
 * @property {number} misses
 * @property {ClusterEvent[]} events
 *
 * @typedef {[first: number, last: number]} Range
 * @typedef {{state: string, step: string, reason: string}} Autopilot
 * @typedef {{hotBytes: number, packedBytes: number, tieredBytes: number, diskShare: number,
 *   neverCold?: NeverCold}} ColdValues
 * @typedef {{smallBytes: number, largeBytes: number, typeBytes: number}} NeverCold
 * @typedef {{role: string, source: string, lagSeconds?: number, error?: string}} Standby
 * @typedef {{ageSeconds?: number}} Archive The age is that of the newest time that can be restored.
 * @typedef {{kind: string, severity: string, text: string, remedy: string}} Finding
 * @typedef {{number: number, keys: number, silentShards?: number, bytes?: number, limit?: number,
 *   slot?: number, shard?: string, isProtected: boolean, isCache: boolean}} Database
 * @typedef {{slotCount: number, slots: Range[], nodes: Status[]}} ShardStatus
 * @typedef {{state: string, coveredSlots: number, keys: number, shards: ShardStatus[], findings: Finding[],
 *   autopilot?: Autopilot, archive?: Archive, standby?: Standby, coldValues?: ColdValues,
 *   databases?: Database[]}} ClusterStatus
 * @typedef {{all?: {p50Microseconds: number, p99Microseconds: number}, unknownNodes: number,
 *   shards: {name: string, p99Microseconds: number, longestPart: string}[]}} Latency
 * @typedef {{status: ClusterStatus, latency?: Latency, members: Record<string, Details>}} Overview
 *
 * @typedef {Status & Details & {condition: string, tone: string}} Member
 * @typedef {{slotCount: number, slots: Range[], nodes: Member[], color: string}} Shard The primary is first.
 * @typedef {Omit<ClusterStatus, "shards"> & {shards: Shard[], nodes: Member[], latency?: Latency}} Cluster
 */

export const slotCount = 16384;
/** The pages show no figure of a node that is down, and its share of a sum is nothing. */
const figuresOfSilentNode = { keys: 0, memoryBytes: 0, commandsPerSecond: 0, clients: 0 };
const allColors = [0, 1, 2, 3, 4, 5, 6, 7];
/** Among many shards, a colour names none, and two calm ones let a failure stand out. */
const calmColors = { fromShardCount: 25, numbers: [0, 3] };

/**
 * The number of each node's colour. A shard keeps its colour when others come and go.
 * @type {Map<string, number>}
 */
const colors = new Map();
/**
 * The zone that each node has named when it last answered.
 * @type {Map<string, string>}
 */
const zones = new Map();

/**
 * @param {Overview} overview
 * @param {Map<string, string>} successors by replaced primary
 * @returns {Cluster}
 */
export function describe({ status, latency, members }, successors) {
  const shards = status.shards.map((shard) => ({
    ...shard,
    color: "",
    nodes: shard.nodes.map((node) => judged({ ...figuresOfSilentNode, ...node }, members[node.id])),
  }));
  // A dead primary stays beside the replica that has replaced it, because it will return there.
  for (const shard of [...shards]) {
    const [head] = shard.nodes;
    const heir = shards.find((other) => other.slotCount > 0 && other.nodes[0].id === successors.get(head.id));
    if (head.health !== "down" || !heir) continue;
    heir.nodes.push({ ...head, role: "replaced" }, ...shard.nodes.slice(1));
    shards.splice(shards.indexOf(shard), 1);
  }
  paint(shards);
  return { ...status, latency, shards, nodes: shards.flatMap((shard) => shard.nodes) };
}

/**
 * Parses text such as `0-99 200`.
 * @param {string} text
 * @returns {Range[]}
 */
export function ranges(text) {
  return (text.match(/\d+(-\d+)?/g) ?? []).map((word) => {
    const bounds = word.split("-").map(Number);
    return [bounds[0], bounds[bounds.length - 1]];
  });
}

/** @param {Range[]} slots */
export const size = (slots) => slots.reduce((sum, [first, last]) => sum + last - first + 1, 0);

/**
 * @param {Shard} shard
 * @param {number} slot
 */
export const owns = (shard, slot) => shard.slots.some(([first, last]) => first <= slot && slot <= last);

/**
 * @param {Status} status
 * @param {Details} details
 * @returns {Member}
 */
function judged(status, details) {
  if (status.health !== "down") zones.set(status.id, status.zone);
  const node = { ...status, ...details, zone: zones.get(status.id) ?? "" };
  if (node.hasFailed && node.health === "down") return { ...node, condition: "failed", tone: "bad" };
  if (node.hasFailed) return { ...node, condition: "marked failed", tone: "warn" };
  if (node.isSuspected) return { ...node, condition: "suspected", tone: "warn" };
  if (node.health === "down") return { ...node, condition: "no answer", tone: "warn" };
  if (node.health === "refusing") return { ...node, condition: "refuses writes", tone: "bad" };
  return node.health === "ok"
    ? { ...node, condition: "healthy", tone: "good" }
    : { ...node, condition: node.health, tone: "warn" };
}

/** @param {Shard[]} shards */
function paint(shards) {
  const owners = shards.filter((shard) => shard.slotCount > 0);
  const taken = new Set();
  const kept = owners.map((shard) => {
    const number = colors.get(shard.nodes[0].id);
    return taken.has(number) ? undefined : (taken.add(number), number);
  });
  const palette = owners.length < calmColors.fromShardCount ? allColors : calmColors.numbers;
  let free = 0;
  for (const shard of shards) shard.color = "var(--faint)";
  owners.forEach((shard, index) => {
    while (taken.has(free)) free += 1;
    const number = kept[index] ?? free++;
    for (const node of shard.nodes) colors.set(node.id, number);
    shard.color = `var(--shard-${palette[number % palette.length]})`;
  });
}
