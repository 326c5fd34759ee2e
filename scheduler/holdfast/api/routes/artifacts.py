"""Routes for files that agents fetch, and for the templates of configuration files."""

from pathlib import Path
from typing import Annotated

from fastapi import HTTPException, Request, Response
from fastapi.responses import FileResponse

from holdfast.api.answers import IS_PUBLIC, as_text, documented, look_up, new_router, ok_text
from holdfast.api.context import Current
from holdfast.api.routes.configurations import ConfigurationId, configuration_by_id
from holdfast.api.server.parameters import PodType, in_path

router = new_router("artifacts")
shared = new_router("artifacts")

ArtifactName = Annotated[str, in_path("A file for agents.", "executor.pyz")]
SpecTaskName = Annotated[str, in_path("A task, as named in `svc.yml`.", "server")]
TemplateName = Annotated[str, in_path("A configuration file of the task.", "server.conf")]


# The fetcher of Mesos asks for the size first (HEAD), and caches nothing if that fails.
@shared.head("/artifacts/{name}", include_in_schema=False)
@shared.get(
    "/artifacts/{name}",
    responses=documented(ok_text("The file", "PK...", "application/octet-stream"), 404),
)
async def get_artifact(context: Current, request: Request, name: ArtifactName) -> Response:
    """Return a file for agents. The content for a name never changes."""
    content = look_up("artifact", name, context.artifacts)
    request.scope[IS_PUBLIC] = True
    headers = {"cache-control": "public, max-age=31536000, immutable"}
    if isinstance(content, Path):
        if not content.is_file():
            raise HTTPException(404, f"{content.name} was removed from the folder of --runtimes.")
        return FileResponse(content, media_type="application/octet-stream", headers=headers)
    return Response(content, media_type="application/octet-stream", headers=headers)


@router.get(
    "/artifacts/template/{configuration}/{pod}/{task}/{name}",
    responses=documented(ok_text("The template", "port={{PORT_API}}"), 404),
)
async def get_template(
    context: Current,
    configuration: ConfigurationId,
    pod: PodType,
    task: SpecTaskName,
    name: TemplateName,
) -> Response:
    """Return the template of a task's configuration file, without variables filled in.

    The role `read-only` gets no values that look secret.
    """
    service = configuration_by_id(context, configuration)
    pod_spec = look_up("pod", pod, {each.type: each for each in service.pods})
    task_spec = look_up(f"task of {pod}", task, {each.name: each for each in pod_spec.tasks})
    files = {each.name: each.content for each in task_spec.configs}
    return as_text(look_up(f"configuration file of {task}", name, files))
