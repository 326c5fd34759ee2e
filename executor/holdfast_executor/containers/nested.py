"""Launches one nested container, waits for it and kills it, even if the agent restarts meanwhile.

LAUNCH_CONTAINER can be repeated: the agent reports if the container already exists. A restarted
agent still knows containers that ended meanwhile.
"""

from __future__ import annotations

from collections.abc import Callable

from holdfast_executor.operator_api import Answer, Message, OperatorApi, call_of
from holdfast_executor.process import describe_exit, exit_code
from holdfast_executor.reactor import Reactor
from holdfast_executor.runner import Exit, Refusal

RETRY = 0.5
"""Seconds until a call without an answer is repeated."""
KILL_AGAIN = 1.0
LOOK_AGAIN = 0.1


class NestedContainer:
    """Calls `on_launched` and then `on_exit`, or `on_failure` if the container could not start.

    `is_alive` returns whether one of its processes lives. It is used when no agent answers.
    """

    def __init__(
        self,
        reactor: Reactor,
        api: OperatorApi,
        container_id: Message,
        launch: Message,
        on_launched: Callable[[], None],
        on_exit: Callable[[Exit], None],
        on_failure: Callable[[str], None],
        is_alive: Callable[[], bool],
    ) -> None:
        self._reactor = reactor
        self._api = api
        self.id = container_id
        self._call = launch
        self._on_launched = on_launched
        self._on_exit = on_exit
        self._on_failure = on_failure
        self._is_alive = is_alive
        self._refusal: str | None = None
        self._killing = False
        self.launched = False
        self.ended = False
        self._launch()

    def signal(self, number: int) -> None:
        """Send a signal to its first process."""
        self._api.call(call_of("KILL_CONTAINER", container_id=self.id, signal=number))

    def kill(self) -> None:
        """Send SIGKILL to all processes, repeatedly until they have ended."""
        if not self._killing:
            self._killing = True
            self._kill()

    def _kill(self) -> None:
        if self.ended or self._api.abandoned:
            return
        self.signal(9)
        self._reactor.call_later(KILL_AGAIN, self._kill)

    def _launch(self) -> None:
        call = call_of("LAUNCH_CONTAINER", **self._call, container_id=self.id)
        self._api.call(call, self._on_launch_answer, timeout=None)  # it may have to fetch the image

    def _on_launch_answer(self, answer: Answer) -> None:
        if answer.agent_away:
            self._later(self._launch)
        elif answer.status in (200, 202):
            self.launched = True
            self._wait()
            self._on_launched()
        elif answer.status is not None and answer.status < 500:
            self._end(lambda: self._on_failure(_refused(answer)))
        else:
            # The container has ended only after the agent has destroyed what is left of it.
            self._refusal = _refused(answer)
            self._wait()

    def _wait(self) -> None:
        call = call_of("WAIT_CONTAINER", container_id=self.id)
        self._api.call(call, self._on_wait_answer, timeout=None)

    def _on_wait_answer(self, answer: Answer) -> None:
        refusal = self._refusal
        if answer.agent_away or answer.status not in (200, 404):
            self._later(self._wait)
        elif refusal is not None:
            self._end(lambda: self._on_failure(refusal))
        elif answer.status == 404:
            lost = Exit(None, "the agent no longer knows its container")
            self._end(lambda: self._on_exit(lost))
        else:
            exited = exit_of(answer.message.get("wait_container", {}))
            self._end(lambda: self._on_exit(exited))

    def _later(self, again: Callable[[], None]) -> None:
        if self._api.abandoned:
            self._until_gone()
        else:
            self._reactor.call_later(RETRY, again)

    def _until_gone(self) -> None:
        """Wait until it has ended, without an agent: its exit code stays unknown."""
        if self._is_alive():
            self._reactor.call_later(LOOK_AGAIN, self._until_gone)
        else:
            lost = Exit(None, "it ended while there was no agent")
            self._end(lambda: self._on_exit(lost))

    def _end(self, tell: Callable[[], None]) -> None:
        self.ended = True
        tell()
        self._api.call(call_of("REMOVE_CONTAINER", container_id=self.id))


def exit_of(waited: Message) -> Exit:
    """Return how the container ended, from the answer to WAIT_CONTAINER."""
    reason, message = waited.get("reason"), waited.get("message")
    if "exit_status" not in waited:
        return Exit(None, message or "the agent does not know how it ended", reason)
    code = exit_code(waited["exit_status"])
    description = describe_exit(code)
    return Exit(code, f"{description}: {message}" if reason and message else description, reason)


def wait_for_debug(
    api: OperatorApi, container_id: Message, on_exit: Callable[[Exit | None], None]
) -> None:
    """Tell how a debug container has ended, None when the agent does not, and remove it."""

    def ended(answer: Answer) -> None:
        if answer.status != 200:
            on_exit(None)
            return
        api.call(call_of("REMOVE_NESTED_CONTAINER", container_id=container_id))
        on_exit(exit_of(answer.message.get("wait_nested_container", {})))

    api.call(call_of("WAIT_NESTED_CONTAINER", container_id=container_id), ended)


def session_refusal(status: int | None, text: str) -> Refusal:
    """Return why the agent did not start a debug container, with the remedy."""
    lasts = status in (401, 403)
    if "container_exec" in text:  # clusterd, src/slave/http.cpp
        remedy = "Add container_exec to its --agent_subsystems, and restart the agent"
    elif "Failed to prepare controllers: Unknown container" in text:
        # clusterd, Cgroups2IsolatorProcess::isolate: its test for shared cgroups is inverted.
        lasts = True
        remedy = (
            "With cgroups v2 and the isolator cgroups/mem, clusterd cannot run a command in a"
            " container. Use `tcp` or `http` checks, or see clusterd in the support matrix"
        )
    elif status == 403:
        remedy = (
            "Start it with --authenticate_http_executors, or allow"
            " launch_nested_container_sessions_as_user and"
            " launch_nested_container_sessions_under_parent_with_user in its ACLs"
        )
    elif status == 401:
        remedy = "Start it with --authenticate_http_executors, then restart the instance"
    else:
        remedy = "The agent's log may tell more"
    said = f": {text.rstrip('.')}" if text else ""
    return Refusal(f"the agent refused to run it ({status}){said}. {remedy}", lasts)


def _refused(answer: Answer) -> str:
    return f"the agent answered LAUNCH_CONTAINER with {answer.status}: {answer.text.strip()[:1000]}"
