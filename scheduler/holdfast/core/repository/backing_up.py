"""Makes a backup: checks the repository, saves the data and its manifest, applies `keep`."""

from __future__ import annotations

import json
from typing import Iterable, Iterator, Sequence

from holdfast.core.repository import contents, manifest, retention, upkeep
from holdfast.core.repository.contents import Stored
from holdfast.core.repository.ports import Instance, Repository
from holdfast.core.repository.stream import Meter
from holdfast.core.repository.trouble import Failed, Trouble
from holdfast.core.repository.work import Work

KEPT = "BACKUPS_KEPT"
"""The variable for `prune`: the backups that are left, as JSON."""


def check_backup(work: Work, instance: Instance) -> str:
    """Prove that the repository takes a backup, before the server stops for one."""
    repository, _ = _opened(work, instance)
    if not repository.is_whole():
        repository.repair()
    return f"the repository answers, and {work.instance} may stop for its backup"


def back_up(work: Work, instance: Instance) -> str:
    """Return the last line. That of a backup that was made is a protocol: the executors of every
    release pass it on, and the scheduler finds the id in it. Only the details may be reworded."""
    if instance.is_half_restored():
        raise Failed("no backup was made: the volumes are half restored", Trouble.HALF_RESTORED)
    if work.commands.member and instance.ask(work.commands.member, {})[0] != 0:
        return f"{work.instance} leaves this backup to another instance"
    try:
        repository, is_new = _opened(work, instance)
        whole = is_new or repository.is_whole()
        if not whole:
            repository.repair()
        made = _save(work, instance, repository)
    except Failed as error:
        raise error.within("no backup was made") from error
    details = [f"{made.length} bytes"]
    try:
        if not whole and (lost := _report_damaged(repository, instance)):
            details.append(f"The repository has lost blocks of {', '.join(lost)}")
        details += _apply_keep(work, instance, repository, made.snapshot)
    except Failed as error:  # the new one is good all the same, and the next run tries again
        details.append(f"Old backups were not removed: {error}")
    return f"backup {made.snapshot[:8]} of {work.instance}: {'. '.join(details)}"


def _opened(work: Work, instance: Instance) -> tuple[Repository, bool]:
    """Return the repository of the instance, and whether it is new. None is created with a password
    that does not open the other folders of the service."""
    repository = instance.repository(work.folder)
    if repository.snapshots() is not None:
        return repository, False
    for folder in work.witnesses:
        if instance.repository(folder).snapshots() is not None:
            break
    repository.create()
    return repository, True


def _save(work: Work, instance: Instance, repository: Repository) -> manifest.Manifest:
    meter = Meter()
    tags = contents.data_tags(work.name, instance.installation, work.run, work.requires)
    with instance.data() as blocks:
        snapshot = repository.save(work.name, tags, _not_empty(meter.through(blocks)))
    made = manifest.Manifest(
        snapshot=snapshot,
        service=work.service,
        installation=instance.installation,
        name=work.name,
        pod=work.pod,
        index=work.index,
        count=work.count,
        run=work.run,
        method=manifest.COMMAND if work.commands.command else manifest.FILES,
        unpacks=not work.commands.restore,
        for_all=work.for_all,
        volumes=work.volumes,
        data=work.data,
        length=meter.length,
        digest=meter.digest,
        ended=instance.now(),
        notes=instance.notes(),
    )
    text = json.dumps(made.to_json(), indent=2).encode()
    repository.save(manifest.FILE, contents.manifest_tags(made), [text])
    return made


def _not_empty(blocks: Iterable[bytes]) -> Iterator[bytes]:
    empty = True
    for block in blocks:
        empty = empty and not block
        yield block
    if empty:
        raise Failed("`command` wrote nothing to its output", Trouble.COMMAND_FAILED)


def _report_damaged(repository: Repository, instance: Instance) -> list[str]:
    """Mark the backups that lack blocks, and return their ids. A new backup may have stored some
    of the lost blocks again."""
    suspects = [each for each in upkeep.listed(repository) if not each.damaged]
    lost = [each for each in suspects if not repository.has_blocks(each.id)]
    for each in lost:
        upkeep.report(repository, each, instance.installation, contents.FAILED, contents.DAMAGED)
    return [each.short_id for each in lost]


def _apply_keep(work: Work, instance: Instance, own: Repository, made: str) -> list[str]:
    """Remove old backups, and then let the service remove what only they needed."""
    if not work.keep:
        return []
    places = [own, *map(instance.repository, work.others)]
    backups = [each for place in places for each in upkeep.listed(place)]
    _must_be_last([each for each in backups if instance.installation in each.tags], made)
    going = retention.to_remove(backups, work.keep, instance.installation)
    for place in places:
        if here := [each for each in going if each.folder == place.folder]:
            upkeep.remove(place, here)
    ids = sorted(each.short_id for each in going)
    details = [f"Removed, as `keep` says: {', '.join(ids)}"] if ids else []
    if work.commands.prune:
        left = [each for each in backups if each.short_id not in ids]
        code, words = instance.ask(work.commands.prune, {KEPT: _described(left, work)})
        if code != 0:
            details.append(f"`prune` ended with exit code {code}: {words}")
    return details


def _must_be_last(backups: Sequence[Stored], made: str) -> None:
    """Raise Failed if a backup seems to be newer than the one just made: by these times, the wrong
    ones would be removed."""
    last = max(backups, key=lambda each: each.at, default=None)
    if last is not None and last.id != made:
        raise Failed(
            f"backup {last.short_id} seems to be newer. Set the clocks of the agents right, and type"
            f" `holdfast backup delete {last.short_id}`"
        )


def _described(backups: Sequence[Stored], work: Work) -> str:
    """Return them for `prune`, the oldest first. `by_keep` is false for those that `keep` does not
    ask for, such as the last backup of a replaced volume."""
    asked = {each.id for each in retention.by_policy([b for b in backups if b.good], work.keep)}
    return json.dumps(
        [
            {
                "id": each.short_id,
                "began": each.at,
                "by_keep": each.id in asked,
                "notes": each.manifest.notes if each.manifest else None,
            }
            for each in sorted(backups, key=lambda each: each.at)
        ]
    )
