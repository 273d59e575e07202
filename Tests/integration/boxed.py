"""Samples of the types of values that are not built in. test_boxed_values.py runs the same tests on each."""

import dataclasses
import functools
import json
import random
import struct
from collections.abc import Callable, Sequence
from typing import Any


def packed(vector: Sequence[float]) -> bytes:
    return struct.pack(f"<{len(vector)}f", *vector)


def random_vector(seed: int | str, dimension: int) -> list[float]:
    chance = random.Random(seed)
    return [chance.gauss(0, 1) for _ in range(dimension)]


@dataclasses.dataclass(frozen=True)
class Kind:
    name: str
    group: str
    count_command: str
    #: Each returns a command for a key, the number of an element and, to add it, a number that decides its content.
    add: Callable[[str, int, int], Sequence[object]]
    #: None if elements cannot be removed.
    remove: Callable[[str, int], Sequence[object]] | None
    #: Returns a command that reads all elements, and takes long for `LARGE` of them.
    read: Callable[[str], Sequence[object]]
    #: The reply to COPY.
    copy: object = 1
    #: How the reply to a command on a key of another type begins.
    wrong_type: str = "WRONGTYPE"
    #: Whether the key stays when its last element is removed.
    may_be_empty: bool = False
    #: Whether the build of Redis that the tests use has the type.
    is_in_redis: bool = True
    #: The command that creates the key, and its arguments after the key, if adding an element is not enough.
    creation: Sequence[object] = ()
    #: The ACL category, if it is not the name of the group.
    category: str = ""

    def removal(self, key: str, number: int) -> Sequence[object]:
        return self.remove(key, number) if self.remove else (self.count_command, key)

    def fill(self, node: Any, key: str, count: int, version: int = 0) -> None:
        with node.wire(timeout=60) as wire:
            if self.creation:
                wire.call(self.creation[0], key, *self.creation[1:])
            for first in range(0, count, 500):
                wire.pipeline([self.add(key, number, version) for number in range(first, min(count, first + 500))])


#: A value with this many elements has several chunks, and is freed in slices.
LARGE = 3000

ITEMS = [f"{n} {n % 2}" for n in range(200)]
sketch = functools.partial(Kind, may_be_empty=True, is_in_redis=False)

KINDS = [
    Kind(
        "array",
        "array",
        "ARCOUNT",
        lambda key, n, version: ("ARSET", key, n * 3, [n, n + 0.5, f"v{n}", "long" * 70][(n + version) % 4]),
        lambda key, n: ("ARDEL", key, n * 3),
        lambda key: ("ARGREP", key, "-", "+", "RE", "[0-9]x", "RE", "^v.*1$", "WITHVALUES"),
    ),
    Kind(
        "vectorset",
        "vector-set",
        "VCARD",
        lambda key, n, version: (
            *("VADD", key, "FP32", packed(random_vector(f"{n} {version}", 24)), n, "EF", 20),
            *(("SETATTR", f'{{"n":{n}}}') if n % 2 else ()),
        ),
        lambda key, n: ("VREM", key, n),
        lambda key: ("VSIM", key, "FP32", packed(range(24)), "TRUTH", "FILTER", ".n >= 0" + " and 1" * 50),
        "ERR not supported for this module key",
    ),
    Kind(
        "ReJSON-RL",
        "json",
        "JSON.OBJLEN",
        lambda key, n, version: (
            *("JSON.MERGE", key, "$"),
            json.dumps({f"m{n}": [n, [n + 0.5, True], f"v{n}", "long" * 70][(n + version) % 4]}),
        ),
        lambda key, n: ("JSON.DEL", key, f"$.m{n}"),
        lambda key: ("JSON.GET", key, "$..[?search(@, '^v.*1$')]"),
        wrong_type="Existing key has wrong Redis type",
        may_be_empty=True,
        is_in_redis=False,
    ),
    Kind(
        "trietype0",
        "search",
        "FT.SUGLEN",
        lambda key, n, version: ("FT.SUGADD", key, f"Word {n}", n + version, "PAYLOAD", "long" * (n % 4 * 20)),
        lambda key, n: ("FT.SUGDEL", key, f"Word {n}"),
        lambda key: ("FT.SUGGET", key, "wort 1", "FUZZY", "WITHSCORES", "MAX", 50),
        "ERR not supported for this module key",
        is_in_redis=False,
    ),
    sketch(
        "MBbloom--",
        "bf",
        "BF.CARD",
        lambda key, n, version: ("BF.ADD", key, f"{n} {version}"),
        None,
        lambda key: ("BF.MEXISTS", key, *ITEMS),
        category="bloom",
    ),
    sketch(
        "MBbloomCF",
        "cf",
        "CF.INFO",
        lambda key, n, version: ("CF.ADD", key, f"{n} {version}"),
        lambda key, n: ("CF.DEL", key, f"{n} 0"),
        lambda key: ("CF.MEXISTS", key, *ITEMS),
        category="cuckoo",
    ),
    sketch(
        "CMSk-TYPE",
        "cms",
        "CMS.INFO",
        lambda key, n, version: ("CMS.INCRBY", key, f"{n} {version}", n + 1),
        None,
        lambda key: ("CMS.QUERY", key, *ITEMS),
        creation=("CMS.INITBYDIM", 500, 3),
    ),
    sketch(
        "TopK-TYPE",
        "topk",
        "TOPK.INFO",
        lambda key, n, version: ("TOPK.INCRBY", key, f"{n} {version}", n + 1),
        None,
        lambda key: ("TOPK.LIST", key, "WITHCOUNT"),
        creation=("TOPK.RESERVE", 20, 500, 3, 0.9),
    ),
    sketch(
        "TDIS-TYPE",
        "tdigest",
        "TDIGEST.INFO",
        lambda key, n, version: ("TDIGEST.ADD", key, n * 7919 % 1000 + 500 * (version % 9)),
        None,
        lambda key: ("TDIGEST.QUANTILE", key, 0.1, 0.5, 0.99),
        creation=("TDIGEST.CREATE", "COMPRESSION", 200),
    ),
    sketch(
        "TSDB-TYPE",
        "timeseries",
        "TS.INFO",
        lambda key, n, version: ("TS.ADD", key, n, (n + version % 9) / 7, "ON_DUPLICATE", "LAST", "CHUNK_SIZE", 1024),
        lambda key, n: ("TS.DEL", key, n, n),
        lambda key: ("TS.RANGE", key, "-", "+", "AGGREGATION", "sum", 100),
        wrong_type="ERR ",
    ),
]
KINDS_OF_REDIS = [kind for kind in KINDS if kind.is_in_redis]
