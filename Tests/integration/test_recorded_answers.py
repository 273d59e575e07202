"""The answers that the modules of Redis have given. They are not a part of the project, but beside it, in ../shared."""

import shutil
import subprocess
import sys

import pytest

from nodes import ROOT

ANSWERS = ROOT.parent / "shared/answers"
pytestmark = [pytest.mark.apus_only, pytest.mark.skipif(not ANSWERS.is_dir(), reason=f"{ANSWERS} does not exist")]


def replay(node, name, *options):
    command = [sys.executable, ANSWERS / "replay.py", *options, str(node.address[1]), ANSWERS / f"{name}.jsonl"]
    result = subprocess.run(command, capture_output=True, text=True)
    assert result.returncode == 0, result.stdout[-4000:]


@pytest.mark.parametrize(
    "name, share",
    [("json", "0.99"), ("search", "0.97"), ("filters", "0.99"), ("sketches", "0.99"), ("timeseries", "0.99")],
)
def test_the_recorded_answers_hold(start, name, share):
    replay(start("apus", workers=2), name, "--at-least", share)


def test_a_file_with_all_types_is_loaded_and_saved(start):
    node = start("apus", start=False)
    shutil.copyfile(ANSWERS / "stack.rdb", node.folder / "dump.rdb")
    replay(node.start(), "stack-rdb", "--keep", "--at-least", "1")
    node.call("SAVE")
    replay(node.restart(), "stack-rdb", "--keep", "--at-least", "1")
