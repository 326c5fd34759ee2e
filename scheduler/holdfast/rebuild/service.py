"""Decides what the lost records of one service are to be, from what the master tells and svc.yml.

All or nothing: a pod instance without a record would be started a second time, on empty volumes.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, replace

from holdfast.core.instances.pod_plans import tasks_skipped_by_replace
from holdfast.core.instances.replace import REPLACE_HOOK, restore_cause
from holdfast.core.placement.owner import SERVICE_LABEL, required_roles, role_for
from holdfast.core.plans.derive import DEPLOY, RECOVERY
from holdfast.core.records.adoption import Adoption
from holdfast.core.records.backup_runs import Suspension
from holdfast.core.records.causes import KEPT_TARGET
from holdfast.core.records.framework_ids import FrameworkIds
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.overrides import PlanOverrides
from holdfast.core.records.pods import BackupSource, Pod, Predecessor, Retired
from holdfast.core.records.replicated import REPLICATED_LABEL
from holdfast.core.records.reservations import Reservation
from holdfast.core.records.step_status import planned_tasks
from holdfast.core.records.triggers import TriggerRecord
from holdfast.core.replicated.lost_restores import is_rebuilt
from holdfast.rebuild.choices import NOT_CONVERTED, RIGHT_FILE, CannotRebuild, Choices, Undecided
from holdfast.rebuild.cluster import Cluster
from holdfast.rebuild.configs import Definition, add_configs, definition_of
from holdfast.rebuild.duplicates import without_duplicates
from holdfast.rebuild.holdings import Holding, holdings_of, is_half_copy, left_behind
from holdfast.rebuild.images import with_seen_pins
from holdfast.rebuild.instances import Instance, find_instances
from holdfast.rebuild.pod import Launches, last_launches, pod_record, retired_record, unconfirmed
from holdfast.rebuild.present import Evidence, what_to_add
from holdfast.rebuild.restores import being_restored, broke_off, last_restore, left_for
from holdfast.service.encode import config_id
from holdfast.service.external_volumes import writable_volumes
from holdfast.service.instance_names import type_and_index, type_of
from holdfast.service.model import PodSpec, ServiceSpec
from holdfast_executor.contract.replicated import replicated_ids


@dataclass(frozen=True, slots=True)
class RebuiltService:
    """The records of a service, not stored yet, and what an operator should know of them."""

    ledger: Ledger
    notes: tuple[str, ...]

    @property
    def lines(self) -> tuple[str, ...]:
        """What there are records of, a line for each instance and each volume left behind."""
        instances = [_instance_line(pod) for _, pod in sorted(self.ledger.pods.items())]
        left = [
            f"left behind by {one.pod} on {one.reservation.hostname}: {_volumes(one.reservation)}"
            for one in self.ledger.retired.values()
        ]
        return (*instances, *sorted(left), *self.notes)


def _instance_line(pod: Pod) -> str:
    if is_rebuilt(pod) and pod.reservation is None:
        return f"{pod.name} runs nowhere in reach, and its data is looked for in its storage"
    if pod.reservation is None:
        return f"{pod.name} has left its data for a restore of all instances, and waits"
    running = ", ".join(task.name for task in pod.tasks if task.live) or "nothing"
    volumes = _volumes(pod.reservation)
    if pod.replicated_volume_ids:
        volumes = f"replicated volumes: {', '.join(pod.replicated_volume_ids)}"
    line = f"{pod.name} on {pod.reservation.hostname}: {running} runs; {volumes}"
    paused = ", ".join(task.name for task in pod.tasks if task.paused)
    return f"{line}; paused: {paused}" if paused else line


def _volumes(held: Reservation) -> str:
    told = ", ".join(f"{volume.path} ({volume.size_mb:.0f} MB)" for volume in held.volumes)
    return f"volumes: {told}" if told else "no volumes"


class FoundService:
    """What Mesos has of a service, with the reservation that each instance continues with."""

    def __init__(
        self, service: ServiceSpec, cluster: Cluster, ids: Collection[str], choices: Choices
    ) -> None:
        """`ids` are those that its framework may have had. Raises CannotRebuild."""
        self._service, self._cluster, self._choices = service, cluster, choices
        self._wanted = [f"{pod.type}-{index}" for pod, index in service.instances()]
        self.instances = without_duplicates(find_instances(service, cluster, ids))
        self._service = service = with_seen_pins(service, self.instances)
        self.holdings = {name: holdings_of(each) for name, each in self.instances.items()}
        self.present: dict[str, Holding] = {}
        self._in_storage: list[str] = []
        """The instances that do not run in sight, and whose volumes are replicated."""
        self._refuse_unknown()
        problems = []
        for name in self._wanted:
            try:
                self._choose(name)
            except CannotRebuild as error:
                if not (isinstance(error, Undecided) and name in choices.lost):
                    problems.append(str(error))
        if problems:
            raise CannotRebuild(".\n".join(problems))
        self._left_for = left_for(service.name, self.present)
        self._restores = {
            name: found[0]
            for name, held in self.present.items()
            if (found := last_restore(service, self.instances[name], held))
        }
        self._joining = self._take_former_data_away()
        self._not_adopted = self._left_to_adopt() if choices.adopts else []
        self._refuse_missing()

    def _left_to_adopt(self) -> list[str]:
        """Return the instances without a trace, if another scheduler has volumes in their role."""
        reserved = (each for agent in self._cluster.agents for each in agent.reserved)
        foreign = {r.role for r in reserved if r.persistence_id and SERVICE_LABEL not in r.labels}
        if foreign.isdisjoint(required_roles(self._service)):
            return []
        untold = (name for name in self._wanted if name not in self._choices.lost)
        return [name for name in untold if not (self.holdings[name] or self.instances[name].away)]

    def _take_former_data_away(self) -> dict[str, BackupSource | None]:
        """Keep instances that are restored together off their data from before.

        Return those that have no new volumes yet while that restore is under way: None if the first
        fills them, else a source without an id, since only the lost records had that.
        """
        joining: dict[str, BackupSource | None] = {}
        under_way = {type_of(name): source for name, source in self._restores.items()}
        for name in self._wanted:
            instance, held = self.instances[name], self.present.get(name)
            former = [h for h in self.holdings[name] if not h.names.isdisjoint(self._left_for)]
            if not former or instance.executors or name in self._choices.lost:
                continue
            if held is not None:
                if held.names.isdisjoint(self._left_for) or held.names & set(self._choices.used):
                    continue
                del self.present[name]
                self._restores.pop(name, None)
            source, spec = under_way.get(type_of(name)), self._service.pod(type_of(name))
            if source is not None and not (instance.away and self._may_write(instance)):
                fills = source.fills_others(spec)
                joining[name] = None if fills else BackupSource(source.backup, "")
        return joining

    def _candidates(self, name: str) -> list[Holding]:
        """Return the reservations that the instance could continue with."""
        return [h for h in self.holdings[name] if not is_half_copy(self.instances[name], h)]

    def _choose(self, name: str) -> None:
        service, spec = self._service, self._service.pod(type_of(name))
        instance, holdings = self.instances[name], self._candidates(name)
        runs = instance.executors or any(task.is_active for task in instance.tasks)
        _refuse_other_kind(spec, instance)
        is_named = any(each.names & set(self._choices.used) for each in holdings if each.volumes)
        if spec.replicated_volumes and not runs and not is_named:  # the claims tell, or an operator
            self._in_storage += (
                [] if name in self._choices.lost or _is_local_away(instance) else [name]
            )
            return
        held = Evidence(instance, spec, holdings, self._cluster, self._choices).present()
        if held is None or (name in self._choices.lost and broke_off(service, instance, held)):
            return
        role, principal = held.resources[0].role, held.resources[0].principal
        if role != role_for(service, spec.pre_reserved_role):
            raise CannotRebuild(
                f"{name} has the role {role}, but `pre-reserved-role` in this svc.yml gives it"
                f" another. {RIGHT_FILE}"
            )
        if principal not in (None, service.principal):
            raise CannotRebuild(
                f"{name} was reserved by the principal {principal}, not by {service.principal}."
                " Start the scheduler with that principal"
            )
        self.present[name] = held

    # -- refusals -----------------------------------------------------------------------------

    def _refuse_unknown(self) -> None:
        """What is not in svc.yml would be decommissioned, as if somebody had removed it."""
        lost = self._choices.lost
        if unknown := sorted(set(lost) - self.instances.keys()):
            raise CannotRebuild(
                f"{self._choices.to_lose(unknown)}: {self._service.name} has no such instance"
            )
        surplus = {name: each for name, each in self.instances.items() if name not in self._wanted}
        running = [
            name
            for name, each in surplus.items()
            if each.executors or any(task.is_active for task in each.tasks)
        ]
        if running:
            raise CannotRebuild(
                f"{', '.join(running)} run, but this svc.yml does not have them, so that they would"
                f" be stopped. {RIGHT_FILE}"
            )
        stopped = [
            name
            for name, each in surplus.items()
            if name not in lost
            and not self._may_write(each)
            and (each.away or any(holding.is_whole for holding in self.holdings[name]))
        ]
        if stopped:
            raise CannotRebuild(
                f"{', '.join(stopped)} are stopped or unreachable, and this svc.yml does not have"
                f" them. {RIGHT_FILE}. Only if they were removed on purpose, add"
                f" {self._choices.to_lose(stopped)}: their volumes are kept"
            )

    def _refuse_missing(self) -> None:
        """An instance of which nothing is told may be on an agent that is away, with its data."""
        choices, lost = self._choices, self._choices.lost
        writers = {n for n, each in self.instances.items() if each.away and self._may_write(each)}
        if there := [name for name in lost if name in self.present and name not in writers]:
            raise CannotRebuild(f"{', '.join(there)} are there: leave out --rebuild-lost for them")
        known = {*self.present, *self._joining, *self._not_adopted, *lost}
        unseen = [name for name in self._wanted if name not in known]
        writers |= {name for name in unseen if self._may_write(self.instances[name])}
        missing = [name for name in unseen if name not in self._in_storage]
        if unstopped := sorted(writers - set(lost)):
            raise CannotRebuild(
                f"{', '.join(unstopped)} may still run on an unreachable agent and write to an"
                " external volume that is not fenced: a second writer could destroy the data. Wait"
                " until the agents are back. Only if you have made sure that these tasks have"
                " stopped, and instances that Mesos does not show may start with EMPTY persistent"
                f" volumes: {choices.to_lose(sorted({*unstopped, *missing}))}"
            )
        if missing:
            away = (task for name in missing for task in self.instances[name].away)
            hosts = sorted({task.labels.get("offer_hostname", task.agent_id) for task in away})
            where = f" The agents {', '.join(hosts)} are unreachable." if hosts else ""
            left = "".join(
                f".\n{name} has left volumes behind, which may be older."
                f" {what_to_add(name, self._candidates(name), choices)}"
                for name in missing
                if self._candidates(name)
            )
            if not set(missing).isdisjoint(self._left_to_adopt()):
                where += " If dcos-commons or Marathon still has them, add --adopt."
            raise CannotRebuild(
                f"Mesos does not show {', '.join(missing)}.{where} Wait until their agents are"
                " back. Only if they are lost for good, and are to start with EMPTY volumes:"
                f" {choices.to_lose(missing)}{left}"
            )

    def _may_write(self, instance: Instance) -> bool:
        """Return whether it does not run in sight, and has a volume that is not fenced."""
        wanted = instance.name in self._wanted
        if any(task.is_active for task in instance.tasks) or not (wanted or instance.away):
            return False
        type_, index = type_and_index(instance.name)
        return any(
            not volume.fenced
            for spec in self._service.pods
            if spec.type == type_
            for volume in writable_volumes(self._service.name, spec, index).values()
        )

    # -- the records --------------------------------------------------------------------------

    def records(self, ids: FrameworkIds, now: float) -> RebuiltService:
        """Return the records. `now` is in seconds since the epoch. Raises CannotRebuild."""
        service, target = self._service, config_id(self._service)
        ledger = Ledger(service, target, {target: service}, framework=ids)
        ledger.store_target()
        launches = {
            name: last_launches(self.instances[name], service.pod(type_of(name)), held)
            for name, held in sorted(self.present.items())
        }
        tasks = ((type_of(name), task) for name, seen in launches.items() for task in seen.values())
        add_configs(ledger, tasks)
        replicates = any(pod.replicated_volumes for pod in service.pods)
        counts = {pod.type: pod.count for pod in service.pods} if replicates else {}
        ledger.put_plan_overrides(PlanOverrides(RECOVERY, rebuilt=True, rebuilt_counts=counts))
        notes = list(_pause_schedules(ledger, now))
        for name, seen in launches.items():
            pod = pod_record(ledger, self.instances[name], self.present[name], seen)
            deployed = ledger.configs.is_deployed(pod, target)
            if (source := self._restores.get(name)) is not None:
                pod = being_restored(pod, source)
                deployed = deployed or bool(self.present[name].replaces)
                of = f"backup {source.snapshot}" if source.snapshot else "an unknown backup"
                notes.append(f"{name} is being restored from {of}, and starts when that is done")
            ledger.put_pod(replace(pod, deployed_config_id=target) if deployed else pod)
            if paused := frozenset(task.name for task in pod.tasks if task.paused):
                ledger.put_paused(name, paused)
            notes += unconfirmed(ledger, pod, seen)
        for name, source in self._joining.items():
            ledger.put_pod(self._without_place(name, source, target))
        for name in self._in_storage:
            ledger.put_pod(Pod(*type_and_index(name)))
        if self._not_adopted:
            ledger.put_adoption(Adoption(since=now))
            notes.append(
                f"{', '.join(self._not_adopted)} must still be adopted: type `holdfast adopt start"
                " --from SOURCE`. The other instances cannot be given back"
            )
        for name in self.instances:
            notes += self._retire(ledger, name, now)
        if away := [task.id for each in self.instances.values() for task in each.away]:
            ledger.give_up(away)  # should they come back, others have taken their place
        for name, instance in self.instances.items():
            if copying := [task.id for task in instance.transfers if task.lives]:
                ledger.give_up(copying)
                notes.append(f"the move of {name} is cancelled: repeat `holdfast pod move {name}`")
        if differences := list(_differences(ledger, launches)):
            ledger.put_plan_overrides(PlanOverrides(DEPLOY, interrupted=True, about=target))
            notes.append(
                f"{'. '.join(differences)}. Nothing is restarted: the plan deploy is paused."
                " `holdfast plan resume deploy` restarts them with this svc.yml, on their volumes"
            )
        elif all(
            name in ledger.pods and ledger.pods[name].deployed_config_id for name in self._wanted
        ):
            ledger.mark_deployed()
        ledger.drop_unused_configs(ledger.pods.values())
        return RebuiltService(ledger, tuple(notes))

    def _without_place(self, name: str, source: BackupSource | None, target: str) -> Pod:
        """Return the record of an instance that has left its volumes for a restore of all."""
        pod = Pod(
            *type_and_index(name),
            deployed_config_id=target,
            pending_hook=None if source else REPLACE_HOOK,
        )
        spec = self._service.pod(pod.type)
        planned = planned_tasks(self._service, pod.type, pod.index)
        done = {task: target for task in planned if spec.ends(task)}
        spared = done if source else tasks_skipped_by_replace(self._service, pod, done)
        agent = next(h.agent for h in self.holdings[name] if h.names & self._left_for.keys())
        return replace(
            pod,
            tasks_counted_as_done=spared,
            predecessor=Predecessor(agent.ip, agent.hostname, source),
        )

    def _retired(self, name: str, held: Holding, now: float) -> Retired:
        """Return the record of what the instance has left, with what restores tell of it."""
        left = retired_record(self._service, name, held, now)
        if is_half_copy(self.instances[name], held):
            return replace(left, reason=KEPT_TARGET)
        if source := broke_off(self._service, self.instances[name], held):
            return replace(left, former_record=being_restored(left.former_record, source))
        if named := sorted(held.names & self._left_for.keys()):
            return replace(left, reason=restore_cause(self._left_for[named[0]]))
        return left

    def _retire(self, ledger: Ledger, name: str, now: float) -> list[str]:
        """Record what the instance has left behind; return notes on it."""
        notes = []
        left = list(left_behind(self.holdings[name], self.present.get(name)))
        for each in left:
            if each.framework_id in ledger.framework.all:
                ledger.put_retired(self._retired(name, each, now))
            else:
                notes.append(
                    f"what framework {each.framework_id} reserved for {name} on"
                    f" {each.agent.hostname} is kept as foreign: nothing shows that it was this one"
                )
        held, has_others = self.present.get(name), any(each.volumes for each in left)
        if held and held.volumes and has_others and not self.instances[name].tasks:
            notes.append(
                f"Mesos has forgotten which volumes {name} used last. It continues with"
                f" {', '.join(held.volumes)}. If its data is outdated, `holdfast volumes list`"
                " shows the others, and `holdfast volumes restore` returns to them"
            )
        if len({path for each in left if each.loose for path in each.paths}) > 1:
            notes.append(
                f"Mesos does not tell which of the volumes that {name} has left behind belong"
                " together: `holdfast volumes restore` gives back only the one that you name"
            )
        return list(dict.fromkeys(notes))


def _pause_schedules(ledger: Ledger, now: float) -> Iterator[str]:
    """Pause the plans with a schedule, as an operator may have done. Yield a note on each."""
    for name, plan in ledger.service.triggered.items():
        if plan.triggers is not None and plan.triggers.schedule:
            ledger.put_triggers(TriggerRecord(name, suspended=Suspension.PAUSE, suspended_at=now))
            yield f"plan {name} may have been paused. It waits for `holdfast plan resume {name}`"


def _is_local_away(instance: Instance) -> bool:
    """Return whether it is on an unreachable agent, and nothing shows that it was converted."""
    tasks = (*instance.tasks, *instance.away)
    return bool(instance.away) and all(REPLICATED_LABEL not in task.labels for task in tasks)


def _refuse_other_kind(spec: PodSpec, instance: Instance) -> None:
    """With another kind of volume in svc.yml, the instance would start on an empty one."""
    mounted = {path for each in instance.executors for path in replicated_ids(each.info)}
    if lacking := sorted(mounted - {volume.path for volume in spec.replicated_volumes}):
        raise CannotRebuild(
            f"{instance.name} runs with the replicated volume `{lacking[0]}`, which this svc.yml"
            f" lacks. {RIGHT_FILE}. {NOT_CONVERTED}"
        )


def _differences(ledger: Ledger, launches: Mapping[str, Launches]) -> Iterator[str]:
    """Yield which instances were, or may have been, launched with something else than svc.yml."""
    found: dict[Definition, dict[str, None]] = {each: {} for each in Definition}
    for name, seen in launches.items():
        spec = ledger.service.pod(type_of(name))
        for task_name, task in seen.items():
            definition = definition_of(task, ledger, spec.type)
            if task.lives or not spec.ends(task_name):
                found[definition][name] = None
    if names := found[Definition.OTHER]:
        yield f"Another definition than this svc.yml has launched {', '.join(names)}"
    if names := found[Definition.UNKNOWN]:
        yield f"Mesos does not tell whether this svc.yml has launched {', '.join(names)}"
