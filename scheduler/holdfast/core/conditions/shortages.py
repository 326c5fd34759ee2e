"""Reports the pod types whose instances could not be launched, because the launch lacks something.

The scheduler delivers secrets, certificates and runtimes to each launch. A runtime is an archive of
programs, such as Python, that the scheduler serves to the agents. A "shortage" is any of these that
cannot be delivered now. Running tasks are not affected, but an instance that stops cannot start
again. So operators are warned before that happens.

`of_shortages` yields these warnings as conditions. `summary.py` calls it with the view, a snapshot
of the service.
"""

from collections.abc import Iterator

from holdfast.core.conditions.codes import ERROR, ConditionCode
from holdfast.core.conditions.condition import Condition, Subject, SubjectType, make_condition
from holdfast.core.records.fetched_files import was_offered_runtimes
from holdfast.core.view import View
from holdfast.service.model import Goal, PodSpec


def of_shortages(view: View) -> Iterator[Condition]:
    """Yield a condition for each pod type whose instances could not start."""
    for spec in view.service.pods:
        if not spec.count:
            continue
        # This says what a launch of all its tasks would lack, if anything.
        if why := view.shortage.why_tasks_wait(spec, (task.name for task in spec.tasks)):
            yield _shortage_condition(view, spec, why)
    yield from _of_scheduler_without_runtimes(view)


def _shortage_condition(view: View, spec: PodSpec, why: str) -> Condition:
    """Return the condition of a pod type that cannot be launched as svc.yml defines it."""
    # `shortage.runtimes` names the runtimes that the scheduler does serve.
    lacks_runtime = not view.shortage.runtimes.issuperset(spec.runtimes)
    code = ConditionCode.RUNTIME_MISSING if lacks_runtime else ConditionCode.SECRET_MISSING
    subject = Subject(SubjectType.POD, spec.type)
    since = view.shortage_changed_at or view.core_started_at
    if lacks_runtime and _can_restart_as_launched(view, spec):
        # Only an update asks for the missing runtime.
        text = f"{spec.type} cannot get its new definition: {why}"
        data = "Instances run and restart with their former definition."
        return make_condition(code, subject, since, text, "holdfast update rollback", data=data)
    text = f"no instance of {spec.type} can start: {why}"
    severity = ERROR if _are_all_servers_down(view, spec) else code.severity
    return make_condition(code, subject, since, text, "holdfast explain", severity)


def _can_restart_as_launched(view: View, spec: PodSpec) -> bool:
    """Return whether the pod type has tasks, and all their runtimes are still served."""
    launched_specs: list[PodSpec] = []
    for pod in view.pods.values():
        if pod.type == spec.type:
            launched_specs += [view.spec_at_launch(pod, task) for task in pod.tasks]
    if not launched_specs:
        return False
    served_runtimes = view.shortage.runtimes
    return all(served_runtimes.issuperset(launched.runtimes) for launched in launched_specs)


def _are_all_servers_down(view: View, spec: PodSpec) -> bool:
    """Return whether the pod type has a long-running task, and none of its instances runs."""
    if any(pod.type == spec.type and pod.has_live_tasks for pod in view.pods.values()):
        return False
    return any(task.goal is Goal.RUNNING for task in spec.tasks)


def _of_scheduler_without_runtimes(view: View) -> Iterator[Condition]:
    """Yield a warning if this scheduler serves no runtimes, but an earlier scheduler did.

    The executor needs Python, which it may have got as a runtime. Only the agent knows whether it
    has its own Python. So this warning does not keep any instance from restarting.
    """
    if view.shortage.runtimes:
        return
    affected_types = {pod.type for pod in view.pods.values() if was_offered_runtimes(pod)}
    for spec in view.service.pods:
        if spec.type not in affected_types:
            continue
        # With no task names, this asks only for what the pod as a whole needs.
        if view.shortage.why_tasks_wait(spec, ()):
            continue  # The pod type certainly cannot start, which is reported separately.
        text = (
            f"instances of {spec.type} were started with runtimes, but this scheduler has none."
            " They cannot start again on an agent without Python. Start it with --runtimes"
        )
        yield make_condition(
            ConditionCode.RUNTIME_MISSING,
            Subject(SubjectType.POD, spec.type),
            view.core_started_at,
            text,
            "",
        )
