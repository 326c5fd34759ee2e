"""Converts the records of pod instances, retired reservations and destroy intents to and from JSON.

The JSON is stored in ZooKeeper, so no key may change. A retired reservation is one that its
instance has left. A destroy intent is the stored permission to destroy a volume.

The parts that every instance has are converted by hand instead of by a generic `Codec`, for speed:
the scheduler encodes an instance at each status update, and decodes all instances when it starts.

Many keys are written only if they have a value, and are read with a default, because records of
earlier releases lack them. A record that an earlier release would misread lists the features that
it needs under the key `REQUIRES`. A release that lacks such a feature refuses to open the records.

Some keys differ from their fields: "reached" stores `goal_reached_under`, for example. The classes
in `pods.py`, `task_records.py` and `reservations.py` explain each field.

Each `..._from_json` raises KeyError, TypeError or ValueError if the record is damaged.
"""

from collections.abc import Mapping
from sys import intern
from typing import Any
from urllib.parse import quote

from holdfast.codec import Codec
from holdfast.core.records import adoption, encryption
from holdfast.core.records.causes import (
    MOVE_CODES,
    NO_MESSAGE,
    Cause,
    CauseCode,
    cause_from_json,
    cause_to_json,
)
from holdfast.core.records.encryption import ENCRYPTION_CODEC
from holdfast.core.records.failures import FAILURE_CODEC
from holdfast.core.records.packed_executor import pack_executor, unpack_executor
from holdfast.core.records.pods import (
    AdoptionStage,
    DestroyIntent,
    InstanceAdoption,
    MoveOrigin,
    Pod,
    Predecessor,
    Retired,
)
from holdfast.core.records.replicated import REPLICATED_FEATURE
from holdfast.core.records.reservations import ExistingResources, Port, Reservation, Volume
from holdfast.core.records.stamps import NO_STAMP, stamp_from_json, stamp_to_json
from holdfast.core.records.task_records import MountState, Task, TaskCertificates
from holdfast.mesos.messages import TaskState
from holdfast.releases import REQUIRES
from holdfast.service.model import ANY_ROLE

Json = Mapping[str, Any]

INTENT_CODEC = Codec(DestroyIntent)
"""Converts a `DestroyIntent` to JSON and back."""

# Few instances have these parts, so the generic codec is fast enough for them.
_AMOUNTS_CODEC = Codec(ExistingResources)
_PREDECESSOR_CODEC = Codec(Predecessor)
_ORIGIN_CODEC = Codec(MoveOrigin)

MOVES_FEATURE = "moves"
"""The feature of records that mention a move of an instance to another agent."""

LABELS_FEATURE = "reservation-labels"
"""The feature of records whose reservation may have a new label key. Release 0.17.0 changed the key
of the Mesos label with a reservation's id, so earlier releases would not find the reservation."""


# -- paths in ZooKeeper ---------------------------------------------------------------------------


def pod_path(name: str) -> str:
    return f"pods/{name}"


def retired_path(retired_id: str) -> str:
    return f"retired/{retired_id}"


def intent_path(volume_id: str) -> str:
    return f"intents/{quote(volume_id, safe='')}"


# -- tasks ----------------------------------------------------------------------------------------


def _optional_cause_from_json(data: Json | None) -> Cause | None:
    return None if data is None else cause_from_json(data)


def _certified_to_json(certified: TaskCertificates) -> dict[str, Any]:
    """Return the JSON of the expiry and the signer of a task's TLS certificates."""
    return {"ends": certified.ends, "signer": certified.signer}


def _certified_from_json(data: Json) -> TaskCertificates:
    return TaskCertificates(data["ends"], data["signer"])


def _task_to_json(task: Task) -> dict[str, Any]:
    data: dict[str, Any] = {
        "name": task.name,
        "id": task.id,
        "config": task.config_id,
        "state": task.state.value,
        "ready": task.ready,
        "message": None if task.message == NO_MESSAGE else cause_to_json(task.message),
        "since": task.since,
        "launched": task.launched_at,
        "reached": task.goal_reached_under,
        "run": task.plan_run,
        "stopping": cause_to_json(task.stop_cause) if task.stop_cause else None,
        "failures": task.failure_count,
        "not_before": task.backoff_ends_at,
    }
    if task.ip:
        data["ip"] = task.ip
    data["paused"] = task.paused
    if task.certificates:
        data["certified"] = _certified_to_json(task.certificates)
    if task.min_ready_since is not None:
        data["proving"] = task.min_ready_since
    if task.last_status:
        data["last_status"] = task.last_status
    if task.last_failure:
        data["failed"] = FAILURE_CODEC.to_json(task.last_failure)
    if task.fenced:
        data["fenced"] = list(task.fenced)
    if task.confirmed_stopped:
        data["confirmed_stopped"] = True
    if task.mount_state:
        data["mount"] = task.mount_state.value
    return data


