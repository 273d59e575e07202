"""The program behind `./test chaos`: the swarm in real time, with the real network, disks and memory of Linux."""

import os
import shlex
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

from swarm.draw import Draw
from swarm.main import Campaign
from swarm.options import parse_arguments
from swarm.run import Result, run
from worlds.real import RealWorld, enter_network_namespace

ROOT = Path(__file__).resolve().parents[2]
SERVER = shlex.split(os.environ.get("APUS_SERVER", "")) or [str(ROOT / ".build/release/apus"), "server"]


def run_in_real_time(draw: Draw, folder: Path | None) -> Result:
    with tempfile.TemporaryDirectory(prefix="apus-chaos-") as scratch:
        return run(RealWorld(folder or Path(scratch), SERVER), draw)


def main() -> int:
    arguments = parse_arguments(sys.argv[1:], is_in_lockstep=False)
    # Ctrl-C ends this process at once. The kernel then kills the servers.
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    probe = subprocess.run(["unshare", "--net", "true"], capture_output=True, text=True)
    if probe.returncode != 0:
        print(f"chaos skipped: it needs a network namespace, which root can create ({probe.stderr.strip()})")
        return 0
    enter_network_namespace()
    return Campaign("chaos", arguments, run_in_real_time).carry_out()


if __name__ == "__main__":
    sys.exit(main())
