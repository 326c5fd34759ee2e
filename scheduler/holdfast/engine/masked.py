"""Masks secrets in what tasks and commands said, before the core stores or logs it.

Executors mask their own reports, but those of an earlier release keep running after an upgrade.
"""

from collections.abc import Callable
from dataclasses import replace

from holdfast.core import events as ev


def without_secrets(event: ev.Event, mask: Callable[[str], str]) -> ev.Event:
    """Return the event with its output masked. Messages of Mesos itself stay as they are."""
    match event:
        case ev.StatusReceived(status) if status.source == "SOURCE_EXECUTOR" and status.message:
            return ev.StatusReceived(replace(status, message=mask(status.message)))
        case ev.DisruptionAnswered():
            return replace(event, reason=mask(event.reason))
        case ev.FetchErrorRead():
            return replace(event, text=mask(event.text))
    return event
