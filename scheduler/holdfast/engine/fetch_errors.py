"""Reads why an agent could not fetch the files of a task: only the output of the launch says so."""

import re
from collections.abc import Callable

import structlog

from holdfast.core.effects import ReadFetchError
from holdfast.core.events import FetchErrorRead
from holdfast.engine.background import Asker
from holdfast.mesos.agent_api import NoAnswer
from holdfast.mesos.sandbox import Output, OutputWanted
from holdfast.service.redact import without_logins

LINES = 100
_FAILED = re.compile(r"Failed to fetch '([^']+)': (.+)")
"""How the fetcher of Mesos ends (fetcher.cpp); the rest of the line is the reason."""

log = structlog.get_logger("holdfast.engine.fetch_errors")


class FetchErrorReader(Asker[ReadFetchError, FetchErrorRead]):
    """Reads the output of launches by `read`, which raises NoAnswer."""

    def __init__(
        self, read: Callable[[OutputWanted], Output], post: Callable[[FetchErrorRead], None]
    ) -> None:
        super().__init__(post, "fetch-errors")
        self._read = read

    def answer(self, question: ReadFetchError) -> FetchErrorRead:
        wanted = OutputWanted(
            *(question.agent_id, question.framework_id, question.executors),
            task="",
            stream="stderr",
            lines=LINES,
            last=question.failed,
        )
        try:
            return FetchErrorRead(
                question.pod, question.task_id, fetch_error(self._read(wanted).text)
            )
        except NoAnswer as problem:
            return self.failed(question, str(problem))

    def failed(self, question: ReadFetchError, reason: str) -> FetchErrorRead:
        log.info("cannot read why a fetch failed", task=question.task_id, why=reason)
        return FetchErrorRead(question.pod, question.task_id, "")


def fetch_error(output: str) -> str:
    """Return what the output of a launch says of its last failed fetch; "" without one."""
    found = _FAILED.findall(output)
    if not found:
        return ""
    uri, reason = found[-1]
    return f"cannot fetch {without_logins(uri)}: {without_logins(reason, anywhere=True)}"
