"""Creates payloads for RESTORE with changed content and a correct checksum."""

import pathlib
import re

TESTS = pathlib.Path(__file__).resolve().parent.parent
#: The polynomial of `Sources/Base/Protocol/CRC64.swift` with its bits reversed.
POLYNOMIAL = 0x95AC9329AC4BC9B5


def _table():
    table = []
    for byte in range(256):
        for _ in range(8):
            byte = byte >> 1 ^ (POLYNOMIAL if byte & 1 else 0)
        table.append(byte)
    return table


TABLE = _table()


def checksum(data):
    value = 0
    for byte in data:
        value = TABLE[(value ^ byte) & 255] ^ value >> 8
    return value


def sealed(content, version):
    """Returns a payload with `content`, the RDB version and a checksum. `content` begins with the type byte."""
    data = content + version.to_bytes(2, "little")
    return data + checksum(data).to_bytes(8, "little")


def historical():
    """Returns the contents of the hex payloads in PersistenceTests with a valid checksum. Some use old encodings."""
    contents = set()
    for path in sorted((TESTS / "PersistenceTests").glob("*.swift")):
        for digits in re.findall(r'"((?:[0-9a-f]{2}){12,})"', path.read_text()):
            payload = bytes.fromhex(digits)
            if checksum(payload[:-8]) == int.from_bytes(payload[-8:], "little"):
                contents.add(payload[:-10])
    assert contents, "the tests of Persistence have no payloads any more"
    return sorted(contents)


class Payloads:
    """Creates payloads from known contents."""

    #: Longer contents are left out, because their checksums take too much time.
    LONGEST = 1500
    #: Bytes at which lengths and counts overflow or change their format or meaning.
    BYTES = bytes([0, 1, 0x3F, 0x40, 0x7F, 0x80, 0x81, 0xBF, 0xC0, 0xC3, 0xF0, 0xF4, 0xFD, 0xFE, 0xFF])

    def __init__(self, random, contents):
        self.random = random
        self.contents = [content for content in contents if len(content) <= self.LONGEST]

    def __call__(self):
        random = self.random
        content = bytearray(random.choice(self.contents))
        for _ in range(random.choice((0, 1, 1, 2, 3, 8))):
            self._change(content)
        return sealed(bytes(content), random.choice((9, 10, 11, 11, 11, 80, 80)))

    def _change(self, content):
        random = self.random
        index = random.randrange(len(content) + 1)
        match random.randrange(6):
            case 0:
                content[index : index + 1] = bytes([random.randrange(256)])
            case 1 | 2:
                content[index : index + 1] = bytes([random.choice(self.BYTES)])
            case 3:
                del content[index : index + random.choice((1, 1, 2, 8))]
            case 4:
                content[index:index] = random.randbytes(random.choice((1, 2, 4)))
            case 5:
                other = random.choice(self.contents)
                start = random.randrange(len(other))
                content[index:index] = other[start : start + random.randrange(1, 40)]
        if not content:
            content.append(0)
