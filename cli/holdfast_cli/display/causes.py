"""Puts the causes of failures into words."""

from typing import Any

import click

from holdfast_cli.client import clock
from holdfast_cli.display import output

RECENT_SECONDS = 24 * 3600.0
"""After so long a failure that is over is told only of an instance asked about by name."""


def told(cause: dict[str, Any]) -> str:
    """Return which task failed, when, how often, and why."""
    now = clock.now()
    ago = output.age(now - cause["at"])
    if cause["kind"] == "not_ready":
        return f"{cause['task']} has not been ready for {ago}: {cause['text']}"
    if cause["times"] == 1:
        return f"{cause['task']} failed {ago} ago: {cause['text']}"
    span = output.age(now - cause["first"])
    return (
        f"{cause['task']} failed {cause['times']} times in {span}, last {ago} ago: {cause['text']}"
    )


def show(instance: dict[str, Any]) -> None:
    """Print the cause of an instance, unless the reason why it waits tells it already."""
    cause = instance.get("cause")
    if cause and cause["text"] not in (instance["reason"] or ""):
        # The failure of a backup says nothing about why a server waits.
        is_backup = cause["task"].startswith("backup-") and not instance.get("restoring")
        click.echo(f"  {'Also' if is_backup else 'Cause'}: {told(cause)}")


def in_one_line(instance: dict[str, Any]) -> str:
    """Return why an instance does not run as it should, or did not within the last day."""
    reason, cause = instance["reason"], instance.get("cause")
    if reason or not cause or clock.now() - cause["at"] > RECENT_SECONDS:
        return reason or ""
    return f"runs again; {told(cause)}" if cause["over"] else told(cause)
