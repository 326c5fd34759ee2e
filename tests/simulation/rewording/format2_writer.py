"""Writes records as release 0.2.0 did: sentences without codes, and lists instead of objects."""

from copy import deepcopy

from holdfast.service.hosted import split_path

SENTENCES = {
    "drained": "its agent was drained",
    "vacant": "the agent offered the whole reservation again, so nothing runs there",
    "back_as_another": "its agent is back with another id, and nothing uses its volumes",
    "backup_made": "exit code 0: backup 0123abcd of db-0: 10 bytes",
    "new_configuration": "the pod gets a new configuration",
    "task_removed": "svc.yml has no such task any more",
    "relaunch": "it is being restarted",
    "for_backup": "its volumes are backed up while it is stopped",
    "essential_failed": "essential task {subject} failed",
    "resources_needed": "its resources are needed by init",
    "unplanned": "no plan needs it any more",
    "decommissioned": "it is being decommissioned",
    "maintenance": "its agent host-1 is in maintenance",
    "operator_restart": "restarted by the operator",
    "paused": "paused by the operator",
    "resumed": "resumed by the operator",
    "plan_stopped": "its plan was stopped by the operator",
    "new_certificate": "restarted for a new certificate",
    "volume_restored": "its instance was replaced, and is restored",
    "volume_grows": "its volume {subject} grows to 200 MB",
    "volume_shrinks": "its volume {subject} shrinks to 100 MB",
    "peer_replaced": "restarted since db-0 was replaced",
}
"""By code, what 0.2.0 wrote about a task or an instance, whatever today's wording is."""

RETIREMENTS = {
    "decommissioned": "the instance was decommissioned",
    "volume_restored": "restored volume-1 in its place",
    "operator_replace": "replaced by the operator",
    "policy_replace": "replaced by policy: agent host-1 is unreachable",
    "marked_gone": "agent host-1 and its volumes were marked gone in Mesos",
    "from_backup": "restored from backup {subject}",
    "all_returned": "returned to their former data: all instances of db",
    "never_started": "releasing the reservation on host-1: the launch never started",
    "uninstalled": "uninstalled",
    "rebuilt": "it was there when the lost records were made again",
}


def as_format_2(records):
    """Return the records with those of instances, retired instances and backups in format 2."""
    records = deepcopy(records)
    for path, record in records.items():
        folder = split_path(path)[1].partition("/")[0]
        if folder == "pods":
            _pod(record)
        elif folder == "retired":
            _pod(record["former"])
            record["reason"] = _sentence(record["reason"], RETIREMENTS)
        elif folder == "backups":
            record["trials"] = {
                name: [trial["at"], trial["fault"]["text"] if trial["fault"] else ""]
                for name, trial in record["trials"].items()
            }
    return records


def without_later_keys(records):
    """Return the records without what format 2 could not say of a restore, or of stamps."""
    records = deepcopy(records)
    for record in records.values():
        if replaced := _replaced(record):
            replaced.pop("home", None)
            replaced.get("source", {}).pop("for_all", None)
        pod = record.get("former", record) if "reason" in record else record
        for volume in (pod.get("reservation") or {}).get("volumes", ()):
            volume.pop("stamp", None)
    return records


def _replaced(record):
    pod = record["former"] if "reason" in record and "former" in record else record
    return pod.get("replaced") if "tasks" in pod else None


def _sentence(cause, sentences=SENTENCES):
    if cause is None:
        return None
    return cause["text"] if cause["code"] == "other" else sentences[cause["code"]].format(**cause)


def _listed(data, keys):
    return [data[key] for key in keys.split() if key in data]


def _pod(pod):
    pod["restart"] = _sentence(pod["restart"]) or ""
    for task in pod["tasks"]:
        task["message"] = _sentence(task["message"]) or ""
        task["stopping"] = _sentence(task["stopping"])
        if "certified" in task:
            task["certified"] = _listed(task["certified"], "ends signer")
        if "failed" in task:
            task["failed"] = _listed(task["failed"], "kind text at times first")
    if held := pod["reservation"]:
        held["ports"] = [
            _listed(port, "task name number" if port["on_host"] else "task name number on_host")
            for port in held["ports"]
        ]
        keys = "id resource_id path size_mb source provider_id"
        held["volumes"] = [_listed(volume, keys) for volume in held["volumes"]]
    if replaced := pod["replaced"]:
        source = _listed(replaced.get("source", {}), "backup snapshot time instance service")
        while source and not source[-1]:
            source.pop()
        pod["replaced"] = [replaced["ip"], replaced["hostname"], *source]
