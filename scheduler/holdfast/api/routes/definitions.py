"""Routes that update the service, or show what an update would do."""

from collections.abc import Iterable
from typing import Annotated, NotRequired, TypedDict

from fastapi import Query, Request, Response
from starlette.concurrency import run_in_threadpool

from holdfast.api.answers import Example, as_json, commanded, documented, new_router, ok
from holdfast.api.auth.access import caller
from holdfast.api.context import Context, Current, answered
from holdfast.api.routes.definition_bodies import (
    SERVICE_BODY,
    Sent,
    Unusable,
    definition_in,
    revision_in,
    variables,
)
from holdfast.api.routes.definition_images import (
    ImageBody,
    Pull,
    image_bodies,
    with_checked_images,
    with_former_images,
)
from holdfast.api.routes.known_settings import known_settings, shown_settings
from holdfast.api.routes.revisions import CHANGES, recipe_of
from holdfast.api.routes.setting_origins import OriginBody, origin_bodies
from holdfast.api.routes.tool_folders import require_tool_folders
from holdfast.api.server.parameters import Flag, between
from holdfast.core import operator_commands as cmd
from holdfast.core.adoption.status import preview_during_adoption
from holdfast.core.framework.external_volumes import why_second_writer
from holdfast.core.framework.guard import why_definition_refused
from holdfast.core.framework.view import FrameworkView
from holdfast.core.offers.versioned_keys import keys_without_effect
from holdfast.core.triggers.preview import with_triggered_plans
from holdfast.core.updates.leader_preview import with_leaders_last
from holdfast.core.updates.risks import data_risk_warnings
from holdfast.core.updates.state_preview import preview_in_current_state
from holdfast.core.updates.update import (
    added_keys_too_new_for_master,
    definition_for_command,
    update_command_refusals,
)
from holdfast.core.view import View
from holdfast.inputs.problems import Problem
from holdfast.service.changed_values import Change, changed_values
from holdfast.service.hostnames import unkept_hostnames
from holdfast.service.image_volumes import volume_warnings
from holdfast.service.instance_names import service_key
from holdfast.service.model import ServiceSpec
from holdfast.service.recipe import Recipe
from holdfast.service.redact import shown_pairs
from holdfast.service.update_preview import InstancePreview, preview_update, refused_update

router = new_router("configurations")
shared = new_router("configurations")


class ProblemBody(TypedDict):
    """An error or warning about a definition; `line` is 0 if unknown."""

    line: int
    path: str
    message: str


class InstancePreviewBody(TypedDict):
    """What happens to a pod instance: nothing, restart, resize, start, decommission or refused."""

    name: Annotated[str, Example("hello-0")]
    action: Annotated[str, Example("restart")]
    reason: Annotated[str, Example("its tasks restart on its agent with its data: server.cmd")]


class CheckBody(TypedDict):
    """What an update to a definition would do.

    `on_data` has tasks that would run on existing data, and backups that would end. `former` is the
    id of the configuration to replace, empty for a new service. `at` is the path of the service's
    API, relative to this one. `resets` is there if settings would return to their defaults
    because the update leaves them out, and `images` if any are pinned. `warnings` names the
    paths at which an image keeps data without a volume, and the images that were not checked.
    `changes` has the old and new values, with secrets hidden, and `origins` says where the value
    of each setting comes from.
    """

    accepted: Annotated[bool, Example(True)]
    problems: Annotated[list[ProblemBody], Example([])]
    on_data: Annotated[list[ProblemBody], Example([])]
    pods: list[InstancePreviewBody]
    former: Annotated[str, Example("7c1f5a3e9b2d4c6f8a0b1d2e3f405162")]
    at: Annotated[str, Example("")]
    resets: NotRequired[Annotated[list[str], Example(["NODE_COUNT"])]]
    changes: NotRequired[Annotated[list[Change], CHANGES]]
    origins: NotRequired[list[OriginBody]]
    images: NotRequired[list[ImageBody]]
    warnings: NotRequired[Annotated[list[ProblemBody], Example([])]]


Former = Annotated[
    str | None,
    Query(
        description="The id of the configuration to replace. The update is refused if there is"
        " a newer one."
    ),
]
Rollback = Annotated[
    int | None,
    between(1, 10**9),
    Query(description="A revision to roll back to. The body and `pull` are then ignored."),
]
Keep = Annotated[Flag, Query(description="true: those of an update with `keep`.")]

Compared = tuple[View | None, str, Problem | None]
"""The service to compare a definition with (None if it is new), the path of its API, and why it
cannot be added (None if it can).
"""


