// Asks before a command that destroys data or takes a node out of service.

import { html } from "../base/dom.js";
import { shortened, text } from "../base/format.js";
import { button, code } from "../base/widgets.js";

/** @type {[RegExp, string][]} */
const dangers = [
  [/^(flushall|flushdb|sflush|trimslots|cluster flushslot) /, "deletes keys"],
  [/^ft\._?dropindex(ifx)? /, "deletes an index, and with DD its keys"],
  [/^swapdb /, "exchanges the keys of two databases"],
  [/^(function (flush|delete|restore)|script flush) /, "deletes functions or scripts"],
  [/^acl (deluser|load) /, "may lock users out"],
  [/^shutdown /, "ends the server"],
  [/^(replicaof|slaveof|cluster replicate) /, "may replace all keys of the node"],
  [/^cluster (reset|flushslots|delslots|delslotsrange|forget|drain) /, "takes slots or a node out of the cluster"],
  [/^cluster failover (force|takeover) /, "may lose the last writes"],
  [/^debug /, "may stop the server or delete its keys"],
];
/**
 * These ask only before they reach several nodes.
 * @type {[RegExp, string][]}
 */
const clusterDangers = [
  [/^config set /, "replaces a setting on each node"],
  [/^acl setuser /, "changes a user on each node"],
  [/^acl (setrole|delrole) /, "changes a role on each node"],
];

/**
 * Returns what the command may destroy; undefined if it needs no question.
 * @param {import("../base/api.js").Word[]} words
 * @param {boolean} reachesSeveral
 */
export function danger(words, reachesSeveral) {
  const line = `${words.slice(0, 4).map(text).join(" ")} `.toLowerCase().replace(/^cluster everywhere /, "");
  return [...dangers, ...(reachesSeveral ? clusterDangers : [])].find(([pattern]) => pattern.test(line))?.[1];
}

/**
 * Returns the chosen target; undefined if the operator declines. Cancel has the focus.
 * @param {string} typed
 * @param {string} effect
 * @param {[target: string, label: string][]} choices
 * @returns {Promise<string | undefined>}
 */
export function askFirst(typed, effect, choices) {
  const isFinal = dangers.some(([, known]) => known === effect);
  return new Promise((resolve) => {
    const end = (/** @type {string | undefined} */ target) => {
      resolve(target);
      dialog.close();
      dialog.remove();
    };
    /** @type {HTMLDialogElement} */
    const dialog = html(
      "dialog",
      { "aria-label": "Run this command?", onclose: () => end(undefined) },
      html("h2", {}, "Run this command?"),
      html("p", {}, code(shortened(typed, 200)), ` ${effect}.${isFinal ? " This cannot be undone." : ""}`),
      html(
        "footer",
        {},
        button("Cancel", () => end(undefined)),
        choices.map(([target, label]) => button(`Run on ${label}`, () => end(target), { class: "destructive" })),
      ),
    );
    document.body.append(dialog);
    dialog.showModal();
  });
}
