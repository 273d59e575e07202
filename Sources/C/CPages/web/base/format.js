// Numbers, times and strings as people read them.

import { binary } from "./words.js";

const wellFormed = /[\xc2-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}|[\xf0-\xf4][\x80-\xbf]{3}|[\x80-\xff]/g;
/** These reorder the text or have no width, so that one key would look like another. */
const invisible = /[\u200b\u202a-\u202e\u2066-\u2069\ufeff]/g;
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
const compactFormat = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });

/** @param {number} number */
export const count = (number) => Math.round(number).toLocaleString("en");

/** @param {number} number */
export const compact = (number) => compactFormat.format(number);

/**
 * @param {number} number
 * @param {string} noun
 */
export const counted = (number, noun) => `${count(number)} ${noun}${number === 1 ? "" : "s"}`;

/** @param {number} number */
export const bytes = (number) => scaled(number, 1024, ["B", "KiB", "MiB", "GiB", "TiB"]);

/** @param {number} number */
export const microseconds = (number) => scaled(number, 1000, ["µs", "ms", "s"]);

/** @param {number} milliseconds since 1970 */
export const time = (milliseconds) => new Date(milliseconds).toLocaleTimeString("en-GB");

/** @param {number} milliseconds since 1970 */
export function date(milliseconds) {
  const moment = new Date(milliseconds);
  // The Swedish format is that of ISO 8601.
  return Number.isNaN(moment.getTime()) ? String(milliseconds) : moment.toLocaleString("sv");
}

/** @param {number} seconds */
export function duration(seconds) {
  const units = Object.entries({ d: 86400, h: 3600, min: 60 });
  const [unit, length] = units.find(([, length]) => seconds >= 2 * length) ?? ["s", 1];
  return `${Math.floor(seconds / length)} ${unit}`;
}

/**
 * @param {string} text
 * @param {number} length
 */
export const shortened = (text, length) => (text.length > length ? `${text.slice(0, length - 1)}…` : text);

/**
 * Shows control and invisible characters, and bytes that are not UTF-8, as `\xff`.
 * @param {import("./api.js").Word} word
 */
export function text(word) {
  const decoded = typeof word === "string" ? word : decode(atob(word.base64));
  return decoded
    .replace(/[^\t\n\r -~\xa0-\uffff]/g, escape)
    .replace(invisible, (character) => [...binary(character)].map(escape).join(""));
}

/**
 * Writes any reply on one line.
 * @param {any} reply
 * @returns {string}
 */
export function flattened(reply) {
  if (Array.isArray(reply)) return reply.map(flattened).join(reply.some(Array.isArray) ? ", " : " ");
  return text(reply?.base64 ? reply : String(reply ?? ""));
}

/** @param {string} characters One for each byte. */
function decode(characters) {
  return characters.replace(wellFormed, (sequence) => {
    const character = decoder.decode(Uint8Array.from(sequence, (unit) => unit.charCodeAt(0)));
    return character.includes("\ufffd") ? [...sequence].map(escape).join("") : character;
  });
}

/** @param {string} character */
function escape(character) {
  return `\\x${character.charCodeAt(0).toString(16).padStart(2, "0")}`;
}

/**
 * @param {number} number
 * @param {number} step
 * @param {string[]} units
 */
function scaled(number, step, units) {
  const power = Math.min(units.length - 1, Math.floor(Math.log(Math.max(1, number)) / Math.log(step)));
  const value = number / step ** power;
  return `${Number(value.toFixed(value < 100 ? 1 : 0))} ${units[power]}`;
}
