"""Judges whether the scheduler's knowledge is complete and current, as all other rules assume."""

from collections.abc import Iterator

from holdfast.compliance.findings import Finding, Status
from holdfast.compliance.launched import not_launched
from holdfast.core.conditions.vitals import Vitals
from holdfast.core.view import View
from holdfast.service.policy.checks import Check


def of_state(view: View, vitals: Vitals) -> Iterator[Finding]:
    """Yield all that keeps the records from telling what runs; a pass if there is nothing."""
    doubts = list(_doubts(view, vitals))
    yield from (Finding(Check.KNOWN_STATE, Status.UNKNOWN, text, name) for name, text in doubts)
    if not doubts:
        text = "Mesos has confirmed the recorded tasks, and has shown no other task or volume"
        yield Finding(Check.KNOWN_STATE, Status.PASS, text)


def _doubts(view: View, vitals: Vitals) -> Iterator[tuple[str, str]]:
    if vitals.zookeeper_lost_since is not None:
        yield "", "ZooKeeper is unavailable, so the scheduler notes no changes"
    if not view.connected:
        yield "", "the scheduler is not connected to Mesos"
    elif view.mesos_link.reconciling or view.mesos_link.awaits_task_list:
        yield "", "Mesos has not yet confirmed which tasks run"
    for name, pod in sorted(view.pods.items()):
        if name in view.mesos_link.silent_instances or any(task.uncertain for task in pod.tasks):
            yield name, "the agent is unreachable"
    yield from ((name, "not launched yet") for _, name in not_launched(view))
    yield from (
        (id_, "no record has this running task")
        for id_ in sorted(view.mesos_link.unrecorded_task_ids)
    )
    for each in view.quarantined.values():
        if each.kind == "volume" and each.owner is None:
            yield each.id, f"no record has this volume on {each.hostname}"
