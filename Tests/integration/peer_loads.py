"""Lets the real Redis 8.8 and Valkey 9.1 load all values of a server, with their strictest checks."""

import tempfile

from module_files import module_id
from nodes import Node

#: The RDB version of each peer.
VERSIONS = {"redis8": 14, "valkey": 80}
MODULE_VALUE = b"\x07"


def has_type(kind: str, payload: bytes) -> bool:
    """Apus raises the version of a payload whose type is newer. Of the modules, this Redis only has vector sets."""
    if payload.startswith(MODULE_VALUE):
        return kind == "redis8" and payload.startswith(MODULE_VALUE + module_id("vectorset", 0))
    return int.from_bytes(payload[-10:-8], "little") in (10, 11, VERSIONS[kind])


def payloads_of(node: Node, version: int) -> dict[bytes, bytes]:
    with node.wire(timeout=60) as wire:
        former = wire.call("CONFIG", "GET", "rdb-min-version")[1]
        assert wire.call("CONFIG", "SET", "rdb-min-version", version) == "OK"
        keys = wire.call("KEYS", "*")
        dumps = wire.pipeline([("DUMP", key) for key in keys]) if keys else []
        wire.call("CONFIG", "SET", "rdb-min-version", former)
    return {key: dump for key, dump in zip(keys, dumps, strict=True) if isinstance(dump, bytes)}


def assert_peers_load(node: Node) -> None:
    """Checks the keys of database 0."""
    for kind, version in VERSIONS.items():
        payloads = {key: dump for key, dump in payloads_of(node, version).items() if has_type(kind, dump)}
        if not payloads:
            continue
        with tempfile.TemporaryDirectory() as folder:
            peer = Node(kind, folder, "--bind", "127.0.0.1", "--sanitize-dump-payload", "yes", "--loglevel", "verbose")
            try:
                with peer.start().wire(timeout=60) as wire:
                    for key, payload in payloads.items():
                        reply = wire.call("RESTORE", key, 0, payload)
                        assert reply == "OK", f"{kind} refuses {key!r}, {payload[:300]!r}: {peer.log()[-400:]}"
            finally:
                peer.kill()
