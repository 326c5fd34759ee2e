"""Reads one task of svc.yml."""

import posixpath
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from holdfast.inputs.characters import BYTE_ORDER_MARK
from holdfast.inputs.document import MapNode, Null, Scalar
from holdfast.inputs.problems import InputError
from holdfast.inputs.section import Entry, Section, open_section
from holdfast.inputs.units import MEGABYTES, SECONDS
from holdfast.service import vocabulary
from holdfast.service.check_section import read_health_check, read_readiness_check
from holdfast.service.command_section import with_command
from holdfast.service.container_section import read_secrets
from holdfast.service.model import (
    ConfigSpec,
    DiscoverySpec,
    EncryptionType,
    Goal,
    IpcMode,
    KillSignal,
    ResourceSetSpec,
    TaskSpec,
    TransportEncryptionSpec,
    Visibility,
    implicit_set_id,
)
from holdfast.service.resource_section import dns_name, read_resources
from holdfast.service.template_lines import KEEP_BRACES
from holdfast_executor.contract import mustache

MAX_KILL_GRACE_S = 3600  # the longest time for which dcos-commons declines offers
MAX_TEMPLATE_BYTES = 1024 * 1024  # the limit of dcos-commons' bootstrap
_ANY_LINE_ENDS = frozenset({"json", "properties", "toml", "xml", "yaml", "yml"})
"""Formats that define CR LF as the end of a line."""
_FILE_NAME = re.compile(r"[A-Za-z0-9_][A-Za-z0-9._-]*\Z")
_FOR_OTHERS = f"; {KEEP_BRACES}; `render: false` copies the file unchanged"
# Ignored in a task that uses a resource set (dcos-commons), except for volumes; see below.
_INLINE = ("cpus", "gpus", "memory", "resource-limits", "ports")


@dataclass(frozen=True, slots=True)
class TaskSources:
    """Inputs for a task besides its own keys: template files, variables for its pod, and the ids of
    the pod's resource sets.
    """

    read_template: Callable[[str], str]
    routed_env: Mapping[str, str]
    resource_sets: Sequence[str]
    has_image: bool


def read_task(section: Section, name: str, sources: TaskSources) -> TaskSpec:
    """Return the task in `section`; errors go to the section's report."""
    resource_set = _resource_set(section, sources.resource_sets)
    own = ResourceSetSpec("")
    if resource_set is None:
        own = read_resources(section, implicit_set_id(name))
    ipc_mode = section.member("ipc-mode", IpcMode)
    shm_size = read_shm_size(section)
    if ipc_mode is IpcMode.SHARE_PARENT and shm_size:
        section.error(
            "shm-size", "has no effect with SHARE_PARENT, which uses the pod's /dev/shm; remove it"
        )
    env, derived_env = _env(section, "env"), _env(section, "derived-env")
    for twice in sorted(env.keys() & derived_env.keys()):
        section.error("derived-env", f"{twice} is also set in `env`; remove one")
    task = TaskSpec(
        name=name,
        goal=_goal(section),
        cmd=section.words("cmd", "" if sources.has_image else None),
        cpus=own.cpus,
        memory_mb=own.memory_mb,
        env={**env, **sources.routed_env},
        derived_env=derived_env,
        ports=own.ports,
        volumes=own.volumes,
        configs=_configs(section, sources),
        health_check=read_health_check(section),
        readiness_check=read_readiness_check(section),
        kill_grace_period=section.whole(
            "kill-grace-period", 0, least=0, most=MAX_KILL_GRACE_S, unit=SECONDS
        ),
        kill_signal=section.member("kill-signal", KillSignal) or KillSignal.SIGTERM,
        essential=section.boolean("essential", True),
        labels=_labels(section),
        gpus=own.gpus,
        limits=own.limits,
        resource_set=resource_set,
        discovery=_discovery(section),
        transport_encryption=_transport_encryption(section),
        ipc_mode=ipc_mode,
        shm_size_mb=shm_size,
        secrets=read_secrets(section),
    )
    return with_command(task, section, sources.has_image)


