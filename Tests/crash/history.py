"""The writes of one client, and the data after each of them.

A *unit* is a command or a transaction. After a crash, the keys of a client must be the result of its first n units, so
that no transaction is applied in part. The lowest allowed n depends on the server's persistence settings.
"""

import time

#: The expiry of keys that outlive the test, in Unix milliseconds.
FAR = 4_000_000_000_000
#: The keys of a client, and the types of their values. They are compared in this order.
KEYS = {
    "count": "string", "text": "string", "brief": "string", "lasting": "string", "list": "list", "set": "set", "zset": "zset",
    "hash": "hash", "stream": "stream", "large": "hash",
}
#: Every transaction of every client increments this key. Its value is the sum of the `count` keys of all clients.
TOTAL = "total"
#: The number of fields of the key `large`. A snapshot cannot copy such a large value in one step.
LARGE = 1000


def text(number):
    return str(number).encode()


def copied(data):
    return {key: value if isinstance(value, bytes) else value.copy() for key, value in data.items()}


class History:
    def __init__(self, name, random):
        self.name, self.random = name, random
        #: The data before the first of `units`, and their expiries.
        self.base, self.base_deadlines = {}, {}
        self.data, self.deadlines = {}, {}
        self.units = []
        self.number = self.additions = 0

    # Writing

    def next(self):
        """Chooses the next unit, and returns its commands."""
        self.number += 1
        if self.random.random() < 0.3:
            commands = [("INCR", "count"), self._command(), self._command()]
        else:
            commands = [self._command()]
        self.units.append(commands)
        for command in commands:
            self._play(command, self.data, self.deadlines)
        words = [(command[0], f"{self.name}:{command[1]}", *command[2:]) for command in commands]
        return [("MULTI",), ("INCR", TOTAL), *words, ("EXEC",)] if len(words) > 1 else words

    def _command(self):
        random, number = self.random, self.number
        if "large" not in self.data:
            return "HSET", "large", *(word for field in range(LARGE) for word in (f"field{field}", "x" * 300))
        match random.randrange(18):
            case 0 | 1:
                return "SET", "text", number
            case 2:
                return "SET", "text", f"{number} " * random.choice((10, 1000, 30_000))
            case 3:
                return "APPEND", "text", number
            case 4:
                return "SET", "brief", number, "PXAT", int(time.time() * 1000) + random.randrange(1, 300)
            case 5:
                return "SET", "lasting", number, "PXAT", FAR + number
            case 6:
                return "RPUSH", "list", number, number
            case 7:
                return "LPOP", "list"
            case 8:
                return "SADD", "set", number % 100, f"member{number % 10}"
            case 9:
                return "SREM", "set", number % 100
            case 10:
                return "ZADD", "zset", number, f"member{number % 200}"
            case 11:
                return "ZREM", "zset", f"member{number % 200}"
            case 12:
                return "HSET", "hash", f"field{number % 700}", number
            case 13:
                return "HDEL", "hash", f"field{number % 700}"
            case 14:
                self.additions += 1
                return "XADD", "stream", f"{self.additions}-1", "field", number
            case 15 | 16:
                return "HSET", "large", f"field{random.randrange(LARGE)}", number
            case 17:
                return "DEL", random.choice(("text", "lasting", "list", "set", "zset", "hash", "stream", "large"))

    @staticmethod
    def _play(command, data, deadlines):
        """Applies a command to the data."""
        name, key, *rest = command
        words = [word if isinstance(word, bytes) else str(word).encode() for word in rest]
        match name:
            case "SET":
                data[key] = words[0]
                deadlines.pop(key, None)
                if len(words) > 1:
                    deadlines[key] = int(rest[2])
            case "INCR":
                data[key] = text(int(data.get(key, 0)) + 1)
            case "APPEND":
                data[key] = data.get(key, b"") + words[0]
            case "RPUSH":
                data.setdefault(key, []).extend(words)
            case "LPOP" if key in data:
                del data[key][0]
            case "SADD":
                data.setdefault(key, set()).update(words)
            case "SREM" if key in data:
                data[key].discard(words[0])
            case "ZADD":
                data.setdefault(key, {})[words[1]] = words[0]
            case "HSET":
                data.setdefault(key, {}).update(zip(words[::2], words[1::2]))
            case "ZREM" | "HDEL" if key in data:
                data[key].pop(words[0], None)
            case "XADD":
                data.setdefault(key, []).append([words[0], words[1:]])
            case "DEL":
                data.pop(key, None)
                deadlines.pop(key, None)
        if key in data and not data[key]:
            del data[key]

    # Checking

    def read(self, wire):
        """Returns the client's keys, their expiries, and the time before they were read."""
        began = int(time.time() * 1000)
        commands = {"string": "GET", "hash": "HGETALL", "set": "SMEMBERS"}
        calls = []
        for key, kind in KEYS.items():
            name = f"{self.name}:{key}"
            match kind:
                case "list":
                    calls.append(("LRANGE", name, 0, -1))
                case "zset":
                    calls.append(("ZRANGE", name, 0, -1, "WITHSCORES"))
                case "stream":
                    calls.append(("XRANGE", name, "-", "+"))
                case _:
                    calls.append((commands[kind], name))
        replies = wire.pipeline(calls + [("PEXPIRETIME", f"{self.name}:{key}") for key in KEYS])
        data, deadlines = {}, {}
        for (key, kind), reply, deadline in zip(KEYS.items(), replies, replies[len(KEYS) :]):
            if isinstance(reply, (bytes, list)) and (reply or kind == "string"):
                pairs = kind in ("hash", "zset")
                data[key] = dict(zip(reply[::2], reply[1::2])) if pairs else set(reply) if kind == "set" else reply
            if deadline > 0:
                deadlines[key] = deadline
        return data, deadlines, began

    def adopt(self, found, acknowledged):
        """Finds out how many units the found data contain, and continues after these units.

        - acknowledged: the number of units that must not be missing
        - Returns: the number of units; None if the data are not the result of at least the acknowledged units.
        """
        for count, data, deadlines in self._states(acknowledged):
            if not any(self._differences(found, data, deadlines)):
                self.base, self.base_deadlines = copied(data), dict(deadlines)
                self.data, self.deadlines = data, deadlines
                self.units = []
                return count
        return None

    def closest(self, found):
        """Describes the data that are most similar to the found ones."""
        states = ((list(self._differences(found, data, deadlines)), count) for count, data, deadlines in self._states(0))
        differences, count = min(states, key=lambda state: len(state[0]))
        texts = (f"{key}: found {str(there)[-300:]}, expected {str(expected)[-300:]}" for key, there, expected in differences)
        return "\n".join([f"after {count} units there are {len(differences)} differences:", *texts])

    def _states(self, first):
        """Yields the data after `first` units, after one more, and so on, each time with the number of units and the expiries."""
        data, deadlines = copied(self.base), dict(self.base_deadlines)
        for count in range(len(self.units) + 1):
            if count >= first:
                yield count, data, deadlines
            if count < len(self.units):
                for command in self.units[count]:
                    self._play(command, data, deadlines)

    @staticmethod
    def _differences(found, expected, expected_deadlines):
        """Yields the keys with other values or expiries than expected."""
        data, deadlines, began = found
        now = time.time() * 1000
        for key in KEYS:
            deadline = expected_deadlines.get(key)
            if deadline and deadline <= now:
                # The key may have expired while the data were read.
                if key in data and deadline < began:
                    yield key, data[key], None
            elif data.get(key) != expected.get(key) or deadlines.get(key) != deadline:
                yield key, (data.get(key), deadlines.get(key)), (expected.get(key), deadline)
