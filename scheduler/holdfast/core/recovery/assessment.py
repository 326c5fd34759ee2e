"""Keeps an up-to-date recovery decision for each failed pod instance, and detects disasters.

A decision says whether the instance waits for its agent, is replaced (started elsewhere with EMPTY
volumes), fails over with its replicated volumes, or needs an operator. `decision.py` makes a single
decision. This module finds out when a decision must be made again. `policy.py` calls it in each
step of the core, and carries out the decisions.

A decision depends on the other failures, too. For example, nothing is replaced in a *disaster*,
when many agents were lost at once. A *survey* computes such shared facts from all failures.

- With few failures, each change of a record causes a survey, and all decisions are made again.
- With many failures, that would take quadratic time. So only the changed instance is decided
  immediately. A survey follows after several changes or seconds. If its result may concern the
  other instances, they are queued for a *review*, and each step decides a slice of that queue.

So with many failures a decision can be some seconds old. Before a decision is carried out, the
caller must get it from `fresh_decision`.

Two kinds of instance get a decision although their tasks show no failure. A *stranded* instance has
replicated volumes, and its agent is lost without a status update saying so. An instance with a
*writer* cannot start, because an unreachable task may still write to its external volumes (of a
Docker or CSI driver).
"""

from collections.abc import Collection, Mapping
from math import inf
from typing import NamedTuple

from holdfast.core.disruption.gate import Gate
from holdfast.core.disruption.outage import with_present_members
from holdfast.core.instances.activity import activities
from holdfast.core.instances.activity_table import NEW_DATA_ACTIVITIES
from holdfast.core.instances.copies import has_copy, why_may_be_only_copy
from holdfast.core.offers.duplicates import DuplicateTracker
from holdfast.core.offers.unreachable_agents import UnreachableAgents
from holdfast.core.outbox import Outbox
from holdfast.core.pacing import SLICE, Alarms, take_first
from holdfast.core.plans.derive import DEPLOY, RECOVERY
from holdfast.core.plans.jobs import why_recovery_waits
from holdfast.core.records.external_writers import (
    blocked_start_message,
    has_external_volumes,
    instances_blocked_by_writers,
)
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.overrides import PlanOverrides, is_held_after_rebuild
from holdfast.core.records.replacements import ReplacementHistory
from holdfast.core.recovery.decision import (
    RecoveryChoice,
    RecoveryDecision,
    RecoveryInputs,
    decide_recovery,
    needs_operator,
    why_replacement_cannot_join,
)
from holdfast.core.recovery.decision_map import RecoveryDecisions
from holdfast.core.recovery.disaster import describe_disaster
from holdfast.core.recovery.failure import (
    FailureCause,
    InstanceFailure,
    adjusted_for_maintenance,
    failure_of,
    window_states,
)
from holdfast.core.recovery.stranded import stranded_instances
from holdfast.service.instance_names import type_of
from holdfast.service.model import PodSpec

FEW_FAILURES = 20
"""Up to this many failures, each change causes a survey.

With more failures, a survey is due after (failures / this number) changes. For example, with 200
failures every tenth change causes a survey.
"""

SURVEY_SECONDS = 10.0
"""This long after a survey, a single change is enough to cause the next survey."""


class _SurveyTriggers(NamedTuple):
    """The inputs of decisions that can change although no instance's record changes.

    The fields are only compared: any difference causes a survey.
    """

    history: ReplacementHistory
    """The recent replacements and disasters."""
    plan_overrides: object
    """What an operator has paused in the recovery plan and the deploy plan."""
    maintenance_windows: object
    """The maintenance windows, and whether each has begun or ended."""
    storage_usable_since: Mapping[str, float]
    """For each failed instance with replicated volumes, since when the storage answers."""
    stranded: Mapping[str, InstanceFailure]
    """The instances with replicated volumes whose agent is lost, though no task shows that."""
    unavailable_agents: frozenset[str]
    """The agents in maintenance, and those about which Mesos is silent. Their instances do not
    count as copies of the data."""
    duplicates: Mapping[str, str]
    """The instances whose volumes another host offers."""
    returned_agents: Mapping[str, str] | None
    """The new agent id of each instance whose agent is back with another id. It is None, and so
    causes no survey, while there are many failures and only the changed instances are decided."""


