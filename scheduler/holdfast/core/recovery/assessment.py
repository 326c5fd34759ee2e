"""Keeps a decision for each failed pod instance, and knows whether there is a disaster.

With few failures, each change has all decided anew. With many, only the instance that has changed
is. A survey of all follows after some changes or some seconds, and has the others reviewed in
slices if they may be concerned. So a decision can be seconds old: only a `confirmed` one is
carried out.
"""

from collections.abc import Collection, Mapping
from math import inf

from holdfast.core.disruption.gate import Gate
from holdfast.core.disruption.outage import members
from holdfast.core.instances.activity import activities
from holdfast.core.instances.activity_table import NEW_DATA
from holdfast.core.instances.copies import has_copy, only_copy
from holdfast.core.offers.duplicates import Duplicates
from holdfast.core.offers.unreachable_agents import UnreachableAgents
from holdfast.core.outbox import Outbox
from holdfast.core.pacing import SLICE, Alarms, take
from holdfast.core.plans.claims import recovery_pause
from holdfast.core.plans.derive import DEPLOY, RECOVERY
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.overrides import PlanOverrides, awaits_operator
from holdfast.core.records.replacements import ReplacementHistory
from holdfast.core.records.writers import has_external_volumes, waiting_instances, what_to_do
from holdfast.core.recovery.decision import (
    Choice,
    RecoveryDecision,
    RecoveryInputs,
    lost_majority,
    needs_operator,
    verdict,
)
from holdfast.core.recovery.disaster import disaster
from holdfast.core.recovery.failure import Failure, FailureCause, failure_of, serviced, stage
from holdfast.core.recovery.stranded import stranded
from holdfast.core.recovery.verdicts import Verdicts
from holdfast.service.instance_names import type_of
from holdfast.service.model import PodSpec

FEW = 20
"""Up to so many failures each change is followed by a survey. Above, a survey comes after as
many changes as there are failures, divided by this number."""

SURVEY_SECONDS = 10.0
"""So long after a survey, a single change is enough for the next one."""


