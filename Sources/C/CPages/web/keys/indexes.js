// Lists the search indexes, with their documents and the progress of their scan.

import { ask, fields, run, Silence } from "../base/api.js";
import { html, update } from "../base/dom.js";
import { count, shortened, text } from "../base/format.js";
import { repeat } from "../base/repeat.js";
import { badge, button, card, empty, problem, table } from "../base/widgets.js";

/** @typedef {import("../base/api.js").Word} Word */

const greatestRowCount = 100;

/**
 * The element is hidden if there is no index, or if the user may not read them.
 * @param {AbortSignal} signal
 * @param {(name: Word) => void} open
 */
export function indexList(signal, open) {
  const element = html("div", { class: "indexes", hidden: true });
  // Each refused command adds to the ACL log, so the first refusal ends the polling.
  let isRefused = false;
  const link = (/** @type {Word} */ name) => button(shortened(text(name), 200), () => open(name), { class: "link" });

  async function read() {
    /** @type {Word[]} */
    const names = await ask(["FT._LIST"]);
    if (names.length === 0) return undefined;
    const { replies } = await run(names.slice(0, greatestRowCount).map((name) => ["FT.INFO", name]));
    if (replies.every((reply) => reply.error?.startsWith("NOPERM"))) throw new Error(replies[0].error);
    return card(
      "Indexes",
      [],
      table(
        ["Index", "State", "#Documents", "#Failures"],
        replies.map((reply, position) => [link(names[position]), ...figures(reply)]),
      ),
      names.length > replies.length && empty(`${count(names.length - replies.length)} more are left out.`),
    );
  }

  repeat(
    signal,
    () => 2000,
    async () => {
      if (isRefused) return;
      const content = await read().catch((error) => {
        isRefused = error.message.startsWith("NOPERM");
        return !isRefused && !(error instanceof Silence) && problem(`The indexes are unknown. ${error.message}`);
      });
      element.hidden = !content;
      update(element, content);
    },
  );
  return element;
}

/** @param {any} reply to FT.INFO */
function figures(reply) {
  if (reply.error) return [problem(reply.error), "", ""];
  const { num_docs: documents, indexing, percent_indexed: share, hash_indexing_failures: failures } = fields(reply);
  const state = Number(indexing) ? badge(`indexing, ${Math.floor(100 * Number(share))} %`, "warn") : badge("ready");
  return [state, count(Number(documents)), count(Number(failures))];
}
