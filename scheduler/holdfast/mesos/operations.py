"""Builds the operations of an ACCEPT call, and their resources.

Pure functions. Resources have the reservation-refinement format: RESERVE adds a last entry to
`reservations`, UNRESERVE removes it.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from holdfast.mesos.messages import Json


def as_labels(pairs: Mapping[str, str]) -> Json:
    """mesos.v1.Labels."""
    return {"labels": [{"key": key, "value": value} for key, value in pairs.items()]}


def scalar(name: str, amount: float) -> Json:
    """Return an unreserved amount of cpus, gpus, mem (MB) or disk (MB)."""
    return {"name": name, "type": "SCALAR", "scalar": {"value": amount}}


def port_ranges(ranges: Sequence[tuple[int, int]]) -> Json:
    """Return unreserved ports as inclusive ranges."""
    return {
        "name": "ports",
        "type": "RANGES",
        "ranges": {"range": [{"begin": begin, "end": end} for begin, end in ranges]},
    }


def ports(numbers: Iterable[int]) -> Json:
    """Unreserved ports, by their numbers."""
    ranges: list[tuple[int, int]] = []
    for number in sorted(numbers):
        if ranges and ranges[-1][1] == number - 1:
            ranges[-1] = (ranges[-1][0], number)
        else:
            ranges.append((number, number))
    return port_ranges(ranges)


def disk(
    amount: float, source: Mapping[str, Any] | None = None, provider_id: str | None = None
) -> Json:
    """Return an unreserved amount of disk (MB), of the root disk or the disk `source`."""
    result = scalar("disk", amount)
    if source is not None:
        result["disk"] = {"source": dict(source)}
    if provider_id is not None:
        result["provider_id"] = {"value": provider_id}
    return result


def reserved(
    resource: Mapping[str, Any], *, role: str, principal: str | None, labels: Mapping[str, str]
) -> Json:
    """Return the resource with another dynamic reservation."""
    pushed = reservation(role=role, principal=principal, labels=labels)
    return {**resource, "reservations": [*resource.get("reservations", ()), pushed]}


def reservation(*, role: str, principal: str | None, labels: Mapping[str, str]) -> Json:
    """Return a dynamic reservation for `reservations` of a resource.

    The principal must be the framework's. Mesos merges resources only if all their labels are
    equal.
    """
    result: Json = {
        "type": "DYNAMIC",
        "role": role,
        "labels": as_labels(labels),
    }
    if principal is not None:
        result["principal"] = principal
    return result


def relabel(agent_id: str, resources: Iterable[Mapping[str, Any]], new: Json) -> Json:
    """Return the operator call that replaces the last reservation of the resources with `new`.

    Its principal becomes the creator of their volumes, who may destroy them. They must all have
    the same reservation. Raises ValueError for another role: Mesos would accept
    that, and the agent would delete the data of the volumes, whose paths contain the role.
    """
    source = [plain(each) for each in resources]
    roles = {each["reservations"][-1]["role"] for each in source}
    if roles != {new["role"]}:
        raise ValueError(f"relabelling from {sorted(roles)} to {new['role']} would delete data")
    target = [{**each, "reservations": [*each["reservations"][:-1], new]} for each in source]
    for each in target:
        if "principal" in new and "persistence" in (disk := each.get("disk", {})):
            creator = {**disk["persistence"], "principal": new["principal"]}
            each["disk"] = {**disk, "persistence": creator}
    return operator_call("RESERVE_RESOURCES", agent_id, target, source=source)


def operator_call(
    kind: str, agent_id: str, resources: Iterable[Mapping[str, Any]], **more: object
) -> Json:
    """Return RESERVE_RESOURCES or UNRESERVE_RESOURCES of the operator API."""
    body = {"agent_id": {"value": agent_id}, **more, "resources": [plain(r) for r in resources]}
    return {"type": kind, kind.lower(): body}


def plain(resource: Mapping[str, Any]) -> Json:
    """Return the resource without what only an offer or an older format adds."""
    left_out = ("allocation_info", "role", "reservation")
    return {key: value for key, value in resource.items() if key not in left_out}


def volume(
    disk: Mapping[str, Any], *, persistence_id: str, container_path: str, principal: str | None
) -> Json:
    """Return the persistent volume for CREATE on a reserved disk; `container_path` is relative."""
    persistence: Json = {"id": persistence_id}
    if principal is not None:
        persistence["principal"] = principal
    return {
        **disk,
        "disk": {
            **disk.get("disk", {}),
            "persistence": persistence,
            "volume": {"container_path": container_path, "mode": "RW"},
        },
    }


def portion(resource: Mapping[str, Any], amount: float) -> Json:
    """Part of a reserved scalar; amounts have three decimals in Mesos."""
    return {**resource, "scalar": {"value": round(amount, 3)}}


def port_portion(resource: Mapping[str, Any], numbers: Iterable[int]) -> Json:
    """Some of the reserved ports."""
    return {**resource, "ranges": ports(numbers)["ranges"]}


def without_volume(disk: Mapping[str, Any]) -> Json:
    """The reserved disk that remains when its volume is destroyed."""
    left = {key: value for key, value in disk.items() if key != "disk"}
    source = disk.get("disk", {}).get("source")
    return {**left, "disk": {"source": source}} if source is not None else left


def accepting(
    *,
    destroy: Iterable[Json] = (),
    unreserve: Iterable[Json] = (),
    reserve: Iterable[Json] = (),
    create: Iterable[Json] = (),
    infos: Sequence[Json] = (),
) -> list[Json]:
    """DESTROY, UNRESERVE, RESERVE and CREATE these, and LAUNCH the tasks of `infos`, in this order.

    An operation is for the resources of one resource provider only.
    """
    result = []
    for kind, what, resources in (
        ("DESTROY", "volumes", destroy),
        ("UNRESERVE", "resources", unreserve),
        ("RESERVE", "resources", reserve),
        ("CREATE", "volumes", create),
    ):
        if not resources:
            continue
        by_provider: dict[str, list[Json]] = {}
        for resource in resources:
            provider = resource["provider_id"].get("value", "") if "provider_id" in resource else ""
            by_provider.setdefault(provider, []).append(resource)
        result += [_operation(kind, {what: each}, None) for each in by_provider.values()]
    if infos:
        result.append(launch(infos))
    return result


def reserve(resources: Sequence[Mapping[str, Any]], operation_id: str | None = None) -> Json:
    """RESERVE resources, which already contain the new reservation."""
    return _operation("RESERVE", {"resources": list(resources)}, operation_id)


def unreserve(resources: Sequence[Mapping[str, Any]], operation_id: str | None = None) -> Json:
    """UNRESERVE resources, exactly as offered. The volume on a disk must be destroyed first."""
    return _operation("UNRESERVE", {"resources": list(resources)}, operation_id)


def create(volumes: Sequence[Mapping[str, Any]], operation_id: str | None = None) -> Json:
    """CREATE persistent volumes on reserved disks."""
    return _operation("CREATE", {"volumes": list(volumes)}, operation_id)


def destroy(volumes: Sequence[Mapping[str, Any]], operation_id: str | None = None) -> Json:
    """DESTROY volumes, exactly as offered. Deletes their data but keeps the reservation."""
    return _operation("DESTROY", {"volumes": list(volumes)}, operation_id)


def shrink_volume(volume: Mapping[str, Any], megabytes: float) -> Json:
    """SHRINK_VOLUME: take so much from a volume that nothing uses, exactly as it is offered. Mesos
    does not look at what is in it. The disk stays reserved."""
    body = {"volume": dict(volume), "subtract": {"value": megabytes}}
    return _operation("SHRINK_VOLUME", body, None)


def grow_volume(volume: Mapping[str, Any], addition: Mapping[str, Any]) -> Json:
    """GROW_VOLUME: add a disk with the same reservation to a volume that nothing uses, both exactly
    as they are then. It must not be in one call with what uses the volume."""
    return _operation("GROW_VOLUME", {"volume": dict(volume), "addition": dict(addition)}, None)


def launch(task_infos: Sequence[Mapping[str, Any]]) -> Json:
    """LAUNCH tasks. It must not have an operation id: the master would answer TASK_ERROR."""
    return _operation("LAUNCH", {"task_infos": list(task_infos)}, None)


def _operation(kind: str, body: Json, operation_id: str | None) -> Json:
    operation: Json = {"type": kind, kind.lower(): body}
    if operation_id is not None:
        operation["id"] = {"value": operation_id}
    return operation
