"""Changes the documents of two indexes, and compares the indexes with a scan."""

import json
from collections.abc import Callable, Iterator
from typing import Any

from servers import Unsettled
from swarm.catalog import Feature
from swarm.clients.client import Client
from swarm.clients.forms import Form
from swarm.site import Site, Words, ask
from wire import Wire

DOCUMENT_COUNT = 150
COLORS = ("red", "green", "blue")
ANIMALS = ("swift", "heron", "raven", "finch")
#: An index has the name of its prefix.
SCHEMAS = {
    "hashes": "ON HASH PREFIX 1 hashes: SCHEMA size NUMERIC color TAG text TEXT",
    "json": "ON JSON PREFIX 1 json: SCHEMA $.size AS size NUMERIC $.color AS color TAG $.text AS text TEXT",
}

Document = dict[str, Any]
QUERIES: dict[str, Callable[[Document], bool]] = {
    "*": lambda document: True,
    "@size:[20 60]": lambda document: 20 <= int(document.get("size", -1)) <= 60,
    "@color:{red}": lambda document: document.get("color") == "red",
    "@text:heron": lambda document: "heron" in document.get("text", ""),
    "@text:raven -@color:{blue}": lambda each: "raven" in each.get("text", "") and each.get("color") != "blue",
}


def create_index(site: Site, index: str) -> None:
    site.send([("FT._CREATEIFNX", index, *SCHEMAS[index].split())])


def require_indexed(wire: Wire) -> None:
    """Raises Unsettled while an index still reads the documents that are older than it."""
    for index, info in zip(SCHEMAS, ask(wire, [("FT.INFO", index) for index in SCHEMAS]), strict=True):
        if int(info[info.index("indexing") + 1]):
            raise Unsettled(f"the index {index} is not complete")


def index_differences(wire: Wire) -> Iterator[str]:
    """Needs data at rest."""
    for index in SCHEMAS:
        documents = _scan(wire, index)
        for query, matches in QUERIES.items():
            expected = {name for name, document in documents.items() if matches(document)}
            total, *names = ask(wire, [("FT.SEARCH", index, query, "NOCONTENT", "LIMIT", 0, 2 * DOCUMENT_COUNT)])[0]
            if total != len(expected) or sorted(names) != sorted(expected):
                wrong = sorted(expected.symmetric_difference(names))[:5]
                yield f"{query} finds {total} documents in {index}, and a scan {len(expected)}; they differ in {wrong}"


def _scan(wire: Wire, index: str) -> dict[bytes, Document]:
    names = ask(wire, [("SELECT", 0), ("KEYS", f"{index}:*")])[1]
    if index == "json":
        documents = [json.loads(text or "{}") for text in ask(wire, [("JSON.GET", name) for name in names])]
    else:
        replies = ([word.decode() for word in reply] for reply in ask(wire, [("HGETALL", name) for name in names]))
        documents = [dict(zip(words[::2], words[1::2], strict=True)) for words in replies]
    return dict(zip(names, documents, strict=True))


class DocumentWriter(Client):
    def __init__(self, site: Site) -> None:
        super().__init__(site, "documents")

    def _step(self, wire: Wire) -> None:
        chance = self._chance
        if chance.random() < 0.1:
            wire.call("FT.SEARCH", chance.choice(list(SCHEMAS)), chance.choice(list(QUERIES)))
        changes = [self._change(chance.choice(list(SCHEMAS))) for _ in range(chance.randint(1, 4))]
        wire.pipeline(Form.choose(self._site.draw, chance).wrap(changes, ignores_errors=True))

    def _change(self, index: str) -> Words:
        chance = self._chance
        name, other = (f"{index}:{number}" for number in chance.sample(range(DOCUMENT_COUNT), 2))
        size, color, text = chance.randrange(100), chance.choice(COLORS), " ".join(chance.sample(ANIMALS, 2) * 8)
        changes: list[Words] = [("DEL", name), ("RENAME", name, other), ("COPY", name, other, "REPLACE")]
        if index == "json":
            changes += [("JSON.SET", name, "$", json.dumps({"size": size, "color": color, "text": text}))] * 5
            changes += [("JSON.NUMINCRBY", name, "$.size", 7), ("JSON.DEL", name, "$.color")]
        else:
            changes += [("HSET", name, "size", size, "color", color, "text", text)] * 5
            changes += [("HINCRBY", name, "size", 7), ("HDEL", name, "color")]
        if Feature.EXPIRY in self._site.draw:
            milliseconds = chance.randint(1, 2000)
            changes += [("PEXPIRE", name, milliseconds), ("HPEXPIRE", name, milliseconds, "FIELDS", 1, "color")]
        return chance.choice(changes)
