"""What the launch of a backup's task asks the program on the agent to do."""

from __future__ import annotations

import json
from enum import Enum
from typing import Mapping, NamedTuple, Sequence

from holdfast.agent.backup.rules.manifest import SavedVolume

PASSWORD, FORMER_PASSWORD = "RESTIC_PASSWORD", "FORMER_RESTIC_PASSWORD"
"""Variables of `env-file`. The second one is tried, too; it is there while the password changes."""

OTHER_PASSWORDS = ("RESTIC_PASSWORD_COMMAND", "RESTIC_PASSWORD_FILE")
"""restic prefers these to PASSWORD. They stay in force: backups may have been made with them."""

LATEST = "latest"
"""In place of a point in time: the end of the log that the service has archived."""


def why_password_unused(environment: Mapping[str, str]) -> str:
    """Return what to do if restic takes its password from elsewhere; otherwise ""."""
    for name in filter(environment.get, OTHER_PASSWORDS):
        return f"restic uses {name}, NOT {PASSWORD}. Put that password there, and unset {name}"
    return ""


class Mode(str, Enum):
    """The kinds of work. The two checks change no data, and run beside the server before it
    stops."""

    BACK_UP = "back-up"
    CHECK_BACKUP = "check-backup"
    RESTORE = "restore"
    CHECK_RESTORE = "check-restore"
    VERIFY = "verify"


class Commands(NamedTuple):
    """The commands of the section in `backups`; "" for those that it lacks, or that do not apply.

    Without `command` the files of the volumes are saved, and without `restore` they are unpacked.
    """

    member: str = ""
    before: str = ""
    command: str = ""
    after: str = ""
    restore: str = ""
    restore_check: str = ""
    new_identity: str = ""
    verify: str = ""
    prune: str = ""


class Work(NamedTuple):
    """`name` is that of the section in `backups`, `snapshot` its key of that name or "command".

    `folder` is where the backup is written or read. `others` are the folders of the instances with
    the same data, if one backs up `for_all`. `witnesses` are folders whose password a new one must
    have. `data` is as in the manifest. With `external`, the instance has external or host volumes
    besides its `volumes`. If those are `replicated`, another agent can take them over.

    `backup_id` is what is restored, checked or verified; a test restore without one takes the last.
    `source_service` made it, and `time` is the point in time, in ISO 8601. `timeout` is the seconds
    that are left, 0 for no limit. All data of the folder is read once in `check_every` seconds:
    0 means the default, and less than that never.

    `unsure` has by key of svc.yml the steps whose failure `set -e` passes over: the first and the
    last line of each, and how it begins. `keep` spares the backups of the `whole_runs`.
    `killed` are the tasks that did not end in time when they were stopped for this backup. The
    `servers` are those without which the instance does not serve.
    `sections` are the pod's other sections of `backups`, each with its `keep`. `last_run` is that
    of the instance's last backup by the records; 0 if nobody would miss one. The instances
    that are `leaving` make no backup, and may still have data that no other one has.
    A new backup is tagged with the `data_class`. A test restore reads only backups of the classes
    that are `readable`; None stands for all. `all_folders` are those of the service in the
    repository; None if only its index tells.

    `hostname` is the host name in the instance's image; "" without an image, or if each container
    gets another name. If it `has_agents_hostname`, the program fills that name in.
    """

    mode: Mode
    service: str
    name: str
    pod: str
    index: int  # type: ignore[assignment]
    count: int  # type: ignore[assignment]
    folder: str
    commands: Commands
    run: int = 0
    snapshot: str = "command"
    for_all: bool = False
    others: tuple[str, ...] = ()
    witnesses: tuple[str, ...] = ()
    volumes: tuple[SavedVolume, ...] = ()
    external: bool = False
    data: tuple[str, ...] = ()
    requires: tuple[str, ...] = ()
    keep: Mapping[str, int] = {}
    backup_id: str = ""
    source_service: str = ""
    time: str = ""
    timeout: float = 0.0
    memory_mb: float = 0.0
    check_every: float = 0.0
    unsure: Mapping[str, Sequence[tuple[int, int, str]]] = {}
    whole_runs: tuple[int, ...] = ()
    killed: tuple[str, ...] = ()
    servers: tuple[str, ...] = ()
    last_run: int = 0
    sections: Mapping[str, Mapping[str, int]] = {}
    replicated: bool = False
    leaving: tuple[str, ...] = ()
    data_class: str = ""
    readable: tuple[str, ...] | None = None
    all_folders: tuple[str, ...] | None = None
    hostname: str = ""
    has_agents_hostname: bool = False

    @property
    def instance(self) -> str:
        return f"{self.pod}-{self.index}"

    @property
    def service_key(self) -> str:
        """The top folder of the service whose backup this is."""
        return self.folder.partition("/")[0]

    def encode(self) -> str:
        """Return it as JSON. It is read by the program that the same launch names."""
        whole = {**self._asdict(), "commands": self.commands._asdict()}
        return json.dumps(whole, separators=(",", ": "))

    @staticmethod
    def decode(text: str) -> Work:
        found = json.loads(text)
        found.update({key: tuple(each) for key, each in found.items() if isinstance(each, list)})
        found["mode"] = Mode(found["mode"])
        found["commands"] = Commands(**found["commands"])
        found["volumes"] = tuple(SavedVolume(*volume) for volume in found["volumes"])
        found["unsure"] = {key: list(map(tuple, each)) for key, each in found["unsure"].items()}
        return Work(**found)
