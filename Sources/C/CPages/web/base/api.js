// Calls the node that has served the page.

import { text } from "./format.js";

/**
 * A string, or the bytes of one that is not UTF-8.
 * @typedef {string | {base64: string}} Word
 */
/** @typedef {{user: string, hasPassword: boolean, isCluster: boolean, address: string}} Session */
/**
 * Where commands run: on the member `node`, or else wherever their key is.
 * @typedef {{node?: string, database?: number}} Place
 */

/** Gets the event `ended` when the node no longer accepts the session. */
export const sessionEvents = new EventTarget();

export class Silence extends Error {
  constructor() {
    super("The node of this console does not answer.");
  }
}

/**
 * @param {string} name
 * @param {object} fields
 * @param {AbortSignal} [signal]
 * @returns {Promise<any>}
 */
export async function call(name, fields = {}, signal = undefined) {
  const response = await fetch(`api/${name}`, {
    method: "POST",
    headers: { "Content-Type": "application/json", "X-Apus-Proof": localStorage.getItem("proof") ?? "" },
    body: JSON.stringify(fields),
    signal,
  }).catch(() => Promise.reject(new Silence()));
  // The node's own errors are plain text, so this page is that of a proxy.
  if (response.status > 501 && response.headers.get("Content-Type")?.includes("html")) throw new Silence();
  const body = await response.text();
  if (response.ok) return JSON.parse(body, keepLargeInteger);
  if (response.status === 401 && !["login", "session"].includes(name)) sessionEvents.dispatchEvent(new Event("ended"));
  throw new Error(body.trim());
}

/**
 * Without credentials, this asks to be the default user.
 * @param {{user?: string, password?: string}} credentials
 */
export async function logIn(credentials) {
  localStorage.setItem("proof", (await call("login", credentials)).proof);
}

/**
 * Runs commands on one connection. An error is a reply: `{error: "…"}`.
 * @param {Word[][]} commands
 * @param {Place} place
 * @returns {Promise<{address: string, replies: any[]}>}
 */
export function run(commands, place = {}) {
  return call("run", { commands, ...place });
}

/**
 * Runs one command, and throws if it fails.
 * @param {Word[]} command
 * @param {Place} place
 */
export async function ask(command, place = {}) {
  const [reply] = (await run([command], place)).replies;
  if (reply?.error) throw new Error(reply.error);
  return reply;
}

/**
 * @param {Word} reply to CLIENT LIST
 * @returns {Record<string, string>[]}
 */
export function clients(reply) {
  const lines = text(reply).split("\n").filter(Boolean);
  return lines.map((line) => Object.fromEntries(line.split(" ").map((field) => field.split(/=(.*)/))));
}

/**
 * Splits a reply of names and values in turn.
 * @param {any[]} reply
 * @returns {[any, any][]}
 */
export function pairs(reply) {
  return reply.flatMap((name, index) => (index % 2 ? [] : [/** @type {[any, any]} */ ([name, reply[index + 1]])]));
}

/**
 * @param {any[]} reply
 * @returns {Record<string, any>}
 */
export function fields(reply) {
  return Object.fromEntries(pairs(reply));
}

/**
 * @param {string} _name
 * @param {unknown} value
 * @param {{source?: string}} [context]
 */
function keepLargeInteger(_name, value, context) {
  const isRounded = typeof value === "number" && !Number.isSafeInteger(value) && /^-?\d+$/.test(context?.source ?? "");
  return isRounded ? BigInt(context?.source ?? 0) : value;
}
