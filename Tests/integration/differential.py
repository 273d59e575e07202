"""Sends the same random or fixed commands to two servers, and compares their replies.

A failure of `compare` prints the seed, and the shortest sequence of commands that was found to cause it.
DIFFERENTIAL_SEED=… repeats a run, and DIFFERENTIAL_ROUNDS=… makes it longer.
"""

import os
import random
import time

from nodes import IS_APUS, Node
from peer_loads import assert_peers_load
from wire import command

#: Passed to the processes of pytest-xdist in the environment, because all of them must collect the same tests.
SEED = int(os.environ.setdefault("DIFFERENTIAL_SEED", str(random.SystemRandom().randrange(1 << 32))))
ROUNDS = int(os.environ.get("DIFFERENTIAL_ROUNDS", 40))
BATCH = 100

#: Numbers around the limits of parsers and commands, in the texts that clients may send.
INTEGERS = [
    "0", "1", "-1", "2", "-2", "7", "8", "9", "31", "63", "64", "100", "-100", "1048575", "1048576", "8388607", "8388608",
    "2147483647", "2147483648", "-2147483649", "4294967296", "9223372036854775807", "-9223372036854775808",
    "9223372036854775808", "-9223372036854775809", "18446744073709551615", "18446744073709551616",
    "", "abc", "1.5", "+1", "01", "-0", " 1", "1 ", "1e3", "0x10", "١",
]
#: TTLs, in seconds or milliseconds, that the generators produce repeatedly.
USUAL_LIFETIMES = {"1000", "1000000", *(word for word in INTEGERS if word.isascii() and word.isdigit())}
FLOATS = INTEGERS + [
    "0.1", "-0.1", "3.14159265358979323846", "1e17", "1e-17", "1.7e308", "1e4000", "1e5000", "-1e4932", "inf", "-inf",
    "nan", ".5", "5.", "1e", "0x1p3", "1e-400", "123456789.123456789", "1_0",
]
VALUES = ["", "a", "foobar", "ohmytext", "mynewtext", "x" * 44, "y" * 45, "z" * 200, "\x00\x01\xff", "\xff" * 9] + INTEGERS


def read_reply(file):
    """Returns the bytes of the next reply."""
    line = file.readline()
    assert line.endswith(b"\r\n"), f"the connection broke off after {line!r}"
    kind, count = line[:1], line[1:-2]
    if kind in b"$=":
        return line + file.read(max(0, int(count) + 2)) if count != b"-1" else line
    if kind in b"*~>%":
        elements = int(count) * (2 if kind == b"%" else 1)
        return line + b"".join(read_reply(file) for _ in range(elements))
    return line


class Stream:
    """A connection that returns replies as bytes."""

    def __init__(self, node, version):
        self.node, self.wire = node, node.wire(timeout=60)
        self.file = self.wire.socket.makefile("rb")
        if version == 3:
            self.exchange([["HELLO", "3"]])

    def exchange(self, commands):
        """Pipelines the commands, and returns the replies. After a command that may block, waits for its reply before
        sending more.

        This avoids a bug: Valkey 9.1.0 never runs a command that has only partly arrived when its client is unblocked.
        """
        replies, unanswered = [], []
        for number, words in enumerate(commands, 1):
            unanswered.append(command(*words))
            if may_wait(words) or any(str(word).upper() == "BLOCK" for word in words) or number == len(commands):
                self.wire.send(b"".join(unanswered))
                try:
                    replies.extend(self.reply() for _ in unanswered)
                except TimeoutError:
                    raise AssertionError(f"{self.node} does not answer {commands[len(replies)]!r}, seed {SEED}") from None
                unanswered = []
        return replies

    def reply(self):
        return read_reply(self.file)

    def close(self):
        self.file.close()
        self.wire.close()


