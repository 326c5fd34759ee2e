"""Keeps the digests of images across updates, and refuses new images without evidence."""

from holdfast.core.instances.unchecked_images import types_that_ran
from holdfast.core.records.starts import SchedulerStart
from holdfast.core.records.stored_service import StoredService
from holdfast.core.updates.existing import existing
from holdfast.inputs.problems import Problem
from holdfast.service.changes import KEEP
from holdfast.service.earlier_reading import with_earlier_reading
from holdfast.service.image_pins import kept_pins, with_pins
from holdfast.service.model import ServiceSpec
from holdfast.service.policy.images import image_faults
from holdfast.service.policy.model import SitePolicy


def earlier_definitions(known: StoredService) -> tuple[ServiceSpec, ...]:
    """Return the definitions whose images need no new check: the target, and those that instances
    run or ran well with. So a service can go back while its registry is away."""
    return tuple(existing(known).formers)


def as_started(
    known: StoredService, start: SchedulerStart
) -> tuple[ServiceSpec, tuple[Problem, ...]]:
    """Return the definition that a start gives the service, and why its images are refused."""
    definition = with_earlier_reading(start.definition, known.service)
    if all(pod.image is None for pod in definition.pods):
        return definition, ()
    kept = kept_pins(definition, earlier_definitions(known), types_that_ran(known, definition))
    return with_pins(definition, {**start.images.pins, **kept}), start.images.problems(kept)


def unproven_images(
    known: StoredService, definition: ServiceSpec, policy: SitePolicy | None
) -> tuple[Problem, ...]:
    """Return the new images that lack the evidence which the policy in force asks for.

    They were checked by a standby with another policy, or the policy has changed since.
    """
    if policy is None or not (policy.lost or policy.images.pin):
        return ()
    has_run = types_that_ran(known, definition)
    earlier = [kept_pins(definition, [each], has_run) for each in earlier_definitions(known)]
    problems = []
    for pod in definition.pods:
        if pod.image is None or any((pod.type, pod.pin) in kept.items() for kept in earlier):
            continue
        lacking = [rule for rule, _ in image_faults(pod, policy.images)]
        why = f"was not checked by the policy in force ({', '.join(lacking)})"
        if policy.lost:
            why = "cannot be checked while no policy can be read. Mend its file"
        if lacking or policy.lost:
            text = f"{pod.image} {why}. To try again, type `holdfast update start SVC_YML`; {KEEP}"
            problems.append(Problem(0, f"pods.{pod.type}.image", text))
    return tuple(problems)
