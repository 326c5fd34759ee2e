"""Conditions of endpoints: their leaders, names and announcements."""

from collections.abc import Collection, Iterator

from holdfast.core.conditions.codes import INFO, Code
from holdfast.core.conditions.condition import (
    DEFINITION,
    About,
    Condition,
    Subject,
    condition,
    instance,
)
from holdfast.core.conditions.data import affecting
from holdfast.core.conditions.vitals import Vitals
from holdfast.core.instances.data_loss import duration
from holdfast.core.records.pods import Pod
from holdfast.core.roles.status import RoleStatus
from holdfast.core.view import View
from holdfast.service.extra_model import EndpointSpec

LAPSE_SECONDS = 1.5
"""Role checks run every second, so a single missed answer lasts less than this."""

PATIENCE_SECONDS = 30.0
"""An election, a first question to all instances, or a retry of `on-change` may take so long."""


def of_endpoints(view: View, vitals: Vitals, planned: Collection[str]) -> Iterator[Condition]:
    """Yield what keeps clients from the right instance. `planned` are the instances that are
    stopped or restarted on request."""
    for text in dict.fromkeys(view.clashes.values()):
        yield condition(Code.NAME_CLASH, DEFINITION, view.begun, text, "holdfast endpoints")
    for spec in view.service.endpoints:
        subject = Subject(About.ENDPOINT, spec.name)
        failing = vitals.announcements.get((view.service.name, spec.name))
        if failing is not None and view.at - failing.since >= PATIENCE_SECONDS:
            text = f"`on-change` of {subject} fails: {failing.why}"
            yield condition(Code.ON_CHANGE_FAILS, subject, failing.since, text, _show(spec))
        if spec.role is None:
            continue
        if (role := view.roles.get(spec.name)) is not None:
            yield from _of_leader(view, spec, role, planned)
            yield from _unanswered(view, spec, role)
        elif view.deployed is not None and not view.waiting_commands():
            text = f"{subject}: not all instances have been asked yet whether they lead"
            severity = INFO if view.at - view.begun < PATIENCE_SECONDS else None
            yield condition(Code.LEADER_UNKNOWN, subject, view.begun, text, _show(spec), severity)


def _of_leader(
    view: View, spec: EndpointSpec, role: RoleStatus, planned: Collection[str]
) -> Iterator[Condition]:
    subject = Subject(About.ENDPOINT, spec.name)
    if awaited := _awaited(view, role, planned):
        text = (
            f"{subject}: {role.withheld[0]} gets the clients when {role.elected}, the last leader,"
            f" {awaited}"
        )
        yield condition(Code.LEADER_MISSING, subject, role.since, text, "", INFO)
    elif role.withheld:
        command = f"{_show(spec)} --leader INSTANCE"
        code, text = Code.LEADER_DISPUTED, role.alarm(spec.name)
        yield affecting(view, code, subject, role.since, text, command, instances=role.withheld)
    elif role.leader is None and view.deployed is not None and spec.pod is not None:
        names = [f"{spec.pod}-{index}" for index in range(view.service.pod(spec.pod).count)]
        last = f"; {role.elected} was the last" if role.elected else ""
        text = f"{subject}: no instance is the leader{last}"
        # An update that adds a role may also add the program that answers it.
        is_new = role.elected is None and view.deployed != view.target_id
        if is_new or all(name in planned for name in names):
            yield condition(Code.LEADER_MISSING, subject, role.since, text, "", INFO)
            return
        could = (view.pods.get(name) for name in names if name not in planned)
        needed = min if role.elected else max  # the first election may need all instances
        since = max(role.since, needed((_runs_since(pod) for pod in could), default=0.0))
        severity = INFO if view.at - since < PATIENCE_SECONDS else None
        command = f"holdfast logs {role.elected or f'{spec.pod}-0'}"
        yield condition(Code.LEADER_MISSING, subject, since, text, command, severity)


def _awaited(view: View, role: RoleStatus, planned: Collection[str]) -> str:
    """Return what the last leader is about to do, if one instance alone says that it leads and
    waits only for that; else "". A restore may begin with any instance, also a former leader."""
    last = view.pods.get(role.elected or "")
    if last is None or role.leader or len(role.withheld) != 1:
        return ""
    if last.name in planned and (last.source is not None or last.home is not None):
        return "is restored and follows it"
    if last.name in role.starting and _is_ready(last):
        return "says that it follows. It has just become ready"
    return ""


def _is_ready(pod: Pod) -> bool:
    running = [task for task in pod.tasks if task.running]
    return bool(running) and all(task.ready and not task.stopping for task in running)


def _runs_since(pod: Pod | None) -> float:
    """Return when an instance was started, unless that was after a failure; else 0."""
    tasks = pod.tasks if pod is not None else ()
    return min((task.since for task in tasks if task.running and not task.failures), default=0.0)


def _unanswered(view: View, spec: EndpointSpec, role: RoleStatus) -> Iterator[Condition]:
    """Yield the instances that count as ready, and do not answer.

    An instance that has stopped answering is shown before the warning: its machine may be dead.
    """
    for name, since in role.silent.items():
        pod = view.pods.get(name)
        if pod is None or pod.deployed is None or name in view.upkeep.down:
            continue
        if view.at - since >= (LAPSE_SECONDS if name in role.lapsed else PATIENCE_SECONDS):
            text = (
                f"{name} runs, but has not answered the `role` check of endpoint {spec.name} for"
                f" {duration(view.at - since)}"
            )
            command = f"holdfast logs {name}"
            code = Code.ROLE_UNANSWERED
            severity = code.severity if view.at - since >= PATIENCE_SECONDS else INFO
            yield affecting(view, code, instance(name), since, text, command, severity)


def _show(spec: EndpointSpec) -> str:
    return f"holdfast endpoints {spec.name}"
