"""Builds the calls of the v1 scheduler API.

Pure functions. The connection adds `framework_id`, which it knows from SUBSCRIBED. Fields follow
mesos/v1/scheduler/scheduler.proto of Mesos 1.11.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from holdfast.mesos.messages import Json

FAILOVER_TIMEOUT_SECONDS = 14 * 24 * 3600.0
"""Seconds for which the master keeps the tasks of a disconnected scheduler."""

CAPABILITIES = (
    "MULTI_ROLE",
    "RESERVATION_REFINEMENT",
    "PARTITION_AWARE",
    "REGION_AWARE",
    "GPU_RESOURCES",
)
"""Capabilities of every service. Without GPU_RESOURCES agents with GPUs would offer it nothing,
not even its own volumes."""

SMALLEST_OFFERS = {"cpus": 0.01, "mem": 32.0}
"""An agent is offered if it has one of these amounts free, which is the default of Mesos. DC/OS
asks for both and a port, so a move or a change of a volume would wait for CPUs that it does not
need. A master without `versions.OFFER_FILTERS` ignores the field."""


def framework_info(
    name: str,
    *,
    roles: Sequence[str],
    user: str,
    principal: str | None = None,
    hostname: str | None = None,
    webui_url: str | None = None,
) -> Json:
    """Return the FrameworkInfo of a stateful framework.

    Tasks are checkpointed, so they survive an agent's restart, and are kept for two weeks while no
    scheduler is connected. Neither can change after the framework is registered.
    """
    amounts = [{"quantities": {kind: {"value": least}}} for kind, least in SMALLEST_OFFERS.items()]
    filters = {"min_allocatable_resources": {"quantities": amounts}}
    info: Json = {
        "name": name,
        "user": user,
        "roles": list(roles),
        "offer_filters": dict.fromkeys(roles, filters),
        "checkpoint": True,
        "failover_timeout": FAILOVER_TIMEOUT_SECONDS,
        "capabilities": [{"type": capability} for capability in CAPABILITIES],
    }
    optional = {"principal": principal, "hostname": hostname, "webui_url": webui_url}
    info.update({key: value for key, value in optional.items() if value is not None})
    return info


def subscribe(
    info: Mapping[str, Any], framework_id: str | None, suppressed_roles: Sequence[str] = ()
) -> Json:
    """SUBSCRIBE. With an id it takes over the framework; Mesos requires the id in both places."""
    framework: Json = dict(info)
    subscription: Json = {"framework_info": framework}
    call: Json = {"type": "SUBSCRIBE", "subscribe": subscription}
    if framework_id is not None:
        framework["id"] = {"value": framework_id}
        call["framework_id"] = {"value": framework_id}
    if suppressed_roles:
        subscription["suppressed_roles"] = list(suppressed_roles)
    return call


def update_framework(
    info: Mapping[str, Any], framework_id: str, suppressed_roles: Sequence[str] = ()
) -> Json:
    """UPDATE_FRAMEWORK: change roles and capabilities while tasks keep running.

    Roles not in `suppressed_roles` get offers from now on.
    """
    framework: Json = {**info, "id": {"value": framework_id}}
    return {
        "type": "UPDATE_FRAMEWORK",
        "update_framework": {
            "framework_info": framework,
            "suppressed_roles": list(suppressed_roles),
        },
    }


def accept(
    offer_ids: Sequence[str], operations: Sequence[Mapping[str, Any]], refuse_seconds: float
) -> Json:
    """ACCEPT offers of one agent. Operations apply in order, but not as one transaction."""
    return {
        "type": "ACCEPT",
        "accept": {
            "offer_ids": [{"value": offer_id} for offer_id in offer_ids],
            "operations": list(operations),
            "filters": {"refuse_seconds": refuse_seconds},
        },
    }


def decline(offer_ids: Sequence[str], refuse_seconds: float) -> Json:
    """DECLINE offers, and get no offers with their resources for `refuse_seconds`."""
    return {
        "type": "DECLINE",
        "decline": {
            "offer_ids": [{"value": offer_id} for offer_id in offer_ids],
            "filters": {"refuse_seconds": refuse_seconds},
        },
    }


def accept_inverse_offers(offer_ids: Sequence[str], refuse_seconds: float) -> Json:
    """ACCEPT_INVERSE_OFFERS: the agents can be taken down. Mesos asks again after
    `refuse_seconds`.
    """
    return _answer_inverse_offers("ACCEPT_INVERSE_OFFERS", offer_ids, refuse_seconds)


def decline_inverse_offers(offer_ids: Sequence[str], refuse_seconds: float) -> Json:
    """DECLINE_INVERSE_OFFERS: the agents are needed. Mesos asks again after `refuse_seconds`."""
    return _answer_inverse_offers("DECLINE_INVERSE_OFFERS", offer_ids, refuse_seconds)


def _answer_inverse_offers(kind: str, offer_ids: Sequence[str], refuse_seconds: float) -> Json:
    return {
        "type": kind,
        kind.lower(): {
            "inverse_offer_ids": [{"value": offer_id} for offer_id in offer_ids],
            "filters": {"refuse_seconds": refuse_seconds},
        },
    }


def revive(roles: Sequence[str] = ()) -> Json:
    """REVIVE: remove filters of declined offers and resume offers; for all roles if none is
    given.
    """
    return _for_roles("REVIVE", roles)


def suppress(roles: Sequence[str] = ()) -> Json:
    """SUPPRESS: stop offers until REVIVE; for all roles if none is given."""
    return _for_roles("SUPPRESS", roles)


def kill(task_id: str, agent_id: str | None) -> Json:
    """KILL a task. With the agent id the master can forward the call to an agent that it does not
    know.
    """
    body: Json = {"task_id": {"value": task_id}}
    if agent_id is not None:
        body["agent_id"] = {"value": agent_id}
    return {"type": "KILL", "kill": body}


def reconcile(tasks: Sequence[tuple[str, str | None]]) -> Json:
    """RECONCILE pairs of task id and agent id; without any, ask for the status of all tasks."""
    return {
        "type": "RECONCILE",
        "reconcile": {
            "tasks": [
                {"task_id": {"value": task_id}}
                | ({"agent_id": {"value": agent_id}} if agent_id is not None else {})
                for task_id, agent_id in tasks
            ]
        },
    }


def acknowledge(task_id: str, agent_id: str, uuid: str) -> Json:
    """ACKNOWLEDGE a task status; `uuid` exactly as in the status (base64 text)."""
    return {
        "type": "ACKNOWLEDGE",
        "acknowledge": {
            "task_id": {"value": task_id},
            "agent_id": {"value": agent_id},
            "uuid": uuid,
        },
    }


def acknowledge_operation(
    operation_id: str,
    uuid: str,
    agent_id: str | None = None,
    resource_provider_id: str | None = None,
) -> Json:
    """ACKNOWLEDGE_OPERATION_STATUS.

    `uuid` is the `uuid.value` of the status: the status has a message, the call plain bytes
    (scheduler.proto, AcknowledgeOperationStatus).
    """
    body: Json = {"operation_id": {"value": operation_id}, "uuid": uuid}
    if agent_id is not None:
        body["agent_id"] = {"value": agent_id}
    if resource_provider_id is not None:
        body["resource_provider_id"] = {"value": resource_provider_id}
    return {"type": "ACKNOWLEDGE_OPERATION_STATUS", "acknowledge_operation_status": body}


def message(agent_id: str, executor_id: str, data: str) -> Json:
    """MESSAGE to an executor; `data` is base64. It may be lost on its way."""
    return {
        "type": "MESSAGE",
        "message": {
            "agent_id": {"value": agent_id},
            "executor_id": {"value": executor_id},
            "data": data,
        },
    }


def teardown() -> Json:
    """TEARDOWN: kill all tasks and end the framework. Only for the last step of an uninstall."""
    return {"type": "TEARDOWN"}


def _for_roles(kind: str, roles: Sequence[str]) -> Json:
    return {"type": kind, kind.lower(): {"roles": list(roles)}} if roles else {"type": kind}