@shared.post(
    "/configurations/check",
    responses=documented(ok(CheckBody), 400, 404, 409, 413, 503),
    openapi_extra=SERVICE_BODY,
)
async def check_definition(
    context: Current, request: Request, pull: Pull = False, revision: Rollback = None
) -> Response:
    """Show what an update to the definition in the body would do. Changes nothing."""
    try:
        sent, unchecked = await _wanted(context, request, None, pull, revision)
    except Unusable as error:
        return as_json(_check_body(error.problems))
    hosted, spec, settings, resets, origins = sent
    view, at, cannot = (
        _compared(context.source.view, spec)
        if context.service is None
        else (context.view, "", None)
    )
    if cannot is not None:
        return as_json(_check_body([cannot]))
    hostnames = unkept_hostnames(view.service if view else None, spec)
    too_new = added_keys_too_new_for_master(view, spec, context.subject.master_version)
    ignored = () if too_new else keys_without_effect(spec, context.subject.master_version)
    doubts = (*unchecked, *volume_warnings(spec), *hostnames, *ignored)
    warnings = [_problem(each) for each in doubts]
    found = {"images": list(image_bodies(spec)), "warnings": warnings}
    images = {key: value for key, value in found.items() if value}
    if view is None:
        body = _check_body(too_new, pods=with_triggered_plans(preview_update({}, spec), None, spec))
        return as_json({**body, **images})
    spec = definition_for_command(view, spec)
    refused = update_command_refusals(view, spec, view.admission_policy)
    if refused:
        paths = [problem.path for problem in refused]
        body = _check_body(too_new + refused, pods=refused_update(view.service, paths))
    elif too_new:
        body = _check_body(too_new)
    else:
        on_data = data_risk_warnings(view, spec, view.endpoint_roles)
        pods = with_leaders_last(preview_in_current_state(view, spec), view, spec)
        body = _check_body(
            (), on_data, preview_during_adoption(with_triggered_plans(pods, view, spec), view)
        )
    new = Recipe(spec, hosted.yaml, hosted.environment, None if hosted.yaml else settings)

    def compare() -> tuple[list[Change], list[OriginBody]]:
        old = recipe_of(view)
        return changed_values(old, new), origin_bodies(old, new, origins)

    body["changes"], of_settings = await context.computed(compare, context.comparer)
    if of_settings:
        body["origins"] = of_settings
    if resets:
        body["resets"] = list(resets)
    return as_json({**body, **images, "former": view.target_id, "at": at})


@shared.get(
    "/configurations/variables",
    responses=documented(
        ok(
            dict[str, str | None],
            example={"FRAMEWORK_ZOOKEEPER": "zk1.example:2181", "NODE_COUNT": "3", "TOKEN": None},
        ),
        400,
    ),
)
async def show_variables(context: Current, keep: Keep = False) -> Response:
    """Show the variables of the scheduler that are filled in when a definition is read.

    For a service of a scheduler with `--multi` also those that it was added or last updated
    with, and for a single one those that it keeps: null if the value is secret.
    """
    settings = known_settings(context, keep=keep).values
    shown = shown_pairs(settings)
    kept = {name: value if shown[name] == value else None for name, value in settings.items()}
    if kept and (present := await run_in_threadpool(shown_settings, context)):
        # Only texts can be secret: the value of NUM_TOKENS is needed to read the definition.
        kept |= {name: present.values.get(name) for name, value in kept.items() if value is None}
        if not context.many:  # a secret can have a harmless name
            kept |= {name: None for name in present.withheld if name in kept}
    return as_json({**kept, **variables(context)})


def _check_body(
    problems: Iterable[Problem],
    on_data: Iterable[Problem] = (),
    pods: Iterable[InstancePreview] = (),
) -> CheckBody:
    errors = [_problem(problem) for problem in problems]
    return {
        "accepted": not errors,
        "problems": errors,
        "on_data": [_problem(problem) for problem in on_data],
        "pods": [{"name": p.name, "action": p.action, "reason": p.reason} for p in pods],
        "former": "",
        "at": "",
    }


def _problem(problem: Problem) -> ProblemBody:
    return {"line": problem.line, "path": problem.path, "message": problem.message}


@router.put(
    "/configurations/target",
    responses=commanded(
        "Stored; the deploy plan carries it out", "db is being updated: node.count", 400, 404, 413
    ),
    openapi_extra=SERVICE_BODY,
)
async def update_service(
    context: Current,
    request: Request,
    former: Former = None,
    pull: Pull = False,
    revision: Rollback = None,
) -> Response:
    """Update the service to the definition in the body.

    The body is JSON with `yaml`, `environment` and `files`; or a form with the field `yaml`; or
    plain YAML.
    """
    name = context.view.service.name
    (hosted, spec, settings, *_), _ = await _wanted(context, request, name, pull, revision)
    await require_tool_folders(context, spec)
    by = caller.get()
    future = context.source.order(
        lambda id_: cmd.DefineService(
            id_, hosted, spec, by, former, settings=settings, rollback=revision
        )
    )
    answer = await answered(future, f"update start {name}", context.answer_seconds)
    return as_json(answer.body, answer.status)


async def _wanted(
    context: Context, request: Request, name: str | None, pull: bool, revision: int | None
) -> tuple[Sent, list[Problem]]:
    """Return the definition that the request asks for, with its pins, and warnings about them."""
    is_preview = request.method == "POST"
    if revision is None:
        sent = await definition_in(context, request, name)
        spec, unchecked = await with_checked_images(context, sent.spec, pull, is_preview)
    else:
        sent = await revision_in(context, revision)
        spec, unchecked = await with_former_images(context, sent.spec, is_preview)
    return sent._replace(spec=spec), unchecked


def _compared(view: FrameworkView, spec: ServiceSpec) -> Compared:
    """Return what a definition that was given to the framework is compared with."""
    cannot = why_definition_refused(spec.name, spec, view.services, view.uninstall is not None)
    path = "pods" if cannot and cannot == why_second_writer(spec, view.services) else "name"
    problem = Problem(0, path, cannot) if cannot else None
    return view.services.get(spec.name), f"service/{service_key(spec.name)}", problem
