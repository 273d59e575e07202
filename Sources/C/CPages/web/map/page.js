// The first page: the cluster as a picture, with its timeline and its nodes.

import { meet, rebalance } from "../actions.js";
import { call, Silence } from "../base/api.js";
import { html, update } from "../base/dom.js";
import { bytes } from "../base/format.js";
import { button, card, problem, segments } from "../base/widgets.js";
import { autopilotLine, databaseTable, findings, nodeTable, tiles, timeline, unknownTiles } from "./lists.js";
import { Picture } from "./picture.js";

/**
 * The nodes report load as microseconds of CPU per second.
 * @param {number} weight
 */
const load = (weight) => `${Number((weight / 10_000).toPrecision(2))} % CPU`;

/**
 * @param {import("../base/watch.js").Watch} watch
 * @param {AbortSignal} signal
 */
export function mapPage(watch, signal) {
  const picture = new Picture();
  const [figures, notice, nodes] = [
    html("div", { class: "tiles" }),
    html("div", { class: "notice" }),
    html("div", { class: "nodes" }),
  ];
  const findingList = html("ul", { class: "feed findings", tabindex: 0 });
  const eventList = html("ul", { class: "feed timeline", role: "log", tabindex: 0 });
  const findingCard = card("Needs attention", null, findingList);
  const databaseList = html("div", { class: "databases" });
  const databaseCard = card("Databases", null, databaseList);
  const filter = html("input", {
    type: "search",
    placeholder: "Filter",
    "aria-label": "Filter the nodes",
    oninput: () => render([]),
  });
  const autopilot = html("section", { class: "card bar autopilot" });
  const handshakes = html("input", { type: "checkbox", name: "handshakes", checked: true, onchange: () => render([]) });
  const eventCard = card("Timeline", html("label", { class: "choice" }, handshakes, "Handshakes"), eventList);
  /** @type {import("./ring.js").Heat | undefined} */
  let heat;
  let choiceCount = 0;

  /**
   * Heat is measured once for each click, because that costs the nodes time.
   * @param {string} label
   */
  async function choose(label) {
    const [measure, choice] = [label.toLowerCase(), ++choiceCount];
    update(notice, measure !== "owner" && html("p", { class: "remark" }, "Measuring…"));
    try {
      const weights = measure === "owner" ? undefined : await call("heat", { measure });
      if (choice !== choiceCount) return;
      heat = weights && { weights, format: measure === "memory" ? bytes : load };
      update(notice);
    } catch (error) {
      heat = undefined;
      update(notice, problem(error));
    }
    render([]);
  }

  /** @param {import("../base/model.js").ClusterEvent[]} news */
  function render(news) {
    const { cluster, journal } = watch;
    page.hidden = !cluster;
    page.classList.toggle("outdated", Boolean(watch.failure));
    if (!cluster) return;
    picture.draw(cluster, journal.entries, news, heat);
    findingCard.hidden = cluster.findings.length === 0;
    const reason = watch.failure instanceof Silence ? "this console's node does not answer" : "the last refresh failed";
    update(figures, watch.failure ? unknownTiles(reason) : tiles(cluster));
    autopilot.hidden = !cluster.autopilot;
    update(autopilot, cluster.autopilot && autopilotLine(cluster.autopilot));
    update(findingList, findings(cluster));
    update(eventList, timeline(journal, handshakes.checked));
    update(nodes, nodeTable(cluster, filter.value.trim().toLowerCase()));
    const { databases = [] } = cluster;
    databaseCard.hidden = databases.every(
      ({ number, isProtected, isCache, limit }) => number === 0 && !isProtected && !isCache && limit === undefined,
    );
    update(databaseList, !databaseCard.hidden && databaseTable(databases));
  }

  const tools = [
    segments(["Owner", "Memory", "Load"], choose),
    button("Meet a node", meet),
    button("Rebalance", rebalance),
  ];
  const keys = { primary: "primary", replica: "replica", copy: "replication", bus: "bus link", broken: "broken link" };
  const legend = html(
    "ul",
    { class: "legend", "aria-hidden": "true" },
    Object.entries(keys).map(([kind, label]) => html("li", { class: kind }, label)),
  );
  const page = html(
    "div",
    { class: "stack" },
    figures,
    autopilot,
    html(
      "div",
      { class: "overview" },
      card("Map", tools, notice, picture.element, legend),
      html("aside", {}, findingCard, eventCard),
    ),
    card("Nodes", filter, nodes),
    databaseCard,
  );
  watch.observe(signal, () => render(watch.news));
  return [page];
}