def _labels(section: Section) -> dict[str, str]:
    """Return the labels: pairs in a text, as in dcos-commons, or a mapping, whose values can have
    commas."""
    if isinstance(section.node.entries.get("labels"), MapNode):
        return {entry.name: text for entry, text in _texts_by_name(section, "labels", "label")}
    return section.pairs("labels", ",", ":", strict=False)


def read_shm_size(section: Section) -> int | None:
    """Return the size of /dev/shm in MB; None if it is not set."""
    return section.whole("shm-size", least=1, unit=MEGABYTES) if section.has("shm-size") else None


def _resource_set(section: Section, known: Sequence[str]) -> str | None:
    name = section.text("resource-set", "")
    if not name.strip():
        return None
    if known:
        section.choice("resource-set", known)
    else:
        section.error(
            "resource-set", f"unknown resource set {name!r}; the pod has no `resource-sets`"
        )
    for key in _INLINE:
        if section.has(key):
            section.warn(key, f"is ignored, because the task uses the resources of {name!r}")
    for key in ("volume", "volumes"):
        if section.has(key):
            # dcos-commons ignores these, too, but then the data would be lost with the sandbox.
            section.error(
                key,
                f"cannot be used with `resource-set`: the task uses the volumes of {name!r}; move "
                "the volume there",
            )
    return name


def _goal(section: Section) -> Goal:
    text = section.text("goal")
    if text.upper() in Goal.__members__:
        return Goal[text.upper()]
    if text.upper() == "FINISHED":
        section.warn("goal", "FINISHED (early dcos-commons) is read as ONCE; write ONCE")
        return Goal.ONCE
    if isinstance(section.node.entries.get("goal"), Scalar):
        section.error("goal", f"expected RUNNING, FINISH or ONCE, found {text!r}")
    return Goal.RUNNING


def _env(section: Section, key: str) -> dict[str, str]:
    env = {}
    for entry, text in _texts_by_name(section, key, "variable"):
        env[entry.name] = text
        if not entry.name or "=" in entry.name or "\0" in entry.name:
            name, equals, _ = entry.name.partition("=")  # the rest may be a password
            remedy = "; write `NAME: value`" if equals else ""
            why = f"is not a valid name of an environment variable{remedy}"
            section.report.error(entry.line, f"{section.at(key)}.{name}{equals}", why)
    return env


def _texts_by_name(section: Section, key: str, what: str) -> Iterator[tuple[Entry, str]]:
    """Yield the texts of an optional mapping; a name without a value has an empty one."""
    for entry in section.named(key, what=what):
        match entry.node:
            case Null():
                if joined := re.match(r"([^:= ]+)[: ]", entry.name):
                    why = f"{what} {joined[1]} is not set, as its value became part of its name"
                    remedy = "write `NAME: value`, with a space after the colon"
                    section.report.remark(entry.line, section.at(key), f"{why}; {remedy}")
                yield entry, ""
            case Scalar(text=text) if "\0" not in text:
                yield entry, text
            case _:
                section.unexpected(entry, "a text")


def _configs(section: Section, sources: TaskSources) -> tuple[ConfigSpec, ...]:
    configs: list[ConfigSpec] = []
    for entry in section.named("configs", what="config"):
        config = open_section(entry, vocabulary.CONFIG, section.report)
        if config is None:
            continue
        if not _FILE_NAME.match(entry.name):
            section.report.error(
                entry.line, entry.path, "expected letters, digits, '.', '_' and '-'"
            )
        template, dest = config.words("template"), config.words("dest")
        clean = posixpath.normpath(dest) if dest else ""
        if clean and posixpath.normpath(posixpath.join("/sandbox", dest)) in ("/", "/sandbox"):
            config.error("dest", f"expected the path of a file, found {dest!r}")
        elif config_leads_out(dest) and not sources.has_image:
            config.warn(
                "dest",
                f"{dest!r} is outside the sandbox, so the file stays on the agent after the task "
                "ends",
            )
        if clean and any(clean == posixpath.normpath(o.dest) for o in configs if o.dest):
            config.error(
                "dest",
                f"{dest!r} is already written by another config of this task; choose another",
            )
        render = config.boolean("render", True)
        content = ""
        if template.strip():
            content = read_template_file(
                config, template, sources.read_template, render, _FOR_OTHERS
            )
        configs.append(ConfigSpec(entry.name, template, dest, content, render))
    return tuple(configs)


