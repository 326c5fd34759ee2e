"""Reports the progress of an adoption, and the instances that Holdfast does not run yet.

In an adoption, Holdfast takes over the pod instances of an "old scheduler" (dcos-commons or
Marathon) one by one, on their agents and with their volumes. An instance belongs to the old
scheduler, is being handed over, or is adopted. An operator can also give an instance back.

`of_adoption` yields conditions: the faults, and the work under way, that operators are shown.
`summary.py` calls it with the view, a snapshot of the service. `instances.py` skips the instances
that are not adopted, so this module reports when such an instance is down.

This module also reports "twins". A twin is a second copy of an adopted instance, which the old
scheduler has created on other volumes.
"""

from collections.abc import Iterator, Mapping, Sequence

from holdfast.core.adoption.status import (
    InstanceAdoptionState,
    adoption_summary_without_twins,
    instance_adoption_states,
)
from holdfast.core.adoption.twins import twin_removal_steps
from holdfast.core.conditions.codes import INFO, WARNING, ConditionCode
from holdfast.core.conditions.condition import SERVICE, Condition, instance_subject
from holdfast.core.conditions.data_impact import make_instance_condition
from holdfast.core.conditions.instance_state import is_down_and_not_serving
from holdfast.core.records.adoption import Adoption, OldScheduler
from holdfast.core.records.pods import Pod
from holdfast.core.view import STALLED_SECONDS, View

STATUS_COMMAND = "holdfast adopt status"
"""The command that shows the details of an adoption."""


def of_adoption(view: View) -> Iterator[Condition]:
    """Yield the conditions of the adoption itself, of twins, and of unadopted instances."""
    adoption = view.adoption
    if adoption is None:
        return
    instance_states = list(instance_adoption_states(view))
    unadopted = _names_left_to_adopt(view)
    # For each of these instances whose agent lacks one of its volumes, a text that says so.
    why_lost_by_name = {
        name: why for name, why in view.adoption_lost_volumes.items() if name in unadopted
    }
    yield _progress_condition(view, adoption, instance_states, unadopted, why_lost_by_name)
    yield from _of_twins(view, adoption)
    for pod, _is_done, state_text in instance_states:
        if pod.is_unadopted and is_down_and_not_serving(view, pod.name):
            yield from _of_down_instance(view, adoption, pod, state_text, why_lost_by_name)


def _names_left_to_adopt(view: View) -> list[str]:
    """Return the instances that svc.yml asks for, and that Holdfast does not run yet."""
    names = (f"{spec.type}-{index}" for spec, index in view.service.instances())
    return [name for name in names if name not in view.pods or view.pods[name].is_unadopted]


def _progress_condition(
    view: View,
    adoption: Adoption,
    instance_states: Sequence[InstanceAdoptionState],
    unadopted: Sequence[str],
    why_lost_by_name: Mapping[str, str],
) -> Condition:
    """Return the condition that shows how far the adoption is.

    The condition is a warning if the adoption waits for an operator, or has stopped advancing.
    """
    # `awaited_command` is what an operator must type next, or "" if no operator is needed.
    text, awaited_command = adoption_summary_without_twins(view)
    change_times = [state.pod.adoption.since for state in instance_states if state.pod.adoption]
    last_change = max([adoption.since, *change_times]) or view.core_started_at
    is_stalled = view.taken_at - last_change >= STALLED_SECONDS
    severity = WARNING if awaited_command or is_stalled else INFO
    # If there are twins, the operator should read about them before taking the next step.
    command = awaited_command if awaited_command and not view.adoption_twins else STATUS_COMMAND
    data = _lost_data_sentence(why_lost_by_name)
    return make_instance_condition(
        view, ConditionCode.ADOPTING, SERVICE, last_change, text, command, severity, unadopted, data
    )


def _lost_data_sentence(why_lost_by_name: Mapping[str, str]) -> str:
    """Return a sentence on the unadopted instances whose data is lost, or "" if there are none."""
    if not why_lost_by_name:
        return ""
    return f"The data of {', '.join(why_lost_by_name)} is unreachable or lost."


