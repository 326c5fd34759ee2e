"""The format of `TaskInfo.data`: what the scheduler tells the executor about a task.

Task identity, `health_check`, `check` (readiness) and `kill_policy` are in Mesos' own TaskInfo
fields; this record has the rest.
"""

from __future__ import annotations

import base64
import binascii
import json
import math
import signal
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from holdfast_executor.contract import confidential, features
from holdfast_executor.contract.encryption import VolumeKey
from holdfast_executor.contract.entry import Entry
from holdfast_executor.contract.mounts import Mount, why_no_target
from holdfast_executor.contract.port_check import PortCheck
from holdfast_executor.contract.pull import Pull
from holdfast_executor.contract.stamp import StampCheck, check_from_json
from holdfast_executor.contract.transfer import Transfer

VERSION = 1
VERSION_WITH_CONTAINER = 2
"""The version of records with a container. Older executors refuse them instead of running the task
without its container.
"""
VERSION_WITH_FEATURES = 3
"""The version of records that require features. Executors of 0.1.0 and 0.2.0 ignore `requires` and
other unknown keys, but they refuse this version.
"""

HOOK_NAMES = ("create", "replace", "move")


class ContractError(ValueError):
    """The launch record is invalid; the text names the field and what was expected."""


class ConfigTemplate(NamedTuple):
    """A file for the task; `destination` is relative to the sandbox. `content` is rendered or
    copied.
    """

    name: str
    content: str
    destination: str
    render: bool = True


class Hook(NamedTuple):
    """A command that runs once before the task's own; `name` is one of HOOK_NAMES."""

    name: str
    command: str
    timeout_seconds: float


class RLimit(NamedTuple):
    """A POSIX resource limit, `name` as in `RLIMIT_NOFILE`; None means unlimited."""

    name: str
    soft: int | None
    hard: int | None


class Volume(NamedTuple):
    """A persistent volume at `path` in the sandbox; `settings` has those that are not default."""

    path: str
    settings: Mapping[str, Any]


