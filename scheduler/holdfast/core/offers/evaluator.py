"""Matches offers with requirements: starts pods, cleans up, declines the rest."""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import cache, partial
from itertools import chain
from math import inf

from holdfast.core.disruption.cordon import closed
from holdfast.core.effects import Accept, Decline
from holdfast.core.instances.half_restored import restore_labels
from holdfast.core.instances.requirement import Requirement
from holdfast.core.launch.idle_cpus import as_run_by
from holdfast.core.launch.launcher import Launcher
from holdfast.core.launch.task_info import LaunchSettings
from holdfast.core.offers.agent_features import Inspections
from holdfast.core.offers.cannot_encrypt import leave_agent, left_out, must_leave
from holdfast.core.offers.duplicates import Duplicates
from holdfast.core.offers.evaluation import Evaluation
from holdfast.core.offers.guardrails import forbidden_start
from holdfast.core.offers.headroom import Headroom
from holdfast.core.offers.held import NOTHING_BESIDE, Beside
from holdfast.core.offers.homes import Homes
from holdfast.core.offers.near import NearFirst
from holdfast.core.offers.offered_agents import OfferedAgents
from holdfast.core.offers.resizing import Resizing
from holdfast.core.offers.spreading import Spreading
from holdfast.core.offers.turns import Round, Turns
from holdfast.core.offers.unexpected_resources import UnexpectedResources
from holdfast.core.offers.unrecorded_tasks import unrecorded_task
from holdfast.core.offers.unused import give_up, give_up_unused, is_outdated, refused_by
from holdfast.core.pacing import SLICE
from holdfast.core.placement.constraints import Refusal, preferences
from holdfast.core.placement.difference import Json, Placement
from holdfast.core.placement.evaluate import has_volumes, join, missing_parts, place, resume
from holdfast.core.placement.guardrails import as_refusal, spreads
from holdfast.core.placement.owner import Owner, role_for
from holdfast.core.placement.pool import AgentPool, PoolKey, pools
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.move_doubt import why_held
from holdfast.core.records.pods import Pod, Reservation
from holdfast.core.records.writers import possible_writers
from holdfast.core.replicated.supply import has_lost_storage
from holdfast.core.volumes.grow import follow_sizes
from holdfast.mesos.messages import Offer
from holdfast.service.external_volumes import forbidden_mount

IDLE_REFUSE_SECONDS = 3600.0
SEARCHING_REFUSE_SECONDS = 10.0
WAITING_REFUSE_SECONDS = 1.0
"""For how long to decline: with nothing to do; while a pod has no place; while its pod is due."""

BARE_SECONDS = 10.0
"""For so long an agent must offer all volumes of an instance without its cpus, memory or ports,
before these are taken to be given back. Mesos may offer what an executor had in parts."""

MOST_WORK = 120
"""Statuses and operators wait for the end of a step. So it ends with this much work: one for each
instance that it launches, for each task, for BYTES_AS_ONE of their data, and for TRIES_AS_ONE of
the instances tried and the agents asked."""
BYTES_AS_ONE = 25_000
TRIES_AS_ONE = 10

MOST_LAUNCHES = 200
MOST_TRIES = 3_000
"""The limits with few agents. One that a step has used offers again only a second later."""

Others = Callable[[Owner, OfferedAgents, str | None, float], Iterable[tuple[PoolKey, list[Json]]]]
"""Uses what the instances have left of the offers, given the region: yields where, and what."""

ANEW = "as a new instance"
ATTACHING = "with its replicated volumes"
FALLEN_BACK = "with its former resources on its volumes, since there is no room for it to grow"


