"""Reads from a sandbox why the Mesos fetcher has failed, or why an executor did not start.

The status update of such a launch has no useful reason. Only the `stderr` file in the sandbox has
it. The scheduler's core requests the reason (`ReadFetchError`), and gets the event
`FetchErrorRead`. Its text is empty if the reason is unknown. Credentials in URLs are removed from
the text.
"""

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

STDERR_LINES = 100
"""How many of the last lines of `stderr` are read."""

_FAILED = re.compile(r"(?m)^(?:cp: (.+)\n)?.*?Failed to fetch '([^']+)': (.+)")
"""The fetcher's last message (fetcher.cpp). Its groups: an error of `cp`, the URI, the reason.

For a file on the agent, that reason is only an exit status. The line of `cp` before it says more.
"""

_NO_REASON = re.compile(r"[IW](\d{4}|\d{8}) |(\S+Z )?holdfast-executor: |Failed to set .*limit")
"""Lines that are not reported as the reason why an executor did not start.

These are log lines of Mesos (with or without a year), log lines of the executor, and the message
about a refused resource limit, which the core explains better.
"""

log = structlog.get_logger("holdfast.engine.fetch_errors")


class FetchErrorReader(Asker[ReadFetchError, FetchErrorRead]):
    """Reads sandboxes in background threads, and passes each result to `post`."""

    def __init__(
        self, read: Callable[[OutputWanted], Output], post: Callable[[FetchErrorRead], None]
    ) -> None:
        super().__init__(post, "fetch-errors")
        self._read_output = read
        """Reads a sandbox's output through the agent's API. Raises NoAnswer."""

    def answer(self, question: ReadFetchError) -> FetchErrorRead:
        """Read the `stderr` of the failed launch, and return the reason in it."""
        wanted = OutputWanted(
            question.agent_id,
            question.framework_id,
            question.executor_id_prefix,
            task="",  # the output of the executor, not of a task
            stream="stderr",
            lines=STDERR_LINES,
            last=question.failed_executor_id,
        )
        try:
            output = self._read_output(wanted).text
        except NoAnswer as error:
            return self.failed(question, str(error))
        is_about_fetch = question.ended_at is None  # only an executor that ran has an end time
        text = fetch_error(output) if is_about_fetch else start_error(output)
        return FetchErrorRead(question.pod, question.task_id, text, question.ended_at)

    def failed(self, question: ReadFetchError, reason: str) -> FetchErrorRead:
        """Log why the sandbox could not be read, and return an event without a text."""
        log.info("cannot read why a fetch failed", task=question.task_id, why=reason)
        return FetchErrorRead(question.pod, question.task_id, "")


def start_error(output: str) -> str:
    """Return the last line of an executor that did not start, or "" if that line is no reason."""
    last_line = output.strip().rpartition("\n")[2].removeprefix(CANNOT_START)
    if _NO_REASON.match(last_line):
        return ""
    return without_logins(last_line, anywhere=True)


def fetch_error(output: str) -> str:
    """Return a message about the last failed fetch in the output, or "" if there is none."""
    failures = _FAILED.findall(output)
    if not failures:
        return ""
    cp_error, uri, fetcher_error = failures[-1]
    reason = cp_error or fetcher_error
    return f"cannot fetch {without_logins(uri)}: {without_logins(reason, anywhere=True)}"
