"""The condition of an instance whose volume is another one, or older than it was."""

import re

from holdfast.core.conditions.codes import Code
from holdfast.core.conditions.condition import Condition, instance
from holdfast.core.conditions.data import affecting
from holdfast.core.instances.data_loss import duration
from holdfast.core.records.pods import Pod, Volume
from holdfast.core.view import View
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
    text = f"{pod.name} {state}: {findings}"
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
