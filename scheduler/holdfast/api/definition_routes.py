"""Routes that update the service, or show what an update would do."""

from collections.abc import Callable, Iterable
from typing import Annotated

from fastapi import APIRouter, Query, Request, Response

from holdfast.api import shapes
from holdfast.api.answers import (
    BAD_REQUEST,
    REFUSED,
    TOO_LARGE,
    UNANSWERED,
    Responses,
    as_json,
    ok,
    said,
)
from holdfast.api.definition_bodies import SERVICE_BODY, Definitions, Unusable
from holdfast.api.source import ServiceSource, answered, caller
from holdfast.core import events as ev
from holdfast.core.updates.existing import launched_as
from holdfast.core.updates.update import as_ordered, order_refused
from holdfast.core.view import View
from holdfast.service.model import ServiceSpec
from holdfast.service.problems import Problem
from holdfast.service.redact import shown_pairs
from holdfast.service.update_preview import InstancePreview, preview_update, refused_update
from holdfast.service.update_warnings import update_warnings

Former = Annotated[
    str | None,
    Query(
        description="The id of the configuration to replace. The update is refused if there is"
        " a newer one."
    ),
]


Compared = tuple[View | None, str, Problem | None]
"""The service to compare a definition with (None if it is new), the path of its API, and why it
cannot be added (None if it can).
"""


def add_check(
    router: APIRouter, definitions: Definitions, compare: Callable[[ServiceSpec], Compared]
) -> None:
    """Add the route of `holdfast plan preview`; `compare` finds the service to compare with."""
    shown: Responses = {200: ok(shapes.CheckBody), 400: BAD_REQUEST, 413: TOO_LARGE}

    @router.post(
        "/configurations/check",
        tags=["configurations"],
        responses=shown,
        openapi_extra=SERVICE_BODY,
    )
    async def check_definition(request: Request) -> Response:
        """Show what an update to the definition in the body would do. Changes nothing."""
        try:
            _, spec = await definitions.given(request, None)
        except Unusable as error:
            return as_json(_check_body(error.problems))
        view, at, cannot = compare(spec)
        if cannot is not None:
            return as_json(_check_body([cannot]))
        if view is None:
            return as_json(_check_body((), pods=preview_update({}, spec)))
        spec = as_ordered(view, spec)
        refused = order_refused(view, spec, view.policy)
        if refused:
            paths = [problem.path for problem in refused]
            body = _check_body(refused, pods=refused_update(view.service, paths))
        else:
            on_data = update_warnings(view.service, spec, view.deployed is not None)
            body = _check_body((), on_data, preview_update(launched_as(view), spec))
        return as_json({**body, "former": view.target_id, "at": at})

    example = {"FRAMEWORK_ZOOKEEPER": "zk1.example:2181", "NODE_COUNT": "3", "TOKEN": None}
    variables = ok(dict[str, str | None], example=example)

    @router.get("/configurations/variables", tags=["configurations"], responses={200: variables})
    async def show_variables() -> Response:
        """Show the variables of the scheduler that are filled in when a definition is read.

        For a service of a scheduler with `--multi` also those that it was added or last updated
        with: null if the value is secret.
        """
        settings = definitions.settings("")
        shown = shown_pairs(settings)
        kept = {name: value if shown[name] == value else None for name, value in settings.items()}
        return as_json({**kept, **definitions.variables()})


def _check_body(
    problems: Iterable[Problem],
    on_data: Iterable[Problem] = (),
    pods: Iterable[InstancePreview] = (),
) -> shapes.CheckBody:
    told = [_problem(problem) for problem in problems]
    return {
        "accepted": not told,
        "problems": told,
        "on_data": [_problem(problem) for problem in on_data],
        "pods": [{"name": p.name, "action": p.action, "reason": p.reason} for p in pods],
        "former": "",
        "at": "",
    }


def _problem(problem: Problem) -> shapes.ProblemBody:
    return {"line": problem.line, "path": problem.path, "message": problem.message}


def add_definition(
    router: APIRouter, source: ServiceSource, definitions: Definitions, answer_seconds: float
) -> None:
    """Add the route of `holdfast update start`."""
    add_check(router, definitions, lambda _spec: (source.view, "", None))
    updated: Responses = {
        200: said("Stored; the deploy plan carries it out", "db is being updated: node.count"),
        400: BAD_REQUEST,
        409: REFUSED,
        413: TOO_LARGE,
        503: UNANSWERED,
    }

    @router.put(
        "/configurations/target",
        tags=["configurations"],
        responses=updated,
        openapi_extra=SERVICE_BODY,
    )
    async def update_service(request: Request, former: Former = None) -> Response:
        """Update the service to the definition in the body.

        The body is JSON with `yaml`, `environment` and `files`; or a form with the field `yaml`; or
        plain YAML.
        """
        name = source.view.service.name
        hosted, spec = await definitions.given(request, name)
        by = caller.get()
        future = source.order(lambda id_: ev.DefineService(id_, hosted, spec, by, former))
        answer = await answered(future, f"update start {name}", answer_seconds)
        return as_json(answer.body, answer.status)
