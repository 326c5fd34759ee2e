"""A web server that answers as it is told to, for whatever our programs ask on their way."""

import ssl
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import NamedTuple


class Asked(NamedTuple):
    path: str
    headers: Mapping[str, str]
    body: bytes
    method: str


@dataclass
class WebServer:
    """What every request is answered with, but for those at the paths in `pages`, and what was
    asked so far. `judge` returns another status for a request, or None."""

    url: str = ""
    status: int = 200
    body: bytes = b""
    headers: Mapping[str, str] = field(default_factory=dict)
    pages: Mapping[str, bytes] = field(default_factory=dict)
    asked: list[Asked] = field(default_factory=list)
    judge: Callable[[Asked], int | None] = lambda _: None


@contextmanager
def answering(tls: ssl.SSLContext | None = None, address: str = "127.0.0.1") -> Iterator[WebServer]:
    """One that listens on a free port of this machine."""
    told = WebServer()

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            body = self.rfile.read(int(self.headers.get("Content-Length") or 0))
            asked = Asked(self.path, dict(self.headers), body, self.command)
            told.asked.append(asked)
            page = told.pages.get(self.path)
            self.send_response(told.judge(asked) or (told.status if page is None else 200))
            content = told.body if page is None else page
            for name, value in told.headers.items():
                self.send_header(name, value)
            self.send_header("Content-Length", str(len(content)))
            self.end_headers()
            self.wfile.write(content)

        do_POST = do_PUT = do_GET

        def log_message(self, format: str, *args: object) -> None:
            """Not on the terminal of the tests."""

    with ThreadingHTTPServer((address, 0), Handler) as server:
        if tls:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        told.url = f"{'https' if tls else 'http'}://{address}:{server.server_port}"
        thread = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01})
        thread.start()
        try:
            yield told
        finally:
            server.shutdown()
            thread.join()
