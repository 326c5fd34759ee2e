"""Chooses which instance gets which backup, and refuses backups that cannot be restored as asked.

The operator names one backup by its id. That is the parameter `named`, and `listing` has all
backups that the repositories list. Other instances may need backups of the same *run*, which is one
execution of the backup for all instances of the pod type. There are two cases:

- `choose_for_restore` is for `holdfast restore`, which returns a running service to a backup.
- `choose_for_new_service` is for a new service that begins with the data of backups.

Both apply the same rules, and go by each backup's *manifest*: the description that is stored with
the backup. Old backups have none. A rule either raises CannotRestore with a message that names the
way out, or returns warnings for the operator.

Two settings of svc.yml decide who is restored. With `min-serving-copies`, the instances hold copies
of each other's data, so they are all restored together. With `member`, one instance makes the
backup for all. With both, only the first instance gets the backup, and the others copy its data.

The parameter `force` has three values: True with `--force`, False without it, and None for a new
service, which has no such option.
"""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass

from holdfast.agent.backup.rules.failure_codes import Failed
from holdfast.agent.backup.rules.manifest import FILES
from holdfast.agent.backup.rules.method import restore_command
from holdfast.agent.backup.rules.work import LATEST
from holdfast.core.backups.fit import check_backup_fits
from holdfast.core.backups.guardrails import latest_classified_backup, require_data_class
from holdfast.core.backups.point_in_time import parse_time, require_reachable_time
from holdfast.core.backups.same_run import (
    backups_of_run,
    format_start_time,
    installation_of,
    instance_count_at,
    is_for_all_instances,
)
from holdfast.core.errors import CannotRestore
from holdfast.core.records.catalog import Backup, BackupListing
from holdfast.core.records.pods import BackupSource
from holdfast.service.backup_section import UNPACK, writable_mounts
from holdfast.service.instance_names import service_key, type_of
from holdfast.service.model import BackupSpec, PodSpec, ServiceSpec, SnapshotMode, VolumeKind
from holdfast.service.policy.guardrails import Guardrails
from holdfast.service.policy.model import NO_POLICY, SitePolicy
from holdfast.service.service_name import why_no_service_name

MAX_SUGGESTED_BACKUPS = 10
"""How many backups the refusal of an unknown id names. A lost service cannot list its backups."""


@dataclass(frozen=True, slots=True)
class BackupChoice:
    """The backups that were chosen for a restore."""

    pod: PodSpec
    """The pod type whose instances are restored."""
    spec: BackupSpec
    """The section of `backups` in svc.yml that restores the backups."""
    backups: Mapping[str, Backup]
    """The backups, by the instance that gets each."""
    first_fills_others: bool
    """Whether only the first instance gets a backup, and the others copy its data."""
    time: str
    """The point in time to restore to: ISO 8601, `latest`, or "" for the time of the backup."""
    warnings: tuple[str, ...]
    """Warnings for the operator."""

    def sources(self, service: str = "") -> dict[str, BackupSource]:
        """Return the choice in the form that the instances' records store, by instance.

        `service` is the service that made the backups, or "" for the service that gets them.
        """
        return {
            name: BackupSource(
                backup.name,
                backup.id,
                self.time,
                # The instance that made the backup; "" if that is the instance that gets it.
                instance=backup.instance if backup.instance != name else "",
                service=service,
                # None means that the backup does not say, so svc.yml decides later.
                for_all=self.first_fills_others if backup.manifest else None,
            )
            for name, backup in self.backups.items()
        }


@dataclass(frozen=True, slots=True)
class InitialBackups:
    """The backups with which a new service begins."""

    sources: Mapping[str, BackupSource]
    """The backups, by the instance that gets each."""
    warnings: tuple[str, ...]
    """Warnings for the operator."""


def choose_for_restore(
    service: ServiceSpec,
    named: Backup,
    listing: BackupListing,
    time: str,
    force: bool,
    installations: Collection[str],
    now: float,
) -> BackupChoice:
    """Return the backups with which a running service goes back to the `named` backup.

    `installations` are the current and previous ids of the service's framework.
    """
    pod, spec = _section_of(service, named)
    _require_usable(named)
    # Instances that hold copies of each other's data can only go back together.
    together = pod.min_serving_copies is not None
    warnings = _check_instance_count(pod, named, listing, together, force)
    chosen = _backups_for_all(pod, spec, named, listing) if together else {named.instance: named}
    # A service that was uninstalled and installed again has another framework id.
    installation = installation_of(named)
    if installation and installation not in installations:
        warnings.append(
            f"Backup {named.id} is of ANOTHER installation of {service.name}, with the framework id"
            f" {installation}"
        )
    return _checked_choice(pod, spec, named, chosen, listing, time, force, warnings, now)


