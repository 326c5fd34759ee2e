"""Configurations of the service by id, with secrets hidden."""

import uuid
from collections.abc import Mapping
from typing import Any

from fastapi import APIRouter, HTTPException, Response

from holdfast.api.answers import (
    BAD_REQUEST,
    NOT_FOUND,
    Responses,
    as_json,
    as_text,
    need,
    ok,
    ok_text,
)
from holdfast.api.earlier_releases import configuration_id
from holdfast.api.names import Unknown
from holdfast.api.parameters import (
    CONFIGURATION,
    ConfigurationId,
    PodType,
    SpecTaskName,
    TemplateName,
)
from holdfast.api.service_spec import service_spec
from holdfast.api.source import ServiceSource
from holdfast.core.view import View
from holdfast.service.encode import with_all_keys
from holdfast.service.model import ServiceSpec
from holdfast.service.redact import redacted

_EXAMPLE = {"name": "hello-world", "user": "nobody", "pod-specs": [{"type": "hello", "count": 3}]}
_DEFINITION = {"name": "hello-world", "user": "nobody", "pods": [{"type": "hello", "count": 3}]}


def configurations(view: View) -> Mapping[str, ServiceSpec]:
    """Return every configuration that is stored completely."""
    return {**view.configs, view.target_id: view.service}


def add_configurations(router: APIRouter, source: ServiceSource) -> None:
    target = ok(dict[str, Any], example=_EXAMPLE)

    @router.get("/configurations/target", tags=["configurations"], responses={200: target})
    async def show_target() -> Response:
        """Show the target configuration in the format of dcos-commons.

        Values of variables that look like secrets are hidden.
        """
        return as_json(redacted(service_spec(source.view.service)))

    ids = ok(list[str], example=[CONFIGURATION])

    @router.get("/configurations/targetId", tags=["configurations"], responses={200: ids})
    async def show_target_id() -> Response:
        """Show the id of the target configuration, as a list with one item."""
        return as_json([source.view.target_id])

    @router.get("/configurations", tags=["configurations"], responses={200: ids})
    async def list_configurations() -> Response:
        """List the ids of all known configurations."""
        return as_json(sorted(configurations(source.view)))

    def known_as(id: str) -> ServiceSpec:
        known, id = configurations(source.view), configuration_id(id)
        need("configuration", id, known.keys())
        return known[id]

    one: Responses = {200: target, 400: BAD_REQUEST, 404: NOT_FOUND}

    @router.get("/configurations/{id}", tags=["configurations"], responses=one)
    async def show_configuration(id: ConfigurationId) -> Response:
        """Show one configuration in the format of dcos-commons: the target or a former one."""
        try:
            return as_json(redacted(service_spec(known_as(id))))
        except Unknown as error:
            raise error if _is_uuid(id) else HTTPException(400, error.detail) from None

    full = ok(dict[str, Any], example=_DEFINITION)

    @router.get("/definitions/target", tags=["configurations"], responses={200: full})
    async def show_definition() -> Response:
        """Show the target configuration with all keys, also those that dcos-commons does not
        have.
        """
        return as_json(redacted(with_all_keys(source.view.service)))

    one_in_full: Responses = {200: full, 404: NOT_FOUND}

    @router.get("/definitions/{id}", tags=["configurations"], responses=one_in_full)
    async def show_former_definition(id: ConfigurationId) -> Response:
        """Show one configuration with all keys, also those that dcos-commons does not have."""
        return as_json(redacted(with_all_keys(known_as(id))))


def _is_uuid(text: str) -> bool:
    try:
        uuid.UUID(text)
    except ValueError:
        return False
    return True


def add_templates(router: APIRouter, source: ServiceSource) -> None:
    found: Responses = {200: ok_text("The template", "port={{PORT_API}}"), 404: NOT_FOUND}

    @router.get(
        "/artifacts/template/{configuration}/{pod}/{task}/{name}",
        tags=["artifacts"],
        responses=found,
    )
    async def get_template(
        configuration: ConfigurationId, pod: PodType, task: SpecTaskName, name: TemplateName
    ) -> Response:
        """Return the template of a task's configuration file, without variables filled in."""
        known, configuration = configurations(source.view), configuration_id(configuration)
        need("configuration", configuration, known.keys())
        pods = {spec.type: spec for spec in known[configuration].pods}
        need("pod", pod, pods.keys())
        tasks = {spec.name: spec for spec in pods[pod].tasks}
        need(f"task of {pod}", task, tasks.keys())
        files = {spec.name: spec for spec in tasks[task].configs}
        need(f"configuration file of {task}", name, files.keys())
        return as_text(files[name].content)
