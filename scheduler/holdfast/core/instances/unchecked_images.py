"""Keeps an instance running while its next launch has an image that could not be checked."""

from collections.abc import Iterator

from holdfast.core.instances.ownership import is_ours
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pod_kinds import PodKinds
from holdfast.core.records.pods import Pod
from holdfast.core.records.stored_service import StoredService
from holdfast.service.image_pins import UNCHECKED
from holdfast.service.model import PodSpec, ServiceSpec


def types_that_ran(known: StoredService, definition: ServiceSpec) -> frozenset[str]:
    """Return the pod types that have run with the image that the definition gives them.

    Agents could pull and start those images, which is all that a check would show.
    """
    wanted = {pod.type: pod.image for pod in definition.pods if pod.image is not None}
    ran = (spec for spec in _specs_that_ran(known) if spec.type in wanted)
    return frozenset(spec.type for spec in ran if spec.image_reference == wanted[spec.type])


def _specs_that_ran(known: StoredService) -> Iterator[PodSpec]:
    """Yield the pods of the last complete deployment, and those whose tasks reached their goal."""
    configs = known.configs
    if known.deployed is not None and known.deployed in configs:
        yield from (spec for spec in configs[known.deployed].pods if spec.count)
    for pod in (known.kinds if isinstance(known, Ledger) else PodKinds(known.pods)).samples():
        for config_id in {task.reached for task in pod.tasks}:
            if config_id is not None and config_id in configs:
                yield from (spec for spec in configs[config_id].pods if spec.type == pod.type)


def why_image_may_fail(ledger: Ledger, pod: Pod, config_id: str) -> str | None:
    """Return why the instance must not stop for a launch with that configuration."""
    definition = ledger.configs[config_id]
    spec = next((each for each in definition.pods if each.type == pod.type), None)
    if spec is None or spec.image is None or spec.pin != UNCHECKED:
        return None
    if pod.tasks and is_ours(pod) and ledger.spec_of(pod).image_reference == spec.image:
        return None
    policy = ledger.guardrails.policy
    if policy.images.exempts(spec.image) or pod.type in types_that_ran(ledger, definition):
        return None
    return (
        f"the scheduler could not check the image {spec.image}, so {pod.name} may not start again."
        " To check it again, type `holdfast update start SVC_YML`. If only agents reach the"
        " registry, list the image under `images.exempt` in the policy"
    )
