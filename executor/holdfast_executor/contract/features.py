"""The features of executors, which launches and messages can require.

An executor outlives upgrades of the scheduler. Whatever an earlier one would skip, or do in another
way, needs a name here. A name is never removed or reused.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from typing import Any

BASH = "bash"
"""Commands run in bash and get LIBPROCESS_IP and HOLDFAST_VOLUMES. rlimits are capped at the
agent's, and templates keep `{{names}}` that are not variables. Any definition may rely on this,
except one that an executor without it runs already."""

BESIDE = "beside"
EXEC = "exec"
KILL_SIGNAL = "kill-signal"
REPORTS = "reports"
UNRENDERED = "unrendered-configs"
VOLUME_USE = "volume-use"

OF_0_2_0 = frozenset({BASH, BESIDE, EXEC, KILL_SIGNAL, REPORTS, UNRENDERED, VOLUME_USE})
"""What executors of 0.2.0 have. Those of 0.1.0 have none. Neither release reads `requires`."""

ENTRY = "entry"
"""It runs an image's own command, as the image's user, and needs no shell for that."""

EVIDENCE = "evidence"
"""Its reports have the state of volumes and checks, and come once a minute whatever the size of the
volumes. No launch requires it."""

TRANSFER = "transfer"
"""It runs an end of the transfer of a move, and the hook `move`."""

ENCRYPTION = "encryption"
"""It encrypts the volumes whose keys a launch has, and proves that before each task starts."""

DRILLS = "drills"
"""It causes and ends the faults of drills, and runs probes. No launch requires it."""

PORT_CHECKS = "port-checks"
"""It makes TCP and HTTP checks itself."""

PULL = "pull"
"""It makes the agent pull an image before the task starts, also one in the OCI format."""

MOUNTS = "mounts"
"""It mounts volumes and files at absolute paths of an image."""

HOSTNAME = "hostname"
"""It gives the containers of a task a host name of their own."""

STAMPS = "stamps"
"""It checks the stamps of local volumes before each task, and writes them."""

VOLUME_SETTINGS: Mapping[str, type] = {}
"""The settings of a volume that a step of this executor acts on, with their types in JSON. The
names are those of the fields of the scheduler's VolumeSpec."""

VOLUME_SETTING = "volume."
"""Each setting is a feature: its name after this prefix."""

FEATURES = (
    OF_0_2_0
    | {ENTRY, EVIDENCE, TRANSFER, ENCRYPTION, DRILLS, MOUNTS, PORT_CHECKS, PULL}
    | {HOSTNAME, STAMPS}
    | {VOLUME_SETTING + name for name in VOLUME_SETTINGS}
)
"""What this executor has. Add new features here."""

REQUIRES = "requires"


def check_required(document: Mapping[str, Any]) -> None:
    """Raise ValueError if the document requires a feature that this release lacks."""
    required = document.get(REQUIRES, [])
    if not isinstance(required, list) or not all(isinstance(name, str) for name in required):
        raise ValueError(f"{REQUIRES}: expected a list of names")
    _refuse("requires", set(required) - FEATURES)


def check_keys(document: Mapping[str, Any], known: Iterable[str], where: str = "") -> None:
    """Raise ValueError if the document has another key; `where` is its own path."""
    unknown = set(document).difference(known)
    _refuse("has the key", {f"{where}.{key}" if where else key for key in unknown})


def _refuse(verb: str, names: Collection[str]) -> None:
    if names:
        raise ValueError(
            f"it {verb} {', '.join(sorted(names))}, which this release of Holdfast does not know"
        )
