"""Lets the tests of the checker import the modules that the swarm shares with other tests."""

import sys
from pathlib import Path

sys.path += [str(Path(__file__).resolve().parents[1] / folder) for folder in ("integration", "fuzz", "crash")]