def _of_twins(view: View, adoption: Adoption) -> Iterator[Condition]:
    """Yield a condition for each twin.

    A twin is a second copy of an adopted instance, which the old scheduler has on other volumes.
    """
    for twin in view.adoption_twins:
        subject = instance_subject(twin.pod) if twin.pod else SERVICE
        text = f"{twin.description}. {twin_removal_steps(adoption, view)}"
        yield make_instance_condition(
            view, ConditionCode.ADOPTION_TWIN, subject, twin.since, text, STATUS_COMMAND
        )


def _of_down_instance(
    view: View, adoption: Adoption, pod: Pod, state_text: str, why_lost_by_name: Mapping[str, str]
) -> Iterator[Condition]:
    """Yield at most one condition for an instance that is not adopted, and does not serve.

    `state_text` follows the name of the instance, for example "belongs to Marathon".

    The first case that applies decides:

    1. Its agent lacks one of its volumes: INSTANCE_DOWN.
    2. It was stopped as a part of the handover, and not long ago: INSTANCE_RESTARTING.
    3. It belongs to a suspended Marathon app: no condition, unless it is to be adopted and its
       agent is unreachable.
    4. Otherwise: INSTANCE_DOWN.
    """
    handover = pod.adoption
    assert handover is not None
    subject = instance_subject(pod.name)
    # `owed` means that the instance was given back, and the old scheduler has yet to start it.
    # `tasks` are the old scheduler's tasks. Without any, no task can have failed.
    is_planned = handover.owed or not handover.tasks
    since = handover.since if is_planned else handover.tasks[0].since
    if pod.name in why_lost_by_name:
        text = f"{pod.name}: {why_lost_by_name[pod.name]}"
        data = _lost_data_sentence(why_lost_by_name)
        yield make_instance_condition(
            view, ConditionCode.INSTANCE_DOWN, subject, since, text, STATUS_COMMAND, data=data
        )
        return
    if is_planned and view.taken_at - since < STALLED_SECONDS:
        text = f"{pod.name} {state_text}"
        yield make_instance_condition(
            view, ConditionCode.INSTANCE_RESTARTING, subject, since, text, ""
        )
        return
    cannot_be_adopted = handover.wanted and _is_unreachable(view, pod)
    if pod.is_run_by_old_scheduler and not adoption.was_running and not cannot_be_adopted:
        return  # The instance belongs to a suspended app, so it is not expected to run.
    text = f"{pod.name} {state_text}, and {_describe_outage(view, pod, adoption.scheduler)}"
    yield make_instance_condition(
        view, ConditionCode.INSTANCE_DOWN, subject, since, text, STATUS_COMMAND
    )


def _is_unreachable(view: View, pod: Pod) -> bool:
    """Return whether Mesos has lost the instance's agent, or the agent does not answer."""
    if pod.reservation is not None and pod.reservation.agent_id in view.unreachable_agents:
        return True
    # A stopped instance has no task that could become unreachable.
    return pod.name in view.adoption_unanswered or any(task.uncertain for task in pod.old_tasks)


def _describe_outage(view: View, pod: Pod, old_scheduler: OldScheduler) -> str:
    """Return why an instance that is not adopted does not serve, and what an operator can do."""
    if_lost = (
        f"If the machine is lost for good, turn it off. Then `holdfast pod replace {pod.name}"
        f" --force --confirm {pod.name}:empty` starts the instance with an EMPTY volume"
    )
    is_being_handed_over = not pod.is_run_by_old_scheduler
    if is_being_handed_over:
        return f"is not ready. {view.adoption_wait_reason}. {if_lost}"
    if pod.reservation and _is_unreachable(view, pod):
        return f"its agent {pod.reservation.hostname} cannot be reached. Bring it back. {if_lost}"
    if old_scheduler is OldScheduler.DCOS_COMMONS:
        return "is not ready. Only its old scheduler restarts it, or Holdfast once it is adopted"
    return (
        "is not ready. If somebody has updated or restarted the app, Marathon waits for an adopted"
        f" instance. Then force Marathon to scale the app to {view.service.pod(pod.type).count}"
    )
