"""Stores the records of pod instances, of what they left behind, and of destroy intents as JSON.

What each pod instance has is converted by hand: that is done at each status update, and for all
instances at the start.
"""

from collections.abc import Mapping
from sys import intern
from typing import Any
from urllib.parse import quote

from holdfast.codec import Codec
from holdfast.core.records import adoption, encryption
from holdfast.core.records.causes import (
    NO_MESSAGE,
    OF_MOVES,
    Cause,
    CauseCode,
    cause_from_json,
    cause_to_json,
)
from holdfast.core.records.encryption import ENCRYPTION
from holdfast.core.records.failures import FAILURE
from holdfast.core.records.packed_executor import packed, unpacked
from holdfast.core.records.pods import (
    Adopting,
    Certified,
    DestroyIntent,
    Mount,
    Origin,
    Pod,
    Port,
    Predecessor,
    Reservation,
    Retired,
    Seen,
    Stage,
    Task,
    Volume,
)
from holdfast.core.records.replicated import FEATURE
from holdfast.core.records.stamps import NO_STAMP, stamp_from_json, stamp_to_json
from holdfast.mesos.messages import TaskState
from holdfast.releases import REQUIRES
from holdfast.service.model import ANY_ROLE

Json = Mapping[str, Any]

INTENT = Codec(DestroyIntent)
_SEEN = Codec(Seen)
_PREDECESSOR = Codec(Predecessor)
_ORIGIN = Codec(Origin)

REQUIRES_MOVES: Json = {REQUIRES: ["moves"]}
LABELS_FEATURE = "reservation-labels"


def pod_path(name: str) -> str:
    return f"pods/{name}"


def retired_path(id_: str) -> str:
    return f"retired/{id_}"


def intent_path(volume_id: str) -> str:
    return f"intents/{quote(volume_id, safe='')}"


def _optional_cause(data: Json | None) -> Cause | None:
    return None if data is None else cause_from_json(data)


def _certified_to_json(certified: Certified) -> dict[str, Any]:
    return {"ends": certified.ends, "signer": certified.signer}


def _certified_from_json(data: Json) -> Certified:
    return Certified(data["ends"], data["signer"])


def _task_to_json(task: Task) -> dict[str, Any]:
    return {
        "name": task.name,
        "id": task.id,
        "config": task.config_id,
        "state": task.state.value,
        "ready": task.ready,
        "message": None if task.message == NO_MESSAGE else cause_to_json(task.message),
        "since": task.since,
        "launched": task.launched,
        "reached": task.reached,
        "run": task.run,
        "stopping": cause_to_json(task.stopping) if task.stopping else None,
        "failures": task.failures,
        "not_before": task.not_before,
        **({"ip": task.ip} if task.ip else {}),
        "paused": task.paused,
        **({"certified": _certified_to_json(task.certified)} if task.certified else {}),
        **({"proving": task.proving} if task.proving is not None else {}),
        **({"last_status": task.last_status} if task.last_status else {}),
        **({"failed": FAILURE.to_json(task.failed)} if task.failed else {}),
        **({"fenced": list(task.fenced)} if task.fenced else {}),
        **({"confirmed_stopped": True} if task.confirmed_stopped else {}),
        **({"mount": task.mount.value} if task.mount else {}),
    }


def _task_from_json(data: Json) -> Task:
    return Task(
        name=intern(data["name"]),
        id=data["id"],
        config_id=intern(data["config"]),
        state=TaskState(data["state"]),
        ready=data["ready"],
        message=_optional_cause(data["message"]) or NO_MESSAGE,
        since=data["since"],
        launched=data["launched"],
        reached=data["reached"] and intern(data["reached"]),
        run=data["run"],
        stopping=_optional_cause(data["stopping"]),
        failures=data["failures"],
        not_before=data["not_before"],
        ip=data.get("ip"),
        paused=data.get("paused", False),
        certified=_certified_from_json(data["certified"]) if data.get("certified") else None,
        proving=data.get("proving"),
        last_status=data.get("last_status", ""),
        failed=FAILURE.from_json(data["failed"]) if data.get("failed") else None,
        fenced=tuple(data.get("fenced", ())),
        confirmed_stopped=data.get("confirmed_stopped", False),
        mount=Mount(data["mount"]) if data.get("mount") else None,
    )


