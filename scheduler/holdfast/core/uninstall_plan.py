"""Shows the progress of an uninstall as a plan, and finds the hosts that block the uninstall.

`make_view.py` calls this module for the API. It changes nothing; `uninstall.py` does the work. The
plan is named `deploy`, as in dcos-commons, because Cosmos (DC/OS's package manager) waits for that
plan. Its phases are: kill the tasks, release the reservations of each host, destroy the volumes in
Ceph, and deregister.

The *ledger* has the service's records. During an uninstall, each reservation that still exists is
in `ledger.retired`. `ledger.held_reservations` lists all that the service had, including those
already released. So a step is complete when its reservation is no longer in `ledger.retired`.

A host can block the uninstall in three ways: it is silent or unreachable, it fails to unmount an
external (Docker or CSI) volume, or a killed task there does not end. An operator can then *forget*
the host, which drops its records and leaves its data on the machine.
"""

from collections.abc import Iterator
from datetime import UTC, datetime

from holdfast.core.plans.derive import DEPLOY
from holdfast.core.records.external_writers import may_write
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.plan import Phase, Plan, PlanStatus, Step
from holdfast.core.records.uninstall import HeldReservation
from holdfast.core.replicated import uninstall as replicated
from holdfast.core.replicated.hanging_writes import is_kill_stuck
from holdfast.core.uninstall import (
    DEREGISTER_PHASE,
    SILENT_SECONDS,
    UNRESERVE_PHASE_PREFIX,
    Uninstall,
    describe_leftovers,
    describe_writers_on_host,
    forget_host_command,
    retired_on_host,
    unmount_advice,
    why_still_mounted,
)
from holdfast.service.model import Strategy

KILL_TASKS_PHASE = "kill-tasks"
"""The name of the plan's first phase."""

BLOCKED_SECONDS = 300.0
"""A host needs an operator if it is silent for this much longer than its tasks may take to stop."""


