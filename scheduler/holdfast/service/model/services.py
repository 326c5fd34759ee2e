"""A whole service, with its plans."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from functools import cached_property
from typing import NamedTuple

from holdfast.service.extra_model import ClientSpec, EndpointSpec, RuleSpec
from holdfast.service.failure_model import USUAL_DISASTER, DisasterSpec
from holdfast.service.model.backups import BackupSpec
from holdfast.service.model.drills import DrillsSpec
from holdfast.service.model.pods import PodSpec
from holdfast.service.model.resources import EncryptionSpec
from holdfast.service.model.triggers import Triggers


class Strategy(StrEnum):
    """The order in which the steps of a phase, or the phases of a plan, start."""

    SERIAL = "serial"
    PARALLEL = "parallel"
    SERIAL_CANARY = "serial-canary"
    PARALLEL_CANARY = "parallel-canary"


class InstanceSteps(NamedTuple):
    """The steps of one pod `instance` in their order; None stands for all instances not listed.

    A step has the names of the tasks that start together. Without steps the instance is not
    touched.
    """

    instance: int | None
    steps: tuple[tuple[str, ...], ...]


@dataclass(frozen=True, slots=True)
class PhaseSpec:
    """A phase of a plan: instances of one pod type, in their order.

    Without `steps` each instance is one step that starts all its tasks except backups. `reverse`
    begins with the highest index. If it `passes` failing instances, the others do not wait.
    If a phase of `decommission` is `cancellable`, its instances may be asked for again in mid-run.
    """

    name: str
    pod: str
    strategy: Strategy = Strategy.SERIAL
    steps: tuple[InstanceSteps, ...] = ()
    reverse: bool = False
    passes: bool = False
    cancellable: bool = False

    def indexes(self, pod: PodSpec) -> Sequence[int]:
        """Return the indexes of the instances, in the order of the phase."""
        return range(pod.count)[::-1] if self.reverse else range(pod.count)

    def steps_of(self, pod: PodSpec, index: int) -> tuple[tuple[str, ...], ...]:
        """Return the tasks that each step starts in the instance `index`; can be empty."""
        if not self.steps:
            return (pod.usual_tasks,)
        listed = {entry.instance: entry.steps for entry in self.steps}
        return listed.get(index, listed.get(None, ()))


@dataclass(frozen=True, slots=True)
class PlanSpec:
    """A plan of svc.yml; `strategy` is the order of its phases.

    `parameters` are allowed in addition to those that its tasks mention. With `triggers` it starts
    by itself.
    """

    name: str
    phases: tuple[PhaseSpec, ...]
    strategy: Strategy = Strategy.SERIAL
    parameters: tuple[str, ...] = ()
    triggers: Triggers | None = None


class Launched(NamedTuple):
    """The tasks of an instance that the deploy plan launches, in order, and that any plan does."""

    by_deploy: tuple[str, ...]
    by_any_plan: frozenset[str]


@dataclass(frozen=True)
class ServiceSpec:
    """A whole service: svc.yml after rendering and validation.

    `plans` are all plans except `deploy`, in the order of the file. The phases of `replace` and
    `decommission` apply to single instances: what to run in a replacement, and what to run in an
    instance before it is removed.

    `region` and `group_role` come from the scheduler's environment: the region for pods that name
    none (None: the master's region), and the role that the service shares with others, if it does
    not have its own. Without that, the `declared_role` of svc.yml is such a role. `data_class`
    names a class of the operator's policy, which may overrule it.
    """

    name: str
    user: str
    principal: str
    zookeeper: str
    pods: tuple[PodSpec, ...]
    deploy: PlanSpec
    web_url: str | None = None
    plans: tuple[PlanSpec, ...] = ()
    endpoints: tuple[EndpointSpec, ...] = ()
    validation: tuple[RuleSpec, ...] = ()
    disaster: DisasterSpec = USUAL_DISASTER
    region: str | None = None
    group_role: str | None = None
    clients: tuple[ClientSpec, ...] = ()
    data_class: str = ""
    drills: DrillsSpec | None = None
    declared_role: str | None = None

    def plan(self, name: str) -> PlanSpec:
        """Return the plan, also `deploy`. Raises KeyError if there is none."""
        for plan in (self.deploy, *self.plans):
            if plan.name == name:
                return plan
        raise KeyError(name)

    @cached_property
    def updating_plan(self) -> PlanSpec:
        """Return the plan that carries out updates after the first deployment: `update`, if it
        exists.
        """
        return next((plan for plan in self.plans if plan.name == "update"), self.deploy)

    @cached_property
    def deploying_phases(self) -> Mapping[str, list[PhaseSpec]]:
        """Return the phases of `deploy` by their pod type."""
        return _by_pod(self.deploy)

    @cached_property
    def updating_phases(self) -> Mapping[str, list[PhaseSpec]]:
        """Return the phases of `updating_plan` by their pod type."""
        return _by_pod(self.updating_plan)

    @cached_property
    def backups(self) -> Mapping[str, tuple[PodSpec, BackupSpec]]:
        """Return the backups and their pods, by the names of their plans."""
        return {
            task.name: (pod, task.backup)
            for pod in self.pods
            for task in pod.tasks
            if task.backup is not None
        }

    @cached_property
    def triggered(self) -> Mapping[str, PlanSpec]:
        """Return the plans that start by themselves, by name."""
        return {plan.name: plan for plan in self.plans if plan.triggers is not None}

    def launched_in(self, type_: str, index: int) -> Launched:
        """Return what plans launch in a pod instance. Raises KeyError if there is no such pod."""
        key = type_, index if index in self._listed_instances else None
        if key not in self._launched:
            pod = self.pod(type_)
            deploy, *others = (
                [
                    task
                    for phase in plan.phases
                    if phase.pod == type_
                    for step in phase.steps_of(pod, index)
                    for task in step
                ]
                for plan in (self.deploy, *self.plans)
            )
            self._launched[key] = Launched(
                tuple(dict.fromkeys(deploy)), frozenset(deploy).union(*others)
            )
        return self._launched[key]

    @cached_property
    def _listed_instances(self) -> frozenset[int | None]:
        """Return the indexes for which some phase has steps of their own."""
        phases = (phase for plan in (self.deploy, *self.plans) for phase in plan.phases)
        return frozenset(entry.instance for phase in phases for entry in phase.steps)

    @cached_property
    def _launched(self) -> dict[tuple[str, int | None], Launched]:
        return {}

    def steps_in(self, plan: str, type_: str, index: int) -> tuple[tuple[str, ...], ...]:
        """What a plan launches in a pod instance, step by step; nothing without such a plan."""
        plans = (self.deploy, *self.plans)
        phases = next((each.phases for each in plans if each.name == plan), ())
        pod = next((each for each in self.pods if each.type == type_), None)
        if pod is None:
            return ()
        return tuple(
            step for phase in phases if phase.pod == type_ for step in phase.steps_of(pod, index)
        )

    def encryption_of(self, pod_type: str, path: str) -> EncryptionSpec | None:
        """Return how new volumes at that path are encrypted; None if they are not."""
        return next((pod.encryptions.get(path) for pod in self.pods if pod.type == pod_type), None)

    def pod(self, type_: str) -> PodSpec:
        """Return the pod of that type. Raises KeyError if there is none."""
        for pod in self.pods:
            if pod.type == type_:
                return pod
        raise KeyError(type_)

    def instances(self) -> Iterator[tuple[PodSpec, int]]:
        """Return the names of all pod instances, in the order of the file."""
        for pod in self.pods:
            for index in range(pod.count):
                yield pod, index

    @property
    def shared_role(self) -> str | None:
        """Return the role if other frameworks may have it, too."""
        return self.group_role or self.declared_role

    @cached_property
    def role(self) -> str:
        """Return the Mesos role: the group's, or else the service's own.

        With its own role no other framework gets offers with the service's data.
        """
        return self.shared_role or own_role(self.name)


def own_role(name: str) -> str:
    """Return the role of a service that is in no group's role, as in dcos-commons."""
    return f"{name.strip('/').replace('/', '__')}-role"


def _by_pod(plan: PlanSpec) -> dict[str, list[PhaseSpec]]:
    found: dict[str, list[PhaseSpec]] = {}
    for phase in plan.phases:
        found.setdefault(phase.pod, []).append(phase)
    return found