def _task_from_json(data: Json) -> Task:
    # Thousands of tasks have the same name and config id. `intern` lets them share one string.
    return Task(
        name=intern(data["name"]),
        id=data["id"],
        config_id=intern(data["config"]),
        state=TaskState(data["state"]),
        ready=data["ready"],
        message=_optional_cause_from_json(data["message"]) or NO_MESSAGE,
        since=data["since"],
        launched_at=data["launched"],
        goal_reached_under=data["reached"] and intern(data["reached"]),
        plan_run=data["run"],
        stop_cause=_optional_cause_from_json(data["stopping"]),
        failure_count=data["failures"],
        backoff_ends_at=data["not_before"],
        ip=data.get("ip"),
        paused=data.get("paused", False),
        certificates=_certified_from_json(data["certified"]) if data.get("certified") else None,
        min_ready_since=data.get("proving"),
        last_status=data.get("last_status", ""),
        last_failure=FAILURE_CODEC.from_json(data["failed"]) if data.get("failed") else None,
        fenced=tuple(data.get("fenced", ())),
        confirmed_stopped=data.get("confirmed_stopped", False),
        mount_state=MountState(data["mount"]) if data.get("mount") else None,
    )


# -- reservations ---------------------------------------------------------------------------------


def _port_to_json(port: Port) -> dict[str, Any]:
    return {"task": port.task, "name": port.name, "number": port.number, "on_host": port.on_host}


def _port_from_json(data: Json) -> Port:
    return Port(data["task"], data["name"], data["number"], data["on_host"])


def _volume_to_json(volume: Volume) -> dict[str, Any]:
    data: dict[str, Any] = {
        "id": volume.id,
        "resource_id": volume.resource_id,
        "path": volume.path,
        "size_mb": volume.size_mb,
    }
    if volume.source is not None:
        data["source"] = volume.source
        data["provider_id"] = volume.provider_id
    if volume.vanished is not None:
        data["vanished"] = volume.vanished
    if volume.fault is not None:
        data["fault"] = list(volume.fault)
    if volume.encryption:
        data["encryption"] = ENCRYPTION_CODEC.to_json(volume.encryption)
    if volume.new_key:
        data["new_key"] = True
    if volume.stamp != NO_STAMP:
        data["stamp"] = stamp_to_json(volume.stamp)
    return data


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
        encryption=ENCRYPTION_CODEC.from_json(data["encryption"]) if "encryption" in data else None,
        new_key=data.get("new_key", False),
        stamp=stamp_from_json(data["stamp"]) if "stamp" in data else NO_STAMP,
    )


def reservation_to_json(reservation: Reservation) -> dict[str, Any]:
    """Return the JSON of a reservation with its ports and volumes."""
    data: dict[str, Any] = {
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
        "seen": _AMOUNTS_CODEC.to_json(reservation.seen) if reservation.seen else None,
    }
    if reservation.new_key:
        data["new_key"] = True
    if reservation.relabelling:
        data["relabelling"] = True
    return data


def reservation_from_json(data: Json) -> Reservation:
    """Read the JSON that `reservation_to_json` writes."""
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
        used=data.get("used", True),  # in doubt, the volumes may hold data
        seen=_AMOUNTS_CODEC.from_json(data["seen"]) if data.get("seen") else None,
        new_key=data.get("new_key", False),
        relabelling=data.get("relabelling", False),
    )


# -- instances ------------------------------------------------------------------------------------


def _instance_adoption_to_json(state: InstanceAdoption) -> dict[str, Any]:
    """Return the JSON of an instance's state while it is taken over from an old scheduler."""
    return {
        "name": state.name,
        "resources": list(state.resources),
        "servers": state.servers,
        "stage": state.stage.value,
        "since": state.since,
        "wanted": state.wanted,
        "tasks": [_task_to_json(task) for task in state.tasks],
        "owed": state.owed,
    }


