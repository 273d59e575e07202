"""Compares replies about streams without times and other values that differ between servers."""

import re

#: Fields of XINFO that differ between servers: the times of consumers, and the number of radix tree nodes.
FLEETING = re.compile(rb"(seen-time|active-time|idle|inactive|radix-tree-nodes)\r\n:\d+\r\n")
#: The time of a delivery in Unix milliseconds.
TIME = re.compile(rb":1[5-9]\d{11}\r\n")
#: The idle time of a pending entry, which comes before its delivery count.
IDLE = re.compile(rb":\d+\r\n(?=:-?\d+\r\n)")


def comparable(words, reply):
    """Returns a reply to `words` without the values that differ between servers."""
    name = words[0].upper()
    if name in ("XINFO", b"XINFO"):
        return TIME.sub(b":time\r\n", FLEETING.sub(rb"\1\r\n:fleeting\r\n", reply))
    if name in ("XPENDING", b"XPENDING"):
        return IDLE.sub(b":idle\r\n", reply)
    return reply


def same(words, ours, theirs):
    return comparable(words, ours) == comparable(words, theirs)
