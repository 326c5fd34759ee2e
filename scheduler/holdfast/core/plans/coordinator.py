"""Turns the work of all plans into the next action for every pod instance.

Reads and changes the ledger; everything it decides is a function of the records and the time. What
was decided of an instance stands until something that it depends on changes: only then is the
instance looked at again.

That has two stages, each in slices. `update` takes changes into the picture: the steps of plans,
and who is down. `moves` decides, and only on a whole picture. `WorkQueue` chooses the instances.
"""

import shlex
import sys
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import partial

from sortedcontainers import SortedDict

from holdfast.core.disruption.cordon import deactivated, rest_reason
from holdfast.core.disruption.gate import Action, Gate, StopRequest, blocked_by
from holdfast.core.instances.activity import obstacle
from holdfast.core.instances.activity_table import NEW_DATA, Activity
from holdfast.core.instances.availability import fails_as_it_is, fails_since, is_broken
from holdfast.core.instances.encryption import cannot_encrypt, key_wait, unproven_secret
from holdfast.core.instances.ownership import why_not_ours
from holdfast.core.instances.requirement import NOTHING, Reason, Requirement, WorkResult
from holdfast.core.instances.unchecked_images import why_image_may_fail
from holdfast.core.instances.volumes import volumes_of
from holdfast.core.offers.headroom import Headroom
from holdfast.core.offers.unreachable_agents import UnreachableAgents
from holdfast.core.pacing import Alarms
from holdfast.core.plans.actions import Start, Stop, Wait, next_move
from holdfast.core.plans.by_name import PlansByName
from holdfast.core.plans.claims import (
    Job,
    is_recoverys,
    jobs_of,
    paused_by,
    turn_shares,
    unconfirmed,
)
from holdfast.core.plans.derive import (
    DECOMMISSION,
    DEPLOY,
    RECOVERY,
    PlanInputs,
    all_plans,
    custom_specs,
    decommission_phase,
    deploy_orders,
    deploy_spec,
    recovery_phase,
    stopped_words,
    update_fails,
)
from holdfast.core.plans.due_stops import DueStops
from holdfast.core.plans.finished import Finished
from holdfast.core.plans.leader_last import leaders_last
from holdfast.core.plans.progress import Progress, Share
from holdfast.core.plans.start_order import StartOrder
from holdfast.core.plans.stopping import TaskStopper
from holdfast.core.plans.waiters import Waiters
from holdfast.core.plans.work_queue import Rank, WorkQueue, next_alarm, ranked
from holdfast.core.records.kept_kind import fitted
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.moves import MovePhase
from holdfast.core.records.overrides import Canary, PlanOverrides
from holdfast.core.records.plan import Plan, Status, Step
from holdfast.core.records.pods import Pod
from holdfast.core.records.step_status import is_stopped_for_backup
from holdfast.core.records.writers import possible_writers, what_to_do
from holdfast.core.replicated.runner import StorageRunner
from holdfast.core.shortage import Shortage
from holdfast.core.tasks.cause import how_failed, why_agent_ended
from holdfast.core.tasks.readiness import Readiness
from holdfast.service.instance_names import type_and_index, type_of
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
        gate: Gate,
        stopper: TaskStopper,
        unreachable: UnreachableAgents,
        readiness: Readiness,
        storage: StorageRunner,
    ) -> None:
        self._storage = storage
        self._ledger = ledger
        self._headroom = headroom
        self._gate = gate
        self.down = gate.down
        self._stopper = stopper
        self._unreachable = unreachable
        self._readiness = readiness
        self._specs = deploy_spec(ledger.service, ledger.updating), *custom_specs(ledger.service)
        """The plans of svc.yml that have work for wanted instances; the first deploys."""
        self._progress = Progress()
        self._finished = Finished()
        self._orders: tuple[Mapping[str, PlanOverrides], tuple[str, ...]] | None = None
        self.queue = WorkQueue(ledger)
        self._waiters = Waiters(self.queue, gate, storage.waiting)
        self._due = DueStops(ledger, self._progress, gate.down)
        self.behind = False
        """Whether the last `update` has left changes, so that the picture is not whole."""
        self._situation = self.situation(0.0)
        self._alarms = Alarms()
        self._start_order = StartOrder(ledger, unreachable)
        self._outcomes: dict[str, WorkResult] = {}
        self.wanted: SortedDict[Rank, Requirement] = SortedDict()
        """The tasks to start, in the order of the service. Outdated while `queue.undecided`."""

    def set_shortage(self, shortage: Shortage) -> None:
        """From now on these cannot be had: whoever waits is looked at again."""
        if shortage != self._gate.shortage:
            self._gate.shortage = shortage
            self._look_at_waiting()

    def set_deactivated(self, agents: Mapping[str, float]) -> None:
        """From now on nothing can start on these agents."""
        self._gate.deactivated = agents
        self._look_at_waiting()

    def _look_at_waiting(self) -> None:
        self.queue.enqueue(name for name, known in self._outcomes.items() if known.reason)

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
            pods=ledger.index.snapshot,
            orders=dict(ledger.orders),
            target=ledger.asks_as_target,
            spec_of=ledger.spec_of,
            deployed_tasks=ledger.configs.deployed_tasks,
            reasons=reasons or {},
            errors=errors,
            updating=ledger.updating,
            deployed=ledger.deployed,
            now=now,
            sought=sought or {},
            finished=self._finished,
            runs=ledger.runs,
            results=ledger.results,
            last=ledger.last,
            leads=self._gate.leaders.known.leads,
        )

    def renew_orders(self, now: float) -> None:
        """With a new target, or a new run, canaries wait for a word again and forced is void.

        Before that, leaders are put last, so that they are no canaries.
        """
        ledger, (deploy, *_) = self._ledger, self._specs
        weights = self._gate.leaders.known.weights
        if (weights and ledger.deployed is not None) or ledger.update_order.last:
            last = leaders_last(ledger, self.situation(now), weights)
            if last != ledger.last or (ledger.update_order.last and not last):
                ledger.put_last(last)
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

    def plans(self, now: float, errors: tuple[str, ...] = ()) -> Mapping[str, Plan]:
        """Return the plans as they are now, for a command."""
        self.renew_orders(now)
        situation = self.situation(now, errors=errors)
        leaves = self._ledger.leaving() is not None
        return PlansByName(situation, leaves, partial(self._kept_plan, situation))

    def _kept_plan(self, situation: PlanInputs, name: str) -> Plan:
        """Only the steps of instances that have changed are derived. `update` still takes these
        in."""
        queue, ledger = self.queue, self._ledger
        queue.look_again(self._alarms.due(situation.now))
        queue.collect_changes()
        self._follow_orders(situation)
        changed = [each for _, each in ranked(ledger, queue.to_take_in)]
        self._update_progress(situation, changed)
        plan = self._progress.whole(situation, name)
        if name != DEPLOY:
            return plan
        suspects = sorted(ranked(ledger, {*self._gate.failing, *changed}))
        pods = filter(None, (situation.pods.get(each) for _, each in suspects))
        why = next(filter(None, (update_fails(situation, pod) for pod in pods)), "")
        return replace(plan, errors=situation.errors, stopped=why and stopped_words(why))

    def update(self, going: frozenset[str], now: float) -> bool:
        """Take in what changed, and end what no plan has any more; true if a place was given up.

        What is on the agents `going` counts as down: they are being serviced.
        """
        self.renew_orders(now)
        ledger, gate, down, queue = self._ledger, self._gate, self.down, self.queue
        if going != down.serviced:
            changed, down.serviced = sorted(going ^ down.serviced), going
            queue.look_again(n for agent in changed for n in ledger.index.on_agent(agent))
        was_reconciled, gate.reconciled = gate.reconciled, gate.news.is_complete(now)
        if gate.reconciled and not was_reconciled:
            queue.enqueue(self._waiters.for_others)
        queue.enqueue(self._waiters.confirmed(now))
        queue.look_again(self._alarms.due(now))
        queue.look_again(self._headroom.due(now))
        queue.look_again(gate.checks.due(now))
        queue.collect_changes()
        if not self.behind and not queue.has_more:  # or those in line would never get a turn
            self._waiters.poll(self._outcomes, now)
            if ledger.last and not (self._progress.begun and self._progress.deployed):
                queue.enqueue(ledger.last)
        leaving = ledger.leaving()
        if self._orders != (ledger.orders, ledger.last):
            self._follow_orders(self.situation(now))
        gave_up = bool(queue.to_take_in or leaving) and self._take_in(leaving, now)
        self.behind = bool(queue.to_take_in)
        if not self.behind and not queue.undecided and (types := queue.take_changed_types()):
            queue.enqueue(self._start_order.affected_by(types))
            queue.enqueue(self._waiters.for_writers)
        return gave_up

    def _follow_orders(self, situation: PlanInputs) -> None:
        self._orders = situation.orders, situation.last
        if self._progress.renew(situation):
            self.queue.look_again(self._ledger.instance_names())

    def _update_progress(self, situation: PlanInputs, changed: Sequence[str]) -> None:
        others = self._progress.update(situation, changed)
        self.queue.enqueue(others)
        self._due.changed((*changed, *others))

    def _take_in(self, leaving: Pod | None, now: float) -> bool:
        """Bring the picture up to date with a slice of the changes. Returns as `update`."""
        gate, ledger = self._gate, self._ledger
        taken = self.queue.take_slice()
        wanted = [name for _, name in sorted(ranked(ledger, taken))]
        phase = decommission_phase(self.situation(now), leaving) if leaving is not None else None
        gave_up = self._stopper.end_unplanned(wanted, leaving, now)
        if gave_up and phase is not None:
            self._finished = self._finished.under(ledger.target_id).decommissioned(phase)
        if (names := self.queue.with_changes(taken)) is not taken:
            wanted = [name for _, name in ranked(ledger, names)]
        self._situation = self.situation(now)
        self.queue.enqueue(names)
        self._update_progress(self._situation, wanted)
        other_failures = False
        for name in names:
            self.down.note(name, now)
            why = update_fails(self._situation, pod) if (pod := self._wanted(name)) else ""
            other_failures |= why != gate.failing.get(name, "")
            if why:
                gate.failing[name] = why
            else:
                gate.failing.pop(name, None)
        if gate.leaders.known.roles:  # otherwise nobody asks
            self._due.catch_up(wanted)
        if other_failures:
            self.queue.enqueue(self._waiters.for_others)
        return gave_up

    def started(self, name: str) -> None:
        """Note what recovery has launched: its plan shows that for longer than it is under way."""
        wanted = self._outcomes.get(name, NOTHING).wanted
        if wanted is None or wanted.run is not None:
            return
        if (phase := self._progress.recovery_of(name)) is not None:
            self._finished = self._finished.under(self._ledger.target_id).recovered(name, phase)

    def moves(self, now: float) -> dict[str, WorkResult]:
        """Make a slice of the moves that need no offer; the rest are the tasks `wanted`.

        Returns what came of the instances that were looked at.
        """
        gone = self.queue.take_gone()
        leaving = self._ledger.leaving()
        if leaving is None:
            self.wanted.pop(LAST, None)
        looked_at: list[str] = []
        may_stop = partial(self._waiters.may_stop, now=now)
        for rank, name in self.queue.to_decide(self.down.by_type, may_stop):
            self._look_at(rank, name, now)
            looked_at.append(name)
        for name in gone:
            self._outcomes.pop(name, None)
            self._waiters.forget(name)
            self._headroom.forget(name)
        if leaving is not None:  # few things tell when it goes on, and it is but one
            self._look_at(LAST, leaving.name, now)
            looked_at.append(leaving.name)
        self._ledger.kinds.catch_up((*gone, *looked_at))
        return {name: self._outcomes.get(name, NOTHING) for name in (*gone, *looked_at)}

    def _look_at(self, rank: Rank, name: str, now: float) -> None:
        self.queue.held.discard(rank)
        self._waiters.forget(name)
        outcome = self._decide(rank, name, now)
        if outcome == NOTHING:
            self._outcomes.pop(name, None)
        else:
            self._outcomes[name] = outcome
        if outcome.wanted is not None:
            self.wanted[rank] = outcome.wanted
        else:
            self.wanted.pop(rank, None)

    @property
    def waits_for_writers(self) -> bool:
        """Whether an instance waits until another task has left its external volumes."""
        return bool(self._waiters.for_writers)

    def _decide(self, rank: Rank, name: str, now: float) -> WorkResult:
        """Make the move that is to be made for the instance."""
        pod = self._ledger.pods.get(name)
        fails = fails_since(self._ledger, pod) if pod else None
        self._alarms.set(name, next_alarm(pod, now, fails))
        if whose := why_not_ours(self._ledger, pod):
            return WorkResult(Reason(f"it {whose}"))
        if rank != LAST and pod is not None and (rest := self._rest(rank, pod, now)) is not None:
            return rest
        self._headroom.forget(name)
        result = self._work_on(rank, name, pod, now)
        if result.reason is None or pod is None or not self.down.fails(name):
            return result
        if fails is None or fails > now or (why := self.former_because(name)) is None:
            return result
        text = f"{FORMER}, because {why}; {result.reason.text}"
        return replace(result, reason=replace(result.reason, text=text))

    def _work_on(self, rank: Rank, name: str, pod: Pod | None, now: float) -> WorkResult:
        """Make the next move of the plans that have a share in the instance."""
        first: Reason | None = None
        shares = self._shares(rank, name, now)
        jobs = jobs_of(self._ledger, name, shares)
        if shares and rank != LAST and (why := unconfirmed(self._ledger, pod)):
            first, jobs = Reason(why), [job for job in jobs if job.leaves_servers_alone]
        former = None
        if jobs and pod and pod.tasks:
            former = fitted(self._ledger, self._ledger.spec_of(pod), name)
        for number, job in enumerate(jobs):
            move = next_move(job.work, pod, former, now)
            if move is None:
                continue
            resizes = isinstance(move, Stop) and job.action(move) is Action.RESIZE
            if resizes and first is not None and first.needs_room:
                continue  # its agent is asked about one wish at a time
            if job.leaves and pod and (why := self._last_step_waits(job, pod, move)):
                move = Wait(why)
            match move:
                case Wait(reason, until):
                    left_out = LEFT_OUT.format(name) if rank == LAST and until else ""
                    first = first or Reason(reason + left_out, until)
                case Stop(tasks, reason):
                    assert pod is not None
                    then = job.wanted(name, Start(job.work.tasks))
                    request = StopRequest(job.action(move), pod, tasks, reason, then=then)
                    if (denied := self._stop(rank, request, now)) is None:
                        return WorkResult(Reason(f"it is being stopped: {reason}"))
                    first = first or denied
                case Start():
                    result = self._start(job, name, pod, move, now)
                    if (wanted := result.wanted) is None:
                        first = first or result.reason
                    elif job is jobs[-1]:
                        return result
                    elif pod and not move.join and self._headroom.grows(pod, wanted.spec):
                        otherwise = self._as_it_was(jobs[number + 1 :], pod, former, now)
                        return replace(result, wanted=replace(wanted, otherwise=otherwise))
                    else:
                        return result
        first = first or self._stopper.held_up(name) or self._readiness.reason(pod)
        return WorkResult(first or paused_by(shares))

    def _start(self, job: Job, name: str, pod: Pod | None, move: Start, now: float) -> WorkResult:
        """Return the tasks to launch when an offer fits, or only why they must not start yet."""
        if short := self._gate.shortage.of(job.work.spec, move.tasks):
            return WorkResult(Reason(short))
        if short := self._gate.shortage.of_own(job.work.spec, move.tasks):
            return WorkResult(Reason(short))
        if short := key_wait(self._ledger, pod, job.work.spec):
            return WorkResult(Reason(short))
        lacks_volumes = len(volumes_of(self._ledger, pod)) < len(job.work.spec.volume_paths)
        if lacks_volumes and (short := unproven_secret(self._ledger, job.work.spec)):
            return WorkResult(Reason(f"it waits {short}"))
        if pod is not None and move.join and cannot_encrypt(pod):
            return WorkResult(Reason("its agent cannot encrypt, so it goes to another one"))
        if self._ledger.holds and (held := self._held_up(job, name)):
            return WorkResult(Reason(held))
        if job.backs_up and self.down.fails(name) and not is_stopped_for_backup(pod):
            return WorkResult(Reason(f"its backup is made when {name} serves again"))
        if not move.join and (reason := self._start_order.awaits_data(name, job.work.spec)):
            return WorkResult(reason)
        writers = [] if move.join else possible_writers(self._ledger, name, job.config_id)
        if reason := blocked_by(self._ledger, name, writers):
            self._waiters.for_writers.add(name)
            return WorkResult(reason)
        if not move.join and (why := self._storage.supply(name, job.work.spec, now)):
            return WorkResult(Reason(why))
        waits_for = self._unreachable.waits_for(name) or move.waits_for
        if away := deactivated(pod, self._gate.deactivated):
            waits_for += f"; {away}"
        if writers:
            waits_for += f"; {what_to_do(self._ledger, name, writers)}"
        elif pod is not None and pod.replace_at is not None:
            waits_for += AS_ORDERED
        failed = [task for task in pod.tasks if task.dead and task.failures] if pod else []
        why = f"{how_failed(failed[0])}; " if failed else ""
        if not why and pod and (lost := [task.since for task in pod.tasks if task.uncertain]):
            why = why_agent_ended(pod, min(lost))
        return WorkResult(Reason(f"{why}it waits until {waits_for}"), job.wanted(name, move))

    def _held_up(self, job: Job, name: str) -> str:
        """Return why a run that nobody ordered must not launch anything; "" if it may."""
        plan = job.work.aim.run.rpartition("/")[0]
        why = self._ledger.holds.get(plan)
        # A task of a former definition would undo the correction.
        is_current = job.config_id == self._ledger.target_id
        if plan in self._ledger.repairing and is_current and name not in self._ledger.paused:
            return ""
        if why == "" and name in self.down.names:
            why = f"{name} is not ready"
        return f"plan {plan} waits: {why}" if why else ""

    def _last_step_waits(self, job: Job, pod: Pod, move: Start | Stop | Wait) -> str:
        """Return what a step of an instance that leaves waits for; "" if nothing. A server that has
        run may always start again, and `_leaves` has put a replacement first."""
        tasks = move.tasks if isinstance(move, Start) else job.work.known
        if all(pod.task(name) and not job.work.spec.ends(name) for name in tasks):
            return ""
        why = obstacle(self._ledger, Activity.LAST_STEPS, pod.name, but=NEW_DATA)
        return why and f"plan {DECOMMISSION} waits: {why}"

    def _stop(self, rank: Rank, request: StopRequest, now: float) -> Reason | None:
        """Stop the tasks if the gate allows it. If not, note when to ask again, and return why."""
        pod = request.pod
        if pod.name in self._gate.leaders.known.weights:
            request.ahead = self._due.of(pod.type, request.action)
        if (denial := self._gate.denial(request, now)) is not None:
            return self._waiters.denied(rank, pod, denial, now)
        self._stopper.stop(pod, Stop(tuple(request.tasks), request.reason))
        self.down.note(pod.name, now)
        self._due.changed((pod.name,))
        self.queue.charge_stop()
        return None

    def _as_it_was(
        self, jobs: Iterable[Job], pod: Pod, former: PodSpec | None, now: float
    ) -> Requirement | None:
        """Return what recovery would start of an instance that finds no room to grow."""
        for job in jobs:
            move = next_move(job.work, pod, former, now) if job.work.recovers else None
            if isinstance(move, Start) and not move.join:
                return self._start(job, pod.name, pod, move, now).wanted
        return None

    def _rest(self, rank: Rank, pod: Pod, now: float) -> WorkResult | None:
        """On a host in maintenance an instance is stopped, as the budget allows, and waits. So
        does one that is stopped for a move."""
        held, move = pod.reservation, self._ledger.moves.get(pod.name)
        if move is not None and move.phase is MovePhase.STOPPED:
            until = "it has moved" if move.reattaches(pod) else "it is copied"
            return WorkResult(Reason(f"it is stopped until {until} to {move.target_host}"))
        if held is None or held.hostname not in self._ledger.cordons:
            return None
        why = rest_reason(held.hostname)
        live = tuple(task.name for task in pod.tasks if task.live)
        if not live:
            return WorkResult(Reason(f"{why} and starts again when that ends"))
        denied = None
        if any(task.live and task.stopping is None for task in pod.tasks):
            denied = self._stop(rank, StopRequest(Action.CORDON, pod, live, why), now)
        return WorkResult(denied or Reason(f"it is being stopped: {why}"))

    def _wanted(self, name: str) -> Pod | None:
        """Return the record of the instance, if svc.yml asks for it."""
        return self._ledger.pods.get(name) if self._ledger.rank(name) is not None else None

    def is_complete(self, plan: str) -> bool:
        """Return whether all steps of that plan were complete at the last `update`."""
        return not self.behind and self._progress.is_complete(plan)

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
        self._gate.failing.clear()  # there is no update any more
        return True

    def _shares(self, rank: Rank, name: str, now: float) -> list[Share]:
        """Return what each plan has to do with the instance, and which steps of it have their
        turn."""
        pod_type, index = type_and_index(name)
        pod = self._ledger.pods.get(name)
        if rank == LAST:
            return [self._leaves(pod)] if pod is not None else []
        if name not in self._ledger.turns and not self._progress.has_work(pod_type, index):
            return []
        broken = pod is not None and self._comes_first(pod, now)
        alone = is_recoverys(self._ledger, name)
        if pod is not None and pod.tasks and not broken and self.down.fails(name):
            # After a single failure it restarts as it was, rather than with an unchecked image.
            alone = alone or bool(why_image_may_fail(self._ledger, pod, self._ledger.target_id))
        shares = self._progress.shares(pod_type, index, broken)
        if name in self._ledger.turns and pod is not None and pod.tasks:
            shares += turn_shares(self._ledger, pod)
        return [
            (plan, steps if plan.name == RECOVERY or not alone else ()) for plan, steps in shares
        ]

    def _comes_first(self, pod: Pod, now: float) -> bool:
        """Return whether the deploy plan takes up the instance before others that serve.

        One that ran well once keeps its definition while the new one makes others fail.
        """
        if not self.down.fails(pod.name):
            return pod.name in self._ledger.last and self._is_ailing(pod, now)
        if is_broken(self._ledger, pod):
            return True
        if not fails_as_it_is(self._ledger, pod, now):
            return False
        self._waiters.for_others.add(pod.name)
        return self._gate.other_failure(pod.name) is None

    def _is_ailing(self, pod: Pod, now: float) -> bool:
        """Return whether the instance is no longer ready while others are: it holds them up."""
        unready = {name for name in self._gate.unready(now) if type_of(name) == pod.type}
        return pod.name in unready and len(unready) < self._ledger.service.pod(pod.type).count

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
            return self._gate.other_failure(name)
        if (paused := paused_by([(plan, steps)])) is not None:
            return paused.text
        phase = waiting[0]
        if any(step.held for step in phase.steps):
            resume = shlex.join(("holdfast", "plan", "resume", plan.name, phase.name))
            return f"it waits as a canary until you type `{resume}`"
        return f"phase {phase.name} of the update comes later"

    def update_waits(self, name: str) -> bool:
        """Return whether other instances, and no operator, keep the update from this one."""
        if deploy_orders(self._situation).has_pause:
            return False
        return self.former_because(name) is not None

    def _leaves(self, pod: Pod) -> Share:
        """Return what the instance runs before it leaves; `end_unplanned` does the rest.

        A replacement or a restore ends first, or those steps would run on half of the data.
        """
        phase = decommission_phase(self._situation, pod)
        orders = self._ledger.orders.get(DECOMMISSION, PlanOverrides(DECOMMISSION))
        plan = Plan(DECOMMISSION, Strategy.SERIAL, (phase,), (), orders.interrupted)
        steps = launched_to_leave(plan)
        anew = steps and is_recoverys(self._ledger, pod.name)
        if anew and (first := recovery_phase(self._situation, pod.name)):
            plan = Plan(RECOVERY, Strategy.SERIAL, (replace(first, interrupted=False),))
            steps = list(plan.candidates())
        return plan, steps


def launched_to_leave(plan: Plan) -> list[Step]:
    """Return the candidates of the decommission plan that launch something."""
    return [s for s in plan.candidates() if s.tasks and s.status is not Status.IN_PROGRESS]
