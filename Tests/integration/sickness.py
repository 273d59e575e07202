"""Nodes that neither work nor die: their disks hang or are full, or their processes run only now and then."""

import contextlib
import os
import signal
import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from nodes import Node, preloading


def with_sick_disks(start: Callable[..., Node], folder: Path) -> Callable[..., Node]:
    """Returns a `start` for servers on which `sick_disk` works."""
    environment = preloading(Path(__file__).with_name("sick_disk.c").read_text(), folder)

    def start_sick(*options: object, **keywords: Any) -> Node:
        wanted = keywords.pop("start", True)
        node = start(*options, **keywords, start=False)
        launch: Callable[..., object] = node.launch
        control = {"SICK_DISK": str(_control(node))}
        vars(node)["launch"] = lambda **arguments: launch(**{"env": environment | control, **arguments})
        return node.start() if wanted else node

    return start_sick


def _control(node: Node) -> Path:
    return node.folder.with_name(node.folder.name + ".sick")


@contextlib.contextmanager
def sick_disk(node: Node, kind: str, call: str = "any", path: str = "/") -> Iterator[None]:
    """`sick_disk.c` explains the arguments."""
    _control(node).write_text(f"{kind} {call} {path}")
    try:
        yield
    finally:
        _control(node).unlink()


@contextlib.contextmanager
def stalling(node: Node, seconds: float = 0.7) -> Iterator[None]:
    """The process runs for 50 ms, and then stops for `seconds`, again and again."""
    assert node.process is not None
    is_over, pid = threading.Event(), node.process.pid

    def cycle() -> None:
        while not is_over.wait(0.05):
            os.kill(pid, signal.SIGSTOP)
            is_over.wait(seconds)
            os.kill(pid, signal.SIGCONT)

    thread = threading.Thread(target=cycle, daemon=True)
    thread.start()
    try:
        yield
    finally:
        is_over.set()
        thread.join()
