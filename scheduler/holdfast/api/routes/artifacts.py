"""Routes for files that agents fetch, and for the templates of configuration files."""

from typing import Annotated

from fastapi import Response

from holdfast.api.answers import as_text, documented, need, new_router, ok_text
from holdfast.api.context import Current
from holdfast.api.routes.configurations import ConfigurationId, configurations
from holdfast.api.routes.earlier_releases import configuration_id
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
async def get_artifact(context: Current, name: ArtifactName) -> Response:
    """Return a file for agents. The content for a name never changes."""
    need("artifact", name, context.artifacts)
    headers = {"cache-control": "public, max-age=31536000, immutable"}
    return Response(context.artifacts[name], media_type="application/octet-stream", headers=headers)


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
    """Return the template of a task's configuration file, without variables filled in."""
    known, configuration = configurations(context.view), configuration_id(configuration)
    need("configuration", configuration, known.keys())
    pods = {spec.type: spec for spec in known[configuration].pods}
    need("pod", pod, pods.keys())
    tasks = {spec.name: spec for spec in pods[pod].tasks}
    need(f"task of {pod}", task, tasks.keys())
    files = {spec.name: spec for spec in tasks[task].configs}
    need(f"configuration file of {task}", name, files.keys())
    return as_text(files[name].content)
