"""Applies the site's policy to backups, restores and copies of the scheduler's records.

The policy gives each service a *data class*, such as `personal`. The rules of a class, the
*guardrails*, say in which regions and repositories its data may be, and whether it must be
encrypted. No command overrules them. A `Breach` describes a broken rule; None means "allowed".

Writing is judged by the repository that is written to. Reading is judged only by the class of the
data that is read: the reading service must have all rules of that class. Each backup is labelled
with the classes that its data had.

For example, a service without a class must not restore a backup of the class `personal`.
`guardrails.reads(description, owner, classes)` makes that decision. `classes` is the evidence for
the class of the owner's data, in which "" means "had no class". Without any evidence the read is
refused. A class that the policy itself assigns to the owner overrules the evidence.
"""

from collections.abc import Iterable, Mapping

from holdfast.core.errors import CannotRestore
from holdfast.core.instances.volumes import volumes_of
from holdfast.core.placement.guardrails import encryption_breach, location_breach
from holdfast.core.records.catalog import Backup, BackupListing
from holdfast.core.records.ledger import TARGET_PATH, Ledger, config_path
from holdfast.core.records.load import Stored
from holdfast.service.hosted import split_path
from holdfast.service.model import ServiceSpec
from holdfast.service.model.backups import ToolFolder
from holdfast.service.policy.breach import Breach, Rule
from holdfast.service.policy.guardrails import Guardrails
from holdfast.service.policy.model import SitePolicy


def forbidden_backup(ledger: Ledger, name: str, task_name: str) -> Breach | None:
    """Return the breach if the instance's backup task must not write to its repository."""
    guardrails = ledger.guardrails
    if not guardrails.applies:
        return None
    # Until an update reaches the instance, it uses the repository of its previous definition.
    config_id = ledger.config_for(ledger.pods.get(name), may_update=False)
    launched_backups = ledger.configs[config_id].backups
    _, backup = launched_backups.get(task_name) or ledger.service.backups[task_name]
    return guardrails.repository(backup.repository)


def forbidden_restore(ledger: Ledger, name: str) -> Breach | None:
    """Return the breach if the instance's region or volumes must not get data, even for a test."""
    pod = ledger.pods.get(name)
    guardrails = ledger.guardrails
    reservation = pod.reservation if pod is not None else None
    if reservation is None:
        # The instance has no agent, and so no region yet. Judge only the volumes' encryption.
        # `unknown` is a breach if the rules of the service's class are not known.
        return encryption_breach(guardrails, volumes_of(ledger, pod)) or guardrails.unknown
    return location_breach(guardrails, reservation.region, volumes_of(ledger, pod))


def forbidden_own_backup(
    guardrails: Guardrails, backup_id: str, backup_classes: Iterable[str]
) -> Breach | None:
    """Return the breach if the service must not read a backup from its own directories.

    A backup without a class is from before the service had one. It counts as of the current class.
    """
    classes = [*backup_classes, guardrails.class_name]
    return guardrails.reads(f"backup {backup_id}", guardrails.service, classes)


def require_data_class(
    guardrails: Guardrails,
    source_service: str,
    backups: Iterable[Backup],
    service_classes: Mapping[str, str],
) -> None:
    """Raise CannotRestore if the service's class is too weak for backups of `source_service`.

    Both the classes of the backups and the current class of `source_service` count.
    `service_classes` has the class of each service of the framework, by name.
    """
    source_name = source_service.strip("/")
    for backup in backups:
        classes = (*backup.stored.data_classes, service_classes.get(source_name, ""))
        if source_name == guardrails.service.strip("/"):
            breach = forbidden_own_backup(guardrails, backup.id, classes)
        else:
            breach = guardrails.reads(f"backup {backup.id}", source_service, classes)
        if breach:
            raise CannotRestore(str(breach))


