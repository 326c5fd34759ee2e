"""Refuses definitions and commands by which one service of a framework would harm another.

All services share one framework id, but each service reads only its own *ledger* (its records). So
the framework checks these rules before it passes on a definition (a svc.yml) or a command:

- No service has the task ids, DNS names or other derived names of another service.
- Two services share a Mesos role only if both definitions declare the role.
- No service is so large that it stalls the others.
- No service takes an external (Docker or CSI) volume to which another one may still write.
- No command kills a task, or destroys a volume or a backup, that another service uses.
- No new service begins with a backup that is being deleted.
- The shared certificate authority is not rotated while another service has outdated certificates.

Each `why_...` function returns a message for the operator, or None if it has no objection.
"""

from collections.abc import Container, Iterable, Mapping

from holdfast.core.backups.deletion import (
    backup_in_use_message,
    instance_needing_backup,
    why_being_deleted,
)
from holdfast.core.certificate_renewal import instances_with_outdated_certificates
from holdfast.core.framework.external_volumes import why_second_writer
from holdfast.core.framework.shared_names import derived_names
from holdfast.core.offers.revive import subscribed_roles
from holdfast.core.operator_commands import (
    Command,
    CommandVerb,
    DefineService,
    DeleteBackup,
    RotateCertificates,
)
from holdfast.core.placement.owner import required_roles
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.stored_service import StoredService
from holdfast.core.shortage import Signer
from holdfast.service.expansion import beyond_limits
from holdfast.service.instance_names import task_prefix
from holdfast.service.model import ServiceSpec


def exclusive_names(spec: ServiceSpec, roles_in_use: Iterable[str]) -> frozenset[str]:
    """Return the names over which the service can conflict: task id prefix, roles and others."""
    return frozenset((task_prefix(spec.name), *roles_in_use, *derived_names(spec)))


def share_task_ids_or_role(
    spec: ServiceSpec, other: ServiceSpec, other_roles: Iterable[str]
) -> bool:
    """Return whether two services share task ids, or a role that not both have declared."""
    both_declare_role = spec.declared_role and other.declared_role
    if not both_declare_role and not set(required_roles(spec)).isdisjoint(other_roles):
        return True
    return task_prefix(spec.name) == task_prefix(other.name)


def why_definition_refused(
    name: str,
    spec: ServiceSpec,
    services: Mapping[str, StoredService],
    framework_is_uninstalling: bool,
    candidates: Container[str] | None = None,
) -> str | None:
    """Return why the framework refuses `spec` as the new or updated definition of service `name`.

    `services` are the existing services by name. `candidates` only saves time: it has the services
    that share one of the `exclusive_names` of `spec`. With None, all services are compared.
    """
    existing = services.get(name)
    if existing is not None and existing.uninstalling is not None:
        return f"{name} is being uninstalled. Install it again when that is complete"
    if framework_is_uninstalling:
        return "the framework is being uninstalled with all of its services"
    old_spec = existing.service if existing is not None else None
    if problems := beyond_limits(spec, old_spec):
        return f"{name} is too large: {problems[0]}. Nothing was changed"

    # A *derived* name is made from the service's name, such as its DNS domain. Only those that the
    # definition adds are checked, so that an existing clash does not block every update.
    new_names = derived_names(spec)
    if old_spec:
        new_names -= derived_names(old_spec)
    for other_name, other in services.items():
        if other_name == name or (candidates is not None and other_name not in candidates):
            continue
        shared = _describe_shared_name(spec, new_names, other)
        if shared:
            text = f"{name} and the existing service {other_name} would share {shared}"
            return f"{text}; choose another name. Nothing was changed"
    return why_second_writer(spec, services)


def _describe_shared_name(spec: ServiceSpec, new_names: set[str], other: StoredService) -> str:
    """Return what `spec`, with its new derived names, would share with `other`; "" for nothing."""
    if share_task_ids_or_role(spec, other.service, subscribed_roles(other)):
        return "roles or task ids"
    if not new_names:
        return ""
    return min(new_names & derived_names(other.service), default="")


