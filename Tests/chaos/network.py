"""Moves this process into a network namespace of its own, and drops packets there.

The namespace has only a loopback interface and no name. The kernel removes it when its last process ends.
"""

import ctypes
import os
import subprocess
from collections.abc import Sequence

CLONE_NEWNET = 0x40000000


class Network:
    """Create it before any thread or server: only those that start later are in the namespace."""

    def __init__(self) -> None:
        if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET) != 0:
            raise OSError(ctypes.get_errno(), f"unshare: {os.strerror(ctypes.get_errno())}")
        subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
        # Starting the program nft takes longer than a hand-over, so its library runs in this process.
        self._library = ctypes.CDLL("libnftables.so.1")
        self._library.nft_ctx_new.restype = ctypes.c_void_p
        self._context = ctypes.c_void_p(self._library.nft_ctx_new(0))
        self._matches: list[str] = []
        self._run("add table ip chaos", "add chain ip chaos arrivals { type filter hook input priority 0; }")

    def drop(self, matches: Sequence[str]) -> None:
        """Silently drops the packets that fit one of these nftables expressions."""
        self._matches += matches
        self._install()

    def deliver(self, matches: Sequence[str]) -> None:
        """Undoes one call of `drop`."""
        for match in matches:
            self._matches.remove(match)
        self._install()

    def deliver_all(self) -> None:
        self.deliver(list(self._matches))

    def _install(self) -> None:
        rules = (f"add rule ip chaos arrivals {match} drop" for match in self._matches)
        self._run("flush chain ip chaos arrivals", *rules)

    def _run(self, *commands: str) -> None:
        """Applies the commands as one transaction."""
        if self._library.nft_run_cmd_from_buffer(self._context, "\n".join(commands).encode()) != 0:
            raise RuntimeError(f"nftables has refused {commands}")
