"""Asks the real promtool which rules of alerts.yml fire if the nodes go on as between two scrapes."""

import json
import re
import subprocess
from pathlib import Path

from nodes import ROOT, require
from recommended import Recommended

RULES = ROOT / "deploy/alerts.yml"
PROMTOOL = ROOT / ".cache/prometheus/usr/bin/promtool"
MINUTES = 16
Scrape = dict[str, float]


def scrape(cluster: Recommended, *nodes: object) -> Scrape:
    """Returns the series that the rules use, with the labels that Prometheus adds. Without nodes, it asks all."""
    used, values = set(re.findall(r"\b(?:redis|apus)_\w+", RULES.read_text())), {}
    for node in nodes or cluster.living:
        for line in cluster.call(node, "METRICS").decode().splitlines():
            match = re.fullmatch(r"(\w+)(?:{(.*)})? (\S+)", line)
            if match and match[1] in used:
                labels = ['job="apus"', f'instance="{cluster.nodes.index(node)}"', *filter(None, [match[2]])]
                values[f"{match[1]}{{{','.join(labels)}}}"] = float(match[3])
    return values


def firing(before: Scrape, after: Scrape, folder: Path) -> set[str]:
    """Each minute, a counter grows as it has between the scrapes. A gauge keeps its last value."""
    require("promtool", PROMTOOL.exists())
    series = []
    for name, value in after.items():
        step = value - before.get(name, 0) if re.match(r"\w+_(total|bucket|count|full)\{", name) else 0
        series.append({"series": name, "values": f"{value:f}+{max(0, step):f}x{MINUTES}"})
    query = {"expr": 'count by (alertname) (ALERTS{alertstate="firing"})', "eval_time": f"{MINUTES}m"}
    test = {"interval": "1m", "input_series": series, "promql_expr_test": [query]}
    (folder / "rules_test.yml").write_text(json.dumps({"rule_files": [str(RULES)], "tests": [test]}))
    words = [str(PROMTOOL), "test", "rules", str(folder / "rules_test.yml")]
    done = subprocess.run(words, capture_output=True, text=True, timeout=120)
    # The test expects no alert, so its failure lists those that fire.
    names = set(re.findall(r'alertname="(\w+)"', done.stdout + done.stderr))
    assert bool(names) == bool(done.returncode), done.stdout + done.stderr
    return names