class Generator:
    """Creates random commands of a family. Most are valid, and some have errors."""

    def __init__(self, seed, makers, keys, avoid=None):
        self.random = random.Random(seed)
        self.makers = makers
        self.keys = keys
        self.avoid = avoid

    def key(self):
        return self.random.choice(self.keys)

    def one_of(self, *choices):
        return self.random.choice(choices)

    def some(self, *choices):
        """Returns some of the choices in random order. A choice is a word or a sequence of words."""
        chosen = self.random.sample(choices, min(len(choices), self.random.choice([0, 0, 1, 1, 1, 2, 3])))
        return [word for choice in chosen for word in ([choice] if isinstance(choice, str) else choice)]

    def integer(self):
        return self.random.choice(INTEGERS) if self.random.random() < 0.5 else str(self.random.randint(-20, 200))

    def small(self, low=-12, high=12):
        return str(self.random.randint(low, high)) if self.random.random() < 0.8 else self.integer()

    def value(self):
        return self.random.choice(VALUES) if self.random.random() < 0.8 else str(self.random.randint(-99999, 99999))

    def float(self):
        return self.random.choice(FLOATS) if self.random.random() < 0.6 else repr(self.random.uniform(-1000, 1000))

    def command(self):
        """Returns a random command for which neither `depends_on_time` nor `avoid` is true."""
        while True:
            words = self.mutated_command()
            if not depends_on_time(words) and not (self.avoid and self.avoid(words)):
                return [as_bytes(word) for word in words]

    def mutated_command(self):
        words = [str(word) for word in self.random.choice(self.makers)(self)]
        bend = self.random.random()
        if bend < 0.03 and len(words) > 1:
            del words[self.random.randrange(1, len(words))]
        elif bend < 0.06:
            words.insert(self.random.randrange(1, len(words) + 1), self.one_of("x", "0", "NX", "GET", self.value()))
        elif bend < 0.10 and len(words) > 1:
            words[self.random.randrange(1, len(words))] = self.random.choice(VALUES)
        if self.random.random() < 0.1:
            words[0] = words[0].lower()
        return words


def as_bytes(word):
    """Encodes a text as Latin-1 if possible, or else as UTF-8. Returns an ASCII text unchanged."""
    return word if word.isascii() else word.encode("latin-1" if max(word) < "\u0100" else "utf-8")


#: The blocking commands for lists and sorted sets. The timeout is their first or last argument.
WAITING = ("BLPOP", "BRPOP", "BLMOVE", "BRPOPLPUSH", "BLMPOP", "BZPOPMIN", "BZPOPMAX", "BZMPOP")


def may_wait(words):
    name = words[0] if isinstance(words[0], str) else words[0].decode("latin-1")
    return name.upper() in WAITING


def waits_long(word):
    """Whether a timeout in seconds is endless or too long for a test."""
    try:
        return float(word) == 0 or float(word) > 0.01
    except ValueError:
        return word.lower().startswith("0x")  # Servers read 0x10 as 16.0, which Python's float() refuses.


def depends_on_time(words):
    """Whether the command may block for long, or its result may depend on the exact time at which each server runs it.

    A short TTL may expire during the test. With GT and LT, timing decides if the key was given the same TTL before.
    """
    words = [word.upper() for word in words]
    if may_wait(words) and any(waits_long(word) for word in (*words[1:2], words[-1])):
        return True
    lifetimes = [word for option, word in zip(words, words[1:]) if option in ("EX", "PX")]
    if words[0] in ("SETEX", "PSETEX", "EXPIRE", "PEXPIRE", "RESTORE"):
        lifetimes += words[2:3]
    if words[0] in ("EXPIRE", "PEXPIRE") and {"GT", "LT"} & set(words) and words[2] in USUAL_LIFETIMES:
        return True
    return any(word.isascii() and word.isdigit() and 0 < int(word) < 600_000 and word != "1000" for word in lifetimes)


