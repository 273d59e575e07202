// Shows one search index: its schema, the reasons for its failures, and the results of a query.

import { ask, fields, pairs } from "../base/api.js";
import { html } from "../base/dom.js";
import { count, counted, flattened, shortened } from "../base/format.js";
import { badge, button, cell, figureList, form, labelled, load, section, table } from "../base/widgets.js";
import { split } from "../commands/syntax.js";

/** @typedef {import("../base/api.js").Word} Word */

const rowCount = 20;

/** @param {Word} name */
export function indexView(name) {
  const view = html("div");
  load(view, async () => {
    const index = fields(await ask(["FT.INFO", name]));
    const schema = /** @type {any[][]} */ (index.attributes).map(([, source, , field, , type, ...options]) =>
      [field, source, type, flattened(options)].map((word) => cell(word)),
    );
    return [
      html("div", { class: "bar" }, html("h2", { class: "key" }, cell(name), badge("index"))),
      figureList(pairs(index.index_definition)),
      section("Schema", table(["Field", "Source", "Type", "Options"], schema)),
      Number(index.hash_indexing_failures) > 0 && failures(index),
      ...queryBox(name),
    ];
  });
  return view;
}

/** @param {Record<string, any>} index */
function failures(index) {
  const open = /** @type {any[][]} */ (index.failed_documents).map(fields);
  const rows = open.map(({ key, field, reason }) => [cell(key), cell(field), cell(reason)]);
  return rows.length > 0
    ? section("The latest keys that could not be indexed", table(["Key", "Field", "Reason"], rows))
    : section("Earlier failures", figureList(pairs(index["Index Errors"])));
}

/** @param {Word} name */
function queryBox(name) {
  const plain = { spellcheck: "false", autocomplete: "off" };
  const query = html("input", { name: "query", placeholder: "*", ...plain });
  const options = html("input", { name: "options", placeholder: "SORTBY price DESC", ...plain });
  const results = html("div", { class: "results", "aria-live": "polite" });

  /** @type {(typed: string, more: string, offset: number) => Promise<void>} */
  const search = (typed, more, offset) =>
    load(results, async () => {
      if (/(^|\s)(LIMIT|NOCONTENT|RETURN\s+0|WITH(SCORES|PAYLOADS|SORTKEYS))(\s|$)/i.test(more)) {
        throw new Error("This option changes the form of the reply. Use it on the page Commands.");
      }
      const command = ["FT.SEARCH", name, typed || "*", "LIMIT", String(offset), String(rowCount), ...split(more)];
      const [total, ...found] = await ask(command);
      const rows = pairs(found).map(([key, content]) => {
        const lines = pairs(content ?? []).map((pair) => shortened(pair.map(flattened).join(": "), 300));
        return [cell(key), cell(lines.join("\n"), 4000)];
      });
      const bar = html(
        "div",
        { class: "bar" },
        html("p", { class: "remark" }, `${counted(total, "document")} · page ${count(offset / rowCount + 1)}`),
        button("Previous", () => search(typed, more, offset - rowCount), { disabled: offset === 0 }),
        button("Next", () => search(typed, more, offset + rowCount), { disabled: offset + rowCount >= total }),
      );
      return [bar, table(["Key", "Fields"], rows)];
    });

  const controls = [labelled("Query", query), labelled("Options", options), html("button", {}, "Run the query")];
  const submit = () => search(query.value.trim(), options.value, 0);
  return [html("div", { class: "query" }, form(submit, controls)), results];
}
