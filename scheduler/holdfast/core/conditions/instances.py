"""Conditions of pod instances that do not serve, or whose tasks fail.

An instance has at most one of them: the first that applies explains the others.
"""

from collections.abc import Collection, Iterator

from holdfast.core.backups.way_back import failing_restore
from holdfast.core.conditions.checks import waits_for_health_check
from holdfast.core.conditions.codes import CRITICAL, ERROR, INFO, WARNING, Code, Severity
from holdfast.core.conditions.condition import SERVICE, About, Condition, Subject, instance
from holdfast.core.conditions.crash_loop import crash_loop, failed_tasks
from holdfast.core.conditions.data import affecting
from holdfast.core.conditions.remedies.advice import RECOVER
from holdfast.core.conditions.replicated_volumes import (
    damaged_volumes,
    failover_advice,
    failover_command,
    pending_failover,
)
from holdfast.core.conditions.secret_values import ChangedSecrets
from holdfast.core.conditions.stamps import wrong_data
from holdfast.core.disruption.disruption_budget import wanted
from holdfast.core.instances.activity import activities
from holdfast.core.instances.activity_table import KEEPING_DOWN, Activity
from holdfast.core.instances.data_loss import duration
from holdfast.core.instances.ownership import unadopted_names
from holdfast.core.instances.volumes import volumes_of
from holdfast.core.records.failures import FORGOTTEN_SECONDS, FailureKind
from holdfast.core.records.half_restored import is_half_restored
from holdfast.core.records.moves import MovePhase
from holdfast.core.records.pods import Pod, Task
from holdfast.core.records.sizes import order_of
from holdfast.core.records.step_status import is_stopped_for_backup, planned_tasks
from holdfast.core.recovery.decision import Choice, needs_operator
from holdfast.core.recovery.failure import FailureCause
from holdfast.core.tasks.backup_end import owing_after
from holdfast.core.tasks.cause import how_failed, instance_cause, why_agent_ended
from holdfast.core.view import STALLED_SECONDS, View
from holdfast.mesos.messages import TaskState
from holdfast.service.instance_names import type_of
from holdfast.service.model import Goal

REFUSED_SECONDS = 30.0
"""By then all agents have made an offer. An instance that fits none of them is stalled."""

UNSTABLE_TIMES, UNSTABLE_SECONDS = 3, 900.0
"""A server that has failed so often is unstable until it has run twice as long as it usually did,
and at least for these seconds. Failures within STALLED_SECONDS count as one."""

STOPPED_SECONDS = 24 * 3600.0
"""An instance that is stopped on purpose for longer may have been forgotten."""

_FAILS_TO_RUN = (
    Code.INSTANCE_CRASHING,
    Code.INSTANCE_STALLED,
    Code.INSTANCE_DOWN,
    Code.INSTANCE_UNSTABLE,
    Code.TASK_FAILING,
)
"""What a backup's `before` has left may be the cause of these."""


def of_instances(view: View) -> list[Condition]:
    """Return the conditions of single instances, and of a disaster."""
    names = {*view.upkeep.down, *view.starting, *view.paused, *view.verdicts, *view.failing}
    names.update(name for name, pod in view.pods.items() if _is_suspect(pod))
    if view.away:
        names.update(name for name, pod in view.pods.items() if _lost_host(view, pod))
    names -= unadopted_names(view)  # these have conditions of their own
    found: list[Condition] = []
    secrets = ChangedSecrets(view)
    for of_type in wanted(view.service, names).values():
        found += filter(None, (_Instance(view, name, secrets).condition() for name in of_type))
    if view.disaster is not None:
        lost = [each for each in view.verdicts.values() if each.cause is not FailureCause.DOWN]
        since = min((each.since for each in lost), default=view.at)
        text, pods = f"disaster: {view.disaster}", [each.pod for each in lost]
        found.append(affecting(view, Code.DISASTER, SERVICE, since, text, RECOVER, instances=pods))
    return found


