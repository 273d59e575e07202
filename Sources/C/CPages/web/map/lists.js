// The text beside and below the picture: figures, findings, the timeline and the table of nodes.

import { nodeActions } from "../actions.js";
import { html } from "../base/dom.js";
import { bytes, compact, count, counted, duration, microseconds, shortened, time } from "../base/format.js";
import { tones } from "../base/journal.js";
import { badge, empty, prose, table, tile } from "../base/widgets.js";

/** @typedef {import("../base/model.js").Cluster} Cluster */

const greatestFindingCount = 20;
const handshakeKinds = ["meet", "ping", "pong"];

/** @param {Cluster} cluster */
export function tiles(cluster) {
  const { nodes, shards, keys, findings, archive, standby, coldValues, latency } = cluster;
  const sum = (/** @type {"memoryBytes" | "commandsPerSecond" | "clients"} */ name) =>
    nodes.reduce((total, node) => total + node[name], 0);
  const healthyCount = nodes.filter((node) => node.tone === "good").length;
  const [verdict, tone] = judgement(cluster);
  const primaryCount = shards.filter((shard) => shard.nodes[0].role === "primary").length;
  const silentCount = shards.filter(isSilent).length;
  const downCount = nodes.filter((node) => node.health === "down").length;
  const known = keys < 1e6 ? count(keys) : compact(keys);
  return [
    tile("Cluster", verdict, findings.length > 0 ? counted(findings.length, "finding") : "no findings", tone),
    latency && latencyTile(latency),
    tile(
      "Healthy nodes",
      `${healthyCount} of ${nodes.length}`,
      `${primaryCount} ${primaryCount === 1 ? "primary" : "primaries"}`,
    ),
    silentCount > 0
      ? tile("Keys", `${known} + ?`, `unknown in ${counted(silentCount, "silent shard")}`, "warn")
      : tile("Keys", known, "on primaries"),
    tile("Memory", bytes(sum("memoryBytes")), downCount ? `unknown on ${counted(downCount, "node")}` : "on all nodes"),
    tile("Commands", `${compact(Math.round(sum("commandsPerSecond")))}/s`, counted(sum("clients"), "client")),
    archive && archiveTile(archive, findings),
    standby && standbyTile(standby),
    ...(coldValues ? coldTiles(coldValues) : []),
  ];
}

/** @param {import("../base/model.js").Latency} latency */
function latencyTile({ all, shards, unknownNodes }) {
  const gap = unknownNodes > 0 && `unknown on ${counted(unknownNodes, "node")}`;
  if (!all) return tile("Latency", gap ? "?" : "–", gap || "no requests");
  const [slowest] = [...shards].sort((one, other) => other.p99Microseconds - one.p99Microseconds);
  const isSlow = all.p99Microseconds > 100_000;
  const cause = isSlow && slowest && `${slowest.longestPart} on ${slowest.name}`;
  const detail = cause || gap || `median ${microseconds(all.p50Microseconds)}`;
  return tile("Latency, p99", microseconds(all.p99Microseconds), detail, isSlow ? "warn" : "");
}

/** @param {import("../base/model.js").ColdValues} values */
function coldTiles({ hotBytes, packedBytes, tieredBytes, diskShare, neverCold }) {
  return [
    tile("Packed", bytes(packedBytes), `${bytes(hotBytes)} hot`),
    tile("Tiered", bytes(tieredBytes), `${(100 * diskShare).toFixed(1)} % of reads`),
    ...(neverCold ? [neverColdTile(neverCold)] : []),
  ];
}

/** @param {import("../base/model.js").NeverCold} values */
function neverColdTile({ smallBytes, largeBytes, typeBytes }) {
  const reasons = Object.entries({ "too small": smallBytes, "too large": largeBytes, "by type": typeBytes });
  const texts = reasons.filter(([, count]) => count > 0).map(([reason, count]) => `${bytes(count)} ${reason}`);
  return tile("Never cold", bytes(smallBytes + largeBytes + typeBytes), texts.join(", "));
}

/**
 * @param {import("../base/model.js").Archive} archive
 * @param {import("../base/model.js").Finding[]} findings
 */
function archiveTile({ ageSeconds }, findings) {
  if (ageSeconds === undefined) return tile("Archive", "?", "age unknown", "warn");
  const isFailing = findings.some(({ kind }) => kind === "failing-archive");
  return tile("Archive", `${duration(ageSeconds)} ago`, "newest restorable time", isFailing ? "warn" : "");
}

/** @param {import("../base/model.js").Standby} standby */
function standbyTile({ role, lagSeconds, error }) {
  const lag = lagSeconds === undefined ? "?" : duration(lagSeconds);
  return tile("Standby lag", lag, error && role !== "superseded" ? "does not follow" : role, error ? "warn" : "");
}

/**
 * The tiles while the console gets no figures.
 * @param {string} reason
 */
