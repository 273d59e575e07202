"""The answers that the modules of Redis have given. Tests/answers/README.md names their source."""

import shutil
import subprocess
import sys

import pytest

from nodes import ROOT

ANSWERS = ROOT / "Tests/answers"
pytestmark = pytest.mark.apus_only


def replay(node, name, *options):
    command = [sys.executable, ANSWERS / "replay.py", "--differences", ANSWERS / "differences.txt", *options]
    result = subprocess.run([*command, str(node.port), ANSWERS / f"{name}.jsonl"], capture_output=True, text=True)
    assert result.returncode == 0, result.stdout + result.stderr


@pytest.mark.parametrize("name", ["json", "search", "filters", "sketches", "timeseries"])
def test_the_recorded_answers_hold(start, name):
    replay(start("apus", workers=2), name)


def test_a_file_with_all_types_is_loaded_and_saved(start):
    node = start("apus", start=False)
    shutil.copyfile(ANSWERS / "stack.rdb", node.folder / "dump.rdb")
    replay(node.start(), "stack-rdb", "--keep")
    node.call("SAVE")
    replay(node.restart(), "stack-rdb", "--keep")


def test_an_unknown_and_an_outdated_difference_both_fail(start, tmp_path):
    differences = tmp_path / "differences.txt"
    differences.write_text("right\n")
    case = '{"name": "%s", "protocol": 2, "steps": [[["ECHO", "a"], "%s"]]}\n'
    (tmp_path / "cases.jsonl").write_text(case % ("right", "a") + case % ("wrong", "b"))

    with pytest.raises(AssertionError, match=r"holds, but is listed as a difference: right\s+fails: wrong"):
        replay(start("apus"), tmp_path / "cases", "--differences", differences)
