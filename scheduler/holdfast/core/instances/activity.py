"""Finds the operations that are under way for a pod instance, and those that block another one.

An *activity* is an operation such as a backup, a move or an update, or one stage of an operation.
`activity_table.py` lists the activities, and says for each pair what the first does while the
second is under way: go on, wait, be refused, avoid the instance, or cancel the second. For example,
a move calls `why_blocked` before it stops `db-0`, and gets "it is stopped for a backup".

Most activities are recognized from the stored records, by a function in `activity_signs.py`. The
others, such as a *drill* (a failure that is caused as a test), have no such function. Their code
calls `announce` instead, which lists them in `ledger.announced`.

The *asker* is the activity that wants to begin.

The functions read the *ledger* (all records of a service in memory) or a *view* (an immutable
snapshot of the service for the API).
"""

from collections.abc import Container, Iterable, Mapping
from functools import cache
from typing import NamedTuple

from holdfast.core.instances.activity_signs import ActivityRecords
from holdfast.core.instances.activity_table import (
    CANCEL,
    LASTING_ACTIVITIES,
    NEEDS_STEPS,
    REFUSE,
    TABLE,
    WAIT,
    Activity,
    ActivityResponse,
)
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.service.instance_names import type_and_index

BLOCKING_RESPONSES = (WAIT, REFUSE)
"""The responses that keep an operation from going on."""

ALL_INSTANCES = "*"
"""The key in an announcement for all instances that have no description of their own."""


class OngoingActivity(NamedTuple):
    """One activity that is under way for one instance."""

    activity: Activity
    """The activity."""
    name: str
    """The name of the instance."""
    description: str
    """A sentence for operators. The placeholder `{it}` stands for the instance."""

    def describe(self, subject: str = "it") -> str:
        """Return the sentence, with `subject` in place of the placeholder."""
        return self.description.replace("{it}", subject)


def activities(
    records: ActivityRecords, name: str, among: Iterable[Activity] = LASTING_ACTIVITIES
) -> list[OngoingActivity]:
    """Return the activities out of `among` that are under way for the instance, in that order."""
    pod = records.pods.get(name) or Pod(*type_and_index(name))
    under_way = []
    for activity in among:
        sign = activity.value.sign  # the function that recognizes the activity in the records
        if sign is not None:
            description = sign(records, pod)
        else:
            announced = records.announced.get(activity.name, {})
            description = announced.get(name, announced.get(ALL_INSTANCES, ""))
        if description:
            under_way.append(OngoingActivity(activity, name, description))
    return under_way


def announce(ledger: Ledger, activity: Activity, descriptions: Mapping[str, str]) -> None:
    """Set the instances for which an activity is under way that the records do not show.

    `descriptions` has a sentence for each instance name, or for `ALL_INSTANCES`. An empty mapping
    ends the activity. An announcement is not stored in ZooKeeper, but it outlasts an update of the
    service. The instances that the activity releases are marked as changed, so that their waiting
    work continues.
    """
    previous = ledger.announced.get(activity.name, {})
    if descriptions == previous:
        return
    ledger.announced = {**ledger.announced, activity.name: dict(descriptions)}
    released = sorted(previous.keys() - descriptions.keys())
    for name in ledger.instance_names() if ALL_INSTANCES in released else released:
        ledger.changes.mark_changed(name)


def operations_need_steps(ledger: Ledger) -> bool:
    """Return whether an operation is under way that needs the core to run frequently.

    Each announced operation needs that. This function does not loop over the instances.
    """
    if any(ledger.announced.values()):
        return True
    return any(is_under_way(ledger) for is_under_way in NEEDS_STEPS)


@cache
def activities_causing(asker: Activity, *responses: ActivityResponse) -> tuple[Activity, ...]:
    """Return the activities to which `asker` has one of these responses in the table."""
    return tuple(
        other for other in LASTING_ACTIVITIES if TABLE.get((asker.name, other.name)) in responses
    )