class TaskLaunch(NamedTuple):
    """Everything needed to start a task that Mesos' own TaskInfo fields do not have.

    `output`: empty for the sandbox's `stdout` and `stderr`; a name for `<name>.stdout` and
    `<name>.stderr`, used by pods with several tasks. `container`: the ContainerInfo (JSON) of the
    nested container for the task, with its rlimits; None runs it as a process next to the executor.
    `entry`: how to enter the image; then an empty `command` stands for the image's own.
    `hostname`: the host name in the container, which then has an `entry`.
    `kill_signal`: the name of the signal that asks the command to end.
    `repository`: where the task backs up to. The scheduler puts its credentials in the place of its
    name, as a secret, just before the launch is sent.
    `beside`: the command runs next to the executor, and can enter the container.
    `reports`: once it has finished, the last line of its stdout tells what it has done.
    `for_0_2_0`: it goes to an executor of that release, so it has a version that this one reads,
    unless it requires more than that has.
    `volumes`: only those with settings are sent; the executor finds all in its ExecutorInfo.
    `transfer`: the task is an end of that, and the executor runs it in the place of `command`.
    Of its `container`, only the image is pulled.
    `encryption`: the keys of all encrypted volumes of the executor, in each of its launches.
    `port_checks`: what the checks of the TaskInfo do whose commands are empty.
    `mounts`: what the container has at absolute paths. With None, Mesos gets it as it is.
    `stamps`: what the stamps of the local volumes must be for the task to start.

    A new field is written only if it is used, and `requires` names its feature.
    """

    command: str
    environment: dict[str, str]
    templates: tuple[ConfigTemplate, ...] = ()
    hook: Hook | None = None
    rlimits: tuple[RLimit, ...] = ()
    output: str = ""
    secrets: tuple[confidential.Secret, ...] = ()
    certificates: tuple[confidential.Certificate, ...] = ()
    container: dict[str, Any] | None = None
    kill_signal: str = "SIGTERM"
    repository: str = ""
    reports: bool = False
    beside: bool = False
    entry: Entry | None = None
    for_0_2_0: bool = False
    volumes: tuple[Volume, ...] = ()
    transfer: Transfer | None = None
    pull: Pull | None = None
    encryption: tuple[VolumeKey, ...] = ()
    port_checks: tuple[PortCheck, ...] = ()
    mounts: tuple[Mount, ...] | None = None
    hostname: str = ""
    stamps: StampCheck | None = None

    @property
    def requires(self) -> frozenset[str]:
        """The features without which an executor would not do all that the record says."""
        used = {
            features.UNRENDERED: not all(template.render for template in self.templates),
            features.KILL_SIGNAL: self.kill_signal != "SIGTERM",
            features.PORT_CHECKS: bool(self.port_checks),
            features.REPORTS: self.reports,
            features.MOUNTS: self.mounts is not None,
            features.BESIDE: self.beside,
            features.ENTRY: self.entry is not None,
            features.HOSTNAME: bool(self.hostname),
            features.PULL: self.pull is not None,
            features.TRANSFER: self.transfer is not None,
            features.ENCRYPTION: bool(self.encryption),
            features.STAMPS: self.stamps is not None,
        }
        settings = {features.VOLUME_SETTING + name for v in self.volumes for name in v.settings}
        return frozenset(name for name in used if used[name]) | settings

    def encode(self) -> str:
        """Return the record as base64 text for the JSON field `TaskInfo.data`."""
        text = json.dumps(self.document(), sort_keys=True, separators=(",", ":"))
        return base64.b64encode(text.encode()).decode("ascii")

    def document(self) -> dict[str, Any]:
        """Return the JSON object of the record."""
        requires = self.requires
        version = VERSION if self.container is None else VERSION_WITH_CONTAINER
        if requires - (features.OF_0_2_0 if self.for_0_2_0 else frozenset()):
            version = VERSION_WITH_FEATURES
        document: dict[str, Any] = {
            "version": version,
            "command": self.command,
            "environment": self.environment,
            "templates": [template._asdict() for template in self.templates],
            "hook": None if self.hook is None else self.hook._asdict(),
            "rlimits": [limit._asdict() for limit in self.rlimits],
            "output": self.output,
            "kill_signal": self.kill_signal,
            **confidential.to_json(self.secrets, self.certificates),
        }
        if requires:
            document[features.REQUIRES] = sorted(requires)
        optional = {
            "repository": self.repository,
            "port_checks": [check._asdict() for check in self.port_checks],
            "reports": self.reports,
            "beside": self.beside,
            "entry": self.entry and self.entry._asdict(),
            "hostname": self.hostname,
            "volumes": [volume._asdict() for volume in self.volumes if volume.settings],
            "pull": self.pull and self.pull._asdict(),
            "transfer": self.transfer and self.transfer._asdict(),
            "encryption": [key.to_json() for key in self.encryption],
            "stamps": self.stamps and self.stamps.to_json(),
        }
        document.update({key: value for key, value in optional.items() if value})
        if self.container is not None:
            document["container"] = self.container
        if self.mounts is not None:
            document["mounts"] = [mount._asdict() for mount in self.mounts]
        return document

    @staticmethod
    def decode(data: str) -> TaskLaunch:
        """Return the record in `TaskInfo.data`. Raises ContractError with the name of the wrong
        field.
        """
        return _decode(data)


_PARTS: Mapping[str, tuple[str, ...]] = {
    "templates": ConfigTemplate._fields,
    "mounts": Mount._fields,
    "hook": Hook._fields,
    "entry": Entry._fields,
    "port_checks": PortCheck._fields,
    "rlimits": RLimit._fields,
    "volumes": Volume._fields,
    "pull": Pull._fields,
    "transfer": Transfer._fields,
    "encryption": VolumeKey._fields,
    "stamps": StampCheck._fields,
    "secrets": confidential.Secret._fields,
    "certificates": confidential.Certificate._fields,
}
"""The keys of the objects in a record. Those of `container` are for the agent to judge."""


def _check_known(document: Mapping[str, Any]) -> None:
    """Raise ContractError for a version, feature or key that this executor does not know."""
    try:
        version = document.get("version")
        if version not in (VERSION, VERSION_WITH_CONTAINER, VERSION_WITH_FEATURES):
            raise ValueError(
                f"it has version {version!r}, but this executor reads versions {VERSION} to"
                f" {VERSION_WITH_FEATURES}"
            )
        features.check_required(document)
        keys = set(TaskLaunch._fields) - {"for_0_2_0"}
        features.check_keys(document, (*keys, "version", features.REQUIRES))
        for key, known in _PARTS.items():
            value = document.get(key)
            for number, item in enumerate(value if isinstance(value, list) else [value]):
                if isinstance(item, dict):
                    features.check_keys(item, known, key if item is value else f"{key}[{number}]")
        for where, item in _objects(document, "volumes"):
            settings = _object(item.get("settings"), f"{where}.settings")
            features.check_keys(settings, features.VOLUME_SETTINGS, f"{where}.settings")
    except ValueError as error:
        raise ContractError(
            f"the launch was refused: {error}. Nothing was run. `holdfast pod restart` starts the"
            " executor of the scheduler's release"
        ) from None


