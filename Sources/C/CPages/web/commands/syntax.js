// Reads commands and writes replies in the notation of redis-cli.

import { text } from "../base/format.js";

const escapes = new Map(Object.entries({ n: "\n", r: "\r", t: "\t", b: "\b", a: "\x07" }));
const encoded = (/** @type {string} */ characters) => [...new TextEncoder().encode(characters)];

/**
 * Splits a line into words. Throws if a quote is not closed.
 * @param {string} line
 * @returns {import("../base/api.js").Word[]}
 */
export function split(line) {
  const tokens = line.match(/"(?:\\.|[^"\\])*"(?!\S)|'(?:\\'|[^'])*'(?!\S)|\S+/g) ?? [];
  return tokens.map((token) => {
    const [quote, inside] = [token[0], token.slice(1, -1)];
    if (quote !== '"' && quote !== "'") return token;
    if (token.length < 2 || !token.endsWith(quote)) throw new Error("A quote is not closed, or no space follows it.");
    if (quote === "'") return inside.replaceAll("\\'", "'");
    const bytes = (inside.match(/\\x[\da-fA-F]{2}|\\.|[^\\]+/gu) ?? []).flatMap((piece) => {
      if (piece[0] !== "\\") return encoded(piece);
      return piece.length === 4 ? [parseInt(piece.slice(2), 16)] : encoded(escapes.get(piece[1]) ?? piece.slice(1));
    });
    return { base64: btoa(bytes.map((byte) => String.fromCharCode(byte)).join("")) };
  });
}

/**
 * @param {any} reply
 * @returns {string}
 */
export function spell(reply) {
  if (reply === null) return "(nil)";
  if (typeof reply === "number" || typeof reply === "bigint") return `(integer) ${reply}`;
  if (reply.error) return `(error) ${reply.error}`;
  if (!Array.isArray(reply)) return text(reply) || '""';
  const width = String(reply.length).length;
  const lines = reply.map(
    (element, index) =>
      `${String(index + 1).padStart(width)}) ${spell(element).replaceAll("\n", `\n${" ".repeat(width + 2)}`)}`,
  );
  return lines.join("\n") || "(empty array)";
}