def _instance_adoption_from_json(data: Json) -> InstanceAdoption:
    return InstanceAdoption(
        name=data["name"],
        resources=tuple(data["resources"]),
        servers=data["servers"],
        stage=AdoptionStage(data["stage"]),
        since=data["since"],
        wanted=data["wanted"],
        tasks=tuple(map(_task_from_json, data["tasks"])),
        owed=data["owed"],
    )


def pod_to_json(pod: Pod) -> dict[str, Any]:
    """Return the JSON of a pod instance with its reservation and its tasks."""
    data: dict[str, Any] = {
        "type": pod.type,
        "index": pod.index,
        "reservation": reservation_to_json(pod.reservation) if pod.reservation else None,
        "tasks": [_task_to_json(task) for task in pod.tasks],
        "executor": None if pod.executor is None else unpack_executor(pod.executor),
        "deployed": pod.deployed_config_id,
        "hook": pod.pending_hook,
        "replaced": _PREDECESSOR_CODEC.to_json(pod.predecessor) if pod.predecessor else None,
        "spared": dict(pod.tasks_counted_as_done),
        "restart": cause_to_json(pod.pending_restart) if pod.pending_restart else None,
        "replace_at": pod.replace_at,
    }
    if pod.address_before_move:
        data["moved"] = _ORIGIN_CODEC.to_json(pod.address_before_move)
    if pod.replicated_volume_ids:
        data["replicated"] = list(pod.replicated_volume_ids)
    if pod.adoption:
        data["adoption"] = _instance_adoption_to_json(pod.adoption)
    if features := _required_features(pod):
        data[REQUIRES] = features
    return data


def pod_from_json(data: Json) -> Pod:
    """Read the JSON that `pod_to_json` writes."""
    return Pod(
        type=data["type"],
        index=data["index"],
        reservation=reservation_from_json(data["reservation"]) if data["reservation"] else None,
        tasks=tuple(_task_from_json(task) for task in data["tasks"]),
        executor=pack_executor(data["executor"]),
        deployed_config_id=data["deployed"],
        pending_hook=data["hook"],
        predecessor=_PREDECESSOR_CODEC.from_json(data["replaced"])
        if data.get("replaced")
        else None,
        tasks_counted_as_done=data["spared"],
        pending_restart=_optional_cause_from_json(data["restart"]),
        replace_at=data["replace_at"],
        address_before_move=_ORIGIN_CODEC.from_json(data["moved"]) if "moved" in data else None,
        replicated_volume_ids=tuple(data.get("replicated", ())),
        adoption=_instance_adoption_from_json(data["adoption"]) if "adoption" in data else None,
    )


def retired_to_json(retired: Retired) -> dict[str, Any]:
    """Return the JSON of a retired reservation, which contains its instance's previous record."""
    data: dict[str, Any] = {
        "id": retired.id,
        "former": pod_to_json(retired.former_record),
        "reason": cause_to_json(retired.reason),
        "at": retired.at,
    }
    if features := _required_features(retired.former_record, retired.reason):
        data[REQUIRES] = features
    return data


def retired_from_json(data: Json) -> Retired:
    """Read the JSON that `retired_to_json` writes."""
    return Retired(
        id=data["id"],
        former_record=pod_from_json(data["former"]),
        reason=cause_from_json(data["reason"]),
        at=data["at"],
    )


def _required_features(pod: Pod, retired_for: Cause = NO_MESSAGE) -> list[str]:
    """Return the features that a release must know to read the instance's record.

    `retired_for` is the reason for the retirement, if the record is part of a retired reservation.
    """
    features = []
    if retired_for.code in MOVE_CODES or _mentions_move(pod):
        features.append(MOVES_FEATURE)
    # Only an instance with replicated volumes, which are images in Ceph, can have failed over.
    if pod.replicated_volume_ids or any(
        task.message.code is CauseCode.FAILED_OVER for task in pod.tasks
    ):
        features.append(REPLICATED_FEATURE)
    if pod.reservation is not None and pod.reservation.is_encrypted:
        features.append(encryption.ENCRYPTION_FEATURE)
    if pod.reservation is not None and pod.reservation.may_have_new_key:
        features.append(LABELS_FEATURE)
    if pod.adoption is not None:
        features.append(adoption.ADOPTION_FEATURE)
    return features


def _mentions_move(pod: Pod) -> bool:
    """Return whether the record has a field or a cause code that only moves write."""
    if pod.address_before_move is not None:
        return True
    return any(task.stop_cause.code in MOVE_CODES for task in pod.tasks if task.stop_cause)
