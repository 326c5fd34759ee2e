"""TLS for connections to agents, with the settings in LIBPROCESS_SSL_* (Mesos: ssl.md)."""

from __future__ import annotations

import _socket
import ssl
from collections.abc import Mapping
from socket import socket

from holdfast_executor.contract.ciphers import with_mesos_ciphers

PREFIX = "LIBPROCESS_SSL_"


class TlsError(ValueError):
    """The certificates are invalid; the text names the variables."""


class Tls:
    """Wraps connected sockets. `want_read` and `want_write` are raised when a call has to wait."""

    new_socket = socket
    """Makes the sockets that `wrap` takes."""
    want_read: tuple[type[OSError], ...] = (ssl.SSLWantReadError,)
    want_write: tuple[type[OSError], ...] = (ssl.SSLWantWriteError,)

    def __init__(self, environment: Mapping[str, str]) -> None:
        """Raises TlsError. The agent's certificate is checked only if libprocess requires it."""
        verify = any(
            environment.get(PREFIX + name, "").lower() in ("1", "true")
            for name in ("VERIFY_SERVER_CERT", "VERIFY_CERT", "REQUIRE_CERT")
        )
        self._context = with_mesos_ciphers(ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT))
        self._context.check_hostname = verify
        self._context.verify_mode = ssl.CERT_REQUIRED if verify else ssl.CERT_NONE
        certificate = environment.get(PREFIX + "CERT_FILE")
        file = environment.get(PREFIX + "CA_FILE")
        folder = environment.get(PREFIX + "CA_DIR")
        try:
            if certificate:
                self._context.load_cert_chain(certificate, environment.get(PREFIX + "KEY_FILE"))
            if file or folder:
                self._context.load_verify_locations(file or None, folder or None)
            else:
                self._context.load_default_certs()
        except OSError as error:
            raise TlsError(
                f"invalid certificates in {PREFIX}CERT_FILE, KEY_FILE, CA_FILE or CA_DIR: {error}"
            ) from None

    @staticmethod
    def of_scheduler() -> Tls:
        """As agents trust the scheduler they fetch the executor from: by the machine's own list."""
        tls = Tls.__new__(Tls)
        tls._context = ssl.create_default_context()
        # From 3.13 on, Python would refuse private authorities that the fetcher accepts.
        tls._context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        return tls

    @staticmethod
    def unverified() -> Tls:
        """Accept any certificate. This is for checks, which ask the executor's own tasks."""
        tls = Tls.__new__(Tls)
        tls._context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        tls._context.check_hostname = False
        tls._context.verify_mode = ssl.CERT_NONE
        return tls

    def wrap(self, connected: _socket.socket, host: str) -> ssl.SSLSocket:
        """Return the wrapped socket before its handshake."""
        assert isinstance(connected, socket)
        return self._context.wrap_socket(
            connected, server_hostname=host, do_handshake_on_connect=False
        )
