"""Reads the file of `--policy` at the start, and again when it changes."""

from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from threading import Event

import structlog

from holdfast.core.events import PolicyRead
from holdfast.core.records.policy import WITHOUT_POLICY, PolicyInForce, PolicyText
from holdfast.engine.exit import EXIT_BAD_INPUT, Fatal
from holdfast.inputs.problems import Problem
from holdfast.service.admission.guardrails import guardrail_problems
from holdfast.service.model import ServiceSpec
from holdfast.service.policy.model import SitePolicy
from holdfast.service.policy.read import BadPolicy, parse_policy, policy_text

LOOK_SECONDS = 1.0
"""A text counts when two looks in a row have found it, so that no half of a file does."""

MOST_BYTES = 512 * 1024
"""The text is stored as one record."""

SHOWN_PROBLEMS = 3

NOT_GIVEN = (
    "this scheduler was started without --policy. Start all schedulers with it. To do without a"
    " policy, give them once a file that has only `classes: {}`"
)

log = structlog.get_logger("holdfast")


class PolicyFile:
    """`in_force` is the last policy that was valid, here or in a former scheduler."""

    def __init__(self, path: Path | None, read: Callable[[Path], str] = policy_text) -> None:
        self._read = read
        self._path = path.absolute() if path is not None else None
        self._last: str | None = None
        self.in_force = WITHOUT_POLICY

    def begin(self, stored: PolicyText | None, now: float) -> PolicyInForce:
        """Return the policy with which a scheduler leads; `stored` is that of the records.

        Raises BadPolicy if the file cannot be used, and there is no former one.
        """
        trouble = NOT_GIVEN
        if self._path is not None:
            try:
                self.in_force = _parsed(PolicyText(str(self._path), self._read(self._path)))
                return self.in_force
            except BadPolicy as error:
                if stored is None:
                    raise
                trouble = _in_words(error)
        if stored is None:
            return self.in_force
        try:
            former = _parsed(stored, in_use=True)
        except BadPolicy as error:  # such as for a key of cosign that this machine lacks
            former = PolicyInForce(SitePolicy(lost=True), stored)
            trouble += f". The stored policy cannot be used either: {_in_words(error)}"
        self.in_force = replace(former, file_problem=trouble, since=now)
        return self.in_force

    def look(self, now: float) -> bool:
        """Read the file again. Return whether `in_force` has changed."""
        if self._path is None:
            return False
        before = self.in_force
        try:
            last, self._last = self._last, None
            self._last = self._read(self._path)
            file = PolicyText(str(self._path), self._last)
            if self._last == last and (file != before.file or before.file_problem):
                self.in_force = _parsed(file)
        except BadPolicy as error:
            since = before.since if before.file_problem else now
            self.in_force = replace(before, file_problem=_in_words(error), since=since)
        return self.in_force != before

    def watch(
        self, post: Callable[[PolicyRead], None], clock: Callable[[], float], stop: Event
    ) -> None:
        """Tell the core of each change until `stop` is set."""
        while self._path is not None and not stop.wait(LOOK_SECONDS):
            if self.look(clock()):
                post(PolicyRead(self.in_force))


def require_guardrails(service: ServiceSpec, policy: SitePolicy, records: str) -> None:
    """Raise Fatal if a new service breaks the policy; `records` is as in `guardrail_problems`."""
    if problems := guardrail_problems(service, policy, records):
        listed = "".join(f"\n  {problem}" for problem in problems)
        text = f"the policy refuses the svc.yml of {service.name}; nothing was started:{listed}"
        raise Fatal(text, EXIT_BAD_INPUT)


def _parsed(file: PolicyText, in_use: bool = False) -> PolicyInForce:
    if len(file.text.encode("unicode_escape")) > MOST_BYTES:
        text = f"is too large to be stored; at most {MOST_BYTES // 1024} KB are allowed"
        raise BadPolicy([Problem(0, "", text, file.source)])
    policy, warnings = parse_policy(file.text, file.source, Path(file.source).parent, in_use)
    for problem in warnings:
        log.warning(str(problem))
    return PolicyInForce(policy, file)


def _in_words(error: BadPolicy) -> str:
    more = len(error.problems) - SHOWN_PROBLEMS
    told = "; ".join(map(str, error.problems[:SHOWN_PROBLEMS]))
    return told + (f"; and {more} more" if more > 0 else "")
