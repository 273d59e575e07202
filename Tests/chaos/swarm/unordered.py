"""Shows that the check `order` can fail: with `gateway-consistency per-key`, a pipeline sends all writes at once."""

import time

from swarm.clients.client import running
from swarm.clients.pipelines import PipelineReader, Pipelines, PipelineWriter
from swarm.findings import Check, Finding
from swarm.ledger import Ledger
from swarm.order import Excuses, Problem
from swarm.site import Site

#: The clients run for so long between two checks.
SLICE_SECONDS = 1
SLICE_COUNT = 20


def find_overtaken_write(site: Site) -> list[Finding]:
    site.send([("CONFIG", "SET", "gateway-consistency", "per-key")])
    pipelines = Pipelines(site)
    writer, reader = PipelineWriter(site, "pipeline", pipelines, Ledger()), PipelineReader(site, pipelines)
    # This mode also splits MGET and MSET. So only MULTI reads, and only the order of single writes counts.
    writer.pause_seconds, writer.most_msets = 0.01, 0
    reader.watched_share, reader.mget_share = 1, 0
    for _ in range(SLICE_COUNT):
        with running([writer, reader]):
            time.sleep(SLICE_SECONDS)
        for disorder in pipelines.judge(Excuses(may_have_refused=True)):
            if disorder.problem is Problem.OVERTAKEN and not disorder.is_own_read:
                return [Finding(Check.ORDER, disorder.text)]
        pipelines.clear()
    return []