def source_service_of(service: ServiceSpec, reference: str) -> str:
    """Return the service in a reference SERVICE/ID to a backup, or "" for a plain ID.

    The caller lists that service's backups for `choose_for_new_service`. A repository writes `/` in
    a name as `__`, so `team__db` reaches the backups of team/db. It is therefore read as team/db.
    Otherwise that spelling would escape the rules that the site's policy has for the data of
    team/db.
    """
    typed_name, _, backup_id = reference.rpartition("/")
    source_service = typed_name.rstrip("/").replace("__", "/")
    if typed_name and (reason := why_no_service_name(source_service)):
        raise CannotRestore(f"{typed_name!r} is not the name of a service: {reason}")
    if source_service and service_key(source_service) == service_key(service.name):
        raise CannotRestore(
            f"a copy of {source_service} needs another name, so that it never meets"
            f" {source_service} or its backups. If {source_service} itself is lost, give"
            f" {backup_id} alone"
        )
    return source_service


def choose_for_new_service(
    service: ServiceSpec,
    reference: str,
    time: str,
    listing: BackupListing,
    now: float,
    policy: SitePolicy = NO_POLICY,
    classes: Mapping[str, str] | None = None,
) -> InitialBackups:
    """Return the backups with which the instances of a new service begin.

    `reference` is the ID of one of the service's own backups, if the service was lost with its
    cluster. With SERVICE/ID the new service becomes a copy of another service. The site's `policy`
    gives services a *data class*, such as `personal`, which limits who may read their data.
    `classes` has the data class of each service of the framework, by name.

    No server stops for this restore, so a backup that has failed its test restore may be tried.
    """
    source_service = source_service_of(service, reference)
    backup_id = reference.rpartition("/")[2]
    named = listing.find_by_id(backup_id)
    if named is None:
        raise CannotRestore(_not_found_message(backup_id, source_service or service.name, listing))
    pod, spec = _section_of(service, named)
    _require_usable(named)
    if source_service and not spec.new_identity:
        raise CannotRestore(
            f"backups.{spec.name} of svc.yml has no `new-identity`, so the copy could reach"
            f" {source_service}. Write a command that changes what the data has of its cluster,"
            " such as names and addresses of members. It runs after `restore`. If there is nothing"
            " of that, write `new-identity: 'true'`"
        )
    warnings = _check_instance_count(pod, named, listing, together=True, force=None)
    chosen = _backups_for_all(pod, spec, named, listing)

    # Check that the policy lets this service read the data. A backup is labelled with the data
    # class of its time, and the chosen backups may be from before the service had a class. So the
    # latest backup that has a class counts too.
    guardrails = Guardrails.of(service, policy)
    class_evidence = [*chosen.values(), *latest_classified_backup(listing)]
    require_data_class(guardrails, source_service or service.name, class_evidence, classes or {})

    choice = _checked_choice(pod, spec, named, chosen, listing, time, None, warnings, now)
    warnings = [*choice.warnings, *_check_sizes_of_new_service(pod, chosen.values())]
    if spec.restore_check:
        warnings.append("`restore-check` is NOT run for a new service, since it may need a server")
    # `knows_times`: the `restore` command can replay an archived log up to a point in time.
    if spec.knows_times and not time:
        warnings.append(f"Without the time `{LATEST}`, a log archived after the backup is LEFT OUT")
    return InitialBackups(choice.sources(source_service), tuple(warnings))


def _check_sizes_of_new_service(pod: PodSpec, backups: Iterable[Backup]) -> list[str]:
    """Refuse backups that do not fit into the volumes of svc.yml, and warn if they may not fit."""
    if any(volume.kind is VolumeKind.MOUNT for volume in pod.volumes):
        return []  # a MOUNT volume gets an entire disk, whose size is not known yet
    sizes = {volume.path: float(volume.size_mb) for volume in pod.all_volumes}
    # A volume with its own file system cannot hold more than its size.
    enforced = any(volume.has_own_file_system for volume in pod.all_volumes)
    warnings = []
    for backup in backups:
        if warning := check_backup_fits(backup, sizes, "Raise `size` in svc.yml", enforced):
            warnings.append(warning)
    return warnings


