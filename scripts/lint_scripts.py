"""Checks Python files with ruff and mypy, and shell scripts with shellcheck.

It checks every file that git tracks or does not ignore, except those in lint_exempt.txt. mypy leaves out test_*.py.
"""

import re
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]


def files_to_check() -> list[Path]:
    """Returns paths relative to the root of the repository."""
    exempt = set((ROOT / "scripts/lint_exempt.txt").read_text().splitlines())
    listing = subprocess.check_output(
        ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"], cwd=ROOT, text=True
    )
    return [Path(name) for name in sorted(set(listing.split("\0")) - exempt) if (ROOT / name).is_file()]


def has_shebang(path: Path, interpreter: bytes) -> bool:
    """Whether the first line of the file names a program that matches the pattern `interpreter`."""
    with (ROOT / path).open("rb") as file:
        return re.match(rb"#!.*[/ ](%b)\s" % interpreter, file.readline(200)) is not None


def passes(command: list[str], paths: list[Path]) -> bool:
    return not paths or subprocess.run([*command, *paths], cwd=ROOT).returncode == 0


def main() -> int:
    files = files_to_check()
    python = [path for path in files if path.suffix == ".py" or has_shebang(path, rb"python[\d.]*")]
    shell = [path for path in files if path.suffix in (".sh", ".bash") or has_shebang(path, rb"(ba|da|k)?sh")]
    typed = [path for path in python if not path.match("test_*.py")]

    ruff = [sys.executable, "-m", "ruff"]
    mypy = [sys.executable, "-m", "mypy", "--no-error-summary", "--scripts-are-modules"]
    results = {
        "ruff check": passes([*ruff, "check", "--quiet"], python),
        "ruff format": passes([*ruff, "format", "--check"], python),
        "shellcheck": passes(["shellcheck", "--external-sources", "--source-path=SCRIPTDIR"], shell),
    }
    # Each folder is a program of its own, and two folders may have modules of the same name.
    for folder in sorted({path.parent for path in typed}):
        results[f"mypy in {folder}"] = passes(mypy, [path for path in typed if path.parent == folder])

    failed = [name for name, has_passed in results.items() if not has_passed]
    if failed:
        print(f"error: problems found by {', '.join(failed)}")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
