"""Converts records of format 2 (release 0.2.0) to format 3.

Format 3 has a code beside each stored sentence, and keys where format 2 has positions in a list.
The sentences here are those that 0.1.0, 0.2.0 and the commits around them wrote. They never change.
"""

import re
from collections.abc import Callable, Mapping, Sequence
from copy import deepcopy
from typing import Any

from holdfast.state.store import Record
from holdfast.upgrade.errors import CannotUpgrade

Sentences = Sequence[tuple[str, str]]
"""Codes, each with a pattern for the whole sentence. Its first group, if any, is the subject."""

_MESSAGES: Sentences = (
    ("drained", "its agent was drained"),
    ("vacant", "the agent offered the whole reservation again, so nothing runs there"),
    ("vacant", "its whole place was offered again, so it does not run"),
    ("back_as_another", "its agent is back with another id, and nothing uses its volumes"),
    ("back_as_another", "its agent is back under another id, and nothing uses its volumes"),
)
_MESSAGES_OF_FINISHED: Sentences = (*_MESSAGES, ("backup_made", ".* [0-9a-f]{8} of .*"))
_RESTARTS: Sentences = (
    ("volume_grows", r"its volume (.+) grows to \S+ MB"),
    ("volume_shrinks", r"its volume (.+) shrinks to \S+ MB"),
    ("peer_replaced", "restarted since .*"),
)
_STOPS: Sentences = (
    *_RESTARTS,
    ("for_backup", "its volumes are backed up while it is stopped"),
    ("new_configuration", "the pod (?:gets|takes up) a new configuration"),
    ("task_removed", "svc.yml has no such task any more|the pod does not have it any more"),
    ("relaunch", "it is being restarted|it is to be launched anew"),
    ("essential_failed", "essential task (.+) failed"),
    ("essential_failed", "its fellow (.+) is down"),
    ("resources_needed", "its resources are (?:needed by .+|for .+ now)"),
    ("unplanned", "no plan (?:needs|has) it any more"),
    ("decommissioned", "it is (?:being )?decommissioned"),
    ("maintenance", "its agent .+ is in maintenance"),
    ("operator_restart", "restarted by the operator"),
    ("paused", "paused by the operator"),
    ("resumed", "resumed by the operator"),
    ("plan_stopped", "its plan was stopped by the operator"),
    ("new_certificate", "restarted for a new certificate"),
    ("volume_restored", "its instance was (?:replaced|given up), and is restored"),
)
_RETIREMENTS: Sentences = (
    ("from_backup", "restored from backup ?(.*)"),
    ("all_returned", "returned to their former data: all instances of .*"),
    ("volume_restored", "restored .* in its place"),
    ("operator_replace", "replaced by the operator"),
    ("policy_replace", "replaced by policy.*"),
    ("marked_gone", ".* marked gone.*"),
    ("decommissioned", "the instance was decommissioned"),
    ("never_started", ".*the launch never started|agent .+ cannot start it: .*"),
    ("uninstalled", "uninstalled"),
    ("rebuilt", "it was there when the lost records were made again"),
)
_FAILURE_KINDS = (
    "fetch",
    "unknown_user",
    "not_started",
    "out_of_memory",
    "disk_full",
    "port_in_use",
    "not_ready",
    "health_check",
    "crashed",
    "ended",
    "agent_lost",
)
"""Format 2 reads every other kind as "other"."""


def to_format_3(records: Mapping[str, Record]) -> dict[str, Record]:
    """Return all records of a framework, by path, in format 3. The input is not changed.

    Unknown records and keys are kept, and so is what has the form of format 3 already. Raises
    CannotUpgrade.
    """
    converted = {path: deepcopy(record) for path, record in records.items()}  # they may share parts
    for path, record in converted.items():
        convert = _CONVERSIONS.get(_folder(path))
        if convert is None:
            continue
        try:
            convert(record)
        except (AttributeError, KeyError, TypeError, ValueError) as error:
            raise CannotUpgrade(
                f"the record {path} is not one of format 2 ({type(error).__name__}: {error})."
                " Restore the record, or start the release of Holdfast that wrote it"
            ) from error
    return converted


def _folder(path: str) -> str:
    """Return "pods" for "SERVICE:pods/db-0" and for "pods/db-0"; "" outside of folders."""
    first, slash, _ = path.partition("/")
    return first.rpartition(":")[2] if slash else ""