class Contest:
    """Two servers that get the same commands, each over one connection, and must return the same replies."""

    def __init__(self, nodes, version, same=None):
        self.streams = [Stream(node, version) for node in nodes]
        self.same = same

    def mismatch(self, commands):
        """Returns the index of the first command whose replies differ unacceptably, and both replies; or None."""
        ours, theirs = (stream.exchange(commands) for stream in self.streams)
        for place, (words, our, their) in enumerate(zip(commands, ours, theirs)):
            if our != their and not (self.same and self.same(words, our, their)):
                return place, our, their
        return None

    def replay(self, commands):
        """Sends the commands to empty databases, and returns the same as `mismatch`."""
        for stream in self.streams:
            stream.exchange([["FLUSHALL"], ["SELECT", "0"]])
        return self.mismatch(commands)

    def close(self):
        for stream in self.streams:
            stream.close()


def compare(server, peer, makers, keys, *, seed=SEED, version=2, same=None, avoid=None, epilogue=()):
    """Sends ROUNDS batches of random commands to both servers, which must be empty.

    `same(words, ours, theirs)` returns whether two different replies are acceptable.

    `avoid(words)` returns whether a command must not be sent, for example because its effect is random.

    `epilogue(key)` returns the commands that compare the value of each key at the end. The newest peers must then
    accept these values.
    """
    generator = Generator(seed, makers, keys, avoid)
    contest = Contest((server, peer), version, same)
    history = []

    def exchange(commands):
        found = contest.mismatch(commands)
        if found:
            place, our, their = found
            history.extend(commands[:place + 1])
            raise AssertionError(
                f"{commands[place]!r} with seed {seed}, RESP{version}:\nours   {our[:400]!r}\ntheirs {their[:400]!r}\n"
                + reproducer(contest, history)
            )
        history.extend(commands)

    try:
        for _ in range(ROUNDS):
            exchange([generator.command() for _ in range(BATCH)])
        exchange([words for key in keys for words in epilogue(key)] if epilogue else [["PING"]])
    finally:
        contest.close()
    if IS_APUS and isinstance(server, Node):
        assert_peers_load(server)


def reproducer(contest, history):
    """Returns a report with the shortest command sequence found that reproduces the mismatch, in redis-cli syntax."""
    name = history[-1][0].upper()

    def fails(commands):
        found = contest.replay(commands)
        return found and commands[found[0]][0].upper() == name

    if not fails(history):
        return f"which the same {len(history)} commands, sent again, do not show"
    commands = shortened(history, fails)
    lines = [" ".join(map(quoted, words)) for words in commands]
    found = contest.replay(commands)
    if not found:
        return "\n".join(["to reproduce, though not every time:", *lines])
    _, our, their = found
    return "\n".join(["to reproduce:", *lines, f"ours   {our[:400]!r}", f"theirs {their[:400]!r}"])


