"""Launches pod instances: makes their records, and the operations that start them."""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace

from holdfast.agent.backup.rules.work import Mode
from holdfast.core.instances.encryption import as_launched, keys_to_make
from holdfast.core.instances.replace import CREATE
from holdfast.core.instances.requirement import Requirement
from holdfast.core.launch.backup_facts import backup_facts
from holdfast.core.launch.executor_release import checks_stamps
from holdfast.core.launch.fetching import failed_to_fetch, handed_to_agent
from holdfast.core.launch.idle_cpus import as_run_by, with_idle_cpus
from holdfast.core.launch.secrets import certified
from holdfast.core.launch.task_info import Launch, LaunchSettings, executor_info, task_infos
from holdfast.core.placement.difference import Json, Placement
from holdfast.core.records.backups_in_use import why_spared
from holdfast.core.records.causes import VACANT
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Mount, Pod, Task
from holdfast.core.records.step_status import RESTART
from holdfast.core.records.turns import mode_of
from holdfast.core.records.writers import unfenced_volumes
from holdfast.core.replicated.attachments import mounts_for
from holdfast.core.shortage import Signer
from holdfast.core.stamps.launches import count_launch
from holdfast.core.tasks.status import STEADY_SECONDS
from holdfast.mesos import operations
from holdfast.mesos.messages import AgentFeatures, TaskState
from holdfast.service.instance_names import executor_id, task_id
from holdfast.service.task_env import asked_peers


class Launcher:
    """Launches what has found a place, with the settings of this scheduler."""

    def __init__(self, ledger: Ledger, settings: LaunchSettings, new_id: Callable[[], str]) -> None:
        self._ledger = ledger
        self._settings = settings
        self._new_id = new_id
        self.signer: Signer | None = None
        """The signer of the certificates of launched tasks."""

    def launch(
        self,
        wanted: Requirement,
        placement: Placement,
        how: str,
        now: float,
        agent: AgentFeatures | None,
    ) -> tuple[list[Json], list[str]]:
        """Put the instance into the records as it is once its tasks are launched.

        Returns the operations that launch them, and the decision in words, which end with `how`.
        """
        ledger, name, spec = self._ledger, wanted.name, wanted.spec
        service = ledger.configs[wanted.config_id]
        old = ledger.pods.get(name) or Pod(spec.type, wanted.index, hook=CREATE)
        finished = ledger.configs.finished(old)
        executor = old.executor
        if not wanted.join:
            id_ = executor_id(service.name, name, self._new_id())
            executor = executor_info(
                service,
                spec,
                placement.reservation,
                wanted.index,
                id_,
                ledger.framework.current or "",
                placement.holding,
                self._settings,
                cached=not any(task.failures for task in old.tasks),
                replicated=mounts_for(ledger, old, spec, placement, id_),
                for_agent=handed_to_agent(old, spec),
                agent_fetches_runtimes=failed_to_fetch(old),
            )
            executor = with_idle_cpus(executor, wanted, old)
        spec = as_run_by(executor, spec)
        tasks = self._tasks(wanted, _on_agent(ledger, old, placement.reservation.agent_id), now)
        held, stamps = as_launched(old, placement.reservation, spec), None
        if checks_stamps(executor):
            held, stamps = count_launch(ledger, held, now)
        pod = replace(
            old,
            reservation=held,
            tasks=tasks,
            executor=executor,
            spared=_spared(wanted, old, finished, tasks),
            restart=old.restart if wanted.join else None,
        )
        ledger.put_pod(pod)
        ledger.key_orders += keys_to_make(
            ledger.service.name, old.reservation, placement.reservation
        )
        spared = self._spare_backups(wanted, pod)
        launch = Launch(
            service=service,
            spec=spec,
            identity=ledger.configs.pod_identity(wanted.config_id, spec.type),
            pod=pod,
            tasks=tuple(task for task in spec.tasks if task.name in wanted.tasks),
            holding=placement.holding,
            peers=ledger.addresses[pod.type].without(pod),
            parameters=wanted.parameters,
            backup=backup_facts(ledger, spec, pod, wanted.tasks, now),
            paused=ledger.paused.get(name, frozenset()),
            spares=bool(spared),
            replicas=ledger.replicas,
            agent=agent,
            stamps=stamps,
            other_peers={
                variable: ledger.addresses[pod_type].all()
                for variable, pod_type in asked_peers(service, spec).items()
            },
        )
        what = f"{', '.join(wanted.tasks)} of {name}" if wanted.join else name
        again = [task for task in finished if task in wanted.tasks and not wanted.run]
        start = operations.accepting(
            unreserve=placement.unreserve,
            reserve=placement.reserve,
            create=placement.create,
            infos=task_infos(launch, self._settings),
        )
        return start, [
            f"starting {what} on {placement.reservation.hostname} {how}",
            *(f"{task} of {name} runs again on existing data" for task in again),
            *spared,
        ]

    def _spare_backups(self, wanted: Requirement, pod: Pod) -> list[str]:
        """Note the launch of a backup that must remove nothing, and return that in words."""
        told = []
        for spec in map(wanted.spec.task, wanted.tasks):
            task, backup = pod.task(spec.name), spec.backup
            if task is None or backup is None or mode_of(pod, task, backup) is not Mode.BACK_UP:
                continue
            if why := why_spared(self._ledger, pod.name, backup):
                self._ledger.observed.restores.sparing[pod.name, task.name] = task.id
                told.append(f"{task.name} of {pod.name} runs without `keep` and `prune`: {why}")
        return told

    def _tasks(self, wanted: Requirement, old: Pod, now: float) -> tuple[Task, ...]:
        """All tasks of the record: those launched now are staging, the others as they were."""
        # A new executor starts only where the whole place is on offer: nothing else runs there.
        lost = set() if wanted.join else {t.name for t in old.tasks if not t.dead}
        if lost:  # should one show up all the same, it is not to live beside its successor
            self._ledger.give_up(t.id for t in old.tasks if t.name in lost)
        tasks = {
            task.name: replace(task, state=TaskState.GONE, ready=False, since=now, message=VACANT)
            if task.name in lost
            else task
            for task in old.tasks
        }
        same = self._ledger.configs.asks_the_same(wanted.spec.type, wanted.config_id)
        vital = wanted.spec.vital_tasks
        for spec in wanted.spec.tasks:
            name = spec.name
            if name not in wanted.tasks:
                continue
            before = tasks.get(name)
            tried = before if before and same(before.config_id) else None
            if tried and now - tried.not_before > STEADY_SECONDS:
                tried = None  # it failed long ago, if ever
            reached = before.reached if before and not wanted.run else None
            if (
                before
                and name in vital
                and reached
                and same(reached)
                and not same(before.config_id)
            ):
                reached = None  # it goes back to what it was, and has to get there again
            run = wanted.run
            if run is None:
                run = before.run if before and before.run != RESTART else ""
            tasks[name] = Task(
                name=name,
                id=task_id(self._ledger.service.name, wanted.name, name, self._new_id()),
                config_id=wanted.config_id,
                state=TaskState.STAGING,
                since=now,
                launched=now,
                # A new run of a custom plan has its goal before it, whatever was before.
                reached=reached,
                run=run,
                failures=tried.failures if tried else 0,
                not_before=tried.not_before if tried else 0.0,
                proving=now if name in vital and _has_run(old, before) else None,
                paused=name in self._ledger.paused.get(wanted.name, ()),
                certified=certified(self.signer, now) if spec.transport_encryption else None,
                failed=before.failed if before else None,
                mount=Mount.FAILED if before and _left_mounted(before) else None,
            )
        order = [task.name for task in wanted.spec.tasks]
        known = [name for name in order if name in tasks]
        # A task the configuration no longer has stays known for as long as it may run.
        extra = [name for name, task in tasks.items() if name not in order and not task.dead]
        return tuple(tasks[name] for name in (*known, *extra))


