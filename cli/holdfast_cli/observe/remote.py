"""The operator's side of `holdfast exec` and `connect`: between standard files and a WebSocket.

The frames are those that `holdfast_executor.session` describes.
"""

import json
import os
import signal
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from selectors import EVENT_READ, EVENT_WRITE, SelectSelector
from socket import socket
from ssl import SSLWantReadError, SSLWantWriteError
from typing import Any

import click
from wsproto.connection import Connection as Frames
from wsproto.connection import ConnectionType
from wsproto.events import BytesMessage, CloseConnection, Event, Ping, TextMessage

from holdfast_cli.client.connection import Connection
from holdfast_cli.errors import Failure, Refused, Unreachable

PIECE = 32 * 1024
MOST_UNSENT = 256 * 1024
"""Bytes of input that wait for the scheduler, until no more are read."""
INTERRUPTED = 130
WAITS = (BlockingIOError, SSLWantReadError, SSLWantWriteError)


def run(
    api: Connection,
    pod: str,
    task: str | None,
    command: Sequence[str],
    stdin: bool,
    tty: bool,
    client: str | None = None,
) -> int:
    """Return the exit code of the command, as a shell has it.

    With a `client` of svc.yml, `command` has only its arguments.
    """
    if tty and not (stdin and sys.stdin.isatty() and sys.stdout.isatty()):
        raise click.UsageError(
            "-t needs -i, and a terminal: here input or output is a file or a pipe. Leave out -t"
        )
    if stdin and os.name == "nt":
        raise click.UsageError("on Windows commands get no input: leave out --stdin")
    first = {
        "command": list(command),
        "environment": {"TERM": os.environ.get("TERM", "xterm")} if tty else {},
        "terminal": _size() if tty else None,
    }
    api.get("instances", pod)  # a refused WebSocket does not tell that there are many services
    query = {key: name for key, name in (("task", task), ("client", client)) if name is not None}
    with api.websocket("instances", pod, "exec", query=query) as connection:
        session = _Session(connection, first, stdin)
        if tty:
            with _raw_terminal() as resized:
                return session.run(resized)
        try:
            return session.run()
        except KeyboardInterrupt:  # the command ends with the connection
            return INTERRUPTED


class _Session:
    """Moves what there is in both directions, and never waits for one alone."""

    def __init__(self, connection: socket, first: Mapping[str, Any], stdin: bool) -> None:
        connection.setblocking(False)
        self._socket = connection
        self._frames = Frames(ConnectionType.CLIENT)
        self._out = bytearray()
        self._message = b""
        self._result: int | None = None
        self._stdin: int | None = None
        self._tell(first)
        if stdin:
            self._stdin = sys.stdin.fileno()
        else:
            self._tell({"end": True})

    def run(self, resized: int | None = None) -> int:
        """Return the exit code. `resized` can be read from when the terminal has another size."""
        while self._result is None:
            for fd in self._ready(resized):
                if fd == self._stdin:
                    self._read_input(fd)
                elif fd == resized:
                    os.read(fd, PIECE)
                    self._tell({"terminal": _size()})
            # Also when it is not said to be ready: TLS may hold back what has arrived.
            self._send()
            self._receive()
        return self._result

    def _ready(self, resized: int | None) -> list[int]:
        with SelectSelector() as selector:  # which takes files, too
            selector.register(self._socket, EVENT_READ | (EVENT_WRITE if self._out else 0))
            if self._stdin is not None and len(self._out) < MOST_UNSENT:
                selector.register(self._stdin, EVENT_READ)
            if resized is not None:
                selector.register(resized, EVENT_READ)
            return [key.fd for key, _ in selector.select()]

    def _read_input(self, fd: int) -> None:
        data = os.read(fd, PIECE)
        if data:
            self._out += self._frames.send(BytesMessage(data=data))
        else:
            self._stdin = None
            self._tell({"end": True})

    def _tell(self, message: Mapping[str, Any]) -> None:
        self._out += self._frames.send(TextMessage(data=json.dumps(message)))

    def _send(self) -> None:
        try:
            while self._out:
                del self._out[: self._socket.send(self._out)]
        except WAITS:
            return
        except OSError as error:
            raise _lost(error.strerror or str(error)) from None

    def _receive(self) -> None:
        while self._result is None:
            try:
                data = self._socket.recv(PIECE)
            except WAITS:
                return
            except OSError as error:
                raise _lost(error.strerror or str(error)) from None
            self._frames.receive_data(data or None)
            for event in self._frames.events():
                self._take(event)

    def _take(self, event: Event) -> None:
        match event:
            case Ping():
                self._out += self._frames.send(event.response())
            case BytesMessage(data=data, message_finished=finished):
                self._message += data
                if finished:
                    _write(self._message)
                    self._message = b""
            case TextMessage(data=text):
                self._result = _ended(json.loads(text))
            case CloseConnection(reason=reason) if self._result is None:
                raise _lost(reason or "it was closed")


def _write(message: bytes) -> None:
    """Write output to the file whose number comes first."""
    stream = sys.stderr if message[0] == 2 else sys.stdout
    stream.buffer.write(message[1:])
    stream.flush()


def _ended(said: Mapping[str, Any]) -> int:
    if "error" in said:
        raise Refused(f"The command was not run: {said['error']}.")
    code = said["exit"]
    if code is None:
        raise Failure(f"It is not known how the command ended: {said['description']}.")
    if code < 0:
        click.echo(f"The command was {said['description']}.", err=True)
    return int(code) if code >= 0 else 128 - int(code)


def _lost(reason: str) -> Unreachable:
    return Unreachable(f"The connection to the command was lost ({reason}), which ends it.")


def _size() -> dict[str, int]:
    columns, rows = os.get_terminal_size(sys.stdout.fileno())
    return {"rows": rows, "columns": columns}


@contextmanager
def _raw_terminal() -> Iterator[int]:
    """Have the terminal hand on each key, Ctrl-C too; yield what tells of its new size."""
    import termios
    import tty

    fd = sys.stdin.fileno()
    before = termios.tcgetattr(fd)
    told, tell = os.pipe()
    os.set_blocking(tell, False)
    wakeup = signal.set_wakeup_fd(tell, warn_on_full_buffer=False)
    handler = signal.signal(signal.SIGWINCH, lambda *_: None)
    try:
        tty.setraw(fd, termios.TCSADRAIN)  # what was typed already counts
        yield told
    finally:
        termios.tcsetattr(fd, termios.TCSADRAIN, before)
        signal.signal(signal.SIGWINCH, handler)
        signal.set_wakeup_fd(wakeup)
        os.close(told)
        os.close(tell)
