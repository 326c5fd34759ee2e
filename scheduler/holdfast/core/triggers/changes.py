"""Detects the changes after which a plan with the trigger `after-change` must run again.

An example is a task that creates the users of a database. It must run again when one of its
*inputs* changes: its definition in svc.yml, one of its secrets, or the volumes that it works on.

The plan's stored `TriggerRecord` has a *fingerprint* of each input. When a fingerprint differs, the
record gets the time `changed_at`. The plan is then due until a run completes with the new inputs.
"""

import hashlib
import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from holdfast.core.instances.activity import activities
from holdfast.core.instances.activity_table import NEW_DATA_ACTIVITIES
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import surplus_instances
from holdfast.core.records.triggers import TriggerRecord
from holdfast.service.model import PlanSpec, PodSpec, ServiceSpec, TaskSpec
from holdfast.service.plan_parameters import tasks_of

Fingerprints = Mapping[str, tuple[str, ...]]
"""The fingerprints of each input, by a name such as `secret db/password`. The current value of a
secret can have several valid fingerprints, with the newest last. The input is unchanged if its
stored fingerprint is any of them. An empty tuple means "unknown now"."""

DATA_INPUT = "an instance or its data"
"""The name of the input that stands for the volumes. It is stored, and appears in messages."""

_NOT_STORED = ""
"""The fingerprint of an input that the record does not name."""

_LEAVING = "leaving"
"""The fingerprint of an instance that awaits its decommission."""

_FIRST_RUN = "it has not run yet"
"""The reason for the first run of a plan."""

_MAX_NAMED = 3
"""How many changed inputs the reason for a run names."""

_DIGEST_LENGTH = 32
"""How many hexadecimal digits a fingerprint has."""


def _digest(value: object) -> str:
    """Return the fingerprint of a JSON value.

    Fingerprints are stored. Do not change how they are computed, or an upgrade of the scheduler
    would run all these tasks again.
    """
    return hashlib.sha256(json.dumps(value, sort_keys=True).encode()).hexdigest()[:_DIGEST_LENGTH]


def _watched_tasks(service: ServiceSpec, plan: PlanSpec) -> Iterator[tuple[PodSpec, TaskSpec]]:
    """Yield the tasks that the plan's `after-change` names, each with its pod."""
    names = plan.triggers.after_change if plan.triggers is not None else ()
    for pod, task in tasks_of(service, plan):
        if task.name in names:
            yield pod, task


def definition_fingerprints(service: ServiceSpec, plan: PlanSpec) -> Fingerprints:
    """Return a fingerprint of the definition of each task that `after-change` names."""
    fingerprints = {}
    for pod, task in _watched_tasks(service, plan):
        files = [(file.name, file.dest, file.content, file.render) for file in task.configs]
        secrets = [(secret.secret, secret.env_key, secret.file) for secret in pod.secrets_of(task)]
        steps = [phase.steps for phase in plan.phases if phase.pod == pod.type]
        env = {**task.derived_env, **task.env}
        fingerprint = _digest([task.command_line, env, files, secrets, steps])
        fingerprints[f"task {task.name} of {pod.type}"] = (fingerprint,)
    return fingerprints


def secret_paths(service: ServiceSpec, plan: PlanSpec) -> list[str]:
    """Return the sorted paths of the secrets of the tasks that `after-change` names."""
    paths: set[str] = set()
    for pod, task in _watched_tasks(service, plan):
        paths.update(secret.secret for secret in pod.secrets_of(task))
    return sorted(paths)


def volumes_fingerprint(ledger: Ledger) -> tuple[str, ...]:
    """Return the fingerprint of the service's volumes, or `()` during a replacement or restore.

    A new volume changes the fingerprint, because it lacks the work of earlier runs. The fingerprint
    also has the name of each instance that still runs an old definition, because an update has
    skipped it. So the plan runs again once that instance is updated.
    """
    parts: list[str] = []
    for name, pod in ledger.pods.items():
        is_getting_new_data = activities(ledger, name, NEW_DATA_ACTIVITIES)
        if is_getting_new_data:
            return ()
        parts += pod.volume_ids
        if pod.has_live_tasks and not ledger.comparison_with_target(pod.type)(pod.launched_with):
            parts.append(name)
    return (_digest(sorted(parts)),)


def instance_fingerprints(ledger: Ledger, plan: PlanSpec) -> Fingerprints:
    """Return for each instance of the plan's pods whether it is leaving.

    Runs skip an instance that awaits its decommission. If its scale-in is called off, it keeps its
    volumes, but may lack the work of those runs. So it is a change when an instance stays after
    all, and no change when it begins to leave.
    """
    pod_types = {pod.type for pod, _ in _watched_tasks(ledger.service, plan)}
    leaving = {pod.name for pod in surplus_instances(ledger.service, ledger.pods)}
    fingerprints = {}
    for name, pod in ledger.pods.items():
        if pod.type in pod_types:
            valid = (_NOT_STORED, _LEAVING) if name in leaving else (_NOT_STORED,)
            fingerprints[f"instance {name}"] = valid
    return fingerprints


def due_after_update(record: TriggerRecord) -> TriggerRecord:
    """Return the record changed so that the plan runs again when the current update is complete.

    This is for a run that begins while some instances have an old definition. The record loses the
    fingerprint of the volumes. After the update it is computed again, and then counts as changed.
    """
    fingerprints = dict(record.inputs)
    fingerprints.pop(DATA_INPUT, None)
    return replace(record, inputs=fingerprints)


def with_fingerprints(
    record: TriggerRecord, current: Fingerprints, now: float
) -> tuple[TriggerRecord, list[str]]:
    """Return the record with the `current` fingerprints, and the names of the changed inputs.

    A change back to an earlier value is a change too, because a run may have applied a part of the
    value in between. `current` is empty for a plan without `after-change`.
    """
    if not current:
        return replace(record, inputs={}, change="", changed_at=0.0), []
    # `record.inputs` has the stored fingerprint of each input, and `record.change` the reason for
    # the pending run.
    to_store = {name: stored for name, stored in record.inputs.items() if name in current}
    changed = []
    for name, fingerprints in current.items():
        if not fingerprints:
            continue  # The value is unknown now, so the stored fingerprint stays.
        if to_store.pop(name, _NOT_STORED) not in fingerprints:
            changed.append(name)
        if fingerprints[-1] != _NOT_STORED:
            to_store[name] = fingerprints[-1]
    if not changed:
        return replace(record, inputs=to_store), []

    is_first_run = record.run is None or not record.inputs
    reason = _FIRST_RUN if is_first_run else _describe_change(changed)
    run = record.run
    if record.open_run is not None:
        # The run under way may have used the old inputs, so its end must not clear this change.
        run = replace(record.open_run, current=False)
    changed_at = record.changed_at or now
    return replace(record, inputs=to_store, change=reason, changed_at=changed_at, run=run), changed


def _describe_change(names: Sequence[str]) -> str:
    more = " and more" if len(names) > _MAX_NAMED else ""
    return f"{', '.join(names[:_MAX_NAMED])}{more} may have changed"
