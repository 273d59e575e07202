// The buttons and dialogs that change one key.

import { html, update } from "../base/dom.js";
import { bytes, shortened, text } from "../base/format.js";
import { button, code, form, labelled, problem } from "../base/widgets.js";
import { binary, escaped, fromBinary, needsEscapes, unescaped } from "../base/words.js";
import { greatestEditByteCount, writers } from "./writers.js";

/** @typedef {import("../base/api.js").Word} Word */

export class Editor {
  /**
   * @param {Word} key
   * @param {string} type
   * @param {import("./details.js").Send} send
   * @param {() => unknown} reload is called after each write that the server has not refused
   */
  constructor(key, type, send, reload) {
    this.key = key;
    this.writer = writers[type] ?? {};
    this.send = send;
    this.reload = reload;
  }

  keyButtons() {
    const { read, add } = this.writer;
    const editWhole = (/** @type {Word[]} */ command) =>
      this.send(command).then(
        (value) => (value === null ? this.reload() : this.edit([value], "Value")),
        (error) => this.dialog("Edit", [problem(error)]),
      );
    const remove = () => this.confirm("Delete", ["This deletes the whole key."], ["DEL", this.key]);
    return [
      read && button("Edit", () => editWhole(read(this.key))),
      add && button("Add", () => this.add(add)),
      button("Expiry", () => this.expire()),
      button("Delete", remove, { class: "destructive" }),
    ];
  }

  /**
   * @param {Word[]} row
   * @param {string} heading of its last cell
   */
  rowButtons(row, heading) {
    const [{ edit, remove }, name, quiet] = [this.writer, shortened(text(row[0]), 100), { class: "quiet" }];
    const effect = ["This removes ", code(row.map((cell) => shortened(text(cell), 100)).join(": ")), "."];
    return [
      edit && button("Edit", () => this.edit(row, `${heading.replace("#", "")} (${name})`), quiet),
      remove && button("Remove", () => this.confirm("Remove", effect, remove(this.key, row)), quiet),
    ];
  }

  /**
   * @param {Word[]} row
   * @param {string} label
   */
  edit(row, label) {
    const [{ edit }, old] = [this.writer, row[row.length - 1]];
    if (!edit || binary(old).length > greatestEditByteCount) {
      return this.dialog("Edit", [problem(`The console edits values of up to ${bytes(greatestEditByteCount)}.`)]);
    }
    const { controls, words } = wordFields([label], old);
    this.dialog("Edit", controls, () => this.write(edit(this.key, row, words()[0])));
  }

  /** @param {NonNullable<import("./writers.js").Writer["add"]>} addition */
  add({ labels, command }) {
    const { controls, words } = wordFields(labels, "");
    this.dialog("Add", controls, async () => {
      if ((await this.write(command(this.key, words()))) === 0) throw new Error("The key already has this element.");
    });
  }

  expire() {
    // EXPIRE with less than one second would delete the key.
    const seconds = html("input", { name: "seconds", type: "number", min: 1, required: true });
    const never = html("input", { name: "never", type: "checkbox" });
    never.onchange = () => (seconds.disabled = never.checked);
    const removal = html("label", { class: "choice" }, never, "Remove the expiry");
    this.dialog("Expiry", [labelled("Seconds from now", seconds), removal], () =>
      this.write(never.checked ? ["PERSIST", this.key] : ["EXPIRE", this.key, seconds.value]),
    );
  }

  /**
   * @param {string} verb
   * @param {(string | Node)[]} effect
   * @param {Word[]} command
   */
  confirm(verb, effect, command) {
    const consent = html("button", { class: "destructive" }, verb);
    this.dialog(verb, [html("p", {}, effect, " It cannot be undone.")], () => this.write(command), consent);
  }

  /** @param {Word[]} command */
  async write(command) {
    // In JSON, a control character would take six bytes of the request.
    const reply = await this.send(command.map((word) => fromBinary(binary(word))));
    await this.reload();
    if (reply === null) throw new Error("Nothing was written, because the value has changed since you opened it.");
    return reply;
  }

  /**
   * The dialog stays open after an error, so that the user's text is not lost.
   * @param {string} title
   * @param {HTMLElement[]} content
   * @param {() => Promise<unknown>} [save]
   */
  dialog(title, content, save, consent = html("button", { class: "primary" }, "Save")) {
    const [dialog, outcome] = [html("dialog", { "aria-label": title }), html("div")];
    const close = () => dialog.close();
    const submit = async () => {
      consent.disabled = true;
      try {
        await save?.();
        close();
      } catch (error) {
        update(outcome, problem(error));
        consent.disabled = false;
      }
    };
    const footer = html("footer", {}, button("Cancel", close), save && consent);
    dialog.append(html("h2", {}, title), form(submit, code(shortened(text(this.key), 200)), content, outcome, footer));
    dialog.onclose = () => dialog.remove();
    document.body.append(dialog);
    dialog.showModal();
  }
}

/**
 * @param {string[]} labels
 * @param {Word} initial
 */
function wordFields(labels, initial) {
  const isBinary = needsEscapes(initial);
  const areas = labels.map(() =>
    html("textarea", { rows: initial ? 10 : 3, spellcheck: "false" }, isBinary ? escaped(initial) : String(initial)),
  );
  // Backslashes in the text would change their meaning with the choice, so it is then fixed.
  const escapes = html("input", { type: "checkbox", checked: isBinary, disabled: areas[0].value.includes("\\") });
  return {
    controls: [
      ...labels.map((label, index) => labelled(label, areas[index])),
      html("label", { class: "choice" }, escapes, "Read \\xff as a byte, and \\\\ as a backslash"),
    ],
    words: () => areas.map(({ value }) => (escapes.checked ? unescaped(value) : value)),
  };
}