def may_overtake(asker: Activity, other: Activity) -> bool:
    """Return whether `asker` is a repair that need not wait for `other` while an instance fails.

    For example, a one-off task may never end while its server crashes on a full volume. The resize
    that repairs the instance must then not wait for that task.
    """
    return asker.value.repairs and other.value.gives_way


def why_blocked(
    records: ActivityRecords,
    asker: Activity,
    name: str,
    *responses: ActivityResponse,
    ignored: Container[Activity] = (),
    subject: str = "it",
    instance_fails: bool = False,
) -> str:
    """Return why the operation `asker` must leave the instance alone now; "" if it may go on.

    The result describes the first activity under way to which `asker` has one of the `responses`.
    By default these are WAIT and REFUSE.

    The `ignored` activities do not count. `subject` is the word for the instance in the result.
    `instance_fails` means that the instance keeps crashing or does not get ready. The activities
    that `asker` may then overtake do not count either.
    """
    blockers = (
        other
        for other in activities_causing(asker, *(responses or BLOCKING_RESPONSES))
        if other not in ignored
    )
    if instance_fails:
        blockers = (other for other in blockers if not may_overtake(asker, other))
    under_way = activities(records, name, blockers)
    return under_way[0].describe(subject) if under_way else ""


def why_cancelled(
    records: ActivityRecords, activity: Activity, name: str, ignored: Container[Activity] = ()
) -> str:
    """Return the description of another activity that cancels `activity`; "" if none does.

    The `ignored` activities do not count.
    """
    cancelling = (
        other
        for other in LASTING_ACTIVITIES
        if TABLE.get((other.name, activity.name)) is CANCEL and other not in ignored
    )
    under_way = activities(records, name, cancelling)
    return under_way[0].describe() if under_way else ""


class ServiceWideBlockers:
    """The activities, on any instance, that block an operation on the entire service.

    A plan that a schedule starts is such an operation. The results are cached, and only the
    instances whose records have changed are inspected again.
    """

    def __init__(self, ledger: Ledger, asker: Activity, ignored: Container[Activity] = ()) -> None:
        """Track the blockers of the operation `asker`, except the `ignored` activities."""
        self._ledger = ledger
        self._changes = ledger.changes.follow()
        """The names of the instances to inspect again. The ledger adds to this mapping."""
        self._asker = asker
        """The operation that may be blocked."""
        self._descriptions: dict[Activity, dict[str, str]] = {
            activity: {}
            for activity in activities_causing(asker, *BLOCKING_RESPONSES)
            if activity not in ignored
        }
        """For each blocking activity, its description by the name of each instance that has it."""

    def why_blocked(self, instance_fails: bool = False) -> str:
        """Return the description of the first blocking activity; "" if the operation may go on.

        `instance_fails` means that an instance fails, so that a repair overtakes some activities.
        """
        ledger = self._ledger
        self._inspect_changed_instances()
        for activity, cached in self._descriptions.items():
            # An announcement is always current, and so takes precedence over the cache.
            descriptions = ledger.announced.get(activity.name, cached)
            if not descriptions:
                continue
            if instance_fails and may_overtake(self._asker, activity):
                continue
            # Instances are removed (decommissioned) one at a time. If the next one is among the
            # blockers, name that one. Otherwise take the first name.
            leaving = ledger.next_to_decommission()
            name = leaving.name if leaving and leaving.name in descriptions else min(descriptions)
            return OngoingActivity(activity, name, descriptions[name]).describe(name)
        return ""

    def _inspect_changed_instances(self) -> None:
        for name in self._changes:
            for descriptions in self._descriptions.values():
                descriptions.pop(name, None)
            if name not in self._ledger.pods:
                continue
            for under_way in activities(self._ledger, name, self._descriptions):
                self._descriptions[under_way.activity][name] = under_way.description
        self._changes.clear()
