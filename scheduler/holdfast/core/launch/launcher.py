"""Launches a pod instance for which the offer evaluator has found resources on an agent.

A launch has two results. The instance's record in the ledger (the service's stored state) gets the
new tasks, in the state STAGING. And the caller gets the offer operations for an ACCEPT call. The
engine stores the record before it sends that call, so no task ever runs without a record.

The tasks either start with a new executor, or *join* the instance's running executor.

A `Requirement` names the instance and its tasks to start. Its *config id* identifies the version of
svc.yml, or *definition*, to use. Its `run` is set if the tasks start for one execution of an
operator's plan or of a backup, such as `backup-daily/3`. A task reaches its *goal* when it has
become available, or has finished if it is a one-off task.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace

from holdfast.agent.backup.rules.work import Mode
from holdfast.core.instances.encryption import keys_to_make, reservation_for_launch
from holdfast.core.instances.replace import CREATE_HOOK
from holdfast.core.instances.requirement import Requirement
from holdfast.core.launch.backup_facts import backup_facts
from holdfast.core.launch.executor_info import executor_info
from holdfast.core.launch.executor_release import checks_stamps
from holdfast.core.launch.fetching import failed_to_fetch, handed_to_agent
from holdfast.core.launch.idle_cpus import with_cpus_left_by, with_idle_cpus
from holdfast.core.launch.inputs import Launch, LaunchSettings
from holdfast.core.launch.secrets import certificate_record
from holdfast.core.launch.task_info import task_infos
from holdfast.core.placement.difference import Json, Placement
from holdfast.core.records.backup_turns import mode_of
from holdfast.core.records.backups_in_use import why_removal_forbidden
from holdfast.core.records.causes import VACANT
from holdfast.core.records.external_writers import unfenced_volumes
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.step_status import RESTART_RUN
from holdfast.core.records.task_records import MountState, Task
from holdfast.core.replicated.attachments import prepare_instance_mounts
from holdfast.core.shortage import Signer
from holdfast.core.stamps.launches import assign_launch_number
from holdfast.core.tasks.status import STEADY_SECONDS
from holdfast.mesos import operations
from holdfast.mesos.messages import AgentFeatures, TaskState
from holdfast.service.instance_names import executor_id, task_id
from holdfast.service.model import TaskSpec
from holdfast.service.task_env import asked_peers


class Launcher:
    """Records the launches of one service, and builds their offer operations."""

    def __init__(self, ledger: Ledger, settings: LaunchSettings, new_id: Callable[[], str]) -> None:
        self._ledger = ledger
        self._settings = settings
        self._new_id = new_id
        """Returns the unique part of a new task id or executor id."""
        self.signer: Signer | None = None
        """The authority that signs the certificates of launched tasks, if there is one."""

    def launch(
        self,
        requirement: Requirement,
        placement: Placement,
        how: str,
        now: float,
        agent: AgentFeatures | None,
    ) -> tuple[list[Json], list[str]]:
        """Record the launch of the requirement's tasks. Return its operations and its log lines.

        `placement` says what to reserve, create and use on the agent. `how` ends the first log
        line, such as "again on its volumes". `agent` has the agent's settings, if they are known.
        """
        ledger, name = self._ledger, requirement.name
        service = ledger.configs[requirement.config_id]
        # A new instance has no record yet. It runs svc.yml's hook `create` before its first task.
        previous = ledger.pods.get(name) or Pod(
            requirement.spec.type, requirement.index, pending_hook=CREATE_HOOK
        )
        finished = ledger.configs.finished_tasks(previous)  # the one-off tasks that have completed

        # 1. Choose the executor.
        if requirement.joins_executor:
            executor = previous.executor
        else:
            executor = self._new_executor(requirement, placement, previous)
        # An executor that was started for a backup or a restore holds most of the tasks' CPUs.
        spec = with_cpus_left_by(executor, requirement.spec)
        # 2. Store the instance's new record.
        on_agent = _for_launch_on(ledger, previous, placement.reservation.agent_id)
        tasks = self._task_records(requirement, on_agent, now)

        # This marks the reservation as used if an earlier task may have written data there.
        reservation = reservation_for_launch(previous, placement.reservation, spec)
        stamps = None
        if checks_stamps(executor):
            # A *stamp* is an id and a counter in a volume. Each launch raises the counter, so the
            # executor notices if the volume has been exchanged for an older copy.
            reservation, stamps = assign_launch_number(ledger, reservation, now)
        pod = replace(
            previous,
            reservation=reservation,
            tasks=tasks,
            executor=executor,
            tasks_counted_as_done=_done_without_record(requirement, previous, finished, tasks),
            # A new executor carries out any restart that was pending.
            pending_restart=previous.pending_restart if requirement.joins_executor else None,
        )
        ledger.put_pod(pod)
        # The engine must generate a key for each new encrypted volume.
        ledger.key_effects += keys_to_make(
            ledger.service.name, previous.reservation, placement.reservation
        )
        # 3. Build the messages to Mesos, and the log lines.
        retention_lines = self._suspend_retention(requirement, pod)

        launch = Launch(
            service=service,
            spec=spec,
            identity=ledger.configs.pod_identity(requirement.config_id, spec.type),
            pod=pod,
            tasks=tuple(task for task in spec.tasks if task.name in requirement.tasks),
            reserved_resources=placement.resources,
            peers=ledger.addresses[pod.type].without(pod),
            parameters=requirement.parameters,
            backup=backup_facts(ledger, spec, pod, requirement.tasks, now),
            paused=ledger.paused.get(name, frozenset()),
            keeps_old_backups=bool(retention_lines),
            replicas=ledger.replicas,
            agent=agent,
            stamps=stamps,
            other_peers={
                variable: ledger.addresses[pod_type].all()
                # svc.yml may ask for the addresses of other pod types, each in a variable.
                for variable, pod_type in asked_peers(service, spec).items()
            },
        )
        offer_operations = operations.accepting(
            unreserve=placement.unreserve,
            reserve=placement.reserve,
            create=placement.create,
            infos=task_infos(launch, self._settings),
        )

        started = (
            f"{', '.join(requirement.tasks)} of {name}" if requirement.joins_executor else name
        )
        log_lines = [f"starting {started} on {placement.reservation.hostname} {how}"]
        for task_name in finished:
            if task_name in requirement.tasks and not requirement.run:
                log_lines.append(f"{task_name} of {name} runs again on existing data")
        return offer_operations, log_lines + retention_lines

    def _new_executor(self, requirement: Requirement, placement: Placement, previous: Pod) -> Json:
        """Return the ExecutorInfo of a new executor for the instance."""
        ledger, spec = self._ledger, requirement.spec
        service = ledger.configs[requirement.config_id]
        id_ = executor_id(service.name, requirement.name, self._new_id())
        executor = executor_info(
            service,
            spec,
            placement.reservation,
            requirement.index,
            id_,
            ledger.framework.current or "",
            placement.resources,
            self._settings,
            # After a failure, bypass the fetcher's cache, whose copy may be the cause.
            cached=not any(task.failure_count for task in previous.tasks),
            replicated=prepare_instance_mounts(ledger, previous, spec, placement, id_),
            for_agent=handed_to_agent(previous, spec),
            agent_fetches_runtimes=failed_to_fetch(previous),
        )
        return with_idle_cpus(executor, requirement, previous)

    def _suspend_retention(self, requirement: Requirement, pod: Pod) -> list[str]:
        """Record the launched backup tasks that must delete no old backup. Return a line for each.

        A backup task normally deletes old backups, by `keep` and `prune` in svc.yml. It must not
        while a restore may need one of the instance's backups.
        """
        log_lines = []
        for spec in map(requirement.spec.task, requirement.tasks):
            task, backup = pod.task(spec.name), spec.backup
            if task is None or backup is None or mode_of(pod, task, backup) is not Mode.BACK_UP:
                continue
            if why := why_removal_forbidden(self._ledger, pod.name, backup):
                self._ledger.observed.restores.launches_without_removal[pod.name, task.name] = (
                    task.id
                )
                log_lines.append(
                    f"{task.name} of {pod.name} runs without `keep` and `prune`: {why}"
                )
        return log_lines

    def _task_records(self, requirement: Requirement, pod: Pod, now: float) -> tuple[Task, ...]:
        """Return all task records of the instance after the launch, in the order of svc.yml."""
        previous_tasks = pod.tasks
        if not requirement.joins_executor:
            # A new executor starts only where the entire reservation is offered.
            previous_tasks = end_vanished_tasks(self._ledger, pod, now)
        tasks = {task.name: task for task in previous_tasks}

        is_same_definition = self._ledger.configs.comparison_with(
            requirement.spec.type, requirement.config_id
        )
        for spec in requirement.spec.tasks:
            if spec.name in requirement.tasks:
                tasks[spec.name] = self._staging_task(
                    requirement, spec, pod, tasks.get(spec.name), is_same_definition, now
                )

        names = [spec.name for spec in requirement.spec.tasks]
        in_definition = [tasks[name] for name in names if name in tasks]
        # A task that svc.yml no longer has keeps its record for as long as it may run.
        removed = [task for task in tasks.values() if task.name not in names and not task.dead]
        return (*in_definition, *removed)

    def _staging_task(
        self,
        requirement: Requirement,
        spec: TaskSpec,
        pod: Pod,
        previous: Task | None,
        is_same_definition: Callable[[str], bool],
        now: float,
    ) -> Task:
        """Return the record of a task that is launched now, with what it inherits from `previous`.

        `is_same_definition` takes a config id, and returns whether that version of svc.yml has the
        same pod as the one that is launched.
        """
        name = spec.name
        is_vital = name in requirement.spec.vital_tasks  # the instance cannot serve without it
        is_retry = previous is not None and is_same_definition(previous.config_id)

        # The crash backoff continues only after a recent failure under the same definition.
        failure_count, backoff_ends_at = 0, 0.0
        if previous is not None and is_retry and now - previous.backoff_ends_at <= STEADY_SECONDS:
            failure_count, backoff_ends_at = previous.failure_count, previous.backoff_ends_at

        # The task keeps the config id under which it last reached its goal. In a new run of a plan,
        # it must reach the goal again.
        goal_config_id = (
            previous.goal_reached_under if previous is not None and not requirement.run else None
        )
        # So must a vital task after a rollback. Example: it worked under A, failed under B, and now
        # starts under A again. It must not count as done before it works again.
        if goal_config_id and is_vital and not is_retry and is_same_definition(goal_config_id):
            goal_config_id = None

        # A relaunch stays in the run of the previous task, and "" stands for no run. RESTART_RUN is
        # no real run: it only marks a task that an operator wanted launched again.
        run = requirement.run
        if run is None:
            run = (
                previous.plan_run
                if previous is not None and previous.plan_run != RESTART_RUN
                else ""
            )

        return Task(
            name=name,
            id=task_id(self._ledger.service.name, requirement.name, name, self._new_id()),
            config_id=requirement.config_id,
            state=TaskState.STAGING,
            since=now,
            launched_at=now,
            goal_reached_under=goal_config_id,
            plan_run=run,
            failure_count=failure_count,
            backoff_ends_at=backoff_ends_at,
            # A restarted server counts as down until it has been ready for min-ready-secs.
            min_ready_since=now if is_vital and _has_served_before(pod, previous) else None,
            paused=name in self._ledger.paused.get(requirement.name, ()),
            certificates=certificate_record(self.signer, now)
            if spec.transport_encryption
            else None,
            last_failure=previous.last_failure if previous else None,
            # An earlier container that could not be destroyed may still mount external volumes.
            mount_state=MountState.FAILED if previous and _may_still_be_mounted(previous) else None,
        )


def _done_without_record(
    requirement: Requirement, previous: Pod, finished: Mapping[str, str], tasks: Iterable[Task]
) -> dict[str, str]:
    """Return the one-off tasks that count as done but have no task record, with their config ids.

    A task that svc.yml no longer has loses its record. If it had finished, the instance remembers
    that: the task may come back, as in a rollback, and its work is still on the volumes.
    """
    recorded = {task.name for task in tasks}
    done = {
        name: id_
        for name, id_ in previous.tasks_counted_as_done.items()
        if name not in requirement.tasks
    }
    done |= {name: id_ for name, id_ in finished.items() if name not in recorded}
    return done


def end_vanished_tasks(ledger: Ledger, pod: Pod, now: float) -> tuple[Task, ...]:
    """Return the instance's task records after an offer has proved that none of its tasks runs.

    If Mesos reports such a task all the same, the scheduler kills it. Its id is stored here, so
    that it is not taken for a sign of outdated records.
    """
    vanished_ids = [task.id for task in pod.tasks if not task.dead]
    if vanished_ids:
        ledger.give_up(vanished_ids)
    return tuple(
        task
        if task.dead
        else replace(task, state=TaskState.GONE, ready=False, since=now, message=VACANT)
        for task in pod.tasks
    )


def _for_launch_on(ledger: Ledger, pod: Pod, agent_id: str) -> Pod:
    """Return the instance's record as it is for a launch on that agent.

    An agent that has registered with a new id does not know the containers that it had yet to
    destroy. So it never unmounts their external volumes, and a pending unmount counts as failed.
    That does not matter for a *fenced* volume, whose driver cuts off the old writer.
    """
    if pod.reservation is None or pod.reservation.agent_id == agent_id:
        return pod
    tasks = (
        replace(task, mount_state=MountState.FAILED)
        if task.unmounting and unfenced_volumes(ledger, pod, task)
        else task
        for task in pod.tasks
    )
    return replace(pod, tasks=tuple(tasks))


def _may_still_be_mounted(task: Task) -> bool:
    """Return whether the container was not destroyed, and no operator has confirmed its end."""
    return task.mount_state is MountState.FAILED and not task.confirmed_stopped


def _has_served_before(pod: Pod, previous: Task | None) -> bool:
    """Return whether this launch restarts a task, and is not part of the first installation."""
    # The instance was deployed before, or has come from another agent with its Ceph volumes.
    if pod.was_installed or (pod.data_outlives_agent and pod.address_before_move):
        return True
    # The previous task had reached its goal, was restarted by an operator, or was itself a restart.
    return previous is not None and (
        previous.goal_reached_under is not None
        or previous.plan_run == RESTART_RUN
        or previous.min_ready_since is not None
    )