class UninstallProgress:
    """The state of an uninstall at one moment."""

    def __init__(self, ledger: Ledger, uninstall: Uninstall, now: float) -> None:
        self._ledger = ledger
        self._now = now
        self._started_at = now if uninstall.started_at is None else uninstall.started_at
        """When this scheduler began to work on the uninstall."""
        self._last_contact = uninstall.last_contact
        """When the last offer or status update came from each host, by hostname."""
        self._unreachable_hosts = {
            retired.reservation.hostname
            for retired in ledger.retired.values()
            if any(task.uncertain for task in retired.tasks)
        }
        """The hosts with a task of which the master does not know whether it still runs."""

    def plan(self) -> Plan:
        """Return the plan of the uninstall, with the current status of each step."""
        held_reservations = sorted(
            self._ledger.held_reservations.values(), key=lambda holding: (holding.pod, holding.id)
        )
        kill_steps: list[Step] = []
        unreserve_steps_by_host: dict[str, list[Step]] = {}
        for holding in held_reservations:
            kill_steps += [self._kill_step(holding, task_id) for task_id in holding.tasks]
            retired = self._ledger.retired.get(holding.id)
            host = holding.hostname if retired is None else retired.reservation.hostname
            host_steps = unreserve_steps_by_host.setdefault(host, [])
            host_steps.extend(self._unreserve_steps(holding, host))

        phases = [Phase(KILL_TASKS_PHASE, Strategy.PARALLEL, tuple(kill_steps))]
        for host, steps in sorted(unreserve_steps_by_host.items()):
            phases.append(Phase(f"{UNRESERVE_PHASE_PREFIX}{host}", Strategy.PARALLEL, tuple(steps)))
        # The phase that destroys the volumes in Ceph, if the service has any.
        phases += replicated.destroy_phases(self._ledger)
        phases.append(Phase(DEREGISTER_PHASE, Strategy.SERIAL, (self._deregister_step(),)))
        return Plan(DEPLOY, Strategy.PARALLEL, tuple(phases))

    def blockers(self) -> list[str]:
        """Return a message for each storage or host that needs an operator's action."""
        ledger = self._ledger
        task_specs = (task for pod in ledger.service.pods for task in pod.tasks)
        longest_grace_period = max((task.kill_grace_period for task in task_specs), default=0)
        allowed_silence = BLOCKED_SECONDS + longest_grace_period

        messages = replicated.blocker_messages(ledger, self._now)
        for host in sorted({retired.reservation.hostname for retired in ledger.retired.values()}):
            is_blocked = (
                host in self._unreachable_hosts
                or self._now - self._silent_since(host) >= allowed_silence
                or self._why_unmounts_block(host)
                or self._stuck_instance(host)
            )
            if is_blocked:
                messages.append(self._describe_wait(host))
        return messages

    # -- the steps of the plan ------------------------------------------------------------------

    def _kill_step(self, holding: HeldReservation, task_id: str) -> Step:
        """Return the step for one task. It is complete when the task is dead."""
        name = f"kill-task-{task_id}"
        retired = self._ledger.retired.get(holding.id)
        if retired is None:
            return Step(name, holding.pod, (), PlanStatus.COMPLETE)
        task = next((task for task in retired.tasks if task.id == task_id), None)
        if task is None or task.dead:
            return Step(name, holding.pod, (), PlanStatus.COMPLETE)
        host = retired.reservation.hostname
        if task.uncertain:
            message = f"it was on {host}, which the master cannot see; it may still run there"
        else:
            message = f"it is being killed on {host}"
        return Step(name, holding.pod, (), PlanStatus.IN_PROGRESS, message)

    def _unreserve_steps(self, holding: HeldReservation, host: str) -> Iterator[Step]:
        """Yield a step for each resource id of the reservation. They all complete together."""
        is_still_reserved = holding.id in self._ledger.retired
        status = PlanStatus.IN_PROGRESS if is_still_reserved else PlanStatus.COMPLETE
        message = self._describe_wait(host) if is_still_reserved else ""
        for resource_id in holding.resource_ids:
            yield Step(f"unreserve-{resource_id}", holding.pod, (), status, message)

    def _deregister_step(self) -> Step:
        """Return the last step. Once it has begun, its message lists what stays on machines."""
        record = self._ledger.uninstalling
        assert record is not None
        if record.done or record.deregistering:
            status = PlanStatus.COMPLETE if record.done else PlanStatus.IN_PROGRESS
            message = describe_leftovers(record)
        elif self._ledger.retired:
            status = PlanStatus.PENDING
            message = "it waits until all reservations are released"
        else:
            status = PlanStatus.PENDING
            message = "all reservations are released; checking offers for orphaned resources"
        return Step("deregister", self._ledger.service.name, (), status, message)

    # -- why a host still has reservations ------------------------------------------------------

    def _describe_wait(self, host: str) -> str:
        """Return what the uninstall waits for on the host, and what an operator can do."""
        is_silent = self._now - self._silent_since(host) >= SILENT_SECONDS
        if is_silent or host in self._unreachable_hosts:
            return self._describe_silent_host(host)
        if unmount_problem := self._why_unmounts_block(host):
            return f"{unmount_problem}. {unmount_advice(host, forget_host_command(host))}"
        if stuck_instance := self._stuck_instance(host):
            return (
                f"{stuck_instance} on {host} was killed, and does not end. Its writes may hang."
                f" Restart that machine, or forget it with {forget_host_command(host)}"
            )
        return f"it waits until {host} offers it, which happens when nothing uses it any more"

    def _describe_silent_host(self, host: str) -> str:
        """Return since when the host is silent, and how an operator can give it up safely."""
        silent_since = datetime.fromtimestamp(self._silent_since(host), UTC)
        since = silent_since.strftime("%Y-%m-%d %H:%M:%S UTC")
        at_least = "" if host in self._last_contact else "at least "
        silence = f"{host} has been silent since {at_least}{since}"
        give_up = f"mark its agent gone in Mesos, or forget it with {forget_host_command(host)}"
        if writers := describe_writers_on_host(self._ledger, host):
            return (
                f"{silence}, and there {writers}. Bring it back, or make sure that the task has"
                f" stopped (turn {host} off, or cut it off from the storage). Only then {give_up}"
            )
        return f"{silence}. Bring it back, {give_up}"

    def _silent_since(self, host: str) -> float:
        """Return the time of the last contact with the host, or else the uninstall's start."""
        return self._last_contact.get(host, self._started_at)

    def _stuck_instance(self, host: str) -> str | None:
        """Return an instance on the host whose tasks were killed but do not end, or None."""
        stuck_names = [
            retired.pod
            for retired in retired_on_host(self._ledger, host)
            if is_kill_stuck(self._ledger, retired, self._started_at, self._now)
        ]
        return min(stuck_names, default=None)

    def _why_unmounts_block(self, host: str) -> str | None:
        """Return which unmounts of external volumes on the host have failed or are overdue.

        Return None if there are none. Also return None while another instance on the host is still
        stopping or unmounting normally, because the uninstall can still make progress then.
        """
        problems = []
        for retired in retired_on_host(self._ledger, host):
            # Does a task in the instance's last record possibly still write to an external volume?
            if may_write(self._ledger, retired.former_record):
                problem = why_still_mounted(self._ledger, retired.former_record)
                if problem is None:
                    return None
                problems.append(problem)
        return "; ".join(sorted(problems)) or None
