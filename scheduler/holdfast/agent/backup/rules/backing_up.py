"""Makes a backup: checks the repository, saves the data and its manifest, applies `keep`."""

from __future__ import annotations

import json
from typing import Any, Iterable, Iterator, Mapping, Sequence

from holdfast.agent.backup.rules import contents, damage, manifest, retention, upkeep
from holdfast.agent.backup.rules.caveats import Caveat, Noticed, last_line, of_failed_lines
from holdfast.agent.backup.rules.contents import Stored
from holdfast.agent.backup.rules.failure_codes import Failed, FailureCode
from holdfast.agent.backup.rules.ports import Instance, Repository
from holdfast.agent.backup.rules.stages import Stage
from holdfast.agent.backup.rules.stream import Meter
from holdfast.agent.backup.rules.work import Work

KEPT = "BACKUPS_KEPT"
"""The variable for `prune`: the backups that are left, as JSON."""

MOST_KEPT_BYTES = 120_000
"""Linux starts no command with a variable of 128 KB."""

MOST_LINKS = 10
"""So many links that lead out are named in the manifest, which is in a tag."""


def check_backup(work: Work, instance: Instance) -> str:
    """Prove that the repository takes a backup, before the server stops for one. The regular check
    is made here, too, and `member` is asked: both while the server runs."""
    _must_be_whole(instance)
    if left := _left_to_another(work, instance):
        raise Failed(left, FailureCode.LEFT_TO_ANOTHER)
    repository, is_new = _opened(work, instance)
    if not is_new:
        damage.make_safe(work, instance, repository, reads=True)
        damage.note_again(work, instance, repository)
    return f"the repository answers, and {work.instance} may stop for its backup"


def back_up(work: Work, instance: Instance) -> str:
    """Return the last line."""
    try:
        _must_be_whole(instance)
        if left := _left_to_another(work, instance):
            return left
        repository, is_new = _opened(work, instance)
        whole = is_new or damage.make_safe(work, instance, repository, work.snapshot != "stop")
        earlier = contents.backups_in(work.folder, repository.snapshots() or ())
        made, not_undone = _save(work, instance, repository, _last_length(earlier))
    except Failed as error:
        raise error.within("no backup was made") from error
    # The new one is good whatever fails from here on, and the next run tries again.
    details, noticed = [f"{made.size} bytes"], list(instance.noticed())
    if made.links_out:
        noticed.insert(0, Noticed(Caveat.LINKS_LEAD_OUT, f"Links: {', '.join(made.links_out)}"))
    is_kept = any(each.run >= work.last_run for each in earlier) or (work.for_all and not is_new)
    if work.last_run and not is_kept:
        words = f"The backup of run {work.last_run} is GONE from this repository"
        noticed.insert(0, Noticed(Caveat.OLDER_DAMAGED, words))
    if why := made.notes.get(manifest.MAY_LACK_WRITES):
        noticed.insert(0, Noticed(Caveat.MAY_LACK_WRITES, why))
    if restarted := instance.restarted():
        words = f"{', '.join(restarted)} ended during the backup, which may be why. Back up again"
        noticed.insert(0, Noticed(Caveat.SERVER_KILLED, words))
    if work.killed:
        words = f"Killed: {', '.join(work.killed)}. A server needs a longer `kill-grace-period`"
        noticed.insert(0, Noticed(Caveat.SERVER_KILLED, words))
    noticed[:0] = [*of_failed_lines(made.failed_lines), *_of_size(work, instance, made, earlier)]
    try:
        if not whole:
            if lost := damage.mark(repository, instance.installation):
                words = f"The repository has lost blocks of {', '.join(lost)}"
                noticed.append(Noticed(Caveat.OLDER_DAMAGED, words))
            damage.renew_reports(repository)
        if any(each.mark for each in earlier):
            damage.unmark(repository, upkeep.listed(repository))
    except Failed as error:
        noticed.append(Noticed(Caveat.OLDER_DAMAGED, f"Older backups may be damaged: {error}"))
    if not_undone is not None:  # the service may still be paused, which is more than a warning
        text = f"backup {made.snapshot[:8]} is complete, but {not_undone}"
        raise Failed(text, not_undone.trouble)
    try:
        if made.failed_lines:
            details.append("No old backup was removed")
        elif removed := _apply_keep(work, instance, repository, made.snapshot, noticed):
            details.append(f"Removed, as `keep` says: {', '.join(removed)}")
    except Failed as error:
        caveat = Caveat.KEEP_FAILED if work.keep else Caveat.PRUNE_FAILED
        what = "Old backups were not removed" if work.keep else "`prune` did not run"
        noticed.append(Noticed(caveat, f"{what}: {error}"))
    return made_line(made.snapshot, work.instance, ". ".join(details), noticed)


