// The page of one node, and the first page of a server without cluster mode.

import { nodeActions } from "../actions.js";
import { ask } from "../base/api.js";
import { html, update } from "../base/dom.js";
import { bytes, compact, count, counted, microseconds } from "../base/format.js";
import { repeat } from "../base/repeat.js";
import { badge, button, card, empty, problem, segments, table } from "../base/widgets.js";
import { chart } from "./chart.js";
import { GatewaySampler, transactionCard } from "./gateway.js";
import { LatencySampler } from "./latency.js";
import { reports } from "./reports.js";

const greatestRowCount = 1000;

/**
 * @param {import("../base/watch.js").Watch} watch
 * @param {string} id empty without cluster mode
 * @param {AbortSignal} signal
 */
export function nodePage(watch, id, signal) {
  const place = id ? { node: id } : {};
  const [latency, gateway] = [new LatencySampler(place), new GatewaySampler(place)];
  const [heading, charts] = [html("div"), html("div", { class: "charts" })];
  const transactions = html("div", { class: "transactions", hidden: true });
  repeat(
    signal,
    () => 2000,
    async () => {
      await latency.sample();
      if (id) await gateway.sample();
      transactions.hidden = !gateway.transactions;
      update(transactions, gateway.transactions && transactionCard(gateway.transactions));
    },
  );
  watch.observe(signal, () => {
    const shard = watch.cluster?.shards.find(({ nodes }) => nodes.some((node) => node.id === id));
    const node = shard?.nodes.find((node) => node.id === id);
    const samples = watch.history.get(id) ?? [];
    update(
      heading,
      shard && node ? describe(node, shard) : watch.cluster && empty("This node is no member of the cluster."),
    );
    update(
      charts,
      node && [
        chart("Latency of requests", latency.requestSamples, ["p50", "p99"], microseconds),
        chart("Commands per second", samples, ["commands"], compact),
        chart("Latency of execution", latency.samples, ["p50", "p99"], microseconds),
        chart("Memory", samples, ["memory"], bytes),
        chart("Hit rate", samples, ["hitRate"], (rate) => `${count(rate)} %`, 100),
        chart("Replication lag", samples, ["lag"], bytes),
        chart("Clients", samples, ["clients"], count),
        gateway.isInUse && chart("Forwarded commands per second", gateway.samples, ["forwarded"], compact),
        gateway.isInUse && chart("Mean delay of forwarded commands", gateway.samples, ["delay"], microseconds),
      ],
    );
  });
  return [html("div", { class: "stack" }, heading, charts, transactions, reportCard(place))];
}

/**
 * @param {import("../base/model.js").Member} node
 * @param {import("../base/model.js").Shard} shard
 */
function describe(node, shard) {
  const [primary] = shard.nodes;
  const duty = node !== primary ? `shard of ${primary.address}` : node.id && counted(shard.slotCount, "slot");
  const facts = [
    node.product,
    node.hostname,
    node.zone,
    duty,
    node.health !== "down" && counted(node.keys, "key"),
    node.id,
  ];
  return [
    html(
      "div",
      { class: "bar title" },
      html("h1", {}, node.address, badge(node.role), badge(node.condition, node.tone)),
      node.id && nodeActions(node),
    ),
    html("p", { class: "remark" }, facts.filter(Boolean).join(" · ")),
    node.failure && problem(node.failure),
  ];
}

/** @param {import("../base/api.js").Place} place */
function reportCard(place) {
  const content = html("div", { class: "report" });
  const filter = html("input", {
    type: "search",
    placeholder: "Filter",
    "aria-label": "Filter the rows",
    oninput: render,
  });
  let [report] = Object.values(reports);
  /** @type {any} */
  let reply;

  async function load() {
    const asked = report;
    reply = undefined;
    try {
      const answer = await ask(asked.command, place);
      if (asked === report) reply = answer;
      render();
    } catch (error) {
      if (asked === report) content.replaceChildren(problem(error));
    }
  }

  function render() {
    if (reply === undefined) return;
    const [all, wanted] = [report.rows(reply), filter.value.toLowerCase()];
    const rows = all.filter((row) =>
      row.some((cell) => (cell instanceof Node ? cell.textContent : cell)?.toLowerCase().includes(wanted)),
    );
    update(
      content,
      rows.length > 0
        ? table(report.headings, rows.slice(0, greatestRowCount))
        : empty(all.length > 0 ? "No row matches." : report.absence),
      rows.length > greatestRowCount &&
        empty(`${count(rows.length - greatestRowCount)} more rows are left out. Use the filter.`),
    );
  }

  const tabs = segments(Object.keys(reports), (name) => {
    [report, filter.value] = [reports[name], ""];
    load();
  });
  load();
  return card("Details", [tabs, filter, button("Refresh", load)], content);
}
