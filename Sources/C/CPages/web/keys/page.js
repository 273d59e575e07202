// Browses the keys of all primaries.

import { deleteKeys } from "../actions.js";
import { html, update } from "../base/dom.js";
import { bytes, counted, duration, shortened, text } from "../base/format.js";
import { button, card, empty, form, labelled, problem, select } from "../base/widgets.js";
import { indexList } from "./indexes.js";
import { KeyScan } from "./scan.js";
import { indexView } from "./search.js";
import { typeName, types } from "./types.js";
import { valueView } from "./value.js";

/**
 * @param {import("../base/watch.js").Watch} watch
 * @param {AbortSignal} signal
 */
export function keysPage(watch, signal) {
  const pattern = html("input", {
    name: "pattern",
    placeholder: "user:*",
    autofocus: true,
    spellcheck: "false",
    autocomplete: "off",
  });
  const type = select("type", [
    ["", "any"],
    ...Object.keys(types).map((name) => /** @type {[string, string]} */ ([name, typeName(name)])),
  ]);
  const database = html("input", { name: "database", type: "number", min: 0, value: 0 });
  const [list, status] = [html("ul", { class: "keys" }), html("div", { class: "tools", "aria-live": "polite" })];
  const value = html("section", { class: "card value" }, empty("Choose a key to see its value."));
  /** @type {KeyScan} */
  let scan;

  function search() {
    const options = ["MATCH", pattern.value || "*", ...(type.value ? ["TYPE", type.value] : [])];
    scan = new KeyScan(watch.session, Number(database.value), options);
    list.replaceChildren();
    more(scan);
  }

  /** @param {KeyScan} asked */
  async function more(asked) {
    update(status, html("p", { class: "remark" }, "Scanning…"));
    try {
      const keys = await asked.next();
      if (asked !== scan) return;
      keys.sort((one, other) => text(one.key).localeCompare(text(other.key), "en", { numeric: true }));
      list.append(...keys.map((key) => entry(key, asked.database)));
      const found = counted(list.childElementCount, "key") + (asked.isComplete ? "" : " so far");
      update(
        status,
        html("p", { class: "remark" }, found),
        !asked.isComplete && button("More", () => more(asked)),
        asked.failures.length > 0 &&
          problem(`The keys of ${counted(asked.failures.length, "shard")} are unknown.\n${asked.failures.join("\n")}`),
      );
    } catch (error) {
      if (asked === scan) update(status, problem(error));
    }
  }

  /**
   * @param {import("./scan.js").Found} found
   * @param {number} number of its database
   */
  function entry(found, number) {
    const facts = html("small", {}, summary(found));
    const choice = button(shortened(text(found.key), 200) || "(empty name)", () => {
      show(valueView(found.key, number, (latest) => update(facts, summary(latest))));
      choice.setAttribute("aria-current", "true");
    });
    return html("li", {}, choice, facts);
  }

  /** @param {HTMLElement} view */
  function show(view) {
    list.querySelector("[aria-current]")?.removeAttribute("aria-current");
    value.replaceChildren(view);
    value.scrollIntoView({ block: "nearest" });
  }

  search();
  const query = form(
    search,
    labelled("Pattern", pattern),
    labelled("Type", type),
    labelled("Database", database),
    html("button", { class: "primary" }, "Search"),
    button("Delete by pattern…", () => deleteKeys(pattern.value, Number(database.value), search), { class: "danger" }),
  );
  return [
    html(
      "div",
      { class: "stack" },
      indexList(signal, (name) => show(indexView(name))),
      html("section", { class: "card query" }, query),
      html("div", { class: "browser" }, card("Keys", status, list), value),
    ),
  ];
}

/** @param {import("./scan.js").Found} found */
function summary({ type = "", memoryBytes, seconds }) {
  if (type === "none") return "deleted";
  const expiry = seconds !== undefined && (seconds < 0 ? "no expiry" : `expires in ${duration(Number(seconds))}`);
  return [typeName(type), memoryBytes && bytes(memoryBytes), expiry].filter(Boolean).join(" · ");
}
