"""Routes that adopt the instances of dcos-commons or Marathon, and give them back."""

import asyncio
from typing import Annotated, TypedDict

from fastapi import HTTPException, Query, Response

from holdfast.adoption.surveyor import SOURCES, why_invalid_source
from holdfast.api.answers import Example, as_json, commanded, documented, new_router, ok
from holdfast.api.context import Context, Current
from holdfast.api.routes.pod_bodies import need_instance
from holdfast.api.server.parameters import Flag
from holdfast.core import operator_commands as cmd
from holdfast.core.adoption.compare import compare
from holdfast.core.adoption.status import adoption_summary, instance_adoption_states
from holdfast.core.adoption.twins import why_twins_prevent_finish
from holdfast.core.records.adoption import Adoption
from holdfast.core.records.survey import OldService, Survey

router = new_router("adoption", prefix="/v1/adoption")


class OldInstanceBody(TypedDict):
    """`old_name` is that of the old scheduler. `volumes` has the ids by path."""

    name: Annotated[str, Example("db-0")]
    old_name: Annotated[str, Example("db.instance-821cc8b9-063e-11f2-be4d-d76d76227b2f")]
    agent: Annotated[str, Example("10.0.0.5")]
    volumes: Annotated[dict[str, str], Example({"data": "db#data#8293a66b"})]
    ports: Annotated[dict[str, int], Example({"sql": 5432})]


class AdoptionPlanBody(TypedDict):
    """Each of the `obstacles` prevents the adoption, and has its remedy. `differences` do not."""

    instances: list[OldInstanceBody]
    obstacles: Annotated[list[str], Example([])]
    differences: Annotated[list[str], Example([])]


class AdoptingBody(TypedDict):
    """`stage` is `old`, `between` or `adopted`. The instance is `done` once it serves under the
    scheduler that is to have it."""

    name: Annotated[str, Example("db-0")]
    stage: Annotated[str, Example("adopted")]
    done: Annotated[bool, Example(True)]
    text: Annotated[str, Example("is adopted")]


class AdoptionBody(TypedDict):
    """`source` is empty before the start and after the end. `command` is the operator's next one.
    `busy` is true while the adoption goes on by itself."""

    source: Annotated[str, Example("http://marathon.mesos:8080/v2/apps/db")]
    message: Annotated[str, Example("1 of 3 instances are adopted from Marathon")]
    command: Annotated[str, Example("holdfast adopt start")]
    busy: Annotated[bool, Example(False)]
    instances: list[AdoptingBody]


Source = Annotated[str, Query(alias="from", description=f"The old service: {SOURCES}.")]
First = Annotated[Flag, Query(description="true: pause after the first instance.")]
Instance = Annotated[str, Query(description="The instance to give back. Default: all.")]
Force = Annotated[
    Flag, Query(description="true: if all are given back, stop waiting for the old scheduler.")
]


@router.get("/status", responses={200: ok(AdoptionBody)})
async def show_adoption(context: Current) -> Response:
    """Show how far the adoption is."""
    view, record = context.view, context.view.adoption
    message, command = adoption_summary(view) if record else ("no adoption is open", "")
    instances = [
        {"name": pod.name, "stage": pod.adoption.stage, "done": done, "text": words}
        for pod, done, words in instance_adoption_states(view)
        if pod.adoption
    ]
    state = {"message": message, "command": command, "busy": bool(record and not command)}
    return as_json({"source": record.source if record else "", **state, "instances": instances})


@router.post("/plan", responses=documented(ok(AdoptionPlanBody), 400))
async def plan_adoption(context: Current, source: Source = "") -> Response:
    """Compare an old service with the definition. Changes nothing."""
    survey = await _first_look(context, source)
    view = context.view
    found = compare(view.service, survey, view.pods, view.guardrails)
    instances: list[OldInstanceBody] = [
        {
            "name": each.name,
            "old_name": each.old.name,
            "agent": each.agent.hostname,
            "volumes": {volume.path: volume.id for volume in each.volumes},
            "ports": {port.name: port.number for port in each.ports},
        }
        for each in found.matches
    ]
    obstacles = list(found.obstacles)
    if isinstance(old := survey.old, OldService):
        record = Adoption(source, old.scheduler, old.framework_id)
        if why := why_twins_prevent_finish(found.twins, record, context.view):
            obstacles.append(why)
    problems = {"obstacles": obstacles, "differences": found.differences}
    return as_json({"instances": instances, **problems})


@router.post("/start", responses=commanded("Stored", "adopting db-0 from Marathon", 400))
async def start_adoption(context: Current, source: Source = "", first: First = False) -> Response:
    """Adopt one instance after the other. To continue, `from` is not needed."""
    is_new = context.view.adoption is not None and not context.view.adoption.source
    survey = await _first_look(context, source) if is_new else None
    return await context.execute(cmd.StartAdoption(source, survey, first))


@router.post("/undo", responses=commanded("Stored", "giving db-0 back to Marathon", 400, 404))
async def undo_adoption(
    context: Current, instance: Instance = "", force: Force = False
) -> Response:
    """Give instances back to the old scheduler, with all that they have written."""
    if instance:
        need_instance(context.view, instance)
    return await context.execute(cmd.UndoAdoption(instance, force))


@router.post("/finish", responses=commanded("Stored", "the instances stay with Holdfast"))
async def finish_adoption(context: Current) -> Response:
    """End the way back. The answer says how to remove the old scheduler."""
    return await context.execute(cmd.FinishAdoption(""))


async def _first_look(context: Context, source: str) -> Survey:
    if why := why_invalid_source(source):
        raise HTTPException(400, f"from: {why}. Nothing was changed.")
    return await asyncio.to_thread(context.first_look, source)