def made_line(snapshot: str, instance: str, details: str, noticed: Sequence[Noticed] = ()) -> str:
    """Return the last line of a backup that was made. Its form is a protocol: the executors of
    every release pass it on, and the scheduler finds the id in it. Only details may be reworded."""
    return last_line(f"backup {snapshot[:8]} of {instance}", [details], noticed)


def _of_size(
    work: Work, instance: Instance, made: manifest.Manifest, own: Sequence[Stored]
) -> list[Noticed]:
    earlier = list(own)
    for folder in work.others:
        try:
            earlier += upkeep.readable(instance.repository(folder))
        except Failed as error:
            instance.say(f"The size was not compared with the backups in {folder}: {error}")
    for each in retention.far_larger(earlier, made):
        emptied = each.manifest and each.manifest.had_files and not made.had_files
        words = "The volumes have no file" if emptied else "It is much smaller"
        return [Noticed(Caveat.MUCH_SMALLER, f"{words}, so backup {each.short_id} stays")]
    return []


def _left_to_another(work: Work, instance: Instance) -> str:
    """Return the last line if `member` says no; otherwise ""."""
    if work.commands.member and instance.ask(work.commands.member, {})[0] != 0:
        return f"{work.instance} leaves this backup to another instance"
    return ""


def _must_be_whole(instance: Instance) -> None:
    if instance.is_half_restored():
        raise Failed(
            "the volumes are half restored. Repeat `holdfast restore`, or give the former ones back"
            " with `holdfast volumes restore`",
            FailureCode.HALF_RESTORED,
        )


def _opened(work: Work, instance: Instance) -> tuple[Repository, bool]:
    """Return the repository of the instance, and whether it is new. None is created with a password
    that does not open the other folders of the service."""
    repository = instance.repository(work.folder)
    if repository.snapshots() is not None:
        return repository, False
    for folder in work.witnesses:
        try:
            if instance.repository(folder).snapshots() is not None:
                break
        except Failed as error:
            if error.trouble is not FailureCode.DENIED:
                raise
            instance.say(f"The password was not compared with that of {folder}, of another user")
    repository.create()
    return repository, True


def _last_length(earlier: Sequence[Stored]) -> int:
    """Return the bytes of the last complete backup; 0 without one, or if it is a receipt."""
    last = next((each.manifest for each in reversed(earlier) if each.manifest), None)
    return last.length if last and not last.is_receipt else 0


def _save(
    work: Work, instance: Instance, repository: Repository, expected: int
) -> tuple[manifest.Manifest, Failed | None]:
    """Return the manifest, and the failure of `after` if that came when all data was saved."""
    meter, snapshot, not_undone = Meter(), "", None
    tags = contents.data_tags(work.name, instance.installation, work.run, work.requires)
    if work.data_class:
        tags.append(contents.CLASS_TAG + work.data_class)
    had_files = instance.has_files()
    instance.begin(Stage.BEFORE)
    try:
        with instance.data() as blocks:
            instance.begin(Stage.SAVE, lambda: meter.length, expected)
            snapshot = repository.save(work.name, tags, _not_empty(meter.through(blocks)))
            instance.begin(Stage.FINISH, lambda: meter.length)
    except Failed as error:
        if not (snapshot and work.commands.after and error.trouble is FailureCode.COMMAND_FAILED):
            raise
        not_undone = error
    links = [] if work.commands.command else sorted(instance.links_out())
    if len(links) > MOST_LINKS:
        links[MOST_LINKS:] = [f"and {len(links) - MOST_LINKS} more"]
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
        notes={**_of_leaving(work), **instance.notes()},
        had_files=had_files and instance.has_files(),
        links_out=tuple(links),
        failed_lines=tuple(instance.failed_lines()),
        killed=tuple(dict.fromkeys((*work.killed, *instance.restarted()))),
        hostname=work.hostname,
    )
    if made.is_receipt and manifest.noted_bytes(made.notes, manifest.TOOL_BYTES) is None:
        why = f"the note {manifest.TOOL_BYTES} must be a number of bytes"
        raise Failed(why, FailureCode.COMMAND_FAILED)
    text = json.dumps(made.to_json(), indent=2).encode()
    repository.save(manifest.FILE, contents.manifest_tags(made), [text])
    return made, not_undone


def _of_leaving(work: Work) -> dict[str, str]:
    why = f"what only {', '.join(work.leaving)} had while being removed is in no backup of this run"
    return {manifest.MAY_LACK_WRITES: why} if work.leaving else {}


def _not_empty(blocks: Iterable[bytes]) -> Iterator[bytes]:
    empty = True
    for block in blocks:
        empty = empty and not block
        yield block
    if empty:
        raise Failed("`command` wrote nothing to its output", FailureCode.COMMAND_FAILED)


