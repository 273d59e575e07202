// The picture of the cluster, from its layers.

import { svg, update } from "../base/dom.js";
import { Activity } from "./activity.js";
import { labels, links, newcomer, nodes } from "./figures.js";
import { arrange, canvas } from "./layout.js";
import { ring } from "./ring.js";
import { flows, sendPackets } from "./traffic.js";

export class Picture {
  constructor() {
    const { width, height } = canvas;
    this.activity = new Activity();
    this.scene = svg("g");
    this.packets = svg("g", { "aria-hidden": "true" });
    const viewBox = [-width / 2, -height / 2, width, height].join(" ");
    this.element = svg(
      "svg",
      { class: "map", viewBox, role: "group", "aria-label": "The cluster" },
      this.scene,
      this.packets,
    );
  }

  /**
   * @param {import("../base/model.js").Cluster} cluster
   * @param {import("../base/model.js").ClusterEvent[]} timeline
   * @param {import("../base/model.js").ClusterEvent[]} news
   * @param {import("./ring.js").Heat | undefined} heat
   */
  draw(cluster, timeline, news, heat) {
    this.activity.add(news);
    const newcomers = this.activity.newcomers(cluster);
    const layout = arrange(cluster.shards, newcomers);
    update(
      this.scene,
      svg("g", { class: "links" }, links(cluster.shards, layout)),
      ring(cluster, layout.ringRadius, heat),
      svg("g", {}, flows(this.activity.moves(cluster, timeline), layout)),
      svg("g", {}, labels(cluster.shards, layout)),
      svg(
        "g",
        {},
        newcomers.map((address) => newcomer(address, layout)),
      ),
      svg(
        "g",
        { class: layout.hasCards ? "cards" : "dots" },
        nodes(cluster.shards, layout, this.activity.candidates()),
      ),
    );
    sendPackets(this.packets, news, (name) =>
      layout.places.get(cluster.nodes.find((node) => node.address === name)?.id ?? name ?? ""),
    );
  }
}
