"""A plugin of pytest that replaces Docker and the embedding model, so that the suites run without changes."""

import os
import re
import sys
import zlib
from types import ModuleType
from typing import Any
from urllib.parse import urlparse

import numpy

#: The size of all-mpnet-base-v2, which some tests of redisvl expect.
DIMENSIONS = 768


def embedding(text: str) -> Any:
    """Returns a unit vector. Texts are near each other if they share words."""
    vector = numpy.zeros(DIMENSIONS)
    for word in re.findall(r"\w+", text.lower()) or [""]:
        vector[zlib.crc32(word.encode()) % DIMENSIONS] += 1
    return vector / numpy.linalg.norm(vector)


class SentenceTransformer:
    def __init__(self, *_: object, **__: object) -> None:
        pass

    def encode(self, texts: list[str], **_: object) -> Any:
        return numpy.array([embedding(text) for text in texts])


class DockerCompose:
    """Starts nothing, and returns the address of the server under test."""

    def __init__(self, **_: object) -> None:
        pass

    def start(self) -> None:
        pass

    def stop(self) -> None:
        pass

    def get_service_host_and_port(self, *_: object) -> tuple[str | None, int | None]:
        url = urlparse(os.environ["REDIS_URL"])
        return url.hostname, url.port


def provide(name: str, **members: object) -> None:
    sys.modules[name] = ModuleType(name)
    vars(sys.modules[name]).update(members)


provide("sentence_transformers", SentenceTransformer=SentenceTransformer)
provide("testcontainers")
provide("testcontainers.compose", DockerCompose=DockerCompose)
