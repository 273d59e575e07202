"""A brute-force model of a search index, with random documents, writes and queries."""

import json
import math
import random
import struct
from collections.abc import Callable, Sequence
from typing import Any

Document = dict[str, Any]
Test = Callable[[Document], bool]

WORDS = [first + second for first in ("ka", "ko", "mi", "mu") for second in ("bo", "da", "lu", "ru", "x")]
TAGS = ["red", "green", "blue", "grey"]
#: Each belongs to one shard of `gateways.Cluster`.
HASH_TAGS = ["{b}", "{c}", "{a}", "{f}"]


def packed(vector: Sequence[float]) -> bytes:
    return struct.pack(f"<{len(vector)}f", *vector)


def pairs(flat: Sequence[Any]) -> dict[str, Any]:
    return {
        name if isinstance(name, str) else name.decode(): value
        for name, value in zip(flat[::2], flat[1::2], strict=True)
    }


class Model:
    """The documents of the index `i`, whose keys begin with `d:`."""

    def __init__(self, seed: int, is_json: bool = False, key_count: int = 400) -> None:
        self.chance, self.is_json, self.key_count = random.Random(seed), is_json, key_count
        self.documents: dict[str, Document] = {}

    def creation(self) -> list[str]:
        vector = "VECTOR FLAT 6 TYPE FLOAT32 DIM 3 DISTANCE_METRIC L2"
        fields = {"t": "TEXT NOSTEM", "g": "TAG SORTABLE", "n": "NUMERIC SORTABLE INDEXMISSING", "v": vector}
        schema = " ".join(f"{'$.' * self.is_json}{name} AS {name} {kind}" for name, kind in fields.items())
        return f"FT.CREATE i ON {'JSON' if self.is_json else 'HASH'} PREFIX 1 d: SCHEMA {schema}".split()

    # Writes

    def key(self) -> str:
        number = self.chance.randrange(self.key_count)
        return f"d:{HASH_TAGS[number % len(HASH_TAGS)]}{number}"

    def vector(self) -> list[float]:
        return [self.chance.randrange(-9, 9) for _ in range(3)]

    def document(self) -> Document:
        chance = self.chance
        document = {"t": " ".join(chance.choices(WORDS, k=chance.randrange(1, 9))), "g": chance.choice(TAGS)}
        optional = {"n": chance.randrange(-20, 20), "v": self.vector()}
        return document | {name: value for name, value in optional.items() if chance.random() < 0.8}

    def storing(self, key: str, document: Document) -> list[Sequence[object]]:
        self.documents[key] = document
        if self.is_json:
            return [("JSON.SET", key, "$", json.dumps(document))]
        values = [word for name, value in document.items() for word in (name, packed(value) if name == "v" else value)]
        return [("DEL", key), ("HSET", key, *values)]

    def write(self) -> list[Sequence[object]]:
        """Changes the model, and returns the commands that make the same change."""
        key, other, kind = self.key(), self.key(), self.chance.randrange(14)
        document = self.documents.get(key)
        if document is None or kind > 7:
            return self.storing(key, self.document())
        if kind == 0:
            document["n"] = number = self.chance.randrange(-20, 20)
            return [("JSON.SET", key, "$.n", number) if self.is_json else ("HSET", key, "n", number)]
        if kind == 1:
            document.pop("n", None)
            return [("JSON.DEL", key, "$.n") if self.is_json else ("HDEL", key, "n")]
        if kind == 2:
            self.documents[other] = dict(document)
            return [("COPY", key, other, "REPLACE")] if other != key else []
        del self.documents[key]
        if kind == 3:
            self.documents[other] = document
            return [("RENAME", key, other)]
        removals: list[list[Sequence[object]]] = [
            [("RENAME", key, f"outside{key}")],
            [("SET", key, "text"), ("UNLINK", key)],
            [("PEXPIREAT", key, 1)],
            [("EVAL", "return redis.call('DEL', KEYS[1])", 1, key)],
        ]
        return removals[kind - 4]

    def change(self, wire: Any, count: int) -> None:
        commands = [command for _ in range(count) for command in self.write()]
        errors = [reply for reply in wire.pipeline(commands) if isinstance(reply, str) and reply != "OK"]
        assert not errors

    # Queries

    def simple_query(self) -> tuple[str, Test]:
        word, second, tags = *self.chance.sample(WORDS, 2), self.chance.sample(TAGS, 2)
        low, high = sorted(self.chance.sample(range(-22, 22), 2))
        queries: list[tuple[str, Test]] = [
            (word.upper(), lambda d: word in d["t"].split()),
            (f'"{word} {second}"', lambda d: f" {word} {second} " in f" {d['t']} "),
            (f"{word[:2]}*", lambda d: any(w.startswith(word[:2]) for w in d["t"].split())),
            (f"@t:*{word[-2:]}", lambda d: any(w.endswith(word[-2:]) for w in d["t"].split())),
            (f"@g:{{{tags[0]} | {tags[1]}}}", lambda d: d["g"] in tags),
            ("@g:{gr*}", lambda d: d["g"].startswith("gr")),
            (f"@n:[{low} ({high}]", lambda d: low <= d.get("n", math.nan) < high),
            ("ismissing(@n)", lambda d: "n" not in d),
        ]
        return self.chance.choice(queries)

    def query(self, depth: int = 2) -> tuple[str, Test]:
        if depth == 0 or self.chance.random() < 0.3:
            return self.simple_query()
        (one, first), (other, second) = self.query(depth - 1), self.query(depth - 1)
        queries: list[tuple[str, Test]] = [
            (f"({one}) ({other})", lambda d: first(d) and second(d)),
            (f"({one}) | ({other})", lambda d: first(d) or second(d)),
            (f"({one}) -({other})", lambda d: first(d) and not second(d)),
            (f"({one}) ~({other})", first),
        ]
        return self.chance.choice(queries)

    def check(self, wire: Any, allows: Callable[[str], bool] = lambda _: True) -> None:
        """Asks one random query in several ways."""
        text, test = self.query()
        visible = {key: document for key, document in self.documents.items() if allows(key)}
        found = {key: document for key, document in visible.items() if test(document)}

        by_number = sorted(found, key=lambda key: (-found[key].get("n", -math.inf), len(key), key))
        reply = wire.call("FT.SEARCH", "i", text, *"SORTBY n DESC LIMIT 2 30 RETURN 1 g DIALECT 2".split())
        rows = [part for key in by_number[2:32] for part in (key.encode(), [b"g", found[key]["g"].encode()])]
        assert reply == [len(found), *rows], (text, reply)

        steps = "GROUPBY 1 @g REDUCE COUNT 0 AS c REDUCE SUM 1 @n AS s SORTBY 1 @g DIALECT 2"
        reply = wire.call("FT.AGGREGATE", "i", text, *steps.split())
        groups = {tag: [d.get("n", 0) for d in found.values() if d["g"] == tag] for tag in sorted(TAGS)}
        expected = [
            f"g {tag} c {len(numbers)} s {sum(numbers)}".encode().split() for tag, numbers in groups.items() if numbers
        ]
        assert reply[1:] == expected, (text, reply)

        self.check_nearest(wire, text, found)
        self.check_ranks(wire, visible)

    def check_nearest(self, wire: Any, text: str, found: dict[str, Document]) -> None:
        vector = self.vector()
        distances = {
            key: sum((a - b) ** 2 for a, b in zip(d["v"], vector, strict=True)) for key, d in found.items() if "v" in d
        }
        nearest = sorted(distances, key=lambda key: (distances[key], len(key), key))[:5]
        options = ("PARAMS", 2, "q", packed(vector), "SORTBY", "d", "RETURN", 1, "d", "DIALECT", 2)
        reply = wire.call("FT.SEARCH", "i", f"({text})=>[KNN 5 @v $q AS d]", *options)
        rows = [part for key in nearest for part in (key.encode(), [b"d", b"%d" % distances[key]])]
        assert reply == [len(nearest), *rows], (text, reply)

    def check_ranks(self, wire: Any, visible: dict[str, Document]) -> None:
        """BM25 with k1 = 1.2 and b = 0.75."""
        words, texts = self.chance.sample(WORDS, 2), {key: d["t"].split() for key, d in visible.items()}
        mean = sum(map(len, texts.values())) / max(1, len(texts))
        scores: dict[str, float] = {}
        for word in words:
            counts = {key: text.count(word) for key, text in texts.items() if word in text}
            rarity = math.log(1 + (len(texts) - len(counts) + 0.5) / (len(counts) + 0.5))
            for key, count in counts.items():
                scores[key] = scores.get(key, 0) + rarity * count * 2.2 / (
                    count + 1.2 * (0.25 + 0.75 * len(texts[key]) / mean)
                )
        total, *rest = wire.call("FT.SEARCH", "i", " | ".join(words), "WITHSCORES", "NOCONTENT")
        best = sorted(scores.values(), reverse=True)[:10]
        assert total == len(scores), (words, total, rest)
        for (key, score), expected in zip(pairs(rest).items(), best, strict=True):
            assert max(abs(float(score) - expected), abs(scores[key] - expected)) < 1e-6, (words, key)