export function unknownTiles(reason) {
  const others = ["Healthy nodes", "Keys", "Memory", "Commands"].map((label) => tile(label, "?", "unknown"));
  return [tile("Cluster", "Unknown", reason, "bad"), ...others];
}

/** @param {import("../base/model.js").Shard} shard */
const isSilent = (shard) => shard.slotCount > 0 && shard.nodes[0].health === "down";

/** @param {Cluster} cluster */
function judgement({ state, nodes, shards, findings }) {
  const isDown = shards.some(isSilent) || findings.some(({ kind }) => kind === "cluster-down");
  if (!isDown && nodes.some((node) => node.health === "refusing")) return ["Writes fail", "bad"];
  if (state !== "ok") return ["Down", "bad"];
  const isWell = nodes.every((node) => node.tone === "good") && findings.every(({ severity }) => severity !== "error");
  return isWell ? ["Up", "good"] : ["Degraded", "warn"];
}

/** @param {import("../base/model.js").Autopilot} autopilot */
export function autopilotLine({ state, step, reason }) {
  return [
    html("h2", {}, "Autopilot"),
    state === "paused" ? badge("paused", "warn") : badge(`on · ${state}`, "good"),
    html("p", {}, step && html("b", {}, `Next step: ${step} `), reason || (!step && "It has no step to take.")),
  ];
}

/** @param {Cluster} cluster */
export function findings(cluster) {
  const all = [...cluster.findings].sort((one, other) => one.severity.localeCompare(other.severity));
  return [
    ...all
      .slice(0, greatestFindingCount)
      .map(({ severity, text, remedy }) =>
        html(
          "li",
          { class: severity === "error" ? "bad" : "warn" },
          html("p", {}, prose(text), html("small", {}, prose(remedy))),
        ),
      ),
    all.length > greatestFindingCount && html("li", {}, html("p", {}, `and ${all.length - greatestFindingCount} more`)),
  ];
}

/**
 * Newest first.
 * @param {import("../base/journal.js").Journal} journal
 * @param {boolean} showsHandshakes
 */
export function timeline(journal, showsHandshakes) {
  const entries = journal.entries.filter(({ kind }) => showsHandshakes || !handshakeKinds.includes(kind));
  if (entries.length === 0) return [html("li", {}, html("p", {}, "Nothing has happened yet."))];
  return entries.reverse().map((entry) => {
    const witnesses = entry.witnesses.size > 1 ? ` · seen by ${entry.witnesses.size} nodes` : "";
    return html(
      "li",
      { class: tones[entry.kind], "data-key": `${entry.key} ${entry.time}` },
      html("p", {}, journal.sentence(entry), html("small", {}, time(entry.time) + witnesses)),
    );
  });
}

/** @param {import("../base/model.js").Database[]} databases */
export function databaseTable(databases) {
  const rows = databases.map((database) => [
    String(database.number),
    database.slot === undefined ? "all" : (database.shard ?? "none"),
    database.isProtected ? "yes" : "no",
    database.isCache ? "yes" : "no",
    count(database.keys) + (database.silentShards ? " + ?" : ""),
    database.bytes === undefined ? "unknown" : bytes(database.bytes),
    database.limit === undefined ? "none" : bytes(database.limit),
  ]);
  return table(["Database", "Shard", "Protected from eviction", "Cache", "#Keys", "#Memory", "#Limit per shard"], rows);
}

/**
 * @param {Cluster} cluster
 * @param {string} filter
 */
export function nodeTable(cluster, filter) {
  const shown = cluster.shards
    .flatMap((shard) => shard.nodes.map((node) => ({ shard, node })))
    .filter(({ node }) =>
      [node.address, node.hostname, node.id, node.zone, node.role, node.condition]
        .join(" ")
        .toLowerCase()
        .includes(filter),
    );
  if (shown.length === 0) return empty("No node matches.");
  const rows = shown.map(({ shard, node }) => {
    const ranges =
      node === shard.nodes[0] ? shard.slots.map(([first, last]) => (first === last ? first : `${first}–${last}`)) : [];
    const figures = [
      count(node.keys),
      bytes(node.memoryBytes),
      count(node.commandsPerSecond),
      node.lagBytes !== undefined && bytes(node.lagBytes),
    ];
    return [
      html(
        "a",
        { class: `member ${node.role}`, href: `#/node/${node.id}`, style: `--shard: ${shard.color}` },
        node.address,
      ),
      node.role,
      badge(node.condition, node.tone),
      node.zone,
      shortened(ranges.join(", "), 40),
      ...figures.map((figure) => node.health !== "down" && figure),
      nodeActions(node, "quiet"),
    ];
  });
  return table(
    ["Node", "Role", "Health", "Zone", "Slots", "#Keys", "#Memory", "#Commands/s", "#Lag", "#Actions"],
    rows,
    shown.map(({ node }) => node.id),
  );
}
