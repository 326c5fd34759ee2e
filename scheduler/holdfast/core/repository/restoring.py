"""Restores a backup into new volumes or for a test, and proves that all of it has arrived."""

from __future__ import annotations

import json
from typing import Iterator

from holdfast.core.repository import contents, manifest, upkeep
from holdfast.core.repository.contents import Stored
from holdfast.core.repository.ports import Instance, Repository, Target
from holdfast.core.repository.stream import Meter
from holdfast.core.repository.trouble import Failed, Trouble
from holdfast.core.repository.work import Work

NOTES, BEGAN = "RESTORE_NOTES", "RESTORE_BEGAN"
"""Variables for the commands: the notes of the manifest as JSON, and when the backup began."""

OF_THE_BACKUP = (Trouble.DAMAGED, Trouble.COMMAND_FAILED)
"""The failures of a test restore that speak against the backup."""


def check_restore(work: Work, instance: Instance) -> str:
    """Prove that the backup is there and fits, before the server stops for its restore."""
    repository = instance.repository(work.folder)
    backup = _found(repository, work.backup_id)
    restore_command(backup, work.commands.restore, bool(work.commands.command))
    if not repository.is_whole():
        repository.repair()
        if not repository.has_blocks(backup.id):
            raise Failed(f"the repository has lost blocks of {backup.short_id}", Trouble.DAMAGED)
    if work.commands.restore_check:
        code, words = instance.ask(work.commands.restore_check, _variables(backup))
        if code != 0:
            why = words or f"exit code {code}"
            raise Failed(f"`restore-check` refuses: {why}", Trouble.RESTORE_REFUSED)
    return f"{work.instance} can be restored from backup {backup.short_id}"


def restore(work: Work, instance: Instance) -> str:
    """Fill the new volumes. They count as half restored until all has succeeded."""
    repository = instance.repository(work.folder)
    try:
        with instance.restoring() as target:
            backup = _found(repository, work.backup_id)
            _fill(work, repository, backup, target)
            if work.commands.new_identity:
                target.run("new-identity", work.commands.new_identity, _variables(backup))
    except Failed as error:
        raise error.within("nothing was started") from error
    if backup.verified is False and not (work.commands.new_identity or work.commands.verify):
        try:
            upkeep.report(repository, backup, instance.installation, contents.VERIFIED)
        except Failed as error:
            instance.say(f"The backup list still says that it cannot be restored: {error}")
    return f"restored {work.instance} from backup {backup.short_id}"


def verify(work: Work, instance: Instance) -> str:
    """Restore a backup apart from the service, and note the result in the repository."""
    repository = instance.repository(work.folder)
    if work.backup_id:
        backup = _found(repository, work.backup_id)
    else:
        backup = _last(work, instance)
        repository = instance.repository(backup.folder)
    try:
        with instance.testing(backup.manifest.length if backup.manifest else 0) as target:
            _fill(work, repository, backup, target)
            if work.commands.verify:
                target.run("verify", work.commands.verify, _variables(backup))
    except Failed as error:
        if error.trouble not in OF_THE_BACKUP:
            raise error.within(f"backup {backup.short_id} was not verified") from error
        damaged = [contents.DAMAGED] if error.trouble is Trouble.DAMAGED else []
        upkeep.report(repository, backup, instance.installation, contents.FAILED, *damaged)
        raise error.within(f"backup {backup.short_id} is not good") from error
    upkeep.report(repository, backup, instance.installation, contents.VERIFIED)
    return f"backup {backup.short_id} was restored on trial, and is good"


def restore_command(backup: Stored, restore: str, by_command: bool) -> str:
    """Return the command that reads the backup; "" to unpack it. Raises Failed if there is none.

    `restore` and `by_command` are what svc.yml has today, which may not be how the backup was made.
    """
    made = backup.manifest
    if made is None or (made.method == manifest.COMMAND) == by_command:
        return restore
    if made.unpacks:
        return ""
    how = "a `command`" if made.method == manifest.COMMAND else "`snapshot` and its own `restore`"
    raise Failed(
        f"backup {backup.short_id} was made with {how}, and svc.yml no longer says how to read that."
        f" Give backups.{made.name} its former keys, then repeat the command",
        Trouble.UNSUPPORTED,
    )


def _fill(work: Work, repository: Repository, backup: Stored, target: Target) -> None:
    command = restore_command(backup, work.commands.restore, bool(work.commands.command))
    blocks = _proven(repository, backup, work.name)
    target.fill(command, blocks, _variables(backup))
    for _ in blocks:  # tar, for one, stops reading before the end
        pass


def _proven(repository: Repository, backup: Stored, file: str) -> Iterator[bytes]:
    """Yield the data, and raise Failed in place of its end unless it is what was saved."""
    meter, made = Meter(), backup.manifest
    yield from meter.through(repository.read(backup.id, file))
    if made is not None and (meter.length, meter.digest) != (made.length, made.digest):
        raise Failed(
            f"what was read is not what was saved: {meter.length} of {made.length} bytes, with"
            " another digest",
            Trouble.DAMAGED,
        )


def _found(repository: Repository, id_: str) -> Stored:
    for backup in upkeep.listed(repository):
        if backup.id.startswith(id_):
            if backup.unsupported:
                raise Failed(backup.unsupported, Trouble.UNSUPPORTED)
            if backup.complete:
                return backup
    raise Failed(f"the repository has no complete backup {id_[:8]}", Trouble.NO_SUCH_BACKUP)


def _last(work: Work, instance: Instance) -> Stored:
    places = map(instance.repository, (work.folder, *work.others))
    complete = [each for place in places for each in upkeep.listed(place) if each.complete]
    if not complete:
        raise Failed("there is no backup yet that could be verified", Trouble.NO_SUCH_BACKUP)
    last = max(complete, key=lambda each: each.at)
    if last.unsupported:
        raise Failed(last.unsupported, Trouble.UNSUPPORTED)
    return last


def _variables(backup: Stored) -> dict[str, str]:
    notes = backup.manifest.notes if backup.manifest else {}
    return {NOTES: json.dumps(notes), BEGAN: f"{backup.at:.0f}"}