def _apply_keep(
    work: Work, instance: Instance, own: Repository, made: str, noticed: list[Noticed]
) -> list[str]:
    """Remove old backups, and then let the service remove what only they needed. Return the ids
    of the removed ones. What went wrong after that is added to `noticed`."""
    if not work.keep and not work.commands.prune:
        return []
    instance.begin(Stage.KEEP)
    places = [own, *map(instance.repository, work.others)]
    backups = [each for place in places for each in upkeep.listed(place)]
    _must_be_last([b for b in backups if b.complete and instance.installation in b.tags], made)
    due = retention.to_remove(backups, work.keep, instance.installation, work.whole_runs)
    going = {each.id: each for each in due}
    if work.keep:
        lost = [each for place in places for each in damage.given_up(place, instance)]
        going.update({b.id: b for b in lost if retention.is_dispensable(b, backups)})
    thinned = [place for place in places if any(b.folder == place.folder for b in going.values())]
    for place in thinned:
        upkeep.forget(place, [each for each in going.values() if each.folder == place.folder])
    for place in thinned:
        try:
            place.prune()
        except Failed as error:
            noticed.append(Noticed(Caveat.NO_ROOM_FREED, f"No room was freed: {error}"))
    if work.commands.prune:
        left = [each for each in backups if each.id not in going]
        noticed += [Noticed(Caveat.PRUNE_FAILED, why) for why in _let_prune(work, instance, left)]
    return sorted(each.short_id for each in going.values())


def _let_prune(work: Work, instance: Instance, left: Sequence[Stored]) -> list[str]:
    """Run `prune`, and return what went wrong. With a part of the list it would remove too much."""
    rows = _described(left, work.keep, instance.installation)
    for name, keep in work.sections.items():
        folders = [f"{each.rpartition('/')[0]}/{name}" for each in (work.folder, *work.others)]
        try:
            its = [
                each for folder in folders for each in upkeep.listed(instance.repository(folder))
            ]
        except Failed as error:
            return [f"`prune` did not run: the backups of {name} cannot be listed: {error}"]
        rows += _described(its, keep, instance.installation)
    if "tool-folders" in work.requires or any(each.is_receipt for each in left):
        try:
            receipts = [
                *(each for each in left if each.is_receipt),
                *_other_receipts(work, instance),
            ]
        except Failed as error:
            return [f"`prune` did not run: not all backups of the service can be listed: {error}"]
        named = {row["id"] for row in rows}
        rows += [_row(each, by_keep=False) for each in receipts if each.short_id not in named]
    kept = json.dumps(sorted(rows, key=lambda each: each["began"]), separators=(",", ":"))
    if len(kept) > MOST_KEPT_BYTES:
        return [f"`prune` did not run: {len(rows)} backups do not fit into ${KEPT}. Keep fewer"]
    code, words = instance.ask(work.commands.prune, {KEPT: kept})
    return [f"`prune` ended with exit code {code}: {words}"] if code != 0 else []


def _other_receipts(work: Work, instance: Instance) -> list[Stored]:
    """Return the receipts in the service's other folders, such as those of removed instances and of
    renamed sections. The one tool folder has the data of all. Raises Failed."""
    folders: Iterable[str] | None = work.all_folders
    if folders is None:
        index = instance.repository(f"{work.service_key}/index").snapshots()
        if not index or isinstance(index, contents.Partial):
            raise Failed("the scheduler's index of their folders is missing or damaged")
        folders = contents.entries(index, contents.FOLDER_TAG)
    others = map(instance.repository, sorted({*folders} - {work.folder, *work.others}))
    return [each for place in others for each in upkeep.listed(place) if each.is_receipt]


def _must_be_last(backups: Sequence[Stored], made: str) -> None:
    """Raise Failed if a backup seems to be newer than the one just made: by these times, the wrong
    ones would be removed."""
    last = max(backups, key=lambda each: each.at, default=None)
    if last is None or not any(each.id.startswith(made) for each in backups):
        raise Failed("the storage does not list the new backup yet")
    if not last.id.startswith(made):
        raise Failed(
            f"backup {last.short_id} seems to be newer. Set the clocks of the agents right."
            f" If it is not needed: `holdfast backup delete {last.short_id}`"
        )


def _described(
    backups: Sequence[Stored], keep: Mapping[str, int], installation: str
) -> list[dict[str, Any]]:
    """Return the complete backups of a section for `prune`. `by_keep` is false for those that its
    `keep` does not ask for, such as the last backup of a replaced volume."""
    complete = [each for each in backups if each.complete and not each.is_foreign]
    asked = {each.id for each in retention.asked_for(complete, keep, installation)}
    return [_row(each, each.id in asked) for each in complete]


def _row(backup: Stored, by_keep: bool) -> dict[str, Any]:
    return {
        "id": backup.short_id,
        "backup": backup.folder.rpartition("/")[2],
        "began": backup.at,
        "by_keep": by_keep,
        "notes": backup.manifest.notes if backup.manifest else None,
    }
