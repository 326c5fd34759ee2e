"""Judges the new tool folders of the svc.yml that a scheduler is started with."""

from dataclasses import replace

from holdfast.backup.tool_folders import FindBackups, folder_refusals
from holdfast.core.records.scheduler_starts import SchedulerStart
from holdfast.daemon.own_definition import Peek
from holdfast.daemon.start_images import service_to_update
from holdfast.engine.exit import EXIT_BAD_INPUT, Fatal
from holdfast.service.model import ServiceSpec
from holdfast.service.policy.model import SitePolicy


def require_folders(service: ServiceSpec, find: FindBackups, policy: SitePolicy) -> None:
    """Raise Fatal if a new service must not get the data in one of its tool folders."""
    if listed := "".join(f"\n  {each}" for each in folder_refusals(service, (), policy, find)):
        raise Fatal(
            f"{service.name} is not installed; nothing was started:{listed}", EXIT_BAD_INPUT
        )


def with_judged_folders(
    start: SchedulerStart, peek: Peek, find: FindBackups, policy: SitePolicy
) -> SchedulerStart:
    """Return the start with the refusals of its new folders, if it orders an update.

    A refused folder refuses the update, not the start. Raises StoreError.
    """
    if not any(pod.tool_folders for pod in start.definition.pods):
        return start
    service = service_to_update(start, peek)
    if service is None:
        return start
    refused = folder_refusals(start.definition, [service], policy, find)
    return replace(start, refused=tuple(refused))
