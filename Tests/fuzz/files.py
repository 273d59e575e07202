"""Creates configuration files and nodes.conf files with random changes. A server must start with them, or report an
error.
"""

import re

import values

#: Directives that are left out. Most could make the process, its port or its files unreachable for the fuzzer.
EXCLUDED = {b"daemonize", b"supervised", b"syslog-enabled", b"port", b"bind", b"dir", b"pidfile", b"logfile", b"unixsocket", b"include", b"save"}
#: Directives whose values can need all memory.
TOO_LARGE = {b"databases"}

NODES = """\
07c37dfeb235213a872192d90877d0cd55635b91 127.0.0.1:30004@31004,host-4 slave,nofailover e7d1eecce10fd6bb5eb35b9f99a514335d9ba9ca 0 1426238317239 4 connected
67ed2db8d677e59ec4a4cefb06858cf2a1a89fa1 127.0.0.1:30002@31002,,shard-id=69bc080733d1355567173199cff4a6a039a2f024 master - 0 1426238316232 2 connected 5461-10922
292f8b365bb7edb5e285caf0b7e6ddc7265d2f4f :0@0 master,noaddr,fail? - 1426238316232 0 3 disconnected
e7d1eecce10fd6bb5eb35b9f99a514335d9ba9ca 127.0.0.1:30001@31001 myself,master - 0 0 1 connected 0-5460 [93->-67ed2db8d677e59ec4a4cefb06858cf2a1a89fa1] [5462-<-67ed2db8d677e59ec4a4cefb06858cf2a1a89fa1]
vars currentEpoch 6 lastVoteEpoch 0
"""


def _change(random, text):
    """Returns the text with random changes: replaced numbers or bytes, deleted bytes, or repeated lines."""
    text = bytearray(text)
    for _ in range(random.choice((1, 1, 2, 3, 10))):
        numbers = list(re.finditer(rb"(?<![0-9a-z])\d+(?![0-9a-z])", text))
        match random.randrange(10):
            case 0 | 1 | 2 | 3 | 4 | 5 | 6 if numbers:
                number = random.choice(numbers)
                text[number.start() : number.end()] = random.choice(values.INTEGERS).encode()
            case 7:
                text[(index := random.randrange(len(text))) : index + 1] = random.randbytes(1)
            case 8:
                index = random.randrange(len(text))
                del text[index : index + random.choice((1, 5, 50))]
            case _:
                lines = text.split(b"\n")
                lines.insert(random.randrange(len(lines)), random.choice(lines))
                text = bytearray(b"\n".join(lines))
        if not text:
            text += b"\n"
    return bytes(text)


def nodes_file(random):
    """Returns a nodes.conf for the start of a node."""
    return _change(random, NODES.encode())


def configuration_file(random, settings):
    """Returns a configuration file with some of the `settings`. Numbers, and rarely other values, are changed.

    - settings: names and values, as CONFIG GET returns them
    """
    lines = []
    for name, value in random.sample(settings, random.choice((1, 3, 20))):
        if name in EXCLUDED or name in TOO_LARGE:
            continue
        chosen = random.choice(values.INTEGERS).encode() if value.isdigit() else value
        if random.random() < 0.05:
            chosen = _change(random, chosen or b"0")
        quoted = b'"' + b"".join(b"\\x%02x" % byte for byte in chosen) + b'"'
        lines.append(name + b" " + (quoted if not chosen or random.random() < 0.5 else chosen.replace(b"\n", b" ")))
    return b"\n".join(lines) + b"\n"
