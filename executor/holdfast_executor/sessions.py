"""Calls the scheduler back when it asks for a session: a command that an operator runs here."""

from __future__ import annotations

import _socket
import sys
from functools import partial
from typing import TYPE_CHECKING, Callable, Mapping

from holdfast_executor.contract.session_order import SessionOrder
from holdfast_executor.output import Pump
from holdfast_executor.process import SpawnError
from holdfast_executor.reactor import Reactor
from holdfast_executor.runner import Attached, Operator, OperatorCommand

if TYPE_CHECKING:
    from holdfast_executor.session import Session

MOST_SESSIONS = 20
"""At once, so that the executor's memory stays bounded."""

RESOLVE = (
    "import socket, sys;"
    "print(socket.getaddrinfo(sys.argv[1], None, type=socket.SOCK_STREAM)[0][4][0])"
)


AttachTo = Callable[[str, OperatorCommand, Operator], Attached]
"""As `session.Attach`, to the task with an id."""


class Sessions:
    """Those that are open, by their tokens: an order that comes twice counts once."""

    def __init__(
        self,
        reactor: Reactor,
        folder: str,
        environment: Mapping[str, str],
        attach: AttachTo,
        log: Callable[[str], None],
    ) -> None:
        self._reactor = reactor
        self._folder = folder
        self._environment = environment
        self._attach = attach
        self._log = log
        self._open: dict[str, Session | None] = {}

    def open(self, data: str) -> None:
        """Carry out the order in a MESSAGE."""
        try:
            order = SessionOrder.decode(data)
        except ValueError as error:
            self._log(f"ignored a message: {error}")
            return
        if order.token in self._open:
            return
        if len(self._open) >= MOST_SESSIONS:
            self._log(f"refused an operator's command: {MOST_SESSIONS} run already")
            return
        self._open[order.token] = None
        if _is_address(order.host):
            self._connect(order, order.host)
        else:
            self._resolve(order)

    def _resolve(self, order: SessionOrder) -> None:
        """Look the name up in a process of its own: that may take long, and tasks need the loop."""
        pump = Pump(self._reactor, None)
        command = (sys.executable, "-IS", "-c", RESOLVE, order.host)
        try:
            pid = pump.spawn(command, self._environment, self._folder)
        except SpawnError as error:
            self._ended(order, str(error))
            return

        def resolved(_status: int) -> None:
            pump.finish()
            found = pump.telling_line()
            if _is_address(found):
                self._connect(order, found)
            else:
                self._ended(order, f"{order.host} has no address: {found}")

        self._reactor.on_exit(pid, resolved)

    def _connect(self, order: SessionOrder, address: str) -> None:
        try:
            self._open[order.token] = self._session(order, address)
        except (ImportError, OSError) as error:  # of `ssl`, or no descriptor is left
            self._ended(order, f"cannot connect: {error}")

    def _session(self, order: SessionOrder, address: str) -> Session:
        from holdfast_executor.session import Session  # needed by few executors

        tls = None
        if order.encrypted:
            from holdfast_executor.tls import Tls

            tls = Tls.of_scheduler()
        return Session(
            self._reactor,
            order,
            address,
            tls,
            partial(self._attach, order.task_id),
            lambda reason: self._ended(order, reason),
        )

    def _ended(self, order: SessionOrder, reason: str) -> None:
        self._open.pop(order.token, None)
        if reason:
            self._log(f"an operator's command has ended: {reason}")


def _is_address(text: str) -> bool:
    for family in (_socket.AF_INET, _socket.AF_INET6):
        try:
            _socket.inet_pton(family, text)
        except OSError:
            continue
        return True
    return False
