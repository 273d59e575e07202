// Runs the commands that the operator types.

import { run } from "../base/api.js";
import { html, update } from "../base/dom.js";
import { shortened, text } from "../base/format.js";
import { card, form, gaps, labelled, problem, select } from "../base/widgets.js";
import { askFirst, danger } from "./consent.js";
import { help, loadManual } from "./help.js";
import { groups, requireOwnFile, route, runByKeys, runMerged, runShared } from "./routing.js";
import { spell, split } from "./syntax.js";

/** Each command gets a new connection, so these would only seem to work. */
const needsConnection = /^(multi|exec|discard|watch|select|auth|hello|monitor|[ps]?subscribe)$/i;
const greatestReplyLength = 200_000;
const greatestEntryCount = 500;

/**
 * @param {import("../base/watch.js").Watch} watch
 * @param {AbortSignal} signal
 */
export function commandsPage(watch, signal) {
  const node = select("node", [
    ["", "the whole cluster"],
    ...[...groups.keys()].map((label) => /** @type {[string, string]} */ ([label, label])),
  ]);
  // A choice is never changed or removed, so that no command goes to another node than the one that was chosen.
  watch.observe(signal, () => {
    const listed = new Set([...node.options].map((option) => option.value));
    const added = (watch.cluster?.nodes ?? []).filter(({ id }) => !listed.has(id));
    node.append(...added.map(({ id, address }) => html("option", { value: id }, address)));
  });
  const database = html("input", { name: "database", type: "number", min: 0, value: 0 });
  const line = html("input", {
    name: "command",
    placeholder: "GET greeting",
    autofocus: true,
    spellcheck: "false",
    autocomplete: "off",
    onkeydown: recall,
  });
  const [transcript, advice] = [
    html("div", { class: "transcript", role: "log", tabindex: 0 }),
    html("div", { class: "help" }),
  ];
  /** @type {string[]} */
  const history = [];
  let position = 0;

  async function submit() {
    const typed = line.value.trim();
    if (!typed) return;
    position = history.push(typed);
    line.value = "";
    try {
      const words = split(typed);
      if (needsConnection.test(text(words[0]))) throw new Error("This needs a lasting connection. Use redis-cli.");
      await dispatch(typed, words, Number(database.value));
    } catch (error) {
      record(typed, "").result.replaceWith(problem(error));
    }
    transcript.scrollTo(0, transcript.scrollHeight);
  }

  /**
   * @param {string} typed
   * @param {import("../base/api.js").Word[]} words
   * @param {number} database
   */
  async function dispatch(typed, words, database) {
    const isRouted = watch.session.isCluster && !node.value;
    const { group, merge } = route(words);
    const usual = isRouted ? (group ?? "") : node.value;
    const effect = danger(words, groups.has(usual));
    const target = effect ? await askFirst(typed, effect, choices(usual)) : usual;
    if (target === undefined) return;
    if (isRouted && !target) return show(typed, "", runByKeys(words, database));
    if (watch.session.isCluster) await requireOwnFile(words);
    const shared = target === "all nodes" ? await runShared(words) : undefined;
    if (shared) return show(typed, target, Promise.resolve(shared));
    const chosen = { id: target || undefined, address: target && watch.journal.name(target) };
    const targets = (await groups.get(target)?.(watch.session)) ?? [chosen];
    if (isRouted && merge) return show(typed, target, runMerged(words, database, targets, merge));
    for (const { id, address } of targets) {
      const running = run([words], { node: id, database });
      const outcome = running.then(({ address, replies }) => ({ source: address, reply: replies[0] }));
      await show(typed, address, outcome);
    }
  }

  /**
   * The targets that the question offers. The empty one is the node of the console.
   * @param {string} usual
   * @returns {[string, string][]}
   */
  function choices(usual) {
    if (node.value) return [[node.value, node.selectedOptions[0].text]];
    if (!usual) return [["", watch.session.address]];
    return [
      ["", `${watch.session.address} only`],
      [usual, usual],
    ];
  }

  /**
   * @param {string} typed
   * @param {string} address is shown until the outcome is known
   * @param {Promise<import("./routing.js").Outcome>} outcome
   */
  async function show(typed, address, outcome) {
    const { source, result } = record(typed, address);
    try {
      const { source: name, reply, failures = [] } = await outcome;
      update(source, name);
      update(result, reply !== undefined && shortened(spell(reply), greatestReplyLength));
      result.classList.toggle("bad", Boolean(reply?.error));
      result.after(gaps(failures) || "");
    } catch (error) {
      result.replaceWith(problem(error));
    }
  }

  /**
   * Adds an entry to the transcript.
   * @param {string} typed
   * @param {string} address
   */
  function record(typed, address) {
    const [source, result] = [html("small", {}, address), html("pre", {}, "…")];
    transcript.append(html("div", {}, html("p", {}, html("b", {}, typed), source), result));
    if (transcript.childElementCount > greatestEntryCount) transcript.firstChild?.remove();
    return { source, result };
  }

  /**
   * The arrow keys bring back earlier commands.
   * @param {KeyboardEvent} event
   */
  function recall(event) {
    if (event.key !== "ArrowUp" && event.key !== "ArrowDown") return;
    event.preventDefault();
    position = Math.max(0, Math.min(history.length, position + (event.key === "ArrowUp" ? -1 : 1)));
    type(history[position] ?? "");
  }

  /** @param {string} words */
  function type(words) {
    line.value = words;
    line.focus();
    line.dispatchEvent(new Event("input"));
  }

  loadManual().then(
    (manual) => {
      const explain = () =>
        update(
          advice,
          help(manual, line.value, (name) => type(`${name} `)),
        );
      line.addEventListener("input", explain);
      explain();
    },
    (error) => update(advice, problem(error)),
  );

  const prompt = form(
    submit,
    labelled("Command", line),
    watch.session.isCluster && labelled("Runs on", node),
    labelled("Database", database),
    html("button", { class: "primary" }, "Run"),
  );
  return [
    html(
      "div",
      { class: "stack" },
      html("section", { class: "card query" }, prompt),
      html("div", { class: "terminal" }, card("Replies", null, transcript), card("Help", null, advice)),
    ),
  ];
}
