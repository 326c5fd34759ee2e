"""Keeps the digests of container images across updates, and refuses new images without a check.

Before a definition reaches the core, the scheduler checks its images in their registry. The result
is a *pin* for each pod type: the digest that all instances run, and the evidence that the site's
policy asks for. An image that the service already uses keeps its pin. So a tag that has moved
restarts nothing, and the service can roll back while its registry is unavailable.
"""

from holdfast.core.instances.unchecked_images import types_with_proven_image
from holdfast.core.records.scheduler_starts import SchedulerStart
from holdfast.core.records.stored_service import StoredService
from holdfast.core.updates.existing import existing_service
from holdfast.inputs.problems import Problem
from holdfast.service.changes import KEEP
from holdfast.service.earlier_reading import with_earlier_reading
from holdfast.service.image_pins import kept_pins, with_pins
from holdfast.service.model import PodSpec, ServiceSpec
from holdfast.service.policy.images import image_faults
from holdfast.service.policy.model import SitePolicy


def earlier_definitions(records: StoredService) -> tuple[ServiceSpec, ...]:
    """Return the definitions whose images need no new check.

    These are the current definition, and those that instances run with or last ran well with.
    """
    return existing_service(records).earlier_definitions


def pinned_definition(
    records: StoredService, start: SchedulerStart
) -> tuple[ServiceSpec, tuple[Problem, ...]]:
    """Return the definition that a scheduler has started with, pinned, and its refused images.

    The starting scheduler has checked the images. The pins that the service already has win over
    the results of that check, and a failed check does not count for those images.
    """
    # A newer release of Holdfast may read the same file differently. That must not count as a
    # change, so the stored values stay in such places.
    definition = with_earlier_reading(start.definition, records.service)
    if all(pod.image is None for pod in definition.pods):
        return definition, ()
    # These pins come from the earlier definitions. An image that was never checked only keeps its
    # pin if its pod type has already run with it ("proven").
    kept = kept_pins(
        definition, earlier_definitions(records), types_with_proven_image(records, definition)
    )
    pins = {**start.images.pins, **kept}
    return with_pins(definition, pins), start.images.problems(kept)


def image_refusals(
    records: StoredService, definition: ServiceSpec, policy: SitePolicy | None
) -> tuple[Problem, ...]:
    """Return a problem for each new image whose pin lacks evidence that the policy asks for.

    That happens if a standby with another policy has checked the image, or if the policy has
    changed since the check. While the policy file cannot be read, all new images are refused.
    """
    # `lost` means that the policy file cannot be read. `images.pin` means that it requires pins.
    if policy is None or not (policy.lost or policy.images.pin):
        return ()
    proven_types = types_with_proven_image(records, definition)
    earlier_pins = [
        kept_pins(definition, [earlier], proven_types) for earlier in earlier_definitions(records)
    ]
    problems = []
    for pod in definition.pods:
        if pod.image is None:
            continue
        is_in_use = any((pod.type, pod.pin) in pins.items() for pins in earlier_pins)
        why = None if is_in_use else _why_unproven(pod, policy)
        if why is not None:
            text = f"{pod.image} {why}. To try again, type `holdfast update start SVC_YML`; {KEEP}"
            problems.append(Problem(0, f"pods.{pod.type}.image", text))
    return tuple(problems)


def _why_unproven(pod: PodSpec, policy: SitePolicy) -> str | None:
    """Return why the policy does not accept the pod's image, or None if it does."""
    if policy.lost:
        return "cannot be checked while no policy can be read. Mend its file"
    broken_rules = [rule for rule, _ in image_faults(pod, policy.images)]
    if broken_rules:
        return f"was not checked by the policy in force ({', '.join(broken_rules)})"
    return None
