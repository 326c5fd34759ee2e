"""Reads why a fetch failed, or an executor did not start: only the output of the launch says so."""

import re
from collections.abc import Callable

import structlog

from holdfast.core.effects import ReadFetchError
from holdfast.core.events import FetchErrorRead
from holdfast.engine.background import Asker
from holdfast.mesos.agent_api import NoAnswer
from holdfast.mesos.sandbox import Output, OutputWanted
from holdfast.service.redact import without_logins
from holdfast_executor.contract.start_command import CANNOT_START

LINES = 100
_FAILED = re.compile(r"(?m)^(?:cp: (.+)\n)?.*?Failed to fetch '([^']+)': (.+)")
"""How the fetcher of Mesos ends (fetcher.cpp); the rest of the line is the reason.

For a file of the agent that is only a status, and the line of `cp` before it has the reason.
"""
_NO_REASON = re.compile(r"[IW](\d{4}|\d{8}) |(\S+Z )?holdfast-executor: |Failed to set .*limit")
"""Notes of Mesos, with or without a year, and of the executor.

The core has better words for a refused limit.
"""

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
            question.agent_id,
            question.framework_id,
            question.executors,
            task="",
            stream="stderr",
            lines=LINES,
            last=question.failed,
        )
        try:
            output = self._read(wanted).text
        except NoAnswer as problem:
            return self.failed(question, str(problem))
        text = fetch_error(output) if question.ended_at is None else start_error(output)
        return FetchErrorRead(question.pod, question.task_id, text, question.ended_at)

    def failed(self, question: ReadFetchError, reason: str) -> FetchErrorRead:
        log.info("cannot read why a fetch failed", task=question.task_id, why=reason)
        return FetchErrorRead(question.pod, question.task_id, "")


def start_error(output: str) -> str:
    """Return the line with which an executor that did not start has ended; "" without one."""
    line = output.strip().rpartition("\n")[2].removeprefix(CANNOT_START)
    return "" if _NO_REASON.match(line) else without_logins(line, anywhere=True)


def fetch_error(output: str) -> str:
    """Return what the output of a launch says of its last failed fetch; "" without one."""
    found = _FAILED.findall(output)
    if not found:
        return ""
    of_cp, uri, of_fetcher = found[-1]
    reason = of_cp or of_fetcher
    return f"cannot fetch {without_logins(uri)}: {without_logins(reason, anywhere=True)}"
