// Lists the types of values, by the name that TYPE replies.

import { consumerGroups, figures, quantiles, timeSeries, topItems } from "./details.js";

/** @type {Record<string, {name: string, details?: import("./details.js").Details}>} */
export const types = {
  string: { name: "string" },
  list: { name: "list" },
  hash: { name: "hash" },
  set: { name: "set" },
  zset: { name: "sorted set" },
  stream: { name: "stream", details: consumerGroups },
  array: { name: "array" },
  vectorset: { name: "vector set", details: figures("VINFO") },
  "ReJSON-RL": { name: "JSON" },
  "TSDB-TYPE": { name: "time series", details: timeSeries },
  "MBbloom--": { name: "Bloom filter", details: figures("BF.INFO") },
  MBbloomCF: { name: "cuckoo filter", details: figures("CF.INFO") },
  "CMSk-TYPE": { name: "count-min sketch", details: figures("CMS.INFO") },
  "TopK-TYPE": { name: "top-k", details: topItems },
  "TDIS-TYPE": { name: "t-digest", details: quantiles },
  trietype0: { name: "suggestions" },
};

/** @param {string} type */
export const typeName = (type) => types[type]?.name ?? type;
