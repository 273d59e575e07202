"""Shows that the check `order` can fail: with `gateway-consistency per-key`, a pipeline sends all writes at once."""

import shutil
import tempfile
import time
from pathlib import Path

from servers import Exited, Unsettled, Violation
from swarm.clients.client import running
from swarm.clients.pipelines import PipelineReader, Pipelines, PipelineWriter
from swarm.draw import Draw
from swarm.ledger import Ledger
from swarm.order import Excuses, Problem
from swarm.site import PATIENCE_SECONDS, Site

#: The clients run for so long between two checks.
SLICE_SECONDS = 1


def run_control(draw: Draw) -> int:
    """Runs without the faults of the draw. Returns the exit code, which is 0 if a write was overtaken."""
    site = Site(Path(tempfile.mkdtemp(prefix=f"apus-swarm-{draw.seed}-")), draw)
    try:
        site.form()
        symptom = _find_overtaken_write(site)
    except (Unsettled, Exited, Violation) as problem:
        print(f"chaos failed: {problem}. The files are in {site.folder}")
        return 1
    finally:
        site.fleet.shut_down()
    shutil.rmtree(site.folder)
    print(f"chaos passed, as a wrong order is expected: {symptom}")
    return 0


def _find_overtaken_write(site: Site) -> str:
    site.send([("CONFIG", "SET", "gateway-consistency", "per-key")])
    pipelines = Pipelines(site)
    writer, reader = PipelineWriter(site, "pipeline", pipelines, Ledger()), PipelineReader(site, pipelines)
    # This mode also splits MGET and MSET. So only MULTI reads, and only the order of single writes counts.
    writer.pause_seconds, writer.most_msets = 0.01, 0
    reader.watched_share, reader.mget_share = 1, 0
    deadline = time.monotonic() + PATIENCE_SECONDS
    while time.monotonic() < deadline:
        with running([writer, reader]):
            time.sleep(SLICE_SECONDS)
        for disorder in pipelines.judge(Excuses(may_have_refused=True)):
            if disorder.problem is Problem.OVERTAKEN and not disorder.is_own_read:
                return disorder.text
        pipelines.clear()
    raise Violation(f"the reader has found no wrong order in {PATIENCE_SECONDS} s")
