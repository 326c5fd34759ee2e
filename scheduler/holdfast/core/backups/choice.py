"""Decides whether a backup can be restored as asked, and which instance gets which backup.

It goes by what the backups say of themselves. For a restore in place and for a new service the
rules are the same; each of them raises CannotRestore with the way out.
"""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime

from holdfast.agent.backup.rules.manifest import FILES
from holdfast.agent.backup.rules.method import restore_command
from holdfast.agent.backup.rules.trouble import Failed
from holdfast.agent.backup.rules.work import LATEST
from holdfast.core.backups.fit import too_small
from holdfast.core.backups.guardrails import last_class, require_class
from holdfast.core.backups.same_run import backups_of_run, began, installation_of, saved_count
from holdfast.core.errors import CannotRestore
from holdfast.core.records.catalog import Backup, Found
from holdfast.core.records.pods import BackupSource
from holdfast.service.backup_section import UNPACK, writable_mounts
from holdfast.service.instance_names import service_key, type_of
from holdfast.service.model import (
    RESTORE_TIME,
    BackupSpec,
    PodSpec,
    ServiceSpec,
    SnapshotMode,
    VolumeKind,
)
from holdfast.service.policy.guardrails import Guardrails
from holdfast.service.policy.model import NO_POLICY, SitePolicy
from holdfast.service.service_name import why_no_service_name

NAMED = 10
"""So many backups are named to somebody who does not know an id: a lost service lists none."""


@dataclass(frozen=True, slots=True)
class Choice:
    """The `backups` that instances of the `pod` type get, by instance. If one is `for_all`, the
    other instances get their data from the first. `notes` are sentences for the operator."""

    pod: PodSpec
    spec: BackupSpec
    backups: Mapping[str, Backup]
    for_all: bool
    time: str
    notes: tuple[str, ...]

    def sources(self, service: str = "") -> dict[str, BackupSource]:
        """Return what is stored of it; `service` made the backups, if it is another one."""
        return {
            name: BackupSource(
                backup.name,
                backup.id,
                self.time,
                instance=backup.instance if backup.instance != name else "",
                service=service,
                for_all=self.for_all if backup.manifest else None,
            )
            for name, backup in self.backups.items()
        }


@dataclass(frozen=True, slots=True)
class Beginning:
    """What the instances of a new service begin with, by name, and sentences for the operator."""

    sources: Mapping[str, BackupSource]
    notes: tuple[str, ...]


def in_place(
    service: ServiceSpec,
    first: Backup,
    found: Found,
    time: str,
    force: bool,
    installations: Collection[str],
    now: float,
) -> Choice:
    """Return the backups with which the service goes back to the `first`. `installations` are the
    ids that its framework has or had."""
    pod, spec = section_of(service, first)
    _refuse_unusable(first)
    together = pod.min_serving_copies is not None
    notes = _other_count(pod, first, found, together, force)
    chosen = _of_all(pod, spec, first, found) if together else {first.instance: first}
    made_by = installation_of(first)
    if made_by and made_by not in installations:
        notes.append(
            f"Backup {first.id} is of ANOTHER installation of {service.name}, with the framework id"
            f" {made_by}"
        )
    return _checked(pod, spec, first, chosen, found, time, force, notes, now)


def maker_of(service: ServiceSpec, given: str) -> str:
    """Return the service whose backups must be listed for `first_sources`; "" for its own.

    `team__db` leads to the folders of team/db, so it must also lead to its class of data.
    """
    typed, _, id_ = given.rpartition("/")
    made_by = typed.rstrip("/").replace("__", "/")
    if typed and (why := why_no_service_name(made_by)):
        raise CannotRestore(f"{typed!r} is not the name of a service: {why}")
    if made_by and service_key(made_by) == service_key(service.name):
        raise CannotRestore(
            f"a copy of {made_by} needs another name, so that it never meets {made_by} or its"
            f" backups. If {made_by} itself is lost, give {id_} alone"
        )
    return made_by


