"""Sends commands to Ceph: to the cluster through librados, to a daemon through its admin socket.

The program `ceph` takes too long to start for checks that run all the time.
It needs Python 3.8 or later, and the library of Debian's ceph-common.
"""

import ctypes
import errno
import json
import os
import socket
import struct
from contextlib import contextmanager
from typing import Any, Iterator, Mapping

SECONDS = 3
"""For the connection, and for each answer."""
PATIENT_SECONDS = 20
"""For commands that change something, and may have to wait for an election."""
NO_ANSWER = (errno.ETIMEDOUT, errno.ENOTCONN, errno.EINTR)


class Refused(OSError):
    """Ceph has answered with an error."""

    def __init__(self, code: int, text: str) -> None:
        super().__init__(text)
        self.code = code


class Cluster:
    """A connection. Commands return Ceph's JSON, and raise ConnectionError or Refused."""

    def __init__(self, library: ctypes.CDLL, handle: ctypes.c_void_p) -> None:
        self._library, self._handle = library, handle

    @property
    def fsid(self) -> str:
        text = ctypes.create_string_buffer(37)
        self._library.rados_cluster_fsid(self._handle, text, ctypes.c_size_t(len(text)))
        return text.value.decode()

    def monitor(self, command: str, given: str = "", **arguments: Any) -> Any:
        """Ask the monitors. They log the arguments, but not the input that is `given`."""
        return self._send("mon", "the monitors do not answer", command, given, arguments)

    def manager(self, command: str, **arguments: Any) -> Any:
        return self._send("mgr", "no manager answers", command, "", arguments)

    def _send(
        self, to: str, silence: str, command: str, given: str, arguments: Mapping[str, Any]
    ) -> Any:
        request = json.dumps({"prefix": command, "format": "json", **arguments}).encode()
        data = given.encode()
        texts = [(ctypes.c_void_p(), ctypes.c_size_t()) for _ in ("output", "status")]
        result = getattr(self._library, f"rados_{to}_command")(
            self._handle,
            (ctypes.c_char_p * 1)(request),
            ctypes.c_size_t(1),
            data,
            ctypes.c_size_t(len(data)),
            *(ctypes.byref(part) for text in texts for part in text),
        )
        output, status = (ctypes.string_at(at, size.value).decode() for at, size in texts)
        for at, _ in texts:
            self._library.rados_buffer_free(at)
        code = abs(result)  # of all errors, only the timeout of a manager is positive
        if code in NO_ANSWER:
            raise ConnectionError(f"`{command}`: {silence}")
        if code:
            raise Refused(code, f"`{command}`: {status.strip() or os.strerror(code)}")
        try:
            return json.loads(output)
        except ValueError:  # commands that change something answer with a text, or nothing
            return output


@contextmanager
def connected(monitors: str, name: str, key: str, seconds: int = SECONDS) -> Iterator[Cluster]:
    """Log in at one of the `monitors`, which are as in mon_host. Raises OSError."""
    library, handle = ctypes.CDLL("librados.so.2"), ctypes.c_void_p()
    if code := -library.rados_create2(
        ctypes.byref(handle), b"ceph", name.encode(), ctypes.c_uint64(0)
    ):
        raise OSError(code, f"librados does not start: {os.strerror(code)}")
    try:
        options = {
            **{"mon_host": monitors, "key": key, "keyring": "/dev/null", "admin_socket": ""},
            **{"log_file": "", "err_to_stderr": "false", "mon_client_hunt_interval": "1"},
            **{"client_mount_timeout": str(SECONDS), "rados_mon_op_timeout": str(seconds)},
        }
        for option, value in options.items():
            if library.rados_conf_set(handle, option.encode(), value.encode()):
                raise OSError(f"this release of librados refuses the option {option}")
        code = -library.rados_connect(handle)
        if code in (errno.EACCES, errno.EPERM):
            raise Refused(
                code, f"the monitors refuse the key of {name}. If its secret was changed, undo that"
            )
        if code:
            raise ConnectionError(f"no monitor is in a quorum, or in reach ({os.strerror(code)})")
        yield Cluster(library, handle)
    finally:
        library.rados_shutdown(handle)


def ask_daemon(path: str, command: str) -> Any:
    """Return the answer at an admin socket. Raises ConnectionError unless the daemon runs."""
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(2 * SECONDS)
        try:
            connection.connect(path)
        except FileNotFoundError:
            raise ConnectionRefusedError(f"there is no socket {path}") from None
        connection.sendall(json.dumps({"prefix": command}).encode() + b"\0")
        with connection.makefile("rb") as stream:
            try:
                return json.loads(stream.read(*struct.unpack(">I", stream.read(4))))
            except (struct.error, ValueError):  # it has the socket before it knows the command
                raise ConnectionRefusedError(f"{path} does not answer `{command}` yet") from None
