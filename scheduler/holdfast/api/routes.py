"""All routes of the API: those of dcos-commons and Holdfast's own."""

import time
from collections.abc import Callable, Mapping

from fastapi import APIRouter, Response

from holdfast.api import shapes, volumes
from holdfast.api.answers import (
    ANSWER_SECONDS,
    BAD_REQUEST,
    FAULT,
    NOT_ALLOWED,
    NOT_FOUND,
    REFUSED,
    UNANSWERED,
    UNKNOWN_CALLER,
    Responses,
    as_json,
    need,
    ok,
    ok_text,
    said,
)
from holdfast.api.backup_routes import add_backups
from holdfast.api.backup_upkeep import add_backup_upkeep
from holdfast.api.certificate_routes import add_certificates
from holdfast.api.configurations import add_configurations, add_templates
from holdfast.api.debug_routes import add_debug, add_offers
from holdfast.api.definition_bodies import Definitions
from holdfast.api.definition_routes import add_definition
from holdfast.api.endpoint_routes import add_endpoints, add_leader, add_names, add_service_endpoints
from holdfast.api.event_routes import add_events
from holdfast.api.exec_routes import add_exec, add_sessions
from holdfast.api.health import health
from holdfast.api.held_volumes import refuse_held
from holdfast.api.log_routes import add_logs
from holdfast.api.maintenance import add_maintenance
from holdfast.api.metric_routes import add_metrics
from holdfast.api.orphan_routes import AskMaster, add_orphans
from holdfast.api.parameters import (
    ArtifactName,
    ForeignOwner,
    Megabytes,
    ResizedName,
    VolumeId,
    VolumePath,
    is_true,
    number_in,
)
from holdfast.api.pause_routes import add_pause
from holdfast.api.plan_routes import add_deploy_plan, add_plans
from holdfast.api.pod_routes import Force, add_explanations, add_pods
from holdfast.api.process_status import Vitals
from holdfast.api.recover_routes import add_recover
from holdfast.api.sessions import Executors
from holdfast.api.source import ServiceSource, Views, alone, ask
from holdfast.api.state_routes import add_state
from holdfast.api.uninstall_routes import add_retired, add_uninstall
from holdfast.api.usage_routes import add_usage
from holdfast.api.version_routes import add_version
from holdfast.backup.choice import FindBackups
from holdfast.core import events as ev
from holdfast.discovery.leader_watch import Leaders
from holdfast.mesos.agents import Agents

MOST_MB = 10**9

# The default response keeps FastAPI from documenting its own form of validation errors.
ANYTHING_ELSE: Responses = {
    401: UNKNOWN_CALLER,
    403: NOT_ALLOWED,
    500: FAULT,
    "default": said(
        "Any other error",
        "There is nothing at /v1/plan/deploy; /openapi.json lists all paths.",
    ),
}


def api_router(
    source: ServiceSource,
    artifacts: Mapping[str, bytes],
    answer_seconds: float = ANSWER_SECONDS,
    *,
    ask_master: AskMaster,
    agents: Agents,
    executors: Executors,
    vitals: Callable[[], Vitals],
    services: Views,
    definitions: Definitions,
    find_backups: FindBackups,
    leaders: Leaders,
) -> APIRouter:
    """Return all routes; `artifacts` are files for agents by name.

    `definitions` reads the definitions in updates.
    """
    router = APIRouter(prefix="/v1", default_response_class=Response)
    add_plans(router, source, answer_seconds)
    add_deploy_plan(router, source, answer_seconds)
    add_pods(router, source, answer_seconds)
    add_explanations(router, source)
    add_logs(router, source, agents)
    add_usage(router, source, agents)
    add_exec(router, source, executors, answer_seconds)
    add_sessions(router, executors)
    add_recover(router, source, answer_seconds)
    add_pause(router, source, answer_seconds)
    add_maintenance(router, alone(source), answer_seconds)
    add_certificates(router, source, answer_seconds)
    _add_volumes(router, source, ask_master, answer_seconds)
    add_retired(router, source, answer_seconds)
    add_backups(router, source, find_backups, ask_master, answer_seconds)
    add_backup_upkeep(router, source, find_backups, answer_seconds)
    add_orphans(
        *(router, alone(source), ask_master, answer_seconds),
        framework_id=lambda: source.view.framework_id,
        others=services,
    )
    add_uninstall(router, source, answer_seconds)
    add_endpoints(router, source, leaders)
    add_leader(router, source, answer_seconds)
    add_names(router, alone(source).views, leaders)
    add_state(router, source, answer_seconds)
    add_definition(router, source, definitions, answer_seconds)
    add_configurations(router, source)
    add_debug(router, source)
    add_events(router, source)
    _add_health(router, source)
    add_metrics(router, alone(source), vitals)
    add_version(router, alone(source).views)
    add_templates(router, source)
    add_artifacts(router, artifacts)
    add_service_endpoints(router, source, leaders)
    whole = APIRouter(responses=ANYTHING_ELSE, default_response_class=Response)
    second = APIRouter(prefix="/v2", default_response_class=Response)
    add_offers(second, source)
    whole.include_router(router)
    whole.include_router(second)
    return whole


