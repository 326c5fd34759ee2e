"""An HTTP server on loopback that serves files, or misbehaves as a test tells it to."""

import hashlib
import ssl
import threading
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


class FileServer:
    """`files` maps a path to its bytes, or to a function that answers through the handler.

    `requests` has the path and headers of each request, `sent` the paths of whole files.
    """

    def __init__(self, files=(), tls=None):
        self.files, self.requests, self.sent = dict(files), [], []
        self.stopped = threading.Event()
        server = self

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self):
                server.requests.append((self.path, self.headers))
                with suppress(ConnectionError):  # a client that gives up
                    server._answer(self)

            def log_message(self, format, *args):
                pass

        self._server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        if tls:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*tls)
            self._server.socket = context.wrap_socket(self._server.socket, server_side=True)
        self.host = f"127.0.0.1:{self._server.server_port}"
        self.url = f"{'https' if tls else 'http'}://{self.host}"
        threading.Thread(target=self._server.serve_forever, args=(0.01,), daemon=True).start()

    def _answer(self, handler):
        found = self.files.get(handler.path.partition("?")[0])
        if found is None:
            handler.send_error(404)
        elif callable(found):
            found(handler)
        elif handler.headers["If-None-Match"] == (tag := f'"{sha256(found)[:8]}"'):
            begin(handler, 304)
        else:
            self.sent.append(handler.path)
            begin(handler, 200, {"Content-Length": len(found), "ETag": tag})
            handler.wfile.write(found)

    def stop(self):
        if not self.stopped.is_set():
            self.stopped.set()
            self._server.shutdown()
            self._server.server_close()

    def __enter__(self):
        return self

    def __exit__(self, *raised):
        self.stop()


def begin(handler, status, headers=()):
    handler.send_response(status)
    for name, value in dict(headers).items():
        handler.send_header(name, str(value))
    handler.end_headers()


def redirect(to):
    return lambda handler: begin(handler, 302, {"Location": to})


def sha256(content):
    return hashlib.sha256(content).hexdigest()


def sha512(content):
    return hashlib.sha512(content).hexdigest()
