"""Serves the API from its own thread."""

import asyncio
import errno
import os
import socket
import ssl
import sys
import threading
from collections.abc import Callable, Coroutine
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Any

import uvicorn
from starlette.types import ASGIApp

from holdfast.api.server.connections import BACKLOG, Listener, Protocol, most_connections
from holdfast.inputs.pem import check_pem
from holdfast.inputs.problems import InputError
from holdfast.netloc import netloc

START_SECONDS = 30.0
STOP_SECONDS = 5

FRAME_BYTES = 1 << 20
"""What one message of a WebSocket may have."""

SWITCH_SECONDS = 0.0005
"""Seconds before Python switches from another thread to the API. The engine computes for long
periods, and an answer needs several switches: Python's default of 5 ms would add up.
"""


class AddressError(Exception):
    """The API cannot listen; the message names the address."""


class PortTaken(AddressError):
    """Another program already listens on the port."""


class ApiServer:
    """One application on one address, from `start` to `stop`."""

    def __init__(
        self, app: ASGIApp, host: str, port: int, tls: tuple[Path, Path] | None = None
    ) -> None:
        """`port` 0 uses any free port; after `start` the attribute has its number.

        `tls` has two PEM files: the certificate with its chain, and its key. `certificate_ends` is
        when the certificate expires, in seconds since the epoch, after `start`.
        """
        self._tls = tls
        self.certificate_ends: float | None = None
        self.host = host
        self.port = port
        self._app = app
        self._server: _Server | None = None
        self._thread: threading.Thread | None = None

    def start(self, before_serving: Callable[[], object] = lambda: None) -> None:
        """Listen, then serve in the background. Raises AddressError.

        `before_serving` runs once the address is taken; requests wait for it.
        """
        if self._tls:
            self.certificate_ends = _check_tls(*self._tls)
        listener = Listener(_listen(self.host, self.port), most_connections())
        self.port = listener.getsockname()[1]
        with ExitStack() as on_failure:
            on_failure.callback(listener.close)
            before_serving()
            on_failure.pop_all()
        config = uvicorn.Config(
            self._app,
            http=partial(Protocol, listener),  # type: ignore[arg-type]  # it is called as a class is
            ws=_websocket,  # type: ignore[arg-type]
            ws_max_size=FRAME_BYTES,
            ws_per_message_deflate=False,
            ws_ping_timeout=None,  # who is slow to read answers late
            loop="asyncio",
            lifespan="off",
            backlog=BACKLOG,
            log_config=None,
            log_level="error",  # invalid requests must not fill the log
            access_log=False,
            server_header=False,
            # Otherwise pages of other sites could load texts as scripts and read their values.
            headers=[("cross-origin-resource-policy", "same-origin")],
            proxy_headers=False,
            ssl_certfile=self._tls[0] if self._tls else None,
            ssl_keyfile=self._tls[1] if self._tls else None,
            timeout_graceful_shutdown=STOP_SECONDS,
        )
        server = _Server(config)
        self._server = server
        self._thread = threading.Thread(
            target=self._serve, args=(server, listener), name="api", daemon=True
        )
        sys.setswitchinterval(SWITCH_SECONDS)
        self._thread.start()
        if not server.ready.wait(START_SECONDS) or not server.started:
            raise AddressError(
                f"The API did not start on {netloc(self.host, self.port)}; the log says why."
            )

    def run_soon(self, coroutine: Coroutine[Any, Any, None]) -> None:
        """Run the coroutine in the thread of the API, between `start` and `stop`. Thread-safe."""
        assert self._server is not None
        asyncio.run_coroutine_threadsafe(coroutine, self._server.loop)

    def stop(self) -> None:
        """Let running requests end, for at most 5 seconds, and release the port."""
        if self._server is None or self._thread is None:
            return
        self._server.should_exit = True
        self._thread.join()
        self._server = self._thread = None

    @staticmethod
    def _serve(server: _Server, listener: socket.socket) -> None:
        try:
            server.run(sockets=[listener])
        finally:
            listener.close()
            server.ready.set()


class _Server(uvicorn.Server):
    loop: asyncio.AbstractEventLoop

    def __init__(self, config: uvicorn.Config) -> None:
        super().__init__(config)
        self.ready = threading.Event()

    async def startup(self, sockets: list[socket.socket] | None = None) -> None:
        self.loop = asyncio.get_running_loop()
        await super().startup(sockets)
        self.ready.set()


def _websocket(**arguments: Any) -> asyncio.Protocol:
    """Its library is imported with the first connection: most schedulers never have one."""
    from uvicorn.protocols.websockets.wsproto_impl import WSProtocol

    return WSProtocol(**arguments)


def _check_tls(certificate: Path, key: Path) -> float:
    """Return when the certificate expires, in seconds since the epoch. Raises AddressError."""
    from cryptography import x509

    try:
        check_pem(key, is_key=True)
        ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER).load_cert_chain(certificate, key)
        own = x509.load_pem_x509_certificate(certificate.read_bytes())
        return own.not_valid_after_utc.timestamp()
    except (OSError, ValueError, InputError) as error:  # includes ssl.SSLError
        raise AddressError(
            f"the certificate {certificate} and the key {key} cannot be used: {error}. Both must"
            " be PEM, belong together, and the key must have no passphrase. In a chain, the"
            " API's own certificate comes first. Tasks keep running."
        ) from error


def _listen(host: str, port: int) -> socket.socket:
    try:
        family, _, _, _, address = socket.getaddrinfo(
            host, port, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE
        )[0]
        return socket.create_server(address[:2], family=family, backlog=BACKLOG)
    except OSError as error:
        raise _explained(error, host, port) from error


def _explained(error: OSError, host: str, port: int) -> AddressError:
    if error.errno == errno.EADDRINUSE:
        return PortTaken(
            f"port {port} on {host} is already in use. Stop the other program, or set another "
            "port for the API of this scheduler. Tasks keep running."
        )
    if error.errno == errno.EADDRNOTAVAIL or isinstance(error, socket.gaierror):
        return AddressError(
            f"{host} is not an address of this machine. Set an address at which agents and "
            "operators can reach it. Tasks keep running."
        )
    if error.errno == errno.EACCES:
        return AddressError(
            f"only root may use port {port} on {host}. Choose a port above 1023. Tasks keep"
            " running."
        )
    reason = os.strerror(error.errno) if error.errno else str(error)
    return AddressError(
        f"the API cannot listen on port {port} of {host}: {reason}. Tasks keep running."
    )