def _decode(data: str) -> TaskLaunch:
    try:
        document = json.loads(base64.b64decode(data, validate=True))
    except (binascii.Error, ValueError) as error:
        raise ContractError(f"task data is not base64 of JSON: {error}") from None
    _check_known(_object(document, "task data"))
    version = document["version"]
    contained = version == VERSION_WITH_CONTAINER or "container" in document
    try:
        secrets, certificates = confidential.from_json(document)
    except ValueError as error:
        raise ContractError(str(error)) from None
    return TaskLaunch(
        command=_text(document, "command"),
        environment=_environment(document),
        templates=tuple(
            ConfigTemplate(
                name=_plain_name(item, "name", where),
                content=_text(item, "content", where),
                destination=_text(item, "destination", where),
                render=item.get("render") is not False,
            )
            for where, item in _objects(document, "templates")
        ),
        hook=None if document.get("hook") is None else _hook(_object(document["hook"], "hook")),
        rlimits=tuple(
            RLimit(
                name=_rlimit_name(item, where),
                soft=_limit(item, "soft", where),
                hard=_limit(item, "hard", where),
            )
            for where, item in _objects(document, "rlimits")
        ),
        output=_plain_name(document, "output") if document.get("output") else "",
        port_checks=tuple(_port_check(*each) for each in _objects(document, "port_checks")),
        secrets=secrets,
        certificates=certificates,
        container=_object(document.get("container"), "container") if contained else None,
        kill_signal=_signal_name(document.get("kill_signal", "SIGTERM")),
        repository=_text(document, "repository") if "repository" in document else "",
        reports=document.get("reports") is True,
        beside=document.get("beside") is True,
        entry=Entry(**_object(document["entry"], "entry")) if "entry" in document else None,
        hostname=_text(document, "hostname") if "hostname" in document else "",
        for_0_2_0=version != VERSION_WITH_FEATURES and features.REQUIRES in document,
        volumes=tuple(_volume(item, where) for where, item in _objects(document, "volumes")),
        pull=_pull(document["pull"]) if "pull" in document else None,
        mounts=tuple(_mounts(document)) if contained and "mounts" in document else None,
        transfer=_transfer(document["transfer"]) if "transfer" in document else None,
        encryption=tuple(_key(item, where) for where, item in _objects(document, "encryption")),
        stamps=_stamps(document["stamps"]) if "stamps" in document else None,
    )


def _stamps(value: object) -> StampCheck:
    try:
        check = check_from_json(_object(value, "stamps"))
    except (KeyError, TypeError, ValueError) as error:
        raise ContractError(f"stamps: expected a launch and its volumes: {error!r}") from None
    for volume in check.volumes:
        _plain_name(volume._asdict(), "path", "stamps.volumes")
    return check


def _port_check(where: str, item: Mapping[str, Any]) -> PortCheck:
    kind, scheme, path = (_text(item, key, where) for key in ("kind", "scheme", "path"))
    try:
        statuses = tuple((int(first), int(last)) for first, last in item["statuses"])
        return PortCheck(kind, scheme, int(item["port"]), path, statuses)
    except (KeyError, TypeError, ValueError):
        raise ContractError(f"{where}: expected a port, and pairs of status codes") from None


def _mounts(document: Mapping[str, Any]) -> Iterator[Mount]:
    for where, item in _objects(document, "mounts"):
        source, target = _text(item, "source", where), _text(item, "target", where)
        if {"", ".", ".."} & set(source.split("/")) or why_no_target(target):
            raise ContractError(f"{where}: {source!r} cannot be mounted at {target!r}")
        yield Mount(source, target, item.get("writable") is True)


def _key(item: Mapping[str, Any], where: str) -> VolumeKey:
    _plain_name(item, "path", where)
    try:
        return VolumeKey.from_json(item)
    except ValueError as error:
        raise ContractError(f"{where}: {error}") from None