def shortened(commands, fails):
    """Removes commands and words, in smaller and smaller parts, as long as the rest still fails."""

    def without(items, rebuild):
        size = max(1, len(items) // 2)
        while size and time.monotonic() < deadline:
            start = 0
            while start < len(items):
                fewer = items[:start] + items[start + size:]
                if fails(rebuild(fewer)):
                    items = fewer
                else:
                    start += size
            size //= 2
        return items

    deadline = time.monotonic() + 60
    commands = without(commands, lambda fewer: fewer)
    for place in range(len(commands)):
        before, after = commands[:place], commands[place + 1:]
        name, *words = commands[place]
        words = without(words, lambda fewer: [*before, [name, *fewer], *after])
        for index, word in enumerate(words):
            shorter = [*words[:index], word[:1], *words[index + 1:]]
            if len(word) > 1 and fails([*before, [name, *shorter], *after]):
                words = shorter
        commands = [*before, [name, *words], *after]
    return commands


def quoted(word):
    """Returns an argument in redis-cli syntax, quoted and escaped if necessary."""
    data = word if isinstance(word, bytes) else word.encode()
    if data and all(33 <= byte < 127 and byte not in b"\"'\\" for byte in data):
        return data.decode()
    shown = (f"\\x{byte:02x}" if byte < 32 or byte > 126 else "\\" * (byte in b'"\\') + chr(byte) for byte in data)
    return f'"{"".join(shown)}"'


def replies(pair, calls, version=2):
    """Returns each call with the replies of the two servers as bytes."""
    streams = [Stream(node, version) for node in pair]
    try:
        return list(zip(calls, *(stream.exchange(calls) for stream in streams)))
    finally:
        for stream in streams:
            stream.close()


def assert_same_replies(pair, calls, version=2, same=None):
    """Sends commands (lists of arguments, or strings) to both servers, and asserts that the replies are equal.

    `same(words, ours, theirs)` returns whether a difference is acceptable.
    """
    calls = [call.split() if isinstance(call, str) else call for call in calls]
    wrong = [
        (words, our, their) for words, our, their in replies(pair, calls, version)
        if our != their and not (same and same(words, our, their))
    ]
    assert not wrong, "\n".join(str(reply)[:1000] for reply in wrong)


class Pair:
    """Two servers that get the same commands and must return the same replies."""

    def __init__(self, server, peer):
        for node in (server, peer):
            node.call("FLUSHALL")
        self.wires = server.wire(), peer.wire()

    def hello(self, version):
        for wire in self.wires:
            wire.call("HELLO", version)

    def __call__(self, *arguments, ordered=True):
        """Sends one command to both, and returns the reply, which must be the same. With ordered=False, the order may
        differ.
        """
        ours, theirs = (wire.call(*arguments) for wire in self.wires)
        if not ordered and isinstance(ours, list) and isinstance(theirs, list):
            ours, theirs = type(ours)(sorted(ours, key=repr)), type(theirs)(sorted(theirs, key=repr))
        assert (type(ours), ours) == (type(theirs), theirs), f"{arguments!r}: ours {ours!r}, theirs {theirs!r}"
        return ours

    def close(self):
        for wire in self.wires:
            wire.close()


def elements(reply):
    """Returns the elements of a flat aggregate reply as bytes, or None for another reply."""
    if reply[:1] not in (b"*", b"~", b"%", b">"):
        return None
    found, rest = [], reply[reply.index(b"\r\n") + 2:]
    while rest:
        end = rest.index(b"\r\n") + 2
        if rest[:1] == b"$" and rest[1:2] != b"-":
            end += int(rest[1:end - 2]) + 2
        found.append(rest[:end])
        rest = rest[end:]
    return found


def same_elements(ours, theirs):
    """Whether two aggregate replies of the same type have the same elements in any order."""
    heads = ours.partition(b"\r\n")[0] == theirs.partition(b"\r\n")[0]
    return heads and elements(ours) is not None and sorted(elements(ours)) == sorted(elements(theirs))


def same_scan(words, ours, theirs):
    """Whether two steps of a scan are equivalent. If both return a whole collection, only the order may differ."""
    if words[2] != "0":
        return True  # An arbitrary cursor may mean any bucket. Valkey also refuses some that Redis accepts.
    heads = [reply[:reply.index(b"*", 1)] if b"*" in reply[1:] else reply for reply in (ours, theirs)]
    if b"*2\r\n$1\r\n0\r\n" not in heads:
        return True  # Neither scan is finished, so the elements depend on each server's buckets.
    return heads[0] != heads[1] or same_elements(ours[len(heads[0]):], theirs[len(heads[1]):])


def number(reply):
    """Returns the number in an integer reply, or None."""
    return int(reply[1:]) if reply[:1] == b":" else None


def same_encoding(words, ours, theirs):
    """Whether the replies to OBJECT ENCODING are `embstr` and `raw`. In Valkey, this choice also depends on the key."""
    is_asked = [word.upper() for word in words[:2]] == ["OBJECT", "ENCODING"]
    return is_asked and {ours, theirs} == {b"$6\r\nembstr\r\n", b"$3\r\nraw\r\n"}