def _is_suspect(pod: Pod) -> bool:
    for task in pod.tasks:
        if task.failed or task.failures or not (task.running or task.state is TaskState.FINISHED):
            return True
    return pod.replaced is not None or bool(pod.wrong_volumes)


def _lost_host(view: View, pod: Pod) -> str:
    """Return the host of the instance if Mesos has lost it; else ""."""
    held = pod.reservation
    if held is None or held.agent_id not in view.away or pod.name in view.link.silent:
        return ""
    return held.hostname


def too_many_down(view: View, found: Collection[Condition]) -> Iterator[Condition]:
    """Yield the pod types of which more are down or no longer ready than the budget allows, and not
    all on purpose. `found` are the conditions of instances and of their checks."""
    by_type: dict[str, dict[str, Condition]] = {}
    for each in found:
        name = each.subject.name
        if each.code is Code.READINESS_LOST:
            is_down = name in view.upkeep.unready
        else:
            is_down = each.subject.about is About.INSTANCE and view.upkeep.down.get(name) is False
        if is_down and view.pods[name].was_installed:
            by_type.setdefault(type_of(name), {}).setdefault(name, each)
    for spec in view.service.pods:
        down = sorted(by_type.get(spec.type, {}).values(), key=lambda each: -each.severity)
        unready = any(each.code is Code.READINESS_LOST for each in down)
        most = max(spec.max_unavailable, 1)
        most = min(most, spec.count - 1) if unready else most  # a warning would say that it serves
        if len(down) > most and (unready or down[0].severity >= ERROR):
            state = "not ready" if unready else "down"
            text = f"{len(down)} of {spec.count} instances of {spec.type} are {state}"
            if len(down) > spec.max_unavailable:
                text += f", and max-unavailable is {spec.max_unavailable}"
            since = sorted(each.since for each in down)[most]
            subject = Subject(About.POD, spec.type)
            all_run = all(each.code is Code.READINESS_LOST for each in down)
            first = min(down, key=lambda each: (len(each.subject.name), each.subject.name))
            command = first.command if all_run else RECOVER  # which has nothing for one that runs
            code, names, data = Code.TOO_MANY_DOWN, [each.subject.name for each in down], ""
            if spec.count == 1:
                text = f"the only instance of {spec.type} does not serve: {down[0].text}"
                data = "Its volumes, if any, are kept. No other instance can take its clients."
            yield affecting(view, code, subject, since, text, command, instances=names, data=data)


def _runs_again(pod: Pod, name: str) -> bool:
    return any(task.name == name and task.state is TaskState.RUNNING for task in pod.tasks)


