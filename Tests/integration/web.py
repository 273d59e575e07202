"""A client for the HTTP port of a node, and for the calls of its console."""

import base64
import http.client
import json
import ssl
from collections.abc import Callable
from dataclasses import dataclass
from email.message import Message
from typing import Any

from nodes import free_port


@dataclass
class Answer:
    status: int
    headers: Message
    body: bytes

    @property
    def text(self) -> str:
        return self.body.decode()


@dataclass
class Web:
    port: int
    host: str = "127.0.0.1"
    #: The address from which the client connects.
    source: str = ""
    context: ssl.SSLContext | None = None

    @property
    def url(self) -> str:
        return f"http://{self.host}:{self.port}"

    def request(self, method: str, path: str, body: Any = None, headers: dict[str, str] | None = None) -> Answer:
        options: dict[str, Any] = {"timeout": 30, "source_address": (self.source, 0)}
        if self.context:
            options["context"] = self.context
        kind = http.client.HTTPSConnection if self.context else http.client.HTTPConnection
        connection = kind(self.host, self.port, **options)
        try:
            connection.request(method, path, body, headers or {})
            response = connection.getresponse()
            return Answer(response.status, response.headers, response.read())
        finally:
            connection.close()

    def get(self, path: str, **headers: str) -> Answer:
        return self.request("GET", path, headers=headers)

    def post(self, path: str, value: Any, **headers: str) -> Answer:
        return self.request("POST", path, json.dumps(value), {"Content-Type": "application/json", **headers})

    def log_in(self, **credentials: str) -> "Session":
        answer = self.post("/api/login", credentials)
        assert answer.status == 200, answer.text
        cookie = answer.headers["Set-Cookie"].split(";")[0]
        return Session(self, {"Cookie": cookie, "X-Apus-Proof": json.loads(answer.body)["proof"]})


@dataclass
class Session:
    web: Web
    headers: dict[str, str]

    def attempt(self, name: str, **fields: Any) -> Answer:
        return self.web.post(f"/api/{name}", fields, **self.headers)

    def call(self, name: str, **fields: Any) -> Any:
        answer = self.attempt(name, **fields)
        assert answer.status == 200, answer.text
        return json.loads(answer.body)

    def run(self, *words: Any, **fields: Any) -> Any:
        """Runs one command, and returns its reply."""
        return self.call("run", commands=[words], **fields)["replies"][0]


def basic(user: str, password: str) -> str:
    return "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()


def start_with_web(start: Callable[..., Any], *options: Any, **keywords: Any) -> Any:
    """Starts Apus with an HTTP port. The node's attribute `web` is a client of that port."""
    port = free_port()
    node = start("apus", "--http-port", port, *options, **keywords)
    node.web = Web(port)
    return node
