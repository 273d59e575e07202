"""The cost of commands: instructions, allocations and reference counting, measured with callgrind.

The thresholds are a few percent above the measured values, and are lowered after improvements.
`Tests/bench/instructions.py --profile apus` shows where the instructions are spent.
"""

import json
import pathlib
import sys

import pytest

from nodes import APUS

BENCH = pathlib.Path(__file__).resolve().parents[1] / "bench"
sys.path.insert(0, str(BENCH))

import instructions

THRESHOLDS = json.loads((BENCH / "thresholds.json").read_text())

pytestmark = [
    pytest.mark.apus_only,
    pytest.mark.skipif(not instructions.is_possible(), reason="valgrind or strip is not installed"),
]


@pytest.fixture(scope="module")
def measured():
    guarded = [command for command in instructions.COMMANDS + instructions.COLLECTIONS if command.name in THRESHOLDS]
    # On a busy machine, about one run in twenty has some thousand more references. A real change shows in every run.
    return instructions.measure(APUS, guarded, must_repeat=exceeds_limit)


def exceeds_limit(name, counts):
    return any(getattr(counts, subject) > limit for subject, limit in THRESHOLDS[name].items())


@pytest.mark.parametrize("command", THRESHOLDS)
def test_a_command_needs_no_more_instructions_than_before(measured, command):
    assert measured[command].instructions <= THRESHOLDS[command]["instructions"]


@pytest.mark.parametrize("command", THRESHOLDS)
def test_a_command_over_existing_keys_allocates_nothing(measured, command):
    # Periodic work also allocates memory. An allocation in one of a hundred commands would be far more.
    assert measured[command].allocations < 0.01


@pytest.mark.parametrize("command", THRESHOLDS)
def test_a_command_does_not_count_references(measured, command):
    # Each wakeup counts some dozen references. With 32 commands per wakeup, this is less than one per command.
    assert measured[command].references <= THRESHOLDS[command]["references"]
