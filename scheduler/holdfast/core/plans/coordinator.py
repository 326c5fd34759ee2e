"""Turns the work of all plans into the next action for every pod instance.

Reads and changes the ledger; everything it decides is a function of the records and the time. What
was decided of an instance stands until something that it depends on changes: only then is the
instance looked at again.
"""

import shlex
import sys
from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace
from heapq import heapify

from immutables import Map
from sortedcontainers import SortedDict, SortedSet

from holdfast.core.disruption.cordon import rest_reason
from holdfast.core.disruption.disruption_check import DisruptionAction, DisruptionChecks
from holdfast.core.launch.secrets import Shortage
from holdfast.core.offers.headroom import Headroom
from holdfast.core.offers.requirement import NOTHING, Reason, Requirement, WorkResult
from holdfast.core.offers.unreachable_agents import UnreachableAgents
from holdfast.core.plans.actions import Move, Start, Stop, Wait, how_failed, next_move
from holdfast.core.plans.availability import (
    fails_as_it_is,
    fails_since,
    is_broken,
    is_down,
    is_recent,
)
from holdfast.core.plans.claims import Job, is_recoverys, jobs_of, paused_by
from holdfast.core.plans.derive import (
    DECOMMISSION,
    DEPLOY,
    RECOVERY,
    PlanInputs,
    all_plans,
    custom_specs,
    decommission_phase,
    deploy_spec,
    paused_recovery,
    paused_words,
    update_fails,
)
from holdfast.core.plans.finished import Finished
from holdfast.core.plans.overrides import Canary, PlanOverrides
from holdfast.core.plans.plan import Plan, Status, Step
from holdfast.core.plans.progress import Progress, Share
from holdfast.core.plans.readiness import Readiness
from holdfast.core.plans.step_status import is_stopped_for_backup
from holdfast.core.plans.stopping import TaskStopper
from holdfast.core.plans.work_queue import Entry, HeldBack, PodTimers, Rank
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.writers import possible_writers, what_to_do
from holdfast.service.instance_names import type_of
from holdfast.service.model import PodSpec, Strategy

CANARY_STRATEGIES = frozenset({Strategy.SERIAL_CANARY, Strategy.PARALLEL_CANARY})
CANARIES = 2
"""How many steps of a canary phase wait for an operator's word, as in dcos-commons."""

AS_ORDERED = ". If that takes longer than ten minutes, it is replaced, as ordered"

LEFT_OUT = (
    ". It is to be removed, and runs its last steps first: `holdfast plan show decommission` names"
    " them, and `holdfast plan force-complete decommission {} STEP` leaves one out"
)

FORMER = "it keeps its former definition"

LAST: Rank = (sys.maxsize, 0)
"""The place of the instance that leaves next: after all that are wanted."""


