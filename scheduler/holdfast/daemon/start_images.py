"""Checks the images of the svc.yml that a scheduler is started with, if that start uses them."""

import math
from dataclasses import replace

import structlog

from holdfast.core.records.scheduler_starts import SchedulerStart, StartMeaning, meaning_of_start
from holdfast.daemon.own_definition import Peek
from holdfast.daemon.starting import stored_service
from holdfast.engine.exit import EXIT_BAD_INPUT, Fatal
from holdfast.images.checker import ImageChecker
from holdfast.service.model import ServiceSpec
from holdfast.service.policy.model import SitePolicy

log = structlog.get_logger("holdfast")


def service_to_update(start: SchedulerStart, peek: Peek) -> ServiceSpec | None:
    """Return the stored service if this start orders an update of it. Raises StoreError."""
    stored = stored_service(peek, start.definition.name, start.scheduler)
    if stored is None:
        return None
    service, last = stored
    is_update = (
        meaning_of_start(replace(start, since=math.inf), last, service) is StartMeaning.UPDATE
    )
    return service if is_update else None


def for_update(
    start: SchedulerStart, peek: Peek, checker: ImageChecker, policy: SitePolicy
) -> SchedulerStart:
    """Return the start with its new images checked, if it orders an update. Raises StoreError.

    No other start asks a registry. A refused image refuses the update, not the start.
    """
    if all(pod.image is None for pod in start.definition.pods):
        return start
    service = service_to_update(start, peek)
    if service is None:
        return start
    images = checker.check(start.definition, [service], policy)
    for text in images.unchecked.values():
        log.warning(text)
    return replace(start, images=images)


def for_installation(
    start: SchedulerStart, checker: ImageChecker, policy: SitePolicy
) -> SchedulerStart:
    """Return the first start of a service with its images checked.

    Raises Fatal if the policy requires a check that fails, or if an image would crash an agent.
    Otherwise the agents may try the image.
    """
    images = checker.check(start.definition, (), policy, is_installation=True)
    if images.refused:
        listed = "".join(f"\n  {problem}" for problem in images.problems())
        text = f"{start.definition.name} is not installed; nothing was started:{listed}"
        raise Fatal(text, EXIT_BAD_INPUT)
    for text in images.unchecked.values():
        log.warning(text)
    for type_, pin in images.pins.items():
        if pin.digest:
            log.info(f"the image of {type_} is pinned", digest=pin.digest)
    return replace(start, images=images)
