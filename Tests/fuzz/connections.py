"""The connections of the fuzzer. A `Connection` checks the syntax of its replies. Unchecked connections block, watch keys,
send invalid requests and disconnect.
"""

import re
import selectors
import socket
import struct
import time

from wire import command

#: A server that sends nothing for this number of seconds has crashed or hangs.
REPLY_TIMEOUT = 10


class Malformed(Exception):
    """The server has sent bytes that are not a reply."""


class Silent(Exception):
    """The server does not answer."""


DOUBLE = re.compile(rb"-?(?:inf|[0-9]+(?:\.[0-9]+)?(?:[eE][+-]?[0-9]+)?)|nan")
STRING, VERBATIM, INTEGER, BIG_NUMBER, SIMPLE, ERROR = b"$=:(+-"
ARRAY, SET, PUSH, MAP, ATTRIBUTE = b"*~>%|"
NULL, TRUTH, FLOAT = b"_#,"


def end_of_reply(data, start):
    """Returns the end of the reply that begins at `start`; None if it is incomplete."""
    position, left = start, 1
    while left:
        line_end = data.find(b"\r\n", position)
        if line_end < 0:
            return None
        kind, text = data[position], data[position + 1 : line_end]
        position = line_end + 2
        left -= 1
        if kind == STRING or kind == VERBATIM:
            if not text.isdigit():
                if text == b"-1" and kind == STRING:
                    continue
                raise Malformed(f"the length of a string is {text!r}")
            position += int(text) + 2
            if position > len(data):
                return None
            if data[position - 2 : position] != b"\r\n":
                raise Malformed("a string does not end where its length says")
        elif kind == INTEGER or kind == BIG_NUMBER:
            if not text.removeprefix(b"-").isdigit() or kind == INTEGER and not -(1 << 63) <= int(text) < 1 << 63:
                raise Malformed(f"an integer is {text!r}")
        elif kind in (ARRAY, SET, PUSH, MAP, ATTRIBUTE):
            if not text.isdigit():
                if text == b"-1" and kind == ARRAY:
                    continue
                raise Malformed(f"the count of a collection is {text!r}")
            # An attribute is followed by the reply that it belongs to.
            left += int(text) * (2 if kind in (MAP, ATTRIBUTE) else 1) + (kind == ATTRIBUTE)
        elif kind == SIMPLE or kind == ERROR:
            if b"\n" in text or b"\r" in text:
                raise Malformed(f"a line end stands in {text!r}")
        elif not (
            kind == NULL and not text or kind == TRUTH and text in (b"t", b"f") or kind == FLOAT and DOUBLE.fullmatch(text)
        ):
            raise Malformed(f"a reply begins with {bytes([kind]) + text[:60]!r}")
    return position


class Connection:
    """A connection that waits for all replies and checks them."""

    #: The last call of a pipeline returns this. The calls before it end a transaction, a subscription or MONITOR, and turn
    #: replies on again.
    MARKER = b"end of the pipeline"
    ENDING = command("RESET") + command("CLIENT", "REPLY", "ON") + command("ECHO", MARKER)
    MARKER_REPLY = b"$%d\r\n%s\r\n" % (len(MARKER), MARKER)

    def __init__(self, address):
        self.address = address
        self.socket = None
        self.calls = []
        self.answered = 0
        self.is_done = True

    def begin(self, calls):
        """Stores a pipeline that `finish` sends. What was received is kept: a line of MONITOR may be incomplete."""
        if self.socket is None:
            self.socket = socket.create_connection(self.address, timeout=REPLY_TIMEOUT)
            self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self.socket.setblocking(False)
            self.received, self.position = bytearray(), 0
        self.calls = calls
        self.answered, self.is_done = 0, False
        self.unsent = memoryview(b"".join(command(*words) for words in calls) + self.ENDING)

    def send(self):
        try:
            self.unsent = self.unsent[self.socket.send(self.unsent) :]
        except BlockingIOError:
            pass
        except OSError:
            self.close()

    def receive(self):
        try:
            data = self.socket.recv(1 << 18)
        except BlockingIOError:
            return
        except OSError:
            data = b""
        if not data:
            return self.close()
        self.received += data
        while (end := self._next_end()) is not None:
            if end - self.position == len(self.MARKER_REPLY) and self.received.startswith(self.MARKER_REPLY, self.position):
                self.is_done = True
            self.position = end
            self.answered += 1
            if self.position == len(self.received):
                break
        del self.received[: self.position]
        self.position = 0

    def _next_end(self):
        try:
            return end_of_reply(self.received, self.position)
        except Malformed as error:
            raise Malformed(f"{error}, in {bytes(self.received[self.position :][:300])!r}") from error

    def close(self):
        """Closes the connection. The server may have closed it already, for example after QUIT or CLIENT KILL."""
        if self.socket:
            self.socket.close()
        self.socket, self.is_done = None, True


