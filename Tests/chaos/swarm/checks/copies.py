"""Opens the copies of the data in a single server: the files of a node, a backup, and a time of the archive."""

import contextlib
import json
import shutil
import time
from collections.abc import Iterator, Sequence
from functools import partial
from pathlib import Path

from fleet import retry
from servers import Server, Unsettled, Violation
from settings import PATIENCE_SECONDS
from swarm.catalog import Feature
from swarm.site import Site, ask, talking_to
from wire import Wire
from worlds.world import LOG

#: The port of the single server in each folder.
PORTS = {"restarted": 6000, "restored": 6001, "consumer": 6002}
#: While one of these fields of INFO is not 0, the append-only files lack changes, or are being replaced.
BUSY_FIELDS = ("aof_buffer_length", "aof_rewrite_in_progress", "aof_rewrite_scheduled")


@contextlib.contextmanager
def restarted(site: Site, node: Server) -> Iterator[Wire]:
    """Starts a server from a copy of the files of a running node, with the same memory."""
    folder = _empty_folder(site, "restarted")
    if Feature.APPEND_ONLY in site.draw:
        retry(partial(_copy_append_only_files, node, folder))
    else:
        node.call("SAVE")
        shutil.copy(node.folder / "dump.rdb", folder)
    with _single_server(site, folder, site.deployment.storage_options()) as wire:
        yield wire


@contextlib.contextmanager
def restored(site: Site, backup: Path, *options: str, name: str = "restored") -> Iterator[Wire]:
    """Restores a backup into an empty server."""
    with _single_server(site, _empty_folder(site, name), []) as wire:
        site.tool.run("cluster", "restore", backup, "--node", PORTS[name], "--no-verify", "--yes", *options)
        yield wire


def back_up(site: Site) -> Path:
    folder = site.folder / "backup"
    site.run_cluster_tool("backup", folder, before_each_attempt=lambda: shutil.rmtree(folder, ignore_errors=True))
    return folder


def extract(site: Site, moment: float | None = None) -> Path:
    """Writes a backup of this time of the archive, or of its latest."""
    folder = _empty_folder(site, "extracted")
    site.tool.run(
        "archive", "extract", site.deployment.archive_url, folder, "--to", f"{moment:.3f}" if moment else "latest"
    )
    return folder


def wait_for_archive(site: Site) -> list[tuple[float, float]]:
    """Waits until the archive has the present. Returns the spans of Unix time that it can restore."""
    now = time.time() + 0.1

    def windows() -> list[tuple[float, float]]:
        try:
            listed = json.loads(site.tool.run("archive", "list", site.deployment.archive_url, "--json"))["windows"]
        except Violation as error:
            raise Unsettled(str(error)) from error
        found = [(each["from"] / 1000, each["to"] / 1000) for each in listed]
        if all(end < now for _, end in found):
            raise Unsettled(f"the archive has not reached {now:.1f}, but only {found}")
        return found

    return retry(windows)


def _copy_append_only_files(node: Server, folder: Path) -> None:
    def state() -> list[Path]:
        fields = node.fields("INFO", "persistence")
        if busy := [name for name in BUSY_FIELDS if fields[name] != "0"]:
            raise Unsettled(f"{node} reports {busy}")
        return sorted(source.iterdir())

    source = node.folder / "appendonlydir"
    with talking_to(f"the folder of {node}"):
        before = state()
        shutil.rmtree(folder / source.name, ignore_errors=True)
        shutil.copytree(source, folder / source.name)
        if state() != before:
            raise Unsettled(f"{node} has replaced its append-only file")


def _empty_folder(site: Site, name: str) -> Path:
    folder = site.folder / name
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir()
    return folder


@contextlib.contextmanager
def _single_server(site: Site, folder: Path, options: Sequence[str]) -> Iterator[Wire]:
    """Raises Violation if the server cannot load the files in `folder`."""
    address = ("127.0.0.1", PORTS[folder.name])
    words = ["--bind", address[0], "--port", str(address[1]), *options]
    words += ["--dir", str(folder), "--save", "", "--enable-debug-command", "yes"]
    server = site.world.start_server(folder.name, words, folder)

    def require_loaded() -> None:
        if (code := server.wait(0.02)) is not None:
            raise Violation(f"the server has ended with the code {code}: {(folder / LOG).read_text()[-400:]}")
        with talking_to("the server"), Wire(address, PATIENCE_SECONDS) as wire:
            ask(wire, [("DBSIZE",)])

    try:
        retry(require_loaded)
        with talking_to("the server"), Wire(address, PATIENCE_SECONDS) as wire:
            yield wire
    finally:
        server.kill()