def config_leads_out(dest: str) -> bool:
    """Return True if a config's destination is outside the sandbox."""
    return posixpath.isabs(dest) or posixpath.normpath(dest).split("/")[0] == ".."


def read_template_file(
    config: Section,
    name: str,
    read_template: Callable[[str], str],
    render: bool = True,
    otherwise: str = "",
    key: str = "template",
) -> str:
    """Return the text of a file next to svc.yml; it must be a valid template if it is rendered.

    `otherwise` extends the message about an invalid template. `key` names the file.
    """
    try:
        content = read_template(name)
        if render:
            mustache.fill(content, {}, mustache.CONFIG)
    except OSError as error:
        reason = error.strerror or str(error)
        config.error(key, f"{name!r} cannot be read: {reason}")
        return ""
    except InputError as error:
        line = f", line {error.problem.line}," if error.problem.line else ""
        other = ", or fetch it with `uris`" if line else ""
        config.error(key, f"{name!r}{line} {error.problem.message}{other}")
        return ""
    except mustache.TemplateError as error:
        config.error(key, f"{name!r} is not a valid Mustache template: {error}{otherwise}")
        return content
    size = len(content.encode())
    if not size:
        config.error(key, f"{name!r} is empty")
    elif size > MAX_TEMPLATE_BYTES:
        config.error(key, f"{name!r} has {size} bytes; at most {MAX_TEMPLATE_BYTES} are allowed")
    if doubt := _saved_on_windows(name, content):
        config.remark(key, f"{name!r} {doubt}")
    return content


def _saved_on_windows(name: str, content: str) -> str:
    """Return a warning about bytes of a template that its program may misread; "" if none."""
    if content.startswith(BYTE_ORDER_MARK):
        return (
            "begins with a byte order mark, which is passed on, and which many programs take for"
            " part of the first line; save it as UTF-8 without BOM"
        )
    if "\r\n" in content and _ANY_LINE_ENDS.isdisjoint(name.split(".")[1:]):
        return (
            "has the line ends of Windows (CR LF), which are passed on, and which shells and"
            " others take for part of a value or path; save it with LF, as `dos2unix` does"
        )
    return ""


def _discovery(section: Section) -> DiscoverySpec | None:
    discovery = section.child("discovery", vocabulary.DISCOVERY)
    if discovery is None:
        return None
    visibility = discovery.member("visibility", Visibility) or Visibility.CLUSTER
    return DiscoverySpec(dns_name(discovery, "prefix"), visibility)


def _transport_encryption(section: Section) -> tuple[TransportEncryptionSpec, ...]:
    found: list[TransportEncryptionSpec] = []
    for entry in section.sections("transport-encryption", vocabulary.TRANSPORT_ENCRYPTION):
        name = entry.words("name")
        if name.strip() and not _FILE_NAME.match(name):
            entry.error(
                "name",
                "expected letters, digits, '.', '_' and '-', because it becomes the name of a "
                f"file; found {name!r}",
            )
        kind = entry.member("type", EncryptionType, required=True)
        spec = TransportEncryptionSpec(name, kind or EncryptionType.TLS)
        if kind and spec in found:
            entry.error("name", f"{name!r} of type {kind} is given twice; remove one")
        found.append(spec)
    return tuple(found)
