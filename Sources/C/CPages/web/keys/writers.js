// The commands that change a value of each type. Each keeps the key's expiry, and never creates the key. It replies
// null, and changes nothing, if the value is no longer the one that the user has seen.

import { jsonLayout } from "./readers.js";

/** @typedef {import("../base/api.js").Word} Word */
/**
 * A row is one of the type's reader. The value to edit is its last cell.
 * @typedef {object} Writer
 * @property {(key: Word) => Word[]} [read] returns the value of a type that has no rows
 * @property {(key: Word, row: Word[], value: Word) => Word[]} [edit]
 * @property {(key: Word, row: Word[]) => Word[]} [remove]
 * @property {{labels: string[], command: (key: Word, words: Word[]) => Word[]}} [add] replies 0 if the element exists
 */

/** A request has at most 1 MiB, and holds the old and the new value in Base64. */
export const greatestEditByteCount = 256 * 1024;

/** ARGV has the expected reply of the first command, and then each command after its number of words. */
const compareAndWrite = `
local commands, at = {}, 2
while ARGV[at] do
  local command = {unpack(ARGV, at + 1, at + ARGV[at])}
  if not redis.acl_check_cmd(unpack(command)) then
    return redis.error_reply('NOPERM This user may not run ' .. command[1] .. ' on this key')
  end
  commands[#commands + 1], at = command, at + #command + 1
end
local reply = redis.call(unpack(commands[1]))
if (type(reply) == 'table' and reply.ok or reply) ~= ARGV[1] then return false end
for index = 2, #commands do
  reply = redis.pcall(unpack(commands[index]))
  if type(reply) == 'table' and reply.err then break end
end
return reply`;

/**
 * Returns a command that runs `writes` only if `read` replies `expected`.
 * @param {Word[]} read
 * @param {Word} expected
 * @param {Word[][]} writes
 */
function guarded(read, expected, ...writes) {
  const words = [read, ...writes].flatMap((command) => [String(command.length), ...command]);
  return ["EVAL", compareAndWrite, "1", read[1], expected, ...words];
}

/**
 * @param {string} type
 * @param {string[]} labels of the arguments that follow `options`
 * @param {string} name
 * @param {string[]} options
 * @returns {Writer["add"]}
 */
const adding = (type, labels, name, ...options) => ({
  labels,
  command: (key, words) => guarded(["TYPE", key], type, [name, key, ...options, ...words]),
});

/** @type {Record<string, Writer | undefined>} */
export const writers = {
  string: {
    // One byte more than the limit is read, so that a longer value is refused.
    read: (key) => ["GETRANGE", key, "0", String(greatestEditByteCount)],
    edit: (key, [old], value) => ["SET", key, value, "IFEQ", old, "KEEPTTL"],
  },
  "ReJSON-RL": {
    read: (key) => ["JSON.GET", key, ...jsonLayout],
    edit: (key, [old], value) => guarded(["JSON.GET", key, ...jsonLayout], old, ["JSON.SET", key, "$", value]),
  },
  hash: {
    // HSET would remove the expiry of the field.
    edit: (key, [field, old], value) =>
      guarded(["HGET", key, field], old, ["HSETEX", key, "KEEPTTL", "FIELDS", "1", field, value]),
    remove: (key, [field, old]) => guarded(["HGET", key, field], old, ["HDEL", key, field]),
    add: adding("hash", ["Field", "Value"], "HSETNX"),
  },
  list: {
    edit: (key, [index, old], value) => guarded(["LINDEX", key, index], old, ["LSET", key, index, value]),
    // No command removes by index, so the element first gets a unique value.
    remove(key, [index, old]) {
      const mark = `removed-${crypto.getRandomValues(new Uint32Array(4)).join("-")}`;
      return guarded(["LINDEX", key, index], old, ["LSET", key, index, mark], ["LREM", key, "1", mark]);
    },
    add: adding("list", ["Element"], "RPUSH"),
  },
  set: { remove: (key, [member]) => ["SREM", key, member], add: adding("set", ["Member"], "SADD") },
  zset: {
    edit: (key, [member, old], score) => guarded(["ZSCORE", key, member], old, ["ZADD", key, score, member]),
    remove: (key, [member, old]) => guarded(["ZSCORE", key, member], old, ["ZREM", key, member]),
    add: adding("zset", ["Score", "Member"], "ZADD", "NX"),
  },
  array: {
    edit: (key, [index, old], value) => guarded(["ARGET", key, index], old, ["ARSET", key, index, value]),
    remove: (key, [index, old]) => guarded(["ARGET", key, index], old, ["ARDEL", key, index]),
  },
  stream: { remove: (key, [id]) => ["XDEL", key, id], add: adding("stream", ["Field", "Value"], "XADD", "*") },
  vectorset: { remove: (key, [element]) => ["VREM", key, element] },
  trietype0: { remove: (key, [suggestion]) => ["FT.SUGDEL", key, suggestion] },
};
