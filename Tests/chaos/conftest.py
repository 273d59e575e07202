"""Lets the tests of the checker import wire.py from the integration tests."""

import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "integration"))
