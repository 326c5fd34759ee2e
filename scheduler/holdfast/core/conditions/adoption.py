"""Conditions of an adoption, and of the instances that Holdfast does not run yet."""

from collections.abc import Iterator

from holdfast.core.adoption.status import progress, stage_summary
from holdfast.core.adoption.twins import way_out
from holdfast.core.conditions.codes import INFO, WARNING, Code
from holdfast.core.conditions.condition import SERVICE, Condition, instance
from holdfast.core.conditions.data import affecting
from holdfast.core.records.adoption import OldScheduler
from holdfast.core.records.pods import Pod
from holdfast.core.view import STALLED_SECONDS, View

SHOW = "holdfast adopt status"


def of_adoption(view: View) -> Iterator[Condition]:
    """An adoption that waits for an operator, or makes no progress, is a warning."""
    if (record := view.adoption) is None:
        return
    found, (text, command) = list(progress(view)), stage_summary(view)
    command = SHOW if command and view.twins else command
    changed = max((record.since, *(e.pod.adoption.since for e in found if e.pod.adoption)))
    changed = changed or view.begun
    severity = WARNING if command or view.at - changed >= STALLED_SECONDS else INFO
    names = (f"{spec.type}-{index}" for spec, index in view.service.instances())
    waiting = [name for name in names if name not in view.pods or view.pods[name].is_foreign]
    lost = {name: why for name, why in view.adoption_lost.items() if name in waiting}
    data = f"The data of {', '.join(lost)} is unreachable or lost." if lost else ""
    yield affecting(
        view, Code.ADOPTING, SERVICE, changed, text, command or SHOW, severity, waiting, data
    )
    for twin in view.twins:
        subject = instance(twin.pod) if twin.pod else SERVICE
        text = f"{twin.description}. {way_out(record, view)}"
        yield affecting(view, Code.ADOPTION_TWIN, subject, twin.since, text, SHOW)
    for pod, _, words in found:
        its, subject = pod.adoption, instance(pod.name)
        if its is None or not pod.is_foreign or view.upkeep.down.get(pod.name) is not False:
            continue
        is_planned = its.owed or not its.tasks
        since = its.since if is_planned else its.tasks[0].since
        if pod.name in lost:
            text = f"{pod.name}: {lost[pod.name]}"
            yield affecting(view, Code.INSTANCE_DOWN, subject, since, text, SHOW, data=data)
        elif is_planned and view.at - since < STALLED_SECONDS:
            text = f"{pod.name} {words}"
            yield affecting(view, Code.INSTANCE_RESTARTING, subject, since, text, "")
        elif record.was_running or not pod.is_old:
            text = f"{pod.name} {words}, and {_trouble(view, pod, record.scheduler)}"
            yield affecting(view, Code.INSTANCE_DOWN, subject, since, text, SHOW)


def _trouble(view: View, pod: Pod, old: OldScheduler) -> str:
    """Return why an instance that is not adopted does not serve, and the remedy."""
    if_lost = (
        f"If the machine is lost for good, turn it off. Then `holdfast pod replace {pod.name}"
        f" --force --confirm {pod.name}:empty` starts the instance with an EMPTY volume"
    )
    if not pod.is_old:
        return f"is not ready. {view.adoption_waits}. {if_lost}"
    if pod.reservation and any(task.uncertain for task in pod.old_tasks):
        return f"its agent {pod.reservation.hostname} cannot be reached. Bring it back. {if_lost}"
    if old is OldScheduler.DCOS_COMMONS:
        return "is not ready. Only its old scheduler restarts it, or Holdfast once it is adopted"
    return (
        "is not ready. If somebody has updated or restarted the app, Marathon waits for an adopted"
        f" instance. Then force Marathon to scale the app to {view.service.pod(pod.type).count}"
    )
