"""Reads the evidence for the class of each tool folder that a definition adds, and judges it."""

from collections.abc import Callable, Iterable, Iterator

from holdfast.core.backups.guardrails import forbidden_folder, tool_folder_owner
from holdfast.core.records.catalog import BackupListing
from holdfast.service.model import ServiceSpec
from holdfast.service.policy.guardrails import Guardrails
from holdfast.service.policy.model import SitePolicy

FindBackups = Callable[[ServiceSpec, str], BackupListing]


def folder_refusals(
    spec: ServiceSpec, running: Iterable[ServiceSpec], policy: SitePolicy, find: FindBackups
) -> Iterator[str]:
    """Yield why the service must not get the data in its new tool folders.

    `running` are the present definitions of the framework's services. A service keeps the folders
    that it has, so an unreachable repository does not block its updates.
    """
    others = {each.name: each for each in running}
    former = others.pop(spec.name, None)
    pods = former.pods if former else ()
    judged = {
        (each.repository, tool_folder_owner(each)) for pod in pods for each in pod.tool_folders
    }
    rails = Guardrails.of(spec, policy)
    for pod in spec.pods:
        for folder in pod.tool_folders:
            if (folder.repository, tool_folder_owner(folder)) in judged:
                continue
            judged.add((folder.repository, tool_folder_owner(folder)))
            found = find(spec, tool_folder_owner(folder))
            if breach := forbidden_folder(rails, folder, found, others.values()):
                yield f"pods.{pod.type}.tool-folders.{folder.variable}: {breach}"
