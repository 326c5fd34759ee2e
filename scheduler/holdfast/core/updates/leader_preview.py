"""Shows in the preview of an update that leaders restart last.

The *leader* of a pod type is the instance that accepts the service's writes. svc.yml can declare an
endpoint with a `role`, through which Holdfast knows the leader. An update restarts the leader after
its followers, so that the lead changes only once (see `plans/leader_last.py`). This module puts the
lines of `holdfast plan preview` into that order, and adds the reason to the leader's line.
"""

from collections.abc import Iterable, Sequence
from dataclasses import replace

from holdfast.core.plans.leader_last import has_fixed_order
from holdfast.core.records.leading import leadership_phrase
from holdfast.core.view import View
from holdfast.service.extra_model import EndpointSpec
from holdfast.service.instance_names import type_of
from holdfast.service.model import ServiceSpec
from holdfast.service.update_preview import DECOMMISSION, RESIZE, RESTART, InstancePreview


def with_leaders_last(
    previews: Iterable[InstancePreview], view: View, new: ServiceSpec
) -> list[InstancePreview]:
    """Return the previews, with each leader that restarts after the others of its pod type.

    `view` is a snapshot of the running service, and `new` is the definition to preview. A leader
    keeps its position in the first deployment, and if the plan's `steps` fix the order.
    """
    ordered = list(previews)
    for leader, endpoints in _restarting_leaders(ordered, view, new).items():
        pod_type = type_of(leader)
        phases = new.updating_phases.get(pod_type, ())
        comes_last = view.deployed_config_id is not None and not any(map(has_fixed_order, phases))

        position = [preview.name for preview in ordered].index(leader)
        preview = ordered.pop(position)
        if comes_last:
            position = _position_after_peers(ordered, pod_type)
        reason = f"{preview.reason}; {_describe_leader(endpoints, comes_last)}"
        ordered.insert(position, replace(preview, reason=reason))
    return ordered


def _restarting_leaders(
    previews: Iterable[InstancePreview], view: View, new: ServiceSpec
) -> dict[str, list[EndpointSpec]]:
    """Return each leader that restarts and has followers, with the endpoints that it leads."""
    restarting = {preview.name for preview in previews if preview.action in (RESTART, RESIZE)}
    leaders: dict[str, list[EndpointSpec]] = {}
    for endpoint in new.endpoints:
        role = view.endpoint_roles.get(endpoint.name)
        if role is None or endpoint.role is None or role.leader not in restarting:
            continue
        if type_of(role.leader) == endpoint.pod and new.pod(endpoint.pod).count > 1:
            leaders.setdefault(role.leader, []).append(endpoint)
    return leaders


def _position_after_peers(previews: Sequence[InstancePreview], pod_type: str) -> int:
    """Return the position after the last instance of the pod type that stays in the service."""
    last_peer = max(
        position
        for position, preview in enumerate(previews)
        if type_of(preview.name) == pod_type and preview.action != DECOMMISSION
    )
    return last_peer + 1


def _describe_leader(endpoints: Sequence[EndpointSpec], comes_last: bool) -> str:
    role = f"it {leadership_phrase(', '.join(endpoint.name for endpoint in endpoints))}"
    text = (
        f"last, because {role}" if comes_last else f"{role}, but the plan's `steps` set the order"
    )
    # With `switchover` in svc.yml, the leader passes the lead to another instance before it stops.
    if any(endpoint.switchover for endpoint in endpoints):
        text += "; it hands over first"
    return text
