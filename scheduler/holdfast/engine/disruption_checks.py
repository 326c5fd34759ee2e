"""Runs disruption checks: requests to URLs, or commands."""

from collections.abc import Callable

import structlog

from holdfast.core.effects import AskDisruption
from holdfast.core.events import DisruptionAnswered
from holdfast.engine.background import Asker
from holdfast.engine.disruption_command import said_by_command
from holdfast.engine.disruption_url import said_by_url
from holdfast.service.admission.policy import Policy

log = structlog.get_logger("holdfast.engine.disruption_checks")


class DisruptionAsker(Asker[AskDisruption, DisruptionAnswered]):
    """Runs disruption checks. `stop` kills running commands."""

    def __init__(
        self, post: Callable[[DisruptionAnswered], None], policy: Callable[[str], Policy]
    ) -> None:
        """`policy` returns the policy for the service of that name."""
        super().__init__(post, "disruption")
        self._policy = policy

    def answer(self, question: AskDisruption) -> DisruptionAnswered:
        if question.check.command:
            answer = said_by_command(question, self._policy(question.service), self.stopped)
        else:
            answer = said_by_url(question)
        if not answer.allowed:
            pod = question.question["pod"]
            log.warning(
                "a disruption check does not allow stopping an instance", pod=pod, why=answer.reason
            )
        return answer

    def failed(self, question: AskDisruption, reason: str) -> DisruptionAnswered:
        return DisruptionAnswered(question.id, question.service, False, reason)
