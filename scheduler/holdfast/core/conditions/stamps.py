"""Reports a pod instance whose volume has other or older data than expected.

The executor writes a stamp into the extended attributes of each local volume's directory. The stamp
has the id of the volume, and a counter that only grows. So the executor notices if the directory
was exchanged, or has returned to an earlier state, as after the restore of a disk snapshot. No task
then starts on the volume until an operator decides.

This module turns the recorded mismatch into a condition, which is a fault that operators are shown.
`instances.py` calls it with the view, a snapshot of the service.
"""

import re

from holdfast.core.conditions.codes import ConditionCode
from holdfast.core.conditions.condition import Condition, instance_subject
from holdfast.core.conditions.data_impact import make_instance_condition
from holdfast.core.instances.data_loss import duration
from holdfast.core.records.pods import Pod
from holdfast.core.records.reservations import Volume
from holdfast.core.records.stamps import StampMismatch
from holdfast.core.view import View
from holdfast_executor.contract.stamp import MOVED_AWAY, OLDER, OTHER_VOLUME

_VOLUME_ID = re.compile(r"[\w.#-]{1,200}", re.ASCII)
"""The form of a volume id. A task can write any text into a stamp, so other texts are not shown."""


def wrong_data_condition(view: View, pod: Pod) -> Condition | None:
    """Return the condition of the instance if a volume has the wrong data, and otherwise None."""
    volumes = pod.wrong_volumes
    if not volumes or pod.reservation is None:
        return None
    # `stamp.wrong` is the stored mismatch: how the stamp that was found differs from the expected
    # one.
    mismatches = [volume.stamp.wrong for volume in volumes if volume.stamp.wrong is not None]
    serves_wrong_data = any(_is_served_to_clients(pod, mismatch) for mismatch in mismatches)
    state = "runs on the wrong data" if serves_wrong_data else "does not start"
    data = "Its clients get outdated data, and write to it." if serves_wrong_data else ""

    host = pod.reservation.hostname
    descriptions = [
        f"volume {volume.path} on {host} {describe_mismatch(volume)}" for volume in volumes
    ]
    text = f"{pod.name} {state}: {'; '.join(descriptions)}"
    since = min(mismatch.since for mismatch in mismatches)
    subject = instance_subject(pod.name)
    command = "holdfast volumes list"
    return make_instance_condition(
        view, ConditionCode.VOLUME_MISMATCH, subject, since, text, command, data=data
    )


def _is_served_to_clients(pod: Pod, mismatch: StampMismatch) -> bool:
    """Return whether a server of the instance runs on the wrong data."""
    if mismatch.while_running and pod.has_live_tasks:
        return True  # The stamp went back under a running task, as after a snapshot of a VM.
    # The stamp is also checked when a further task, such as a backup, joins a running server. If
    # that check finds older data, the server is already running on it.
    has_running_server = any(task.running and not task.paused for task in pod.tasks)
    return mismatch.verdict == OLDER and has_running_server


def describe_mismatch(volume: Volume) -> str:
    """Return how the volume's directory differs from the expected volume.

    The phrase follows the name of the volume in a message. The volume must have a mismatch.
    """
    mismatch = volume.stamp.wrong
    assert mismatch is not None
    # `newest_reported` and `mismatch.found` are two states of the stamp, each with its time: the
    # newest that an executor has ever reported, and the one that is in the directory now.
    newest_reported = volume.stamp.reported
    if mismatch.verdict == OLDER and mismatch.found is not None and newest_reported is not None:
        lost_seconds = newest_reported.time - mismatch.found.time
        amount = f"about {duration(lost_seconds)} " if lost_seconds > 0 else ""
        return f"is {amount}older than it was, as after a return to a snapshot or on a cloned disk"
    # A move has copied the data to another agent and has marked this directory, but the scheduler's
    # records are from before that move.
    if mismatch.verdict == MOVED_AWAY:
        return "was left by a move that the records lack, so the newer data is on another volume"
    if mismatch.verdict == OTHER_VOLUME:
        is_safe_to_show = _VOLUME_ID.fullmatch(mismatch.other_volume)
        other_volume = mismatch.other_volume if is_safe_to_show else "another one"
        return f"should be volume {volume.id}, but its stamp says that it is {other_volume}"
    if mismatch.is_empty:
        return f"should be volume {volume.id}, but is an empty directory"
    return (
        f"should be volume {volume.id}, but has no stamp: it is another directory, or a copy"
        " without extended attributes (`cp -a` and `rsync -aX` copy them)"
    )
