"""Reports the faults that keep clients from reaching the right pod instance.

An endpoint is a name under which clients find instances. An endpoint with a `role` sends its
clients only to the leader, which is the instance that accepts the service's writes. The scheduler
asks each instance every second whether it leads, with the `role` check of svc.yml. If the scheduler
cannot confirm that an instance was elected, it withholds the clients from that instance, because
two leaders could lose writes.

`of_endpoints` yields conditions, which are the faults that operators are shown. `summary.py` calls
it with the view, a snapshot of the service, and with the vitals, the state of the scheduler
process.

Two further faults are reported: a name that two things claim, and a failing `on-change`, which is
the shell command of svc.yml that publishes the addresses of an endpoint.
"""

from collections.abc import Collection, Iterator

from holdfast.core.conditions.codes import INFO, ConditionCode
from holdfast.core.conditions.condition import (
    DEFINITION,
    Condition,
    Subject,
    SubjectType,
    instance_subject,
    make_condition,
)
from holdfast.core.conditions.data_impact import make_instance_condition
from holdfast.core.conditions.vitals import Vitals
from holdfast.core.instances.data_loss import duration
from holdfast.core.records.pods import Pod
from holdfast.core.roles.status import RoleStatus
from holdfast.core.view import View
from holdfast.service.extra_model import EndpointSpec

SINGLE_MISS_SECONDS = 1.5
"""The `role` check runs every second, so a single missed answer lasts less than this time."""

PATIENCE_SECONDS = 30.0
"""An election, the first `role` check of all instances, or a retry of `on-change` may take this
long. Until then, none of these is a warning."""


def of_endpoints(
    view: View, vitals: Vitals, down_on_purpose: Collection[str]
) -> Iterator[Condition]:
    """Yield the conditions of the service's endpoints and of their leaders.

    `down_on_purpose` names the instances that are stopped or restarting without a failure.
    """
    # A clash is a name that is not resolved, because something else has the same name.
    distinct_clash_texts = dict.fromkeys(view.name_clashes.values())
    for text in distinct_clash_texts:
        yield make_condition(
            ConditionCode.NAME_CLASH, DEFINITION, view.core_started_at, text, "holdfast endpoints"
        )
    for spec in view.service.endpoints:
        yield from _of_failing_on_change(view, vitals, spec)
        if spec.role is None:
            continue
        role = view.endpoint_roles.get(spec.name)
        if role is None:
            yield from _of_unknown_leader(view, spec)
        else:
            yield from _of_leader(view, spec, role, down_on_purpose)
            yield from _of_silent_instances(view, spec, role)


def _of_failing_on_change(view: View, vitals: Vitals, spec: EndpointSpec) -> Iterator[Condition]:
    """Yield a condition if the shell command that publishes the addresses keeps failing."""
    failure = vitals.failing_announcements.get((view.service.name, spec.name))
    if failure is None or view.taken_at - failure.since < PATIENCE_SECONDS:
        return
    subject = _subject(spec)
    text = f"`on-change` of {subject} fails: {failure.why}"
    yield make_condition(
        ConditionCode.ON_CHANGE_FAILS, subject, failure.since, text, _show_command(spec)
    )


def _of_unknown_leader(view: View, spec: EndpointSpec) -> Iterator[Condition]:
    """Yield the condition of an endpoint whose instances have not all been asked yet."""
    if view.deployed_config_id is None:
        return  # The first deployment is still under way.
    if view.commands_awaiting_permission():
        return  # The `role` check may lack the permission to run, which has its own condition.
    code = ConditionCode.LEADER_UNKNOWN
    subject = _subject(spec)
    text = f"{subject}: not all instances have been asked yet whether they lead"
    severity = INFO if view.taken_at - view.core_started_at < PATIENCE_SECONDS else code.severity
    yield make_condition(code, subject, view.core_started_at, text, _show_command(spec), severity)


def _of_leader(
    view: View, spec: EndpointSpec, role: RoleStatus, down_on_purpose: Collection[str]
) -> Iterator[Condition]:
    """Yield a condition if the leader is disputed, or if no instance gets the clients.

    `role.leader` gets the clients now, and `role.elected` had them last. The instances in
    `role.withheld` say that they lead, but get no clients.

    1. A new leader only waits for the last leader to confirm that it follows: INFO.
    2. An instance is withheld for any other reason: the leader is disputed.
    3. No instance says that it leads, although the service has been deployed: the leader is
       missing.
    """
    subject = _subject(spec)
    if awaited_event := _awaited_from_last_leader(view, role, down_on_purpose):
        text = (
            f"{subject}: {role.withheld[0]} gets the clients when {role.elected}, the last leader,"
            f" {awaited_event}"
        )
        yield make_condition(ConditionCode.LEADER_MISSING, subject, role.since, text, "", INFO)
    elif role.withheld:
        text = role.withheld_warning(spec.name)
        command = f"{_show_command(spec)} --leader INSTANCE"
        yield make_instance_condition(
            view,
            ConditionCode.LEADER_DISPUTED,
            subject,
            role.since,
            text,
            command,
            instances=role.withheld,
        )
    elif role.leader is None and view.deployed_config_id is not None and spec.pod is not None:
        yield _no_leader_condition(view, subject, spec.pod, role, down_on_purpose)