class RecoveryAssessment:
    """The failures of one service, and the decisions about them. Instances are given by name."""

    def __init__(
        self,
        ledger: Ledger,
        outbox: Outbox,
        gate: Gate,
        unreachable: UnreachableAgents,
        duplicates: DuplicateTracker,
    ) -> None:
        self._ledger = ledger
        """The records of the service."""
        self._outbox = outbox
        """Takes the log lines."""
        self._gate = gate
        """Knows which instances are down."""
        self._unreachable = unreachable
        """Knows which agents are unreachable."""
        self._duplicates = duplicates
        """Knows the volumes that a second host offers, for example a clone of a machine."""

        self.decisions = RecoveryDecisions()
        """The decision for each instance that has failed or cannot start."""
        self.disaster: str | None = None
        """A description of the present disaster; None if there is none."""
        self.delayed_replacements: set[str] = set()
        """The instances that an operator wants replaced at a later time, unless they come back."""
        self.yields_to_starts = False
        """Whether instances wait to be started. A step then reviews fewer decisions, which leaves
        it more time for these starts."""

        # Kept up to date with each changed record.
        self._changes = ledger.changes.follow()
        """The instances whose changes have not been processed yet. The ledger adds them."""
        self._failures: dict[str, InstanceFailure] = {}
        """The failures that the states of the tasks show, by instance."""
        self._being_replaced: dict[str, set[str]] = {}
        """By pod type, the instances that have new volumes and have not got their data yet."""
        self._with_data: dict[str, set[str]] = {}
        """By pod type, the instances that have a copy of the data."""
        wants_replicated = any(spec.replicated_volumes for spec in ledger.service.pods)
        self._has_replicated_volumes = wants_replicated or bool(ledger.replicated.volumes)
        """Whether svc.yml or the records have any replicated volume."""

        # Set by a survey.
        self._stranded: Mapping[str, InstanceFailure] = {}
        """The stranded instances, each with its failure."""
        self._storage_usable_since: Mapping[str, float] = {}
        """For each failed instance with replicated volumes, since when the storage answers."""
        self._writers: Mapping[str, str] = {}
        """The instances that cannot start, because an unreachable task may still write to their
        external volumes. The values explain that, and say what an operator can do."""
        self._triggers_at_survey: _SurveyTriggers | None = None
        """The triggers as they were after the last survey that `update` made."""
        self._shared_facts_at_survey: tuple[object, ...] | None = None
        """The result of `_shared_facts` at the last survey; None with few failures."""
        self._changes_since_survey = 0
        """How many changed records have been processed since the last survey."""
        self._surveyed_at = -inf
        """The time of the last survey."""

        self._review_queue: dict[str, None] = {}
        """The instances whose decision must be made again, as an ordered set."""
        self._deadlines = Alarms()
        """The deadline of each decision that has one."""
        self._past_deadline: set[str] = set()
        """The instances whose deadline has come."""

    @property
    def has_pending_reviews(self) -> bool:
        """Whether decisions are waiting to be made again in a later step."""
        return bool(self._review_queue)

    @property
    def _has_few_failures(self) -> bool:
        return max(len(self._failures), len(self.decisions)) <= FEW_FAILURES

    def catch_up(self) -> None:
        """Process a slice of the changed records, and queue the instances for a later decision.

        The core calls this while it catches up with many changes, and may not decide anything yet.
        """
        self._review_queue.update(dict.fromkeys(self._process_changes(4 * SLICE)))

    def update(self, now: float, decide_all: bool = False) -> None:
        """Process all changed records, and make the decisions again that they concern.

        With many failures, some decisions are left for later steps, unless `decide_all` is set.
        """
        changed_instances = self._process_changes(len(self._changes))
        decides_everything = decide_all or self._has_few_failures
        triggers = self._survey_triggers(decides_everything, now)
        if self._needs_survey(triggers, decides_everything, now):
            self._stranded = triggers.stranded
            self._storage_usable_since = triggers.storage_usable_since
            self._survey(now)
            # The survey may have changed the history itself. That needs no further survey.
            self._triggers_at_survey = triggers._replace(history=self._ledger.replacement_history)
        elif not changed_instances and not self._review_queue and not decide_all:
            return
        if decides_everything:
            self._decide_everything(now)
        else:
            self._decide_slice(changed_instances, now)

    def past_deadline(self, now: float) -> list[str]:
        """Return the instances whose deadline has come, in the order of `decisions`."""
        self._past_deadline.update(self._deadlines.take_due(now))
        return sorted(self._past_deadline, key=self.decisions.position_of)

    def fresh_decision(self, instance: str, now: float) -> RecoveryDecision | None:
        """Return the decision by all present facts; None if the instance no longer needs one.

        Call `update` first.
        """
        if not self._has_few_failures:
            failure = self._failures.get(instance)
            # If an operator has marked the agent as gone, the other failures do not matter.
            is_marked_gone = failure is not None and failure.cause is FailureCause.MARKED_GONE
            if self._changes_since_survey and not is_marked_gone:
                self._survey(now)
            self._decide((instance,), now)
        return self.decisions.get(instance)

    # -- changed records --------------------------------------------------------------------------

    def _process_changes(self, limit: int) -> list[str]:
        """Process up to `limit` changed instances. Return those that have or need a decision."""
        instances = take_first(self._changes, limit)
        self._changes_since_survey += len(instances)
        for instance in instances:
            self._classify(instance)
        return [name for name in instances if name in self._failures or name in self.decisions]

    def _classify(self, instance: str) -> None:
        """Add the instance to, or remove it from, the four collections that follow the records."""
        ledger = self._ledger
        pod = ledger.pods.get(instance)
        # The instance has no record, or svc.yml no longer asks for it.
        if pod is None or ledger.position_if_wanted(instance) is None:
            self.delayed_replacements.discard(instance)
            self._failures.pop(instance, None)
            self._being_replaced.get(type_of(instance), set()).discard(instance)
            self._with_data.get(type_of(instance), set()).discard(instance)
            return

        if pod.replace_at is not None:  # the time for which an operator has requested a replacement
            self.delayed_replacements.add(instance)
        else:
            self.delayed_replacements.discard(instance)

        failure = None
        if pod.tasks and not pod.has_live_tasks:
            failure = failure_of(pod, ledger.spec_of(pod))
        if failure is not None:
            self._failures[instance] = failure
        else:
            self._failures.pop(instance, None)

        # NEW_DATA_ACTIVITIES are a replacement and a restore.
        if activities(ledger, instance, NEW_DATA_ACTIVITIES):
            self._being_replaced.setdefault(pod.type, set()).add(instance)
        else:
            self._being_replaced.get(pod.type, set()).discard(instance)

        if has_copy(pod):
            self._with_data.setdefault(pod.type, set()).add(instance)
        else:
            self._with_data.get(pod.type, set()).discard(instance)

    # -- surveys ----------------------------------------------------------------------------------

    def _survey_triggers(self, decides_everything: bool, now: float) -> _SurveyTriggers:
        """Return the present values of the inputs whose change causes a survey."""
        ledger = self._ledger
        stranded: dict[str, InstanceFailure] = {}
        storage_usable_since: dict[str, float] = {}
        if self._has_replicated_volumes:
            stranded = dict(stranded_instances(ledger, self._unreachable, self._failures))
            # A storage is a Ceph cluster. For simplicity, the latest time of any storage counts for
            # all instances.
            storages = ledger.replicas.storages.values()
            usable_since = max((storage.since for storage in storages), default=0.0)
            failed = (*self._failures, *stranded)
            storage_usable_since = {
                instance: usable_since
                for instance in failed
                if ledger.pods[instance].replicated_volume_ids
            }
        return _SurveyTriggers(
            history=ledger.replacement_history,
            plan_overrides=self._plan_overrides(),
            maintenance_windows=window_states(ledger.windows.values(), now),
            storage_usable_since=storage_usable_since,
            stranded=stranded,
            unavailable_agents=self._gate.down.serviced,
            duplicates=self._duplicates.advice_by_instance(),
            returned_agents=self._unreachable.new_agent_ids if decides_everything else None,
        )

    def _plan_overrides(self) -> tuple[PlanOverrides | None, ...]:
        return self._ledger.plan_overrides.get(RECOVERY), self._ledger.plan_overrides.get(DEPLOY)

    def _needs_survey(
        self, triggers: _SurveyTriggers, decides_everything: bool, now: float
    ) -> bool:
        """Return whether a trigger has changed, or enough changed records have accumulated."""
        if triggers != self._triggers_at_survey:
            return True
        if not self._changes_since_survey:
            return False
        return (
            decides_everything
            or self._changes_since_survey * FEW_FAILURES >= len(self._failures)
            or now >= self._surveyed_at + SURVEY_SECONDS
            or has_external_volumes(self._ledger)  # any change can add or remove a possible writer
        )

    def _survey(self, now: float) -> None:
        """Compute the facts that depend on all failures, and queue the reviews that they need."""
        ledger = self._ledger
        failures = self._all_failures(now)
        self._changes_since_survey = 0
        self._surveyed_at = now
        if failures or self.disaster:
            self._update_disaster(failures, now)
        self._writers = {
            instance: blocked_start_message(ledger, instance, writers)
            for instance, writers in instances_blocked_by_writers(ledger)
        }
        if self._has_few_failures:  # all decisions are made again anyway
            self._shared_facts_at_survey = None
            return

        shared_facts = self._shared_facts(failures, now)
        # Outside a disaster, a replacement policy considers which other instances are down. So any
        # change can matter to any decision.
        has_policy = any(spec.replacement for spec in ledger.service.pods)
        any_change_matters = has_policy and not self.disaster
        if any_change_matters or shared_facts != self._shared_facts_at_survey:
            self._shared_facts_at_survey = shared_facts
            self._review_queue.update(dict.fromkeys((*failures, *self._writers, *self.decisions)))

    def _shared_facts(
        self, failures: Mapping[str, InstanceFailure], now: float
    ) -> tuple[object, ...]:
        """Return the facts on which many decisions depend. The result is only compared."""
        ledger = self._ledger
        # The text of a decision says how large the disaster is. That number changes often. So only
        # its order of magnitude is compared, and the texts are renewed when it doubles or halves.
        disaster_size = len(failures).bit_length() if self.disaster else None
        has_enough_copies = [
            why_may_be_only_copy(spec, self._count_serving(spec)) is None
            for spec in ledger.service.pods
        ]
        lost_majorities = [
            why_replacement_cannot_join(spec, failures, self._being_replaced)
            for spec in self._quorum_specs().values()
        ]
        return (
            self._plan_overrides(),
            ledger.replacement_history,
            window_states(ledger.windows.values(), now),
            self._stranded,
            self._storage_usable_since,
            self._writers,
            self._duplicates.advice_by_instance(),
            disaster_size,
            has_enough_copies,
            lost_majorities,
        )

    def _update_disaster(self, failures: Mapping[str, InstanceFailure], now: float) -> None:
        """Find out whether the failures are a disaster. Store and log its beginning and its end."""
        ledger = self._ledger
        instance_count = sum(spec.count for spec in ledger.service.pods)
        self.disaster = describe_disaster(ledger.service.disaster, failures, instance_count)
        history = ledger.replacement_history
        # `history.disaster` is the stored time at which the present disaster began, or None.
        if self.disaster and history.disaster is None:
            ledger.put_replacement_history(
                ReplacementHistory(history.replacements, disaster=now, ended=history.ended)
            )
            text = f"disaster: {self.disaster}; automatic replacement is off until it is over"
            self._outbox.log(text, warning=True)
        elif not self.disaster and history.disaster is not None:
            ledger.put_replacement_history(
                ReplacementHistory(history.replacements, disaster=None, ended=now)
            )
            self._outbox.log("the disaster is over; automatic replacement is on again")

    # -- decisions --------------------------------------------------------------------------------

    def _decide_everything(self, now: float) -> None:
        """Make all decisions again, and drop the decisions that are no longer needed."""
        self._review_queue.clear()
        affected = dict.fromkeys((*self._failures, *self._stranded, *self._writers))
        recovered = [instance for instance in self.decisions if instance not in affected]
        self._decide([*affected, *recovered], now)
        # Give the decisions the order of `affected`.
        self.decisions = RecoveryDecisions.of(self.decisions[instance] for instance in affected)

    def _decide_slice(self, changed_instances: list[str], now: float) -> None:
        """Decide a limited number of changed and of queued instances. Queue the remaining ones."""
        max_changed = 2 * SLICE
        max_reviews = SLICE // 8 if self.yields_to_starts else SLICE
        self._review_queue.update(dict.fromkeys(changed_instances[max_changed:]))
        reviewed = take_first(self._review_queue, max_reviews)
        self._decide((*changed_instances[:max_changed], *reviewed), now)

    def _decide(self, instances: Collection[str], now: float) -> None:
        """Make the decision for each of these instances, or drop it if the instance needs none."""
        if not instances:
            return
        ledger = self._ledger
        failures = self._all_failures(now)
        inputs = RecoveryInputs(
            failures,
            down=self._gate.down.by_type,
            replacing=self._being_replaced,
            history=ledger.replacement_history,
            disaster=self.disaster,
            paused={instance for instance in instances if why_recovery_waits(ledger, instance)},
            back=self._unreachable.new_agent_ids,
            serving={spec.type: self._count_serving(spec) for spec in ledger.service.pods},
            writers=self._writers,
            replicated=self._storage_usable_since,
            rebuilt=is_held_after_rebuild(ledger.plan_overrides),
            members=self._quorum_specs(),
            duplicates=self._duplicates.advice_by_instance(),
        )
        for instance in instances:
            if instance in failures:
                spec = ledger.service.pod(type_of(instance))
                self._set_decision(decide_recovery(instance, spec, inputs), now)
            elif instance in self._writers:
                self._set_decision(self._decision_for_blocked_start(instance, now), now)
            else:
                self.decisions = self.decisions.without(instance)
                self._set_deadline(instance, None)

    def _decision_for_blocked_start(self, instance: str, now: float) -> RecoveryDecision:
        """Return the decision for an instance that has not failed, but waits for a writer.

        The writer is an unreachable task that may still use the instance's external volumes.
        """
        pod = self._ledger.pods.get(instance)
        previous = self.decisions.get(instance)
        since = previous.since if previous else now
        # The cause decides what `holdfast recover` proposes: a replacement for UNREACHABLE, and
        # nothing for BLOCKED. An instance with a reservation has an agent, and needs no new one.
        has_reservation = pod is not None and pod.reservation is not None
        cause = FailureCause.BLOCKED if has_reservation else FailureCause.UNREACHABLE
        return RecoveryDecision(
            instance, RecoveryChoice.ASK, self._writers[instance], since, cause=cause
        )

    def _set_decision(self, decision: RecoveryDecision, now: float) -> None:
        """Keep the decision, and log it, unless it equals the previous decision."""
        if decision == self.decisions.get(decision.pod):
            return
        self.decisions = self.decisions.with_decision(decision)
        self._set_deadline(decision.pod, decision.deadline)
        text = str(decision)
        if decision.deadline:
            seconds_left = max(0.0, decision.deadline - now)
            text = f"{text} (in {seconds_left:.0f} s)"
        spec = self._ledger.service.pod(type_of(decision.pod))
        self._outbox.log(text, warning=needs_operator(decision, spec))

    def _set_deadline(self, instance: str, deadline: float | None) -> None:
        self._past_deadline.discard(instance)
        self._deadlines.set(instance, inf if deadline is None else deadline)

    # -- inputs of surveys and decisions ----------------------------------------------------------

    def _all_failures(self, now: float) -> Mapping[str, InstanceFailure]:
        """Return the failures, including stranded instances, adjusted for planned maintenance."""
        failures = self._failures | dict(self._stranded) if self._stranded else self._failures
        return adjusted_for_maintenance(failures, self._ledger.windows, now)

    def _quorum_specs(self) -> dict[str, PodSpec]:
        """Return the pod types that need a majority, by name.

        Their `count` leaves out the instances that an update has yet to add.
        """
        ledger = self._ledger
        deployed_service = ledger.configs.get(ledger.deployed_config_id or "")
        specs = (spec for spec in ledger.service.pods if spec.lost_majority)
        return {
            spec.type: with_present_members(spec, deployed_service, ledger.pods) for spec in specs
        }

    def _count_serving(self, spec: PodSpec) -> int:
        """Return how many instances of the pod type are up and have a copy of the data.

        Callers only need to know whether the count reaches `min-serving-copies` of svc.yml. So if a
        quick lower bound already does, that bound is returned.
        """
        with_data = self._with_data.get(spec.type, set())
        down = self._gate.down.by_type.get(spec.type, ())
        lower_bound = max(0, len(with_data) - len(down))
        if lower_bound >= (spec.min_serving_copies or 0):
            return lower_bound
        return len(with_data) - len(with_data.intersection(down))
