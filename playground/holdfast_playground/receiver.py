"""Receives the notifications of a playground's schedulers, and prints each as a line of JSON."""

import json
import socketserver
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler
from typing import Final

PORT: Final = 8181
"""No agent offers it to tasks."""
MOST_BYTES: Final = 1 << 20


class _Handler(BaseHTTPRequestHandler):
    timeout = 5.0

    def do_POST(self) -> None:
        try:
            size = int(self.headers.get("Content-Length", ""))
            message = json.loads(self.rfile.read(size) if 0 < size <= MOST_BYTES else b"")
        except RecursionError, ValueError:
            self.send_error(HTTPStatus.BAD_REQUEST, "expected JSON")
            return
        print(json.dumps(message), flush=True)
        self.send_response(HTTPStatus.NO_CONTENT)
        self.end_headers()

    def log_message(self, *_: object) -> None:
        """The output has only the notifications."""


class _Server(socketserver.TCPServer):
    allow_reuse_address = True


def main(address: str) -> None:
    """Serve for ever."""
    with _Server((address, PORT), _Handler) as server:
        server.serve_forever()
