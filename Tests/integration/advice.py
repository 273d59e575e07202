"""Asks a cluster from `apus init` for its findings, and runs the commands that they print."""

import contextlib
import json
import os
import re
import subprocess
from collections.abc import Callable, Iterator
from typing import Any, TypeVar

import tool
from nodes import APUS
from recommended import Recommended
from wire import Wire, wait_for

#: The kinds of findings that have a test in the modules that are imported.
COVERED: set[str] = set()
Test = TypeVar("Test")


def covers(*kinds: str) -> Callable[[Test], Test]:
    COVERED.update(kinds)
    return lambda test: test


def paste(text: str, **variables: str) -> None:
    """Runs the commands of a text in a shell, and confirms their plans. Only `check` may report a problem."""
    lines = re.findall(r"`(apus cluster [^`]+)`", text)
    assert lines, text
    for line in lines:
        assert " --node " in line and "REWRITE" not in line and "FORGET" not in line
        words = ["bash", "-c", f'apus() {{ "$0" "$@"; }}; {line}', APUS[0]]
        done = subprocess.run(
            words, input="y\n", env=os.environ | variables, capture_output=True, text=True, timeout=90
        )
        assert done.returncode in (0, 2, 3), line + done.stdout + done.stderr


def findings(*options: object, name: str = "status") -> Any:
    done = subprocess.run(tool.command([name, "--json", *options]), capture_output=True, text=True, timeout=60)
    return json.loads(done.stdout).get("findings", [{"kind": "failure", "remedy": done.stderr}])


class Shop(Recommended):
    def remedies(self, *kinds: str, at: Any = None) -> list[str]:
        """Asks through a gateway, unless a node is named."""
        found = findings("--node", at or self.living[0].gateway_port, *self.login)
        assert (self.folder / "admin-password").read_text().strip() not in str(found)
        return [finding["remedy"] for finding in found if finding["kind"] in (*kinds, "failure")]

    def remedy(self, kind: str, phrase: str = "", at: Any = None) -> Any:
        return wait_for(lambda: [text for text in self.remedies(kind, at=at) if phrase in text], 30, 0.2, kind)[0]

    def lacks(self, *kinds: str) -> None:
        wait_for(lambda: not self.remedies(*kinds), 30, 0.2, f"the end of {kinds}")

    def mend(self, kind: str, at: Any = None, **variables: str) -> None:
        paste(self.remedy(kind, at=at), **variables)
        self.lacks(kind, "different-setting")

    def id(self, node: Any) -> Any:
        return self.call(node, "CLUSTER", "MYID")

    def set(self, *pairs: object) -> None:
        self.run("call", "CONFIG", "SET", *pairs)

    @contextlib.contextmanager
    def wire(self, node: Any, port: int = 0) -> Iterator[Wire]:
        with Wire((node.host, port or node.port), 40) as wire:
            wire.call("AUTH", "admin", (self.folder / "admin-password").read_text().strip())
            yield wire
