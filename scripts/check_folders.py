"""Checks that each folder of Sources/Node/Server uses only the folders below it. The compiler checks this only for targets.

The check compares names: a folder must not mention a type, or call a function, that is declared only above it.
"""

import pathlib
import re
import sys

#: From the top to the bottom, as in ARCHITECTURE.md.
FOLDERS = "Lifecycle Bus Node Clients Migration Replication Encryption Shared".split()
SOURCES = pathlib.Path(__file__).resolve().parents[1] / "Sources"
ANY_KIND = "class|struct|enum|protocol|typealias|func|var|let|case"
#: Names of the standard library that a folder declares, too.
STANDARD = {"Result", "withLock"}


def code(path):
    """Returns the text of a file without comments and one-line strings."""
    return re.sub(r'//.*|"(?:\\.|[^"\\\n])*"', "", path.read_text())


def declared(paths, kinds):
    return {name for path in paths for name in re.findall(rf"\b(?:{kinds}) (\w+)", code(path))}


def problems():
    server = SOURCES / "Node/Server"
    yield from (f"{path} has no place in FOLDERS" for path in server.iterdir() if path.name not in FOLDERS)
    files = [sorted((server / folder).rglob("*.swift")) for folder in FOLDERS]
    known = declared((path for path in SOURCES.rglob("*.swift") if server not in path.parents), ANY_KIND) | STANDARD
    for level in reversed(range(len(FOLDERS))):
        known |= declared(files[level], ANY_KIND)
        above = sum(files[:level], [])
        types, functions = declared(above, "class|struct|enum|protocol") - known, declared(above, "func") - known
        for path in files[level]:
            text = code(path)
            for name in sorted(types & set(re.findall(r"\w+", text)) | functions & set(re.findall(r"(\w+)\(", text))):
                yield f"{path.relative_to(SOURCES)}: error: {name} is declared in a folder above {FOLDERS[level]}"


if __name__ == "__main__":
    sys.exit("\n".join(problems()) or 0)