def _awaited_from_last_leader(
    view: View, role: RoleStatus, down_on_purpose: Collection[str]
) -> str | None:
    """Return what the last leader is about to do, if a single new leader waits only for that.

    Such a wait ends by itself, so it is no dispute. Return None in all other cases.
    """
    last_leader = view.pods.get(role.elected or "")
    if last_leader is None or role.leader or len(role.withheld) != 1:
        return None
    # Case 1: the last leader is down for a restore from a backup. The restore may begin with
    # another instance, which then leads.
    takes_part_in_restore = (
        last_leader.restore_source is not None or last_leader.address_before_restore is not None
    )
    if last_leader.name in down_on_purpose and takes_part_in_restore:
        return "is restored and follows it"
    # Case 2: the last leader has said that it does not lead, but was not ready at that time. Such
    # an answer does not count. It is ready by now, so its next answer will count.
    if last_leader.name in role.starting and _is_ready(last_leader):
        return "says that it follows. It has just become ready"
    return None


def _is_ready(pod: Pod) -> bool:
    """Return whether a task of the instance runs, is ready, and is not being stopped."""
    return any(task.running for task in pod.tasks)


def _no_leader_condition(
    view: View, subject: Subject, pod_type: str, role: RoleStatus, down_on_purpose: Collection[str]
) -> Condition:
    """Return the condition of an endpoint without a leader. It is INFO while that is expected."""
    code = ConditionCode.LEADER_MISSING
    text = f"{subject}: no instance is the leader"
    if role.elected:
        text += f"; {role.elected} was the last"
    names = [f"{pod_type}-{index}" for index in range(view.service.pod(pod_type).count)]
    candidates = [name for name in names if name not in down_on_purpose]
    # No leader is expected while all instances are down on purpose. Nor is one expected during an
    # update that adds the `role`, because the program that answers the check may come with it.
    is_role_being_added = role.elected is None and view.deployed_config_id != view.target_id
    if is_role_being_added or not candidates:
        return make_condition(code, subject, role.since, text, "", INFO)

    # The time for an election begins when enough instances have started. One instance is enough,
    # except for the first election, which may need all instances.
    start_times = [_clean_start_time(view.pods.get(name)) for name in candidates]
    election_possible_since = min(start_times) if role.elected else max(start_times)
    since = max(role.since, election_possible_since)
    severity = INFO if view.taken_at - since < PATIENCE_SECONDS else code.severity
    instance_with_logs = role.elected or f"{pod_type}-0"
    return make_condition(
        code, subject, since, text, f"holdfast logs {instance_with_logs}", severity
    )


def _clean_start_time(pod: Pod | None) -> float:
    """Return since when the instance runs, or 0 if it does not run.

    A restart after a failure also returns 0, so that a crash does not give the election more time.
    """
    tasks = pod.tasks if pod is not None else ()
    return min(
        (task.since for task in tasks if task.running and not task.failure_count), default=0.0
    )


def _of_silent_instances(view: View, spec: EndpointSpec, role: RoleStatus) -> Iterator[Condition]:
    """Yield a condition for each instance that counts as ready, but does not answer the check.

    The condition is a warning after PATIENCE_SECONDS. An instance that has answered before is shown
    earlier, as INFO, because its machine may be dead.
    """
    code = ConditionCode.ROLE_UNANSWERED
    for name, silent_since in role.silent.items():
        pod = view.pods.get(name)
        # An instance that is not deployed yet, or that counts as down, is not expected to answer.
        if pod is None or pod.deployed_config_id is None or name in view.maintenance.down:
            continue
        silent_seconds = view.taken_at - silent_since
        has_answered_before = name in role.stopped_answering
        if silent_seconds < (SINGLE_MISS_SECONDS if has_answered_before else PATIENCE_SECONDS):
            continue
        text = (
            f"{name} runs, but has not answered the `role` check of endpoint {spec.name} for"
            f" {duration(silent_seconds)}"
        )
        command = f"holdfast logs {name}"
        severity = code.severity if silent_seconds >= PATIENCE_SECONDS else INFO
        yield make_instance_condition(
            view, code, instance_subject(name), silent_since, text, command, severity
        )


def _subject(spec: EndpointSpec) -> Subject:
    return Subject(SubjectType.ENDPOINT, spec.name)


def _show_command(spec: EndpointSpec) -> str:
    return f"holdfast endpoints {spec.name}"
