// Runs the commands that the operator types.

import { primaries, run } from "../base/api.js";
import { html, update } from "../base/dom.js";
import { shortened, text } from "../base/format.js";
import { card, form, labelled, problem, select } from "../base/widgets.js";
import { askFirst, concernsAllShards, danger } from "./consent.js";
import { help, loadManual } from "./help.js";
import { spell, split } from "./syntax.js";

/** Each command gets a new connection, so these would only seem to work. */
const needsConnection = /^(multi|exec|discard|watch|select|auth|hello|monitor|[ps]?subscribe)$/i;
const greatestReplyLength = 200_000;
const greatestEntryCount = 500;
const allPrimaries = "primaries";

/**
 * @param {import("../base/watch.js").Watch} watch
 * @param {AbortSignal} signal
 */
export function commandsPage(watch, signal) {
  const node = select("node", [
    ["", "the owner of the key"],
    [allPrimaries, "all primaries"],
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
    const place = { database: Number(database.value) };
    try {
      const words = split(typed);
      if (needsConnection.test(text(words[0]))) throw new Error("This needs a lasting connection. Use redis-cli.");
      const effect = danger(words);
      const target = effect ? await askFirst(typed, effect, choices(words)) : node.value;
      if (target === undefined) return;
      const ids = target === allPrimaries ? await primaries() : [target];
      if (ids.length === 0) throw new Error("No node owns slots.");
      for (const id of ids) await send(typed, words, { ...place, node: id || undefined });
    } catch (error) {
      record(typed, "").result.replaceWith(problem(error));
    }
    transcript.scrollTo(0, transcript.scrollHeight);
  }

  /**
   * The targets that the question offers. A command without a key runs on the node of the console.
   * @param {import("../base/api.js").Word[]} words
   * @returns {[string, string][]}
   */
  function choices(words) {
    const { isCluster, address } = watch.session;
    if (node.value) return [[node.value, node.selectedOptions[0].text]];
    if (!isCluster || !concernsAllShards(words)) return [["", address]];
    return [
      ["", `${address} only`],
      [allPrimaries, "all primaries"],
    ];
  }

  /**
   * @param {string} typed
   * @param {import("../base/api.js").Word[]} words
   * @param {import("../base/api.js").Place} place
   */
  async function send(typed, words, place) {
    const { source, result } = record(typed, watch.journal.name(place.node));
    try {
      const { address, replies } = await run([words], place);
      update(source, address);
      update(result, shortened(spell(replies[0]), greatestReplyLength));
      result.classList.toggle("bad", Boolean(replies[0]?.error));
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