def _cause(text: Any, sentences: Sentences) -> Any:
    """Return a sentence with its code. Format 2 decides nothing by an unlisted one."""
    if text is None or isinstance(text, dict):
        return text
    if not isinstance(text, str):
        raise TypeError(f"{text!r} is not a text")
    for code, pattern in sentences:
        if found := re.fullmatch(pattern, text, re.DOTALL):
            subject = {"subject": found[1]} if found.groups() and found[1] else {}
            return {"code": code, "text": text, **subject}
    return {"code": "other", "text": text}


def _keyed(values: Any, required: str, optional: str = "") -> Record:
    """Return a list as an object. The keys of its positions are separated by commas."""
    if isinstance(values, dict):
        return values
    least = required.split(",")
    keys = least + (optional.split(",") if optional else [])
    if not isinstance(values, list) or not len(least) <= len(values) <= len(keys):
        raise ValueError(f"{values!r} is not a list of {', '.join(keys)}")
    return dict(zip(keys, values, strict=False))


def _task(task: Record) -> None:
    finished = task["state"] == "TASK_FINISHED"
    messages = _MESSAGES_OF_FINISHED if finished else _MESSAGES
    task["message"] = _cause(task["message"] or None, messages)
    task["stopping"] = _cause(task["stopping"], _STOPS)
    if task.get("certified"):
        task["certified"] = _keyed(task["certified"], "ends,signer")
    if task.get("failed") and not isinstance(task["failed"], dict):
        task["failed"] = _failure(task["failed"])


def _failure(values: Any) -> Record:
    failure = _keyed(values, "kind,text,at,times,first")
    if failure["kind"] not in _FAILURE_KINDS:
        failure["kind"] = "other"
    full = re.findall(r"volume (\S+) is full", failure["text"])
    if full and failure["kind"] == "disk_full":
        failure["full_volumes"] = full
    return failure


def _port(values: Any) -> Record:
    port = _keyed(values, "task,name,number", "on_host")
    port.setdefault("on_host", True)
    return port


def _predecessor(values: Any) -> Record:
    if isinstance(values, dict):
        return values
    optional = ("time", "instance", "service")
    source = _keyed(values, "ip,hostname", ",".join(("backup", "snapshot", *optional)))
    place = {"ip": source.pop("ip"), "hostname": source.pop("hostname")}
    if not source:
        return place
    backup = {"backup": source["backup"], "snapshot": source["snapshot"]}
    return {**place, "source": backup | {key: source.get(key, "") for key in optional}}


def _pod(pod: Record) -> None:
    for task in pod["tasks"]:
        _task(task)
    if held := pod["reservation"]:
        held["ports"] = [_port(port) for port in held["ports"]]
        held["volumes"] = [
            _keyed(volume, "id,resource_id,path,size_mb", "source,provider_id")
            for volume in held["volumes"]
        ]
    if pod.get("replaced"):
        pod["replaced"] = _predecessor(pod["replaced"])
    pod["restart"] = _cause(pod.get("restart") or None, _RESTARTS)


def _retired(retired: Record) -> None:
    _pod(retired["former"])
    retired["reason"] = _cause(retired["reason"], _RETIREMENTS)


def _backup(backup: Record) -> None:
    for name, values in backup.get("trials", {}).items():
        trial = backup["trials"][name] = _keyed(values, "at", "fault")
        trial["fault"] = _cause(trial.get("fault") or None, (("trial_failed", ".*"),))


def _subject(pair: Any) -> Any:
    match pair:
        case [str(service), str(label)]:
            kind, name, owner = _parts(service, label)
            return {"service": service, "name": name, "kind": kind, "owner": owner}
    return pair


def _parts(service: str, label: str) -> tuple[str, str, str]:
    """Return the kind, the name and the owner of what an incident is about."""
    if (service, label) == ("", "scheduler"):
        return "scheduler", "", ""
    if label == "svc.yml":
        return "definition", "", ""
    if label.startswith("endpoint "):
        return "endpoint", label.removeprefix("endpoint "), ""
    name, of, owner = label.rpartition(" of ")
    if not of:
        return "instance", label, ""
    if name.startswith("volume "):
        return "volume", name.removeprefix("volume "), owner
    return "backup", name, owner


def _incident(incident: Record) -> None:
    """A damaged incident does not stop an upgrade: the scheduler logs it and drops it."""
    for key in ("subjects", "left"):
        if isinstance(incident.get(key), list):
            incident[key] = [_subject(pair) for pair in incident[key]]


_CONVERSIONS: Mapping[str, Callable[[Record], None]] = {
    "pods": _pod,
    "retired": _retired,
    "backups": _backup,
    "incidents": _incident,
}
"""By folder, the function that converts a record in place."""
