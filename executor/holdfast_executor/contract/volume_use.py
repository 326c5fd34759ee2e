"""What an executor measures of a volume."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import NamedTuple

READ_ONLY = "read-only"
DENIED = "denied"
IO_ERROR = "io-error"
VANISHED = "vanished"
NO_SPACE = "no-space"
"""The faults of a volume. With this one the file system has refused a write for lack of room."""

AGENT_NEEDS_MB = 20
"""With less free on the disk of its sandboxes, an agent may exit when it starts or stops a task.
Executors report at once when that begins or ends."""

ENV_VANISHED = "HOLDFAST_VANISHED"
"""The paths of the volumes that have vanished, as a JSON list. No task starts if one is empty
and has no stamp."""


def vanished_paths(environment: Mapping[str, str]) -> list[str]:
    """Return the paths in ENV_VANISHED. Raises ValueError."""
    paths = json.loads(environment.get(ENV_VANISHED, "[]"))
    if not isinstance(paths, list):
        raise ValueError(f"{ENV_VANISHED} is no list")
    return paths


class VolumeUse(NamedTuple):
    """The use of a volume, in MB: its files take `used`.

    Its file system has `disk` MB, of which `free` are left for everybody who has a volume on it.
    """

    used: float
    disk: float
    free: float


class VolumeState(NamedTuple):
    """The state of a volume. Times are seconds before or after the report: clocks may differ.

    The file system answered last `probed_ago`. `disk` and `free` are as in VolumeUse, and 0 if it
    has never answered; `inodes` is 0 where their number has no limit. A `fault` has lasted for
    `fault_for`, and `error` is what the system says of it. The files were counted `counted_ago`,
    None if never; the next count should be there in `count_due`, which is negative if it is late.
    `has_files` is 1 if the last probe found something in its folder. `deleted` are the MB of its
    use that deleted files take, because a process still holds them.

    A replicated volume is mounted with that `epoch`. If a write to it has not ended in time, it
    `hangs_for` so long.

    `encrypted_with` is the identifier of the key in the policy that the last probe has read from
    the folder; "" if it has found none.

    `stamp` is the last one that the executor has written to the disk, and `stamp_error` says why
    the last write has failed.
    """

    probed_ago: float = 0.0
    disk: float = 0.0
    free: float = 0.0
    inodes: int = 0
    inodes_free: int = 0
    fault: str = ""
    fault_for: float = 0.0
    error: str = ""
    counted_ago: float | None = 0.0
    count_due: float = 60.0
    has_files: int = 0
    deleted: float = 0.0
    epoch: int = 0
    hangs_for: float = 0.0
    encrypted_with: str = ""
    stamp: str = ""
    stamp_error: str = ""
