"""Runs disruption checks in the background.

A service can define a *disruption check* in svc.yml: a URL or a shell command that says whether an
instance may be stopped now, for example because its replicas are in sync. Before an intentional
stop, the scheduler's core requests the check (`AskDisruption`). The result returns to the core as
the event `DisruptionAnswered`. Every error counts as a no.
"""

from collections.abc import Callable

import structlog

from holdfast.core.effects import AskDisruption
from holdfast.core.events import DisruptionAnswered
from holdfast.engine.background import Asker
from holdfast.engine.disruption_command import check_by_command
from holdfast.engine.disruption_url import check_by_url
from holdfast.service.admission.policy import Policy

log = structlog.get_logger("holdfast.engine.disruption_checks")


class DisruptionAsker(Asker[AskDisruption, DisruptionAnswered]):
    """Runs checks in a thread pool, and passes each result to `post`. `stop` kills commands."""

    def __init__(
        self, post: Callable[[DisruptionAnswered], None], policy: Callable[[str], Policy]
    ) -> None:
        super().__init__(post, "disruption")
        self._policy_of = policy
        """Returns the named service's policy, which says what may run on this machine."""

    def answer(self, question: AskDisruption) -> DisruptionAnswered:
        """Run the check, and log a no."""
        if question.check.command:
            result = check_by_command(question, self._policy_of(question.service), self.stopped)
        else:
            result = check_by_url(question)
        if not result.allowed:
            pod = question.question["pod"]  # from the JSON that the check has received
            log.warning(
                "a disruption check does not allow stopping an instance", pod=pod, why=result.reason
            )
        return result

    def failed(self, question: AskDisruption, reason: str) -> DisruptionAnswered:
        """Return a no for a check that has raised an unexpected exception."""
        return DisruptionAnswered(question.id, question.service, allowed=False, reason=reason)