class PlanCoordinator:
    """Derives plans from the ledger and makes the moves they call for."""

    def __init__(
        self,
        ledger: Ledger,
        headroom: Headroom,
        disruptions: DisruptionChecks,
        stopper: TaskStopper,
        unreachable: UnreachableAgents,
        readiness: Readiness,
    ) -> None:
        self._ledger = ledger
        self._headroom = headroom
        self._disruptions = disruptions
        self._stopper = stopper
        self._unreachable = unreachable
        self._readiness = readiness
        self._specs = deploy_spec(ledger.service, ledger.updating), *custom_specs(ledger.service)
        """The plans of svc.yml that have work for wanted instances; the first deploys."""
        self._progress = Progress()
        self._finished = Finished()
        self._orders: Mapping[str, PlanOverrides] | None = None
        self._changes = ledger.follow()
        self._changed = ledger.instance_names()
        self._situation = self.situation(0.0)
        self._alarms = PodTimers()
        self.down: dict[str, SortedSet[str]] = {}
        """By pod type, the instances that do not serve, or not for long enough, or are about not
        to."""
        self.down_names: Map[str, bool] = Map()
        """The instances that count as down, by name, and whether each serves all the same; never
        changed once handed out."""
        self.failing: dict[str, str] = {}
        """The instances that fail with what the update under way has changed, and how."""
        self._going: frozenset[str] = frozenset()
        self._held = HeldBack()
        self._knows_all = False
        self._for_data: set[str] = set()
        """Those that wait until another instance of their type is restored, or may be."""
        self._for_writers: set[str] = set()
        """Those that wait until another task has left their external volumes."""
        self._waiting: set[str] = set()
        """Those that must not be stopped before Mesos has told all, or while an update fails."""
        self._outcomes: dict[str, WorkResult] = {}
        self.wanted: SortedDict[Rank, Requirement] = SortedDict()
        """The tasks to start, in the order of the service."""
        self.shortage = Shortage()
        """The secrets and certificates that cannot be had now; see `set_shortage`."""

    def set_shortage(self, shortage: Shortage) -> None:
        """From now on these cannot be had: whoever waits is looked at again."""
        if shortage != self.shortage:
            self.shortage = shortage
            self._look_again(name for name, known in self._outcomes.items() if known.reason)

    def lacks(self, pod: Pod, anew: bool = False, resumes: bool = False) -> str | None:
        """Return why an instance would not start again once it is stopped; None if it would.

        `anew`: another one starts in its place. `resumes`: a paused recovery goes on by then.
        """
        if self._ledger.rank(pod.name) is None:
            return None
        paused = paused_recovery(self._ledger.orders.get(RECOVERY), pod.name)
        if paused and not resumes:
            return paused_words(paused)
        spec = self._ledger.service.pod(pod.type) if anew else self._ledger.spec_of(pod)
        return self.shortage.of(spec, (task.name for task in (spec if anew else pod).tasks))

    def going(self) -> list[str]:
        """Return what is on the agents that are being serviced."""
        return self._on(sorted(self._going))

    def _on(self, agents: Iterable[str]) -> list[str]:
        return [name for agent_id in agents for name in self._ledger.index.on_agent(agent_id)]

    def down_of(self, pod_type: str) -> dict[str, bool]:
        """Return the wanted instances of a type that count as down at this moment, after all that
        happened, and whether each serves all the same."""
        ledger = self._ledger
        # What was noted is right for all that has not changed since.
        found = {}
        for name in {*self.down_names, *self._changed, *self._changes}:
            pod = ledger.pods.get(name)
            if pod is not None and pod.type == pod_type and ledger.rank(name) is not None:
                fails = is_down(ledger, pod)
                if fails or is_recent(pod):
                    found[name] = not fails
        return found

    def situation(
        self,
        now: float,
        reasons: Mapping[str, str] | None = None,
        errors: tuple[str, ...] = (),
        sought: Mapping[str, Collection[str]] | None = None,
    ) -> PlanInputs:
        """All that plans are derived from, as it is now; never changed afterwards.

        `reasons` say what the pod instances wait for, `sought` what of them an offer is sought for.
        """
        ledger = self._ledger
        return PlanInputs(
            service=ledger.service,
            target_id=ledger.target_id,
            pods=ledger.snapshot(),
            orders=dict(ledger.orders),
            target=ledger.asks_as_target,
            spec_of=ledger.spec_of,
            deployed_tasks=ledger.deployed_tasks,
            reasons=reasons or {},
            errors=errors,
            updating=ledger.updating,
            deployed=ledger.deployed,
            now=now,
            sought=sought or {},
            finished=self._finished,
        )

    def renew_orders(self, now: float) -> None:
        """With a new target, or a new run, canaries wait for a word again and forced is void."""
        ledger, (deploy, *_) = self._ledger, self._specs
        for spec in self._specs:
            name = DEPLOY if spec is deploy else spec.name
            known = ledger.orders.get(name, PlanOverrides(name))
            about = ledger.target_id if spec is deploy else known.run_id
            cautious = {p.name for p in spec.phases if p.strategy in CANARY_STRATEGIES}
            if spec is deploy:
                concerned = bool(cautious or known.forced or known.canaries)
            else:
                concerned = bool(cautious) and known.run > 0
            if not concerned or known.about == about:
                continue
            plan = next(plan for plan in all_plans(self.situation(now)) if plan.name == name)
            canaries = {
                phase.name: Canary(
                    tuple(s.name for s in phase.steps if s.status is not Status.COMPLETE)[:CANARIES]
                )
                for phase in plan.phases
                if phase.name in cautious
            }
            forced = frozenset() if spec is deploy else known.forced
            ledger.put_orders(replace(known, about=about, canaries=canaries, forced=forced))

    def update(self, going: frozenset[str], now: float) -> bool:
        """Take in what changed, and end what no plan has any more; true if a place was given up.

        What is on the agents `going` counts as down: they are being serviced.
        """
        self.renew_orders(now)
        if going != self._going:
            changed = sorted(going ^ self._going)
            self._going = going
            self._look_again(self._on(changed))
        # Nothing that serves is stopped on purpose unless Mesos has told how all is: others may
        # have failed while nobody listened.
        knew_all, self._knows_all = self._knows_all, self._readiness.knows_all(now)
        if self._knows_all and not knew_all:
            self._look_again(sorted(self._waiting))
        self._look_again(self._alarms.due(now))
        self._look_again(self._headroom.due(now))
        self._look_again(self._disruptions.due(now))
        self._look_at_changes()
        leaving = self._ledger.leaving()
        if not self._changed and leaving is None and self._orders == self._ledger.orders:
            return False  # all is as it was when it was last looked at
        self._orders = dict(self._ledger.orders)
        wanted = [name for _, name in sorted(self._ranked(self._changed))]
        phase = decommission_phase(self.situation(now), leaving) if leaving is not None else None
        gave_up = self._stopper.end_unplanned(wanted, leaving, now)
        if gave_up and phase is not None:
            self._finished = self._finished.under(self._ledger.target_id).decommissioned(phase)
        self._look_at_changes()
        self._situation = self.situation(now)
        self._look_again(self._progress.update(self._situation, self._changed))
        failing = dict(self.failing)
        for name in self._changed:
            pod = self._wanted(name)
            self._note_down(name, pod)
            self._note_failing(name, pod)
        if failing != self.failing:
            self._look_again(sorted(self._waiting))
        return gave_up

    def started(self, name: str) -> None:
        """Note what recovery has launched: its plan shows that for longer than it is under way."""
        wanted = self._outcomes[name].wanted
        if wanted is None or wanted.run is not None:
            return
        if (phase := self._progress.recovery_of(name)) is not None:
            self._finished = self._finished.under(self._ledger.target_id).recovered(name, phase)

    def _look_at_changes(self) -> None:
        """Look again at the instances that changed, and at those that wait for one of them."""
        if self._for_data:
            types = {type_of(name) for name in self._changes}
            self._look_again(sorted(n for n in self._for_data if type_of(n) in types))
        if self._changes:
            self._look_again(sorted(self._for_writers))
        self._look_again(self._changes)
        self._changes.clear()

    def _look_again(self, names: Iterable[str]) -> None:
        self._changed = list(dict.fromkeys([*self._changed, *names]))

    def moves(self, now: float) -> dict[str, WorkResult]:
        """Make every move that needs no offer; the rest are the tasks `wanted`.

        Returns what came of the instances that were looked at.
        """
        queue = self._ranked(self._changed)
        wanted = {name for _, name in queue}
        gone = [name for name in self._changed if name not in wanted]
        heapify(queue)
        leaving = self._ledger.leaving()
        if leaving is None:
            self.wanted.pop(LAST, None)
        self._changed = []
        looked_at = []
        while (entry := self._held.next(queue, self.down)) is not None:
            self._look_at(*entry, now)
            looked_at.append(entry[1])
        for name in gone:
            self._outcomes.pop(name, None)
            self._for_writers.discard(name)
            self._headroom.forget(name)
        if leaving is not None:  # few things tell when it goes on, and it is but one
            self._look_at(LAST, leaving.name, now)
            looked_at.append(leaving.name)
        return {name: self._outcomes.get(name, NOTHING) for name in (*gone, *looked_at)}

    def _look_at(self, rank: Rank, name: str, now: float) -> None:
        self._held.discard(rank)
        self._waiting.discard(name)
        self._for_writers.discard(name)
        outcome = self._decide(rank, name, now)
        self._outcomes[name] = outcome
        if outcome.wanted is not None:
            self.wanted[rank] = outcome.wanted
        else:
            self.wanted.pop(rank, None)

    @property
    def starts_instances(self) -> bool:
        """Whether an offer is wanted for more than tasks that join a running executor."""
        return any(not wanted.join for wanted in self.wanted.values())

    @property
    def waits_for_writers(self) -> bool:
        """Whether an instance waits until another task has left its external volumes."""
        return bool(self._for_writers)

    def _ranked(self, names: Iterable[str]) -> list[Entry]:
        """Those of the instances that are wanted, with their place in the order of the service."""
        ranked = ((self._ledger.rank(name), name) for name in names)
        return [(rank, name) for rank, name in ranked if rank is not None]

    def _decide(self, rank: Rank, name: str, now: float) -> WorkResult:
        """Make the move that is to be made for the instance."""
        pod = self._ledger.pods.get(name)
        self._alarms.set(name, pod, now, fails_since(self._ledger, pod) if pod else None)
        if rank != LAST and pod is not None and (rest := self._rest(rank, pod, now)) is not None:
            return rest
        self._headroom.forget(name)
        result = self._work_on(rank, name, pod, now)
        if result.reason is None or pod is None or not self.fails(name):
            return result
        if not fails_as_it_is(self._ledger, pod, now) or (why := self.former_because(name)) is None:
            return result
        text = f"{FORMER}, because {why}; {result.reason.text}"
        return replace(result, reason=replace(result.reason, text=text))

    def _work_on(self, rank: Rank, name: str, pod: Pod | None, now: float) -> WorkResult:
        """Make the next move of the plans that have a share in the instance."""
        former = self._ledger.sized(self._ledger.spec_of(pod), name) if pod and pod.tasks else None
        first: Reason | None = None
        shares = self._shares(rank, name, now)
        jobs = jobs_of(self._ledger, name, shares)
        for number, job in enumerate(jobs):
            move = next_move(job.work, pod, former, now)
            if move is None:
                continue
            if job.work.restarts_by(move) and first is not None and first.needs_room:
                continue  # its agent is asked about one wish at a time
            refused = self._hold_back(job, name, pod, move, now)
            match move:
                case _ if refused is not None:
                    first = first or refused
                    if refused.most is not None:
                        self._held.add(rank, name, refused.pod_type, refused.most)
                case Wait(reason, until):
                    left_out = LEFT_OUT.format(name) if job.leaves and until else ""
                    first = first or Reason(reason + left_out, until)
                case Stop(_, reason):
                    assert pod is not None
                    self._stopper.stop(pod, move)
                    self._note_down(name, self._wanted(name))
                    return WorkResult(Reason(f"it is being stopped: {reason}"))
                case Start(_, _, waits_for):
                    wanted = job.wanted(name, move)
                    if pod is not None and not move.join and self._headroom.grows(pod, wanted.spec):
                        otherwise = self._as_it_was(jobs[number + 1 :], name, pod, former, now)
                        wanted = replace(wanted, otherwise=otherwise)
                    waits_for = self._unreachable.waits_for(name) or waits_for
                    if not move.join and (
                        own := possible_writers(self._ledger, name, job.config_id)
                    ):
                        waits_for += f"; {what_to_do(self._ledger, name, own)}"
                    elif pod is not None and pod.replace_at is not None:
                        waits_for += AS_ORDERED
                    failed = (
                        [task for task in pod.tasks if task.dead and task.failures] if pod else []
                    )
                    why = f"{how_failed(failed[0])}; " if failed else ""
                    return WorkResult(Reason(f"{why}it waits until {waits_for}"), wanted)
        first = first or self._stopper.held_up(name) or self._readiness.reason(pod)
        return WorkResult(first or paused_by(shares))

    def _as_it_was(
        self, jobs: Iterable[Job], name: str, pod: Pod, former: PodSpec | None, now: float
    ) -> Requirement | None:
        """Return what recovery would start of an instance that is to grow, should there be no
        room."""
        for job in jobs:
            move = next_move(job.work, pod, former, now) if job.work.recovers else None
            if isinstance(move, Start) and not move.join:
                held_back = self._hold_back(job, name, pod, move, now)
                return None if held_back else job.wanted(name, move)
        return None

    def _rest(self, rank: Rank, pod: Pod, now: float) -> WorkResult | None:
        """On a host in maintenance an instance is stopped, as the budget allows, and waits."""
        held = pod.reservation
        if held is None or held.hostname not in self._ledger.cordons:
            return None
        why = rest_reason(held.hostname)
        live = tuple(task.name for task in pod.tasks if task.live)
        if not live:
            return WorkResult(Reason(f"{why} and starts again when that ends"))
        if any(task.live and task.stopping is None for task in pod.tasks):
            most = self._ledger.service.pod(pod.type).max_unavailable
            refused = self._too_many_down(pod, most)
            if refused is not None:
                if refused.most is not None:
                    self._held.add(rank, pod.name, pod.type, most)
                return WorkResult(refused)
            refused = self._disruptions.refusal(pod, DisruptionAction.MAINTENANCE, live, why, now)
            if refused is not None:
                return WorkResult(refused)
            self._stopper.stop(pod, Stop(live, why))
            self._note_down(pod.name, self._ledger.pods[pod.name])
        return WorkResult(Reason(f"it is being stopped: {why}"))

    def _wanted(self, name: str) -> Pod | None:
        """Return the record of the instance, if svc.yml asks for it."""
        return self._ledger.pods.get(name) if self._ledger.rank(name) is not None else None

    def _note_down(self, name: str, pod: Pod | None) -> None:
        """Note whether it counts as down; without a record it does not."""
        fails = pod is not None and is_down(self._ledger, pod)
        down = fails or (pod is not None and is_recent(pod))
        held = pod.reservation if pod is not None else None
        names = self.down.setdefault(type_of(name), SortedSet())
        if down or (held is not None and held.agent_id in self._going):
            names.add(name)
        else:
            names.discard(name)
        if down:
            self.down_names = self.down_names.set(name, not fails)
        elif name in self.down_names:
            self.down_names = self.down_names.delete(name)

    def fails(self, name: str) -> bool:
        """Return whether the wanted instance does not serve, as of when it was last looked at."""
        return self.down_names.get(name) is False

    def _note_failing(self, name: str, pod: Pod | None) -> None:
        why = update_fails(self._situation, pod) if pod is not None else ""
        if why:
            self.failing[name] = why
        else:
            self.failing.pop(name, None)

    def note_progress(self, errors: tuple[str, ...]) -> bool:
        """Remember what plans have completed; true when the whole service is deployed now.

        The next change of a deployed service is an update.
        """
        ledger = self._ledger
        for orders, done in self._progress.fresh():
            ledger.put_orders(replace(orders, done=orders.done | done))
        if ledger.deployed == ledger.target_id or errors or not self._progress.deployed:
            return False
        ledger.set_deployed()
        self.failing.clear()  # there is no update any more
        return True

    def _shares(self, rank: Rank, name: str, now: float) -> list[Share]:
        """Return what each plan has to do with the instance, and which steps of it have their
        turn."""
        pod_type, index = self._ledger.instance(name)
        pod = self._ledger.pods.get(name)
        if rank == LAST:
            return [self._leaves(pod)] if pod is not None else []
        broken = pod is not None and self._comes_first(pod, now)
        alone = is_recoverys(self._ledger, name)
        return [
            (plan, steps if plan.name == RECOVERY or not alone else ())
            for plan, steps in self._progress.shares(pod_type, index, broken)
        ]

    def _comes_first(self, pod: Pod, now: float) -> bool:
        """Return whether the deploy plan takes up the instance before others that serve.

        One that ran well once keeps its definition while the new one makes others fail.
        """
        if not self.fails(pod.name):
            return False
        if is_broken(self._ledger, pod):
            return True
        if not fails_as_it_is(self._ledger, pod, now):
            return False
        self._waiting.add(pod.name)
        return self._failing_other(pod.name) is None

    def former_because(self, name: str) -> str | None:
        """Return why an instance would not start with what an update has changed of it.

        None if it would, nothing has changed, or the scheduler has just started and has no plans.
        """
        pod = self._wanted(name) if self._progress.begun else None
        if pod is None or not pod.tasks or is_recoverys(self._ledger, name):
            return None
        if self._ledger.asks_as_target(pod.type)(pod.launched_with):
            return None
        (plan, steps), *_ = self._progress.shares(pod.type, pod.index, broken=True)
        waiting = [phase for phase in plan.phases if phase.status is not Status.COMPLETE]
        if not waiting:
            return None
        if steps:
            other = self._failing_other(name)
            return self.failing[other] if other is not None else None
        if (paused := paused_by([(plan, steps)])) is not None:
            return paused.text
        phase = waiting[0]
        if any(step.held for step in phase.steps):
            resume = shlex.join(("holdfast", "plan", "resume", plan.name, phase.name))
            return f"it waits as a canary until you type `{resume}`"
        return f"phase {phase.name} of the update comes later"

    def _failing_other(self, name: str) -> str | None:
        """Return another instance that fails with what the update has changed."""
        return next((other for other in self.failing if other != name), None)

    def _leaves(self, pod: Pod) -> Share:
        """Return what the instance runs before it leaves; `end_unplanned` does the rest."""
        phase = decommission_phase(self._situation, pod)
        orders = self._ledger.orders.get(DECOMMISSION, PlanOverrides(DECOMMISSION))
        plan = Plan(DECOMMISSION, Strategy.SERIAL, (phase,), (), orders.interrupted)
        return plan, launched_to_leave(plan)

    def _hold_back(
        self, job: Job, name: str, pod: Pod | None, move: Move, now: float
    ) -> Reason | None:
        """Return why the move must not be made although the plan is ready for it."""
        if isinstance(move, Start):
            short = self.shortage.of(job.work.spec, move.tasks)
            if short:
                return Reason(short)
            if job.backs_up and self.fails(name) and not is_stopped_for_backup(pod):
                return Reason(f"its backup is made when {name} serves again")
            if move.join:
                return None
            return self._awaits_data(name, job.work.spec) or self._awaits_writers(name, job)
        if not isinstance(move, Stop) or pod is None:
            return None
        short = self.shortage.of(job.work.spec, job.work.tasks)
        if short:
            return Reason(short)  # what runs is not stopped for what could not be started
        if job.leaves:
            return self._disruptions.refusal(
                pod, DisruptionAction.DECOMMISSION, move.tasks, move.reason, now
            )
        if job.work.recovers and not job.work.restarts_by(move):
            return None  # a failure does not ask
        asked = self._ledger.configs[job.config_id].pod(pod.type)
        # An order to grow for which there is no room holds up nothing else.
        wanted = job.work.spec if job.work.restarts_by(move) else asked
        return (
            self._too_many_down(pod, job.work.spec.max_unavailable)
            or (self._awaits_writers(name, job) if job.updates else None)
            or (self._others_fail(pod) if job.updates else None)
            or self._headroom.refusal(pod, wanted, now)
            or self._disruptions.refusal(
                pod, DisruptionAction.RESTART, move.tasks, move.reason, now
            )
        )

    def _too_many_down(self, pod: Pod, most: int) -> Reason | None:
        """Return why the instance must not be stopped, as others are down; None when it may be."""
        down = self.down.get(pod.type, ())
        others = len(down) - (pod.name in down)  # it may only be about to go down
        if self.fails(pod.name):
            return None  # stopping what is down already costs nothing
        if others >= most:
            return Reason("", most=most, pod_type=pod.type)
        if not self._knows_all:
            self._waiting.add(pod.name)
            return Reason("Mesos has not reported the state of the other instances yet")
        return None

    def _others_fail(self, pod: Pod) -> Reason | None:
        """Return why an update must not take down an instance that serves: it has others fail."""
        other = self._failing_other(pod.name)
        if other is None or self.fails(pod.name):
            return None
        self._waiting.add(pod.name)
        return Reason(f"the update is paused: {self.failing[other]}")

    def _awaits_data(self, name: str, spec: PodSpec) -> Reason | None:
        """Return why an instance must not begin yet because of data that is, or was, elsewhere.

        Instances with copies of each other's data are restored once all former ones have ended:
        they must not meet them. If the first gets a backup that has the data of all, the others
        wait for it. Those that return to former data together must not meet the newer ones either.
        """
        self._for_data.discard(name)
        own, first = map(self._ledger.pods.get, (name, f"{spec.type}-0"))
        restored = own is not None and own.source is not None
        first_fills_others = (
            first is not None
            and first.source is not None
            and spec.first_fills_others(first.source.backup)
            and is_down(self._ledger, first)
        )
        together = first_fills_others or (restored and spec.min_serving_copies is not None)
        if not together and not self._ledger.index.superseded[spec.type]:
            return self._predecessor(name)
        names = [f"{spec.type}-{index}" for index in range(spec.count)]
        reason = next(filter(None, map(self._predecessor, names)), None)
        if reason is None and first_fills_others and name != names[0]:
            reason = Reason(f"{names[0]} is being restored first, and then has its data")
        if reason is not None:
            self._for_data.add(name)
        return reason

    def _awaits_writers(self, name: str, job: Job) -> Reason | None:
        """Return which former or other instance may still write to its external volumes."""
        writers = possible_writers(self._ledger, name, job.config_id)
        if all(writer.is_current(name) for writer in writers):
            return None  # an offer of its own agent may prove that they have ended
        self._for_writers.add(name)
        since = min((writer.since for writer in writers if writer.unreachable), default=None)
        return Reason(what_to_do(self._ledger, name, writers), since=since)

    def _predecessor(self, name: str) -> Reason | None:
        """A task of an earlier incarnation that may not have stopped yet."""
        for id_ in self._ledger.index.alive_of(name):
            held = self._ledger.retired[id_].reservation
            former = f"its former instance on {held.hostname}"
            if held.agent_id not in self._unreachable.silent:
                return Reason(f"{former} is still being stopped")
            return Reason(
                f"{former} may still run: a new Mesos master leads and has no contact with that"
                " agent yet. It continues when the agent is back or Mesos marks it as lost,"
                " after ten minutes (agent_reregister_timeout)"
            )
        return None


def launched_to_leave(plan: Plan) -> list[Step]:
    """Return the candidates of the decommission plan that launch something."""
    return [s for s in plan.candidates() if s.tasks and s.status is not Status.IN_PROGRESS]
