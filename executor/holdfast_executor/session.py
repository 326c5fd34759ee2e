"""A command that an operator runs in a task's container, over a connection to the scheduler.

Frames of text are JSON. The first one from the scheduler has the `command`, as a list, variables of
its `environment`, and the size of its `terminal`, if there is one; it may list features that it
`requires`. Later ones have a new size, or `"end": true` for the end of the input. The last one to
the scheduler has the `exit` code, or the `error` why nothing was run. Frames of bytes are the
input, and the output after a byte that is 1 or 2 for its stream.
"""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any, Callable, Mapping

from holdfast_executor.connection import Connection
from holdfast_executor.contract import features
from holdfast_executor.contract.session_order import PATH, SessionOrder
from holdfast_executor.reactor import Reactor, Timer
from holdfast_executor.runner import (
    Attached,
    CannotAttach,
    Exit,
    Operator,
    OperatorCommand,
    Terminal,
)
from holdfast_executor.websocket import BINARY, CLOSE, PING, PONG, TEXT, WebSocket, frame

if TYPE_CHECKING:
    from holdfast_executor.tls import Tls

CONNECT_SECONDS = 10.0
MOST_UNSENT = 256 * 1024
"""Bytes of output that wait for the operator, until the command waits too."""


Attach = Callable[[OperatorCommand, Operator], Attached]
"""Starts a command in the container of a task. Raises CannotAttach."""


class Session:
    """Calls `on_end` once it is over; a lost connection ends the command."""

    def __init__(
        self,
        reactor: Reactor,
        order: SessionOrder,
        address: str,
        tls: Tls | None,
        attach: Attach,
        on_end: Callable[[str], None],
    ) -> None:
        """`address` is the IP address of the order's host. `on_end` gets the reason of an end that
        was not the command's."""
        self._attach = attach
        self._on_end = on_end
        self._attached: Attached | None = None
        self._exited = False
        self._over = False
        self._socket = WebSocket(f"{order.host}:{order.port}", PATH, order.token)
        self._timer: Timer = reactor.call_later(
            CONNECT_SECONDS, lambda: self._ended("the scheduler does not answer")
        )
        self._connection = Connection(
            reactor,
            (address, order.port),
            tls,
            self._on_data,
            self._ended,
            lambda: self._hold_output(False),
            name=order.host,
        )
        self._connection.write(self._socket.request)

    def output(self, stream: int, data: bytes) -> None:
        self._connection.write(frame(BINARY, bytes((stream,)) + data))
        if self._connection.unsent > MOST_UNSENT:
            self._hold_output(True)

    def exited(self, exited: Exit) -> None:
        self._exited = True
        self._tell({"exit": exited.code, "description": exited.description})

    def hold_input(self, held: bool) -> None:
        self._connection.pause(held)

    def _hold_output(self, held: bool) -> None:
        if self._attached is not None and not self._exited:
            self._attached.hold_output(held)

    def _tell(self, message: Mapping[str, object]) -> None:
        """Send the last message; the scheduler closes the connection then."""
        self._connection.write(frame(TEXT, json.dumps(message).encode()) + frame(CLOSE, b""))

    def _on_data(self, data: bytes) -> None:
        try:
            for kind, payload in self._socket.feed(data):
                self._on_frame(kind, payload)
        except Exception as error:  # noqa: BLE001 - whatever an operator sends, the tasks run on
            self._ended(f"the scheduler is not understood: {error}")
        if self._socket.open:
            self._timer.cancel()

    def _on_frame(self, kind: int, payload: bytes) -> None:
        if kind == PING:
            self._connection.write(frame(PONG, payload))
        elif kind == CLOSE:
            self._ended("the operator has left")
        elif self._exited:
            return
        elif self._attached is None:
            self._start(json.loads(payload))
        elif kind == BINARY:
            self._attached.write(payload)
        elif kind == TEXT:
            self._control(self._attached, json.loads(payload))

    def _start(self, said: Mapping[str, Any]) -> None:
        try:
            _check_required(said)
            command = OperatorCommand(
                [str(word) for word in said["command"]],
                {str(name): str(value) for name, value in said["environment"].items()},
                _terminal(said),
            )
            self._attached = self._attach(command, self)
        except CannotAttach as problem:
            self._exited = True
            self._tell({"error": str(problem)})

    @staticmethod
    def _control(attached: Attached, said: Mapping[str, Any]) -> None:
        terminal = _terminal(said)
        if terminal is not None:
            attached.resize(terminal)
        if said.get("end"):
            attached.end_input()

    def _ended(self, reason: str) -> None:
        if self._over:
            return
        self._over = True
        self._timer.cancel()
        self._connection.close()
        self._on_end("" if self._exited else reason)
        if self._attached is not None and not self._exited:
            self._attached.kill()


def _check_required(said: Mapping[str, Any]) -> None:
    try:
        features.check_required(said)
    except ValueError as error:
        raise CannotAttach(f"the command was refused: {error}") from None


def _terminal(said: Mapping[str, Any]) -> Terminal | None:
    size = said.get("terminal")
    return None if size is None else Terminal(int(size["rows"]), int(size["columns"]))
