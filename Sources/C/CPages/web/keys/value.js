// Shows the value of one key.

import { ask } from "../base/api.js";
import { html } from "../base/dom.js";
import { bytes, counted, duration, text } from "../base/format.js";
import { badge, button, cell, empty, load, problem, table } from "../base/widgets.js";
import { Editor } from "./editor.js";
import { readers } from "./readers.js";
import { typeName, types } from "./types.js";

/** @typedef {import("../base/api.js").Word} Word */

const greatestCellLength = 4000;

/**
 * @param {Word} key
 * @param {number} database
 * @param {(found: import("./scan.js").Found) => void} [report] gets the facts of the key after each reading
 */
export function valueView(key, database, report) {
  const view = html("div");
  const send = (/** @type {Word[]} */ command) => ask(command, { database });
  /** The type that is shown, and the cursors of its pages after the first, up to the one that is shown. */
  let shown = { type: "", cursors: /** @type {string[]} */ ([]) };
  const reload = () => load(view, read);

  /** @returns {Promise<import("../base/dom.js").Leaf[]>} */
  async function read() {
    // A user who may read the value need not have the other two rights.
    const optional = [send(["TTL", key]), send(["MEMORY", "USAGE", key])].map((reply) => reply.catch(() => undefined));
    const [type, seconds, memoryBytes] = await Promise.all([send(["TYPE", key]), ...optional]);
    report?.({ key, type, seconds, memoryBytes });
    if (type === "none") return [empty("The key does not exist any more.")];
    if (type !== shown.type) shown = { type, cursors: [] };
    const editor = new Editor(key, type, send, reload);
    // A key that is too large to read can still be deleted.
    const unread = (/** @type {Error} */ error) => ({ size: "", buttons: turnButtons(), content: problem(error) });
    const [details, page] = await Promise.all([
      types[type]?.details?.(key, send).catch((error) => [problem(error)]),
      readers[type] && readPage(readers[type], editor).catch(unread),
    ]);
    const facts = [
      page?.size,
      memoryBytes && `${bytes(memoryBytes)} of memory`,
      seconds >= 0 && `expires in ${duration(Number(seconds))}`,
      page && `page ${shown.cursors.length + 1}`,
    ];
    const title = html("h2", { class: "key" }, cell(key), badge(typeName(type)));
    return [
      html("div", { class: "bar" }, title, editor.keyButtons()),
      html("div", { class: "bar" }, html("p", { class: "remark" }, facts.filter(Boolean).join(" · ")), page?.buttons),
      ...(details ?? []),
      types[type] ? page?.content : empty(`The type ${type} cannot be shown.`),
    ];
  }

  /**
   * @param {import("./readers.js").Reader} reader
   * @param {Editor} editor
   */
  async function readPage(reader, editor) {
    const [{ cursors }, { headings }] = [shown, reader];
    const cursor = cursors[cursors.length - 1] ?? reader.start;
    const length = (reader.lengthIn ?? Number)(await send([...[reader.length].flat(), key]));
    const { rows, next } = reader.page(await send(reader.command(key, cursor, length)), cursor, length);
    const cells = (/** @type {Word[]} */ row) => [
      ...row.map((word) => cell(word, greatestCellLength)),
      editor.rowButtons(row, headings[headings.length - 1]),
    ];
    return {
      size: counted(length, reader.unit),
      buttons: turnButtons(next),
      content:
        headings.length > 0
          ? table([...headings, "#"], rows.map(cells))
          : html("pre", { class: "scroller", tabindex: 0 }, text(rows[0][0])),
    };
  }

  /** @param {string} [next] the cursor of the next page */
  function turnButtons(next) {
    const { cursors } = shown;
    return [
      button("Previous", () => turnTo(cursors.slice(0, -1)), { name: "turn", disabled: cursors.length === 0 }),
      button("Next", () => turnTo([...cursors, next ?? ""]), { name: "turn", disabled: !next }),
    ];
  }

  /** @param {string[]} cursors */
  async function turnTo(cursors) {
    shown.cursors = cursors;
    await reload();
    const buttons = [...view.querySelectorAll("button")].filter(({ name, disabled }) => name === "turn" && !disabled);
    buttons.pop()?.focus();
  }

  reload();
  return view;
}