def _add_volumes(
    router: APIRouter, source: ServiceSource, ask_master: AskMaster, answer_seconds: float
) -> None:
    def known() -> dict[str, shapes.VolumeBody]:
        return {volume["id"]: volume for volume in volumes.volumes_body(source.view, time.time())}

    @router.get("/volumes", tags=["volumes"], responses={200: ok(list[shapes.VolumeBody])})
    async def list_volumes() -> Response:
        """List all volumes: in use, kept after their pod instance left them, or quarantined."""
        return as_json(volumes.volumes_body(source.view, time.time()))

    one: Responses = {200: ok(shapes.VolumeBody), 404: NOT_FOUND}

    @router.get("/volumes/{id:path}", tags=["volumes"], responses=one)
    async def show_volume(id: VolumeId) -> Response:
        """Show one volume, as in `/v1/volumes`."""
        found = known()
        need("volume", id, found.keys())
        return as_json(found[id])

    ordered: Responses = {
        200: said(
            "Stored; the volume is destroyed when its agent offers it",
            "volume e19fd42d8f5b49b0 will be destroyed when its agent offers it",
        ),
        404: NOT_FOUND,
        409: REFUSED,
        503: UNANSWERED,
    }

    @router.delete("/volumes/{id:path}", tags=["volumes"], responses=ordered)
    async def destroy_volume(id: VolumeId, owner: ForeignOwner = None) -> Response:
        """Destroy a volume that no pod instance uses, with its data.

        A volume that belongs to another service also needs its name in `owner`.
        """
        need("volume", id, known().keys())
        await refuse_held(source, ask_master, id)
        answer = await ask(source, ev.DestroyVolume(id, owner or None), answer_seconds)
        return as_json(answer.body, answer.status)

    restored: Responses = {
        200: said(
            "Stored; the instance starts with it",
            "hello-0 starts on volume e19fd42d8f5b49b0 as soon as agent 10.0.0.7 offers it",
        ),
        400: BAD_REQUEST,
        404: NOT_FOUND,
        409: REFUSED,
        503: UNANSWERED,
    }

    @router.post("/volumes/{id:path}/restore", tags=["volumes"], responses=restored)
    async def restore_volume(id: VolumeId, force: Force = None) -> Response:
        """Give a kept volume back to its pod instance, in place of the current one.

        The current volume is kept, too. A running instance is stopped only when the agent has
        offered the volume. Refused if more than `max-unavailable` instances would be down, or if
        the disruption check of the pod does not allow it, unless `force` is true.
        """
        command = ev.RestoreVolume(id, force=is_true("force", force))
        need("volume", id, known().keys())
        answer = await ask(source, command, answer_seconds)
        return as_json(answer.body, answer.status)

    grown: Responses = {
        200: said(
            "Stored; each instance restarts when its agent has the room",
            "volume data of hello-0 grows to 2000 MB with its data",
        ),
        400: BAD_REQUEST,
        404: NOT_FOUND,
        409: REFUSED,
        503: UNANSWERED,
    }

    async def resize(
        kind: type[ev.ResizeVolume], name: str, size: str | None, path: str | None
    ) -> Response:
        command = kind(name, number_in("size", size or "", 0, MOST_MB), path or "")
        answer = await ask(source, command, answer_seconds)
        return as_json(answer.body, answer.status)

    @router.post("/volumes/{id:path}/grow", tags=["volumes"], responses=grown)
    async def grow_volume(
        id: ResizedName, size: Megabytes = None, path: VolumePath = None
    ) -> Response:
        """Make volumes larger, where they are and with their data.

        The instances restart one after the other, as `max-unavailable` allows. Instances that are
        replaced or added later get at least this size, too.
        """
        return await resize(ev.GrowVolume, id, size, path)

    shrunk: Responses = {
        **grown,
        200: said(
            "Stored; each instance restarts",
            "volume data of hello-0 shrinks to 500 MB when the instance restarts",
        ),
    }

    @router.post("/volumes/{id:path}/shrink", tags=["volumes"], responses=shrunk)
    async def shrink_volume(
        id: ResizedName, size: Megabytes = None, path: VolumePath = None
    ) -> Response:
        """Make volumes smaller, where they are and with their data.

        Refused if more than 80 % of the new size are in use, if that is not known, or if `svc.yml`
        asks for more.
        """
        return await resize(ev.ShrinkVolume, id, size, path)

    @router.get("/quarantine", tags=["volumes"], responses={200: ok(list[shapes.QuarantinedBody])})
    async def list_quarantine() -> Response:
        """List the resources reserved for the service that no record explains, volumes or
        others.
        """
        return as_json(volumes.quarantine_body(source.view, time.time()))


def _add_health(router: APIRouter, source: ServiceSource) -> None:
    codes = {
        200: "Running",
        202: "Deploying",
        203: "Recovering or decommissioning",
        207: "Waits for an operator",
        208: "Waits after failures",
        500: "A plan has errors",
        503: "Not subscribed to a master",
    }

    @router.get(
        "/health",
        tags=["monitoring"],
        responses={code: ok(shapes.HealthBody, text) for code, text in codes.items()},
    )
    async def show_health() -> Response:
        """Show the state of the service, with an HTTP status for monitoring."""
        code, body = health(source.view)
        return as_json(body, code)


def add_artifacts(router: APIRouter, artifacts: Mapping[str, bytes]) -> None:
    """Add the routes for files that agents fetch."""

    def artifact(name: str) -> Response:
        need("artifact", name, artifacts.keys())
        return Response(
            artifacts[name],
            media_type="application/octet-stream",
            headers={"cache-control": "public, max-age=31536000, immutable"},
        )

    file = ok_text("The file", "PK...", "application/octet-stream")
    found: Responses = {200: file, 404: NOT_FOUND}

    @router.get("/artifacts/{name}", tags=["artifacts"], responses=found)
    async def get_artifact(name: ArtifactName) -> Response:
        """Return a file for agents. The content for a name never changes."""
        return artifact(name)

    # The fetcher of Mesos asks for the size first (HEAD), and caches nothing if that fails.
    @router.head("/artifacts/{name}", include_in_schema=False)
    async def head_artifact(name: str) -> Response:
        return artifact(name)