def _transfer(value: object) -> Transfer:
    item = _object(value, "transfer")
    paths = item.get("volumes")
    if not isinstance(paths, list):
        raise ContractError(f"transfer.volumes: expected a list, found {_kind(paths)}")
    return Transfer(
        session=_text(item, "session", "transfer"),
        sends=item.get("sends") is True,
        host=_text(item, "host", "transfer"),
        port=_limit(item, "port", "transfer") or 0,
        volumes=tuple(_plain_name({"volumes": path}, "volumes", "transfer") for path in paths),
        limit=_limit(item, "limit", "transfer") or 0,
        fresh=item.get("fresh") is True,
        memory_mb=_limit(item, "memory_mb", "transfer") or 0,
    )


def _pull(value: object) -> Pull:
    item = _object(value, "pull")
    blobs, source = item.get("blobs"), _text(item, "source", "pull")
    if not isinstance(blobs, list) or (source and not blobs):
        raise ContractError(f"pull.blobs: expected digests, found {_kind(blobs)}")
    own_network = item.get("own_network") is True
    return Pull(_text(item, "store", "pull"), source, tuple(map(str, blobs)), own_network)


def _signal_name(value: object) -> str:
    if not isinstance(value, str) or value not in signal.Signals.__members__:
        raise ContractError(f"kill_signal: expected the name of a signal, found {value!r}")
    return value


def _volume(item: Mapping[str, Any], where: str) -> Volume:
    for name, value in item["settings"].items():
        kind = features.VOLUME_SETTINGS[name]
        if not isinstance(value, kind):
            raise ContractError(f"{where}.{name}: expected {kind.__name__}, found {_kind(value)}")
    return Volume(_plain_name(item, "path", where), item["settings"])


def _hook(value: Mapping[str, Any]) -> Hook:
    name = _text(value, "name", "hook")
    if name not in HOOK_NAMES:
        raise ContractError(f"hook.name: expected one of {', '.join(HOOK_NAMES)}, found {name!r}")
    timeout = value.get("timeout_seconds")
    if isinstance(timeout, bool) or not isinstance(timeout, (int, float)):
        raise ContractError(f"hook.timeout_seconds: expected a number, found {_kind(timeout)}")
    if not (math.isfinite(timeout) and timeout > 0):
        raise ContractError(f"hook.timeout_seconds: expected more than 0, found {timeout}")
    return Hook(name=name, command=_text(value, "command", "hook"), timeout_seconds=float(timeout))


def _environment(document: Mapping[str, Any]) -> dict[str, str]:
    value = _object(document.get("environment"), "environment")
    for name, text in value.items():
        if not name or "=" in name or "\0" in name:
            raise ContractError(f"environment: {name!r} is not a valid name of a variable")
        if not isinstance(text, str) or "\0" in text:
            raise ContractError(f"environment.{name}: expected text, found {_kind(text)}")
    return dict(value)


def _objects(document: Mapping[str, Any], key: str) -> list[tuple[str, Mapping[str, Any]]]:
    value = document.get(key, [])
    if not isinstance(value, list):
        raise ContractError(f"{key}: expected a list, found {_kind(value)}")
    items = [(f"{key}[{number}]", item) for number, item in enumerate(value)]
    return [(where, _object(item, where)) for where, item in items]


def _object(value: object, where: str) -> dict[str, Any]:
    if not isinstance(value, dict):
        raise ContractError(f"{where}: expected an object, found {_kind(value)}")
    return value


def _text(document: Mapping[str, Any], key: str, where: str = "") -> str:
    value = document.get(key)
    if not isinstance(value, str):
        path = f"{where}.{key}" if where else key
        raise ContractError(f"{path}: expected text, found {_kind(value)}")
    return value


def _plain_name(document: Mapping[str, Any], key: str, where: str = "") -> str:
    """Return a text that is safe as one component of a file path."""
    value = _text(document, key, where)
    if value in ("", ".", "..") or "/" in value or "\0" in value:
        path = f"{where}.{key}" if where else key
        raise ContractError(f"{path}: {value!r} cannot be the name of a file")
    return value


def _rlimit_name(item: Mapping[str, Any], where: str) -> str:
    name = _text(item, "name", where)
    if not name.startswith("RLIMIT_"):
        raise ContractError(f"{where}.name: expected RLIMIT_..., found {name!r}")
    return name


def _limit(item: Mapping[str, Any], key: str, where: str) -> int | None:
    value = item.get(key)
    if value is None:
        return None
    if isinstance(value, bool) or not isinstance(value, int) or value < 0:
        raise ContractError(f"{where}.{key}: expected a whole number or null, found {value!r}")
    return value


def _kind(value: object) -> str:
    return "nothing" if value is None else type(value).__name__
