"""Builds RDB files with the data of modules."""

import string
import struct


def length(number: int) -> bytes:
    return bytes([number]) if 0 <= number < 64 else b"\x81" + (number % 2**64).to_bytes(8, "big")


def field(value: float | bytes) -> bytes:
    if isinstance(value, bytes):
        return b"\5" + length(len(value)) + value
    return b"\2" + length(value) if isinstance(value, int) else b"\4" + struct.pack("<d", value)


def fields(*values: float | bytes) -> bytes:
    return b"".join(map(field, values))


def module_id(name: str, encoding: int) -> bytes:
    alphabet = string.ascii_uppercase + string.ascii_lowercase + string.digits + "-_"
    return length(sum(alphabet.index(letter) << 58 - 6 * place for place, letter in enumerate(name)) + encoding)


def module_value(key: bytes, name: str, encoding: int, content: bytes) -> bytes:
    return b"\7" + length(len(key)) + key + module_id(name, encoding) + content + b"\0"


def module_data(name: str, encoding: int, content: bytes) -> bytes:
    return b"\xf7" + module_id(name, encoding) + field(1) + content + b"\0"


def index(name: bytes, language: int = 0) -> bytes:
    """An index of all hashes with the TEXT field `t`, in encoding 26."""
    schema = fields(name + b"\0", 0x80073, 1, b"t\0", 0, 1, 0, -1, 0, 1.0)
    return schema + fields(b"HASH\0", 1, b"\0", 0, 0, 0, 0, 1.0, language, 0, -1000, 0)


def rdb_file(*items: bytes) -> bytes:
    return b"REDIS0011\xfe\0" + b"".join(items) + b"\xff" + bytes(8)
