"""The files that an earlier version wrote of documents, sketches, time series and indexes open whole."""

import pytest

import nodes
from module_commands import Commands, questions
from test_upgrade import EARLIER
from wire import wait_for

INDEX = """FT.CREATE notes ON JSON PREFIX 1 json: SCHEMA $.text AS text TEXT $.n AS n NUMERIC SORTABLE
    $.v AS v VECTOR HNSW 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2"""
QUERIES = [
    ["FT.SEARCH", "notes", "word3", "NOCONTENT", "SORTBY", "n"],
    ["FT.SEARCH", "notes", "*=>[KNN 5 @v $v]", "NOCONTENT", "SORTBY", "n", "PARAMS", 2, "v", bytes(8), "DIALECT", 2],
]
#: These replies have sizes in memory or estimates, which a version may improve.
VARYING = ("TS.INFO", "TDIGEST.INFO", "TDIGEST.QUANTILE", "TDIGEST.CDF")


def contents(node):
    keys = sorted(key.decode() for key in node.call("KEYS", "*"))
    calls = [call for key in keys for call in ([["JSON.GET", key]] if key.startswith("json:") else questions(key))]
    return {tuple(call): node.call(*call) for call in [*calls, *QUERIES] if call[0] not in VARYING}


@pytest.mark.parametrize("append_only", ["no", "yes"])
def test_the_values_and_the_results_of_queries_stay(tmp_path, monkeypatch, append_only):
    node = nodes.Node("apus", tmp_path, "--appendonly", append_only)
    documents = [("JSON.SET", f"json:{n}", "$", f'{{"text":"word{n % 7}","n":{n},"v":[{n},0.5]}}') for n in range(3000)]
    try:
        with monkeypatch.context() as patch:
            patch.setattr(nodes, "APUS", EARLIER)
            node.start()
        with node.wire() as wire:
            wire.pipeline([INDEX.split(), *documents, *Commands(1).take(3000), ["SAVE"]])
        expected = contents(node)
        assert [expected[tuple(query)][0] for query in QUERIES] == [429, 5]

        node.restart()
        wait_for(lambda: node.call("FT.SEARCH", "notes", "*", "LIMIT", 0, 0) == [3000], what="the index is complete")

        assert contents(node) == expected
    finally:
        node.kill()
