"""Finds what the tests examine: the files of ./package, and the commands of docs/install.md."""

import re
import subprocess
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
DIST = ROOT / "dist"


def product(pattern: str) -> Path:
    """Returns the only file in dist/ that matches the pattern."""
    (path,) = DIST.glob(pattern)
    return path


def guide_commands(heading: str, page: str = "install") -> list[str]:
    """Returns the blocks of shell commands between a heading of a page and the next heading."""
    sections = re.split(r"(?m)^#{2,} (.*)\n", (ROOT / f"docs/{page}.md").read_text())
    return re.findall(r"(?s)```sh\n(.*?)```", sections[sections.index(heading) + 1])


def run(*words: str | Path, check: bool = True, cwd: Path | None = None, timeout: float = 300) -> str:
    """Runs a program, and returns its output and errors. With `check`, it must succeed."""
    done = subprocess.run(
        words,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        cwd=cwd,
        timeout=timeout,
    )
    assert done.returncode == 0 or not check, f"{words} has ended with {done.returncode}:\n{done.stdout}"
    return done.stdout.strip()
