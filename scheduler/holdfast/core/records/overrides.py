"""The stored overrides that operators have set on a plan, and the commands that change them.

A plan, such as `deploy`, has phases, and each phase has steps that start the tasks of one instance.
The scheduler derives plans anew from its records. Only the operators' overrides are stored: pauses,
steps that were declared complete, released canaries, and the current run of a custom plan.
A custom plan is one that svc.yml defines, and that is started on request. Each start after its
completion begins a new numbered *run*.

Each command is a pure function from the present overrides to the next ones. A `phase` or `step` of
None means that the command names none, and so applies to the entire plan or phase. The outcome is
UNCHANGED in the same cases as in dcos-commons (PlansQueries).
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Annotated, Any

from holdfast.codec import OMIT_EMPTY, Codec, SortedSet
from holdfast.core.errors import CommandOutcome
from holdfast.core.records.plan import Phase, Plan, PlanStatus, Step
from holdfast.releases import REQUIRES

AFTER_REBUILD_MESSAGE = (
    "the records were rebuilt, and nobody has typed `holdfast plan resume recovery` yet"
)
"""The message for work that waits because of `PlanOverrides.rebuilt`."""


@dataclass(frozen=True, slots=True)
class Canary:
    """The canaries of a phase: its first unfinished steps, each of which waits for an operator."""

    steps: tuple[str, ...]
    """The names of the canary steps, in order."""
    released: int = 0
    """How many of these steps an operator has released."""

    @property
    def held(self) -> tuple[str, ...]:
        """The names of the canary steps that still wait."""
        return self.steps[self.released :]


@dataclass(frozen=True, slots=True)
class PlanOverrides:
    """The operators' overrides of one plan."""

    plan: str
    """The name of the plan."""
    interrupted: bool = False
    """Whether the entire plan is paused."""
    phases: SortedSet[str] = frozenset()
    """The names of the phases that are paused."""
    forced: SortedSet[tuple[str, str]] = frozenset()
    """The steps that an operator has declared complete, as pairs of phase name and step name."""
    canaries: Mapping[str, Canary] = field(default_factory=dict)
    """The canaries of each phase that has a canary strategy, by phase name."""
    about: str = ""
    """Identifies the version of svc.yml, or the run, for which `forced` and `canaries` were set.
    They do not apply to any other version or run."""
    run: int = 0
    """The number of the current run of a custom plan; 0 before its first run."""
    parameters: Mapping[str, str] = field(default_factory=dict, repr=False)
    """The parameters that the operator has given to the run, by name."""
    done: SortedSet[tuple[str, str]] = frozenset()
    """The steps that the run has completed, as pairs of phase name and step name. They are stored
    because another plan may launch the same tasks again, which must not set this run back."""
    started: float = 0.0
    """When the run was started, in seconds since the epoch."""
    rebuilt: Annotated[bool, OMIT_EMPTY] = False
    """Whether the records in ZooKeeper were lost, and rebuilt from Mesos with `--rebuild`. The
    operators' pauses are then lost too, so automatic work that can cost data waits. The rebuild
    sets this for the plan `recovery`. `plan continue`, also named `plan resume`, clears it."""
    rebuilt_counts: Annotated[Mapping[str, int], OMIT_EMPTY] = field(default_factory=dict)
    """The number of instances of each pod type at that rebuild. The counts help to judge the
    volumes that are found in Ceph afterwards, and are dropped once Ceph has listed all volumes."""

    @property
    def run_id(self) -> str:
        """The name of the current run, which the run's tasks have in `Task.plan_run`."""
        return f"{self.plan}/{self.run}"

    @property
    def has_pause(self) -> bool:
        """Whether the plan or one of its phases is paused, or a canary waits for an operator."""
        if self.interrupted or self.phases:
            return True
        return any(self.has_waiting_canary(phase_name) for phase_name in self.canaries)

    def has_waiting_canary(self, phase_name: str) -> bool:
        """Return whether a canary of the phase is neither released nor declared complete."""
        canary = self.canaries.get(phase_name)
        if canary is None:
            return False
        return any((phase_name, step_name) not in self.forced for step_name in canary.held)


def is_held_after_rebuild(overrides_by_plan: Mapping[str, PlanOverrides]) -> bool:
    """Return whether automatic work that can cost data must wait, because records were rebuilt."""
    return any(overrides.rebuilt for overrides in overrides_by_plan.values())


