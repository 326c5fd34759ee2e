"""Keeps a pod instance running while its next launch would use an image that was not checked.

When the scheduler accepts a definition (a version of svc.yml), it asks the registry about each
container image. If it cannot reach the registry, the image stays *unchecked*. The name may then be
wrong, and an instance that is stopped for the update might never start again. So the stop waits,
unless the image has already run in this service, or the operator's policy exempts it.

The *ledger* has all records of the service in memory.
"""

from collections.abc import Iterator

from holdfast.core.instances.ownership import is_ours
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pod_kinds import PodKinds
from holdfast.core.records.pods import Pod
from holdfast.core.records.stored_service import StoredService
from holdfast.service.image_pins import UNCHECKED
from holdfast.service.model import PodSpec, ServiceSpec


def why_image_may_fail(ledger: Ledger, pod: Pod, config_id: str) -> str | None:
    """Return why the instance must not stop for a launch of that definition; None if it may."""
    definition = ledger.configs[config_id]
    spec = next((spec for spec in definition.pods if spec.type == pod.type), None)
    # `spec.pin` has the result of the check in the registry.
    if spec is None or spec.image is None or spec.pin != UNCHECKED:
        return None
    # `is_ours` is False while dcos-commons or Marathon still runs the instance.
    if pod.tasks and is_ours(pod) and ledger.spec_of(pod).image_reference == spec.image:
        return None  # the instance was launched with the same image
    if ledger.guardrails.policy.images.exempts(spec.image):
        return None
    if pod.type in types_with_proven_image(ledger, definition):
        return None
    return (
        f"the scheduler could not check the image {spec.image}, so {pod.name} may not start again."
        " To check it again, type `holdfast update start SVC_YML`. If only agents reach the"
        " registry, list the image under `images.exempt` in the policy"
    )


def types_with_proven_image(records: StoredService, definition: ServiceSpec) -> frozenset[str]:
    """Return the pod types that have already run with the image that `definition` gives them.

    Agents were able to pull and start those images. A check would show no more than that.
    """
    image_by_type = {spec.type: spec.image for spec in definition.pods if spec.image is not None}
    return frozenset(
        spec.type
        for spec in _specs_that_ran(records)
        if spec.type in image_by_type and spec.image_reference == image_by_type[spec.type]
    )


def _specs_that_ran(records: StoredService) -> Iterator[PodSpec]:
    """Yield the specs of the last complete deployment, and those with which a task has come up."""
    configs = records.configs
    if records.deployed_config_id is not None and records.deployed_config_id in configs:
        yield from (spec for spec in configs[records.deployed_config_id].pods if spec.count)
    # Alike instances are grouped into kinds. One sample of each kind saves a loop over thousands.
    kinds = records.kinds if isinstance(records, Ledger) else PodKinds(records.pods)
    for pod in kinds.one_of_each_kind():
        # A task has reached its goal when it has become available, or has finished.
        for config_id in {task.goal_reached_under for task in pod.tasks}:
            if config_id is not None and config_id in configs:
                yield from (spec for spec in configs[config_id].pods if spec.type == pod.type)