def first_sources(
    service: ServiceSpec,
    given: str,
    time: str,
    found: Found,
    now: float,
    policy: SitePolicy = NO_POLICY,
    classes: Mapping[str, str] | None = None,
) -> Beginning:
    """Return what the instances of a new service begin with.

    `given` is the id of one of its own backups, if the service was lost with its cluster, or
    SERVICE/ID of another service, of which it becomes a copy. Nothing stops for it, so a backup may
    be tried that has failed its test. `classes` are those of the framework's services.
    """
    made_by, id_ = maker_of(service, given), given.rpartition("/")[2]
    first = found.with_id(id_)
    if first is None:
        raise CannotRestore(_not_found(id_, made_by or service.name, found))
    pod, spec = section_of(service, first)
    _refuse_unusable(first)
    if made_by and not spec.new_identity:
        raise CannotRestore(
            f"backups.{spec.name} of svc.yml has no `new-identity`, so the copy could reach"
            f" {made_by}. Write a command that changes what the data has of its cluster, such as"
            " names and addresses of members. It runs after `restore`. If there is nothing of that,"
            " write `new-identity: 'true'`"
        )
    notes = _other_count(pod, first, found, together=True, force=None)
    chosen = _of_all(pod, spec, first, found)
    rails = Guardrails.of(service, policy)
    judged = *chosen.values(), *last_class(found)
    require_class(rails, made_by or service.name, judged, classes or {})
    choice = _checked(pod, spec, first, chosen, found, time, None, notes, now)
    sizes = {volume.path: float(volume.size_mb) for volume in pod.all_volumes}
    known_sizes = all(volume.kind is not VolumeKind.MOUNT for volume in pod.volumes)
    remedy = "Raise `size` in svc.yml"
    enforced = any(volume.has_own_file_system for volume in pod.all_volumes)
    small = [too_small(each, sizes, remedy, enforced) for each in chosen.values() if known_sizes]
    unchecked = "`restore-check` is NOT run for a new service, since it may need a server"
    more = [*filter(None, small), *([unchecked] if spec.restore_check else ())]
    if spec.knows_times and not time:
        more.append(f"Without the time `{LATEST}`, a log archived after the backup is LEFT OUT")
    return Beginning(choice.sources(made_by), (*choice.notes, *more))


def _not_found(id_: str, service: str, found: Found) -> str:
    """Return why the listing lacks the backup. Only a whole listing proves that there is none."""
    latest = ", ".join(f"{e.id} ({e.instance}, {began(e)})" for e in found.backups[:NAMED])
    if not found.unread:
        known = f"The latest are {latest}" if latest else "None was found"
        return f"svc.yml can restore no backup {id_} of {service}. {known}"
    return ". ".join(
        (
            f"it is not known whether backup {id_} of {service} exists",
            *(f"Repository {name} cannot be read: {why}" for name, why in found.unreadable.items()),
            *([f"The latest that could be listed are {latest}"] if latest else ()),
        )
    )


def section_of(service: ServiceSpec, backup: Backup) -> tuple[PodSpec, BackupSpec]:
    """Return the pod that the backup is of, and the section of `backups` that reads it."""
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


def _is_for_all(spec: BackupSpec, backup: Backup) -> bool:
    return backup.manifest.for_all if backup.manifest else bool(spec.member)


def _fills_others(pod: PodSpec, spec: BackupSpec, backup: Backup) -> bool:
    return pod.min_serving_copies is not None and _is_for_all(spec, backup)


def _of_all(pod: PodSpec, spec: BackupSpec, first: Backup, found: Found) -> dict[str, Backup]:
    if _fills_others(pod, spec, first) or (pod.count == 1 and _is_for_all(spec, first)):
        return {f"{pod.type}-0": first}
    return backups_of_run(first, [f"{pod.type}-{index}" for index in range(pod.count)], found)


def _other_count(
    pod: PodSpec, first: Backup, found: Found, together: bool, force: bool | None
) -> list[str]:
    """Refuse a backup of another number of instances, or return the warning if it is forced.

    `force` is None where there is no such option.
    """
    spec = next(t.backup for t in pod.tasks if t.backup and t.backup.name == first.name)
    names = [f"{pod.type}-{index}" for index in range(pod.count)]
    if _is_for_all(spec, first):
        if together or first.instance in names:
            return []
        raise CannotRestore(
            f"backup {first.id} belongs to {first.instance}, and svc.yml has no such instance."
            f" Raise `count` of {pod.type}, then repeat the command"
        )
    count = saved_count(first, found)
    if count == pod.count or (count < pod.count and found.unread and not first.manifest):
        return []
    others = ", ".join(f"{pod.type}-{index}" for index in range(*sorted((count, pod.count))))
    text = f"backup {first.id} is one of a run of {count}, and svc.yml has {pod.count} instances"
    if count > pod.count:
        text += f": the data of {others} is LEFT OUT"
    else:
        text += f": there is no backup of {others}, whose data was divided among fewer then"
    may_force = first.instance in names and (count > pod.count or not together)
    if force and may_force:
        return [text[0].upper() + text[1:]]
    text += f". Set `count` of {pod.type} to {count}"
    if force is None:
        raise CannotRestore(text)
    text += " first, or begin a new service of that size with the backup"
    raise CannotRestore(text + (". To restore it all the same, add --force" if may_force else ""))


