"""Checks that only the executables can end the process. In the library, such a call would end the user's program.

A node that cannot go on calls `Lifecycle.end`, and its host decides what follows.
"""

import re
import sys
from collections.abc import Iterator
from pathlib import Path

SOURCES = Path(__file__).resolve().parents[1] / "Sources"
#: The executables, and the targets that only they link.
PROGRAM_FOLDERS = {"apus", "apus-reference", "apus-simulate", "ClusterTool", "Extraction", "CProcess"}
#: A method named `abort` has arguments, or stands after a dot.
CALL = re.compile(r"(?:(?<![\w.])(?<!func )|(?<=Glibc\.))(?:(?:_exit|_Exit|exit|quick_exit)\(|abort\(\))")
COMMENT_OR_STRING = re.compile(r'//.*|"(?:\\.|[^"\\])*"')


def problems(sources: Path) -> Iterator[str]:
    for path in sorted(sources.rglob("*")):
        name = path.relative_to(sources)
        if path.suffix not in (".swift", ".c", ".cpp", ".h") or name.parts[1] in PROGRAM_FOLDERS:
            continue
        for number, line in enumerate(path.read_text().splitlines(), start=1):
            if CALL.search(COMMENT_OR_STRING.sub("", line)):
                yield f"{name}:{number}: error: this call would end a program that uses the library"


if __name__ == "__main__":
    sys.exit("\n".join(problems(SOURCES)) or 0)
