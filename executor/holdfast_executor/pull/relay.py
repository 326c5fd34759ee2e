"""A registry of one image: it serves a manifest that Mesos reads, and relays requests for blobs.

It holds no login. The agent answers the real registry's challenges through it, so nobody gets a
blob here without their own login. A redirect would not do, because Mesos drops its login there.
"""

from __future__ import annotations

import json
import shutil
import socket
import threading
import urllib.request
from collections.abc import Mapping
from http.client import HTTPException
from http.server import BaseHTTPRequestHandler
from urllib.parse import urljoin

from holdfast_executor.contract.pull import DOCKER_MANIFEST, Translation

SILENT_SECONDS = 30.0
_CONFIG = "application/vnd.docker.container.image.v1+json"
_LAYER = "application/vnd.docker.image.rootfs.diff.tar.gzip"


def manifest_of(blobs: tuple[str, ...]) -> bytes:
    """Return Docker's manifest for a config and its layers. Mesos ignores the sizes."""
    config, *layers = ({"mediaType": _LAYER, "size": 0, "digest": each} for each in blobs)
    parts = {"config": {**config, "mediaType": _CONFIG}, "layers": layers}
    return json.dumps({"schemaVersion": 2, "mediaType": DOCKER_MANIFEST, **parts}).encode()


class _Unprocessed(urllib.request.HTTPErrorProcessor):
    """Leaves redirects and errors to the agent."""

    http_response = https_response = lambda self, request, response: response


class _Handler(BaseHTTPRequestHandler):
    timeout = SILENT_SECONDS

    def __init__(
        self, client: socket.socket, repository: str, image: Translation, problems: list[str]
    ) -> None:
        self._root, self._image, self._problems = f"/v2/{repository}", image, problems
        with client:
            super().__init__(client, ("", 0), None)  # type: ignore[arg-type]

    def do_GET(self) -> None:
        folder, _, digest = self.path.rpartition("/")
        if folder == f"{self._root}/manifests":
            body = manifest_of(self._image.blobs)
            self._begin(200, {"Content-Type": DOCKER_MANIFEST, "Content-Length": str(len(body))})
            self.wfile.write(body)
        elif folder == f"{self._root}/blobs" and digest in self._image.blobs:
            self._relay(f"{self._image.source}/blobs/{digest}")
        else:
            self._begin(404, {"Content-Length": "0"})

    def _relay(self, url: str) -> None:
        login = self.headers.get("Authorization")
        request = urllib.request.Request(url, headers={"Authorization": login} if login else {})
        try:
            answer = urllib.request.build_opener(_Unprocessed).open(request, None, SILENT_SECONDS)
        except (OSError, HTTPException) as error:
            # The agent may have a route, a proxy or a certificate authority that the pod lacks.
            self._problems.append(str(getattr(error, "reason", error)))
            self._begin(307, {"Location": url, "Content-Length": "0"})
            return
        with answer:
            headers = {key: answer.headers[key] for key in ("Content-Length", "WWW-Authenticate")}
            if "Location" in answer.headers:
                headers["Location"] = urljoin(url, answer.headers["Location"])
            challenge = headers["WWW-Authenticate"] or ""
            if challenge.startswith("Bearer") and "scope=" not in challenge:  # Mesos requires one
                scope = f"repository:{self._image.source.partition('/v2/')[2]}:pull"
                headers["WWW-Authenticate"] = f'{challenge},scope="{scope}"'
            self._begin(answer.status, headers)
            shutil.copyfileobj(answer, self.wfile)

    def _begin(self, status: int, headers: Mapping[str, str | None]) -> None:
        self.send_response_only(status)
        for name, value in headers.items():
            if value is not None:
                self.send_header(name, value)
        self.end_headers()


def serve(listener: socket.socket, repository: str, image: Translation) -> str:
    """Serve until the listener is shut down. Return why the registry was not reached, or ""."""
    problems = [""]
    while True:
        try:
            client, _ = listener.accept()
        except OSError:
            return problems[-1]
        arguments = (client, repository, image, problems)
        threading.Thread(target=_Handler, args=arguments, daemon=True).start()
