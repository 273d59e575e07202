"""Makes one run inside lockstep, and writes its result. Usage: driver.py FOLDER SERVER OPTION ..."""

import pickle
import shlex
import sys
from dataclasses import replace
from pathlib import Path

from swarm.options import draws, parse_arguments
from swarm.run import run
from worlds.virtual import VirtualWorld


def main(folder: Path, server: str, options: list[str]) -> None:
    world = VirtualWorld(folder, shlex.split(server))
    result = run(world, next(draws(parse_arguments(options))))
    result = replace(result, virtual_seconds=world.seconds, fingerprint=world.fingerprint)
    (folder / "result").write_bytes(pickle.dumps(result))


if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2], sys.argv[3:])