class OfferEvaluator:
    """Uses offers for the pods of one ledger, which it updates."""

    def __init__(
        self,
        ledger: Ledger,
        settings: LaunchSettings,
        new_id: Callable[[], str],
        inspections: Inspections,
        headroom: Headroom,
    ) -> None:
        self._ledger = ledger
        self._settings = settings
        self._new_id = new_id
        self._inspections = inspections
        self._headroom = headroom
        self._bare: dict[str, float] = {}
        self._round: Round | None = None
        self._turns = Turns(ledger)
        self._resizing = Resizing(ledger, headroom)
        self._homes = Homes(ledger)
        self._near = NearFirst(ledger, inspections)
        self._spreading = Spreading(ledger)
        self.other_work = 0
        """How many events and instances this step has looked at. Each counts as half a task."""
        self.unexpected = UnexpectedResources(ledger)
        self.duplicates = Duplicates(ledger, self.unexpected)
        self.launcher = Launcher(ledger, settings, new_id)

    def use(
        self,
        offers: Sequence[Offer],
        wanted: Collection[Requirement],
        home_region: str | None,
        now: float,
        closing: Iterable[str] = (),
        others: Others | None = None,
        *,
        beside: Beside = NOTHING_BESIDE,
    ) -> Evaluation:
        """Use the offers for the wanted pod instances in their order, as many as one step may take.

        Those of the agents `closing` are wanted again soon.
        """
        result = Evaluation()
        round_ = self._continued(offers) or self._begin(offers, len(wanted), beside, now)
        if wanted:
            seen = chain(round_.pools.values(), pools(beside.unexplained).values())
            result.unrecorded = self.unexpected.unrecorded(seen)
        self._spreading.offered(round_.pools.values())
        agents = OfferedAgents(round_.pools, self._ledger.index, round_.most)
        todo: dict[PoolKey, list[Json]] = defaultdict(list)
        in_use = self.unexpected.contradicted(round_.pools.values())
        waits = self._start(wanted, round_, agents, home_region, todo, result, now)
        if others is not None and not waits:
            region = self._ledger.service.region or home_region
            for key, launch in others(self._owner(), agents, region, now):
                agents.taken(key)
                todo[key] += launch
        kept = {}
        if waits and not agents.too_full:
            kept = {key: pool for key, pool in round_.pools.items() if key not in todo}
        answered = {key: pool for key, pool in round_.pools.items() if key not in kept}
        round_.pools, round_.most = kept, agents.fullest
        self._round = round_ if kept else None
        result.answered = frozenset(id_ for pool in answered.values() for id_ in pool.offer_ids)
        self._inspections.ask_for_versions(answered.values(), now)
        for key, pool in answered.items():
            result.ask += in_use.get(key, ())
            if operations := self.unexpected.clean(pool, result.decisions, now):
                todo[key] += operations
            if operations := self.duplicates.clean(pool, result.decisions, now):
                todo[key] += operations
        self._answer(answered, todo, wanted, waits, closing, result, now)
        return result

    def _start(
        self,
        wanted: Collection[Requirement],
        round_: Round,
        agents: OfferedAgents,
        home_region: str | None,
        todo: dict[PoolKey, list[Json]],
        result: Evaluation,
        now: float,
    ) -> bool:
        """Start as many of the wanted instances as one step may; whether any has not had its turn,
        or must wait for agents with more room."""
        ledger, owner = self._ledger, self._owner()
        region = ledger.service.region or home_region
        most = max(MOST_WORK / 4, MOST_WORK - self.other_work / 2)
        most_launches = min(SLICE, MOST_LAUNCHES) if round_.is_large else MOST_LAUNCHES
        for tried, some in enumerate(self._turns.due(round_, wanted)):
            tries = tried + agents.asked
            if len(result.started) >= most_launches or tries >= MOST_TRIES:
                return True
            if round_.is_large and result.work + tries // TRIES_AS_ONE >= most:
                return True
            launch = self._launch(owner, some, agents, region, result, now)
            round_.tried[some.name] = some
            if launch is not None:
                key, operations = launch
                agents.taken(key)
                todo[key] += operations
                result.work += _work_of(operations)
            elif (said := result.refusals.get(some.name)) is not None and agents.have_said(said):
                result.refusals[some.name] = self._turns.refused(round_, some, said)
            elif agents.too_full and not round_.for_all:
                self._turns.refused(round_, some, {})
        return agents.too_full

    def _owner(self) -> Owner:
        ledger = self._ledger
        assert ledger.framework.current is not None
        labels = cache(partial(restore_labels, ledger))
        return Owner(
            ledger.service,
            ledger.framework.current,
            self._settings.executor,
            labels,
            guardrails=ledger.guardrails,
        )

    def _begin(self, offers: Sequence[Offer], wanted: int, beside: Beside, now: float) -> Round:
        by_key = pools(offers)
        for pool in by_key.values() if beside.made_after else ():
            pool.made_after = min(beside.made_after.get(id_, inf) for id_ in pool.offer_ids)
        return self._turns.begin(by_key, wanted, beside.more, now)

    def _continued(self, offers: Sequence[Offer]) -> Round | None:
        """Return the round under way, if any of its offers are left."""
        if (round_ := self._round) is None:
            return None
        ids = {offer.id for offer in offers}
        round_.pools = {k: p for k, p in round_.pools.items() if ids.issuperset(p.offer_ids)}
        return round_ if round_.pools else None

    def _launch(
        self,
        owner: Owner,
        wanted: Requirement,
        agents: OfferedAgents,
        home_region: str | None,
        result: Evaluation,
        now: float,
    ) -> tuple[PoolKey, list[Json]] | None:
        """Return where to launch, and the operations, now in the records; None when nothing
        fits. Or those that come before the launch, after which it must be offered anew."""
        if why := forbidden_mount(wanted.spec):
            hosts = (pool.hostname for pool in agents.by_key.values())
            result.refusals[wanted.name] = dict.fromkeys(hosts, f"external-volumes: {why}")
            return None
        if wanted.otherwise is not None and forbidden_mount(wanted.otherwise.spec):
            wanted = replace(wanted, otherwise=None)
        grows_later = False
        if wanted.join:
            placement = self._join(owner, wanted, agents.by_key, result, now)
            how = "in its running executor"
        elif self._resizing.awaits_free_part(wanted, agents, now):
            return None
        else:
            grown = self._resizing.grow(owner, wanted, agents, result, now)
            asked = self._ledger.configs[wanted.config_id].pod(wanted.spec.type)
            if isinstance(grown, Refusal) and asked is not wanted.spec:
                # There is no room for what was ordered: it starts as svc.yml has it.
                grows_later, wanted = True, replace(wanted, spec=asked)
                grown = self._resizing.grow(owner, wanted, agents, result, now)
            if isinstance(grown, tuple):
                return grown
            if (shrunk := self._resizing.shrink(wanted, agents, result, now)) is not None:
                return shrunk
            if grown is None or wanted.otherwise is None:
                placement, how = self._find(owner, wanted, agents, home_region, result, now)
            else:  # the room has gone since it was stopped
                placement, how = None, ""
            if placement is None and wanted.otherwise is not None:
                wanted = wanted.otherwise
                placement, _ = self._find(owner, wanted, agents, home_region, result, now)
                how = FALLEN_BACK
                if placement is not None:
                    self._headroom.fell_back(wanted.name, placement.reservation, now)
        if placement is None:
            return None
        agent = self._inspections.features(placement.reservation.agent_id)
        launch, decisions = self.launcher.launch(wanted, placement, how, now, agent)
        result.decisions += decisions
        result.started.append(wanted.name)
        if grows_later:
            follow_sizes(self._ledger, self._ledger.pods[wanted.name])
        return placement.pool, launch

    def _join(
        self,
        owner: Owner,
        wanted: Requirement,
        by_key: Mapping[PoolKey, AgentPool],
        result: Evaluation,
        now: float,
    ) -> Placement | None:
        if unrecorded := unrecorded_task(self._ledger, wanted, now):  # its executor may be another
            result.refuse(wanted.name, unrecorded.hostname, unrecorded.reason)
            return None
        pod = self._ledger.pods[wanted.name]
        held = pod.reservation
        assert held is not None
        key = PoolKey(held.agent_id, role_for(self._ledger.service, held.pre_reserved_role))
        if key not in by_key:
            return None
        spec = as_run_by(pod.executor, wanted.spec)
        tasks = [spec.task(name) for name in wanted.tasks]
        joined = join(owner, spec, pod.name, held, tasks, by_key[key])
        if isinstance(joined, Refusal):
            result.refuse(wanted.name, by_key[key].hostname, str(joined))
            return None
        return joined

    def _find(
        self,
        owner: Owner,
        wanted: Requirement,
        agents: OfferedAgents,
        home_region: str | None,
        result: Evaluation,
        now: float,
    ) -> tuple[Placement | None, str]:
        """A placement if there is any, and how the pod instance starts there."""
        unrecorded = result.unrecorded.get(wanted.name)
        if unrecorded := unrecorded or unrecorded_task(self._ledger, wanted, now):
            self._bare.pop(wanted.name, None)
            result.refuse(wanted.name, unrecorded.hostname, unrecorded.reason)
            return None, ""
        if doubt := why_held(self._ledger, wanted.name):
            result.refuse(wanted.name, self._ledger.moves[wanted.name].source_host, doubt)
            return None, ""
        if self._waits_for_writer(wanted, agents, result) or has_lost_storage(self._ledger, wanted):
            return None, ""
        pod = self._ledger.pods.get(wanted.name)
        if pod is not None and pod.reservation is not None and must_leave(pod):
            if not (left := leave_agent(self._ledger, self._new_id, pod, now)):
                waits = "encryption: it cannot encrypt, and has yet to unmount the external volumes"
                result.refuse(pod.name, pod.reservation.hostname, waits)
                return None, ""
            result.decisions.append(left)
            agents.left(pod.reservation)
        elif pod is not None and pod.reservation is not None:
            there = agents.holding(pod.reservation)
            if there is not None and self._is_forbidden(pod, wanted, there, result, now):
                return None, ""
            refusing = refused_by(self._ledger, pod)
            if there is not None and refusing:
                found = self._place(owner, wanted, agents, home_region, result, now, refusing)
                if found is not None:
                    reason = f"agent {there.hostname} cannot start it: {pod.tasks[0].message}"
                    give_up(self._ledger, self._new_id, pod, reason, now)
                    agents.left(pod.reservation)
                    result.decisions.append(f"{pod.name} moves to another agent: {reason}")
                    return found, ANEW
            if there is not None and not is_outdated(pod, wanted.spec):
                held = self._still_held(
                    pod, _to_be_offered(pod, pod.reservation, there), there, now
                )
                cannot = self._inspections.refusal(wanted.spec, there, now, pod)
                resumed = cannot or resume(owner, wanted.spec, pod.name, held, there, self._new_id)
                if isinstance(resumed, Placement):
                    return resumed, "again on its volumes"
                result.refuse(wanted.name, there.hostname, str(resumed))
                return None, ""
            why = give_up_unused(self._ledger, self._new_id, pod, wanted.spec, agents.by_key, now)
            if why is None:
                return None, ""
            result.decisions.append(f"{pod.name}: {why}")
            agents.left(pod.reservation)
        how = ATTACHING if wanted.spec.data_outlives_agent else ANEW
        return self._place(owner, wanted, agents, home_region, result, now), how

    def _is_forbidden(
        self, pod: Pod, wanted: Requirement, there: AgentPool, result: Evaluation, now: float
    ) -> bool:
        """Return whether the policy forbids the start. A place without data is given up for it."""
        ledger = self._ledger
        if (breach := forbidden_start(ledger, pod, wanted, there.region)) is None:
            return False
        why = str(as_refusal(breach))
        if pod.may_hold_data:
            why += ". Repeat `holdfast restore`, which finds another agent"
        elif ledger.guardrails.unknown is None:
            give_up(ledger, self._new_id, pod, f"nothing ran on {there.hostname}: {breach}", now)
            result.decisions.append(f"{pod.name} leaves {there.hostname}: {breach}")
        result.refuse(pod.name, there.hostname, why)
        return True

    def _waits_for_writer(
        self, wanted: Requirement, agents: OfferedAgents, result: Evaluation
    ) -> bool:
        """Return whether another task may still write to an external volume of the instance.

        An offer proves that its own tasks have ended only under the agent id that they ran on.
        """
        name = wanted.name
        writers = possible_writers(self._ledger, name, wanted.config_id)
        if not writers:
            return False
        if not all(writer.is_current(name) for writer in writers):
            self._ledger.changes.look_again(name)  # that one began after this start was decided
            return True
        held = self._ledger.pods[name].reservation
        assert held is not None
        there = agents.holding(held)
        if there is not None and there.agent_id != held.agent_id:
            why = "agent: it is back with another id, so the former task may still run there"
            result.refuse(name, there.hostname, why)
        return there is None or there.agent_id != held.agent_id

    def _place(
        self,
        owner: Owner,
        wanted: Requirement,
        agents: OfferedAgents,
        home_region: str | None,
        result: Evaluation,
        now: float,
        refusing: Collection[str] = (),
    ) -> Placement | None:
        """Return a new place on an agent that is not, by its id, among those `refusing`."""
        spec, name = wanted.spec, wanted.name
        peers = self._ledger.index.peers_of(name, spec.type)
        pod = self._ledger.pods.get(name)
        home = pod.home if pod is not None else None
        ports = home.ports if home is not None else ()

        def ask(pool: AgentPool) -> Placement | Refusal:
            return (
                closed(self._ledger, pool.hostname, pool.unavailability, now)
                or self._inspections.refusal(spec, pool, now, pod)
                or left_out(self._ledger, spec, pool, now)
                or place(owner, spec, name, pool, peers, home_region, self._new_id, ports)
            )

        def ask_spread(pool: AgentPool) -> Placement | Refusal:
            return self._spreading.refusal(spec, pool, peers, now) or ask(pool)

        alike = not refusing and not (spec.placement and self._ledger.index.alive_of(name))
        alike = alike and not any(spreads(owner.guardrails, spec))
        alike = alike and not self._inspections.may_make_exception_for(name)
        role = role_for(owner.service, spec.pre_reserved_role)
        if pod and home and home.preferred and not refusing and not spec.data_outlives_agent:
            offered = [pool for pool in agents.by_key.values() if pool.role == role]
            there = self._homes.place(pod, home, offered, ask, now)
            if isinstance(there, Refusal):
                result.refuse(name, home.hostname, str(there))
                return None
            if there is not None:
                return there
            if spared := self._homes.of_others(pod, offered):
                elsewhere = agents.place(spec, role, peers, ask, spared)
                if isinstance(elsewhere, Placement):
                    return elsewhere
        if spec.data_outlives_agent:
            found = self._near.place(spec, role, peers, ask, refusing, agents=agents, now=now)
        else:
            asks = ask_spread if preferences(spec.placement) else ask
            found = agents.place(spec, role, peers, asks, None if alike else refusing)
            if isinstance(found, Placement):
                self._spreading.placed(spec)
        if found is None or isinstance(found, Placement):
            return found
        known = result.refusals.get(name)
        result.refusals[name] = {**known, **found} if known else found
        return None

    def _still_held(self, pod: Pod, held: Reservation, pool: AgentPool, now: float) -> Reservation:
        """Return the reservation, of which only the volumes are left if the rest stays away.

        So it is with records older than a replacement, which gave the rest back.
        """
        vacant = held.volumes and all(task.dead for task in pod.tasks)
        seen = pool.seen(held) if vacant else None
        if seen is None or not missing_parts(held, seen) or not has_volumes(held, seen):
            self._bare.pop(pod.name, None)
            return held
        if min(now, pool.made_after) - self._bare.setdefault(pod.name, now) < BARE_SECONDS:
            return held
        return held.bare(frozenset(volume.id for volume in held.volumes))

    def _answer(
        self,
        by_key: Mapping[PoolKey, AgentPool],
        todo: Mapping[PoolKey, Sequence[Json]],
        wanted: Iterable[Requirement],
        waits: bool,
        closing: Iterable[str],
        result: Evaluation,
        now: float,
    ) -> None:
        """ACCEPT where something is to be done; DECLINE the rest, for as long as makes sense.

        `waits` when an instance has not had its turn, for which any agent may do.
        """
        growing = set()
        told = self._headroom.offered(by_key, now) if self._headroom.waiting else {}
        for name, lacks in told.items():
            held = self._ledger.pods[name].reservation
            assert held is not None
            growing.add(held.agent_id)
            if lacks is not None:
                result.refuse(name, held.hostname, str(lacks))
        waiting_at = set(closing)
        searching = False
        homes = set()
        for name in () if waits else {some.name for some in wanted}.difference(result.started):
            pod = self._ledger.pods.get(name)
            if pod is not None and pod.reservation is not None:
                waiting_at.add(pod.reservation.agent_id)
            else:
                searching = True
                if pod is not None and pod.home is not None and pod.home.preferred:
                    homes.add(pod.home.hostname)
        declined: dict[float, list[str]] = {}
        for key, pool in by_key.items():
            if waits or key.agent_id in waiting_at or pool.hostname in homes:
                refuse = WAITING_REFUSE_SECONDS
            else:
                looks = searching or key.agent_id in growing
                refuse = SEARCHING_REFUSE_SECONDS if looks else IDLE_REFUSE_SECONDS
            if key in todo:
                result.calls.append(Accept(pool.offer_ids, tuple(todo[key]), refuse))
            else:
                declined.setdefault(refuse, []).extend(pool.offer_ids)
        for refuse, offer_ids in declined.items():
            result.calls.append(Decline(tuple(offer_ids), refuse))


def _work_of(operations: Iterable[Json]) -> int:
    infos = [info for each in operations for info in each.get("launch", {}).get("task_infos", ())]
    return 1 + len(infos) + sum(len(info["data"]) for info in infos) // BYTES_AS_ONE


def _to_be_offered(pod: Pod, held: Reservation, pool: AgentPool) -> Reservation:
    """Return the reservation of the instance, of which all that is `certain` must be on offer
    there.

    An unreachable task may still run, if the agent is the same: then only all of its volumes
    on offer prove that it does not, since its executor holds them; without any, only the whole.
    Under a new id an agent knows no task of former times (slave.cpp, recovery), and what it does
    not offer was never reserved: Mesos may have dropped a RESERVE or CREATE, or the whole launch.
    """
    if pool.agent_id != held.agent_id or not any(task.uncertain for task in pod.tasks):
        return held
    return held.proven() if held.volumes else held.settled()
