"""Runs the commands of the tool `apus`."""

import itertools
from pathlib import Path
from typing import NamedTuple

from servers import Violation
from settings import PATIENCE_SECONDS
from worlds.world import Process, World


class Failed(Violation):
    """A command has ended with an error, or was killed."""

    def __init__(self, text: str, output: str) -> None:
        super().__init__(text)
        self.output = output


class Call(NamedTuple):
    process: Process
    output: Path
    errors: Path


class Tool:
    def __init__(self, world: World) -> None:
        #: The latest process of each command, by a name such as "recover".
        self.processes: dict[str, Process] = {}
        self._world = world
        self._folder = world.folder / "tools"
        self._folder.mkdir()
        self._numbers = itertools.count(1)

    def start(self, *words: object) -> Call:
        texts = [str(word) for word in words]
        name = texts[1] if texts[0] in ("cluster", "archive") else texts[0]
        output = self._folder / f"{next(self._numbers):04}-{name}.out"
        errors = output.with_suffix(".err")
        self.processes[name] = process = self._world.start_tool(name, texts, output, errors)
        return Call(process, output, errors)

    def run(self, *words: object) -> str:
        """Returns the output, or raises Failed."""
        process, output, errors = self.start(*words)
        code = process.wait(PATIENCE_SECONDS)
        process.kill()
        if code != 0:
            problem = "has not ended" if code is None else f"has failed with the code {code}"
            command = " ".join(map(str, words[:2]))
            raise Failed(f"apus {command} {problem}: {errors.read_text().strip()[-1500:]}", output.read_text())
        return output.read_text()
