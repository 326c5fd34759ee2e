"""Refuses a definition whose new tool folders would not work, before anything changes."""

import asyncio

import structlog
from starlette.concurrency import run_in_threadpool
from starlette.exceptions import HTTPException

from holdfast.agent.backup.rules.work import FORMER_PASSWORD
from holdfast.agent.backup.tool_folder import TOOL_PASSWORD
from holdfast.api.context import Context
from holdfast.api.server.switchover_command import run_in_task
from holdfast.backup.tool_folders import folder_refusals
from holdfast.core.records.pods import Pod
from holdfast.secrets.delivery import tool_folder_fault
from holdfast.service.model import PodSpec, ServiceSpec
from holdfast.service.model.backups import ToolFolder
from holdfast.service.policy.model import NO_POLICY

CHECK_SECONDS = 10.0

log = structlog.get_logger("holdfast.api.tool_folders")


async def require_tool_folders(context: Context, spec: ServiceSpec) -> None:
    """Raise HTTPException unless the service can use the folders that it does not have yet.

    This runs commands of the definition on agents, so a preview must not call it.
    """
    view = context.source.view.services.get(spec.name)
    former = {pod.type: pod.tool_folders for pod in view.service.pods} if view else {}
    for pod in spec.pods:
        for folder in (each for each in pod.tool_folders if each not in former.get(pod.type, ())):
            why = await run_in_threadpool(_refusal, context, spec, folder)
            if not why and view and folder.check:
                instances = (each for each in view.pods.values() if each.type == pod.type)
                said = await asyncio.gather(*(_check(context, pod, i, folder) for i in instances))
                why = ". ".join(sorted(filter(None, said))[:3])
            if why:
                at = f"pods.{pod.type}.tool-folders.{folder.variable}"
                raise HTTPException(409, f"{at}: {why}. Nothing was changed.")
    present = context.source.view
    running = [each.service for each in present.services.values()]
    refusals = folder_refusals(
        spec, running, present.admission_policy.site or NO_POLICY, context.find_backups
    )
    if refused := await run_in_threadpool(". ".join, refusals):
        raise HTTPException(409, f"{refused}. Nothing was changed.")


def _refusal(context: Context, spec: ServiceSpec, folder: ToolFolder) -> str:
    """Return why the scheduler does not hand out the folder; "" if it does."""
    framework = context.framework.name if context.many else ""
    repositories = context.backup_store.repositories.for_agents("", framework)
    if why := tool_folder_fault(spec.name, folder.repository, repositories):
        return why
    variables = repositories[folder.repository].environment
    if variables.get(FORMER_PASSWORD) and not variables.get(TOOL_PASSWORD):
        return (
            f"the password of the repository {folder.repository} is being changed. Finish that, and"
            f" remove {FORMER_PASSWORD} from its env-file"
        )
    return ""


async def _check(context: Context, spec: PodSpec, pod: Pod, folder: ToolFolder) -> str:
    """Return why the check refuses in the instance. An instance that is down or does not answer
    holds up no update, because the update may be its repair."""
    task = next((t for t in pod.tasks if t.running and t.name in spec.vital_tasks), None)
    if task is None or pod.reservation is None or pod.executor_id is None:
        return ""
    where = (pod.reservation.agent_id, pod.executor_id, task.id)
    failure, said, exit_code = await run_in_task(
        context.executors, where, folder.check, folder.input, {}, CHECK_SECONDS
    )
    log.info("checked a backup tool", pod=pod.name, command=folder.check, failure=failure)
    if not exit_code:
        return ""
    return f"{pod.name} on {pod.reservation.hostname}: {said.rstrip('.') or f'`check` {failure}'}"
