// Converts between the strings of the server and text that a person can edit, without changing a byte.

/** @typedef {import("./api.js").Word} Word */

/**
 * Returns one character for each byte.
 * @param {Word} word
 */
export function binary(word) {
  if (typeof word !== "string") return atob(word.base64);
  return Array.from(new TextEncoder().encode(word), (byte) => String.fromCharCode(byte)).join("");
}

/**
 * @param {string} characters One for each byte.
 * @returns {Word}
 */
export const fromBinary = (characters) => ({ base64: btoa(characters) });

/**
 * Whether a text area would hide or change some bytes. For example, it turns CR into LF.
 * @param {Word} word
 */
export const needsEscapes = (word) => typeof word !== "string" || /[^\t\n -~\x80-\uffff]/.test(word);

/** @param {Word} word */
export function escaped(word) {
  const escape = (/** @type {string} */ byte) =>
    byte === "\\" ? "\\\\" : `\\x${byte.charCodeAt(0).toString(16).padStart(2, "0")}`;
  if (typeof word === "string") return word.replace(/\\|[^\t\n -~\x80-\uffff]/g, escape);
  return binary(word).replace(/\\|[^ -~]/g, escape);
}

/** @param {string} typed */
export function unescaped(typed) {
  const characters = binary(typed).replace(/\\(\\|x[\da-fA-F]{2})?/g, (_, code) => {
    if (!code) throw new Error("Write a backslash as \\\\, and a byte as \\x with two hexadecimal digits.");
    return code === "\\" ? code : String.fromCharCode(parseInt(code.slice(1), 16));
  });
  return fromBinary(characters);
}
