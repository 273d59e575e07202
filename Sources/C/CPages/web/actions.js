// The dialogs that change a cluster. Each shows its plan, asks, and then follows the progress.

import { call } from "./base/api.js";
import { html, update } from "./base/dom.js";
import { count } from "./base/format.js";
import { sleep } from "./base/repeat.js";
import { button, empty, form, labelled, problem, prose, select } from "./base/widgets.js";

/** @typedef {import("./base/model.js").Member} Member */
/** @typedef {{isRunning: boolean, notes: string[], done: number, total?: number, failure?: string}} Report */

export function meet() {
  const address = html("input", { name: "address", placeholder: "10.0.0.7:6379", required: true, spellcheck: "false" });
  const role = select("role", [
    ["primary", "a primary without slots"],
    ["replica", "a replica"],
  ]);
  const action = () => ({ meet: { address: address.value.trim(), asReplica: role.value === "replica" } });
  open("Meet a node", [labelled("IP address and port", address), labelled("It joins as", role)], action);
}

export function rebalance() {
  const measure = select("measure", [
    ["slots", "number of slots"],
    ["memory", "memory"],
    ["load", "load"],
  ]);
  open("Rebalance", [labelled("Give each shard the same", measure)], () => ({ rebalance: { by: measure.value } }));
}

/**
 * @param {string} firstPattern
 * @param {number} firstDatabase
 * @param {() => void} onEnd
 */
export function deleteKeys(firstPattern, firstDatabase, onEnd) {
  const pattern = html("input", { name: "match", value: firstPattern, required: true, spellcheck: "false" });
  const database = html("input", { name: "number", type: "number", min: 0, value: firstDatabase, required: true });
  const action = () => ({ deleteKeys: { pattern: pattern.value, database: Number(database.value) } });
  const questions = [labelled("Pattern, for keys of all types", pattern), labelled("Database", database)];
  open("Delete keys", questions, action, "keys are deleted", onEnd);
}

/**
 * The buttons for the actions on one node.
 * @param {Member} node
 * @param {string} style
 */
export function nodeActions({ id, address, role, health }, style = "") {
  const failOver = () => open(`Fail over to ${address}`, [], () => ({ failOver: { node: id } }));
  const remove = () => open(`Remove ${address}`, [], () => ({ remove: { node: id } }));
  return [
    role === "replica" &&
      health !== "down" &&
      button("Fail over", failOver, { class: style, "aria-label": `Fail over to ${address}` }),
    button("Remove", remove, { class: `${style} danger`, "aria-label": `Remove ${address}` }),
  ];
}

/**
 * @param {string} title
 * @param {HTMLElement[]} questions
 * @param {() => object} action
 * @param {string} deed the words after "3 of 7"
 * @param {() => void} [onEnd]
 */
function open(title, questions, action, deed = "slots have moved", onEnd = undefined) {
  const body = html("div");
  /** @type {HTMLDialogElement} */
  const dialog = html("dialog", { "aria-label": title, onclose: () => dialog.remove() }, html("h2", {}, title), body);
  const close = (/** @type {string} */ label) => button(label, () => dialog.close());
  const footer = (/** @type {HTMLElement[]} */ ...buttons) => html("footer", {}, buttons);

  /** @param {HTMLElement[]} content */
  function show(...content) {
    body.replaceChildren(...content);
    /** @type {HTMLElement | null} */ (body.querySelector("input, select, button"))?.focus();
  }

  function ask(/** @type {HTMLElement[]} */ ...notices) {
    show(
      form(plan, questions, notices, footer(close("Cancel"), html("button", { class: "primary" }, "Show the plan"))),
    );
  }

  async function plan() {
    show(empty("Asking the nodes…"), footer(close("Cancel")));
    try {
      /** @type {{id: number, steps: string[], remarks: string[]}} */
      const { id, steps, remarks } = await call("plan", action());
      const notes = remarks.map((remark) => html("p", { class: "remark" }, prose(remark)));
      if (steps.length === 0) return show(empty("There is nothing to change."), ...notes, footer(close("Close")));
      const list = html(
        "ol",
        { class: "steps" },
        steps.map((step) => html("li", {}, step)),
      );
      show(
        list,
        ...notes,
        footer(
          close("Cancel"),
          button("Apply", () => apply(id), { class: "primary" }),
        ),
      );
    } catch (error) {
      if (questions.length > 0) ask(problem(error));
      else show(problem(error), footer(close("Close")));
    }
  }

  /**
   * The dialog moves to a corner, so that the map can be watched.
   * @param {number} id
   */
  async function apply(id) {
    const progress = html("div", { "aria-live": "polite" });
    dialog.onclose = null;
    dialog.close();
    dialog.classList.add("docked");
    dialog.show();
    show(progress, footer(button("Close", () => dialog.remove())));
    try {
      /** @type {Report} */
      let report = await call("apply", { id });
      for (; report.isRunning && dialog.isConnected; report = await call("job")) {
        update(progress, describe(report, deed));
        await sleep(300);
      }
      update(progress, describe(report, deed));
      onEnd?.();
    } catch (error) {
      progress.append(problem(error));
    }
  }

  document.querySelector("dialog")?.remove();
  document.body.append(dialog);
  dialog.showModal();
  if (questions.length > 0) ask();
  else plan();
}

/**
 * @param {Report} report
 * @param {string} deed
 */
function describe({ isRunning, notes, done, total, failure }, deed) {
  const status = total ? `${count(done)} of ${count(total)} ${deed}.` : "Working…";
  return [
    html(
      "ol",
      { class: "steps" },
      notes.map((note) => html("li", {}, note)),
    ),
    isRunning && html("progress", total ? { value: done, max: total } : {}),
    isRunning && html("p", { class: "remark" }, `${status} The change goes on if you close this.`),
    !isRunning && (failure ? problem(failure) : html("p", { class: "success" }, "Done.")),
  ];
}