def _spared(
    wanted: Requirement, old: Pod, finished: Mapping[str, str], tasks: Iterable[Task]
) -> dict[str, str]:
    """Return what counts as done in the instance although it has no record of its launch.

    A task that svc.yml no longer has loses its record. If it ended as it should, the instance
    remembers that: the task may come back, as in a rollback, and the data is still there.
    """
    kept = {task.name for task in tasks}
    gone = {name: config for name, config in finished.items() if name not in kept}
    spared = {name: config for name, config in old.spared.items() if name not in wanted.tasks}
    return {**spared, **gone}


def _on_agent(ledger: Ledger, pod: Pod, agent_id: str) -> Pod:
    """Return the record for a launch there. Under another id, its machine does not know the
    container that it had yet to destroy, and never unmounts its external volumes."""
    if pod.reservation is None or pod.reservation.agent_id == agent_id:
        return pod
    tasks = (
        replace(task, mount=Mount.FAILED)
        if task.unmounting and unfenced_volumes(ledger, pod, task)
        else task
        for task in pod.tasks
    )
    return replace(pod, tasks=tuple(tasks))


def _left_mounted(task: Task) -> bool:
    """Return whether a container that the agent could not destroy may outlast the next one."""
    return task.mount is Mount.FAILED and not task.confirmed_stopped


def _has_run(pod: Pod, before: Task | None) -> bool:
    """Return whether the task is launched into an instance that served before, and not to install
    it."""
    if pod.was_installed or (pod.data_outlives_agent and pod.moved):
        return True
    return before is not None and (
        before.reached is not None or before.run == RESTART or before.proving is not None
    )
