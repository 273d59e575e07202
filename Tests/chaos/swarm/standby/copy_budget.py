"""Decides how many full copies of its source the standby may have made."""

from layout import Shard
from servers import Server

PROMOTION = "has won the election and is a primary"


class CopyBudget:
    """A rollback costs one copy. Each replica then has changes that the log lacks, so its promotion may cost one."""

    def __init__(self) -> None:
        self._allowed_count = 0
        #: The replicas that were rolled back and not promoted since, each with the length of its log at that time.
        self._rolled_back: dict[Server, int] = {}

    def accept(self, copy_count: int) -> None:
        self._allowed_count = copy_count

    def allow_for_rollback(self, shard: Shard) -> None:
        self._allowed_count += 1 + self._take_promotions()
        self._rolled_back |= {node: len(node.log) for node in shard.replicas}

    def allow_for_drain(self, shard: Shard, failed_names: set[str]) -> None:
        """A node that fails just after it has given the last slots away can take the end of its log with it."""
        self._allowed_count += any(node.name in failed_names for node in shard.members)

    def excess(self, copy_count: int) -> int:
        """An allowance that was not used by now is void."""
        allowed = self._allowed_count + self._take_promotions()
        self._allowed_count = min(allowed, copy_count)
        return copy_count - self._allowed_count

    def _take_promotions(self) -> int:
        promoted = [node for node, start in self._rolled_back.items() if PROMOTION in node.log[start:]]
        for node in promoted:
            del self._rolled_back[node]
        return len(promoted)
