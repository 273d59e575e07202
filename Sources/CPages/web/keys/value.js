// Shows the value of one key.

import { ask } from "../base/api.js";
import { html } from "../base/dom.js";
import { bytes, counted, duration, shortened, text } from "../base/format.js";
import { badge, button, code, empty, problem, table } from "../base/widgets.js";
import { readers } from "./readers.js";

const greatestCellLength = 4000;

/**
 * @param {import("../base/api.js").Word} key
 * @param {number} database
 */
export function valueView(key, database) {
  const [title, content] = [html("h2", { class: "key" }, code(shortened(text(key), 300))), html("div")];
  const send = (/** @type {import("../base/api.js").Word[]} */ command) => ask(command, { database });
  const fail = (/** @type {unknown} */ error) => content.replaceChildren(problem(error));

  async function open() {
    const type = await send(["TYPE", key]);
    const reader = readers[type];
    if (!reader)
      return content.replaceChildren(
        empty(type === "none" ? "The key does not exist any more." : `The type ${type} cannot be shown.`),
      );
    // A user who may read the value need not have the other two rights.
    const optional = [
      ["TTL", key],
      ["MEMORY", "USAGE", key],
    ].map((command) => send(command).catch(() => undefined));
    const [length, seconds, memory] = await Promise.all([send([...[reader.length].flat(), key]), ...optional]);
    const facts = [
      counted(length, reader.unit),
      memory && `${bytes(memory)} of memory`,
      seconds >= 0 && `expires in ${duration(Number(seconds))}`,
    ];
    title.append(badge(type));
    return turnTo([reader.start], reader, length, facts.filter(Boolean).join(" · "));
  }

  /**
   * @param {string[]} cursors of all pages up to this one
   * @param {import("./readers.js").Reader} reader
   * @param {number} length
   * @param {string} facts
   */
  async function turnTo(cursors, reader, length, facts) {
    const cursor = cursors[cursors.length - 1];
    const { rows, next } = reader.page(await send(reader.command(key, cursor, length)), cursor, length);
    const turn = (/** @type {string[]} */ to) => turnTo(to, reader, length, facts).catch(fail);
    const buttons = [
      button("Previous", () => turn(cursors.slice(0, -1)), { disabled: cursors.length === 1 }),
      button("Next", () => turn([...cursors, next ?? ""]), { disabled: !next }),
    ];
    const hadFocus = content.contains(document.activeElement);
    const cells = rows.map((row) => row.map((cell) => code(shortened(cell, greatestCellLength))));
    content.replaceChildren(
      html("div", { class: "bar" }, html("p", { class: "remark" }, `${facts} · page ${cursors.length}`), buttons),
      reader.headings.length > 0
        ? table(reader.headings, cells)
        : html("pre", { class: "scroller", tabindex: 0 }, rows[0][0]),
    );
    if (hadFocus) buttons[next ? 1 : 0].focus();
  }

  open().catch(fail);
  return [html("div", { class: "bar" }, title), content];
}
