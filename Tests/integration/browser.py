"""Drives Debian's Chromium through chromedriver. Source: W3C WebDriver."""

import base64
import json
import pathlib
import subprocess
from typing import Any

from nodes import free_port
from web import Web
from wire import wait_for

ENTER, TAB, ESCAPE, UP = "\ue007", "\ue004", "\ue00c", "\ue013"
ELEMENT = "element-6066-11e4-a52e-4f735466cecf"
SECONDS = 40

OPTIONS = [
    "--headless",
    "--no-sandbox",
    "--disable-gpu",
    "--hide-scrollbars",
    "--disable-dev-shm-usage",
    "--disable-background-networking",
    "--disable-component-update",
    "--no-proxy-server",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
    "--window-size=1440,1100",
]


class Browser:
    def __init__(self) -> None:
        self.driver = Web(free_port())
        self.process = subprocess.Popen(["chromedriver", f"--port={self.driver.port}"], stdout=subprocess.PIPE)
        assert self.process.stdout and any(b"started successfully" in line for line in self.process.stdout)
        self.prefix = "/session"
        self._errors: list[str] = []
        wanted = {"goog:chromeOptions": {"args": OPTIONS}, "goog:loggingPrefs": {"browser": "SEVERE"}}
        self.prefix += "/" + self.send("", capabilities={"alwaysMatch": wanted})["sessionId"]

    def close(self) -> None:
        self.driver.request("DELETE", self.prefix)
        self.process.terminate()
        self.process.wait()

    def send(self, path: str, /, **fields: Any) -> Any:
        answer = self.driver.post(self.prefix + path, fields)
        assert answer.status == 200, answer.text[:500]
        return json.loads(answer.body)["value"]

    def open(self, url: str) -> None:
        self._read_log()
        self.send("/url", url=url)
        # Chromium cancels its requests whenever a network interface of the machine changes.
        while any("ERR_NETWORK_CHANGED" in entry["message"] for entry in self._read_log()):
            self.send("/refresh")

    def _read_log(self) -> list[dict[str, str]]:
        entries = list(self.send("/se/log", type="browser"))
        self._errors += [entry["message"] for entry in entries if entry["source"] != "network"]
        return entries

    def evaluate(self, script: str, *arguments: Any) -> Any:
        return self.send("/execute/sync", script=script, args=arguments)

    def texts(self, selector: str) -> list[str]:
        """Returns the text of each element that the CSS selector matches."""
        script = "return [...document.querySelectorAll(arguments[0])].map((element) => element.textContent)"
        return list(self.evaluate(script, selector))

    def wait_for(self, selector: str, text: str = "") -> None:
        """Waits until an element matches the selector and contains the text."""
        try:
            wait_for(lambda: any(text in found for found in self.texts(selector)), SECONDS, 0.1)
        except AssertionError:
            raise AssertionError(f"no {selector} with {text!r} in {self.texts('body')}") from None

    def click(self, selector: str, text: str = "") -> None:
        self.send(f"/element/{self._find(selector, text)}/click")

    def type(self, selector: str, keys: str) -> None:
        """Replaces the text of a field."""
        element = self._find(selector, "")
        self.send(f"/element/{element}/clear")
        self.send(f"/element/{element}/value", text=keys)

    def press(self, *keys: str) -> None:
        strokes = [{"type": kind, "value": key} for key in keys for kind in ("keyDown", "keyUp")]
        self.send("/actions", actions=[{"type": "key", "id": "keyboard", "actions": strokes}])

    def errors(self) -> list[str]:
        """Returns the exceptions and the violations of the security policy since the last call."""
        self._read_log()
        errors, self._errors = self._errors, []
        return errors

    def photograph(self, path: pathlib.Path) -> None:
        path.write_bytes(
            base64.b64decode(self.send("/goog/cdp/execute", cmd="Page.captureScreenshot", params={})["data"])
        )

    def _find(self, selector: str, text: str) -> str:
        self.wait_for(selector, text)
        script = "return [...document.querySelectorAll(arguments[0])].find((e) => e.textContent.includes(arguments[1]))"
        return str(self.evaluate(script, selector, text)[ELEMENT])
