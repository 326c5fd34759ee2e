"""Configurations of the service by id, with secrets hidden."""

import uuid
from collections.abc import Callable, Mapping
from typing import Annotated, Any

from fastapi import HTTPException, Response

from holdfast.api.answers import Unknown, as_json, documented, look_up, new_router, ok
from holdfast.api.context import Context, Current
from holdfast.api.dcos.service_spec import service_spec
from holdfast.api.routes.earlier_releases import configuration_id
from holdfast.api.server.parameters import in_path
from holdfast.core.view import View
from holdfast.service.encode import with_all_keys
from holdfast.service.model import ServiceSpec
from holdfast.service.redact import redacted

router = new_router("configurations")

CONFIGURATION = "7c1f5a3e-9b2d-4c6f-8a0b-1d2e3f405162"
ConfigurationId = Annotated[
    str, in_path("A configuration from `/v1/configurations`.", CONFIGURATION)
]


_SERVICE = {"name": "hello-world", "user": "nobody"}
_PODS = [{"type": "hello", "count": 3}]
_TARGET = ok(dict[str, Any], example={**_SERVICE, "pod-specs": _PODS})
_ALL_KEYS = ok(dict[str, Any], example={**_SERVICE, "pods": _PODS})
_IDS = ok(list[str], example=[CONFIGURATION])


def configurations(view: View) -> Mapping[str, ServiceSpec]:
    """Return every configuration that is stored completely."""
    return {**view.configs, view.target_id: view.service}


@router.get("/configurations/target", responses={200: _TARGET})
async def show_target(context: Current) -> Response:
    """Show the target configuration in the format of dcos-commons.

    Values of variables that look like secrets are hidden.
    """
    return await _shown(context, service_spec, context.view.service)


@router.get("/configurations/targetId", responses={200: _IDS})
async def show_target_id(context: Current) -> Response:
    """Show the id of the target configuration, as a list with one item."""
    return as_json([context.view.target_id])


@router.get("/configurations", responses={200: _IDS})
async def list_configurations(context: Current) -> Response:
    """List the ids of all known configurations."""
    return as_json(sorted(configurations(context.view)))


def configuration_by_id(context: Context, id: str) -> ServiceSpec:
    return look_up("configuration", configuration_id(id), configurations(context.view))


@router.get("/configurations/{id}", responses=documented(_TARGET, 400, 404))
async def show_configuration(context: Current, id: ConfigurationId) -> Response:
    """Show one configuration in the format of dcos-commons: the target or a former one."""
    try:
        return await _shown(context, service_spec, configuration_by_id(context, id))
    except Unknown as error:
        raise error if _is_uuid(id) else HTTPException(400, error.detail) from None


@router.get("/definitions/target", responses={200: _ALL_KEYS})
async def show_definition(context: Current) -> Response:
    """Show the target configuration with all keys, also those that dcos-commons does not
    have.
    """
    return await _shown(context, with_all_keys, context.view.service)


@router.get("/definitions/{id}", responses=documented(_ALL_KEYS, 404))
async def show_former_definition(context: Current, id: ConfigurationId) -> Response:
    """Show one configuration with all keys, also those that dcos-commons does not have."""
    return await _shown(context, with_all_keys, configuration_by_id(context, id))


async def _shown(
    context: Context, as_document: Callable[[ServiceSpec], Any], service: ServiceSpec
) -> Response:
    """A definition can have a megabyte of scripts, which takes a moment to mask."""
    return await context.computed(lambda: as_json(redacted(as_document(service))), context.comparer)


def _is_uuid(text: str) -> bool:
    try:
        uuid.UUID(text)
    except ValueError:
        return False
    return True