class _Instance:
    """Finds the condition of one instance that svc.yml asks for."""

    def __init__(self, view: View, name: str, secrets: ChangedSecrets) -> None:
        self._view, self._name, self._secrets = view, name, secrets
        self._pod = view.pods.get(name)
        self._decision = view.verdicts.get(name)
        self._is_down = view.upkeep.down.get(name) is False
        self._explain = f"holdfast explain {name}"
        self._logs = f"holdfast logs {name}"

    def condition(self) -> Condition | None:
        return (
            self._has_wrong_data()
            or self._waits_for_operator()
            or self._stopped()
            or self._lost()
            or self._restore_fails()
            or self._crashes()
            or self._does_not_start()
            or self._down()
            or self._lost_between_steps()
            or self._unstable()
            or self._lacks_task()
        )

    def _made(
        self,
        code: Code,
        text: str,
        command: str,
        severity: Severity | None = None,
        since: float | None = None,
    ) -> Condition:
        view, pod, since = self._view, self._pod, self._since() if since is None else since
        if pod is not None and pod.tasks and code in _FAILS_TO_RUN:
            owed = owing_after(pod, view.launched_as(pod, pod.tasks[0]))
            text += "".join(f". {words}" for _, words in owed)
        if pod is not None and code in (*_FAILS_TO_RUN, Code.UPDATE_FAILING):
            text += self._secrets.of(pod)
        return affecting(view, code, instance(self._name), since, text, command, severity)

    def _since(self) -> float:
        """Return since when it does not serve. The records may know more than this scheduler."""
        view, name = self._view, self._name
        known = [view.at, view.upkeep.since.get(name), view.starting.get(name)]
        if self._decision is not None:
            known.append(self._decision.since)
        if self._is_down and self._pod is not None and not self._pod.has_live_tasks:
            last = max(self._pod.tasks, key=lambda task: task.since, default=None)
            known.append(last.since if last is not None and last.stopping is None else None)
        return min(filter(None, known), default=view.at)

    def _has_wrong_data(self) -> Condition | None:
        """While the agent is away, nobody knows what its disk has."""
        pod = self._pod
        return None if pod is None or _lost_host(self._view, pod) else wrong_data(self._view, pod)

    def _waits_for_operator(self) -> Condition | None:
        view, name, pod = self._view, self._name, self._pod
        if self._decision is not None and self._decision.choice is Choice.ASK:
            return self._made(Code.DECISION_NEEDED, str(self._decision), RECOVER)
        lacks_backup = pod and is_half_restored(pod) and pod.source and not pod.source.snapshot
        if lacks_backup and (restore := failing_restore(view, name)) is not None:
            return self._made(Code.RESTORE_FAILING, restore.cause, self._explain, CRITICAL)
        return None

    def _stopped(self) -> Condition | None:
        """Return the condition of an instance that is down on purpose."""
        view, name, pod, decision = self._view, self._name, self._pod, self._decision
        held = pod.reservation if pod else None
        is_away = self._is_down or name in view.starting
        serviced = name in view.upkeep.going and name not in view.link.silent
        why = {each.activity: each.about(name) for each in activities(view, name, KEEPING_DOWN)}
        if not _backup_runs(view, name):
            why.pop(Activity.BACKUP_STOP, None)
        if not why and not serviced and decision is None:
            return None
        since = self._since()
        is_lost = decision is not None and decision.cause is FailureCause.UNREACHABLE
        if Activity.PAUSE in why and not is_lost:
            text, command = why[Activity.PAUSE], f"holdfast pod resume {name}"
            paused = (task.launched for task in (pod.tasks if pod else ()) if task.paused)
            since = min(since, *paused, view.at)
        elif decision and decision.cause in (FailureCause.DRAINED, FailureCause.SERVICED):
            text = f"{name}: {decision.reason}{pending_failover(view, name)}"
            command = "holdfast maintenance show"
        elif pod is not None and any(t.uncertain or (is_lost and t.live) for t in pod.tasks):
            return None  # nobody has confirmed a stop
        elif is_away and Activity.MOVE_STOP in why:
            text, command, since = why[Activity.MOVE_STOP], "", view.moves[name].since
        elif is_away and Activity.MAINTENANCE in why and pod and held:
            how = "is being stopped" if pod.has_live_tasks else "is stopped"
            text = f"{name} {how} for the maintenance of {held.hostname}"
            command = f"holdfast maintenance end {held.hostname}"
            since = view.upkeep.cordons[held.hostname].at
        elif is_away and serviced:
            text, command = (
                f"{name} is down while its agent is in maintenance",
                "holdfast maintenance show",
            )
        elif is_away and why:
            text = next(iter(why.values()))
            command = "holdfast backup runs" if Activity.BACKUP_STOP in why else ""
        else:
            return None
        severity = WARNING if view.at - since >= STOPPED_SECONDS else INFO
        return self._made(Code.INSTANCE_STOPPED, text, command, severity, since)

    def _lost(self) -> Condition | None:
        view, name, decision = self._view, self._name, self._decision
        is_lost = decision is not None and decision.cause is FailureCause.UNREACHABLE
        if name in view.failing and not is_lost:
            cause = instance_cause(self._pod) if self._pod else None
            text = f"{view.failing[name]}: {cause.failed.text}" if cause else view.failing[name]
            return self._made(Code.UPDATE_FAILING, text, "holdfast plan show deploy")
        if decision is None or decision.cause is FailureCause.DOWN:
            return None
        if decision.keeps_data:
            return self._made(Code.AGENT_UNREACHABLE, *failover_advice(view, decision))
        waits = needs_operator(decision, view.service.pod(type_of(name)))
        text = f"{name}: {why_agent_ended(self._pod, decision.since)}{decision.reason}"
        return self._made(Code.AGENT_UNREACHABLE, text, RECOVER, CRITICAL if waits else ERROR)

    def _restore_fails(self) -> Condition | None:
        restore = failing_restore(self._view, self._name)
        if restore is None or not restore.lasting:
            return None
        return self._made(Code.RESTORE_FAILING, restore.cause, self._explain)

    def _crashes(self) -> Condition | None:
        """The first failure is tried again at once."""
        view, subject = self._view, instance(self._name)
        loop = crash_loop(view, self._pod)
        if loop is None:
            return None
        code = Code.INSTANCE_CRASHING if loop.is_vital else Code.TASK_FAILING
        since = min(self._since(), loop.since)
        if loop.is_vital and (cause := next(damaged_volumes(view, self._pod), None)):  # no log
            text = f"{subject} cannot start, because {cause.subject} is damaged"
            return affecting(view, code, subject, since, text, cause.command, data=cause.data)
        text = f"{self._name}: {how_failed(loop.task)}"
        return self._made(code, text, f"{self._logs} {loop.task.name}", since=since)

    def _does_not_start(self) -> Condition | None:
        view, name = self._view, self._name
        lasts = view.at - max(view.starting.get(name, view.at), self._released())
        if lasts < STALLED_SECONDS:
            is_placed = self._pod is not None and self._pod.reservation is not None
            if is_placed or lasts < REFUSED_SECONDS or not view.explanations[name].agents:
                return None
        text = f"{name} has not started for {duration(lasts)}{self._waits()}"
        return self._made(Code.INSTANCE_STALLED, text, self._explain)

    def _released(self) -> float:
        """Return when a move that had stopped it let it start again; 0 without one."""
        move = self._view.moves.get(self._name)
        return move.since if move and move.stopped_at and move.phase is not MovePhase.DONE else 0.0

    def _waits(self) -> str:
        explanation = self._view.explanations.get(self._name)
        return f": {explanation.reason}" if explanation else ""

    def _down(self) -> Condition | None:
        """A first start is part of the deployment. A stop on request is no failure, at first."""
        view, name, pod = self._view, self._name, self._pod
        if pod is None or name not in view.upkeep.down:
            return None
        if not self._is_down:
            text = f"{name} serves again, and must stay ready for a while (min-ready-secs)"
            if waits_for_health_check(view, pod):
                text = f"{name} runs again, and waits for its health check to pass"
            return self._made(Code.INSTANCE_RESTARTING, text, "")
        failed = (
            t.failures and not t.stopping and not t.available
            for _, t in failed_tasks(self._view, self._pod)
        )
        if self._decision is not None or any(failed):
            cause = instance_cause(pod)
            why = self._waits()  # which has the failure, too, of a task that runs again
            if cause and not cause.over and not (why and _runs_again(pod, cause.task)):
                why = f": {cause.task}: {cause.failed}"
            text = f"{name} is down{why}{pending_failover(view, name)}"
            return self._made(Code.INSTANCE_DOWN, text, self._explain)
        lasts = view.at - self._since()
        graces = (each.kill_grace_period for each in view.service.pod(pod.type).tasks)
        if lasts >= STALLED_SECONDS + (max(graces, default=0) if pod.stopping else 0):
            text = f"{name} has been down for {duration(lasts)}{self._waits()}"
            return self._made(Code.INSTANCE_DOWN, text, self._explain)
        if host := _lost_host(view, pod):  # it had no task there, so no status tells of the loss
            text = f"{name} is down: Mesos has lost its agent {host}"
            return self._made(Code.INSTANCE_DOWN, text, self._explain)
        if not pod.was_installed:
            return None
        text = f"{name} is being {_doing(pod)}{self._waits()}"
        return self._made(Code.INSTANCE_RESTARTING, text, "")

    def _lost_between_steps(self) -> Condition | None:
        """Its tasks have finished, so it is not down. But the next ones cannot start."""
        view, name, pod = self._view, self._name, self._pod
        if pod is None or pod.has_live_tasks or not (host := _lost_host(view, pod)):
            return None
        if pod.deployed is not None and name not in view.starting:
            return None
        text = f"{name} cannot start: Mesos has lost its agent {host}"
        command = failover_command(view, name) if pod.data_outlives_agent else self._explain
        return self._made(Code.INSTANCE_DOWN, text, command)

    def _unstable(self) -> Condition | None:
        """Return the condition of an instance that serves, and has a task that does not last."""
        for spec, task in failed_tasks(self._view, self._pod):
            failed = task.failed
            if failed is None or spec.goal is not Goal.RUNNING:
                continue
            command = f"{self._logs} {task.name}"
            if task.dead and task.stopping is None:
                text = f"{self._name}: {task.name} does not run: {failed}{self._waits()}"
                return self._made(Code.TASK_FAILING, text, command, WARNING, task.since)
            span = failed.at - max(failed.first, _last_change(self._view, self._name, task))
            if failed.times < UNSTABLE_TIMES or failed.kind is FailureKind.AGENT_LOST:
                continue
            calm = min(max(2 * span / (failed.times - 1), UNSTABLE_SECONDS), FORGOTTEN_SECONDS)
            if span >= STALLED_SECONDS and self._view.at - failed.at < calm:
                text = f"{self._name} serves, but {task.name} fails again and again: {failed}"
                return self._made(Code.INSTANCE_UNSTABLE, text, command, since=failed.first)
        return None

    def _lacks_task(self) -> Condition | None:
        """Return the condition of an instance that serves while another of its tasks starts."""
        view, name, pod = self._view, self._name, self._pod
        if pod is None or not pod.was_installed:
            return None
        planned = planned_tasks(view.service, pod.type, pod.index)
        for task in pod.tasks:
            if task.running or task.name not in planned:
                continue
            spec = view.service.pod(pod.type).task(task.name)
            if spec.goal is not Goal.RUNNING:
                continue
            lasts = view.at - task.since
            if lasts < STALLED_SECONDS + (spec.kill_grace_period if task.stopping else 0):
                text = f"{name} serves, and its task {task.name} is being started"
                return self._made(Code.INSTANCE_RESTARTING, text, "", since=task.since)
            text = f"{name} serves, but {task.name} has not been ready for {duration(lasts)}"
            command = f"{self._logs} {task.name}"
            return self._made(Code.TASK_FAILING, text, command, WARNING, task.since)
        return None


def _last_change(view: View, name: str, task: Task) -> float:
    """Return when the task last got another definition, or its instance larger volumes or another
    agent. Each may have removed the cause of earlier failures."""
    times = [each.at or 0.0 for each in view.revisions if each.config == task.config_id]
    for volume in volumes_of(view, view.pods[name]):
        order = order_of(view.sizes, name, volume.path)
        if order is not None and order.size_mb <= volume.size_mb:
            times.append(order.at)
    if (move := view.moves.get(name)) is not None and move.phase is MovePhase.DONE:
        times.append(move.since)
    return max(times, default=0.0)


def _doing(pod: Pod) -> str:
    if pod.source is not None or pod.home is not None:
        return "restored"
    if pod.moved is not None:
        return "started on its new agent"
    return "replaced" if pod.replaced is not None else "restarted"


def is_stopped_for_running_backup(view: View, name: str) -> bool:
    """Return whether the instance is stopped for a backup that is still under way."""
    return is_stopped_for_backup(view.pods.get(name)) and _backup_runs(view, name)


def _backup_runs(view: View, name: str) -> bool:
    results = (view.results.get((plan, name)) for plan in view.service.backups)
    return any(each and each.running for each in results)
