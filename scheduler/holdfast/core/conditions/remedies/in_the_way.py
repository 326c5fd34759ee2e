"""Adapts a remedy that would start a pod instance where a placement rule of svc.yml forbids it.

Another instance may have come to that agent or zone. The remedy's command would be refused, so
`holdfast recover` must not choose it, or it would never offer the next remedy.
"""

from holdfast.core.conditions.remedies.remedy import Remedy, RemedyKind
from holdfast.core.placement.constraints import Refusal
from holdfast.core.records.index import PeerLocations
from holdfast.core.view import View


def locations_of_type(view: View, pod_type: str) -> PeerLocations:
    """Return where the instances of the pod type are, for a check of placement constraints."""
    pods = (pod for pod in view.pods.values() if pod.type == pod_type)
    return PeerLocations({pod.name: pod.reservation for pod in pods if pod.reservation is not None})


def after_making_room(remedy: Remedy, refusal: Refusal | None) -> Remedy:
    """Return the remedy. With a refusal, it begins with a step for a person, and has no command."""
    if refusal is None:
        return remedy
    first_step = f"First move the instance that is in the way of its placement ({refusal})"
    return Remedy(RemedyKind.BY_HAND, f"{first_step}. {remedy}", data_until=remedy.data_until)
