"""Nodes that neither work nor die: their disks hang or are full, or their processes run only now and then."""

import contextlib
import os
import signal
import threading
from pathlib import Path

from nodes import preloading


def with_sick_disks(start, folder):
    """Returns a `start` for servers on which `sick_disk` works."""
    environment = preloading(Path(__file__).with_name("sick_disk.c").read_text(), folder)

    def start_sick(*options, **keywords):
        wanted = keywords.pop("start", True)
        node = start(*options, **keywords, start=False)
        launch, control = node.launch, {"SICK_DISK": str(_control(node))}
        node.launch = lambda **arguments: launch(**{"env": environment | control, **arguments})
        return node.start() if wanted else node

    return start_sick


def _control(node):
    return node.folder.with_name(node.folder.name + ".sick")


@contextlib.contextmanager
def sick_disk(node, kind, call="any", path="/"):
    """`sick_disk.c` explains the arguments."""
    _control(node).write_text(f"{kind} {call} {path}")
    try:
        yield
    finally:
        _control(node).unlink()


@contextlib.contextmanager
def stalling(node, seconds=0.7):
    """The process runs for 50 ms, and then stops for `seconds`, again and again."""
    is_over = threading.Event()

    def cycle():
        while not is_over.wait(0.05):
            os.kill(node.process.pid, signal.SIGSTOP)
            is_over.wait(seconds)
            os.kill(node.process.pid, signal.SIGCONT)

    thread = threading.Thread(target=cycle, daemon=True)
    thread.start()
    try:
        yield
    finally:
        is_over.set()
        thread.join()
