"""Runs `apus archive`, and an S3 server behind a proxy that can fail."""

import contextlib
import http.client
import http.server
import json
import os
import subprocess
import tempfile
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import tool
from gateways import fields
from nodes import APUS, ROOT, free_port, require
from wire import wait_for

KEYS = ("tester", "a-secret/for+tests")


def apus(*words: object, code: int | None = 0) -> subprocess.CompletedProcess[str]:
    done = subprocess.run([APUS[0], *map(str, words)], capture_output=True, text=True, timeout=110)
    assert code in (None, done.returncode), done.stdout + done.stderr
    return done


def moment() -> float:
    """Returns a time that lies clearly between the commands before and after this call."""
    time.sleep(0.1)
    now = time.time()
    time.sleep(0.1)
    return now


def status(node: Any) -> dict[str, str]:
    return fields(node.call("INFO", "archive"))


class Archive:
    def __init__(self, folder: Path, url: str = "", **settings: object) -> None:
        self.folder, self.path = folder, folder / "archive"
        self.url = url or f"file://{self.path}"
        self.access = [
            word for name, value in settings.items() for word in (f"--archive-{name.replace('_', '-')}", value)
        ]
        self.options = ["--archive-url", self.url, "--archive-interval", "200ms", *self.access]

    def run(self, name: str, *words: object, code: int | None = 0) -> subprocess.CompletedProcess[str]:
        return apus("archive", name, self.url, *words, *self.access, code=code)

    def windows(self) -> list[tuple[float, float]]:
        listed = json.loads(self.run("list", "--json", code=None).stdout).get("windows", [])
        return [(window["from"] / 1000, window["to"] / 1000) for window in listed]

    def catch_up(self) -> None:
        now = time.time() + 0.05
        wait_for(lambda: any(end > now for _, end in self.windows()), 40, 0.1, "the archive has the present")

    def extract(self, to: object = "latest") -> Path:
        folder = Path(tempfile.mkdtemp(dir=self.folder))
        self.run("extract", folder, "--to", f"{to:.3f}" if isinstance(to, float) else to)
        return folder

    def restore(self, target: Any, to: object = "latest") -> Any:
        tool.run("restore", self.extract(to), "--node", target, "--flush", "--yes")
        return target

    def objects(self, kind: str) -> list[Path]:
        return sorted(path for path in (self.path / kind).iterdir() if path.name[0].isdigit())


class Store(http.server.ThreadingHTTPServer):
    """Passes requests on to an S3 server. Each request first takes one of `faults`, or else `outage`."""

    def __init__(self, server_port: int) -> None:
        super().__init__(("127.0.0.1", 0), Relay)
        self.target_port = server_port
        self.faults: Iterator[str] = iter(())
        self.outage = ""
        self.paths: list[str] = []
        #: The requests for the objects in `base` wait while a test holds it.
        self.bases = threading.Lock()


class Relay(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: Store

    def relay(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        fault = next(self.server.faults, self.server.outage)
        self.server.paths.append(self.path)
        with self.server.bases if "/base/" in self.path else contextlib.nullcontext():
            pass
        time.sleep(0.3 * (fault == "slow"))
        self.close_connection = fault in ("hang up", "half")
        if fault == "hang up":
            return
        code, content = 503, b"<Error><Code>SlowDown</Code></Error>"
        if fault != "error":
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.server.target_port)) as connection:
                connection.request(self.command, self.path, body, dict(self.headers))
                response = connection.getresponse()
                code, content = response.status, response.read()
        with contextlib.suppress(OSError):
            self.send_response_only(code)
            self.send_header("Content-Length", str(len(content) + (fault == "half")))
            self.end_headers()
            self.wfile.write(content[: len(content) // 2] if fault == "half" else content)

    do_GET = do_PUT = do_DELETE = relay  # noqa: N815


@contextlib.contextmanager
def running_store(folder: Path) -> Iterator[Store]:
    """The server has the bucket `backups`."""
    program, port = ROOT / ".cache/minio/bin/minio", free_port()
    require("minio", program.exists())
    (folder / "data/backups").mkdir(parents=True)
    variables = {
        "MINIO_ROOT_USER": KEYS[0],
        "MINIO_ROOT_PASSWORD": KEYS[1],
        "MINIO_UPDATE": "off",
        "MINIO_BROWSER": "off",
        "HOME": str(folder),
    }
    words = [str(program), "server", "--quiet", "--address", f"127.0.0.1:{port}", str(folder / "data")]

    def is_ready() -> bool:
        with (
            contextlib.suppress(OSError),
            contextlib.closing(http.client.HTTPConnection("127.0.0.1", port)) as connection,
        ):
            connection.request("GET", "/minio/health/cluster")
            return connection.getresponse().status == 200
        return False

    with subprocess.Popen(words, env=os.environ | variables) as server, Store(port) as store:
        threading.Thread(target=store.serve_forever, daemon=True).start()
        try:
            wait_for(is_ready, 60, what="the S3 server is ready")
            yield store
        finally:
            server.kill()
            store.shutdown()
