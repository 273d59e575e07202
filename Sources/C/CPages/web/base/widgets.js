// The parts that several pages have.

import { html } from "./dom.js";
import { flattened, shortened, text } from "./format.js";

/** @typedef {import("./dom.js").Child} Child */

/**
 * @param {string} title
 * @param {Child} tools
 * @param {Child[]} content
 */
export function card(title, tools, ...content) {
  return html("section", { class: "card" }, html("div", { class: "bar" }, html("h2", {}, title), tools), ...content);
}

/**
 * @param {string} label
 * @param {string} value
 * @param {string} detail
 * @param {string} tone
 */
export function tile(label, value, detail, tone = "") {
  return html(
    "div",
    { class: `card tile ${tone}` },
    html("span", {}, label),
    html("b", {}, value),
    html("small", {}, detail),
  );
}

/**
 * @param {string} label
 * @param {string} tone
 */
export const badge = (label, tone = "") => html("span", { class: `badge ${tone}` }, label);

/**
 * @param {string} label
 * @param {() => unknown} onclick
 * @param {import("./dom.js").Attributes} attributes
 */
export const button = (label, onclick, attributes = {}) =>
  html("button", { type: "button", onclick, ...attributes }, label);

/**
 * @param {string} label
 * @param {HTMLElement} control
 */
export const labelled = (label, control) => html("label", {}, html("span", {}, label), control);

/**
 * @param {string} name
 * @param {[value: string, label: string][]} options
 */
export function select(name, options) {
  return html(
    "select",
    { name },
    options.map(([value, label]) => html("option", { value }, label)),
  );
}

/**
 * Buttons of which one is pressed.
 * @param {string[]} labels
 * @param {(label: string) => unknown} choose
 */
export function segments(labels, choose) {
  const buttons = labels.map((label, index) =>
    button(
      label,
      () => {
        buttons.forEach((other, position) => other.setAttribute("aria-pressed", String(position === index)));
        choose(label);
      },
      { "aria-pressed": String(index === 0) },
    ),
  );
  return html("div", { class: "segments", role: "group" }, buttons);
}

/**
 * A heading that begins with `#` stands above numbers.
 * @param {string[]} headings
 * @param {Child[][]} rows
 * @param {string[]} keys identify the rows, so that a button keeps its subject when the order changes.
 */
export function table(headings, rows, keys = []) {
  const align = headings.map((heading) => ({ class: heading.startsWith("#") && "number" }));
  const head = html(
    "tr",
    {},
    headings.map((heading, index) => html("th", align[index], heading.replace("#", ""))),
  );
  const body = rows.map((row, rank) =>
    html(
      "tr",
      { "data-key": keys[rank] },
      row.map((cell, index) => html("td", align[index], cell)),
    ),
  );
  return html(
    "div",
    { class: "scroller", tabindex: 0 },
    html("table", {}, html("thead", {}, head), html("tbody", {}, body)),
  );
}

/** @param {string} text */
export const code = (text) => html("code", {}, text);

/**
 * Shows the parts of a sentence between backticks as code.
 * @param {string} sentence
 */
export const prose = (sentence) => sentence.split("`").map((part, index) => (index % 2 ? code(part) : part));

/** @param {string} sentence */
export const empty = (sentence) => html("p", { class: "empty" }, prose(sentence));

/** @param {unknown} error */
export function problem(error) {
  return html("p", { class: "problem", role: "alert" }, error instanceof Error ? error.message : String(error));
}

/**
 * @param {() => unknown} submit
 * @param {Child[]} children
 */
export function form(submit, ...children) {
  const onsubmit = (/** @type {Event} */ event) => {
    event.preventDefault();
    submit();
  };
  return html("form", { onsubmit }, ...children);
}

/**
 * Shows the beginning of a string from the server.
 * @param {import("./api.js").Word} word
 */
export const cell = (word, length = 300) => code(shortened(text(word), length));

/**
 * @param {Child} title
 * @param {Child[]} content
 */
export const section = (title, ...content) => html("section", {}, html("h3", {}, title), ...content);

/**
 * Shows a name such as `chunkSize` as "chunk size", and leaves out empty values.
 * @param {[name: string, reply: any][]} figures
 */
export function figureList(figures) {
  const items = figures.map(([name, reply]) => {
    const label = name.replace(/([a-z])(?:_|-|(?=[A-Z]))/g, "$1 ").toLowerCase();
    const value = flattened(reply);
    return value && html("div", {}, html("dt", {}, label), html("dd", {}, cell(value)));
  });
  return html("dl", {}, items);
}

/**
 * @param {string} title
 * @param {string[]} headings
 * @param {Child[][]} rows
 * @param {string} absence
 */
export function ranking(title, headings, rows, absence) {
  return card(title, null, rows.length > 0 ? table(headings, rows) : empty(absence));
}

/** @param {string[]} failures of the nodes that a result lacks */
export const gaps = (failures) =>
  failures.length > 0 && problem(["This result is incomplete.", ...failures].join("\n"));

/** @type {WeakMap<Element, Promise<unknown>>} */
const latestLoads = new WeakMap();

/**
 * Fills `element` with the result of `read`, or with its error, unless a later load has begun.
 * @param {Element} element
 * @param {() => Promise<import("./dom.js").Leaf[]>} read
 * @param {HTMLButtonElement} [trigger] is disabled meanwhile
 */
export async function load(element, read, trigger) {
  const reading = read().catch((error) => [problem(error)]);
  latestLoads.set(element, reading);
  trigger?.toggleAttribute("disabled", true);
  if (trigger || !element.firstChild) element.replaceChildren(empty("Reading…"));
  const content = await reading;
  if (latestLoads.get(element) !== reading) return;
  element.replaceChildren(...html("div", {}, content).childNodes);
  trigger?.toggleAttribute("disabled", false);
}