def reservation_to_json(reservation: Reservation) -> dict[str, Any]:
    """Return the reservation as JSON; `reservation_from_json` is its inverse."""
    return {
        "resource_id": reservation.resource_id,
        "agent_id": reservation.agent_id,
        "hostname": reservation.hostname,
        "ip": reservation.ip,
        "region": reservation.region,
        "zone": reservation.zone,
        "attributes": dict(reservation.attributes),
        "cpus": reservation.cpus,
        "memory_mb": reservation.memory_mb,
        "ports": [_port_to_json(port) for port in reservation.ports],
        "volumes": [_volume_to_json(volume) for volume in reservation.volumes],
        "confirmed": reservation.confirmed,
        "gpus": reservation.gpus,
        "pre_reserved_role": reservation.pre_reserved_role,
        "framework_id": reservation.framework_id,
        "used": reservation.used,
        "seen": _SEEN.to_json(reservation.seen) if reservation.seen else None,
        **({"new_key": True} if reservation.new_key else {}),
        **({"relabelling": True} if reservation.relabelling else {}),
    }


def _port_to_json(port: Port) -> dict[str, Any]:
    return {"task": port.task, "name": port.name, "number": port.number, "on_host": port.on_host}


def _port_from_json(data: Json) -> Port:
    return Port(data["task"], data["name"], data["number"], data["on_host"])


def _volume_to_json(volume: Volume) -> dict[str, Any]:
    disk = {"source": volume.source, "provider_id": volume.provider_id}
    return {
        "id": volume.id,
        "resource_id": volume.resource_id,
        "path": volume.path,
        "size_mb": volume.size_mb,
        **(disk if volume.source is not None else {}),
        **({"vanished": volume.vanished} if volume.vanished is not None else {}),
        **({"fault": list(volume.fault)} if volume.fault is not None else {}),
        **({"encryption": ENCRYPTION.to_json(volume.encryption)} if volume.encryption else {}),
        **({"new_key": True} if volume.new_key else {}),
        **({"stamp": stamp_to_json(volume.stamp)} if volume.stamp != NO_STAMP else {}),
    }


def _volume_from_json(data: Json) -> Volume:
    return Volume(
        id=data["id"],
        resource_id=data["resource_id"],
        path=data["path"],
        size_mb=data["size_mb"],
        source=data.get("source"),
        provider_id=data.get("provider_id"),
        vanished=data.get("vanished"),
        fault=(data["fault"][0], data["fault"][1]) if "fault" in data else None,
        encryption=ENCRYPTION.from_json(data["encryption"]) if "encryption" in data else None,
        new_key=data.get("new_key", False),
        stamp=stamp_from_json(data["stamp"]) if "stamp" in data else NO_STAMP,
    )


def reservation_from_json(data: Json) -> Reservation:
    """Raises KeyError, TypeError or ValueError when `data` is not a reservation."""
    return Reservation(
        resource_id=data["resource_id"],
        agent_id=data["agent_id"],
        hostname=data["hostname"],
        ip=data["ip"],
        region=data["region"],
        zone=data["zone"],
        attributes={name: tuple(values) for name, values in data["attributes"].items()},
        cpus=data["cpus"],
        memory_mb=data["memory_mb"],
        ports=tuple(map(_port_from_json, data["ports"])),
        volumes=tuple(map(_volume_from_json, data["volumes"])),
        confirmed=data["confirmed"],
        gpus=data.get("gpus", 0.0),
        pre_reserved_role=data.get("pre_reserved_role", ANY_ROLE),
        framework_id=data["framework_id"],
        used=data.get("used", True),
        seen=_SEEN.from_json(data["seen"]) if data.get("seen") else None,
        new_key=data.get("new_key", False),
        relabelling=data.get("relabelling", False),
    )