def _not_found_message(backup_id: str, service: str, listing: BackupListing) -> str:
    """Return the refusal of an unlisted id.

    A *gap* is a part of a repository that could not be listed. With a gap, the backup may exist.
    """
    latest = ", ".join(
        f"{backup.id} ({backup.instance}, {format_start_time(backup)})"
        for backup in listing.backups[:MAX_SUGGESTED_BACKUPS]
    )
    if not listing.gaps:
        suggestion = f"The latest are {latest}" if latest else "None was found"
        return f"svc.yml can restore no backup {backup_id} of {service}. {suggestion}"
    sentences = [f"it is not known whether backup {backup_id} of {service} exists"]
    for repository, reason in listing.gap_messages.items():
        sentences.append(f"Repository {repository} cannot be read: {reason}")
    if latest:
        sentences.append(f"The latest that could be listed are {latest}")
    return ". ".join(sentences)


def _section_of(service: ServiceSpec, backup: Backup) -> tuple[PodSpec, BackupSpec]:
    """Return the backup's pod type, and the section of `backups` in svc.yml that restores it."""
    pod_type = type_of(backup.instance)
    sections = {spec.name: (pod, spec) for pod, spec in service.backups.values()}
    pod, spec = sections.get(backup.name, (None, None))
    if pod is None or spec is None or pod.type != pod_type:
        raise CannotRestore(
            f"backup {backup.id} was made by `backups.{backup.name}` of the pod {pod_type}. svc.yml"
            " has no such section, so it is not known how to restore the data. Add the section"
            f" under that name, with `pod: {pod_type}` and `to: {backup.repository}`, then repeat"
            " the command"
        )
    if spec.repository != backup.repository:
        raise CannotRestore(
            f"backup {backup.id} is in the repository {backup.repository}, but"
            f" `backups.{backup.name}` of svc.yml has `to: {spec.repository}`. Write `to:"
            f" {backup.repository}` until the restore is complete, then repeat the command"
        )
    return pod, spec


def _first_fills_others(pod: PodSpec, spec: BackupSpec, backup: Backup) -> bool:
    """Return whether only the first instance gets the backup, and the others copy its data."""
    return pod.min_serving_copies is not None and is_for_all_instances(spec, backup)


def _backups_for_all(
    pod: PodSpec, spec: BackupSpec, named: Backup, listing: BackupListing
) -> dict[str, Backup]:
    """Return the backups that restore the entire pod type, by the instance that gets each."""
    is_single_instance = pod.count == 1 and is_for_all_instances(spec, named)
    if _first_fills_others(pod, spec, named) or is_single_instance:
        return {f"{pod.type}-0": named}
    return backups_of_run(named, [f"{pod.type}-{index}" for index in range(pod.count)], listing)


def _check_instance_count(
    pod: PodSpec, named: Backup, listing: BackupListing, together: bool, force: bool | None
) -> list[str]:
    """Refuse a backup that was made with another `count`, or return a warning if it is forced.

    `together` says that all instances are restored. There are four cases:

    1. One instance made the backup for all. It has all data, so the count does not matter.
    2. The count is the same as then, or may be the same. Nothing is wrong.
    3. svc.yml has fewer instances now. The data of the others is left out, which `--force` accepts.
    4. svc.yml has more instances now. `--force` helps only if one instance is restored alone,
       because the added instances have no backup.

    In cases 3 and 4, `--force` also needs the backup's own instance to exist in svc.yml.
    """
    spec = next(task.backup for task in pod.tasks if task.backup and task.backup.name == named.name)
    instance_exists = named.instance in [f"{pod.type}-{index}" for index in range(pod.count)]
    if is_for_all_instances(spec, named):  # such a backup has all data, whatever the count was
        if together or instance_exists:
            return []
        raise CannotRestore(
            f"backup {named.id} belongs to {named.instance}, and svc.yml has no such instance."
            f" Raise `count` of {pod.type}, then repeat the command"
        )
    old_count = instance_count_at(named, listing)
    if old_count == pod.count:
        return []
    if old_count < pod.count and listing.gaps and not named.manifest:
        return []  # the old count is derived from the listing, whose gaps may hide instances

    lower, higher = sorted((old_count, pod.count))
    others = ", ".join(f"{pod.type}-{index}" for index in range(lower, higher))
    text = (
        f"backup {named.id} is one of a run of {old_count}, and svc.yml has {pod.count} instances"
    )
    if old_count > pod.count:
        text += f": the data of {others} is LEFT OUT"
    else:
        text += f": there is no backup of {others}, whose data was divided among fewer then"
    may_force = instance_exists and (old_count > pod.count or not together)
    if force and may_force:
        return [text[0].upper() + text[1:]]
    text += f". Set `count` of {pod.type} to {old_count}"
    if force is None:
        raise CannotRestore(text)
    text += " first, or begin a new service of that size with the backup"
    if may_force:
        text += ". To restore it all the same, add --force"
    raise CannotRestore(text)