class Assessment:
    """Follows the records of a ledger."""

    def __init__(
        self,
        ledger: Ledger,
        out: Outbox,
        gate: Gate,
        unreachable: UnreachableAgents,
        duplicates: Duplicates,
    ) -> None:
        self._ledger, self._out, self._gate, self._unreachable = ledger, out, gate, unreachable
        self._duplicates = duplicates
        self.verdicts = Verdicts()
        self.disaster: str | None = None
        self.ordered: set[str] = set()
        """The instances that an operator has ordered replaced unless they come back."""
        self.gives_way = False
        """Whether reviews go slowly, because starts of instances are yet to be decided on."""
        self._changes = ledger.changes.follow()
        wanted = any(spec.replicated_volumes for spec in ledger.service.pods)
        self._replicates = wanted or bool(ledger.replicated.volumes)
        self._failures: dict[str, Failure] = {}
        self._replacing: dict[str, set[str]] = {}
        self._filled: dict[str, set[str]] = {}
        """By pod type, those that take over from a predecessor, and those that have data."""
        self._lost: Mapping[str, Failure] = {}
        self._replicated_since: Mapping[str, float] = {}
        self._writers: Mapping[str, str] = {}
        """What the last survey has found of replicated and external volumes."""
        self._basis: object = None
        self._shared: object = None
        """What all decisions depended on at the last survey."""
        self._unsurveyed, self._surveyed_at = 0, -inf
        self._review: dict[str, None] = {}
        self._deadlines = Alarms()
        self._past_deadline: set[str] = set()

    @property
    def reviews(self) -> bool:
        """Whether decisions are left to be made anew."""
        return bool(self._review)

    @property
    def _has_few(self) -> bool:
        return max(len(self._failures), len(self.verdicts)) <= FEW

    def prepare(self) -> None:
        """Take in a slice of the changes, while nothing can be decided yet."""
        self._review.update(dict.fromkeys(self._take_changes(4 * SLICE)))

    def renew(self, now: float, whole: bool = False) -> None:
        """Decide anew what a change concerns; with `whole` leave nothing for later."""
        ledger = self._ledger
        changed = self._take_changes(len(self._changes))
        lost, replicated = self._replicated()
        exact = whole or self._has_few
        # An agent that falls silent changes no record, but its instances do not count as copies.
        going = self._gate.down.serviced
        windows, duplicated = stage(ledger.windows.values(), now), self._duplicates.advice()
        basis = self._orders(), windows, replicated, lost, going, duplicated
        is_new = (ledger.history, basis, self._unreachable.back if exact else None) != self._basis
        if is_new or (self._unsurveyed and (exact or self._is_survey_due(now))):
            self._lost, self._replicated_since = lost, replicated
            self._survey(now)
            self._basis = ledger.history, basis, self._unreachable.back if exact else None
        elif not changed and not self._review and not whole:
            return
        if exact:
            self._review.clear()
            names = dict.fromkeys((*self._failures, *self._lost, *self._writers))
            self._decide([*names, *(n for n in self.verdicts if n not in names)], now)
            self.verdicts = Verdicts.of(map(self.verdicts.__getitem__, names))
        else:
            self._review.update(dict.fromkeys(changed[2 * SLICE :]))
            others = take(self._review, SLICE // 8 if self.gives_way else SLICE)
            self._decide((*changed[: 2 * SLICE], *others), now)

    def past_deadline(self, now: float) -> list[str]:
        """Return the instances whose decision has a deadline that has come, in their order."""
        self._past_deadline.update(self._deadlines.due(now))
        return sorted(self._past_deadline, key=lambda name: self.verdicts.numbered[name][0])

    def confirmed(self, name: str, now: float) -> RecoveryDecision | None:
        """Return the decision about the instance, made of all that is known after `renew`."""
        if not self._has_few:
            known = self._failures.get(name)
            if self._unsurveyed and (known is None or known.cause is not FailureCause.MARKED_GONE):
                self._survey(now)
            self._decide((name,), now)
        return self.verdicts.get(name)

    def _take_changes(self, most: int) -> list[str]:
        """Note changed records. Return the instances that have a decision, or need one."""
        names = take(self._changes, most)
        self._unsurveyed += len(names)
        for name in names:
            self._note(name)
        return [name for name in names if name in self._failures or name in self.verdicts]

    def _orders(self) -> tuple[PlanOverrides | None, ...]:
        return self._ledger.orders.get(RECOVERY), self._ledger.orders.get(DEPLOY)

    def _is_survey_due(self, now: float) -> bool:
        return (
            self._unsurveyed * FEW >= len(self._failures)
            or now >= self._surveyed_at + SURVEY_SECONDS
            or has_external_volumes(self._ledger)  # any change can make or end a writer
        )

    def _all_failures(self, now: float) -> Mapping[str, Failure]:
        failures = self._failures | dict(self._lost) if self._lost else self._failures
        return serviced(failures, self._ledger.windows, now)

    def _survey(self, now: float) -> None:
        """Find what depends on all failures, and have all reviewed if that can matter to them."""
        ledger, failures = self._ledger, self._all_failures(now)
        self._unsurveyed, self._surveyed_at = 0, now
        if failures or self.disaster:
            self._note_disaster(failures, now)
        self._writers = {
            name: what_to_do(ledger, name, found) for name, found in waiting_instances(ledger)
        }
        if self._has_few:
            self._shared = None
            return
        specs = ledger.service.pods
        shared = (
            *(self._orders(), ledger.history, stage(ledger.windows.values(), now)),
            *(self._lost, self._replicated_since, self._writers),
            self._duplicates.advice(),
            self.disaster and len(failures).bit_length(),  # decisions quote its size
            [only_copy(spec, self._serving(spec)) is None for spec in specs],
            [lost_majority(spec, failures, self._replacing) for spec in self._quorums().values()],
        )
        counts_others = not self.disaster and any(spec.replacement for spec in specs)
        if counts_others or shared != self._shared:
            self._shared = shared
            self._review.update(dict.fromkeys((*failures, *self._writers, *self.verdicts)))

    def _decide(self, names: Collection[str], now: float) -> None:
        if not names:
            return
        service, failures = self._ledger.service, self._all_failures(now)
        situation = RecoveryInputs(
            failures,
            self._gate.down.by_type,
            self._replacing,
            self._ledger.history,
            self.disaster,
            {name for name in names if recovery_pause(self._ledger, name)},
            self._unreachable.back,
            {spec.type: self._serving(spec) for spec in service.pods},
            self._writers,
            self._replicated_since,
            awaits_operator(self._ledger.orders),
            self._quorums(),
            self._duplicates.advice(),
        )
        for name in names:
            if name in failures:
                self._put(verdict(name, service.pod(type_of(name)), situation), now)
            elif name in self._writers:
                self._put(self._cannot_start(name, self._writers[name], now), now)
            else:
                self.verdicts = self.verdicts.without(name)
                self._set_deadline(name, None)

    def _quorums(self) -> dict[str, PodSpec]:
        ledger = self._ledger
        deployed = ledger.configs.get(ledger.deployed or "")
        specs = (spec for spec in ledger.service.pods if spec.lost_majority)
        return {spec.type: members(spec, deployed, ledger.pods) for spec in specs}

    def _put(self, decision: RecoveryDecision, now: float) -> None:
        if decision == self.verdicts.get(decision.pod):
            return
        self.verdicts = self.verdicts.put(decision)
        self._set_deadline(decision.pod, decision.deadline)
        left = max(0.0, (decision.deadline or now) - now)
        text = f"{decision} (in {left:.0f} s)" if decision.deadline else str(decision)
        spec = self._ledger.service.pod(type_of(decision.pod))
        self._out.log(text, warning=needs_operator(decision, spec))

    def _set_deadline(self, name: str, deadline: float | None) -> None:
        self._past_deadline.discard(name)
        self._deadlines.set(name, inf if deadline is None else deadline)

    def _replicated(self) -> tuple[dict[str, Failure], dict[str, float]]:
        """Return the `stranded` instances, and for all failed ones with replicated volumes since
        when their storage answers."""
        ledger = self._ledger
        if not self._replicates:
            return {}, {}
        lost = dict(stranded(ledger, self._unreachable, self._failures))
        since = max((seen.since for seen in ledger.replicas.storages.values()), default=0.0)
        return lost, {n: since for n in (*self._failures, *lost) if ledger.pods[n].replicated}

    def _cannot_start(self, name: str, why: str, now: float) -> RecoveryDecision:
        """Return the decision about an instance that has not failed, but waits for a writer."""
        pod, before = self._ledger.pods.get(name), self.verdicts.get(name)
        # Where it has a reservation, nothing is to be replaced.
        cause = (
            FailureCause.UNREACHABLE
            if pod is None or pod.reservation is None
            else FailureCause.BLOCKED
        )
        return RecoveryDecision(name, Choice.ASK, why, before.since if before else now, cause=cause)

    def _serving(self, spec: PodSpec) -> int:
        """Return how many instances of the type serve, and do not take over from another one.

        If that is surely enough for `min-serving-copies`, it may be more.
        """
        filled = self._filled.get(spec.type, set())
        down = self._gate.down.by_type.get(spec.type, ())
        at_least = max(0, len(filled) - len(down))
        if at_least >= (spec.min_serving_copies or 0):
            return at_least
        return len(filled) - len(filled.intersection(down))

    def _note(self, name: str) -> None:
        """Whether the instance has failed, and whether it takes over from another."""
        pod = self._ledger.pods.get(name)
        wanted = pod is not None and self._ledger.rank(name) is not None
        failure = None
        if pod is not None and wanted and pod.tasks and not pod.has_live_tasks:
            failure = failure_of(pod, self._ledger.spec_of(pod))
        if pod is not None and wanted and pod.replace_at is not None:
            self.ordered.add(name)
        else:
            self.ordered.discard(name)
        if failure is not None:
            self._failures[name] = failure
        else:
            self._failures.pop(name, None)
        if pod is not None and wanted and activities(self._ledger, name, NEW_DATA):
            self._replacing.setdefault(pod.type, set()).add(name)
        else:
            self._replacing.get(type_of(name), set()).discard(name)
        if pod is not None and wanted and has_copy(pod):
            self._filled.setdefault(pod.type, set()).add(name)
        else:
            self._filled.get(type_of(name), set()).discard(name)

    def _note_disaster(self, failures: Mapping[str, Failure], now: float) -> None:
        """Whether the failures are a disaster; its begin and its end are stored."""
        ledger = self._ledger
        instances = sum(spec.count for spec in ledger.service.pods)
        self.disaster = disaster(ledger.service.disaster, failures, instances)
        before = ledger.history
        if self.disaster and before.disaster is None:
            ledger.put_history(ReplacementHistory(before.replacements, now, before.ended))
            text = f"disaster: {self.disaster}; automatic replacement is off until it is over"
            self._out.log(text, warning=True)
        elif not self.disaster and before.disaster is not None:
            ledger.put_history(ReplacementHistory(before.replacements, None, now))
            self._out.log("the disaster is over; automatic replacement is on again")
