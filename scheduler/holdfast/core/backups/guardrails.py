"""Applies the operator's policy to backups, restores and copies of the records. No order overrules
it. Reading from a repository brings data in, so only the class of that data is judged."""

from collections.abc import Iterable, Mapping

from holdfast.core.errors import CannotRestore
from holdfast.core.instances.volumes import volumes_of
from holdfast.core.placement.guardrails import forbidden_location, forbidden_plain
from holdfast.core.records.catalog import Backup, Found
from holdfast.core.records.ledger import TARGET_PATH, Ledger, config_path
from holdfast.core.records.load import Stored
from holdfast.service.hosted import split_path
from holdfast.service.model import ServiceSpec
from holdfast.service.model.backups import ToolFolder
from holdfast.service.policy.breach import Breach, Rule
from holdfast.service.policy.guardrails import Guardrails
from holdfast.service.policy.model import SitePolicy


def forbidden_backup(ledger: Ledger, name: str, task: str) -> Breach | None:
    """Return why that task of the instance must not write to its repository. An instance that no
    update has reached yet has its former one."""
    rails = ledger.guardrails
    if not rails.applies:
        return None
    launched = ledger.configs[ledger.config_for(ledger.pods.get(name), may_move=False)].backups
    _, backup = launched.get(task) or ledger.service.backups[task]
    return rails.repository(backup.repository)


def forbidden_restore(ledger: Ledger, name: str) -> Breach | None:
    """Return why no backup is restored where the instance is, not even for a test."""
    pod, rails = ledger.pods.get(name), ledger.guardrails
    held = pod.reservation if pod is not None else None
    if held is None:
        return forbidden_plain(rails, volumes_of(ledger, pod)) or rails.unknown
    return forbidden_location(rails, held.region, volumes_of(ledger, pod))


def forbidden_own(rails: Guardrails, backup_id: str, carried: Iterable[str]) -> Breach | None:
    """Return why the service gets no backup from its own folders that has `carried` these classes.

    One without a class is from before the service had one, and has the class that it has now.
    """
    return rails.reads(f"backup {backup_id}", rails.service, [*carried, rails.class_name])


def require_class(
    rails: Guardrails, maker: str, backups: Iterable[Backup], classes: Mapping[str, str]
) -> None:
    """Raise CannotRestore if the service has a weaker class than a backup, or than its `maker` has
    now. `classes` are those of the framework's services."""
    name = maker.strip("/")
    for backup in backups:
        known = (*backup.stored.data_classes, classes.get(name, ""))
        if name == rails.service.strip("/"):
            breach = forbidden_own(rails, backup.id, known)
        else:
            breach = rails.reads(f"backup {backup.id}", maker, known)
        if breach:
            raise CannotRestore(str(breach))


def forbidden_folder(
    rails: Guardrails, folder: ToolFolder, found: Found, others: Iterable[ServiceSpec]
) -> Breach | None:
    """Return why the service must not get the tool folder.

    `found` are the backups of the folder's owner, and `others` the framework's other services. A
    name can belong to different services in different repositories. So only a backup in the
    folder's repository shows the class of its data, or a service that writes to the folder.
    """
    there = Found(tuple(each for each in found.backups if each.repository == folder.repository))
    if not folder.service:  # a service of the same name on another cluster may have filled it
        own = (forbidden_own(rails, b.id, b.stored.data_classes) for b in last_class(there))
        return next(filter(None, own), None)
    source = owner_of(folder)
    data = f"the data of {source} in the repository {folder.repository}"
    unread = found.unreadable.get(folder.repository)
    if unread and not rails.policy.assigned(source):
        return Breach(Rule.DATA_CLASS, f"the class of {data} cannot be read: {unread}")
    hosted = [each for each in others if each.name.strip("/") == source]
    evidence = []
    if there.backups or any(_writes_to(each, folder.repository) for each in hosted):
        backups = (*last_class(there), *last_class(found))
        evidence = ["", *(name for each in backups for name in each.stored.data_classes)]
        evidence += (Guardrails.of(each, rails.policy).class_name for each in hosted)
    return rails.reads(data, source, evidence)


def owner_of(folder: ToolFolder) -> str:
    """Return the service that the folder names. `team__db` leads to the folder of team/db."""
    return folder.service.replace("__", "/").strip("/")


def _writes_to(spec: ServiceSpec, repository: str) -> bool:
    folders = (each for pod in spec.pods for each in pod.tool_folders)
    return any(each.repository == repository and not each.service for each in folders)


def last_class(found: Found) -> list[Backup]:
    """Return the latest backup that carries a class, if any. Earlier ones have the same data."""
    return [each for each in found.backups if each.stored.data_classes][:1]


def forbidden_copy(records: Stored, policy: SitePolicy, repository: str, only: str = "") -> str:
    """Return why these records must not be copied there; "" if they may. They have the definitions
    of all services. With `only`, judge just the service of that name."""
    for path, target in sorted(records.items(), key=lambda each: each[0]):
        key, rest = split_path(path)
        if not key or rest != TARGET_PATH:
            continue
        definition = records.get(f"{key}:{config_path(target['id'])}")
        if definition is None and (policy.classes or policy.lost):
            return f"the definition of {key} was being changed, so its class is not known"
        if definition is None or only not in ("", definition["name"]):
            continue
        rails = Guardrails(policy, definition["name"], definition.get("data_class", ""))
        if breach := rails.repository(repository):
            return f"they have the definition of {rails.service}, and {breach}"
    return ""
