"""Runs a check's command in a task's container, in a debug container like Mesos' own checker.

Source: `src/checks/checker_process.cpp` of Mesos 1.11. LAUNCH_NESTED_CONTAINER_SESSION starts it
and returns its output, WAIT_NESTED_CONTAINER its exit status, and REMOVE_NESTED_CONTAINER removes
it. If the agent refuses or does not answer, there is no result: the task has not failed.
"""

from __future__ import annotations

import os
from typing import Callable, Mapping

from holdfast_executor.check_output import CheckOutput
from holdfast_executor.checks import CommandCheck
from holdfast_executor.connection import Post
from holdfast_executor.containers.nested import session_refusal, wait_for_debug
from holdfast_executor.containers.session_output import SessionOutput
from holdfast_executor.operator_api import AGENT_BUSY, Message, OperatorApi, call_of
from holdfast_executor.runner import CheckResult, Exit, Refusal
from holdfast_executor.stream import StreamError

Done = Callable[["CheckResult | Refusal | None"], None]


class ContainerCheck:
    """Runs once at a time; `parent` is the id of the task's container."""

    def __init__(
        self,
        api: OperatorApi,
        parent: Message,
        check: CommandCheck,
        environment: Mapping[str, str],
    ) -> None:
        self._api = api
        self._parent = parent
        self._command = command_info(check.command, environment, check.arguments)
        self._id: Message = {}
        self._session: Post | None = None
        self._on_done: Done = lambda result: None

    def start(self, on_done: Done) -> None:
        self._on_done = on_done
        self._id = {"value": f"check-{os.urandom(8).hex()}", "parent": self._parent}
        self._records = SessionOutput(lambda stream, data: self._output.add(data, str(stream)))
        self._output = CheckOutput()
        self._refusal = b""
        call = call_of(
            "LAUNCH_NESTED_CONTAINER_SESSION", container_id=self._id, command=self._command
        )
        self._session = self._api.stream(call, self._on_body, self._on_end)

    def kill(self) -> None:
        """End the session; the agent then destroys its debug container."""
        if self._session is not None:
            self._session.close()
            self._session = None
            self._wait()

    def _on_body(self, status: int, body: bytes) -> None:
        if status != 200:
            self._refusal = (self._refusal + body)[:300]
            return
        try:
            self._records.feed(body)
        except (StreamError, ValueError) as error:
            self._output.add(f"\ncannot read its output: {error}\n".encode())

    def _on_end(self, status: int | None, error: str | None) -> None:
        self._records.flush()
        self._session = None
        if status == 200:
            self._wait()
        elif status in AGENT_BUSY:
            self._on_done(None)
        else:
            if status is not None and status >= 500:  # it may have left a container to remove
                wait_for_debug(self._api, self._id, lambda exited: None)
            text = self._refusal.decode("utf-8", "replace").strip()
            self._on_done(session_refusal(status, text))

    def _wait(self) -> None:
        wait_for_debug(self._api, self._id, self._on_exit)

    def _on_exit(self, exited: Exit | None) -> None:
        if exited is None or exited.code is None:
            self._on_done(None)
        else:
            self._on_done(self._output.result(exited.code))


def command_info(
    command: str, environment: Mapping[str, str], arguments: tuple[str, ...] = ()
) -> Message:
    """Return the CommandInfo of a shell command or an argument vector."""
    variables = [
        {"name": name, "type": "VALUE", "value": value}
        for name, value in sorted(environment.items())
    ]
    info: Message = {"shell": not arguments, "value": command}
    if arguments:
        info["value"], info["arguments"] = arguments[0], list(arguments)
    info["environment"] = {"variables": variables}
    return info
