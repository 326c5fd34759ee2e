"""Notices changes of what a task of `after-change` gets: its definition, secrets, and the data."""

import hashlib
import json
from collections.abc import Iterator, Mapping
from dataclasses import replace

from holdfast.core.instances.activity import activities
from holdfast.core.instances.activity_table import NEW_DATA
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.triggers import TriggerRecord
from holdfast.service.model import PlanSpec, PodSpec, ServiceSpec, TaskSpec
from holdfast.service.plan_parameters import tasks_of

Inputs = Mapping[str, tuple[str, ...]]
"""The marks that stand for the present state of each input, the latest last; none if unknown."""

DATA = "an instance or its data"
FIRST = "it has not run yet"
MOST_NAMED = 3


def _digest(value: object) -> str:
    """It is stored: another digest of the same definition would run the tasks after an upgrade."""
    return hashlib.sha256(json.dumps(value, sort_keys=True).encode()).hexdigest()[:32]


def _named(service: ServiceSpec, plan: PlanSpec) -> Iterator[tuple[PodSpec, TaskSpec]]:
    names = plan.triggers.after_change if plan.triggers is not None else ()
    return ((pod, task) for pod, task in tasks_of(service, plan) if task.name in names)


def definition_inputs(service: ServiceSpec, plan: PlanSpec) -> Inputs:
    """Return the inputs that svc.yml has."""
    found = {}
    for pod, task in _named(service, plan):
        files = [(each.name, each.dest, each.content, each.render) for each in task.configs]
        secrets = [(each.secret, each.env_key, each.file) for each in pod.secrets_of(task)]
        steps = [phase.steps for phase in plan.phases if phase.pod == pod.type]
        env = {**task.derived_env, **task.env}
        work = _digest([task.command_line, env, files, secrets, steps])
        found[f"task {task.name} of {pod.type}"] = (work,)
    return found


def secret_paths(service: ServiceSpec, plan: PlanSpec) -> list[str]:
    """Return the secrets that the tasks get."""
    named = _named(service, plan)
    return sorted({each.secret for pod, task in named for each in pod.secrets_of(task)})


def data_mark(ledger: Ledger) -> tuple[str, ...]:
    """Return what tells the volumes from others, which lack the work of former runs. So does an
    instance that an update has skipped: it runs the tasks of its former definition.

    It is unknown while an instance is being replaced or restored.
    """
    parts: list[str] = []
    for name, pod in ledger.pods.items():
        if activities(ledger, name, NEW_DATA):
            return ()
        parts += pod.volume_ids
        if pod.has_live_tasks and not ledger.asks_as_target(pod.type)(pod.launched_with):
            parts.append(name)
    return (_digest(sorted(parts)),)


def due_after_update(record: TriggerRecord) -> TriggerRecord:
    """Return the record of a run in which instances still have the tasks of a former definition.

    The mark of the data is next known at the end of the update, and then counts as changed.
    """
    inputs = dict(record.inputs)
    inputs.pop(DATA, None)
    return replace(record, inputs=inputs)


def with_inputs(
    record: TriggerRecord, inputs: Inputs, now: float
) -> tuple[TriggerRecord, list[str]]:
    """Return the record once these inputs are known, and those that have changed.

    A change back is a change, too: a run may have applied a part of what was between.
    """
    if not inputs:
        return replace(record, inputs={}, change="", changed_at=0.0), []
    known = {name: mark for name, mark in record.inputs.items() if name in inputs}
    changed = [name for name, marks in inputs.items() if marks and known.get(name) not in marks]
    new = replace(record, inputs=known | {name: each[-1] for name, each in inputs.items() if each})
    if not changed:
        return new, []
    more = " and more" if changed[MOST_NAMED:] else ""
    words = f"{', '.join(changed[:MOST_NAMED])}{more} may have changed"
    if record.run is None or not record.inputs:
        words = FIRST
    run = replace(record.open, current=False) if record.open else record.run
    return replace(new, change=words, changed_at=record.changed_at or now, run=run), changed
