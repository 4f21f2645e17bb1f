"""A small client of the Kubernetes API."""

import http.client
import json
import ssl
import threading
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from store import PATIENCE_S, wait_for

Object = dict[str, Any]


def name_of(item: Object) -> str:
    return item["metadata"]["name"]


def version_of(item: Object) -> int:
    """The store's revision of an object or a list."""
    return int(item["metadata"]["resourceVersion"])


@dataclass(frozen=True)
class Api:
    """An API server on 127.0.0.1, and the token of an administrator."""

    port: int
    certificate: Path
    token: str

    def send(self, method: str, path: str, body: Object | None = None) -> http.client.HTTPResponse:
        """Sends a request on a connection of its own, which ends with the response."""
        tls = ssl.create_default_context(cafile=self.certificate)
        link = http.client.HTTPSConnection("127.0.0.1", self.port, timeout=PATIENCE_S, context=tls)
        headers = {
            "Authorization": f"Bearer {self.token}",
            "Content-Type": "application/json",
            "Connection": "close",
        }
        link.request(method, path, None if body is None else json.dumps(body), headers)
        return link.getresponse()

    def status(self, method: str, path: str, body: Object | None = None) -> int:
        """The status code of a request that may fail."""
        with self.send(method, path, body) as response:
            response.read()
            return response.status

    def call(self, method: str, path: str, body: Object | None = None) -> Object:
        """The answer to a request that must succeed."""
        with self.send(method, path, body) as response:
            text = response.read()
            assert response.status < 300, f"{method} {path}: {response.status} {text[:500]!r}"
            return json.loads(text)

    def names(self, path: str) -> list[str]:
        return [name_of(item) for item in self.call("GET", path)["items"]]

    def namespace(self, name: str) -> str:
        """Creates a namespace, and returns its path."""
        self.call("POST", "/api/v1/namespaces", {"metadata": {"name": name}})
        return f"/api/v1/namespaces/{name}"


class Watch:
    """Collects the changes after a version, as "TYPE NAME". An error is "ERROR CODE".

    It does not resume: the API server must hide a failure of a node from it.
    """

    def __init__(self, api: Api, path: str, after: int | None = None) -> None:
        after = after or version_of(api.call("GET", path))
        self.changes: list[str] = []
        self._response = api.send("GET", f"{path}?watch=1&resourceVersion={after}")
        assert self._response.status == 200, f"watch of {path}: {self._response.status}"
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()

    def _read(self) -> None:
        try:
            for event in map(json.loads, self._response):
                kind, item = event["type"], event["object"]
                self.changes.append(f"{kind} {item['code'] if kind == 'ERROR' else name_of(item)}")
        except (OSError, http.client.HTTPException) as error:
            self.changes.append(f"ERROR {error!r}")

    def expect(self, changes: list[str]) -> None:
        """Waits for exactly these changes."""
        wait_for(
            f"{len(changes)} changes",
            lambda: len(self.changes) >= len(changes) or not self._reader.is_alive(),
        )
        assert self.changes == changes, f"expected {changes}, but saw {self.changes}"
