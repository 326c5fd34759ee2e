"""The condition of an instance whose volume is another one, or older than it was."""

import re
from collections.abc import Iterator

from holdfast.core.conditions.codes import Code
from holdfast.core.conditions.condition import Condition, instance
from holdfast.core.conditions.data import affecting
from holdfast.core.disruption.advice import has_check, replace_command
from holdfast.core.instances.copies import only_copy, others_serving
from holdfast.core.instances.data_loss import duration
from holdfast.core.records.pods import Pod, Volume
from holdfast.core.records.runs import Result, ResultCode
from holdfast.core.records.unrecorded import WAY_BACK
from holdfast.core.view import View
from holdfast.service.instance_names import type_of
from holdfast_executor.contract.stamp import MOVED_AWAY, OLDER, OTHER_VOLUME

_VOLUME_ID = re.compile(r"[\w.#-]{1,200}", re.ASCII)
"""A task can write any text into a stamp. Only what looks like an id is shown."""


def wrong_data(view: View, pod: Pod) -> Condition | None:
    """Return the condition of the instance if one of its volumes has the wrong data."""
    volumes = pod.wrong_volumes
    if not volumes or pod.reservation is None:
        return None
    records = [each.stamp.wrong for each in volumes if each.stamp.wrong is not None]
    host = pod.reservation.hostname
    findings = "; ".join(f"volume {each.path} on {host} {finding(each)}" for each in volumes)
    # A backup or another task that joins a running server can be the first to find older data.
    has_server = any(task.running and not task.paused for task in pod.tasks)
    serves = any(
        (each.while_running and pod.has_live_tasks) or (each.verdict == OLDER and has_server)
        for each in records
    )
    state = "runs on the wrong data" if serves else "does not start"
    ways = " ".join(_ways_out(view, pod, host))
    text = f"{pod.name} {state}: {findings}. The ways out, best first: {ways}"
    data = "Its clients get outdated data, and write to it." if serves else ""
    since = min(each.since for each in records)
    subject, command = instance(pod.name), "holdfast volumes list"
    return affecting(view, Code.VOLUME_MISMATCH, subject, since, text, command, data=data)


def finding(volume: Volume) -> str:
    """Return what is in the place of the volume and what was expected, to follow its name."""
    wrong, reported = volume.stamp.wrong, volume.stamp.reported
    assert wrong is not None
    if wrong.verdict == OLDER and wrong.found is not None and reported is not None:
        gap = reported.time - wrong.found.time
        by = f"about {duration(gap)} " if gap > 0 else ""
        return f"is {by}older than it was, as after a return to a snapshot or on a cloned disk"
    if wrong.verdict == MOVED_AWAY:
        return "was left by a move that the records lack, so the newer data is on another volume"
    if wrong.verdict == OTHER_VOLUME:
        name = wrong.other_volume if _VOLUME_ID.fullmatch(wrong.other_volume) else "another one"
        return f"should be volume {volume.id}, but its stamp says that it is {name}"
    if wrong.is_empty:
        return f"should be volume {volume.id}, but is an empty directory"
    return (
        f"should be volume {volume.id}, but has no stamp: it is another directory, or a copy"
        " without extended attributes (`cp -a` and `rsync -aX` copy them)"
    )


def _ways_out(view: View, pod: Pod, host: str) -> Iterator[str]:
    """Yield the remedies as numbered sentences, those first that keep the most data."""
    name = pod.name
    verdicts = {each.stamp.wrong.verdict for each in pod.wrong_volumes if each.stamp.wrong}
    if MOVED_AWAY in verdicts:
        ways = [f"To keep the newer data, {WAY_BACK}."]
    else:
        ways = [f"Put the right disk or directory back on {host}: `holdfast pod restart {name}`."]
    for duplicate in view.duplicates.values():
        if duplicate.pod == name and duplicate.may_be_the_original(view.pods):
            command = f"`holdfast volumes restore {duplicate.id}`"
            ways.insert(0, f"Try the other copy, which {duplicate.where} has: {command}.")
    spec = view.service.pod(pod.type)
    if only_copy(spec, others_serving(spec, view.pods, view.upkeep.down, name)) is None:
        command = replace_command(name, has_check(view.service, pod.type))
        ways.append(f"Fill a new volume from the other instances: {command}.")
    if (backup := _last_backup(view, name)) is not None:
        age = duration(view.at - backup.began)
        ways.append(f"Restore the backup from {age} ago: `holdfast restore {backup.backup_id}`.")
    ways.append(
        f"Accept what is there, and lose what it lacks: `holdfast pod restart {name} --confirm"
        f" {name}:accept`"
    )
    for number, way in enumerate(ways, 1):
        yield f"({number}) {way}"


def _last_backup(view: View, name: str) -> Result | None:
    """Return the last backup of the instance, or of the member that makes them for its pod type."""
    backups = []
    for (plan, maker), results in view.results.items():
        good = results.good
        if good is None or good.code is not ResultCode.MADE or not good.backup_id:
            continue
        if maker == name or (type_of(maker) == type_of(name) and _is_for_all(view, name, plan)):
            backups.append(good)
    return max(backups, key=lambda each: each.began, default=None)


def _is_for_all(view: View, name: str, plan: str) -> bool:
    tasks = view.service.pod(type_of(name)).tasks
    return any(task.name == plan and task.backup and task.backup.member for task in tasks)
