// Explains the command that is being typed, from COMMAND DOCS.

import { ask, fields, pairs } from "../base/api.js";
import { html } from "../base/dom.js";
import { button, code, empty } from "../base/widgets.js";

/**
 * The fields of COMMAND DOCS, by a name such as `CLIENT LIST`.
 * @typedef {Map<string, Record<string, any>>} Manual
 */

const greatestSuggestionCount = 30;

/** @returns {Promise<Manual>} */
export async function loadManual() {
  /**
   * @param {any[]} reply
   * @returns {[string, Record<string, any>][]}
   */
  const entries = (reply) =>
    pairs(reply).flatMap(([name, list]) => {
      const facts = fields(list);
      return [[name.toUpperCase().replace("|", " "), facts], ...entries(facts.subcommands ?? [])];
    });
  return new Map(entries(await ask(["COMMAND", "DOCS"])).sort((one, other) => one[0].localeCompare(other[0])));
}

/**
 * @param {Manual} manual
 * @param {string} line
 * @param {(name: string) => void} complete
 */
export function help(manual, line, complete) {
  const words = line.trim().toUpperCase().split(/\s+/);
  if (!words[0]) return [empty("Type a command to see what it does.")];
  const typed = words.slice(0, 2).join(" ");
  const name = manual.has(typed) ? typed : words[0];
  const facts = manual.get(name);
  const suggestions = [...manual]
    .filter(([other]) => other !== name && other.startsWith(typed))
    .slice(0, greatestSuggestionCount);
  if (!facts && suggestions.length === 0) return [empty("No command has this name.")];
  return [
    facts &&
      html(
        "div",
        { class: "entry" },
        code([name, ...(facts.arguments ?? []).map(usage)].join(" ")),
        html("p", {}, facts.summary),
        html(
          "p",
          { class: "remark" },
          [facts.group, facts.since && `since ${facts.since}`, facts.complexity].filter(Boolean).join(" · "),
        ),
      ),
    html(
      "ul",
      { class: "keys" },
      suggestions.map(([other, { summary }]) =>
        html(
          "li",
          {},
          button(other, () => complete(other), { title: summary }),
        ),
      ),
    ),
  ];
}

/**
 * @param {any[]} reply an argument of COMMAND DOCS
 * @returns {string}
 */
function usage(reply) {
  const { name, display_text: label = name, type, token, flags = [], arguments: parts = [] } = fields(reply);
  const value =
    type === "pure-token" ? "" : parts.length > 0 ? parts.map(usage).join(type === "oneof" ? " | " : " ") : label;
  const once = [token, value].filter(Boolean).join(" ");
  const all = flags.includes("multiple") ? `${once} [${flags.includes("multiple_token") ? once : value} …]` : once;
  return flags.includes("optional") ? `[${all}]` : type === "oneof" ? `<${all}>` : all;
}
