"""Reports the pod types of which too many instances are down at the same time.

Each instance that is down has its own condition, which is a fault that operators are shown. This
module adds a condition for the pod type, because the service may have lost its quorum. `summary.py`
calls it with the view, a snapshot of the service, and with the conditions that it has found so far.

The limit is `max-unavailable` of svc.yml. For example, with a limit of 1, two crashed instances are
reported. Two instances that are both stopped on purpose are not reported.
"""

from collections.abc import Collection, Iterator

from holdfast.core.conditions.codes import ERROR, ConditionCode
from holdfast.core.conditions.condition import Condition, Subject, SubjectType
from holdfast.core.conditions.data_impact import make_instance_condition
from holdfast.core.conditions.instance_state import is_down_and_not_serving
from holdfast.core.conditions.remedies.advice import RECOVER_COMMAND
from holdfast.core.view import View
from holdfast.service.instance_names import type_of
from holdfast.service.model import PodSpec


def of_too_many_down(view: View, instance_conditions: Collection[Condition]) -> Iterator[Condition]:
    """Yield a condition for each pod type with too many instances that are down or not ready.

    `instance_conditions` must include the conditions of the instances and of their checks.
    """
    # By pod type and then by instance name, the first condition that shows the instance as down.
    down_by_type: dict[str, dict[str, Condition]] = {}
    for condition in instance_conditions:
        name = condition.subject.name
        # An instance that has never been deployed does not count.
        if _shows_instance_down(view, condition) and view.pods[name].was_installed:
            down_by_type.setdefault(type_of(name), {}).setdefault(name, condition)
    for spec in view.service.pods:
        yield from _of_pod_type(view, spec, down_by_type.get(spec.type, {}).values())


def _shows_instance_down(view: View, condition: Condition) -> bool:
    """Return whether the condition is about an instance that is down, or is no longer ready."""
    name = condition.subject.name
    if condition.code is ConditionCode.READINESS_LOST:
        return name in view.maintenance.unready
    return condition.subject.about is SubjectType.INSTANCE and is_down_and_not_serving(view, name)


def _of_pod_type(view: View, spec: PodSpec, down: Collection[Condition]) -> Iterator[Condition]:
    """Yield a condition if too many instances are down. `down` has one condition for each."""
    any_lost_readiness = any(condition.code is ConditionCode.READINESS_LOST for condition in down)
    tolerated_count = max(spec.max_unavailable, 1)
    if any_lost_readiness:
        # An instance that fails its readiness check only has a warning, which implies that the
        # service still serves. So at least one instance must be left, whatever the limit is. For
        # example, the only instance of a pod type is reported here as soon as it is not ready.
        tolerated_count = min(tolerated_count, spec.count - 1)
    if len(down) <= tolerated_count:
        return
    most_severe_first = sorted(down, key=lambda condition: -condition.severity)
    most_severe = most_severe_first[0]
    if not any_lost_readiness and most_severe.severity < ERROR:
        return  # No instance has failed.

    data = ""
    if spec.count == 1:
        text = f"the only instance of {spec.type} does not serve: {most_severe.text}"
        data = "Its volumes, if any, are kept. No other instance can take its clients."
    else:
        state = "not ready" if any_lost_readiness else "down"
        text = f"{len(down)} of {spec.count} instances of {spec.type} are {state}"
        if len(down) > spec.max_unavailable:
            text += f", and max-unavailable is {spec.max_unavailable}"
    # The condition began when the first instance beyond the tolerated count went down.
    since = sorted(condition.since for condition in down)[tolerated_count]
    subject = Subject(SubjectType.POD, spec.type)
    names = [condition.subject.name for condition in most_severe_first]
    command = _first_command(down)
    yield make_instance_condition(
        view, ConditionCode.TOO_MANY_DOWN, subject, since, text, command, instances=names, data=data
    )


def _first_command(down: Collection[Condition]) -> str:
    """Return the command that an operator should type first."""
    if not all(condition.code is ConditionCode.READINESS_LOST for condition in down):
        return RECOVER_COMMAND
    # All instances still run, so `holdfast recover` has nothing to offer. Take the command of the
    # instance with the lowest index. The length in the key puts db-2 before db-10.
    first = min(down, key=lambda condition: (len(condition.subject.name), condition.subject.name))
    return first.command
