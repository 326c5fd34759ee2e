"""Reads the evidence for the class of each tool folder that a definition adds, and judges it."""

from collections.abc import Callable, Iterable, Iterator

from holdfast.core.backups.guardrails import forbidden_folder, owner_of
from holdfast.core.records.catalog import Found
from holdfast.service.model import ServiceSpec
from holdfast.service.policy.guardrails import Guardrails
from holdfast.service.policy.model import SitePolicy

FindBackups = Callable[[ServiceSpec, str], Found]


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
    judged = {(each.repository, owner_of(each)) for pod in pods for each in pod.tool_folders}
    rails = Guardrails.of(spec, policy)
    for pod in spec.pods:
        for folder in pod.tool_folders:
            if (folder.repository, owner_of(folder)) in judged:
                continue
            judged.add((folder.repository, owner_of(folder)))
            found = find(spec, owner_of(folder))
            if breach := forbidden_folder(rails, folder, found, others.values()):
                yield f"pods.{pod.type}.tool-folders.{folder.variable}: {breach}"
