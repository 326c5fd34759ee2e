"""The causes of a task's end as codes. They reach the scheduler as labels of the last status.

The message of a status is for people and may be reworded; these names and codes never change.
"""

from __future__ import annotations

from typing import Any, NamedTuple

CAUSES_LABEL = "holdfast.causes"
"""The codes, separated by commas. It is there even without any."""
FULL_VOLUME_LABEL = "holdfast.full-volume"
"""The path of a volume that is full; one label for each."""
DAMAGED_VOLUME_LABEL = "holdfast.damaged-volume"
"""The path of a replicated volume whose file system has found itself damaged."""
RESTORE_MARK_LABEL = "holdfast.restore-mark"
"""The mark of a half restored volume, unless that is empty."""
ENCRYPTION_VOLUME_LABEL = "holdfast.encryption-volume"
"""The path of the volume that CANNOT_ENCRYPT, NOT_ENCRYPTED or KEY_REFUSED is about."""
MISMATCH_LABEL = "holdfast.mismatch"
"""A `Mismatch` of `stamp.py`; one label for each volume whose stamp was not the expected one."""

OUT_OF_MEMORY = "out_of_memory"
HEALTH_CHECK = "health_check"
DISK_FULL = "disk_full"
PORT_IN_USE = "port_in_use"
NOT_STARTED = "not_started"
HALF_RESTORED = "half_restored"
FETCH_FAILED = "fetch_failed"
CANNOT_ENCRYPT = "cannot_encrypt"
"""The disk or the kernel cannot encrypt a new volume. Its folder is empty."""
NOT_ENCRYPTED = "not_encrypted"
"""The folder of a volume is plain, or has another key. It was left as it is."""
KEY_REFUSED = "key_refused"
"""The launch lacks the volume's key, or the kernel has not taken it. Another try may succeed."""


class Causes(NamedTuple):
    """What the executor has found out itself about the end of a task."""

    codes: tuple[str, ...] = ()
    full_volumes: tuple[str, ...] = ()
    restore_mark: str = ""
    damaged_volume: str = ""
    encryption_volume: str = ""
    mismatches: tuple[str, ...] = ()

    def labels(self) -> dict[str, Any]:
        """Return them as mesos.v1.Labels."""
        volumes = [{"key": FULL_VOLUME_LABEL, "value": path} for path in self.full_volumes]
        if self.restore_mark:
            volumes.append({"key": RESTORE_MARK_LABEL, "value": self.restore_mark})
        if self.damaged_volume:
            volumes.append({"key": DAMAGED_VOLUME_LABEL, "value": self.damaged_volume})
        if self.encryption_volume:
            volumes.append({"key": ENCRYPTION_VOLUME_LABEL, "value": self.encryption_volume})
        volumes += [{"key": MISMATCH_LABEL, "value": each} for each in self.mismatches]
        return {"labels": [{"key": CAUSES_LABEL, "value": ",".join(self.codes)}, *volumes]}


NO_CAUSES = Causes()
