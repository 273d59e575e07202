// Makes the console believe in a cluster of 200 nodes, in which one primary has failed. A browser test runs this
// before the page's own script.

const identifier = (number) => number.toString(16).padStart(40, "0");
const bound = (shard) => Math.floor((16384 * shard) / 100);
const failed = 34;

const nodes = Array.from({ length: 200 }, (_, number) => ({
  id: identifier(number),
  address: `10.0.${number % 3}.${10 + number}:6379`,
  role: number % 2 ? "replica" : "primary",
  health: number === failed ? "down" : number === failed + 1 ? "unlinked" : "ok",
  zone: `zone-${"abc"[number % 3]}`,
  product: "Apus",
  keys: 1_000_000,
  memoryBytes: 2 ** 30,
  commandsPerSecond: 10_000,
  clients: 50,
}));

const shards = Array.from({ length: 100 }, (_, shard) => ({
  slotCount: bound(shard + 1) - bound(shard),
  slots: [[bound(shard), bound(shard + 1) - 1]],
  nodes: nodes.slice(2 * shard, 2 * shard + 2),
}));

function overview({ cursors }) {
  const members = nodes.map(({ id }, number) => {
    const isNews = !cursors[id] && number !== failed;
    const events = isNews ? [{ id: 1, time: Date.now(), kind: "failed", node: identifier(failed) }] : [];
    return [id, { run: id, hostname: "", hasFailed: number === failed, brokenLinks: [], hits: 0, misses: 0, events }];
  });
  const status = { state: "fail", coveredSlots: 16384, keys: 100_000_000, shards, findings: [] };
  return { status, members: Object.fromEntries(members) };
}

const realFetch = window.fetch;
window.fetch = async (path, options) =>
  path === "api/overview" ? Response.json(overview(JSON.parse(options.body))) : realFetch(path, options);
