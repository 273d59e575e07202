"""A client for benchmarks that compares each byte of the replies, so that an error never passes for speed.

Requests and replies are encoded before the clock starts. So one Python process can keep many connections busy.
"""

import selectors
import socket
import time
from collections.abc import Sequence
from dataclasses import dataclass

from wire import command

OK = b"+OK\r\n"
#: Waits until one replica has the writes of this connection, as a write quorum of 1 does.
WAIT = command("WAIT", 1, 0)
TIMEOUT_SECONDS = 120


def integer(value: int) -> bytes:
    return b":%d\r\n" % value


def bulk(value: bytes) -> bytes:
    return b"$%d\r\n%b\r\n" % (len(value), value)


def array(replies: Sequence[bytes]) -> bytes:
    return b"*%d\r\n%b" % (len(replies), b"".join(replies))


@dataclass(frozen=True, slots=True)
class Exchange:
    """Commands that a client sends at once, with the replies that they must get."""

    request: bytes
    reply: bytes
    writes: bool = True
    #: Whether the request ends with WAIT, whose reply is not part of `reply`.
    waits: bool = False

    def with_wait(self) -> "Exchange":
        """Returns the exchange with WAIT after its last command, unless it only reads."""
        return Exchange(self.request + WAIT, self.reply, waits=True) if self.writes else self

    def is_answered_by(self, received: bytes) -> bool:
        """Returns False if more bytes must follow. Raises an exception as soon as a byte is wrong."""
        # Either one or both replicas may have confirmed the writes.
        replies = (self.reply + integer(1), self.reply + integer(2)) if self.waits else (self.reply,)
        if received in replies:
            return True
        if any(reply.startswith(received) for reply in replies):
            return False
        pairs = enumerate(zip(received, replies[0], strict=False))
        offset = next((offset for offset, (got, wanted) in pairs if got != wanted), len(replies[0]))
        excerpt = slice(max(0, offset - 20), offset + 200)
        raise RuntimeError(f"{self.request[:60]!r} got {received[excerpt]!r} instead of {replies[0][excerpt]!r}")


def pipeline(exchanges: Sequence[Exchange]) -> Exchange:
    request, reply = b"".join(each.request for each in exchanges), b"".join(each.reply for each in exchanges)
    return Exchange(request, reply, any(each.writes for each in exchanges))


class Conversation:
    """The exchanges of one connection. Each begins when the one before has its whole reply."""

    def __init__(self, connection: socket.socket, exchanges: Sequence[Exchange]) -> None:
        self.connection = connection
        self._remaining = list(reversed(exchanges))
        self._received = b""

    @property
    def is_over(self) -> bool:
        return not self._remaining

    def send(self) -> None:
        self.connection.sendall(self._remaining[-1].request)

    def receive(self) -> None:
        """Reads once, and sends the next request if the reply is complete."""
        chunk = self.connection.recv(1 << 16)
        if not chunk:
            raise RuntimeError(f"the server has closed the connection after {self._received[-200:]!r}")
        self._received += chunk
        if self._remaining[-1].is_answered_by(self._received):
            self._remaining.pop()
            self._received = b""
            if self._remaining:
                self.send()


def converse(conversations: Sequence[Conversation]) -> float:
    """Runs the conversations side by side to their ends, and returns the seconds that they took."""
    with selectors.DefaultSelector() as selector:
        for conversation in conversations:
            selector.register(conversation.connection, selectors.EVENT_READ, conversation)
        start = time.perf_counter()
        for conversation in conversations:
            conversation.send()
        while selector.get_map():
            events = selector.select(TIMEOUT_SECONDS)
            if not events:
                raise RuntimeError(f"no reply came for {TIMEOUT_SECONDS} seconds")
            for key, _ in events:
                key.data.receive()
                if key.data.is_over:
                    selector.unregister(key.fileobj)
        return time.perf_counter() - start
