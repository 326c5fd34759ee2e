"""Warns of a command that stops a leader without a switchover."""

import shlex
from collections.abc import Mapping

from holdfast.core.records.leading import leads
from holdfast.core.roles.status import RoleStatus
from holdfast.service.instance_names import type_of
from holdfast.service.model import ServiceSpec


def leader_warning(service: ServiceSpec, roles: Mapping[str, RoleStatus], name: str) -> str | None:
    """Return what is at stake if the instance stops as it is; None unless it leads others."""
    led = [e for e in service.endpoints if e.name in roles and roles[e.name].leader == name]
    if not led:
        return None
    pod = service.pod(type_of(name))
    if pod.count < 2 or not pod.keeps_data:
        return None
    endpoint = next((each for each in led if each.switchover), led[0])
    how = "the service's own tools"
    if endpoint.switchover:
        how = f"`{shlex.join(('holdfast', 'switchover', endpoint.name))}`"
    return (
        f"{name} {leads(endpoint.name)}. If its server stops without a switchover, writes that no"
        f" other instance has yet can be LOST. A leader hands over with {how}"
    )
