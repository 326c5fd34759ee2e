"""A registry of one image: it serves a manifest that Mesos reads, and relays and verifies blobs.

It holds no login, but uses the one in each request. So nobody gets a private blob without a login.
"""

from __future__ import annotations

import hashlib
import json
import socket
import threading
from collections.abc import Mapping
from http.client import HTTPException, HTTPResponse
from http.server import BaseHTTPRequestHandler

from holdfast_executor.contract.pull import DOCKER_MANIFEST, RELAYED, Pull
from holdfast_executor.downloads.proof import Unusable
from holdfast_executor.downloads.source import SILENT_SECONDS, host_of, in_words
from holdfast_executor.pull.source import Source

PIECE_BYTES = 1 << 16
_CONFIG = "application/vnd.docker.container.image.v1+json"
_LAYER = "application/vnd.docker.image.rootfs.diff.tar.gzip"


def manifest_of(blobs: tuple[str, ...]) -> bytes:
    """Return Docker's manifest for a config and its layers. Mesos ignores the sizes.

    Mesos would apply a repeated layer at its first place, but the last one decides on the files.
    """
    once = (each for at, each in enumerate(blobs) if each not in blobs[at + 1 :])
    config, *layers = ({"mediaType": _LAYER, "size": 0, "digest": each} for each in once)
    parts = {"config": {**config, "mediaType": _CONFIG}, "layers": layers}
    return json.dumps({"schemaVersion": 2, "mediaType": DOCKER_MANIFEST, **parts}).encode()


class Relay:
    """`digest` is that of the original manifest. Only a client that knows it gets the image."""

    def __init__(self, image: Pull, digest: str) -> None:
        self.blobs, self.digest, self.source = image.blobs, digest, Source(image.source)
        self.failure = ""

    def serve(self, listener: socket.socket) -> str:
        """Serve until the listener is shut down. Return why a blob was not relayed, or ""."""
        while True:
            try:
                client, _ = listener.accept()
            except OSError:
                return self.failure
            threading.Thread(target=_Handler, args=(client, self), daemon=True).start()


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    timeout = SILENT_SECONDS

    def __init__(self, client: socket.socket, relay: Relay) -> None:
        self._relay = relay
        with client:
            super().__init__(client, ("", 0), None)  # type: ignore[arg-type]

    def do_GET(self) -> None:
        relay, digest = self._relay, self.path.rpartition("/")[2]
        if self.path == f"/v2/{RELAYED}/manifests/{relay.digest}":
            body = manifest_of(relay.blobs)
            self._begin(200, {"Content-Type": DOCKER_MANIFEST, "Content-Length": str(len(body))})
            self.wfile.write(body)
        elif self.path == f"/v2/{RELAYED}/blobs/{digest}" and digest in relay.blobs:
            self._send_blob(digest)
        else:
            self._begin(404, {"Content-Length": "0"})

    def _send_blob(self, digest: str) -> None:
        """After a failure the answer stays incomplete, so the agent discards the whole pull."""
        relay = self._relay
        try:
            with relay.source.open(digest, self.headers.get("Authorization", "")) as answer:
                self._send_verified(answer, digest)
        except (Unusable, OSError, HTTPException, ValueError) as error:
            why = error if isinstance(error, Unusable) else in_words(error)
            relay.failure = relay.failure or f"blob {digest[:19]}: {why}"
            self.close_connection = True

    def _send_verified(self, answer: HTTPResponse, digest: str) -> None:
        self._begin(200, {"Transfer-Encoding": "chunked"})
        seen = hashlib.sha256()
        while piece := answer.read(PIECE_BYTES):
            seen.update(piece)
            self.wfile.write(b"%x\r\n%b\r\n" % (len(piece), piece))
        if f"sha256:{seen.hexdigest()}" != digest:
            raise Unusable(
                f"{host_of(answer.url)} sent incomplete or wrong content. Check the registry and"
                " the proxies before it"
            )
        self.wfile.write(b"0\r\n\r\n")

    def _begin(self, status: int, headers: Mapping[str, str]) -> None:
        self.send_response_only(status)
        for name, value in {**headers, "Connection": "close"}.items():
            self.send_header(name, value)
        self.end_headers()
