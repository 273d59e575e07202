"""Runs processes in real time, in a network namespace whose packets nftables can drop."""

import contextlib
import ctypes
import os
import signal
import subprocess
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from worlds.world import LOG, Links, Process, World

CLONE_NEWNET = 0x40000000


def enter_network_namespace() -> None:
    """Call it before any thread starts. The kernel removes the namespace when its last process ends."""
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), f"unshare: {os.strerror(ctypes.get_errno())}")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)


class RealProcess(Process):
    def __init__(self, words: Sequence[str], output: Path, errors: Path) -> None:
        # setpriv makes the kernel kill the process when the thread that has started it ends.
        with output.open("ab") as out, errors.open("ab") as err:
            words = ["setpriv", "--pdeathsig", "KILL", *words]
            self._child = subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=out, stderr=err)

    def wait(self, seconds: float = 0) -> int | None:
        with contextlib.suppress(subprocess.TimeoutExpired):
            self._child.wait(seconds)
        return self._child.returncode

    def kill(self) -> None:
        self._child.kill()
        self._child.wait()

    def terminate(self) -> None:
        self._child.terminate()

    def stop(self) -> None:
        self._child.send_signal(signal.SIGSTOP)
        with contextlib.suppress(ChildProcessError):
            os.waitid(os.P_PID, self._child.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)

    def resume(self) -> None:
        self._child.send_signal(signal.SIGCONT)

    def take_peak_bytes(self) -> int:
        process = Path(f"/proc/{self._child.pid}")
        # The process may end at any moment, and its status then lacks these fields.
        with contextlib.suppress(OSError, KeyError):
            if self.wait() is None:
                status = dict(line.split(":", 1) for line in (process / "status").read_text().splitlines())
                peak, files = (int(status[name].split()[0]) << 10 for name in ("VmHWM", "RssFile"))
                (process / "clear_refs").write_text("5")  # Resets the peak, see proc(5).
                return peak - files
        return 0


class RealWorld(World):
    """Needs `enter_network_namespace`."""

    def __init__(self, folder: Path, server: Sequence[str]) -> None:
        super().__init__(folder, server)
        #: This thread starts all processes, so that they last as long as the world.
        self._starter = ThreadPoolExecutor(1)
        # Starting the program nft takes longer than a hand-over, so its library runs in this process.
        self._nftables = ctypes.CDLL("libnftables.so.1")
        self._nftables.nft_ctx_new.restype = ctypes.c_void_p
        self._context = ctypes.c_void_p(self._nftables.nft_ctx_new(0))
        self._dropped: list[Links] = []
        self._install_rules()

    def start_server(self, name: str, options: Sequence[str], folder: Path) -> Process:
        return self._starter.submit(RealProcess, [*self.server, *options], folder / LOG, folder / LOG).result()

    def start_tool(self, name: str, words: Sequence[str], output: Path, errors: Path) -> Process:
        return self._starter.submit(RealProcess, [self.server[0], *words], output, errors).result()

    @contextlib.contextmanager
    def dropping(self, links: Sequence[Links]) -> Iterator[None]:
        self._dropped += links
        self._starter.submit(self._install_rules).result()
        try:
            yield
        finally:
            for each in links:
                self._dropped.remove(each)
            self._starter.submit(self._install_rules).result()

    def _install_rules(self) -> None:
        """Replaces all rules in one transaction."""
        commands = ["add table ip chaos", "add chain ip chaos arrivals { type filter hook input priority 0; }"]
        commands.append("flush chain ip chaos arrivals")
        for sources, targets, port in self._dropped:
            hosts = f"ip saddr {{ {', '.join(sources)} }} ip daddr {{ {', '.join(targets)} }}"
            ports = [f"tcp sport {port}", f"tcp dport {port}"] if port else [""]
            commands += [f"add rule ip chaos arrivals {hosts} {each} drop" for each in ports]
        if self._nftables.nft_run_cmd_from_buffer(self._context, "\n".join(commands).encode()) != 0:
            raise RuntimeError(f"nftables has refused {commands}")
