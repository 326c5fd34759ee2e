"""Reports the errors of the translated definition at the keys of Marathon's JSON.

The user never sees a svc.yml that is invalid, so no error may name one of its keys.
"""

import re
from collections.abc import Iterable

from holdfast.inputs.problems import Problem
from holdfast_cli.start.marathon.fields import Fields, Origin

Origins = dict[str, Origin]
"""The origin of each part of svc.yml by its path, such as `pods.db`. The path "" is the whole."""

_IN_MARATHON = {
    "access-mode": "options.capability.accessMode",
    "args": "args cmd exec",
    "cmd": "cmd args command exec",
    "container-path": "containerPath mountPath value",
    "container-port": "containerPort",
    "context": "options.volumeContext",
    "count": "instances scaling.instances",
    "cpus": "cpus resources.cpus",
    "driver-name": "options.dvdi/driver",
    "driver-options": "options",
    "env": "env environment",
    "exact-name": "name value",
    "file": "containerPath mountPath",
    "host-path": "hostPath host value",
    "image": "container.docker.image containers",
    "image-pull-secret": "container.docker.pullConfig",
    "interval": "intervalSeconds",
    "kill-grace-period": "taskKillGracePeriodSeconds lifecycle.killGracePeriodSeconds",
    "labels": "labels",
    "memory": "mem resources.mem",
    "mount": "containerPath mountPath",
    "path": "containerPath path http.path name",
    "placement": "constraints scheduling.placement.constraints",
    "plugin": "options.pluginName",
    "port": "hostPort port containerPort",
    "ports": "portDefinitions ports container.portMappings container.docker.portMappings",
    "profiles": "persistent.profileName",
    "resource-limits": "resourceLimits",
    "seccomp-profile-name": "container.linuxInfo.seccomp linuxInfo.seccomp",
    "shm-size": "container.linuxInfo.ipcInfo linuxInfo.ipcInfo",
    "size": "persistent.size",
    "timeout": "timeoutSeconds",
    "user": "user",
    "vip": "labels",
    "volumes": "container.volumes volumes",
}
"""For a key of svc.yml, the keys that can have its value, below the object of its origin."""

_ONE_WRITER = (
    "several instances would both write to this volume, which can destroy its data. Import one"
    " instance of one app; or, for a file system such as NFS, set `external.shared`, or with CSI"
    " the `accessMode` MULTI_NODE_MULTI_WRITER"
)
_REWORDED = {
    r".*(would both write to|would mount this one volume).*": _ONE_WRITER,
    r"expected an absolute path, such as /var/log, found '/'.*": "Holdfast does not mount the"
    " agent's root directory; mount the directories that the app needs",
    r"expected an absolute path, such as /var/log, (found '.*')\. To put.*": "Holdfast mounts only"
    r" paths of letters, digits, '.', '_' and '-', \1; mount a link to it, or rename it",
    r"the container needs (/dev|/sys|/proc) itself.*": r"the container has its own \1; choose"
    r" another path, such as /host\1",
    r"(\w+ allows no writes);.*": r"\1; set the volume's `mode` to RO",
    r".*a definition (?:has|can have) (at most \d+ \w+).*": r"is too large: a service has \1;"
    " import fewer apps at a time, or move long texts into fetched files",
    r"expected the `type` in the plugin's file on the agents: (.*)": r"expected \1",
    r"(this key is too long|expected at least one \w+, found none).*": "has a name or a path that"
    " is too long; shorten it",
}
_ONLY_IN_SVC_YML = re.compile(r"`|^With the variable|^The line has the|with a unit|^write it in")
_CLAUSE = re.compile(r"(?<=[;.]) (?=\S)")


def report_errors(errors: Iterable[Problem], origins: Origins) -> None:
    """Add each error of svc.yml to the report of the JSON, at the key that caused it."""
    located = [(_locate(error.path, origins), error.message) for error in errors]
    # An error about the whole service often only follows from the error of a part.
    of_parts = [each for each in located if each[0] is not origins[""]]
    for (owner, key), message in of_parts or located:
        owner.error(key, _reworded(message))


def _locate(path: str, origins: Origins) -> Origin:
    """Return the origin of the longest known start of the path, or of a key below that."""
    ends = [found.start() for found in re.finditer(r"[.\[]|\Z", path)]
    known = next((path[:end] for end in reversed(ends) if path[:end] in origins), "")
    owner, key = origin = origins[known]
    if key or not known:
        return origin
    below = re.findall(r"[^.\[]+", path.removeprefix(known)) or [known.rpartition(".")[2]]
    names = (name for part in below for name in _IN_MARATHON.get(part, "").split())
    return next(filter(None, (_find(owner, name) for name in names)), (owner, ""))


def _find(owner: Fields, path: str) -> Origin | None:
    """Return the place of a path such as `persistent.size`; None if the JSON does not have it."""
    key, _, rest = path.partition(".")
    if not rest:
        return (owner, key) if owner.has(key) else None
    return _find(owner.child(key), rest) if isinstance(owner.values.get(key), dict) else None


def _reworded(message: str) -> str:
    """Return the message without its advice for svc.yml, whose keys are in backquotes."""
    for pattern, replacement in _REWORDED.items():
        if found := re.fullmatch(pattern, message):
            return found.expand(replacement)
    cause, *others = _CLAUSE.split(re.sub("`(soft|hard)`", r"the \1 limit", message))
    if "`" in cause:
        return "Holdfast cannot run the app with this value; change or remove it"
    kept = " ".join((cause, *(each for each in others if not _ONLY_IN_SVC_YML.search(each))))
    kept = kept.rstrip(";.")
    has_remedy = "; " in kept or kept.startswith(("expected", "must"))
    return kept if has_remedy else f"{kept}; change or remove it"
