"""Builds the warning for an operator who is about to stop the leader of a service.

The *leader* is the pod instance that accepts the service's writes, for example the primary of a
database. An endpoint with a `role` in svc.yml points at it. If the leader just stops, another
instance takes over, and the writes that were not replicated yet can be lost. A *switchover* avoids
that loss: it hands the lead to another instance first. The API's routes for pod instances show the
warning.
"""

import shlex
from collections.abc import Mapping

from holdfast.core.records.leading import leadership_phrase
from holdfast.core.roles.status import RoleStatus
from holdfast.service.instance_names import type_of
from holdfast.service.model import ServiceSpec


def leader_warning(
    service: ServiceSpec, roles: Mapping[str, RoleStatus], instance: str
) -> str | None:
    """Return the warning against stopping the instance. `roles` is by the name of the endpoint.

    Return None if the instance leads no endpoint. Also return None if its pod type has no data, or
    no second instance that could take over.
    """
    led_endpoints = [
        endpoint
        for endpoint in service.endpoints
        if endpoint.name in roles and roles[endpoint.name].leader == instance
    ]
    if not led_endpoints:
        return None
    pod_spec = service.pod(type_of(instance))
    if pod_spec.count < 2 or not pod_spec.keeps_data:
        return None

    # Prefer an endpoint for which svc.yml defines a switchover, so that the warning has a command.
    with_switchover = [endpoint for endpoint in led_endpoints if endpoint.switchover]
    if with_switchover:
        endpoint_name = with_switchover[0].name
        tool = f"`{shlex.join(('holdfast', 'switchover', endpoint_name))}`"
    else:
        endpoint_name = led_endpoints[0].name
        tool = "the service's own tools"
    return (
        f"{instance} {leadership_phrase(endpoint_name)}. If its server stops without a"
        " switchover, writes that"
        f" no other instance has yet can be LOST. A leader hands over with {tool}"
    )
