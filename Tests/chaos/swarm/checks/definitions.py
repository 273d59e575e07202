"""Changes some users through a gateway, and checks that each node keeps them."""

from collections.abc import Iterator

from swarm.catalog import Feature
from swarm.site import Site, Words

CHANGES: list[Words] = [
    ("ACL", "SETUSER", "reporter", "on", ">the password of reporter", "~ledger:*", "+@read"),
    ("ACL", "SETUSER", "metrics", "resetpass", ">the second password of metrics"),
]


class Definitions:
    def __init__(self, site: Site) -> None:
        self._site = site
        self._users: set[bytes] = set()

    def define(self) -> None:
        site = self._site
        dictionary = [("FT.DICTADD", "birds", "swift", "heron")] if Feature.SEARCH in site.draw else []
        self._users = set(site.send([*CHANGES, *dictionary, ("ACL", "LIST")])[-1])

    def symptoms(self) -> Iterator[str]:
        for node in self._site.running:
            if changed := sorted({line.split()[1].decode() for line in self._users ^ set(node.call("ACL", "LIST"))}):
                yield f"{node} has other rules for the users {', '.join(changed)}"
                return