def _check_count_was_stable(
    named: Backup, chosen: Mapping[str, Backup], force: bool | None
) -> list[str]:
    """Refuse a run during which `count` changed, or return a warning if it is forced.

    A new service only gets the warning: it has no `--force`, and no `count` fits all the backups.
    """
    counts = sorted({backup.manifest.count for backup in chosen.values() if backup.manifest})
    if len(counts) < 2:
        return []
    text = (
        f"run of backup {named.id} was made while `count` changed between {counts[0]} and"
        f" {counts[-1]}: data that was moved then may be LEFT OUT, and the instances may not agree"
        " on who is a member"
    )
    if force is not False:
        return [f"The {text}"]
    raise CannotRestore(f"the {text}. Choose another run in `holdfast backup list`, or add --force")


def _checked_choice(
    pod: PodSpec,
    spec: BackupSpec,
    named: Backup,
    chosen: Mapping[str, Backup],
    listing: BackupListing,
    time: str,
    force: bool | None,
    earlier_warnings: Iterable[str],
    now: float,
) -> BackupChoice:
    """Apply the rules to each chosen backup, and return the choice with all warnings."""
    warnings = [*earlier_warnings, *_check_count_was_stable(named, chosen, force)]
    # `time` is "" for the time of the backup, LATEST for the end of the archived log, or a time.
    wanted_time = parse_time(time) if time and time != LATEST else None
    for backup in chosen.values():
        _require_usable(backup)
        warnings += _check_directory(backup, force)
        warnings += _check_last_test(backup, force)
        warnings += _warnings_from_making(backup)
        warnings += _check_volumes_exist(pod, backup, force)
        warnings += _warnings_of_unsaved_paths(pod, backup)
        command = _restore_command_for(spec, backup)
        if time:
            require_reachable_time(spec, command, backup, wanted_time, listing, now)
        # An instance that has missed the run gets its last earlier backup.
        if backup.run != named.run:
            warnings.append(
                f"{backup.instance} has no backup of that run, and gets the OLDER {backup.id} of"
                f" {format_start_time(backup)}"
            )
    if named.manifest is None:
        warnings.append(
            f"Backup {named.id} has no manifest, so it is not known whether svc.yml had the same"
            " `command` and `restore` then"
        )
    normalized_time = wanted_time.isoformat() if wanted_time else time
    for_all = _first_fills_others(pod, spec, named)
    return BackupChoice(pod, spec, chosen, for_all, normalized_time, tuple(warnings))


def _require_usable(backup: Backup) -> None:
    """Refuse a backup that is unsupported, incomplete or damaged. `--force` does not help."""
    # `unsupported` is the reason why this release cannot read the backup, or "".
    if backup.unsupported:
        raise CannotRestore(backup.unsupported)
    subject = f"backup {backup.id} of {backup.instance}"
    advice = "Choose another one from `holdfast backup list`"
    if not backup.stored.complete:
        raise CannotRestore(f"{subject} is incomplete: it is being made, or broke off. {advice}")
    if backup.stored.damaged:
        raise CannotRestore(
            f"{subject} is damaged: the repository has lost parts of it. {advice}, or bring its"
            f" files back and type `holdfast backup verify {backup.id}`"
        )


