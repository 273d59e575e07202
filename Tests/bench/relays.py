"""Relays that give connections on loopback the delay of a network. They need neither root nor netem."""

import asyncio
import contextlib
import multiprocessing
import select
import selectors
import socket
from collections.abc import Mapping
from functools import partial
from typing import Self


class ExactSelector(selectors.EpollSelector):
    """epoll rounds a timeout up to milliseconds, which would double a round trip of 1 ms."""

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        if timeout != 0:
            select.select([self], [], [], timeout)
        return super().select(0)


class Relays:
    """Passes the connections to each port of `targets` on to its target port, and delays both directions.

    The relays run in a child process, so that they do not wait for Python's global lock while a client works.
    """

    def __init__(self, targets: Mapping[int, int], round_trip_seconds: float = 0) -> None:
        self._targets = dict(targets)
        self._round_trip_seconds = multiprocessing.RawValue("d", round_trip_seconds)

    def __enter__(self) -> Self:
        with contextlib.ExitStack() as ending:
            # The ports listen before the child starts, so no connection is refused.
            listeners = {
                ending.enter_context(socket.create_server(("127.0.0.1", port))): target
                for port, target in self._targets.items()
            }
            context = multiprocessing.get_context("fork")
            self._process = context.Process(target=self._run, args=[listeners], daemon=True)
            self._process.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._process.kill()
        self._process.join()

    def set_round_trip(self, seconds: float) -> None:
        """Changes the delay, also for open connections."""
        self._round_trip_seconds.value = seconds

    def _run(self, listeners: Mapping[socket.socket, int]) -> None:
        asyncio.SelectorEventLoop(ExactSelector()).run_until_complete(self._serve(listeners))

    async def _serve(self, listeners: Mapping[socket.socket, int]) -> None:
        servers = [
            await asyncio.start_server(partial(self._relay, target), sock=listener)
            for listener, target in listeners.items()
        ]
        await asyncio.gather(*(server.serve_forever() for server in servers))

    async def _relay(self, target: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        # asyncio turns Nagle's algorithm off only on sockets that it has created.
        writer.get_extra_info("socket").setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with contextlib.suppress(OSError), contextlib.closing(writer):
            far_reader, far_writer = await asyncio.open_connection("127.0.0.1", target)
            await asyncio.gather(self._copy(reader, far_writer), self._copy(far_reader, writer))

    async def _copy(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Bytes keep their order, also when the delay becomes shorter."""
        clock = asyncio.get_running_loop().time
        in_transit: asyncio.Queue[tuple[float, bytes]] = asyncio.Queue()

        async def deliver() -> None:
            with contextlib.closing(writer):
                while True:
                    arrival, chunk = await in_transit.get()
                    await asyncio.sleep(arrival - clock())
                    if not chunk or writer.is_closing():
                        return
                    writer.write(chunk)

        delivery = asyncio.create_task(deliver())
        with contextlib.suppress(OSError):
            while chunk := await reader.read(1 << 16):
                in_transit.put_nowait((clock() + self._round_trip_seconds.value / 2, chunk))
        in_transit.put_nowait((clock() + self._round_trip_seconds.value / 2, b""))
        await delivery