def _changing_count(first: Backup, chosen: Mapping[str, Backup], force: bool | None) -> list[str]:
    """Refuse a run during which `count` changed, or return the warning. No `count` fits all its
    backups, so a new service, which has no `force`, may begin with it."""
    counts = sorted({each.manifest.count for each in chosen.values() if each.manifest})
    if len(counts) < 2:
        return []
    text = (
        f"run of backup {first.id} was made while `count` changed between {counts[0]} and"
        f" {counts[-1]}: data that was moved then may be LEFT OUT, and the instances may not agree"
        " on who is a member"
    )
    if force is not False:
        return [f"The {text}"]
    raise CannotRestore(f"the {text}. Choose another run in `holdfast backup list`, or add --force")


def _checked(
    pod: PodSpec,
    spec: BackupSpec,
    first: Backup,
    chosen: Mapping[str, Backup],
    found: Found,
    time: str,
    force: bool | None,
    notes: Iterable[str],
    now: float,
) -> Choice:
    """Return the choice if each backup can be restored; `force` as in `_other_count`."""
    told = [*notes, *_changing_count(first, chosen, force)]
    wanted = _parse_time(time) if time and time != LATEST else None
    for backup in chosen.values():
        _refuse_unusable(backup)
        told += _misplaced(backup, force) + _failed_test(backup, force)
        if lines := backup.stored.failed_lines:
            told.append(
                f"Backup {backup.id} of {backup.instance} may LACK data: {', '.join(lines)} failed"
                " when it was made"
            )
        if why := backup.stored.may_lack_writes:
            told.append(f"Backup {backup.id} of {backup.instance} may LACK writes: {why}")
        if killed := backup.stored.killed:
            told.append(
                f"Backup {backup.id} of {backup.instance} is as after a CRASH: {', '.join(killed)}"
                " was killed or ended when it was made"
            )
        told += _missing_volumes(pod, backup, force) + _left_out(pod, backup)
        command = _reader(spec, backup)
        if time:
            _refuse_time(spec, command, backup, wanted, found, now)
        if backup.run != first.run:
            told.append(
                f"{backup.instance} has no backup of that run, and gets the OLDER {backup.id} of"
                f" {began(backup)}"
            )
    if first.manifest is None:
        told.append(
            f"Backup {first.id} has no manifest, so it is not known whether svc.yml had the same"
            " `command` and `restore` then"
        )
    moment = wanted.isoformat() if wanted else time
    return Choice(pod, spec, chosen, _fills_others(pod, spec, first), moment, tuple(told))


def _refuse_unusable(backup: Backup) -> None:
    if backup.unsupported:
        raise CannotRestore(backup.unsupported)
    what = f"backup {backup.id} of {backup.instance}"
    another = "Choose another one from `holdfast backup list`"
    if not backup.stored.complete:
        raise CannotRestore(f"{what} is incomplete: it is being made, or broke off. {another}")
    if backup.stored.damaged:
        raise CannotRestore(
            f"{what} is damaged: the repository has lost parts of it. {another}, or bring its files"
            f" back and type `holdfast backup verify {backup.id}`"
        )


def _misplaced(backup: Backup, force: bool | None) -> list[str]:
    made = backup.manifest
    if made is None or (maker := f"{made.pod}-{made.index}") == backup.instance:
        return []
    text = f"{backup.id} is in the folder of {backup.instance}, but has the data of {maker}"
    if force:
        return [f"Backup {text}"]
    otherwise = "" if force is None else ", or add --force"
    raise CannotRestore(f"backup {text}. Put each folder in its place{otherwise}")