def why_backups_unusable(
    ledgers: Mapping[str, Ledger], command: DefineService, now: float
) -> str | None:
    """Return why a new service cannot begin with its backups: a service is deleting one of them."""
    # `sources` has, by instance, the backup that the instance begins with.
    backup_ids = [source.snapshot for source in command.sources.values()]
    for ledger in ledgers.values():
        reason = why_being_deleted(ledger, backup_ids, now)
        if reason:
            return f"Nothing was changed: {reason}"
    return None


def why_command_harms_others(
    ledgers: Mapping[str, Ledger], command: Command, signer: Signer | None
) -> str | None:
    """Return why a command for one service is refused for the sake of another service.

    `signer` is the certificate authority of all services, or None if the scheduler has none.
    """
    if isinstance(command, RotateCertificates):
        return _why_rotation_waits(ledgers, command, signer)
    # With `failure`, the command deletes nothing: it only records that a deletion has failed.
    if isinstance(command, DeleteBackup) and not command.failure:
        for name, ledger in ledgers.items():
            if name == command.service:
                continue
            restoring_instance = instance_needing_backup(ledger, command.target)
            if restoring_instance:
                return backup_in_use_message(command.target, f"{restoring_instance} of {name}")
    return _why_target_belongs_to_another(ledgers, command)


def _why_rotation_waits(
    ledgers: Mapping[str, Ledger], command: RotateCertificates, signer: Signer | None
) -> str | None:
    """Return why the rotation of the shared certificate authority cannot take its next step.

    The instances of all other services must first have the certificates of the current step.
    """
    if signer is None or command.force:
        return None
    outdated_instances: list[str] = []
    for name, ledger in ledgers.items():
        if name != command.service:
            outdated_instances += [
                f"{pod} of {name}" for pod in instances_with_outdated_certificates(ledger, signer)
            ]
    if not outdated_instances:
        return None
    return (
        f"all services share the authority. Restart {', '.join(outdated_instances)} before the"
        " next step. Nothing was changed"
    )


def _why_target_belongs_to_another(ledgers: Mapping[str, Ledger], command: Command) -> str | None:
    """Return a refusal if the command names a task, volume or reservation of another service."""
    if command.verb == CommandVerb.ORPHANS_KILL:
        find_instance = _instance_of_task
    elif command.verb in (CommandVerb.VOLUMES_DESTROY, CommandVerb.VOLUMES_RESTORE):
        find_instance = _instance_of_resource
    else:
        return None
    for name, ledger in ledgers.items():
        if name == command.service:
            continue
        instance = find_instance(ledger, command.target)
        if instance is not None:
            return (
                f"{command.target} belongs to {instance} of the service {name}. Nothing was"
                f" changed. Repeat the command at the address of {name}"
            )
    return None


def _instance_of_task(ledger: Ledger, task_id: str, /) -> str | None:
    """Return the name of the instance that has or had the task; None if the ledger lacks it."""
    # The owner is an instance, or a retired reservation: one that its instance has left.
    owner = ledger.owner_of(task_id)
    return ledger.retired[owner].pod if owner in ledger.retired else owner


def _instance_of_resource(ledger: Ledger, name: str, /) -> str | None:
    """Return the instance that uses or has left a volume or reservation, or None.

    `name` is the id of a volume, or the name of a reservation, which begins with its resource id.
    """
    resource_id = name.partition("/")[0]
    instance = ledger.index.instance_by_volume.get(name) or ledger.index.instance_by_resource.get(
        resource_id
    )
    if instance is not None:
        return instance
    for retired in ledger.retired.values():
        if any(volume.id == name for volume in retired.reservation.volumes):
            return retired.pod
        if resource_id in retired.reservation.resource_ids:
            return retired.pod
    return None