def apply_continue(
    overrides: PlanOverrides, phase: Phase | None
) -> tuple[PlanOverrides, CommandOutcome]:
    """Apply `plan continue`: resume the plan or the phase, or release the phase's next canary.

    Without a phase the command releases no canary, because canaries belong to their phase.
    """
    if phase is None:
        if not (overrides.interrupted or overrides.rebuilt):
            return overrides, CommandOutcome.UNCHANGED
        return replace(overrides, interrupted=False, rebuilt=False), CommandOutcome.DONE
    if phase.name in overrides.phases:
        return replace(overrides, phases=overrides.phases - {phase.name}), CommandOutcome.DONE
    canary = overrides.canaries.get(phase.name)
    if canary is None or not canary.held or phase.status is PlanStatus.COMPLETE:
        return overrides, CommandOutcome.UNCHANGED
    canaries = {**overrides.canaries, phase.name: replace(canary, released=canary.released + 1)}
    return replace(overrides, canaries=canaries), CommandOutcome.DONE


def apply_interrupt(
    overrides: PlanOverrides, plan: Plan, phase: Phase | None
) -> tuple[PlanOverrides, CommandOutcome]:
    """Apply `plan interrupt`: start no new steps. Steps that are running or starting continue.

    A complete plan can be paused too, because it may get new steps at any time.
    """
    if phase is None:
        if overrides.interrupted:
            return overrides, CommandOutcome.UNCHANGED
        return replace(overrides, interrupted=True), CommandOutcome.DONE
    if phase.name in overrides.phases:
        return overrides, CommandOutcome.UNCHANGED
    return replace(overrides, phases=overrides.phases | {phase.name}), CommandOutcome.DONE


def apply_force_complete(
    overrides: PlanOverrides, plan: Plan, phase: Phase | None, step: Step | None
) -> tuple[PlanOverrides, CommandOutcome]:
    """Apply `plan force-complete`: count the named steps as complete, whatever their status."""
    newly_forced = set()
    for plan_phase in plan.phases:
        for plan_step in plan_phase.steps:
            step_key = (plan_phase.name, plan_step.name)
            if _is_named(step_key, phase, step) and plan_step.status is not PlanStatus.COMPLETE:
                newly_forced.add(step_key)
    if not newly_forced:
        return overrides, CommandOutcome.UNCHANGED
    return replace(overrides, forced=overrides.forced | newly_forced), CommandOutcome.DONE


def apply_start(
    overrides: PlanOverrides, plan: Plan, parameters: Mapping[str, str], now: float
) -> PlanOverrides:
    """Apply `plan start` to a custom plan: begin a new run, or resume a run that is unfinished."""
    resumed = replace(overrides, interrupted=False, parameters=dict(parameters))
    begins_new_run = plan.status is PlanStatus.COMPLETE or overrides.run == 0
    if begins_new_run:
        return replace(
            resumed, run=overrides.run + 1, forced=frozenset(), done=frozenset(), started=now
        )
    # A run that has not completed any step counts as started now.
    return resumed if overrides.done else replace(resumed, started=now)


def apply_stop(overrides: PlanOverrides) -> PlanOverrides:
    """Apply `plan stop` to a custom plan: pause it at the beginning of a new run."""
    return replace(
        overrides, interrupted=True, run=overrides.run + 1, forced=frozenset(), done=frozenset()
    )


def apply_restart(
    overrides: PlanOverrides, phase: Phase | None, step: Step | None
) -> PlanOverrides:
    """Apply `plan restart`: the named steps no longer count as done or as declared complete.

    As in dcos-commons, a restart of an entire plan or phase also ends its pause.
    """
    forced = frozenset(key for key in overrides.forced if not _is_named(key, phase, step))
    done = frozenset(key for key in overrides.done if not _is_named(key, phase, step))
    restarted = replace(overrides, forced=forced, done=done)
    if phase is None:
        return replace(restarted, interrupted=False)
    if step is None:
        return replace(restarted, phases=restarted.phases - {phase.name})
    return restarted


def _is_named(step_key: tuple[str, str], phase: Phase | None, step: Step | None) -> bool:
    """Return whether a command for `phase` and `step` covers a pair of phase and step names."""
    phase_name, step_name = step_key
    if phase is not None and phase_name != phase.name:
        return False
    return step is None or step_name == step.name


OVERRIDES_CODEC = Codec(PlanOverrides, optional={"started"})
"""Converts `PlanOverrides` to JSON and back. Earlier releases did not write `started`."""


def overrides_to_json(overrides: PlanOverrides) -> dict[str, Any]:
    """Return the JSON to store. After a rebuild it names a feature that a reader must know."""
    data = OVERRIDES_CODEC.to_json(overrides)
    if overrides.rebuilt or overrides.rebuilt_counts:
        data[REQUIRES] = ["rebuild-holds"]
    return data