def finish(connections):
    """Sends the pipelines of all connections, and reads until each has received its replies or is closed."""
    progress = time.monotonic()
    waiting = [connection for connection in connections if not connection.is_done]
    while waiting:
        with selectors.DefaultSelector() as selector:
            for connection in waiting:
                events = selectors.EVENT_READ | (selectors.EVENT_WRITE if connection.unsent else 0)
                selector.register(connection.socket, events, connection)
            ready = selector.select(0.5)
        for key, events in ready:
            if events & selectors.EVENT_WRITE:
                key.data.send()
            if events & selectors.EVENT_READ and not key.data.is_done:
                key.data.receive()
        now = time.monotonic()
        if ready:
            progress = now
        elif now - progress > REPLY_TIMEOUT:
            raise Silent(f"no answer for {REPLY_TIMEOUT} seconds")
        waiting = [connection for connection in waiting if not connection.is_done]


class UncheckedConnection:
    """A connection without checks: it sends some bytes, may read a few replies, and disconnects."""

    def __init__(self, address, random, calls):
        self.random = random
        self.stays = random.choice((0, 0, 1, 2, 5, 20))
        self.reads = random.random() < 0.5
        self.sent = self._choose(calls)
        self.socket = socket.create_connection(address, timeout=REPLY_TIMEOUT)
        self.socket.setblocking(False)
        try:
            self.socket.send(self.sent)
        except OSError:
            pass

    def _choose(self, calls):
        random = self.random
        some = [calls() for _ in range(random.choice((1, 2, 5, 20)))]
        match random.randrange(8):
            case 0:
                return command("MONITOR") + (command(*calls.waiting_call()) if random.random() < 0.5 else b"")
            case 1:
                return command("SUBSCRIBE", "a", "b") + command("PSUBSCRIBE", "*")
            case 2 | 3:
                return b"".join(command(*words) for words in some[:3]) + command(*calls.waiting_call())
            case 4:
                queued = [["MULTI"], *some, *([["EXEC"]] if random.random() < 0.5 else [])] if calls.may_queue else []
                return command("WATCH", *random.sample(calls.all_keys, 3)) + b"".join(command(*words) for words in queued)
            case 5:
                data = b"".join(command(*words) for words in some)
                return data[: random.randrange(len(data))]
            case _:
                return self._nonsense(b"".join(command(*words) for words in some))

    def _nonsense(self, data):
        """Returns the requests in `data` with random changes, which usually make them invalid."""
        random = self.random
        data = bytearray(data)
        for _ in range(random.choice((1, 1, 2, 5))):
            index = random.randrange(len(data) + 1)
            match random.randrange(4):
                case 0:
                    data[index : index + 1] = random.randbytes(1)
                case 1:
                    del data[index : index + random.choice((1, 2, 30))]
                case 2:
                    number = random.choice((b"-1", b"-5", b"0", b"", b"2147483648", b"536870913", b"9223372036854775807"))
                    data[index:index] = random.choice((b"*", b"$")) + number + b"\r\n"
                case 3:
                    data[index:index] = random.choice((b"GET 'a\r\n", b'SET a "\\x4', b"PING\n", b"\0\0\n", b"*1\r\n*1\r\n"))
        return bytes(data)

    def leave_if_due(self):
        """Called once per round. Disconnects after the chosen number of rounds, and returns whether it has."""
        if self.reads:
            try:
                self.socket.recv(1 << 16)
            except OSError:
                pass
        if self.stays > 0:
            self.stays -= 1
            return False
        self.leave()
        return True

    def leave(self):
        if self.random.random() < 0.5:
            # The server gets a reset instead of a normal end of the connection.
            self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        self.socket.close()
