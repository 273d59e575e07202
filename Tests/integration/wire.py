"""A RESP client that can send any bytes and returns replies with their exact types, and helpers for polling."""

import errno
import socket
import time


class Status(str):
    """A simple string."""


class Error(str):
    """An error reply. It is returned, not raised."""


class Verbatim(str):
    """A verbatim string, with its format before the colon."""


class Push(list):
    """A push message."""


class Set(list):
    """A set, in the order of the reply."""


class Map(list):
    """A map as a list of pairs, in the order of the reply."""


class BigNumber(str):
    """An integer of any size."""


NULL = {b"$-1": "null bulk", b"*-1": "null array", b"_": "null"}


class Null:
    """A null reply. The null bulk string, the null array and the null of RESP3 compare as unequal."""

    def __init__(self, spelling):
        self.spelling = spelling

    def __eq__(self, other):
        return isinstance(other, Null) and other.spelling == self.spelling

    def __bool__(self):
        return False

    def __repr__(self):
        return f"<{self.spelling}>"


class Closed(Exception):
    """The server has closed the connection. The exception contains the received bytes that were not parsed yet."""


class Wire:
    """A connection without a client library."""

    def __init__(self, address, timeout=10):
        family = socket.AF_UNIX if isinstance(address, str) else socket.AF_INET
        if family == socket.AF_INET and ":" in address[0]:
            family = socket.AF_INET6
        self.socket = socket.socket(family, socket.SOCK_STREAM)
        self.socket.settimeout(timeout)
        self.socket.connect(address)
        if family != socket.AF_UNIX:
            self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.buffer = bytearray()  # Unlike bytes, it grows and loses its first bytes without a copy of the others.

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        self.socket.close()

    def send(self, data):
        self.socket.sendall(data)

    def finish(self):
        """Ends the sending direction. Replies can still be read."""
        try:
            self.socket.shutdown(socket.SHUT_WR)
        except OSError as error:
            if error.errno != errno.ENOTCONN:  # The server has already reset the connection, which a read reports.
                raise

    def call(self, *arguments):
        """Sends one command, and returns its reply."""
        self.send(command(*arguments))
        return self.read()

    def begin(self, *arguments):
        """Sends a long command, and returns when the server has read it. `read` then returns its reply."""
        self.send(command("PING") + command(*arguments))
        assert self.read() == "PONG"

    def pipeline(self, commands):
        """Sends all commands at once, and returns the replies."""
        self.send(b"".join(command(*words) for words in commands))
        return [self.read() for _ in commands]

    def read(self):
        """Reads one RESP2 or RESP3 reply."""
        line = self._line().lstrip(b"\n")  # A primary sends empty lines to a replica that waits for its snapshot.
        if line in NULL:
            return Null(NULL[line])
        kind, rest = line[:1], line[1:]
        match kind:
            case b"+":
                return Status(rest.decode("utf-8", "surrogateescape"))
            case b"-":
                return Error(rest.decode("utf-8", "surrogateescape"))
            case b":":
                return int(rest)
            case b"$":
                return self._exactly(int(rest) + 2)[:-2]
            case b"=":
                return Verbatim(self._exactly(int(rest) + 2)[:-2].decode())
            case b"*":
                return [self.read() for _ in range(int(rest))]
            case b"~":
                return Set(self.read() for _ in range(int(rest)))
            case b">":
                return Push(self.read() for _ in range(int(rest)))
            case b"%":
                return Map((self.read(), self.read()) for _ in range(int(rest)))
            case b"|":
                attributes = Map((self.read(), self.read()) for _ in range(int(rest)))
                return ("attributes", attributes, self.read())
            case b"#":
                return {b"t": True, b"f": False}[rest]
            case b",":
                return float(rest)
            case b"(":
                return BigNumber(rest.decode())
        raise AssertionError(f"no reply begins like this: {line!r}")

    def until_closed(self):
        """Returns all bytes until the server closes the connection."""
        while self._receive():
            pass
        return self._exactly(len(self.buffer))

    def until(self, marker):
        """Returns all bytes before `marker`, or until the server closes the connection."""
        while marker not in self.buffer and self._receive():
            pass
        data, _, self.buffer = self.buffer.partition(marker)
        return bytes(data)

    def descriptor(self):
        """Returns the server's file descriptor for this connection."""
        return int(self.call("CLIENT", "INFO").split(b" fd=")[1].split()[0])

    def is_closed(self, within=2.0):
        """Whether the server closes the connection within this time without sending more."""
        self.socket.settimeout(within)
        try:
            return not self._receive()
        except TimeoutError:
            return False

    def is_quiet(self, seconds=0.2):
        """Whether the connection stays open and has no unread bytes during this time."""
        if self.buffer:
            return False
        timeout = self.socket.gettimeout()
        self.socket.settimeout(seconds)
        try:
            self._receive()
            return False
        except TimeoutError:
            return True
        finally:
            self.socket.settimeout(timeout)

    def _receive(self):
        try:
            data = self.socket.recv(1 << 16)
        except (ConnectionResetError, BrokenPipeError):
            return False
        self.buffer += data
        return bool(data)

    def _line(self):
        while (end := self.buffer.find(b"\r\n")) < 0:
            if not self._receive():
                raise Closed(bytes(self.buffer))
        line = bytes(self.buffer[:end])
        del self.buffer[:end + 2]
        return line

    def _exactly(self, count):
        while len(self.buffer) < count:
            if not self._receive():
                raise Closed(bytes(self.buffer))
        data = bytes(self.buffer[:count])
        del self.buffer[:count]
        return data


def command(*arguments):
    """Encodes a command as a RESP array of bulk strings."""
    data = [a if isinstance(a, bytes) else str(a).encode() for a in arguments]
    return b"*%d\r\n" % len(data) + b"".join(b"$%d\r\n%s\r\n" % (len(a), a) for a in data)


def wait_for(condition, seconds=10, every=0.02, what="the condition is true"):
    """Waits until `condition()` returns a true value, and returns it. Fails with the last value."""
    limit = time.monotonic() + seconds
    while True:
        last = condition()
        if last:
            return last
        if time.monotonic() > limit:
            raise AssertionError(f"expected within {seconds} s: {what}; last seen: {last!r}")
        time.sleep(every)


def wait_for_value(expected, look, seconds=10, every=0.02):
    """Waits until `look()` returns the expected value. Fails with the last value."""
    limit = time.monotonic() + seconds
    while (last := look()) != expected:
        assert time.monotonic() < limit, f"expected {expected!r} within {seconds} s; last seen: {last!r}"
        time.sleep(every)
