"""The cost of commands: instructions, allocations and reference counting, measured with callgrind.

The thresholds are a few percent above the measured values, and are lowered after improvements.
`Tests/bench/instructions.py --profile apus` shows where the instructions are spent.
"""

import dataclasses
import json
import pathlib
import sys

import pytest

from nodes import APUS, require

BENCH = pathlib.Path(__file__).resolve().parents[1] / "bench"
sys.path.insert(0, str(BENCH))

import cluster_instructions
import instructions

THRESHOLDS = json.loads((BENCH / "thresholds.json").read_text())
CLUSTER_THRESHOLDS = {name: THRESHOLDS.pop(name) for name in cluster_instructions.LOADS}

pytestmark = [pytest.mark.apus_only, pytest.mark.not_in_sample]


@pytest.fixture(scope="module", autouse=True)
def tools():
    require("valgrind or binutils", instructions.is_possible())


@pytest.fixture(scope="module")
def measured():
    guarded = [command for command in instructions.COMMANDS + instructions.COLLECTIONS if command.name in THRESHOLDS]
    return instructions.measure(APUS, guarded)


@pytest.mark.parametrize("command", THRESHOLDS)
def test_a_command_needs_no_more_instructions_than_before(measured, command):
    assert measured[command].instructions <= THRESHOLDS[command]["instructions"]


@pytest.mark.parametrize("command", THRESHOLDS)
def test_a_command_over_existing_keys_allocates_nothing(measured, command):
    # The limit is not 0, because work outside of commands may allocate, but far less than once per hundred commands.
    assert measured[command].allocations < 0.01


@pytest.mark.parametrize("command", THRESHOLDS)
def test_a_command_needs_no_more_reference_counting_than_before(measured, command):
    # Each wakeup of the event loop needs some retains and releases, which are divided among its 32 commands.
    assert measured[command].references <= THRESHOLDS[command]["references"]


# Nodes that wait for a processor do more work for the same requests.
@pytest.mark.alone
def test_a_request_through_the_gateway_needs_no_more_instructions_than_before():
    measured = {name: round(sum(costs.values())) for name, costs in cluster_instructions.measure().items()}

    assert all(0 < measured[name] <= limit["instructions"] for name, limit in CLUSTER_THRESHOLDS.items()), measured


def test_a_write_stays_cheap_while_keys_are_observed():
    setup = (["CONFIG", "SET", "notify-keyspace-events", "KEA"],)
    observed = instructions.Command("SET", instructions.COMMANDS[0].words, 1, setup)

    assert instructions.measure(APUS, [observed])["SET"].instructions <= 1400


def test_the_counts_do_not_depend_on_the_speed_of_the_machine():
    quick = instructions.COMMANDS[0]
    slow = dataclasses.replace(quick, name="slow", pause=0.003)

    counts = instructions.measure(APUS, [quick, slow])

    assert counts["slow"].instructions == pytest.approx(counts[quick.name].instructions, abs=3)
    assert counts["slow"].references == pytest.approx(counts[quick.name].references, abs=0.02)
