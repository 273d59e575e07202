"""Short forms of the commands that the tests of search options send."""

from typing import Any

from gateways import is_error

#: The seconds for which a test waits for a condition.
PATIENCE = 60
VAMANA = (
    "VECTOR SVS-VAMANA 14 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2"
    " COMPRESSION LeanVec4x8 REDUCE 1 GRAPH_MAX_DEGREE 41 SEARCH_WINDOW_SIZE 30"
)


def run(node: Any, *lines: str) -> Any:
    """Sends commands on one connection, and returns the last reply."""
    with node.wire() as wire:
        return [wire.call(*line.split()) for line in lines][-1]


def found(node: Any, query: str, *options: object) -> list[str]:
    """Returns the keys that the index `i` finds, the best first."""
    reply = node.call("FT.SEARCH", "i", query, "NOCONTENT", "LIMIT", 0, 1000, "DIALECT", 2, *options)
    assert not is_error(reply), reply
    return [key.decode() for key in reply[1:]]


def related(node: Any, relation: str, shape: str) -> list[str]:
    """Returns the keys whose field `s` has the relation to a shape."""
    return sorted(found(node, f"@s:[{relation} $s]", "PARAMS", 2, "s", shape))


def rectangle(west: float, south: float, east: float, north: float) -> str:
    return f"POLYGON(({west} {south}, {east} {south}, {east} {north}, {west} {north}, {west} {south}))"