def _failed_test(backup: Backup, force: bool | None) -> list[str]:
    if backup.verified is not False:
        return []
    text = f"{backup.id} of {backup.instance} has FAILED its last test restore"
    if force is not False:
        return [f"Backup {text}"]
    raise CannotRestore(
        f"backup {text}. Choose another one from `holdfast backup list`, test it again with"
        f" `holdfast backup verify {backup.id}`, or add --force"
    )


def _missing_volumes(pod: PodSpec, backup: Backup, force: bool | None) -> list[str]:
    made = backup.manifest
    has = pod.volume_paths
    missing = [each.path for each in made.volumes if each.path not in has] if made else []
    if made is None or not missing:
        return []
    text = f"{backup.id} was made with the volume {', '.join(missing)}, which svc.yml does not have"
    may_force = force is not None and made.method != FILES
    if force and may_force:
        return [f"Backup {text}"]
    otherwise = ". If `restore` writes nothing there, add --force" if may_force else ""
    raise CannotRestore(f"backup {text}. Add it to the pod {pod.type}{otherwise}")


def _left_out(pod: PodSpec, backup: Backup) -> list[str]:
    """Name the places of the pod's data that the backup does not have."""
    if (made := backup.manifest) is None:
        return []
    told, saved = [], {each.path for each in made.volumes}
    if added := [path for path in pod.volume_paths if path not in saved]:
        result = "It starts EMPTY" if made.unpacks else "It has only what `restore` writes there"
        told.append(f"Backup {backup.id} was made without the volume {', '.join(added)}. {result}")
    if made.links_out:
        links = ", ".join(made.links_out)
        told.append(f"Backup {backup.id} does not have what is behind the links {links}")
    if made.method == FILES and (others := writable_mounts(pod)):
        told.append(f"Backup {backup.id} does not have {', '.join(others)}, which is NOT restored")
    return told


def _reader(spec: BackupSpec, backup: Backup) -> str:
    """Return the command that will read the backup; "" if it is unpacked."""
    restore = "" if spec.restore == UNPACK else spec.restore
    try:
        return restore_command(backup.stored, restore, spec.snapshot is SnapshotMode.COMMAND)
    except Failed as error:
        raise CannotRestore(str(error)) from None


def _parse_time(given: str) -> datetime:
    try:
        found = datetime.fromisoformat(given)
        return (found if found.tzinfo else found.replace(tzinfo=UTC)).astimezone(UTC)
    except (ValueError, OverflowError):
        text = f"expected a time such as 2026-11-24T07:30:00Z, or `{LATEST}`, found {given[:40]!r}"
        raise CannotRestore(text) from None


def _ended(backup: Backup) -> float:
    """Without a manifest only the beginning is known."""
    return backup.manifest.ended if backup.manifest else backup.at


def ended_at(backup: Backup) -> str:
    """Return the earliest time that the backup leads to, rounded up."""
    return datetime.fromtimestamp(_ended(backup) + 0.000999, UTC).isoformat(timespec="milliseconds")


def _refuse_time(
    spec: BackupSpec,
    command: str,
    backup: Backup,
    wanted: datetime | None,
    found: Found,
    now: float,
) -> None:
    if not command or not spec.knows_times:
        reader = f"`restore` of backups.{spec.name} does not use ${RESTORE_TIME}"
        raise CannotRestore(
            f"{reader if command else f'backup {backup.id} is only unpacked'}, so it only returns"
            f" to the time of a backup. Without a time, {backup.id} restores the data of"
            f" {ended_at(backup)}"
        )
    if wanted is None:  # the latest time
        return
    at = wanted.timestamp()
    if at > now:
        raise CannotRestore(f"{wanted.isoformat()} is in the future")
    if at >= _ended(backup):
        return
    for_all = _is_for_all(spec, backup)
    earlier = (
        each
        for each in found.backups
        if (each.name == backup.name if for_all else each.is_like(backup))
        if installation_of(each) == installation_of(backup)
        if each.stored.good and _ended(each) <= at
    )
    use = next((f"Use backup {each.id}" for each in earlier), "There is no earlier backup")
    raise CannotRestore(
        f"backup {backup.id} of {backup.instance} was made after {wanted.isoformat()}, and only"
        f" leads to times from {ended_at(backup)} on. {use}"
    )
