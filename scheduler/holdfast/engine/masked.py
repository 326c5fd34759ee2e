"""Masks secrets in what tasks and commands said, before the core stores or logs it.

Executors mask their own reports, but those of an earlier release keep running after an upgrade.
"""

from collections.abc import Callable, Mapping
from dataclasses import replace

from holdfast.core import events as ev
from holdfast.core.framework.view import FrameworkView
from holdfast.service.hosted import Hosted
from holdfast.service.recipe import unpack_source
from holdfast.service.redact import rendered, without_logins
from holdfast_executor.contract.report import CheckState

LONGEST_FAILURE = 500


def without_secrets(event: ev.Event, mask: Callable[[str], str]) -> ev.Event:
    """Return the event with its output masked.

    Messages of Mesos itself lose only credentials: the core knows some by their other words.
    """
    match event:
        case ev.StatusReceived(status) if status.message:
            hide = mask if status.source == "SOURCE_EXECUTOR" else without_logins
            if (message := hide(status.message)) != status.message:
                return ev.StatusReceived(replace(status, message=message))
        case ev.DisruptionAnswered():
            return replace(event, reason=mask(event.reason))
        case ev.ChecksReported(tasks):
            return ev.ChecksReported({id_: _masked(of_it, mask) for id_, of_it in tasks.items()})
        case ev.SwitchoverEnded():
            return replace(event, said=mask(event.said))
        case ev.FetchErrorRead():
            return replace(event, text=mask(event.text))
        case ev.FaultCommandEnded():
            return replace(event, failure=mask(event.failure)[:LONGEST_FAILURE])
        case ev.DrillReported(_, report):
            faults = {k: v._replace(failure=mask(v.failure)) for k, v in report.faults.items()}
            jobs = {k: v._replace(failure=mask(v.failure)) for k, v in report.jobs.items()}
            return replace(event, report=report._replace(faults=faults, jobs=jobs))
    return event


def _masked(states: Mapping[str, CheckState], mask: Callable[[str], str]) -> dict[str, CheckState]:
    return {kind: state.with_texts(mask) for kind, state in states.items()}


class DefinitionSecrets:
    """Gives `rendered` the variables of each definition that the framework has accepted."""

    def __init__(self) -> None:
        self._hosted: Mapping[str, Hosted] = {}
        self._recipe = ""

    def note(self, view: FrameworkView) -> None:
        """`view.hosted` is never changed: it is another object after a change."""
        for name, definition in () if view.hosted is self._hosted else view.hosted.items():
            if self._hosted.get(name) is not definition:
                rendered.add(definition.environment)
        self._hosted = view.hosted
        # A single service has the variables of an update only in its revision.
        for service in () if view.hosted else view.services.values():
            if service.revisions and service.revisions[-1].recipe != self._recipe:
                self._recipe = service.revisions[-1].recipe
                _, environment = unpack_source(self._recipe) or ("", {})
                rendered.add(environment)