def forbidden_folder(
    guardrails: Guardrails,
    folder: ToolFolder,
    listing: BackupListing,
    other_services: Iterable[ServiceSpec],
) -> Breach | None:
    """Return the breach if the service must not get access to the tool folder.

    A *tool folder* is a directory in a repository that a service's own backup tool uses. It may
    belong to another service. `listing` has the backups of the folder's owner, and `other_services`
    are the framework's other services.

    1. The folder is the service's own. Only the class of the latest classified backup is checked.
    2. It is another service's, and the repository cannot be listed. The read is refused, unless the
       policy assigns the owner a class.
    3. Otherwise the owner's backups and its definition are the evidence for the class of the data.
    """
    repository = folder.repository
    in_repository = BackupListing(
        tuple(backup for backup in listing.backups if backup.repository == repository)
    )
    if not folder.service:
        # The folder is the service's own. But a namesake on another cluster may have filled it.
        for backup in latest_classified_backup(in_repository):
            if breach := forbidden_own_backup(guardrails, backup.id, backup.stored.data_classes):
                return breach
        return None

    owner = tool_folder_owner(folder)
    description = f"the data of {owner} in the repository {repository}"
    listing_error = listing.gap_messages.get(repository)
    if listing_error and not guardrails.policy.assigned(owner):
        return Breach(
            Rule.DATA_CLASS, f"the class of {description} cannot be read: {listing_error}"
        )
    owner_specs = [spec for spec in other_services if spec.name.strip("/") == owner]
    # A service of the same name on another cluster may own the folder in this repository. So what
    # is known about the owner counts only if it has a backup in this repository, or writes to this
    # folder. If not, `classes` stays empty, and the read is refused unless the policy itself gives
    # the owner a class.
    classes = []
    if in_repository.backups or any(_has_own_folder_in(spec, repository) for spec in owner_specs):
        classes.append("")  # "no class", which counts if nothing else is found
        for backup in (
            *latest_classified_backup(in_repository),
            *latest_classified_backup(listing),
        ):
            classes.extend(backup.stored.data_classes)
        for spec in owner_specs:
            classes.append(Guardrails.of(spec, guardrails.policy).class_name)
    return guardrails.reads(description, owner, classes)


def tool_folder_owner(folder: ToolFolder) -> str:
    """Return the service that the tool folder names. `team__db` leads to the folder of team/db."""
    return folder.service.replace("__", "/").strip("/")


def _has_own_folder_in(service: ServiceSpec, repository: str) -> bool:
    """Return whether the service writes to a tool folder of its own in the repository."""
    for pod in service.pods:
        for folder in pod.tool_folders:
            if folder.repository == repository and not folder.service:
                return True
    return False


def latest_classified_backup(listing: BackupListing) -> list[Backup]:
    """Return a list with the latest backup that has a data class, or an empty list.

    Earlier backups contain the same data, so that class applies to them, too.
    """
    classified = [backup for backup in listing.backups if backup.stored.data_classes]
    return classified[:1]


def forbidden_copy(records: Stored, policy: SitePolicy, repository: str, only: str = "") -> str:
    """Return why the scheduler's records must not be copied to the repository, or "" if they may.

    `records` are the contents of ZooKeeper, by path. They include the definitions of all services,
    so the rules of each service apply. With `only`, judge just the service of that name.
    """
    for path, target in sorted(records.items(), key=lambda item: item[0]):
        service_key, path_in_service = split_path(path)
        if not service_key or path_in_service != TARGET_PATH:
            continue
        # This record has the id of the definition that the service is to run.
        definition = records.get(f"{service_key}:{config_path(target['id'])}")
        # The records were read during an update. That matters only if there are data classes, or if
        # the policy was lost, so that there may be some.
        if definition is None and (policy.classes or policy.lost):
            return f"the definition of {service_key} was being changed, so its class is not known"
        if definition is None or only not in ("", definition["name"]):
            continue
        guardrails = Guardrails(policy, definition["name"], definition.get("data_class", ""))
        if breach := guardrails.repository(repository):
            return f"they have the definition of {guardrails.service}, and {breach}"
    return ""
