"""Checks whether the replies of several clients about one key fit together: whether each operation can have happened at
one moment between its request and its reply (linearizability).

All writes have different values, so it is known which write each read has seen. That makes the check quick: Gibbons and
Korach, "Testing shared memories" (1997). General checkers such as Porcupine try orders, and may need hours for a
history with an error.
"""

import collections
import dataclasses
import math


@dataclasses.dataclass(frozen=True)
class Operation:
    """A SET or a GET."""

    called: float
    #: The time of the reply. Infinite if there was no reply, in which case the operation may or may not have happened.
    returned: float
    #: The value that was written or read; None for a missing key.
    value: object
    is_write: bool


def is_linearizable(operations):
    """Whether this history of one key is linearizable. The key does not exist at the start."""
    writes = {o.value: o for o in operations if o.is_write}
    writes[None] = Operation(-math.inf, -math.inf, None, True)
    reads = collections.defaultdict(list)
    for operation in operations:
        if not operation.is_write and operation.returned < math.inf:
            reads[operation.value].append(operation)

    # Consider the write of a value and all reads of that value. The key must hold the value from their earliest reply
    # to their latest request (`lasting`). If the latest request precedes the earliest reply, the key must only hold the
    # value at one instant in between (`momentary`).
    lasting, momentary = [], []
    for value, write in writes.items():
        if write.returned == math.inf and value not in reads:
            continue  # The write may never have happened.
        if any(read.returned < write.called for read in reads[value]):
            return False
        first_reply = min(o.returned for o in [write, *reads[value]])
        last_request = max(o.called for o in [write, *reads[value]])
        if first_reply < last_request:
            lasting.append((first_reply, last_request))
        else:
            momentary.append((last_request, first_reply))
    if any(value not in writes for value in reads):
        return False

    lasting.sort()
    return all(end < start for (_, end), (start, _) in zip(lasting, lasting[1:])) and not any(
        start < first and last < end for start, end in lasting for first, last in momentary
    )