def _check_directory(backup: Backup, force: bool | None) -> list[str]:
    """Refuse a backup that is in another instance's directory, or warn if it is forced."""
    manifest = backup.manifest
    if manifest is None:
        return []
    maker = f"{manifest.pod}-{manifest.index}"
    if maker == backup.instance:
        return []
    text = f"{backup.id} is in the folder of {backup.instance}, but has the data of {maker}"
    if force:
        return [f"Backup {text}"]
    force_hint = "" if force is None else ", or add --force"
    raise CannotRestore(f"backup {text}. Put each folder in its place{force_hint}")


def _check_last_test(backup: Backup, force: bool | None) -> list[str]:
    """Refuse a backup whose last test restore failed. Only warn if forced, or for a new service."""
    if backup.verified is not False:  # None means that it was never tested
        return []
    text = f"{backup.id} of {backup.instance} has FAILED its last test restore"
    if force is not False:
        return [f"Backup {text}"]
    raise CannotRestore(
        f"backup {text}. Choose another one from `holdfast backup list`, test it again with"
        f" `holdfast backup verify {backup.id}`, or add --force"
    )


def _warnings_from_making(backup: Backup) -> list[str]:
    """Return warnings about problems that occurred while the backup was made."""
    warnings = []
    # Lines of the backup's shell commands that failed without ending the command.
    if failed_lines := backup.stored.failed_lines:
        warnings.append(
            f"Backup {backup.id} of {backup.instance} may LACK data: {', '.join(failed_lines)}"
            " failed when it was made"
        )
    if reason := backup.stored.may_lack_writes:
        warnings.append(f"Backup {backup.id} of {backup.instance} may LACK writes: {reason}")
    # Tasks that were killed in the middle of their shutdown, when they stopped for the backup.
    if killed := backup.stored.killed:
        warnings.append(
            f"Backup {backup.id} of {backup.instance} is as after a CRASH: {', '.join(killed)}"
            " was killed or ended when it was made"
        )
    return warnings


def _check_volumes_exist(pod: PodSpec, backup: Backup, force: bool | None) -> list[str]:
    """Refuse a backup that was made with a volume that svc.yml lacks, or warn if it is forced."""
    manifest = backup.manifest
    if manifest is None:
        return []
    current_paths = pod.volume_paths
    missing = [volume.path for volume in manifest.volumes if volume.path not in current_paths]
    if not missing:
        return []
    text = f"{backup.id} was made with the volume {', '.join(missing)}, which svc.yml does not have"
    # An archive of the volumes' files needs each volume. A `restore` command may do without one.
    may_force = force is not None and manifest.method != FILES
    if force and may_force:
        return [f"Backup {text}"]
    force_hint = ". If `restore` writes nothing there, add --force" if may_force else ""
    raise CannotRestore(f"backup {text}. Add it to the pod {pod.type}{force_hint}")


def _warnings_of_unsaved_paths(pod: PodSpec, backup: Backup) -> list[str]:
    """Return warnings about the pod's volumes, links and mounts whose data the backup lacks."""
    manifest = backup.manifest
    if manifest is None:
        return []
    warnings = []
    saved_paths = {volume.path for volume in manifest.volumes}
    if added_paths := [path for path in pod.volume_paths if path not in saved_paths]:
        effect = (
            "It starts EMPTY" if manifest.unpacks else "It has only what `restore` writes there"
        )
        warnings.append(
            f"Backup {backup.id} was made without the volume {', '.join(added_paths)}. {effect}"
        )
    # Symbolic links that lead out of the volumes.
    if manifest.links_out:
        links = ", ".join(manifest.links_out)
        warnings.append(f"Backup {backup.id} does not have what is behind the links {links}")
    # An archive of files (the method FILES) has only the volumes, and no other writable mount.
    mounts = writable_mounts(pod) if manifest.method == FILES else ()
    if mounts:
        warnings.append(
            f"Backup {backup.id} does not have {', '.join(mounts)}, which is NOT restored"
        )
    return warnings


def _restore_command_for(spec: BackupSpec, backup: Backup) -> str:
    """Return the shell command that will read the backup, or "" if the backup is only unpacked.

    Raise CannotRestore if the section of svc.yml cannot read the backup.
    """
    command = "" if spec.restore == UNPACK else spec.restore
    try:
        return restore_command(backup.stored, command, spec.snapshot is SnapshotMode.COMMAND)
    except Failed as error:
        raise CannotRestore(str(error)) from None
