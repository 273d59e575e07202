// Runs the commands that the operator types.

import { run } from "../base/api.js";
import { html, update } from "../base/dom.js";
import { shortened, text } from "../base/format.js";
import { card, form, labelled, problem, select } from "../base/widgets.js";
import { help, loadManual } from "./help.js";
import { spell, split } from "./syntax.js";

/** Each command gets a new connection, so these would only seem to work. */
const needsConnection = /^(multi|exec|discard|watch|select|auth|hello|monitor|[ps]?subscribe)$/i;
const greatestReplyLength = 200_000;
const greatestEntryCount = 100;

/**
 * @param {import("../base/watch.js").Watch} watch
 * @param {AbortSignal} signal
 */
export function commandsPage(watch, signal) {
  const node = select("node", [["", "the owner of the key"]]);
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
    const [source, result] = [html("small"), html("pre", {}, "…")];
    transcript.append(html("div", {}, html("p", {}, html("b", {}, typed), source), result));
    if (transcript.childElementCount > greatestEntryCount) transcript.firstChild?.remove();
    try {
      const words = split(typed);
      if (needsConnection.test(text(words[0]))) throw new Error("This needs a lasting connection. Use redis-cli.");
      const {
        address,
        replies: [reply],
      } = await run([words], { node: node.value || undefined, database: Number(database.value) });
      update(source, address);
      update(result, shortened(spell(reply), greatestReplyLength));
      result.classList.toggle("bad", Boolean(reply?.error));
    } catch (error) {
      result.replaceWith(problem(error));
    }
    transcript.scrollTo(0, transcript.scrollHeight);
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
