"""A command that an operator runs in a task's container: a debug container, as checks have it.

Its output is the answer to LAUNCH_NESTED_CONTAINER_SESSION. Input, and the size of the terminal, go
by ATTACH_CONTAINER_INPUT (Mesos: operator-http-api.md).
"""

from __future__ import annotations

import base64
import os

from holdfast_executor.connection import Connection
from holdfast_executor.containers.check import command_info
from holdfast_executor.containers.nested import session_refusal, wait_for_debug
from holdfast_executor.containers.session_output import SessionOutput
from holdfast_executor.operator_api import Message, OperatorApi, call_of, record
from holdfast_executor.runner import Exit, Operator, OperatorCommand, Terminal
from holdfast_executor.stream import StreamError

MOST_UNSENT = 256 * 1024
"""Bytes of input that wait for the agent, until the operator waits too."""


class AttachedContainer:
    """Starts at once; `parent` is the id of the task's container."""

    def __init__(
        self, api: OperatorApi, parent: Message, command: OperatorCommand, operator: Operator
    ) -> None:
        self._api = api
        self._id: Message = {"value": f"operator-{os.urandom(8).hex()}", "parent": parent}
        self._operator = operator
        self._records = SessionOutput(operator.output, command.terminal is not None)
        self._refusal = b""
        self._input: Connection | None = None
        self._waiting = bytearray()
        launch: Message = {
            "container_id": self._id,
            "command": command_info("", command.environment, tuple(command.arguments)),
        }
        if command.terminal is not None:
            launch["container"] = {"type": "MESOS", "tty_info": _tty(command.terminal)}
        call = call_of("LAUNCH_NESTED_CONTAINER_SESSION", **launch)
        self._session = api.stream(call, self._on_body, self._on_end)

    def write(self, data: bytes) -> None:
        self._send({"type": "DATA", "data": {"type": "STDIN", "data": _encoded(data)}})

    def end_input(self) -> None:
        self._send({"type": "DATA", "data": {"type": "STDIN", "data": ""}})

    def resize(self, terminal: Terminal) -> None:
        self._send({"type": "CONTROL", "control": {"type": "TTY_INFO", "tty_info": _tty(terminal)}})

    def hold_output(self, held: bool) -> None:
        self._session.pause(held)

    def kill(self) -> None:
        """The agent destroys a debug container whose session is closed."""
        self._session.close()
        self._close_input()
        self._wait()

    def _send(self, process_io: Message) -> None:
        said = _input("PROCESS_IO", process_io=process_io)
        if self._input is None:
            self._waiting += said
        else:
            self._input.write(said)
        unsent = len(self._waiting) if self._input is None else self._input.unsent
        if unsent > MOST_UNSENT:
            self._operator.hold_input(True)

    def _on_body(self, status: int, body: bytes) -> None:
        if status != 200:
            self._refusal = (self._refusal + body)[:300]
            return
        if self._input is None:
            self._input = self._api.upload(
                self._on_input_answer, lambda: self._operator.hold_input(False)
            )
            self._input.write(_input("CONTAINER_ID", container_id=self._id) + self._waiting)
            self._waiting.clear()
        try:
            self._records.feed(body)
        except (StreamError, ValueError) as error:
            self._operator.output(2, f"its output cannot be read: {error}\n".encode())
            self.kill()

    def _on_input_answer(self, answer: bytes) -> None:
        """Agents with ACLs let executors start such containers, and may keep input from them."""
        status = answer[:15].partition(b" ")[2][:3]
        if status in (b"401", b"403"):
            self._operator.output(
                2,
                b"The agent does not let its executor pass input on: its ACLs must allow that"
                b" (attach_containers_input).\r\n",
            )
            self.kill()

    def _on_end(self, status: int | None, error: str | None) -> None:
        self._records.flush()
        self._close_input()
        if status == 200:
            self._wait()
        else:
            text = self._refusal.decode("utf-8", "replace").strip() or error or ""
            self._operator.exited(Exit(None, session_refusal(status, text).explanation))

    def _close_input(self) -> None:
        if self._input is not None:
            self._input.close()

    def _wait(self) -> None:
        wait_for_debug(self._api, self._id, self._on_exit)

    def _on_exit(self, exited: Exit | None) -> None:
        self._operator.exited(exited or Exit(None, "the agent does not tell how it ended"))


def _input(kind: str, **body: Message) -> bytes:
    return record(call_of("ATTACH_CONTAINER_INPUT", type=kind, **body))


def _tty(terminal: Terminal) -> Message:
    return {"window_size": {"rows": terminal.rows, "columns": terminal.columns}}


def _encoded(data: bytes) -> str:
    return base64.b64encode(data).decode()
