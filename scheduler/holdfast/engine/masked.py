"""Masks secrets in the output of tasks and shell commands, before the core stores or logs it.

A failing task may print a password, and its output then reaches the scheduler in a status update or
a report. The engine passes every event through `without_secrets` before the scheduler's core gets
it. Executors mask their own reports too, but executors of an earlier release keep running after an
upgrade.
"""

from collections.abc import Callable, Mapping
from dataclasses import replace

from holdfast.core import events as ev
from holdfast.core.framework.view import FrameworkView
from holdfast.service.hosted import Hosted
from holdfast.service.recipe import unpack_source
from holdfast.service.redact import rendered, without_logins
from holdfast_executor.contract.report import CheckState

MAX_FAILURE_LENGTH = 500
"""The failure text of a drill's command is cut to this many characters, after the masking."""


def without_secrets(event: ev.Event, mask: Callable[[str], str]) -> ev.Event:
    """Return the event with `mask` applied to all output in it. `mask` hides the known secrets.

    A status message from Mesos itself only loses credentials in URLs. The core recognizes some of
    those messages by their text, which a mask could change.
    """
    match event:
        case ev.StatusReceived(status) if status.message:
            hide = mask if status.source == "SOURCE_EXECUTOR" else without_logins
            message = hide(status.message)
            if message != status.message:
                return ev.StatusReceived(replace(status, message=message))
        case ev.DisruptionAnswered():
            return replace(event, reason=mask(event.reason))
        case ev.ChecksReported(checks_by_task):
            return ev.ChecksReported(
                {task: _masked_checks(checks, mask) for task, checks in checks_by_task.items()}
            )
        case ev.SwitchoverEnded():
            return replace(event, last_output_line=mask(event.last_output_line))
        case ev.FetchErrorRead():
            return replace(event, text=mask(event.text))
        case ev.FaultCommandEnded():
            return replace(event, failure=mask(event.failure)[:MAX_FAILURE_LENGTH])
        case ev.DrillReported(_, report):  # a drill is a deliberate test of a failure
            faults = {
                key: fault._replace(failure=mask(fault.failure))
                for key, fault in report.faults.items()
            }
            jobs = {
                key: job._replace(failure=mask(job.failure)) for key, job in report.jobs.items()
            }
            return replace(event, report=report._replace(faults=faults, jobs=jobs))
    return event


def _masked_checks(
    checks: Mapping[str, CheckState], mask: Callable[[str], str]
) -> dict[str, CheckState]:
    return {kind: state.with_texts(mask) for kind, state in checks.items()}


class DefinitionSecrets:
    """Registers the template variables of accepted service definitions for masking.

    A definition (svc.yml) is rendered with variables, some of which are passwords. `rendered` is
    the process's registry of those secret values. The engine calls `update` after each step.
    """

    def __init__(self) -> None:
        self._hosted: Mapping[str, Hosted] = {}
        """The definitions that were registered last, by service name."""
        self._recipe = ""
        """The last registered recipe: a definition's source, packed with its variables."""

    def update(self, view: FrameworkView) -> None:
        """Register the variables of the definitions that are new in this snapshot."""
        # `view.hosted` has the definitions of a framework with many services. It is immutable, so
        # a change makes a new object.
        if view.hosted is not self._hosted:
            for name, definition in view.hosted.items():
                if self._hosted.get(name) is not definition:
                    rendered.add(definition.environment)
        self._hosted = view.hosted
        if view.hosted:
            return
        # A framework with a single service has the variables only in the latest revision.
        for service in view.services.values():
            if service.revisions and service.revisions[-1].recipe != self._recipe:
                self._recipe = service.revisions[-1].recipe
                _, environment = unpack_source(self._recipe) or ("", {})
                rendered.add(environment)