def _adopting_to_json(its: Adopting) -> dict[str, Any]:
    return {
        "name": its.name,
        "resources": list(its.resources),
        "servers": its.servers,
        "stage": its.stage.value,
        "since": its.since,
        "wanted": its.wanted,
        "tasks": [_task_to_json(task) for task in its.tasks],
        "owed": its.owed,
    }


def _adopting_from_json(data: Json) -> Adopting:
    return Adopting(
        data["name"],
        tuple(data["resources"]),
        data["servers"],
        Stage(data["stage"]),
        data["since"],
        data["wanted"],
        tuple(map(_task_from_json, data["tasks"])),
        data["owed"],
    )


def pod_to_json(pod: Pod) -> dict[str, Any]:
    """Return the record of a pod instance as JSON; `pod_from_json` is its inverse."""
    return {
        "type": pod.type,
        "index": pod.index,
        "reservation": reservation_to_json(pod.reservation) if pod.reservation else None,
        "tasks": [_task_to_json(task) for task in pod.tasks],
        "executor": None if pod.executor is None else unpacked(pod.executor),
        "deployed": pod.deployed,
        "hook": pod.hook,
        "replaced": _PREDECESSOR.to_json(pod.replaced) if pod.replaced else None,
        "spared": dict(pod.spared),
        "restart": cause_to_json(pod.restart) if pod.restart else None,
        "replace_at": pod.replace_at,
        **({"moved": _ORIGIN.to_json(pod.moved)} if pod.moved else {}),
        **({"replicated": list(pod.replicated)} if pod.replicated else {}),
        **({"adoption": _adopting_to_json(pod.adoption)} if pod.adoption else {}),
        **_requires(pod),
    }


def _requires(pod: Pod, reason: Cause = NO_MESSAGE) -> Json:
    """Return the features that a reader of the instance, or of what it left for `reason`, needs."""
    features = ["moves"] if reason.code in OF_MOVES or _knows_moves(pod) else []
    if pod.replicated or any(t.message.code is CauseCode.FAILED_OVER for t in pod.tasks):
        features.append(FEATURE)
    if pod.reservation is not None and pod.reservation.is_encrypted:
        features.append(encryption.FEATURE)
    if pod.reservation is not None and pod.reservation.may_have_new_key:
        features.append(LABELS_FEATURE)
    if pod.adoption is not None:
        features.append(adoption.FEATURE)
    return {REQUIRES: features} if features else {}


def _knows_moves(pod: Pod) -> bool:
    """Return whether the record has something of a move, which earlier releases cannot read."""
    return pod.moved is not None or any(
        t.stopping.code in OF_MOVES for t in pod.tasks if t.stopping
    )


def pod_from_json(data: Json) -> Pod:
    """Raises KeyError, TypeError or ValueError when `data` is not a pod record."""
    return Pod(
        type=data["type"],
        index=data["index"],
        reservation=reservation_from_json(data["reservation"]) if data["reservation"] else None,
        tasks=tuple(_task_from_json(task) for task in data["tasks"]),
        executor=packed(data["executor"]),
        deployed=data["deployed"],
        hook=data["hook"],
        replaced=_PREDECESSOR.from_json(data["replaced"]) if data.get("replaced") else None,
        spared=data["spared"],
        restart=_optional_cause(data["restart"]),
        replace_at=data["replace_at"],
        moved=_ORIGIN.from_json(data["moved"]) if "moved" in data else None,
        replicated=tuple(data.get("replicated", ())),
        adoption=_adopting_from_json(data["adoption"]) if "adoption" in data else None,
    )


def retired_to_json(retired: Retired) -> dict[str, Any]:
    """Return the record of what was left behind; `retired_from_json` is its inverse."""
    return {
        "id": retired.id,
        "former": pod_to_json(retired.former),
        "reason": cause_to_json(retired.reason),
        "at": retired.at,
        **_requires(retired.former, retired.reason),
    }


def retired_from_json(data: Json) -> Retired:
    """Raises KeyError, TypeError or ValueError when `data` is not such a record."""
    return Retired(
        id=data["id"],
        former=pod_from_json(data["former"]),
        reason=cause_from_json(data["reason"]),
        at=data["at"],
    )
