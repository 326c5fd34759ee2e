"""Shows in the preview of an update that leaders restart last."""

from collections.abc import Iterable
from dataclasses import replace

from holdfast.core.plans.leader_last import keeps_its_order
from holdfast.core.records.leading import leads
from holdfast.core.view import View
from holdfast.service.extra_model import EndpointSpec
from holdfast.service.instance_names import type_of
from holdfast.service.model import ServiceSpec
from holdfast.service.update_preview import DECOMMISSION, RESIZE, RESTART, InstancePreview


def with_leaders_last(
    pods: Iterable[InstancePreview], view: View, new: ServiceSpec
) -> list[InstancePreview]:
    """Return the previews with each leader that restarts after its followers, and with why."""
    found = list(pods)
    restarted = {each.name for each in found if each.action in (RESTART, RESIZE)}
    led: dict[str, list[EndpointSpec]] = {}
    for spec in new.endpoints:
        role = view.roles.get(spec.name)
        leader = role.leader if role is not None and spec.role is not None else None
        if leader in restarted and type_of(leader) == spec.pod and new.pod(spec.pod).count > 1:
            led.setdefault(leader, []).append(spec)
    for name, endpoints in led.items():
        pod_type, at = type_of(name), next(n for n, each in enumerate(found) if each.name == name)
        phases = new.updating_phases.get(pod_type, ())
        moves = view.deployed is not None and not any(map(keeps_its_order, phases))
        own = found.pop(at)
        peers = (n for n, p in enumerate(found) if type_of(p.name) == pod_type and _stays(p))
        place = max(peers) + 1 if moves else at
        found.insert(place, replace(own, reason=f"{own.reason}; {_why(endpoints, moves)}"))
    return found


def _stays(pod: InstancePreview) -> bool:
    return pod.action != DECOMMISSION


def _why(endpoints: list[EndpointSpec], moves: bool) -> str:
    why = f"it {leads(', '.join(each.name for each in endpoints))}"
    order = f"last, because {why}" if moves else f"{why}, but the plan's `steps` set the order"
    return f"{order}; it hands over first" if any(e.switchover for e in endpoints) else order
